/* The automatic peer of a trace. It acknowledges every segment immediately, over a path with a
 * given RTT, a bottleneck with an unlimited queue, and selected lost or delayed segments. Pure;
 * sequence numbers and times are those of the trace. */
#pragma once
#include <stdint.h>
#include "tcp_options.h"

#define TRACE_IN_FLIGHT_MAX 16384u
#define TRACE_BLOCKS_MAX 8u

struct trace_in_flight {
    uint64_t due_us; /* arrival time of the ACK */
    struct tcp_block bytes;
    uint32_t ts_val;
};

struct trace_peer {
    uint32_t rtt_ms;  /* 0: the automatic peer is off */
    uint32_t kbps;    /* bottleneck rate in KB/s; 0: unlimited */
    uint32_t lose;    /* segments still to drop */
    uint32_t late_ms; /* extra delay of the next segment */
    uint64_t free_us; /* when the bottleneck's queue is empty */

    struct trace_in_flight in_flight[TRACE_IN_FLIGHT_MAX], late; /* a FIFO, and the delayed one */
    uint32_t first, count;

    uint32_t ts_recent;                       /* RFC 7323, 4.3 */
    uint32_t next;                            /* cumulative ACK */
    struct tcp_block block[TRACE_BLOCKS_MAX]; /* SACKed data, ascending */
    uint32_t blocks;
};

struct trace_answer {
    uint32_t ack, ts_ecr;
    struct tcp_block sack[3];
    uint8_t sack_count;
};

/* Records a segment that the node has sent. */
void trace_peer_sent(struct trace_peer *p, uint64_t now_ms, const struct trace_in_flight *segment);
/* Gets the next ACK that is due. Returns false if there is none. */
bool trace_peer_answer(struct trace_peer *p, uint64_t now_ms, struct trace_answer *answer);
