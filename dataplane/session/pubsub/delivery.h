/* Messages for an lcore's subscribers: rendered once per protocol, delivered in bounded pieces.
 * Private to session/.
 *
 * Owner: the lcore. Deliveries are done one after the other in the order in which they came, so
 * that every subscriber gets its messages in that order; a round of the loop does DELIVERY_PIECE
 * units of work, or less while the transports are behind (fanout.h). A subscription gets no
 * delivery that was queued before it, but see catch_up.h. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "fanout.h"
#include "mailbox.h"
#include "numbers.h"
#include "slice.h"
#include "subscribe.h"

struct catch_up;
struct session;
struct subscription;
struct topic;
struct worker;

/* A unit is some 100 ns: one subscriber, DELIVERY_UNIT_BYTES sent to him, or DELIVERY_UNIT_STEPS of
 * comparing with a pattern. */
#define DELIVERY_PIECE 512
#define DELIVERY_UNIT_BYTES 2048
#define DELIVERY_UNIT_STEPS 64

struct delivery {
    struct delivery *next;
    struct publication pub;
    uint64_t sequence; /* subscriptions as young as this are passed over */
    /* Of a fetched message: it is only for the subscriptions that share this record, and not for
     * the client with the ID publisher. NULL: it is for all. */
    struct catch_up *catch_up;
    uint64_t publisher;
    /* Finished, or the lcore has ended (w NULL): frees it. */
    void (*done)(struct delivery *d, struct worker *w);
};

/* What an lcore has to deliver. Whoever ends a subscription or a pattern moves the cursor on. */
struct deliveries {
    struct delivery *first, *last; /* that wait, oldest first */
    bool begun;                    /* the first: the cursor is its own */
    struct subscription *at;       /* cursor: whom to serve next … */
    struct topic *pattern;         /* … and then, which pattern to look at … */
    struct glob glob;              /* … and how far that one is compared */
    uint64_t sequence;             /* of the newest delivery that had to wait */
    uint64_t round;                /* of the loop … */
    uint32_t units_left;           /* … and what it may still do */
    uint64_t last_fetched;         /* the sequence of the newest fetched delivery */
    uint64_t relayed_us;           /* of the last message that came through another lcore */
    struct fanout_pace pace;
    struct mail turn;              /* to itself, while some wait */
};

/* Delivers what it can at once. False: more is to do, and d goes to delivery_wait() (it may move
 * before). True: nothing is left but to free pub. */
bool delivery_begin(struct worker *w, struct delivery *d);
/* Delivers nothing yet: d goes to delivery_wait(). */
void delivery_put_off(struct worker *w, struct delivery *d);
/* Takes over d, whose bytes live until done(): it goes on in the next rounds. */
void delivery_wait(struct worker *w, struct delivery *d);
void deliveries_init(struct deliveries *all);
/* No session is left. */
void deliveries_end(struct deliveries *all);
/* Frees what was rendered. */
void publication_free(struct publication *pub);

/* ---- for subscribe.c, which knows the cursor's ends ---- */
/* From now on to subscribers of a pattern. */
void publication_pattern(struct publication *pub, struct slice pattern);
/* sources are those of the subscription's topic, for RESP2 and RESP3. Returns the units that it
 * took. */
uint32_t publication_send(struct publication *pub, struct session *s, struct fanout sources[2]);

/* ---- publish.c ---- */
/* Queues a copy of a message that catch_up_run() has fetched, and takes a reference to c. */
void publish_fetched(struct worker *w, const struct publication *pub, uint64_t publisher,
                     struct catch_up *c);

/* ---- subscribe.c ---- */
struct deliveries *deliveries_of(const struct worker *w);
/* The cursor to the first subscriber of the channel and the first pattern. */
void cursor_begin(struct worker *w, const struct publication *pub);
/* Serves one subscriber or compares some of a pattern: units that it took; 0: that was all. */
uint32_t cursor_step(struct worker *w, struct delivery *d);
