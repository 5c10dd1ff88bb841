/* Subscriptions of an lcore's clients, and what is delivered to them.
 *
 * Owner: the lcore. A message for subscribers of several lcores goes to each of them by mail, in
 * the publisher's order, and is delivered there in pieces (delivery.h). The publisher waits for
 * what its own lcore cannot deliver at once, unless it has subscriptions itself: then its reply
 * comes before the message. Bound: bytes that are not delivered yet, per lcore;
 * beyond it the publisher waits for the other lcores, too (inside a transaction, which cannot wait,
 * it is only counted; the next one is held back: backlog.h). What was delivered is
 * charged to the subscriber's output limit. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "backlog.h"
#include "channels.h"
#include "slice.h"

struct node;
struct session;
struct worker;
struct pubsub;

#define PUBLISH_ROOM_US 1000000

/* w->node->channels is set. */
struct pubsub *pubsub_new(struct worker *w);
/* No session of the worker is left. */
void pubsub_free(struct pubsub *p);

/* Queues the messages that the lcore's new subscriptions have missed (catch_up.h). Call it before
 * the lcore's horizon moves on. */
void subscriptions_catch_up(struct worker *w);
/* Returns true if a command that may end subscriptions of s must wait for fetched messages. Ask
 * again in the next iteration. s has subscriptions. */
bool subscriptions_must_stay(struct session *s);

/* False: it was (was not) subscribed already. */
bool subscriptions_add(struct session *s, enum channel_kind kind, struct slice name);
bool subscriptions_remove(struct session *s, enum channel_kind kind, struct slice name);
/* All of the kind, told one by one after its removal (the name lives for the call). */
void subscriptions_remove_all(struct session *s, enum channel_kind kind,
                              void (*told)(void *arg, struct slice name), void *arg);
/* Subscriptions of sharded channels that are lost, those who had them told one by one. */
void subscriptions_drop_topics(struct worker *w, bool (*lost)(void *arg, struct slice name),
                               void (*told)(struct session *s, struct slice name), void *arg);
/* Silently all of all kinds, as many as *budget allows, which is lowered: the session ends, or
 * RESET. True: none is left. */
bool subscriptions_drop_some(struct session *s, uint32_t *budget);
void subscriptions_drop(struct session *s);
uint32_t subscriptions_count(const struct session *s, enum channel_kind kind);
size_t subscriptions_all(const struct session *s); /* how many, of all kinds */
size_t subscriptions_mem_bytes(const struct session *s);
/* fits() says so of the names of all its subscriptions. */
bool subscriptions_fit(const struct session *s,
                       bool (*fits)(const void *arg, enum channel_kind kind, struct slice name),
                       const void *arg);

/* A message; delivery renders it. */
struct publication {
    struct slice channel, message;
    bool sharded;
    bool lost;            /* there was no memory for message: its subscribers are closed instead */
    uint8_t origin;       /* the lcore that keeps a copy (recent.h) */
    uint64_t sequence;    /* its number there; 0: there is no copy */
    struct slice pattern; /* delivery: NULL data: to the channel itself */
    uint8_t *rendered[2]; /* delivery: RESP2, RESP3; made when first needed */
    size_t rendered_len[2];
};

/* Copies the channel and the message of `from` to bytes, and makes `to` refer to the copy. */
void publication_copy(struct publication *to, uint8_t *bytes, const struct publication *from);

/* Who is to get a message: found in pieces, for patterns may be many, and slow to compare. */
struct audience {
    uint64_t receivers; /* those of matching patterns counted once per pattern */
    uint64_t lcores;    /* a bit for each that has some */
    struct channels_walk patterns;
};
/* [read], as channels_walk() */
void audience_begin(struct audience *a, const struct node *node, const struct publication *pub);
/* pub is the same, but may have moved. True: it is complete. */
bool audience_go_on(struct audience *a, const struct publication *pub);

/* Keeps the message for subscriptions that have not been executed yet. Call it before the
 * audience_begin() whose result is passed to publish(). */
void publish_begin(struct worker *w, struct publication *pub);
/* Sends it to its audience, wherever they are. True: publisher is parked (may_park allows it; it
 * may have been before) and gets the number of receivers as its reply later; false: the caller
 * replies it. */
bool publish(struct session *publisher, const struct publication *pub, const struct audience *a,
             bool may_park);
/* A message of the node itself (keyspace events): always by mail, also to this lcore's own
 * subscribers, so that messages of several lcores arrive in the order of the calls; may be called
 * under a slot's lock. Nobody waits: it is only counted, see backlog.h. */
void publish_own(struct worker *w, const struct publication *pub);
/* The same for a message that may come from a client of another lcore, so that a SUBSCRIBE in this
 * lcore's queue may be older. */
void publish_relayed(struct worker *w, const struct publication *pub);
/* To the other nodes of the cluster, where there is one. Not counted among the receivers. */
void publish_to_cluster(struct worker *w, const struct publication *pub);
/* Sends another node's message to all subscribers here. Returns false if one of their lcores is
 * full (backlog.h), or if this lcore has unserved input from before arrived_us; call it again
 * later. PUBLISH_ROOM_US after arrived_us, it waits no longer and skips full lcores. */
bool publish_from_cluster(struct worker *w, const struct publication *pub, uint64_t arrived_us);
