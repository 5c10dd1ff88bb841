#include "capture_queue.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <rte_cycles.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include "pcapng_block.h"
#include "port.h"

#define BURST 32
/* After the frame: padding, three options, the end of the options, the block length, a comment. */
#define COMMENT_BYTES_MAX 64
#define TRAILER_BYTES (64 + COMMENT_BYTES_MAX)
#define HASH_TOEPLITZ 5 /* the algorithm's code in epb_hash */

/* The values of epb_flags. */
enum direction { DIRECTION_IN = 1, DIRECTION_OUT = 2 };

/* ---- the lcore's side ---- */

/* NULL: the capture has ended meanwhile. */
static struct capture_queue *hook_enter(struct capture_hook *hook)
{
    __atomic_store_n(&hook->inside, true, __ATOMIC_SEQ_CST);
    struct capture_queue *queue = __atomic_load_n(&hook->queue, __ATOMIC_SEQ_CST);
    if (queue == NULL)
        __atomic_store_n(&hook->inside, false, __ATOMIC_RELEASE);
    return queue;
}

static void hook_leave(struct capture_hook *hook)
{
    __atomic_store_n(&hook->inside, false, __ATOMIC_RELEASE);
}

static void count(uint64_t *counter, uint64_t more)
{
    __atomic_store_n(counter, *counter + more, __ATOMIC_RELAXED);
}

_Static_assert(PORT_AGAIN_AT == (int)RTE_MBUF_TXOFLD_UNUSED_OFS, "nothing else is written there");

static const char *const again_texts[PORT_AGAIN_COUNT] = {
    [PORT_AGAIN_LOST] = "retransmission: later data has arrived",
    [PORT_AGAIN_TIMEOUT] = "retransmission: no acknowledgement in time",
    [PORT_AGAIN_PROBE] = "tail loss probe",
    [PORT_AGAIN_HANDSHAKE] = "retransmission: no answer to the handshake",
};

static void options_put(struct pcapng_block *block, const struct rte_mbuf *frame, uint32_t queue,
                        enum direction direction)
{
    uint32_t flags = direction;
    uint64_t again = frame->tx_offload >> PORT_AGAIN_AT;
    if (direction == DIRECTION_OUT && again != PORT_AGAIN_NOT && again < PORT_AGAIN_COUNT)
        pcapng_block_text(block, PCAPNG_OPT_COMMENT, again_texts[again]);
    pcapng_block_option(block, PCAPNG_EPB_FLAGS, &flags, sizeof(flags));
    pcapng_block_option(block, PCAPNG_EPB_QUEUE, &queue, sizeof(queue));
    if (direction == DIRECTION_IN && (frame->ol_flags & RTE_MBUF_F_RX_RSS_HASH)) {
        uint8_t hash[1 + sizeof(frame->hash.rss)] = {HASH_TOEPLITZ};
        memcpy(hash + 1, &frame->hash.rss, sizeof(frame->hash.rss));
        pcapng_block_option(block, PCAPNG_EPB_HASH, hash, sizeof(hash));
    }
}

/* Returns a copy of the frame as an Enhanced Packet Block, or NULL if no buffer is free. The copy
 * keeps the frame's offload fields, and has the VLAN tag that the NIC strips or inserts. */
static struct rte_mbuf *frame_copy(const struct capture_queue *queue, const struct rte_mbuf *frame,
                                   enum direction direction)
{
    struct rte_mbuf *copy = rte_pktmbuf_copy(frame, queue->pool, 0, queue->snaplen);
    if (copy == NULL)
        return NULL;
    uint32_t omitted = frame->pkt_len - copy->pkt_len;
    if (frame->ol_flags &
        (direction == DIRECTION_IN ? RTE_MBUF_F_RX_VLAN_STRIPPED : RTE_MBUF_F_TX_VLAN))
        (void)rte_vlan_insert(&copy); /* fails only for a frame without addresses */
    const struct capture_block header = {.type = PCAPNG_BLOCK_PACKET,
                                         .captured_bytes = copy->pkt_len,
                                         .frame_bytes = copy->pkt_len + omitted};
    char *start = rte_pktmbuf_prepend(copy, sizeof(header));
    CHECK(start != NULL && copy->nb_segs == 1);
    memcpy(start, &header, sizeof(header));
    struct pcapng_block block = {start, copy->data_len, (uint32_t)(copy->buf_len - copy->data_off)};
    pcapng_block_put(&block, "", 0); /* pads the frame */
    options_put(&block, frame, queue->id, direction);
    pcapng_block_end(&block);
    copy->pkt_len = block.len;
    copy->data_len = (uint16_t)block.len;
    return copy;
}

static void burst_copy(struct capture_queue *queue, struct rte_mbuf **frames, unsigned n,
                       enum direction direction)
{
    struct rte_mbuf *copies[BURST];
    uint64_t now = rte_rdtsc();
    unsigned good = 0, cut = 0;
    for (unsigned i = 0; i < n; i++) {
        struct rte_mbuf *copy = frame_copy(queue, frames[i], direction);
        if (copy == NULL)
            continue;
        struct capture_block *block = rte_pktmbuf_mtod(copy, struct capture_block *);
        capture_block_stamp_set(block, now);
        cut += block->captured_bytes < block->frame_bytes;
        copies[good++] = copy;
    }
    unsigned queued = rte_ring_sp_enqueue_burst(queue->ring, (void **)copies, good, NULL);
    CHECK(queued == good);
    count(&queue->truncated, cut);
    count(&queue->dropped, n - good);
}

static void frames_copy(struct capture_queue *queue, struct rte_mbuf **frames, unsigned n,
                        enum direction direction)
{
    for (unsigned done = 0; done < n; done += BURST)
        burst_copy(queue, frames + done, RTE_MIN(n - done, (unsigned)BURST), direction);
}

void capture_rx_frames(struct capture_hook *hook, struct rte_mbuf **frames, uint16_t n)
{
    struct capture_queue *queue = n > 0 ? hook_enter(hook) : NULL;
    if (queue == NULL)
        return;
    frames_copy(queue, frames, n, DIRECTION_IN);
    hook_leave(hook);
}

void capture_tx_frames(struct capture_hook *hook, struct rte_mbuf **frames, uint16_t n)
{
    struct capture_queue *queue = hook_enter(hook);
    if (queue == NULL)
        return;
    uint16_t known = queue->offered < n ? queue->offered : n;
    frames_copy(queue, frames + known, (unsigned)(n - known), DIRECTION_OUT);
    queue->offered = n;
    hook_leave(hook);
}

void capture_tx_taken(struct capture_hook *hook, uint16_t n)
{
    struct capture_queue *queue = hook_enter(hook);
    if (queue == NULL)
        return;
    /* Less than n: another capture began between the two calls. */
    queue->offered = queue->offered > n ? (uint16_t)(queue->offered - n) : 0;
    hook_leave(hook);
}

/* ---- the capture's thread ---- */

void capture_attach(struct capture_hook *hook, struct capture_queue *queue)
{
    if (hook->follow != NULL)
        hook->follow(hook->follow_arg, true);
    __atomic_store_n(&hook->queue, queue, __ATOMIC_SEQ_CST);
}

void capture_detach(struct capture_hook *hook)
{
    __atomic_store_n(&hook->queue, NULL, __ATOMIC_SEQ_CST);
    if (hook->follow != NULL)
        hook->follow(hook->follow_arg, false);
}

bool capture_left(const struct capture_hook *hook)
{
    return !__atomic_load_n(&hook->inside, __ATOMIC_SEQ_CST);
}

static struct rte_ring *ring_new(uint32_t frames)
{
    ssize_t size = rte_ring_get_memsize(rte_align32pow2(frames + 1));
    CHECK(size > 0);
    struct rte_ring *ring =
        aligned_alloc(RTE_CACHE_LINE_SIZE, RTE_CACHE_LINE_ROUNDUP((size_t)size));
    const unsigned flags = RING_F_SP_ENQ | RING_F_SC_DEQ | RING_F_EXACT_SZ;
    CHECK(ring == NULL || rte_ring_init(ring, "capture", frames, flags) == 0);
    return ring;
}

bool capture_queue_init(struct capture_queue *queue, uint32_t frames)
{
    static unsigned number;
    char name[RTE_MEMPOOL_NAMESIZE];
    uint32_t room =
        RTE_PKTMBUF_HEADROOM + RTE_ALIGN(queue->snaplen, sizeof(uint32_t)) + TRAILER_BYTES;
    snprintf(name, sizeof(name), "capture%u", __atomic_fetch_add(&number, 1, __ATOMIC_RELAXED));
    /* Only the lcore takes buffers out. */
    queue->pool = rte_pktmbuf_pool_create_by_ops(name, frames, 0, 0, (uint16_t)room, SOCKET_ID_ANY,
                                                 "ring_mp_sc");
    if (queue->pool == NULL)
        return false;
    queue->ring = ring_new(frames);
    return queue->ring != NULL;
}

unsigned capture_queue_take(struct capture_queue *queue, struct rte_mbuf **copies, unsigned n)
{
    return rte_ring_sc_dequeue_burst(queue->ring, (void **)copies, n, NULL);
}

void capture_queue_fini(struct capture_queue *queue)
{
    struct rte_mbuf *copies[BURST];
    unsigned taken;
    while (queue->ring != NULL && (taken = capture_queue_take(queue, copies, BURST)) > 0)
        rte_pktmbuf_free_bulk(copies, taken);
    rte_mempool_free(queue->pool);
    free(queue->ring);
}
