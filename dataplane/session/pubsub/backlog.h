/* Backpressure for messages, keyspace events and MONITOR lines. A target is an lcore, or the
 * cluster bus. It is full when PUBLISH_IN_FLIGHT_MAX bytes are on their way to it.
 *
 * Only a client that has sent something to a full target is held back, so a stalled lcore does not
 * delay clients that have nothing to do with it. New clients could add to the backlog without end,
 * so once an lcore has sent BACKLOG_EXCESS_MAX bytes to full targets, it holds back every command
 * that may publish.
 *
 * A sender updates a target's counter once per BACKLOG_STEP_BYTES. The mail that completes a step
 * carries the charge for all of it. The counter is therefore short by less than a step per lcore.
 *
 * Owner: the sending lcore. Memory ordering: the counters are relaxed, and order nothing. */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include "metrics.h"

struct node;
struct session;
struct worker;

#define PUBLISH_IN_FLIGHT_MAX (16 * 1024 * 1024)
#define BACKLOG_STEP_BYTES 16384
#define BACKLOG_EXCESS_MAX (4 * 1024 * 1024)
#define BACKLOG_CLUSTER (LCORES_MAX - 1) /* a target that is no lcore's ID */

struct backlog {
    uint64_t full;       /* a bit for each target that this lcore has found full */
    size_t excess_bytes; /* sent to those since then */
    uint32_t uncharged_bytes[LCORES_MAX];
};

/* Returns the target's counter of bytes in flight. */
_Atomic(size_t) *backlog_counter(struct node *node, unsigned target);
/* Counts bytes that w->publisher sends to the target. Returns the charge, which the receiver passes
 * to backlog_discharge() when it is done with them. */
size_t backlog_charge(struct worker *w, unsigned target, size_t bytes);
void backlog_discharge(struct worker *receiver, size_t charge);
/* Returns true if a target to which this lcore has sent is still full. */
bool backlog_is_full(struct worker *w);
/* Returns true if a command of s that may publish must wait. */
bool backlog_holds(struct session *s);
