/* An incremental parser from JSON text (RFC 8259) to stored values. It validates UTF-8, makes the
 * text canonical and keeps the last value of a repeated name. Error texts are those of RedisJSON.
 *
 * It allocates nothing for a flat value without repeated names. Owner: the thread of the context.
 */
#pragma once
#include "json_draft.h"
#include "json_number.h"

/* Input for one call of json_parser_feed(). It exceeds any token other than a string. */
#define JSON_WINDOW_BYTES 4096

struct json_parse_options {
    unsigned depth_max;
    size_t bytes_max;              /* of the canonical text; checked only for trees */
    enum json_precision precision; /* of the numbers with which an array starts */
};

/* An open container or string. */
struct json_frame {
    struct json_builder builder; /* once it is a tree */
    uint64_t seen[4];            /* a filter over its name hashes */
    uint32_t start;              /* of its text in the output, while it is flat */
    uint32_t first_name;         /* in the stack of name hashes */
    uint8_t closer;
    bool may_repeat; /* two names have the same hash */
    bool mixed;      /* an element is not a number */
};

struct json_parser {
    struct json_work *work;
    struct json_parse_options options;
    const char *syntax_error; /* without a position */
    unsigned deepest;         /* the nesting of the value: 0 for a scalar */

    uint8_t state;
    unsigned depth, trees; /* frames 1 to depth are open containers; 1 to trees are trees */
    uint32_t len, name_count;
    size_t flushed_bytes;
    struct json_node *result;
    struct json_frame frames[JSON_DEPTH_MAX + 2];
    uint32_t names[1024];
    /* Complete items of the innermost tree, followed by the text of the flat frames. */
    uint8_t out[JSON_FLAT_MAX + 64];
};

void json_parser_init(struct json_parser *p, struct json_work *w,
                      struct json_parse_options options);
/* Returns the number of bytes consumed. The rest is an incomplete token, with which the next input
 * must start. After a failure, the context has an error and the result is its offset. */
size_t json_parser_feed(struct json_parser *p, struct slice input, bool last);
/* Returns the value after the last input. It lasts until json_parser_end(). */
struct json json_parser_value(const struct json_parser *p);
void json_parser_end(struct json_parser *p);

struct json_parsed {
    struct json value; /* lasts until json_work_end() */
    unsigned depth;
};
/* Parses a whole text, and may yield. A syntax error includes its line and column. */
bool json_parse(struct json_work *w, struct slice text, struct json_parse_options options,
                struct json_parsed *parsed);
