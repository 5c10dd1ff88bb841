/* Counts complete RESP2 replies in a stream of bytes that is split anywhere. It keeps only the text
 * of errors. Nested arrays count as one reply. Pure. */
#pragma once
#include <stdint.h>
#include "slice.h"

struct reply_count {
    uint64_t open;     /* elements of arrays that are still to come */
    uint64_t skip;     /* bytes of a bulk string, with its CRLF, that are still to come */
    uint32_t line_len; /* of an incomplete line */
    char line[204];    /* the beginning of that line */
};

struct reply_tally {
    uint32_t replies;
    uint32_t hits;   /* replies that are a bulk string, or an array with elements */
    uint32_t misses; /* replies that are nil, or an empty array */
};

enum reply_stop {
    REPLY_INPUT_USED,
    REPLY_ERROR,        /* the last reply counted is an error */
    REPLY_NESTED_ERROR, /* an element of an array is an error */
    REPLY_NOT_RESP,
};

/* Consumes the input up to its end or the end of the next error, and overwrites the tally. After an
 * error, c->line has its text, including the '-', as a string without control characters. */
enum reply_stop reply_count_feed(struct reply_count *c, struct slice *input,
                                 struct reply_tally *tally);
