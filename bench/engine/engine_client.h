/* Minimal TCP state of a benchmark client: sequence numbers and outstanding reply bytes. No I/O. */
#pragma once
#include <stdint.h>

struct engine_client {
    uint32_t seq;        /* next byte to send */
    uint32_t ack;        /* next byte expected from the node */
    uint32_t owed_bytes; /* reply bytes still outstanding */
};

enum engine_progress {
    ENGINE_MORE,     /* replies are outstanding, or the segment is a duplicate */
    ENGINE_ANSWERED, /* the last outstanding byte has arrived */
    ENGINE_GAP,      /* earlier bytes are missing; the node will retransmit */
    ENGINE_WRONG,    /* more bytes than were outstanding */
};

/* Accounts for len bytes at seq from the node. They may overlap bytes already received. */
static inline enum engine_progress engine_client_take(struct engine_client *c, uint32_t seq,
                                                      uint32_t len)
{
    uint32_t known = c->ack - seq;
    if (known > INT32_MAX)
        return ENGINE_GAP;
    if (len <= known)
        return ENGINE_MORE;
    uint32_t news = len - known;
    if (news > c->owed_bytes)
        return ENGINE_WRONG;
    c->ack += news;
    c->owed_bytes -= news;
    return c->owed_bytes == 0 ? ENGINE_ANSWERED : ENGINE_MORE;
}
