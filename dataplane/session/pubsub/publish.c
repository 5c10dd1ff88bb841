#include <stdlib.h>
#include "catch_up.h"
#include "check.h"
#include "cluster_mail.h"
#include "cluster_view.h"
#include "delivery.h"
#include "park.h"
#include "reserve.h"
#include "subscribe.h"

/* A publisher that waits until its messages are delivered; touched on its own lcore only. */
struct publish_wait {
    uint64_t session_id;
    uint64_t receivers;
    unsigned left;
};

/* One message for one lcore; comes back when somebody waits for it. */
struct publish_mail {
    struct mail mail;
    struct delivery delivery;
    struct worker *to;
    struct worker *from;
    struct publish_wait *wait;
    size_t charge; /* backlog.h */
    size_t len;    /* of channel and message, which follow */
    uint8_t bytes[];
};

void publication_copy(struct publication *to, uint8_t *bytes, const struct publication *from)
{
    *to = (struct publication){.channel = slice_from(bytes, from->channel.len),
                               .message = slice_from(bytes + from->channel.len, from->message.len),
                               .sharded = from->sharded,
                               .lost = from->lost};
    if (from->channel.len > 0)
        memcpy(bytes, from->channel.data, from->channel.len);
    if (from->message.len > 0)
        memcpy(bytes + from->channel.len, from->message.data, from->message.len);
}

static struct publish_mail *mail_new(struct worker *from, struct worker *to,
                                     const struct publication *pub)
{
    struct publication kept = *pub;
    struct publish_mail *m = malloc(sizeof(*m) + kept.channel.len + kept.message.len);
    if (!m) {
        kept.lost = true;
        kept.message.len = 0;
        m = must_malloc(sizeof(*m) + kept.channel.len);
    }
    *m = (struct publish_mail){.to = to, .from = from, .len = kept.channel.len + kept.message.len};
    publication_copy(&m->delivery.pub, m->bytes, &kept);
    m->delivery.pub.origin = pub->origin;
    m->delivery.pub.sequence = pub->sequence;
    return m;
}

/* Returns true if the receiving lcore is full. */
static bool mail_charge(struct publish_mail *m)
{
    m->charge = backlog_charge(m->from, m->to->id, sizeof(*m) + m->len);
    return m->from->backlog.full >> m->to->id & 1;
}

/* ---- the publisher's lcore again ---- */

static void wait_done(struct worker *w, struct publish_wait *wait)
{
    if (--wait->left > 0)
        return;
    struct session *s = w ? session_parked_on(w, wait->session_id, wait) : NULL;
    if (s) {
        reply_i64(&s->reply, (int64_t)wait->receivers);
        session_unpark(s);
    }
    free(wait);
}

static void mail_came_back(struct mail *mail, void *receiver)
{
    struct publish_mail *m = container_from(mail, struct publish_mail, mail);
    struct publish_wait *wait = m->wait;
    free(m);
    wait_done(receiver, wait);
}

/* ---- the subscribers' lcore ---- */

static void mail_delivered(struct delivery *d, struct worker *w)
{
    struct publish_mail *m = container_from(d, struct publish_mail, delivery);
    if (w)
        backlog_discharge(w, m->charge);
    catch_up_release(d->catch_up);
    if (m->wait && w && m->from != w) {
        m->mail.run = mail_came_back;
        mail_post(&m->from->mailbox, &m->mail);
        return;
    }
    if (m->wait)
        wait_done(w, m->wait);
    free(m);
}

static void mail_arrived(struct mail *mail, void *receiver)
{
    struct publish_mail *m = container_from(mail, struct publish_mail, mail);
    struct worker *w = receiver;
    m->delivery.done = mail_delivered;
    if (!delivery_begin(w, &m->delivery)) {
        delivery_wait(w, &m->delivery);
        return;
    }
    publication_free(&m->delivery.pub);
    mail_delivered(&m->delivery, w);
}

void publish_fetched(struct worker *w, const struct publication *pub, uint64_t publisher,
                     struct catch_up *c)
{
    struct publish_mail *m = mail_new(w, w, pub);
    c->references++;
    m->delivery.catch_up = c;
    m->delivery.publisher = publisher;
    m->delivery.done = mail_delivered;
    (void)mail_charge(m);
    delivery_put_off(w, &m->delivery);
    delivery_wait(w, &m->delivery);
    deliveries_of(w)->last_fetched = m->delivery.sequence;
}

/* ---- publishing ---- */

/* The publisher waits, once for all lcores that are behind. */
static void publisher_wait(struct session *publisher, struct publish_wait **wait,
                           struct publish_mail *m)
{
    if (!*wait) {
        *wait = must_malloc(sizeof(**wait));
        **wait = (struct publish_wait){.session_id = publisher->id};
        if (publisher->flags & SESSION_PARKED)
            session_repark(publisher, &park_for_mail, *wait);
        else
            session_park(publisher, &park_for_mail, *wait);
    }
    (*wait)->left++;
    m->wait = *wait;
}

/* To this lcore's subscribers: most often at once. The mail of what is left, else NULL. A publisher
 * that may be one of them has its reply first: a message must not stand inside that of EXEC. */
static struct publish_mail *publish_here(const struct session *publisher,
                                         const struct publication *pub)
{
    struct worker *w = publisher->worker;
    struct delivery d = {.pub = *pub};
    if (publisher->flags & SESSION_PUBSUB) {
        delivery_put_off(w, &d);
    } else if (delivery_begin(w, &d)) {
        publication_free(&d.pub);
        return NULL;
    }
    struct publish_mail *m = mail_new(w, w, pub);
    struct publication own = m->delivery.pub;
    m->delivery = d;
    m->delivery.pub.channel = own.channel;
    m->delivery.pub.message = own.message;
    m->delivery.pub.lost = own.lost;
    m->delivery.done = mail_delivered;
    (void)mail_charge(m);
    delivery_wait(w, &m->delivery);
    return m;
}

static enum channel_kind kind_of(const struct publication *pub)
{
    return pub->sharded ? CHANNEL_SHARD : CHANNEL_NAME;
}

void audience_begin(struct audience *a, const struct node *node, const struct publication *pub)
{
    const struct channels *c = node->channels;
    a->lcores = 0;
    a->receivers = channels_subscribers(c, kind_of(pub), pub->channel, &a->lcores);
    channels_walk_begin(&a->patterns, c, CHANNEL_PATTERN, pub->channel);
    if (pub->sharded)
        a->patterns.at = NULL;
}

static void audience_add(void *arg, struct slice pattern, uint64_t subscribers, uint64_t lcores)
{
    struct audience *a = arg;
    a->receivers += subscribers;
    a->lcores |= lcores;
}

bool audience_go_on(struct audience *a, const struct publication *pub)
{
    a->patterns.name = pub->channel;
    return channels_walk(&a->patterns, CHANNELS_WALK_STEPS, audience_add, a);
}

/* For messages that nobody counts the receivers of: where patterns take long every lcore looks for
 * itself. */
static uint64_t lcores_to_ask(const struct node *node, const struct publication *pub)
{
    struct audience a;
    audience_begin(&a, node, pub);
    return audience_go_on(&a, pub) ? a.lcores : UINT64_MAX >> (64 - node->lcore_count);
}

static void relayed_note(struct worker *w)
{
    deliveries_of(w)->relayed_us = atomic_load_explicit(&w->recent.newest_us, memory_order_relaxed);
}

void publish_begin(struct worker *w, struct publication *pub)
{
    subscriptions_catch_up(w); /* a client's own messages must not be fetched after its SUBSCRIBE */
    recent_add(w, pub);
    if (pub->sequence != 0 && lag_forwarded_us(&w->lag) != UINT64_MAX)
        relayed_note(w); /* a forwarded request may have overtaken this lcore's receive queue */
}

bool publish(struct session *publisher, const struct publication *pub, const struct audience *a,
             bool may_park)
{
    struct worker *w = publisher->worker;
    struct publish_wait *wait = NULL;
    for (unsigned i = 0; a->lcores >> i; i++) {
        if (!(a->lcores >> i & 1))
            continue;
        struct publish_mail *m;
        if (i == w->id) {
            m = publish_here(publisher, pub);
            if (m && may_park && !(publisher->flags & SESSION_PUBSUB))
                publisher_wait(publisher, &wait, m);
            continue;
        }
        m = mail_new(w, w->node->workers[i], pub);
        m->mail.run = mail_arrived;
        if (mail_charge(m) && may_park)
            publisher_wait(publisher, &wait, m);
        mail_post(&m->to->mailbox, &m->mail);
    }
    if (wait)
        wait->receivers = a->receivers;
    return wait != NULL;
}

/* Mails the message to its subscribers' lcores, except to those in skipped. */
static void publish_by_mail(struct worker *w, struct publication pub, uint64_t skipped)
{
    publish_begin(w, &pub);
    uint64_t lcores = lcores_to_ask(w->node, &pub);
    for (unsigned i = 0; lcores >> i; i++) {
        if (!(lcores >> i & 1))
            continue;
        if (skipped >> i & 1) {
            metric_inc(bus_publish_drops);
            continue;
        }
        struct publish_mail *m = mail_new(w, w->node->workers[i], &pub);
        m->mail.run = mail_arrived;
        (void)mail_charge(m);
        mail_post(&m->to->mailbox, &m->mail);
    }
}

void publish_own(struct worker *w, const struct publication *pub)
{
    publish_by_mail(w, *pub, 0);
}

void publish_relayed(struct worker *w, const struct publication *pub)
{
    publish_by_mail(w, *pub, 0);
    relayed_note(w);
}

/* ---- the cluster ---- */

/* Returns NULL if there is no memory. */
static struct cluster_publication *for_cluster(struct worker *w, const struct publication *pub)
{
    struct cluster_publication *p =
        cluster_publication_new(pub->channel, pub->message, pub->sharded);
    if (!p)
        return NULL;
    p->in_flight_bytes = backlog_counter(w->node, BACKLOG_CLUSTER);
    p->charge =
        backlog_charge(w, BACKLOG_CLUSTER, sizeof(*p) + pub->channel.len + pub->message.len);
    return p;
}

static void publish_to_shard(struct worker *w, const struct publication *pub, uint64_t lcores)
{
    for (; lcores != 0; lcores &= lcores - 1) {
        struct cluster_publication *p = for_cluster(w, pub);
        if (!p)
            continue;
        p->mail.run = w->node->shard_publish;
        mail_post(&w->node->workers[__builtin_ctzll(lcores)]->mailbox, &p->mail);
    }
}

void publish_to_cluster(struct worker *w, const struct publication *pub)
{
    struct node *node = w->node;
    if (node->cluster == NULL)
        return;
    _Atomic(uint32_t) *at_control =
        &node->cluster_at_control[w->publisher % count_of(node->cluster_at_control)];
    uint64_t route = atomic_load_explicit(&node->cluster->shard_route, memory_order_acquire);
    /* It must not overtake its publisher's messages that the control thread still has. */
    if (pub->sharded && route & CLUSTER_SHARD_DIRECT &&
        atomic_load_explicit(at_control, memory_order_acquire) == 0) {
        publish_to_shard(w, pub, route & ~CLUSTER_SHARD_DIRECT);
        return;
    }
    struct cluster_publication *p = for_cluster(w, pub);
    if (!p)
        return;
    p->mail.run = node->cluster_publish;
    p->at_control = at_control;
    atomic_fetch_add_explicit(at_control, 1, memory_order_relaxed);
    mail_post(node->control, &p->mail);
}

bool publish_from_cluster(struct worker *w, const struct publication *pub, uint64_t arrived_us)
{
    bool may_wait = w->now_us - arrived_us <= PUBLISH_ROOM_US;
    if (may_wait && lag_horizon_us(&w->lag) < arrived_us)
        return false;
    uint64_t full = backlog_is_full(w) ? w->backlog.full & ~(UINT64_C(1) << BACKLOG_CLUSTER) : 0;
    if (full != 0 && may_wait && (lcores_to_ask(w->node, pub) & full) != 0)
        return false;
    publish_by_mail(w, *pub, full);
    return true;
}
