/* Character classes with the meaning that they have in Rust's regex crate. A class is an expression
 * that is evaluated for the characters of the text, so its width costs nothing. PCRE2 supplies the
 * Unicode data. Owner and errors: regex_work.h. */
#pragma once
#include "regex_work.h"

enum regex_set_operator { SET_UNION, SET_INTERSECTION, SET_DIFFERENCE, SET_SYMMETRIC };

struct regex_class {
    enum { CLASS_LIST, CLASS_RANGE, CLASS_NAMED, CLASS_PROPERTY } kind;
    enum regex_set_operator joins; /* with the preceding members of its list */
    bool negated, caseless;
    bool unicode;      /* case folding is not limited to ASCII */
    bool beyond_ascii; /* only for the named classes digit, space and word */
    union {
        struct regex_class *members;
        struct {
            uint32_t low, high;
        };
        const struct regex_named *named;
    };
    struct regex_class *next;
    pcre2_code *code; /* may be compiled on first use; the class's owner frees it */
};

/* These complete a class whose flags are set. They return false for an unknown name. The first
 * takes the names in [[:name:]]. The second takes those in \p{name}. */
bool regex_class_named(struct regex_class *set, struct slice name);
bool regex_class_property(struct regex_work *r, struct regex_class *set, struct slice name);

/* May yield. */
bool regex_class_has(struct regex_work *r, struct regex_class *set, uint32_t c);
