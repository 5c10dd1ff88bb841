/* Compiles the text of a --template into RESP with gaps for numbers and values. The text has the
 * quotes and escapes of an inline request. __key__ stands for a number anywhere in an argument, and
 * the argument __data__ for a value. Pure, except for memory. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define TEMPLATE_WORD_KEYS_MAX 16 /* numbers in one argument */

enum template_gap {
    TEMPLATE_END,
    TEMPLATE_VALUE,    /* an argument's length line and value, without the last CRLF */
    TEMPLATE_KEY_HEAD, /* the length line of an argument that contains numbers */
    TEMPLATE_KEY,      /* the next number of that argument */
};

/* Constant bytes, and the gap that follows them. */
struct template_part {
    struct slice bytes;
    enum template_gap gap;
    unsigned key_count;  /* TEMPLATE_KEY_HEAD: the numbers in the argument */
    size_t constant_len; /* TEMPLATE_KEY_HEAD: the argument's other bytes */
};

struct template_parts {
    struct template_part *parts; /* the last one has TEMPLATE_END */
    uint8_t *bytes;
};

/* Returns NULL, or the cause of the failure. Call template_free() in both cases. */
const char *template_compile(struct template_parts *t, const char *text);
void template_free(struct template_parts *t);
