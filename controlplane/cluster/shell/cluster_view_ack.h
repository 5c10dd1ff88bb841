/* Detects when every lcore has seen a published view: each lcore gets a mail, which it handles
 * between two commands. An RCU grace period gives the same guarantee but must be polled, whereas
 * here the last lcore notifies the control thread.
 *
 * Owner: the control thread. One confirmation is in flight at a time; views published meanwhile
 * share the next one. */
#pragma once
#include <stdint.h>
#include "mailbox.h"

struct cluster_view_ack;
/* Called on the control thread, from its mailbox, when all lcores have seen this version and
 * therefore all earlier ones. */
typedef void (*cluster_view_ack_fn)(void *arg, uint64_t version);

struct cluster_view_ack *cluster_view_ack_new(struct mailbox *control, cluster_view_ack_fn fn,
                                              void *arg);
/* Called once the lcores run. The array is borrowed. */
void cluster_view_ack_start(struct cluster_view_ack *s, struct mailbox *const *lcores,
                            unsigned count);
void cluster_view_ack_request(struct cluster_view_ack *s, uint64_t version);
/* After this call, fn is no longer called. */
void cluster_view_ack_stop(struct cluster_view_ack *s);
/* Call only after all lcores have stopped. */
void cluster_view_ack_free(struct cluster_view_ack *s);
