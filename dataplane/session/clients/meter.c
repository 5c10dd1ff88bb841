#include "meter.h"
#include <stdlib.h>
#include "check.h"
#include "quota.h"
#include "reserve.h"
#include "session_private.h"
#include "users.h"

#define RESUME_TICK_US 100
#define SESSION_LINK ((uint32_t)(SESSION_PRIMARY | SESSION_REPLICA))

TAILQ_HEAD(meter_queue, meter);

/* One user's state on this lcore. */
struct meter_share {
    struct chain_node by_quota;
    struct quota *quota; /* a reference */
    struct quota_credit credits[QUOTA_RATES];
    uint32_t meter_count;
    /* A client was parked since the last one resumed, so new requests queue behind it. */
    bool queues;
    struct meter_queue parked;
    LIST_ENTRY(meter_share) throttled_link;
};

struct meter {
    struct chain_node by_id;
    struct session *session;
    struct meter_share *share;
    TAILQ_ENTRY(meter) parked_link;
    size_t request_bytes;  /* of the current command */
    bool paid;             /* that request has been charged */
    uint32_t position;     /* the stream's send position at the last sample */
    uint64_t unsent_bytes; /* output beyond that position that is sampled or exempt */
};

static struct meter_table *table_of(const struct session *s)
{
    return &s->worker->sessions->meters;
}

static struct meter *meter_find(const struct session *s)
{
    struct chain_node *node = chain_first(&table_of(s)->meters, s->id);
    return node ? container_from(node, struct meter, by_id) : NULL;
}

/* ---- shares ---- */

static struct meter_share *share_get(struct meter_table *t, struct quota *quota)
{
    /* Both steps are invertible, so equal hashes mean the same quota. */
    uint64_t hash = __builtin_bswap64((uintptr_t)quota * UINT64_C(0x9e3779b97f4a7c15));
    struct chain_node *node = chain_first(&t->shares, hash);
    struct meter_share *share = node ? container_from(node, struct meter_share, by_quota) : NULL;
    if (!share) {
        share = must_malloc(sizeof(*share));
        *share = (struct meter_share){.by_quota.hash = hash, .quota = quota_get(quota)};
        for (unsigned kind = 0; kind < QUOTA_RATES; kind++)
            share->credits[kind] = quota_credit_open(quota, kind);
        TAILQ_INIT(&share->parked);
        MUST(chain_table_add(&t->shares, &share->by_quota));
    }
    share->meter_count++;
    return share;
}

static void share_put(struct meter_table *t, struct meter_share *share)
{
    if (--share->meter_count > 0)
        return;
    for (unsigned kind = 0; kind < QUOTA_RATES; kind++)
        quota_credit_close(&share->credits[kind]);
    chain_table_remove(&t->shares, &share->by_quota);
    quota_put(share->quota);
    free(share);
}

/* Returns the credit that is ready last. */
static struct quota_credit *share_bottleneck(struct meter_share *share)
{
    struct quota_credit *requests = &share->credits[QUOTA_REQUESTS];
    struct quota_credit *bytes = &share->credits[QUOTA_BYTES];
    return bytes->ready_us > requests->ready_us ? bytes : requests;
}

/* ---- charging ---- */

static void request_charge(struct meter *m)
{
    uint64_t now_us = m->session->worker->now_us;
    quota_credit_spend(&m->share->credits[QUOTA_REQUESTS], 1, now_us);
    quota_credit_spend(&m->share->credits[QUOTA_BYTES], m->request_bytes, now_us);
    m->paid = true;
}

/* Returns the bytes added to the send queue and to the held replies since the last call. Sampling
 * keeps a counter out of the reply path of all other clients. pending_bytes count now, and not
 * again when they are queued. */
static uint64_t output_sample(struct meter *m, size_t pending_bytes)
{
    const struct stream *stream = m->session->stream;
    if (!stream || !stream->ops->send_position)
        return 0;
    uint32_t sent = stream->ops->send_position(stream) - m->position;
    uint64_t total = sent + stream_unsent_bytes(stream) + pending_bytes;
    if (session_is_gated(m->session)) {
        const struct held_replies *h = held_replies_of(m->session);
        total += h->sealed_len + h->open.len;
    }
    uint64_t added = total > m->unsent_bytes ? total - m->unsent_bytes : 0;
    m->position += sent;
    m->unsent_bytes = m->unsent_bytes + added - sent;
    return added;
}

static void output_charge(struct meter *m, size_t pending_bytes)
{
    const struct session *s = m->session;
    if (s->flags & SESSION_METERED && !(s->flags & SESSION_LINK))
        quota_credit_spend(&m->share->credits[QUOTA_BYTES], output_sample(m, pending_bytes),
                           s->worker->now_us);
}

void meter_exempt(struct session *s, size_t bytes)
{
    struct meter *m = meter_find(s);
    if (m)
        m->unsent_bytes += bytes;
}

/* ---- parking ---- */

static void parked_remove(struct session *s)
{
    struct meter *m = s->parked;
    struct meter_share *share = m->share;
    table_of(s)->parked--;
    TAILQ_REMOVE(&share->parked, m, parked_link);
    if (TAILQ_EMPTY(&share->parked)) {
        LIST_REMOVE(share, throttled_link);
        share->queues = false;
    }
}

static const struct park_reason for_credit = {.postpones = true, .cancel = parked_remove};

/* Returns the time at which the next client may resume: when the rates have earned the spent part
 * of the credits. Resuming clients for a whole credit together would delay other users. */
static uint64_t resume_us(const struct meter_share *share)
{
    uint64_t latest_us = 0;
    for (unsigned kind = 0; kind < QUOTA_RATES; kind++) {
        const struct quota_credit *credit = &share->credits[kind];
        uint64_t rate = share->quota->limits.max[kind];
        if (rate == 0)
            continue;
        uint64_t earned_us = credit->ready_us + QUOTA_CREDIT_US - credit->left * 1000000 / rate;
        latest_us = earned_us > latest_us ? earned_us : latest_us;
    }
    return latest_us;
}

/* Waits end on a common tick, so that many throttled users cost one wake-up and one scan. */
static void resume_schedule(struct meter_table *t, struct meter_share *share, uint64_t now_us)
{
    uint64_t due_us = resume_us(share);
    if (due_us > now_us)
        due_us = (due_us + RESUME_TICK_US - 1) / RESUME_TICK_US * RESUME_TICK_US;
    if (due_us < t->due_us)
        t->due_us = due_us;
}

static void meter_park(struct meter *m)
{
    struct meter_table *t = table_of(m->session);
    struct meter_share *share = m->share;
    struct quota_credit *credit = share_bottleneck(share);
    credit->hits++;
    metric_add(acl_limit_requests_delays, credit->kind == QUOTA_REQUESTS);
    metric_add(acl_limit_bytes_delays, credit->kind == QUOTA_BYTES);
    if (TAILQ_EMPTY(&share->parked))
        LIST_INSERT_HEAD(&t->throttled, share, throttled_link);
    TAILQ_INSERT_TAIL(&share->parked, m, parked_link);
    t->parked++;
    share->queues = true;
    resume_schedule(t, share, m->session->worker->now_us);
    session_park(m->session, &for_credit, m);
}

static void meter_unpark(struct meter *m)
{
    parked_remove(m->session);
    session_unpark(m->session);
}

/* One client of a user resumes per iteration, because its pipeline may use up the credit, and the
 * others would parse their input in vain. Its request is charged now, so that it cannot lose its
 * turn. */
void meters_resume(struct worker *w)
{
    struct meter_table *t = &w->sessions->meters;
    if (w->now_us < t->due_us)
        return;
    t->due_us = UINT64_MAX;
    for (struct meter_share *share = LIST_FIRST(&t->throttled), *next; share; share = next) {
        next = LIST_NEXT(share, throttled_link);
        if (resume_us(share) <= w->now_us) {
            struct meter *m = TAILQ_FIRST(&share->parked);
            share->queues = false;
            request_charge(m);
            meter_unpark(m);
        }
        if (!TAILQ_EMPTY(&share->parked))
            resume_schedule(t, share, w->now_us);
    }
}

uint64_t meters_next_us(const struct worker *w)
{
    const struct meter_table *t = &w->sessions->meters;
    return t->parked > 0 ? t->due_us : UINT64_MAX;
}

/* ---- a client's meter ---- */

static void meter_new(struct session *s, struct quota *quota, size_t pending_bytes)
{
    struct meter_table *t = table_of(s);
    struct meter *m = must_malloc(sizeof(*m));
    *m = (struct meter){.by_id.hash = s->id, .session = s, .share = share_get(t, quota)};
    MUST(chain_table_add(&t->meters, &m->by_id));
    (void)output_sample(m, pending_bytes);
    if (quota->limits.max[QUOTA_REQUESTS] > 0 || quota->limits.max[QUOTA_BYTES] > 0)
        s->flags |= SESSION_METERED;
}

static void meter_free(struct meter *m, size_t pending_bytes)
{
    struct meter_table *t = table_of(m->session);
    if (m->session->park_reason == &for_credit)
        meter_unpark(m);
    output_charge(m, pending_bytes);
    share_put(t, m->share);
    chain_table_remove(&t->meters, &m->by_id);
    free(m);
}

/* Moves the client to a quota, or to none. enforce and the result are as for quota_connect(). */
static bool meter_move(struct session *s, struct quota *to, bool enforce, size_t pending_bytes)
{
    struct meter *m = meter_find(s);
    struct quota *from = m ? m->share->quota : NULL;
    if (from && from == to)
        return true;
    bool same_user = from && to && from->usage == to->usage;
    if (to && !same_user && !quota_connect(to, enforce)) {
        metric_inc(acl_limit_connections_rejected);
        return false;
    }
    if (from && !same_user)
        quota_disconnect(from);
    if (m)
        meter_free(m, pending_bytes);
    s->flags &= ~(uint32_t)SESSION_METERED;
    if (to)
        meter_new(s, to, pending_bytes);
    if ((from || to) && s->stream)
        stream_throttle(s->stream, s->flags & SESSION_METERED);
    return true;
}

bool meter_log_in(struct session *s, struct quota *quota, size_t pending_bytes)
{
    return meter_move(s, quota, true, pending_bytes);
}

void meter_drop(struct session *s)
{
    (void)meter_move(s, NULL, false, 0);
}

void meter_follow_user(struct session *s, struct quota *quota)
{
    if (quota && !meter_find(s) && (s->flags & SESSION_METERED || session_needs_auth(s)))
        s->flags |= SESSION_METERED; /* it has yet to run a command as the default user */
    else
        (void)meter_move(s, quota, false, 0);
}

/* ---- commands ---- */

enum meter_verdict meter_admit(struct session *s, size_t request_bytes, bool logs_in)
{
    if (s->flags & SESSION_LINK)
        return METER_RUN;
    struct meter *m = meter_find(s);
    if (!m) {
        if (logs_in || session_needs_auth(s))
            return METER_RUN;
        if (!meter_log_in(s, users_get()->rows[0].rules->quota, 0))
            return METER_FULL;
        if (!(s->flags & SESSION_METERED))
            return METER_RUN;
        m = meter_find(s);
    }
    output_charge(m, 0);
    if (m->paid)
        return METER_RUN;
    m->request_bytes = request_bytes;
    if (m->share->queues || share_bottleneck(m->share)->ready_us > s->worker->now_us) {
        meter_park(m);
        return METER_POSTPONED;
    }
    request_charge(m);
    return METER_RUN;
}

void meter_command_end(struct session *s)
{
    struct meter *m = meter_find(s);
    if (!m)
        return;
    m->paid = false;
    output_charge(m, 0);
}

static bool user_is_full(const struct quota *quota)
{
    uint64_t max = quota->limits.max[QUOTA_CONNECTIONS];
    return max > 0 && atomic_load_explicit(&quota->usage->used[QUOTA_CONNECTIONS],
                                           memory_order_relaxed) >= max;
}

void meter_cron(struct session *s)
{
    struct meter *m = meter_find(s);
    if (!m)
        return;
    output_charge(m, 0);
    for (unsigned kind = 0; kind < QUOTA_RATES; kind++)
        quota_credit_report(&m->share->credits[kind]);
    /* An application that times out and reconnects would otherwise take every connection. */
    if (s->park_reason == &for_credit &&
        (sessions_are_scarce(s->worker) || user_is_full(m->share->quota)) && session_probe_eof(s))
        session_close(s, true);
}
