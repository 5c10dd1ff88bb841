/* Compiles paths in the grammar of RedisJSON 8.8. A path that is "$" or starts with "$." or "$[" is
 * a JSONPath. Any other is a legacy path, which has the same grammar without the "$".
 *
 * A compiled path lives in the scratch memory of its context. */
#pragma once
#include "json_draft.h"

#define JSON_PATH_MAX 131072 /* bytes */

struct json_key_list {
    struct json_key_list *next;
    struct json name; /* JSON_NONE for an index */
    int64_t index;    /* negative: from the end */
};

struct json_step {
    struct json_step *next;
    enum { STEP_KEYS, STEP_SLICE, STEP_ALL, STEP_FILTER, STEP_DESCEND } kind;
    union {
        struct json_key_list keys;
        struct {
            int64_t start, end, stride;
        };
        struct json_condition *filter;
    };
};

struct json_term {
    struct json literal; /* JSON_NONE for a path */
    struct json_step *steps;
    bool from_root;
};

enum json_test { TEST_GE, TEST_GT, TEST_LE, TEST_LT, TEST_EQ, TEST_NE, TEST_REGEX, TEST_EXISTS };

/* An operand in a chain of && and ||. */
struct json_condition {
    struct json_condition *next;
    bool after_or;
    struct json_condition *group; /* a chain in parentheses, instead of a test */
    enum json_test test;
    struct json_term left, right;
    struct json_regex *regex; /* the last pattern used */
};

struct json_path {
    struct json_step *steps; /* NULL for the root */
    bool is_legacy;
    bool is_definite; /* every step is one name or one index */
    bool descends;    /* has ".." */
    bool may_repeat;  /* a value may match more than once */
    bool is_portable; /* has no filter or negative index, on which implementations disagree */
    bool is_invalid;  /* compilation has failed because of the syntax */
};

static inline bool json_path_is_legacy(struct slice text)
{
    return text.len == 0 || text.data[0] != '$' ||
           (text.len > 1 && text.data[1] != '.' && text.data[1] != '[');
}

static inline bool json_path_is_root(struct slice text)
{
    return text.len == 1 && (text.data[0] == '.' || text.data[0] == '$');
}

bool json_path_compile(struct json_work *w, struct slice text, struct json_path *path);
