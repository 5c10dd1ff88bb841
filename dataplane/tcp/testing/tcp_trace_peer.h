/* The peer of a trace that answers by itself: it acknowledges every segment as soon as that has
 * come, over a path with a round trip, a bottleneck with an endless queue, and single segments that
 * are lost or late. Pure; numbers are those of the trace, times its milliseconds. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "tcp_options.h"

#define TRACE_IN_FLIGHT_MAX 16384u
#define TRACE_BLOCKS_MAX 8u

struct trace_in_flight {
    uint64_t due_us; /* when the answer is back */
    struct tcp_block bytes;
    uint32_t ts_val;
};

struct trace_peer {
    uint32_t rtt_ms;  /* 0: the trace itself answers */
    uint32_t kbps;    /* of the bottleneck, in KB/s; 0: there is none */
    uint32_t lose;    /* so many segments more */
    uint32_t late_ms; /* the next one */
    uint64_t free_us; /* when the bottleneck has sent all that waits */

    struct trace_in_flight in_flight[TRACE_IN_FLIGHT_MAX], late; /* in order; late: out of it */
    uint32_t first, count;

    uint32_t ts_recent;                       /* RFC 7323, 4.3 */
    uint32_t next;                            /* all before it has come, and */
    struct tcp_block block[TRACE_BLOCKS_MAX]; /* these, ascending */
    uint32_t blocks;
};

struct trace_answer {
    uint32_t ack, ts_ecr;
    struct tcp_block sack[3];
    uint8_t sack_count;
};

/* A segment has left the node. */
void trace_peer_sent(struct trace_peer *p, uint64_t now_ms, const struct trace_in_flight *segment);
/* The next answer that is back by now; false: none. */
bool trace_peer_answer(struct trace_peer *p, uint64_t now_ms, struct trace_answer *answer);
