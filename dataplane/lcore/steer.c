#include <string.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include "steer.h"
#include "metrics.h"

/* A forwarded frame carries its first lcore's horizon (lag.h) in the last dynamic fields, which the
 * port has finished with by then. */
static void *horizon_in(struct rte_mbuf *frame)
{
    return &frame->dynfield1[RTE_DIM(frame->dynfield1) - 2];
}

void steer_foreign(void *lcore, uint16_t owner, struct rte_mbuf *frame)
{
    struct lcore *l = lcore, *to = l->peers[owner];
    uint64_t horizon_us = lag_horizon_us(&l->worker.lag);
    memcpy(horizon_in(frame), &horizon_us, sizeof(horizon_us));
    if (rte_ring_mp_enqueue(to->steered, frame) != 0) {
        metric_inc(rx_steer_drops);
        rte_pktmbuf_free(frame);
        return;
    }
    metric_inc(rx_steered);
    mailbox_wake(&to->worker.mailbox);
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
