#include <string.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include "steer.h"
#include "lcore.h"
#include "metrics.h"

_Static_assert(LCORES_MAX <= 64 && STEER_BATCH <= 32, "the masks of struct steer_batch");

/* A forwarded frame carries its first lcore's horizon (lag.h) in the last dynamic fields, which the
 * port has finished with by then. */
static void *horizon_in(struct rte_mbuf *frame)
{
    return &frame->dynfield1[RTE_DIM(frame->dynfield1) - 2];
}

void steer_foreign(void *lcore, uint16_t owner, struct rte_mbuf *frame)
{
    struct lcore *l = lcore;
    struct steer_batch *batch = &l->foreign;
    batch->owners |= 1ull << owner;
    batch->frames_of[owner] |= 1u << batch->count;
    batch->frame[batch->count++] = frame;
    if (batch->count == STEER_BATCH)
        steer_flush(l);
}

/* Returns the number of mbufs in the longest of the frames. */
static unsigned longest_chain(void *const *frames, unsigned count)
{
    unsigned longest = 1;
    for (unsigned i = 0; i < count; i++) {
        const struct rte_mbuf *frame = frames[i];
        longest = RTE_MAX(longest, (unsigned)frame->nb_segs);
    }
    return longest;
}

/* Returns how many of `count` frames may enter the ring of `to`. A frame in a ring occupies mbufs
 * of the forwarding lcore, whose pool is smaller than the rings of a few stalled lcores. */
static unsigned frames_allowed(const struct lcore *l, const struct lcore *to, void *const *frames,
                               unsigned count)
{
    const struct rte_mempool *pool = l->config.queue->pool;
    if (rte_mempool_ops_get_count(pool) >= pool->size / STEER_RESERVE_SHARE)
        return count;
    unsigned mbufs = pool->size / STEER_GUARANTEED_SHARE / l->config.steering->lcore_count;
    unsigned guaranteed = RTE_MAX(mbufs / longest_chain(frames, count), 1u);
    unsigned waiting = rte_ring_count(to->steered);
    if (waiting >= guaranteed)
        return 0;
    return RTE_MIN(count, guaranteed - waiting);
}

static void forward(const struct lcore *l, struct lcore *to, void *const *frames, unsigned count)
{
    unsigned allowed = frames_allowed(l, to, frames, count);
    unsigned taken = rte_ring_mp_enqueue_burst(to->steered, frames, allowed, NULL);
    metric_add(rx_steered, taken);
    for (unsigned i = taken; i < count; i++) {
        metric_inc(rx_steer_drops);
        rte_pktmbuf_free(frames[i]);
    }
    mailbox_wake(&to->worker.mailbox);
}

void steer_flush(struct lcore *l)
{
    struct steer_batch *batch = &l->foreign;
    uint64_t horizon_us = lag_horizon_us(&l->worker.lag);
    for (uint32_t i = 0; i < batch->count; i++)
        memcpy(horizon_in(batch->frame[i]), &horizon_us, sizeof(horizon_us));
    void *frames[STEER_BATCH] = {0};
    for (; batch->owners != 0; batch->owners &= batch->owners - 1) {
        int owner = __builtin_ctzll(batch->owners);
        unsigned count = 0;
        for (uint32_t left = batch->frames_of[owner]; left != 0; left &= left - 1)
            frames[count++] = batch->frame[__builtin_ctz(left)];
        batch->frames_of[owner] = 0;
        forward(l, l->peers[owner], frames, count);
    }
    batch->count = 0;
}

uint16_t steer_receive(struct lcore *l, struct rte_mbuf **frames, uint16_t max)
{
    if (rte_ring_empty(l->steered))
        return 0;
    uint16_t count = (uint16_t)rte_ring_sc_dequeue_burst(l->steered, (void **)frames, max, NULL);
    for (uint16_t i = 0; i < count; i++) {
        uint64_t horizon_us;
        memcpy(&horizon_us, horizon_in(frames[i]), sizeof(horizon_us));
        lag_forwarded(&l->worker.lag, l->worker.now_us, horizon_us);
    }
    return count;
}
