/* Clients' messages that the control thread keeps for a while: ours until the links to the other
 * nodes have room, those of other nodes until the lcores can deliver them.
 *
 * Owner: the control thread. Both are queues. Bounds: what publishers may have under way
 * (cluster_mail.h), and the frames that a link may have here (bus_mail.h): one that is kept is not
 * given back, so that its link is held back, too. */
#pragma once
#include <stdbool.h>
#include "bus_mail.h"
#include "cluster.h"
#include "cluster_mail.h"

struct cluster_messages {
    struct cluster_publication *out, **out_end; /* oldest first */
    struct bus_frame *in, **in_end;             /* the same */
    /* False: lcores are not ready; it is asked again soon, with the same *asked_us: when the
     * message came, 0 for one that has waited for no other. */
    bool (*deliver)(void *arg, const struct cluster_publish *message, uint64_t *asked_us);
    void *arg;
};

void cluster_messages_init(struct cluster_messages *m,
                           bool (*deliver)(void *arg, const struct cluster_publish *message,
                                           uint64_t *asked_us),
                           void *arg);
/* A client's, for others. Takes it. */
void cluster_messages_put(struct cluster_messages *m, struct cluster_publication *p);
/* The oldest of them, which there is. */
struct cluster_publication *cluster_messages_pop(struct cluster_messages *m);
/* Another node's, in frame: delivered now, or the frame is kept. */
void cluster_messages_received(struct cluster_messages *m, struct bus_frame *frame);
/* Delivers what can be. */
void cluster_messages_deliver(struct cluster_messages *m);
/* The node ends: all are dropped. */
void cluster_messages_drop(struct cluster_messages *m);
