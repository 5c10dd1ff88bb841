/* Reads JSON values, whether they are flat canonical text (json_text.h) or trees (json_tree.h).
 *
 * A struct json borrows its content. Any thread may read it while that content does not change.
 * Functions with a context may yield, and their result is meaningless once it has an error. */
#pragma once
#include "json_node.h"
#include "json_text.h"

/* A value becomes a tree when its text exceeds this size. */
#define JSON_FLAT_BYTES JSON_SIZE(4000, 24)
/* The parser checks that size between tokens, so a flat value can be a little longer. */
#define JSON_FLAT_MAX (JSON_SIZE_MAX(4000, 24) + 80)

struct json {
    union {
        const uint8_t *text; /* NULL: no value */
        struct json_node *tree;
    };
    size_t len; /* 0 for a tree */
};

#define JSON_LITERAL(s) ((struct json){.text = (const uint8_t *)(s), .len = sizeof(s) - 1})
#define JSON_NONE ((struct json){.text = NULL})

/* Bits, so that a set of kinds is a mask. */
enum json_kind {
    JSON_IS_NULL = 1,
    JSON_IS_BOOLEAN = 2,
    JSON_IS_NUMBER = 4,
    JSON_IS_STRING = 8,
    JSON_IS_ARRAY = 16,
    JSON_IS_OBJECT = 32,
    JSON_IS_CONTAINER = JSON_IS_ARRAY | JSON_IS_OBJECT,
    JSON_IS_ANY = 63,
};

static inline struct json json_flat(struct slice text)
{
    return (struct json){.text = text.data, .len = text.len};
}

static inline bool json_is_tree(struct json v)
{
    return v.len == 0;
}

/* For a flat value. */
static inline struct slice json_text(struct json v)
{
    return slice_from(v.text, v.len);
}

/* Returns the run of a flat container. */
static inline struct slice json_run(struct json v)
{
    return slice_from(v.text + 1, v.len > 2 ? v.len - 1 : 0);
}

static inline size_t json_text_bytes(struct json v)
{
    return json_is_tree(v) ? json_slot_of(v.tree).text_bytes - 1 : v.len;
}

enum json_kind json_kind(struct json v);
/* Returns true for a number without a fraction or an exponent. */
bool json_is_integral(struct json v);
/* Returns the elements of an array, the members of an object or the decoded bytes of a string. */
size_t json_length(struct json v);

/* Returns at least one byte of the text from an existing offset on. */
struct slice json_peek(struct json v, size_t offset);
/* Copies up to max bytes of the text from the offset on, and returns the copy. */
struct slice json_read(struct json v, size_t offset, uint8_t *to, size_t max);
/* Makes *v last until json_work_end(), whatever happens to its origin. */
bool json_keep(struct json_work *w, struct json *v);

/* Iterates over the items of a container, or over the content of a string. */
struct json_iter {
    struct slice rest;
    const struct json_node *tree;
    size_t position; /* of what follows rest */
    uint8_t byte;
};
struct json_iter json_items(struct json container, size_t position);
/* These two return JSON_NONE after the last item. */
struct json json_next(struct json_iter *it);
struct json json_item(struct json container, size_t position);

struct json_iter json_content(struct json string);
/* These return the next part, or an empty one at the end. */
struct slice json_next_escaped(struct json_iter *it);
struct slice json_next_decoded(struct json_iter *it);

uint32_t json_name_hash(struct json_work *w, struct json name);
/* Returns the value of a member, or JSON_NONE. *position becomes the value's item position. */
struct json json_member(struct json_work *w, struct json object, struct json name,
                        size_t *position);

/* Compares the decoded bytes, as memcmp() does. */
int json_strings_compare(struct json_work *w, struct json a, struct json b);
/* Ignores the order of members. With `strict`, an integer differs from the equal double. */
bool json_same(struct json_work *w, struct json a, struct json b, bool strict);
