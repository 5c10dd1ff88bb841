/* Hands frames to the lcore that owns their flow (docs/internals/dataplane-rules.md, 1), and takes what
 * others hand over. */
#pragma once
#include <stdint.h>
#include "metrics.h"

struct lcore;
struct rte_mbuf;

#define STEER_RING_SIZE 4096 /* frames waiting per lcore; more are dropped and counted */
#define STEER_BATCH 32
/* While less than 1/4 of the forwarding lcore's pool is free, each ring is limited to an equal part
 * of 1/16 of that pool. The remaining mbufs serve the lcores that keep up. */
#define STEER_RESERVE_SHARE 4
#define STEER_GUARANTEED_SHARE 16

/* The frames of one burst that belong to other lcores. It is empty between bursts. */
struct steer_batch {
    uint32_t count;
    uint64_t owners; /* a bit for each lcore that has frames here */
    uint32_t frames_of[LCORES_MAX]; /* for each lcore, a bit for each of its entries in `frame` */
    struct rte_mbuf *frame[STEER_BATCH];
};

/* Adds another lcore's frame to the batch (netif->foreign). Takes ownership. */
void steer_foreign(void *lcore, uint16_t owner, struct rte_mbuf *frame);
/* Forwards the batch in order, with one ring operation and one wake-up for each owner. */
void steer_flush(struct lcore *l);
/* Frames that others handed over: at most max of them into frames. */
uint16_t steer_receive(struct lcore *l, struct rte_mbuf **frames, uint16_t max);
