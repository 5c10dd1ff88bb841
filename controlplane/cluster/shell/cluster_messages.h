/* Two FIFO queues of Pub/Sub messages on the control thread. Outgoing messages wait until the bus
 * links can accept them; incoming messages wait until the lcores can deliver them.
 *
 * Owner: the control thread. The outgoing queue is bounded by the in-flight limit of publishers
 * (cluster_mail.h), the incoming queue by the per-link limit of bus messages (bus_mail.h). A queued
 * bus message is not returned to its lcore, which applies backpressure to its link. */
#pragma once
#include <stdbool.h>
#include "bus_mail.h"
#include "cluster.h"
#include "cluster_mail.h"

struct cluster_messages {
    struct cluster_publication *out, **out_end; /* oldest first */
    struct bus_frame *in, **in_end;             /* oldest first */
    /* Returns false if the lcores are not ready; it is then called again soon with the same
     * *asked_us. Initially that is the message's arrival time, or 0 if no other message was queued
     * before it. */
    bool (*deliver)(void *arg, const struct cluster_publish *message, uint64_t *asked_us);
    void *arg;
};

void cluster_messages_init(struct cluster_messages *m,
                           bool (*deliver)(void *arg, const struct cluster_publish *message,
                                           uint64_t *asked_us),
                           void *arg);
/* Queues a local client's message for the other nodes and takes ownership of it. */
void cluster_messages_put(struct cluster_messages *m, struct cluster_publication *p);
/* Removes and returns the oldest outgoing message. The queue must not be empty. */
struct cluster_publication *cluster_messages_pop(struct cluster_messages *m);
/* Delivers another node's message, or queues it and sets frame->kept. */
void cluster_messages_received(struct cluster_messages *m, struct bus_frame *frame);
/* Delivers queued incoming messages until the lcores refuse one. */
void cluster_messages_deliver(struct cluster_messages *m);
/* Drops all queued messages at shutdown. */
void cluster_messages_drop(struct cluster_messages *m);
