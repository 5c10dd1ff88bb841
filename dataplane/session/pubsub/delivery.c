#include "delivery.h"
#include <stdlib.h>
#include "check.h"
#include "out_of_memory.h"
#include "reserve.h"
#include "session.h"
#include "session_private.h"

/* ---- one message ---- */

void publication_free(struct publication *pub)
{
    for (int i = 0; i < 2; i++) {
        free(pub->rendered[i]);
        pub->rendered[i] = NULL;
    }
}

void publication_pattern(struct publication *pub, struct slice pattern)
{
    publication_free(pub);
    pub->pattern = pattern;
}

/* Returns false if there is no memory. */
static bool publication_render(struct publication *pub, uint8_t protocol)
{
    struct outbuf out = {.may_fail = true};
    struct reply r = {.out = &out, .protocol = protocol};
    reply_push(&r, pub->pattern.data ? 4 : 3);
    reply_bulk_str(&r, pub->pattern.data ? "pmessage" : pub->sharded ? "smessage" : "message");
    if (pub->pattern.data)
        reply_bulk(&r, pub->pattern);
    reply_bulk(&r, pub->channel);
    reply_bulk(&r, pub->message);
    uint8_t *bytes = out.failed ? NULL : reserve_malloc(out.len);
    if (!bytes) {
        outbuf_clear(&out);
        return false;
    }
    pub->rendered[protocol - 2] = bytes;
    pub->rendered_len[protocol - 2] = outbuf_take(&out, bytes, out.len);
    return true;
}

/* CLIENT REPLY OFF does not silence messages. */
uint32_t publication_send(struct publication *pub, struct session *s, struct fanout sources[2])
{
    if (s->flags & SESSION_CLOSING || !s->stream)
        return 1;
    unsigned i = s->reply.protocol - 2u;
    if (!pub->rendered[i])
        fanout_next(&sources[i]);
    if (pub->lost || (!pub->rendered[i] && !publication_render(pub, s->reply.protocol))) {
        session_out_of_memory(s, "a pub/sub message"); /* closing signals the lost message */
        return 1;
    }
    fanout_append(&sources[i], s, slice_from(pub->rendered[i], pub->rendered_len[i]));
    session_flush_push(s, pub->rendered_len[i]);
    fanout_pace_add(&deliveries_of(s->worker)->pace, s, pub->rendered_len[i]);
    return 1 + (uint32_t)(pub->rendered_len[i] / DELIVERY_UNIT_BYTES);
}

/* ---- a round's share ---- */

/* A full lcore (backlog.h) is not paced. It holds up replication, and the bus drops the messages
 * that find no room in time. */
static bool waits_for_transports(const struct worker *w, struct deliveries *all)
{
    return fanout_pace_waits(&all->pace, w) &&
           atomic_load_explicit(&w->publish_in_flight_bytes, memory_order_relaxed) <=
               PUBLISH_IN_FLIGHT_MAX;
}

/* True: all of d is delivered. */
static bool delivery_go_on(struct worker *w, struct deliveries *all, struct delivery *d)
{
    while (all->units_left > 0) {
        /* A delivery that has no subscriber left is finished without waiting. */
        if (all->at && waits_for_transports(w, all)) {
            all->units_left = 0;
            break;
        }
        uint32_t units = cursor_step(w, d);
        if (units == 0)
            return true;
        all->units_left -= units < all->units_left ? units : all->units_left;
    }
    return false;
}

static void round_begin(struct worker *w, struct deliveries *all)
{
    if (all->round == w->sessions->rounds)
        return;
    all->round = w->sessions->rounds;
    all->units_left = DELIVERY_PIECE;
}

void delivery_put_off(struct worker *w, struct delivery *d)
{
    subscriptions_catch_up(w);
    d->sequence = deliveries_of(w)->sequence + 1;
}

bool delivery_begin(struct worker *w, struct delivery *d)
{
    struct deliveries *all = deliveries_of(w);
    delivery_put_off(w, d);
    if (all->first)
        return false;
    round_begin(w, all);
    if (all->units_left == 0)
        return false;
    cursor_begin(w, &d->pub);
    all->begun = !delivery_go_on(w, all, d);
    return !all->begun;
}

/* ---- those that wait ---- */

static void deliveries_turn(struct mail *mail, void *receiver);

static void turn_post(struct worker *w, struct deliveries *all)
{
    all->turn.run = deliveries_turn;
    mail_post(&w->mailbox, &all->turn);
}

static void first_done(struct worker *w, struct deliveries *all)
{
    struct delivery *d = all->first;
    all->first = d->next;
    all->begun = false;
    publication_free(&d->pub);
    d->done(d, w);
}

/* One piece per round; the mail keeps the lcore awake until then. */
static void deliveries_turn(struct mail *mail, void *receiver)
{
    struct deliveries *all = container_from(mail, struct deliveries, turn);
    struct worker *w = receiver;
    round_begin(w, all);
    while (all->first && all->units_left > 0) {
        if (!all->begun)
            cursor_begin(w, &all->first->pub);
        all->begun = true;
        if (delivery_go_on(w, all, all->first))
            first_done(w, all);
    }
    if (all->first)
        turn_post(w, all);
}

void delivery_wait(struct worker *w, struct delivery *d)
{
    struct deliveries *all = deliveries_of(w);
    all->sequence = d->sequence;
    d->next = NULL;
    if (all->first) {
        all->last->next = d;
    } else {
        all->first = d;
        turn_post(w, all);
    }
    all->last = d;
}

void deliveries_init(struct deliveries *all)
{
    *all = (struct deliveries){.round = UINT64_MAX};
}

void deliveries_end(struct deliveries *all)
{
    while (all->first)
        first_done(NULL, all);
}
