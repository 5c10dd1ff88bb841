/* Hands frames to the lcore that owns their flow (docs/internals/dataplane-rules.md, 1), and takes what
 * others hand over. */
#pragma once
#include <stdint.h>
#include "lcore.h"

#define STEER_RING_SIZE 4096 /* frames waiting per lcore; more are dropped and counted */

/* Another lcore's frame (netif->foreign). Takes ownership. */
void steer_foreign(void *lcore, uint16_t owner, struct rte_mbuf *frame);
/* Frames that others handed over: at most max of them into frames. */
uint16_t steer_receive(struct lcore *l, struct rte_mbuf **frames, uint16_t max);
