/* Evaluates a path. Matches come in RedisJSON's order, may repeat, and live in the context's
 * scratch memory. They borrow from the document and the path. Everything here may yield. */
#pragma once
#include "json_path.h"
#include "json_rules.h"

#define JSON_MATCHES_MAX 5000000
/* An evaluation may take JSON_STEPS_PER_BYTE steps for each byte of the document. Those of one
 * context share JSON_STEPS_BASE more. A step is a visited value, a tested condition or a unit of
 * work on a regular expression (regex_work.h). */
#define JSON_STEPS_BASE 2000000
#define JSON_STEPS_PER_BYTE 16

/* The location of a value. NULL is the root. */
struct json_place {
    const struct json_place *parent;
    struct json_key key;
    uint32_t depth;
    /* Zero at first, for the caller's sorting. A struct is either the place of one match or the
     * parent of others, so several structs may describe the same location. */
    bool is_match;
    struct json_place *sibling;
    union {
        struct json_place *children;
        struct json_match *match;
    };
};

static inline uint32_t json_place_depth(const struct json_place *place)
{
    return place ? place->depth : 0;
}

struct json_match {
    struct json_match *next;
    struct json value;
    /* These exist only with SELECT_PLACES. */
    const struct json_place *place;
    struct json_match *next_edit; /* for the caller */
};

struct json_matches {
    struct json_match *first;
    size_t count;
};

enum json_select_mode { SELECT_FIRST, SELECT_VALUES, SELECT_PLACES };

bool json_select(struct json_work *w, struct json root, const struct json_step *steps,
                 enum json_select_mode mode, struct json_matches *matches);
