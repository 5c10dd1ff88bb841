#include <stdlib.h>
#include "check.h"
#include "cluster_mail.h"
#include "delivery.h"
#include "reserve.h"
#include "session.h"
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
    size_t len; /* of channel and message, which follow */
    uint8_t bytes[];
};

static struct publish_mail *mail_new(struct worker *from, struct worker *to,
                                     const struct publication *pub)
{
    struct slice channel = pub->channel, message = pub->message;
    struct publish_mail *m = malloc(sizeof(*m) + channel.len + message.len);
    bool lost = pub->lost || !m;
    if (!m) {
        message.len = 0;
        m = must_malloc(sizeof(*m) + channel.len);
    }
    *m = (struct publish_mail){.to = to, .from = from, .len = channel.len + message.len};
    m->delivery.pub.lost = lost;
    memcpy(m->bytes, channel.data, channel.len);
    memcpy(m->bytes + channel.len, message.data, message.len);
    m->delivery.pub.sharded = pub->sharded;
    m->delivery.pub.channel = slice_from(m->bytes, channel.len);
    m->delivery.pub.message = slice_from(m->bytes + channel.len, message.len);
    return m;
}

static size_t mail_bytes(const struct publish_mail *m)
{
    return sizeof(*m) + m->len;
}

/* True: more than enough is on its way to that lcore. */
static bool mail_charge(struct publish_mail *m)
{
    size_t bytes = mail_bytes(m);
    size_t before =
        atomic_fetch_add_explicit(&m->to->publish_in_flight_bytes, bytes, memory_order_relaxed);
    return before + bytes > PUBLISH_IN_FLIGHT_MAX;
}

static void mail_discharge(const struct publish_mail *m)
{
    atomic_fetch_sub_explicit(&m->to->publish_in_flight_bytes, mail_bytes(m), memory_order_relaxed);
}

/* ---- the publisher's lcore again ---- */

static void wait_done(struct worker *w, struct publish_wait *wait)
{
    if (--wait->left > 0)
        return;
    struct session *s = w ? session_by_id(w, wait->session_id) : NULL;
    if (s && s->parked == wait) {
        reply_i64(&s->reply, (int64_t)wait->receivers);
        session_unpark(s);
        session_flush(s);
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
        mail_discharge(m);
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

/* ---- publishing ---- */

bool publish_to_cluster_is_behind(const struct node *node)
{
    return atomic_load_explicit(&node->cluster_in_flight_bytes, memory_order_relaxed) >
           PUBLISH_IN_FLIGHT_MAX;
}

static bool has_no_room(const struct worker *w)
{
    return atomic_load_explicit(&w->publish_in_flight_bytes, memory_order_relaxed) >
           PUBLISH_IN_FLIGHT_MAX;
}

bool publish_is_behind(const struct node *node)
{
    for (unsigned i = 0; i < node->lcore_count; i++) {
        if (has_no_room(node->workers[i]))
            return true;
    }
    return false;
}

/* The publisher waits, once for all lcores that are behind. */
static void publisher_wait(struct session *publisher, struct publish_wait **wait,
                           struct publish_mail *m)
{
    if (!*wait) {
        *wait = must_malloc(sizeof(**wait));
        **wait = (struct publish_wait){.session_id = publisher->id};
        if (publisher->flags & SESSION_PARKED)
            publisher->parked = *wait;
        else
            session_park(publisher, *wait, NULL);
        publisher->parked_cancel = NULL;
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

void publish_own(struct worker *w, const struct publication *pub)
{
    uint64_t lcores = lcores_to_ask(w->node, pub);
    for (unsigned i = 0; lcores >> i; i++) {
        if (!(lcores >> i & 1))
            continue;
        struct publish_mail *m = mail_new(w, w->node->workers[i], pub);
        m->mail.run = mail_arrived;
        (void)mail_charge(m);
        mail_post(&m->to->mailbox, &m->mail);
    }
}

/* ---- the cluster ---- */

void publish_to_cluster(struct worker *w, const struct publication *pub)
{
    struct node *node = w->node;
    if (node->cluster != NULL)
        cluster_publication_post(node->control, node->cluster_publish, pub->channel, pub->message,
                                 pub->sharded, &node->cluster_in_flight_bytes);
}

bool publish_from_cluster(struct node *node, const struct publication *pub, uint64_t now_us,
                          uint64_t *asked_us)
{
    if (lag_holds_cluster(node, now_us, asked_us))
        return false;
    if (*asked_us == 0)
        *asked_us = now_us;
    if (publish_is_behind(node) && now_us - *asked_us <= PUBLISH_ROOM_US)
        return false;
    uint64_t lcores = lcores_to_ask(node, pub);
    for (unsigned i = 0; lcores >> i; i++) {
        if (!(lcores >> i & 1))
            continue;
        if (has_no_room(node->workers[i])) {
            metric_inc(bus_publish_drops);
            continue;
        }
        struct publish_mail *m = mail_new(NULL, node->workers[i], pub);
        m->mail.run = mail_arrived;
        (void)mail_charge(m);
        mail_post(&node->workers[i]->mailbox, &m->mail);
    }
    return true;
}
