#include "subscribe.h"
#include <stdlib.h>
#include "catch_up.h"
#include "chain_table.h"
#include "check.h"
#include "keyhash.h"
#include "delivery.h"
#include "ended.h"
#include "numbers.h"
#include "out_of_memory.h"
#include "reserve.h"
#include "session.h"
#include "session_private.h"

/* A channel or pattern that clients of this lcore listen to. */
struct topic {
    struct chain_node node; /* in pubsub->topics[kind] */
    LIST_ENTRY(topic) link; /* all of the kind: patterns are walked */
    LIST_HEAD(subscription_list, subscription) list;
    struct slice name;        /* behind the struct */
    struct fanout sources[2]; /* of its messages in RESP2 and RESP3 */
};

struct subscription {
    struct chain_node node; /* in pubsub->subscriptions: by topic and session */
    struct topic *topic;
    struct session *session;
    uint64_t born; /* deliveries->sequence when it was made */
    LIST_ENTRY(subscription) topic_link, session_link, new_link;
    struct catch_up *catch_up; /* NULL: nothing was fetched for it */
    struct ended *previous;    /* the client's last one to this topic, or NULL */
    bool is_new;               /* it has not caught up, and is in pubsub->new */
    bool has_received;
};

struct pubsub {
    struct worker *worker;
    struct chain_table topics[CHANNEL_KINDS];
    LIST_HEAD(topic_list, topic) all[CHANNEL_KINDS];
    struct chain_table subscriptions;
    struct subscription_list new[CHANNEL_KINDS]; /* those that have not caught up */
    uint64_t postponed_us;                       /* for their catch_up_run() */
    /* The last client that subscriptions_must_stay() has released, and since when it had waited. */
    struct {
        uint64_t session_id, round, since_us;
    } released;
    struct deliveries deliveries;
    struct ended_table ended;
    uint64_t delivered[LCORES_MAX]; /* by origin: the newest message that was not fetched */
};

/* Hangs off a session that has subscriptions. */
struct subscriptions {
    struct subscription_list list[CHANNEL_KINDS];
    uint32_t count[CHANNEL_KINDS];
    size_t name_bytes; /* of their topics */
    /* While a command is postponed: the delivery that it waits for (0: none), and the horizon of
     * the client's input. */
    uint64_t awaited, since_us;
};

struct pubsub *pubsub_new(struct worker *w)
{
    struct pubsub *p = must_calloc(1, sizeof(*p));
    p->worker = w;
    p->postponed_us = UINT64_MAX;
    deliveries_init(&p->deliveries);
    ended_init(&p->ended);
    return p;
}

void pubsub_free(struct pubsub *p)
{
    if (!p)
        return;
    CHECK(p->subscriptions.count == 0);
    deliveries_end(&p->deliveries);
    ended_clear(&p->ended);
    recent_free(&p->worker->recent);
    free(p);
}

static struct topic *topic_find(const struct pubsub *p, enum channel_kind kind, uint64_t hash,
                                struct slice name)
{
    for (struct chain_node *n = chain_first(&p->topics[kind], hash); n; n = chain_next(n)) {
        struct topic *t = container_from(n, struct topic, node);
        if (slice_equal(t->name, name))
            return t;
    }
    return NULL;
}

static struct topic *topic_new(struct pubsub *p, enum channel_kind kind, uint64_t hash,
                               struct slice name)
{
    struct topic *t = calloc(1, sizeof(*t) + name.len);
    if (!t)
        return NULL;
    memcpy(t + 1, name.data, name.len);
    t->name = slice_from(t + 1, name.len);
    t->node.hash = hash;
    MUST(chain_table_add(&p->topics[kind], &t->node));
    LIST_INSERT_HEAD(&p->all[kind], t, link);
    return t;
}

static void cursor_to_pattern(struct deliveries *all, struct topic *t)
{
    all->pattern = t;
    all->glob = (struct glob){0};
}

static void topic_free(struct pubsub *p, enum channel_kind kind, struct topic *t)
{
    if (p->deliveries.pattern == t)
        cursor_to_pattern(&p->deliveries, LIST_NEXT(t, link));
    chain_table_remove(&p->topics[kind], &t->node);
    LIST_REMOVE(t, link);
    for (size_t i = 0; i < count_of(t->sources); i++)
        fanout_end(&t->sources[i]);
    free(t);
}

static uint64_t subscription_hash(const struct topic *t, const struct session *s)
{
    return (t->node.hash ^ s->id * 0x9e3779b97f4a7c15u) * 0xff51afd7ed558ccdu >> 16;
}

static struct subscription *subscription_find(const struct pubsub *p, const struct topic *t,
                                              const struct session *s)
{
    uint64_t hash = subscription_hash(t, s);
    for (struct chain_node *n = chain_first(&p->subscriptions, hash); n; n = chain_next(n)) {
        struct subscription *sub = container_from(n, struct subscription, node);
        if (sub->topic == t && sub->session == s)
            return sub;
    }
    return NULL;
}

static void subscription_link(struct subscription *sub, enum channel_kind kind)
{
    struct subscriptions *of = sub->session->subscriptions;
    LIST_INSERT_HEAD(&sub->topic->list, sub, topic_link);
    LIST_INSERT_HEAD(&of->list[kind], sub, session_link);
    of->count[kind]++;
    of->name_bytes += sub->topic->name.len;
}

static void subscription_unlink(struct subscription *sub, enum channel_kind kind)
{
    struct subscriptions *of = sub->session->subscriptions;
    LIST_REMOVE(sub, topic_link);
    LIST_REMOVE(sub, session_link);
    of->count[kind]--;
    of->name_bytes -= sub->topic->name.len;
}

static uint64_t earlier(uint64_t a_us, uint64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

/* Returns the horizon of the client's input if that has just been postponed, else UINT64_MAX. */
static uint64_t postponed_since_us(const struct pubsub *p, const struct session *s)
{
    bool released =
        p->released.session_id == s->id && p->released.round == s->worker->sessions->rounds;
    return released ? p->released.since_us : UINT64_MAX;
}

static struct ended_key ended_key_of(const struct subscription *sub, enum channel_kind kind)
{
    return (struct ended_key){sub->session->id, sub->topic->node.hash, kind};
}

static void received_remember(struct pubsub *p, const struct subscription *sub,
                              enum channel_kind kind)
{
    if (!(sub->has_received || sub->previous) || sub->session->flags & SESSION_CLOSING)
        return;
    struct ended *e = ended_add(&p->ended, p->worker, ended_key_of(sub, kind));
    for (unsigned i = 0; e && i < p->worker->node->lcore_count; i++) {
        e->received[i] = sub->has_received ? p->delivered[i] : 0;
        if (sub->catch_up && sub->catch_up->fetched[i] > e->received[i])
            e->received[i] = sub->catch_up->fetched[i];
        if (sub->previous && sub->previous->received[i] > e->received[i])
            e->received[i] = sub->previous->received[i];
    }
}

static void new_add(struct pubsub *p, struct subscription *sub, enum channel_kind kind)
{
    sub->previous = ended_take(&p->ended, ended_key_of(sub, kind));
    p->postponed_us = earlier(p->postponed_us, postponed_since_us(p, sub->session));
    sub->is_new = true;
    LIST_INSERT_HEAD(&p->new[kind], sub, new_link);
    p->worker->new_subscriptions = true;
}

static void new_remove(struct subscription *sub)
{
    if (sub->is_new)
        LIST_REMOVE(sub, new_link);
    sub->is_new = false;
}

#define WANTED_STEPS 1024

/* Returns true if a new subscription may match. The delivery decides where patterns are slow. */
static bool is_wanted(const struct worker *w, const struct publication *pub)
{
    const struct pubsub *p = w->pubsub;
    enum channel_kind kind = pub->sharded ? CHANNEL_SHARD : CHANNEL_NAME;
    bool any = !LIST_EMPTY(&p->new[kind]);
    const struct topic *t = any ? topic_find(p, kind, key_hash(pub->channel), pub->channel) : NULL;
    if (t && LIST_FIRST(&t->list)->is_new) /* a topic's newest subscription is its first */
        return true;
    size_t steps = WANTED_STEPS;
    const struct subscription *sub = pub->sharded ? NULL : LIST_FIRST(&p->new[CHANNEL_PATTERN]);
    for (; sub; sub = LIST_NEXT(sub, new_link)) {
        struct glob glob = {.pattern = sub->topic->name, .text = pub->channel};
        if (glob_step(&glob, &steps) != GLOB_NO || steps-- <= 1)
            return true;
    }
    return false;
}

void subscriptions_catch_up(struct worker *w)
{
    struct pubsub *p = w->pubsub;
    if (!w->new_subscriptions)
        return;
    w->new_subscriptions = false;
    struct catch_up *c = catch_up_run(w, p->postponed_us, is_wanted);
    p->postponed_us = UINT64_MAX;
    for (int k = 0; k < CHANNEL_KINDS; k++) {
        for (struct subscription *sub; (sub = LIST_FIRST(&p->new[k])) != NULL; new_remove(sub)) {
            sub->catch_up = c;
            if (c)
                c->references++;
        }
    }
    catch_up_release(c);
}

/* It waits only for the deliveries that were queued at first, so other clients cannot starve it. */
bool subscriptions_must_stay(struct session *s)
{
    struct worker *w = s->worker;
    struct pubsub *p = w->pubsub;
    struct subscriptions *of = s->subscriptions;
    subscriptions_catch_up(w);
    const struct delivery *first = p->deliveries.first;
    if (of->awaited == 0) {
        if (!first || first->sequence > p->deliveries.last_fetched)
            return false;
        of->awaited = p->deliveries.sequence;
        of->since_us = earlier(earlier(lag_horizon_us(&w->lag), lag_forwarded_us(&w->lag)),
                               postponed_since_us(p, s));
    }
    if (first && first->sequence <= of->awaited)
        return true;
    /* The lcore's horizon has moved on, and a SUBSCRIBE may follow in the client's input. */
    of->awaited = 0;
    p->released.session_id = s->id;
    p->released.round = w->sessions->rounds;
    p->released.since_us = of->since_us;
    return false;
}

bool subscriptions_add(struct session *s, enum channel_kind kind, struct slice name)
{
    struct pubsub *p = s->worker->pubsub;
    uint64_t hash = key_hash(name);
    struct topic *t = topic_find(p, kind, hash, name);
    if (t && subscription_find(p, t, s))
        return false;
    struct subscription *sub = calloc(1, sizeof(*sub));
    if (!sub || (!t && !(t = topic_new(p, kind, hash, name)))) {
        free(sub);
        session_out_of_memory(s, "a subscription");
        return false;
    }
    if (!s->subscriptions) {
        s->subscriptions = must_calloc(1, sizeof(*s->subscriptions));
    }
    sub->topic = t;
    sub->session = s;
    sub->born = p->deliveries.sequence;
    sub->node.hash = subscription_hash(t, s);
    MUST(chain_table_add(&p->subscriptions, &sub->node));
    subscription_link(sub, kind);
    if (s->worker->recent.clock)
        new_add(p, sub, kind);
    channels_add(s->worker->node->channels, kind, name, s->worker->id);
    if (!(s->flags & SESSION_PUBSUB))
        session_count_add(&s->worker->sessions->subscribers, 1);
    s->flags |= SESSION_PUBSUB;
    return true;
}

/* name may lie in the topic that is freed here. */
static void subscription_remove(struct subscription *sub, enum channel_kind kind)
{
    struct session *s = sub->session;
    struct pubsub *p = s->worker->pubsub;
    struct topic *t = sub->topic;
    if (p->deliveries.at == sub)
        p->deliveries.at = LIST_NEXT(sub, topic_link);
    chain_table_remove(&p->subscriptions, &sub->node);
    subscription_unlink(sub, kind);
    new_remove(sub);
    received_remember(p, sub, kind);
    free(sub->previous);
    catch_up_release(sub->catch_up);
    free(sub);
    channels_remove(s->worker->node->channels, kind, t->name, s->worker->id);
    if (!LIST_FIRST(&t->list))
        topic_free(p, kind, t);
    for (int k = 0; k < CHANNEL_KINDS; k++) {
        if (s->subscriptions->count[k] > 0)
            return;
    }
    free(s->subscriptions);
    s->subscriptions = NULL;
    s->flags &= ~(uint32_t)SESSION_PUBSUB;
    session_count_add(&s->worker->sessions->subscribers, -1);
}

bool subscriptions_remove(struct session *s, enum channel_kind kind, struct slice name)
{
    struct pubsub *p = s->worker->pubsub;
    struct topic *t = s->subscriptions ? topic_find(p, kind, key_hash(name), name) : NULL;
    struct subscription *sub = t ? subscription_find(p, t, s) : NULL;
    if (!sub)
        return false;
    subscription_remove(sub, kind);
    return true;
}

void subscriptions_remove_all(struct session *s, enum channel_kind kind,
                              void (*told)(void *arg, struct slice name), void *arg)
{
    while (s->subscriptions && LIST_FIRST(&s->subscriptions->list[kind])) {
        struct subscription *sub = LIST_FIRST(&s->subscriptions->list[kind]);
        size_t len = sub->topic->name.len;
        uint8_t *name = reserve_malloc(len + 1);
        if (!name) {
            session_out_of_memory(s, "the name of a subscription");
            return;
        }
        memcpy(name, sub->topic->name.data, len);
        subscription_remove(sub, kind);
        told(arg, slice_from(name, len));
        free(name);
    }
}

bool subscriptions_drop_some(struct session *s, uint32_t *budget)
{
    for (int k = 0; k < CHANNEL_KINDS; k++) {
        for (; s->subscriptions && LIST_FIRST(&s->subscriptions->list[k]); --*budget) {
            if (*budget == 0)
                return false;
            subscription_remove(LIST_FIRST(&s->subscriptions->list[k]), (enum channel_kind)k);
        }
    }
    return true;
}

void subscriptions_drop(struct session *s)
{
    uint32_t budget = UINT32_MAX;
    subscriptions_drop_some(s, &budget);
}

void subscriptions_drop_topics(struct worker *w, bool (*lost)(void *arg, struct slice name),
                               void (*told)(struct session *s, struct slice name), void *arg)
{
    struct topic *next;
    for (struct topic *t = LIST_FIRST(&w->pubsub->all[CHANNEL_SHARD]); t; t = next) {
        next = LIST_NEXT(t, link);
        if (!lost(arg, t->name))
            continue;
        struct slice name = slice_from(reserve_malloc(t->name.len + 1), t->name.len);
        if (name.data)
            memcpy((uint8_t *)(uintptr_t)name.data, t->name.data, name.len);
        struct subscription *after;
        for (struct subscription *sub = LIST_FIRST(&t->list); sub; sub = after) {
            struct session *s = sub->session;
            after = LIST_NEXT(sub, topic_link);
            subscription_remove(sub, CHANNEL_SHARD); /* the last one takes the topic along */
            if (name.data)
                told(s, name);
            else
                session_out_of_memory(s, "the name of a subscription");
        }
        free((void *)(uintptr_t)name.data);
    }
}

uint32_t subscriptions_count(const struct session *s, enum channel_kind kind)
{
    return s->subscriptions ? s->subscriptions->count[kind] : 0;
}

size_t subscriptions_all(const struct session *s)
{
    size_t count = 0;
    if (!s->subscriptions) /* in the loop, this becomes a slow masked load from address 0 */
        return 0;
    for (int k = 0; k < CHANNEL_KINDS; k++)
        count += s->subscriptions->count[k];
    return count;
}

/* Counts the names as if no other client shared them. The node's channel table has a second copy.
 */
size_t subscriptions_mem_bytes(const struct session *s)
{
    size_t count = subscriptions_all(s);
    if (count == 0)
        return 0;
    return sizeof(struct subscriptions) + count * sizeof(struct subscription) +
           2 * s->subscriptions->name_bytes;
}

bool subscriptions_fit(const struct session *s,
                       bool (*fits)(const void *arg, enum channel_kind kind, struct slice name),
                       const void *arg)
{
    for (int k = 0; k < CHANNEL_KINDS && s->subscriptions; k++) {
        for (const struct subscription *sub = LIST_FIRST(&s->subscriptions->list[k]); sub;
             sub = LIST_NEXT(sub, session_link)) {
            if (!fits(arg, (enum channel_kind)k, sub->topic->name))
                return false;
        }
    }
    return true;
}

/* ---- the cursor of deliveries ---- */

struct deliveries *deliveries_of(const struct worker *w)
{
    return &w->pubsub->deliveries;
}

void cursor_begin(struct worker *w, const struct publication *pub)
{
    struct pubsub *p = w->pubsub;
    enum channel_kind kind = pub->sharded ? CHANNEL_SHARD : CHANNEL_NAME;
    const struct topic *t = topic_find(p, kind, key_hash(pub->channel), pub->channel);
    p->deliveries.at = t ? LIST_FIRST(&t->list) : NULL;
    cursor_to_pattern(&p->deliveries, pub->sharded ? NULL : LIST_FIRST(&p->all[CHANNEL_PATTERN]));
}

#define STEPS_AT_ONCE 4096

/* Some of the next pattern, and beyond it once that is decided. */
static void pattern_compare(struct deliveries *all, struct delivery *d, size_t *steps)
{
    struct topic *t = all->pattern;
    all->glob.pattern = t->name;
    all->glob.text = d->pub.channel;
    enum glob_result result = glob_step(&all->glob, steps);
    if (result == GLOB_MORE)
        return;
    cursor_to_pattern(all, LIST_NEXT(t, link));
    if (result == GLOB_YES) {
        publication_pattern(&d->pub, t->name);
        all->at = LIST_FIRST(&t->list);
    }
}

static bool receives(const struct subscription *sub, const struct delivery *d)
{
    if (sub->born >= d->sequence)
        return false;
    if (sub->previous && d->pub.sequence != 0 &&
        d->pub.sequence <= sub->previous->received[d->pub.origin])
        return false;
    /* A client's own message is known to have come before its SUBSCRIBE. */
    if (d->catch_up)
        return sub->catch_up == d->catch_up && sub->session->id != d->publisher;
    return !sub->catch_up || d->pub.sequence == 0 ||
           d->pub.sequence > sub->catch_up->fetched[d->pub.origin];
}

uint32_t cursor_step(struct worker *w, struct delivery *d)
{
    struct deliveries *all = deliveries_of(w);
    struct subscription *sub = all->at;
    size_t steps = STEPS_AT_ONCE;
    if (sub) {
        all->at = LIST_NEXT(sub, topic_link);
        if (!receives(sub, d))
            return 1;
        uint64_t *delivered = &w->pubsub->delivered[d->pub.origin];
        if (!d->catch_up && d->pub.sequence > *delivered)
            *delivered = d->pub.sequence;
        sub->has_received |= d->pub.sequence != 0;
        return publication_send(&d->pub, sub->session, sub->topic->sources);
    }
    if (!all->pattern)
        return 0;
    pattern_compare(all, d, &steps);
    return 1 + (uint32_t)((STEPS_AT_ONCE - steps) / DELIVERY_UNIT_STEPS);
}
