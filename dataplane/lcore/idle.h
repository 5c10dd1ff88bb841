/* The idle ladder: poll, pause, sleep (docs/internals/dataplane-rules.md, 5).
 *
 * An lcore that found nothing to do polls on for a while, then polls with pauses, then sleeps until
 * its port's wake-up, mail, a steered frame, a local client or the next timer. Asleep it is
 * RCU-offline. With `idle busy` it never leaves the first step. If the port cannot wake it, it
 * also stays there while requests keep arriving (sleep_policy.h). */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "lcore.h"

#define IDLE_POLL_US 20  /* plain polling after the last work */
#define IDLE_PAUSE_US 50 /* then polling with pauses */
/* Polling is skipped after a longer sleep (poll_policy.h). */
#define IDLE_SHORT_SLEEP_US 1000
/* The same with `nic kernel`, where the node usually shares its CPU or has a quota. A longer sleep,
 * including the time to wake up, means that polling would have ended before the work arrived. */
#define IDLE_SHORT_SLEEP_KERNEL_US (2 * IDLE_PAUSE_US)
#define IDLE_SLEEP_MAX_US 100000
/* An arbiter has no data, so on kernel sockets its periodic tasks wait this much for other work. */
#define IDLE_ARBITER_SLACK_US 400000
#define IDLE_INTERRUPT_LATE_US 5000 /* far more than a NIC's interrupt moderation */
#define IDLE_HAND_OVER_US 50000     /* partial batches of retired memory go to RCU this often */

struct idle *idle_new(struct lcore *l); /* NULL: no epoll to be had */
void idle_free(struct idle *i);
/* Returns the epoll set on which the lcore sleeps. Any event in it ends the sleep. */
int idle_epoll_fd(const struct idle *i);
/* Returns a descriptor that is readable while packets or local clients' requests wait, or -1. Only
 * a PORT_SLOW port's descriptor works without being armed. */
int idle_input_fd(const struct idle *i);
/* Returns by how much a sleep may delay the periodic tasks and exceed IDLE_SLEEP_MAX_US. Any thread
 * may call it. */
uint64_t idle_slack_us(const struct idle *i);
/* Called after a round; had_work = it did something. May sleep, at most until lcore_deadline_us().
 */
void idle_step(struct idle *i, bool had_work);
