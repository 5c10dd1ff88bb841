/* The framing of what a primary sends for a full synchronisation: "$<len>\r\n" and so many bytes,
 * or
 * "$EOF:<mark>\r\n" and bytes up to the mark, 40 of them that were drawn at random. Empty lines
 * before it say that the primary is still preparing, "-<why>" that it cannot. Pure. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "resp_read.h"

#define PAYLOAD_MARK_SIZE 40
#define PAYLOAD_HEAD_MAX 64

enum payload_result {
    PAYLOAD_MORE,
    PAYLOAD_DONE,    /* what is left of the input is the stream */
    PAYLOAD_REFUSED, /* none comes: head says why */
    PAYLOAD_BAD,     /* no payload begins so */
};

struct payload {
    bool begun, done;
    bool marked;   /* ends with the mark; else left counts down */
    uint64_t size; /* 0: not told */
    uint64_t left;
    char head[PAYLOAD_HEAD_MAX + 1]; /* NUL-terminated after a failure */
    struct resp_reader reader;
    uint8_t mark[PAYLOAD_MARK_SIZE];
    uint8_t tail[PAYLOAD_MARK_SIZE]; /* the last bytes: they may be the mark */
    size_t tail_len;
    uint8_t given[PAYLOAD_MARK_SIZE];
};

/* Takes from *in, which is not empty, at least one byte. pieces: data, in this order; they point
 * into *in's bytes and into p, until the next call. */
enum payload_result payload_take(struct payload *p, struct slice *in, struct slice pieces[2]);
