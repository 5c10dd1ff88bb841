/* Replies with JSON values, as text or as RESP types. Everything here may yield. */
#pragma once
#include "json_call.h"

/* A reply may exceed the size of its documents by this many bytes of text. */
#define JSON_REPLY_EXCESS_MAX ((size_t)1 << 30)

enum json_format {
    FORMAT_STRING,  /* all matches as one text */
    FORMAT_STRINGS, /* each match as a text */
    FORMAT_EXPAND1, /* strings and containers as text, other values as RESP3 types */
    FORMAT_EXPAND,  /* RESP3 types */
    FORMAT_RESP,    /* as JSON.RESP */
    FORMAT_NAMES,   /* as JSON.OBJKEYS */
};

struct json_layout {
    struct slice indent, newline, space;
};

/* The matches of one path. */
struct json_result {
    struct json_result *next;
    struct json
        name; /* the path as a string, if the text is an object with a member for each path */
    struct json_matches matches;
    bool is_legacy; /* the text is the first match, not an array */
};

/* Parses the argument of FORMAT, and rejects one format. */
bool json_format_parse(struct json_call *j, struct slice word, enum json_format rejected,
                       enum json_format *format);

/* Replies with one bulk string, or fails without a reply. layout may be NULL. */
bool json_reply_text(struct json_call *j, const struct json_result *results,
                     const struct json_layout *layout);

/* Accounts for a value that json_reply_value() will write. */
bool json_reply_expect(struct json_call *j, struct json v, enum json_format format);
/* JSON_NONE becomes a null. The command must have settled, or be able to cancel its reply. */
void json_reply_value(struct json_call *j, struct json v, enum json_format format,
                      const struct json_layout *layout);
/* The same for an array of all matches. */
void json_reply_matches(struct json_call *j, const struct json_matches *matches,
                        enum json_format format, const struct json_layout *layout);
