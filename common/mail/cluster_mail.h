/* A client's message on its way to the other nodes of the cluster. A PUBLISH goes from its lcore to
 * the control thread. An SPUBLISH goes to the lcores that have the links to the shard, if it can.
 * The receiver sends it on and frees it.
 *
 * Bound: what is under way is counted, also while it waits for room on the links; publishers are
 * held back beyond it (session/pubsub/backlog.h).
 * Memory ordering: mail_post() and its receiver's acquire; the count of bytes is relaxed. The
 * control thread decrements *at_control with release after it has mailed the frames to the links'
 * lcores. A publisher that acquires 0 therefore posts its next message behind them. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "mailbox.h"
#include "slice.h"

struct cluster_publication {
    struct mail mail;                 /* first */
    struct cluster_publication *next; /* the control thread's */
    bool sharded;
    struct slice channel, message; /* in bytes */
    size_t charge;                 /* its part of *in_flight_bytes */
    _Atomic(size_t) *in_flight_bytes;
    _Atomic(uint32_t) *at_control; /* counts its publisher's messages there; NULL: it bypasses */
    uint8_t bytes[];
};

/* Copies the message. If there is no memory, counts it as dropped and returns NULL. */
struct cluster_publication *cluster_publication_new(struct slice channel, struct slice message,
                                                    bool sharded);
/* Frees it and counts it off. */
void cluster_publication_free(struct cluster_publication *p);
