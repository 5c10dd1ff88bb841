/* The fuzzer's application: it reads, writes and closes at any time, on one stream at a time. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "stream.h"

/* The remaining fuzzer input. Reads past its end return 0. */
struct fuzz_input {
    const uint8_t *p;
    size_t left;
};

static inline uint32_t take(struct fuzz_input *in, unsigned bytes)
{
    uint32_t v = 0;
    for (unsigned i = 0; i < bytes && in->left; i++, in->left--)
        v = v << 8 | *in->p++;
    return v;
}

extern struct stream *user_stream; /* NULL: none */
/* Bit 0: does not read, 1: closes on eof, 2: aborts on readable, 3: closes on drained. */
extern uint8_t user_behaviour;
extern const struct stream_user_ops user_ops;

bool user_accept(void *arg, struct stream *s);
void user_leave(struct stream *s, bool abort);
/* Performs one action that the input selects. */
void user_step(struct fuzz_input *in);
/* Queues a large reply. */
void user_answer(void);
/* Queues a short reply or several large ones. */
void user_answers(uint32_t how);
