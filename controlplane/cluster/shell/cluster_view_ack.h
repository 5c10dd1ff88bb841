/* Whether every lcore has seen a published view: one mail to each, which it finds between two
 * commands. A grace period of RCU says the same, but somebody has to look whether it has passed;
 * the last mail tells.
 *
 * Owner: the control thread. One round at a time; views that are published meanwhile share the next
 * one. */
#pragma once
#include <stdint.h>
#include "mailbox.h"

struct cluster_view_ack;
/* On the control thread, from its mailbox: this view, and so each before it. */
typedef void (*cluster_view_ack_fn)(void *arg, uint64_t version);

struct cluster_view_ack *cluster_view_ack_new(struct mailbox *control, cluster_view_ack_fn fn,
                                              void *arg);
/* The lcores run. Their list is borrowed. */
void cluster_view_ack_start(struct cluster_view_ack *s, struct mailbox *const *lcores,
                            unsigned count);
void cluster_view_ack_request(struct cluster_view_ack *s, uint64_t version);
/* fn is not called any more. */
void cluster_view_ack_stop(struct cluster_view_ack *s);
/* No lcore runs any more. */
void cluster_view_ack_free(struct cluster_view_ack *s);
