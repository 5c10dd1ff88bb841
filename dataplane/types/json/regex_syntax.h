/* Parses the syntax of Rust's regex crate 1.12, which RedisJSON uses. Captures and greediness do
 * not affect whether a text matches, so the tree omits them. Owner and errors: regex_work.h. */
#pragma once
#include "regex_class.h"

#define REGEX_UNBOUNDED UINT32_MAX

enum regex_look {
    LOOK_TEXT_START,
    LOOK_TEXT_END,
    LOOK_LINE_START,
    LOOK_LINE_END,
    LOOK_CRLF_START,
    LOOK_CRLF_END,
    /* These have the class of word characters. */
    LOOK_BOUNDARY,
    LOOK_NO_BOUNDARY,
    LOOK_WORD_START,
    LOOK_WORD_END,
    LOOK_NO_WORD_BEFORE,
    LOOK_NO_WORD_AFTER,
};

struct regex_node {
    enum regex_kind { REGEX_CHAR, REGEX_LOOK, REGEX_SEQUENCE, REGEX_CHOICE, REGEX_REPEAT } kind;
    enum regex_look look;
    uint32_t min, max;
    uint32_t height, number;
    uint64_t size; /* at least the number of nodes, and of branches, after expanding the repeats */
    struct regex_node *last_child, *previous;
    struct regex_class set;
    uint64_t ascii_known[2], ascii_has[2]; /* the matcher's cache of the set */
    struct regex_node *next_allocated;
};

struct regex_tree {
    struct regex_node *root, *allocated;
};

/* Returns false without an error if the pattern has another syntax, or is larger than the crate
 * allows. The tree starts zeroed, and must be freed in either case. Both functions may yield. */
bool regex_parse(struct regex_work *r, struct json pattern, struct regex_tree *tree);
void regex_tree_free(struct regex_work *r, struct regex_tree *tree);
