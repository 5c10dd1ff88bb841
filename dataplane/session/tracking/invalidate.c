/* Delivery of invalidations. The lcore that modified a key mails the lcores whose clients may cache
 * it. Each of those notifies its clients incrementally, or their redirect targets on any lcore. */
#include <stdlib.h>
#include "check.h"
#include "held_replies.h"
#include "reserve.h"
#include "session_private.h"
#include "tracking_private.h"
#include "users.h"

#define IN_FLIGHT_MAX (16 * 1024 * 1024)
/* Clients notified, or interests freed, per loop iteration. Each takes about 100 ns. */
#define UNITS_PER_ITERATION 512
#define UNIT_BYTES 2048
#define UNIT_MATCHED_BYTES 128
#define MESSAGE_FRAMING_BYTES 40 /* at most, around a key that fits into a batch */

struct invalidation {
    struct mail mail;
    struct invalidation *next;
    struct worker *to;
    uint64_t spared;   /* id of the NOLOOP client that made the change; 0: none */
    bool everything;   /* invalidates all keys; key is unused */
    bool dropped;      /* from the table, without a change; key has no name */
    uint32_t database; /* at the time of the change: SWAPDB may precede the delivery */
    struct key key;    /* its name points into bytes */
    uint8_t bytes[];
};

/* An invalidation on its way to a client's redirect target. */
struct notice {
    struct mail mail;
    struct worker *from;     /* charged to this lcore's in_flight_bytes */
    uint64_t from_id, to_id; /* the tracking client and its redirect target */
    bool everything, broadcast;
    uint32_t database;
    size_t len;
    uint8_t key[];
};

static bool may_read(const struct session *s, const struct users_row *user, uint32_t database,
                     struct slice key)
{
    enum rules_match match =
        s->worker->config->fast_paths ? RULES_MATCH_COMPILED : RULES_MATCH_GLOB;
    return user && !session_needs_auth(s) &&
           (user->rules->everything || rules_allow_reading(user->rules, database, key, match));
}

/* ---- the message ---- */

static void message_encode(struct reply *r, const struct slice *key)
{
    if (r->protocol > 2) {
        reply_push(r, 2);
        reply_bulk_str(r, "invalidate");
    } else {
        reply_array(r, 3);
        reply_bulk_str(r, "message");
        reply_bulk_str(r, "__redis__:invalidate");
    }
    if (key) {
        reply_array(r, 1);
        reply_bulk(r, *key);
    } else {
        reply_null(r);
    }
}

static void message_write(struct session *s, bool redirected, const struct slice *key)
{
    if (s->flags & SESSION_REPLICA)
        return; /* a replica receives only the replication stream */
    if (s->reply.protocol < 3 && !(redirected && s->flags & SESSION_PUBSUB))
        return; /* RESP2 can push messages only to subscribers */
    struct reply r = {.out = session_out(s), .protocol = s->reply.protocol};
    size_t before = r.out->len;
    message_encode(&r, key);
    size_t bytes = r.out->len - before;
    session_flush_push(s, bytes);
    fanout_pace_add(&s->worker->tracking->queue.pace, s, bytes);
}

static void batch_encode(struct invalidation_batch *b)
{
    struct outbuf out = {0};
    struct reply r = {.out = &out, .protocol = 3};
    for (unsigned i = 0; i < b->count; i++) {
        message_encode(&r, &b->names[i]);
        b->starts[i + 1] = (uint16_t)out.len;
    }
    CHECK(out.len <= sizeof(b->text));
    (void)outbuf_take(&out, b->text, out.len);
    outbuf_clear(&out);
    b->encoded = true;
}

static void batch_copy(struct outbuf *out, const struct invalidation_batch *b, uint64_t keys)
{
    while (keys) {
        uint64_t rest = keys & (keys + (keys & -keys)); /* without the lowest run of bits */
        size_t from = b->starts[__builtin_ctzll(keys)];
        size_t to = b->starts[64 - __builtin_clzll(keys ^ rest)];
        outbuf_append(out, b->text + from, to - from);
        keys = rest;
    }
}

/* Sends the messages for a set of the batch's keys. Returns the cost in budget units. */
static uint32_t batch_write(struct session *s, struct invalidation_batch *b, uint64_t keys)
{
    size_t bytes;
    if (!b->encoded)
        batch_encode(b);
    if (keys == UINT64_MAX >> (INVALIDATION_BATCH - b->count)) {
        bytes = b->starts[b->count];
        fanout_append(&b->whole, s, slice_from(b->text, bytes));
    } else {
        struct outbuf *out = session_out(s);
        size_t before = out->len;
        batch_copy(out, b, keys);
        bytes = out->len - before;
    }
    session_flush_push(s, bytes);
    fanout_pace_add(&s->worker->tracking->queue.pace, s, bytes);
    return (uint32_t)(bytes / UNIT_BYTES);
}

/* Sends the message for a batch's only key, which is too long for its text. Returns the cost in
 * budget units. */
static uint32_t long_key_write(struct session *s, struct invalidation_batch *b)
{
    struct reply r = {.out = session_out(s), .protocol = 3};
    size_t before = r.out->len;
    reply_push(&r, 2);
    reply_bulk_str(&r, "invalidate");
    reply_array(&r, 1);
    reply_bulk_begin(&r, b->names[0].len);
    fanout_append(&b->whole, s, b->names[0]);
    outbuf_append(r.out, "\r\n", 2);
    size_t bytes = r.out->len - before;
    session_flush_push(s, bytes);
    fanout_pace_add(&s->worker->tracking->queue.pace, s, bytes);
    return 1 + (uint32_t)(bytes / UNIT_BYTES);
}

static void redirect_broke(struct tracker *c)
{
    struct session *s = c->session;
    c->state.mode |= TRACKING_BROKEN;
    if (s->reply.protocol < 3 || !s->stream || s->flags & SESSION_CLOSING)
        return;
    struct reply r = {.out = session_out(s), .protocol = s->reply.protocol};
    size_t before = r.out->len;
    reply_push(&r, 2);
    reply_bulk_str(&r, "tracking-redir-broken");
    reply_i64(&r, (int64_t)c->state.redirect);
    session_flush_push(s, r.out->len - before);
}

/* ---- to one client ---- */

#define HELD_BYTES_MAX (64 * 1024)

/* Returns true if invalidations for s must be held. A time-sliced command may have read the key
 * before it changed, so the invalidation must follow the reply, or the client would cache the stale
 * value. A blocked client has not read anything yet. */
static bool is_busy(const struct session *s)
{
    return session_is_suspended(s) && !session_is_blocked(s);
}

static void send_directly(const struct tracker *c, const struct slice *key)
{
    struct session *s = c->session;
    if (s->stream && !(s->flags & SESSION_CLOSING))
        message_write(s, c->state.redirect != 0, key);
}

void held_messages_drop(struct tracker *c)
{
    while (c->held) {
        struct held_message *m = c->held;
        c->held = m->next;
        free(m);
    }
    c->held_bytes = 0;
    c->held_everything = false;
}

static void hold(struct tracker *c, const struct slice *key)
{
    size_t bytes = sizeof(struct held_message) + (key ? key->len : 0);
    if (c->held_everything)
        return;
    if (!key || c->held_bytes + bytes > HELD_BYTES_MAX) {
        held_messages_drop(c);
        c->held_everything = true;
        return;
    }
    struct held_message *m = must_malloc(bytes);
    *m = (struct held_message){.len = key->len};
    if (m->len > 0)
        memcpy(m->key, key->data, m->len);
    *(c->held ? c->held_end : &c->held) = m;
    c->held_end = &m->next;
    c->held_bytes += bytes;
}

void tracking_catch_up(struct session *s)
{
    struct tracker *c = tracker_of(s);
    if (!c || is_busy(s))
        return;
    if (c->held_everything)
        send_directly(c, NULL);
    for (const struct held_message *m = c->held; m; m = m->next) {
        struct slice key = slice_from(m->key, m->len);
        send_directly(c, &key);
    }
    held_messages_drop(c);
}

static void notice_free(struct notice *n)
{
    atomic_fetch_sub_explicit(&n->from->tracking->in_flight_bytes, sizeof(*n) + n->len,
                              memory_order_relaxed);
    free(n);
}

static void notice_back(struct mail *mail, void *receiver)
{
    struct notice *n = container_from(mail, struct notice, mail);
    const struct worker *w = receiver;
    struct tracker *c = tracker_find(w->tracking, n->from_id);
    if (c && c->state.redirect == n->to_id)
        redirect_broke(c);
    notice_free(n);
}

static void notice_run(struct mail *mail, void *receiver)
{
    struct notice *n = container_from(mail, struct notice, mail);
    struct session *s = session_by_id(receiver, n->to_id);
    struct slice key = slice_from(n->key, n->len);
    if (!s) {
        mail->run = notice_back;
        mail_post(&n->from->mailbox, mail);
        return;
    }
    bool named =
        !n->everything && (!n->broadcast || may_read(s, session_user(s), n->database, key));
    if (s->stream)
        message_write(s, true, named ? &key : NULL);
    notice_free(n);
}

static void notice_post(const struct tracker *c, const struct slice *key, uint32_t database)
{
    size_t len = key ? key->len : 0;
    struct notice *n = must_malloc(sizeof(*n) + len);
    *n = (struct notice){.mail.run = notice_run,
                         .from = c->session->worker,
                         .from_id = c->session->id,
                         .to_id = c->state.redirect,
                         .everything = !key,
                         .broadcast = c->state.mode & TRACKING_BCAST,
                         .database = database,
                         .len = len};
    if (len > 0)
        memcpy(n->key, key->data, len);
    atomic_fetch_add_explicit(&n->from->tracking->in_flight_bytes, sizeof(*n) + len,
                              memory_order_relaxed);
    mail_post(&c->state.redirect_to->mailbox, &n->mail);
}

/* Sends, forwards or holds one invalidation. Returns its cost in budget units. */
static uint32_t client_notify(struct tracker *c, const struct slice *key, uint32_t database)
{
    if (c->state.redirect && c->state.redirect != c->session->id)
        notice_post(c, key, database);
    else if (is_busy(c->session))
        hold(c, key);
    else
        send_directly(c, key);
    return 1 + (uint32_t)((key ? key->len : 0) / UNIT_BYTES);
}

/* Returns the cost of matching a key against all of a user's patterns, in budget units. */
static uint32_t matching_units(const struct rules *rules, struct slice key)
{
    uint64_t patterns = 0;
    for (uint32_t i = 0; i < rules->selector_count; i++)
        patterns += rules->selectors[i].keys.count;
    uint64_t units = patterns * key.len / UNIT_MATCHED_BYTES;
    return units < UNITS_PER_ITERATION ? (uint32_t)units : UNITS_PER_ITERATION;
}

/* Returns true if client_notify() would write a RESP3 message to the client itself. */
static bool takes_encoded(const struct tracker *c)
{
    const struct session *s = c->session;
    return !c->state.redirect && s->reply.protocol > 2 && s->stream &&
           !(s->flags & (SESSION_CLOSING | SESSION_REPLICA)) && !is_busy(s);
}

/* As client_notify(), for a set of the batch's keys. */
static uint32_t client_notify_keys(struct tracker *c, struct invalidation_batch *b, uint64_t keys)
{
    uint32_t units = 0;
    if (keys && takes_encoded(c))
        return b->too_long ? long_key_write(c->session, b) : batch_write(c->session, b, keys);
    for (; keys; keys &= keys - 1) {
        const struct invalidation *m = b->changes[__builtin_ctzll(keys)];
        units += client_notify(c, &m->key.name, m->database);
    }
    return units;
}

/* Removes a set of keys from those that are due, and returns it. */
static uint64_t due_take(struct tracker *c, uint64_t keys)
{
    c->due &= ~keys;
    if (!c->due)
        LIST_REMOVE(c, due_link);
    return keys;
}

/* Notifies a BCAST client of at least one key that is due, unless its user may not see the key.
 * Returns the cost in budget units. */
static uint32_t client_broadcast(struct tracker *c, struct invalidations *q)
{
    const struct session *s = c->session;
    const struct users_row *user = session_user(s); /* NULL: the client is about to be closed */
    if (!user || s->id == q->first->spared) {
        (void)due_take(c, c->due);
        return 1;
    }
    if (user->rules->everything && !session_needs_auth(s))
        return 1 + client_notify_keys(c, &q->batch, due_take(c, c->due));
    uint64_t readable = 0;
    uint32_t units = 0;
    bool flushes = false;
    while (c->due && !flushes && units < q->units_left) {
        uint64_t key = due_take(c, c->due & -c->due);
        const struct invalidation *m = q->batch.changes[__builtin_ctzll(key)];
        units += 1 + matching_units(user->rules, m->key.name);
        if (may_read(s, user, m->database, m->key.name))
            readable |= key;
        else
            flushes = c->user_changed || c->keys_version != user->rules->keys_version;
    }
    units += client_notify_keys(c, &q->batch, readable);
    if (!flushes)
        return units;
    c->user_changed = false;
    c->keys_version = user->rules->keys_version;
    return units + client_notify(c, NULL, 0);
}

/* ---- to an lcore's clients ---- */

static bool may_share_batch(const struct invalidation *a, const struct invalidation *b)
{
    return !a->everything && !b->everything && a->spared == b->spared && a->dropped == b->dropped;
}

static void batch_fill(struct invalidation_batch *b, const struct invalidation *first)
{
    const struct invalidation *m = first;
    size_t bytes = MESSAGE_FRAMING_BYTES + m->key.name.len;
    b->too_long = bytes > sizeof(b->text);
    b->encoded = false;
    fanout_end(&b->whole); /* other clients may get this batch, so it has a chunk of its own */
    do {
        b->changes[b->count] = m;
        b->names[b->count++] = m->key.name;
        m = m->next;
        if (!m || !may_share_batch(first, m))
            return;
        bytes += MESSAGE_FRAMING_BYTES + m->key.name.len;
    } while (b->count < INVALIDATION_BATCH && bytes <= sizeof(b->text));
}

static void begin(struct tracking *t)
{
    struct invalidations *q = &t->queue;
    batch_fill(&q->batch, q->first);
    if (q->first->everything) {
        (void)atomic_exchange_explicit(&t->overflowed, false, memory_order_seq_cst);
        q->client = LIST_FIRST(&t->all);
        t->era++;
        return;
    }
    q->keys_taken = 0;
    q->prefix = q->first->dropped ? NULL : LIST_FIRST(&t->prefixes);
}

/* Invalidates all keys for the next client. Its earlier reads are dropped; later ones are tracked
 * as usual. */
static uint32_t step_everything(struct tracking *t)
{
    struct tracker *c = t->queue.client;
    if (!c)
        return 0;
    t->queue.client = LIST_NEXT(c, link);
    reads_drop(t, c->reads);
    c->reads = reads_new(c);
    return client_notify(c, NULL, 0);
}

/* Notifies the next client that has read a key of the batch. Returns as step() does. */
static uint32_t step_readers(struct tracking *t)
{
    struct invalidations *q = &t->queue;
    struct tracker *c = NULL;
    while (!q->key && q->keys_taken < q->batch.count)
        q->key = tracked_key_take(t, &q->batch.changes[q->keys_taken++]->key, q->first->spared);
    if (!q->key)
        return 0;
    if (!tracked_key_next(t, q->key, &c)) {
        q->key = NULL;
        return 1;
    }
    const struct invalidation *m = q->batch.changes[q->keys_taken - 1];
    if (!c || c->session->id == m->spared)
        return 1;
    /* The mail has no name, or possibly that of a colliding key, which the client may not see. */
    const struct slice name = tracked_key_name(q->key);
    return client_notify(c, q->key->ambiguous ? NULL : &name, m->database);
}

/* Performs one step of delivering the batch. Returns its cost in budget units, or 0 when all
 * clients have been notified. */
static uint32_t step(struct tracking *t)
{
    struct invalidations *q = &t->queue;
    if (q->first->everything)
        return step_everything(t);
    uint32_t units = step_readers(t);
    if (units == 0)
        units = prefixes_collect(q);
    if (units == 0 && !LIST_EMPTY(&q->due))
        units = client_broadcast(LIST_FIRST(&q->due), q);
    return units;
}

static size_t mail_bytes(const struct invalidation *m)
{
    return sizeof(*m) + m->key.name.len;
}

static void first_done(struct tracking *t)
{
    struct invalidations *q = &t->queue;
    struct invalidation *m = q->first;
    q->first = m->next;
    q->length--;
    atomic_fetch_sub_explicit(&t->in_flight_bytes, mail_bytes(m), memory_order_relaxed);
    free(m);
}

static void deliver_some(struct tracking *t)
{
    struct invalidations *q = &t->queue;
    uint64_t round = t->worker->sessions->rounds;
    if (q->round != round)
        q->units_left = UNITS_PER_ITERATION;
    q->round = round;
    while (q->first && q->units_left > 0 && !fanout_pace_waits(&q->pace, t->worker)) {
        if (q->batch.count == 0)
            begin(t);
        uint32_t units = step(t);
        for (; units == 0 && q->batch.count > 0; q->batch.count--)
            first_done(t);
        q->units_left -= units < q->units_left ? units : q->units_left;
    }
    reads_free_some(t, &q->units_left);
    if (q->first || t->dropped)
        tracking_turn_post(t);
}

static void turn(struct mail *mail, void *receiver)
{
    struct tracking *t = container_from(mail, struct tracking, queue.turn);
    (void)receiver;
    t->queue.turn_posted = false;
    deliver_some(t);
}

void tracking_turn_post(struct tracking *t)
{
    if (t->queue.turn_posted)
        return;
    t->queue.turn_posted = true;
    t->queue.turn.run = turn;
    mail_post(&t->worker->mailbox, &t->queue.turn);
}

void invalidations_drop(struct tracking *t)
{
    struct tracker *c;
    while (t->queue.key && tracked_key_next(t, t->queue.key, &c)) {
    }
    t->queue.key = NULL;
    t->queue.batch.count = 0;
    fanout_end(&t->queue.batch.whole);
    while (t->queue.first)
        first_done(t);
}

static void arrived(struct mail *mail, void *receiver)
{
    struct invalidation *m = container_from(mail, struct invalidation, mail);
    struct worker *w = receiver;
    struct invalidations *q = &w->tracking->queue;
    m->next = NULL;
    if (q->first)
        q->last->next = m;
    else
        q->first = m;
    q->last = m;
    /* Only consecutive mails form a batch, which keeps their order with replies sent by mail. */
    if (++q->length >= INVALIDATION_BATCH || !mailbox_next_runs(&w->mailbox, arrived))
        deliver_some(w->tracking);
}

/* ---- on the lcore that made the change ---- */

struct changer tracking_served_begin(struct worker *w, struct served_changes *changes)
{
    struct changer before = {.spared = w->changes_spare, .keeps_tracked = w->ks->keeps_tracked};
    w->changes_spare = changes->spared;
    w->ks->keeps_tracked = changes->spared ? UINT64_C(1) << changes->owner->id : 0;
    w->tracking->served = changes;
    return before;
}

void tracking_served_end(struct worker *w, struct changer before)
{
    w->changes_spare = before.spared;
    w->ks->keeps_tracked = before.keeps_tracked;
    w->tracking->served = NULL;
}

void tracking_served_post(struct served_changes *changes)
{
    while (changes->first) {
        struct invalidation *m = changes->first;
        changes->first = m->next;
        mail_post(&m->to->mailbox, &m->mail);
    }
}

static void post_or_keep(struct served_changes *changes, struct invalidation *m)
{
    if (likely_true(!changes || changes->owner != m->to)) {
        mail_post(&m->to->mailbox, &m->mail);
        return;
    }
    *(changes->first ? &changes->last->next : &changes->first) = m;
    changes->last = m;
}

static void post(struct worker *from, struct worker *to, const struct key *key, bool dropped)
{
    size_t len = key ? key->name.len : 0;
    struct invalidation *m = must_malloc(sizeof(*m) + len);
    *m = (struct invalidation){.mail.run = arrived, .to = to, .everything = !key};
    if (key) {
        m->dropped = dropped;
        m->spared = !dropped && from->ks->keeps_tracked ? from->changes_spare : 0;
        m->database = ks_database_of(from->ks->shared, key->slot);
        m->key =
            (struct key){.name = slice_from(m->bytes, len), .hash = key->hash, .slot = key->slot};
        if (len > 0)
            memcpy(m->bytes, key->name.data, len);
    }
    atomic_fetch_add_explicit(&to->tracking->in_flight_bytes, mail_bytes(m), memory_order_relaxed);
    post_or_keep(from->tracking->served, m);
}

/* When an lcore's backlog reaches IN_FLIGHT_MAX, a single "invalidate everything" mail replaces the
 * mails for all changes that do not fit, until it is processed. A writer that finds overflowed set
 * has modified its key before that processing starts (seq_cst, here and in begin()). */
static void post_changed(struct worker *from, struct worker *to, const struct key *key,
                         bool dropped)
{
    struct tracking *t = to->tracking;
    size_t bytes = atomic_load_explicit(&t->in_flight_bytes, memory_order_relaxed);
    if (likely_true(bytes + key->name.len < IN_FLIGHT_MAX))
        post(from, to, key, dropped);
    else if (!atomic_exchange_explicit(&t->overflowed, true, memory_order_seq_cst))
        post(from, to, NULL, false);
}

void tracking_changed(void *arg, const struct key *key, uint64_t lcores)
{
    struct worker *w = arg;
    lcores |= prefixes_lcores(w->node, key->name);
    for (; lcores; lcores &= lcores - 1)
        post_changed(w, w->node->workers[__builtin_ctzll(lcores)], key, false);
}

void tracking_dropped(void *arg, uint16_t slot, uint64_t fingerprint, uint64_t lcores)
{
    struct worker *w = arg;
    const struct key key = {.hash = fingerprint, .slot = slot};
    for (; lcores; lcores &= lcores - 1)
        post_changed(w, w->node->workers[__builtin_ctzll(lcores)], &key, true);
}

void tracking_flush(struct worker *w)
{
    for (unsigned i = 0; i < w->node->lcore_count; i++)
        post(w, w->node->workers[i], NULL, false);
}
