/* What a port does not do itself, done in software on the way out: checksums, segmentation,
 * flattening of chains, and the refusal of what the port would choke on.
 *
 * One struct offload per port queue, used by its lcore only. Frames are the stack's: header in the
 * first segment, l2_len, l3_len, l4_len and RTE_MBUF_F_TX_* set, nobody else looks at the header.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct rte_mbuf;
struct rte_mempool;

/* The stack's longest frame in the shortest segments that it leaves to a port: TCP_TSO_BYTES_MAX by
 * TCP_TSO_MSS_MIN. */
#define OFFLOAD_FRAMES_MAX 255

/* The TX offloads that can move to software while the port runs. */
enum offload_kind {
    OFFLOAD_TSO4 = 1 << 0,
    OFFLOAD_TSO6 = 1 << 1,
    OFFLOAD_CHECKSUM4 = 1 << 2, /* only together with the family's TSO */
    OFFLOAD_CHECKSUM6 = 1 << 3,
    OFFLOAD_VLAN = 1 << 4,
    OFFLOAD_MULTI_SEGMENT = 1 << 5, /* a frame that exceeds one mbuf remains a chain */
    OFFLOAD_TSO = OFFLOAD_TSO4 | OFFLOAD_TSO6,
    OFFLOAD_CHECKSUMS = OFFLOAD_CHECKSUM4 | OFFLOAD_CHECKSUM6,
    OFFLOAD_ALL = (1 << 6) - 1,
};

#define OFFLOAD_NAMES_SIZE 64

struct offload {
    /* RTE_MBUF_F_TX_* that the port does: IP_CKSUM, TCP_CKSUM, TCP_SEG. Another
     * thread may write it (relaxed), when a vhost peer comes or a capture starts on TAP. */
    uint64_t hardware;
    uint32_t refused;         /* enum offload_kind: done here anyway; any thread adds (relaxed) */
    bool multi_seg;           /* the port takes chains */
    bool prepare;             /* fill in the pseudo header where the port does the rest */
    uint32_t frame_bytes;     /* longest frame of the port, without the FCS */
    struct rte_mempool *pool; /* headers of cut frames, flattened frames */
    struct rte_mempool *indirect; /* references into a cut frame: buffers without data room */
    uint64_t dropped;             /* frames freed here: too long, malformed, or no buffer left */
};

/* Turns one frame into what the port can send: how many frames stand in out[OFFLOAD_FRAMES_MAX].
 * Takes ownership of frame; 0: it was freed and counted in dropped. */
uint16_t offload_frame(struct offload *offload, struct rte_mbuf *frame, struct rte_mbuf **out);
/* Like offload_frame(), with the offloads in kinds (enum offload_kind) done in software. */
uint16_t offload_frame_without(struct offload *offload, uint32_t kinds, struct rte_mbuf *frame,
                               struct rte_mbuf **out);
/* Writes the names of the offloads in kinds, separated by commas. */
void offload_kinds_format(uint32_t kinds, char text[OFFLOAD_NAMES_SIZE]);
/* Fills in every sum that the frame's flags ask for, whatever the port does; a frame whose header is
 * not whole stays as it is. For copies that never reach a port. */
void offload_sums_fill(struct rte_mbuf *frame);
