/* Keyspace events, lines for MONITOR, and messages of scripts and transactions wait for the changes
 * that they announce. All lcores mail them to the first one, which publishes them in that order.
 * The events of a key are mailed under its lock or claim, so they stay in the order of its changes.
 */
#include <stdlib.h>
#include <string.h>
#include "gate_private.h"
#include "monitor.h"
#include "notify_class.h"
#include "reserve.h"

/* Above the first limit, active expiry and commands that may publish wait. Above the second, reads
 * wait too if they can cause events, and MONITOR clients are disconnected. Only the commands that
 * are already running can then add to the queue. */
#define BEHIND_BYTES ((size_t)16 << 20)
#define FULL_BYTES ((size_t)64 << 20)
#define PUBLISHED_MAX 128 /* per loop iteration */

enum message_kind {
    MESSAGE_EVENT,   /* for this node's subscribers */
    MESSAGE_PUBLISH, /* also for the cluster */
    MESSAGE_QUEUED,  /* the same; it depends on nothing but its place in the queue */
    MESSAGE_MONITOR, /* pub.message has the lines */
};

struct held_message {
    struct mail mail;
    struct held_message *next;
    struct publication pub; /* points into bytes */
    enum message_kind kind;
    uint64_t dependency, tenure;
    bool replicated; /* it is dropped if that tenure ends */
    bool abandoned;
    uint64_t publisher; /* as in struct worker */
    uint8_t bytes[];
};

static struct gate *first_gate(const struct worker *w)
{
    return w->node->workers[0]->exec->gate;
}

static size_t message_bytes(const struct publication *pub)
{
    return sizeof(struct held_message) + pub->channel.len + pub->message.len;
}

static size_t queued_bytes(const struct worker *w)
{
    return atomic_load_explicit(&first_gate(w)->message_bytes, memory_order_relaxed);
}

bool gate_messages_are_behind(const struct worker *w)
{
    return queued_bytes(w) > BEHIND_BYTES;
}

bool gate_messages_are_full(const struct worker *w)
{
    return queued_bytes(w) > FULL_BYTES &&
           w->config->notify_events & (NOTIFY_KEY_MISS | NOTIFY_EXPIRED | NOTIFY_HASH);
}

static bool is_publish(enum message_kind kind)
{
    return kind == MESSAGE_PUBLISH || kind == MESSAGE_QUEUED;
}

/* ---- any lcore ---- */

static void message_arrived(struct mail *mail, void *receiver)
{
    struct held_message *m = container_from(mail, struct held_message, mail);
    struct worker *w = receiver;
    struct gate *g = w->exec->gate;
    w->repl->gate_used = true;
    *(g->messages_first ? &g->messages_last->next : &g->messages_first) = m;
    g->messages_last = m;
}

static void message_post(struct worker *w, const struct publication *pub, enum message_kind kind)
{
    subscriptions_catch_up(w); /* as in publish_begin() */
    struct held_message *m = malloc(message_bytes(pub));
    struct publication lost = *pub;
    if (!m) { /* its receivers are disconnected, so that they notice the loss */
        metric_inc(sync_messages_dropped);
        lost.lost = true;
        lost.message.len = 0;
        pub = &lost;
        if (!(m = reserve_malloc(message_bytes(pub))))
            return;
    }
    *m = (struct held_message){.mail.run = message_arrived,
                               .kind = kind,
                               .publisher = w->publisher,
                               .dependency = kind == MESSAGE_QUEUED ? 0 : repl_depends_on_unit(w),
                               .replicated = gate_replicates(w) && kind < MESSAGE_QUEUED,
                               .tenure = w->exec->gate->policy.tenure};
    publication_copy(&m->pub, m->bytes, pub);
    atomic_fetch_add_explicit(&first_gate(w)->message_bytes, message_bytes(pub),
                              memory_order_relaxed);
    if (is_publish(kind))
        atomic_fetch_add_explicit(&first_gate(w)->publishes, 1, memory_order_relaxed);
    mail_post(&w->node->workers[0]->mailbox, &m->mail);
}

void gate_hold_event(struct worker *w, const struct publication *pub)
{
    struct audience audience;
    audience_begin(&audience, w->node, pub);
    /* With several lcores, one of them may have a SUBSCRIBE that it has not executed yet. */
    if (!w->recent.clock && audience_go_on(&audience, pub) && audience.lcores == 0)
        return;
    message_post(w, pub, MESSAGE_EVENT);
}

void gate_hold_publish(struct worker *w, const struct publication *pub)
{
    message_post(w, pub, MESSAGE_PUBLISH);
}

static bool has_held_replies(const struct gate *g, const struct session *s)
{
    return session_is_gated(s) ||
           (g->run_session == s && g->runs[g->run_count - 1].waits_from != SIZE_MAX);
}

bool gate_queues_publish(const struct session *s, const struct publication *pub)
{
    struct worker *w = s->worker;
    if (w->exec->gate->aof == AOF_HOLD_SYNCED && has_held_replies(w->exec->gate, s)) {
        gate_hold_publish(w, pub);
        return true;
    }
    if (atomic_load_explicit(&first_gate(w)->publishes, memory_order_acquire) == 0)
        return false;
    message_post(w, pub, MESSAGE_QUEUED);
    return true;
}

bool gate_queues_monitor(struct worker *w, struct slice lines)
{
    if (w->exec->gate->aof != AOF_HOLD_SYNCED)
        return false;
    /* During a stall, the lines must not fill the queue and stop reads and transactions. */
    size_t limit = w->write_limits & WRITES_STALLED ? BEHIND_BYTES / 2 : FULL_BYTES;
    if (queued_bytes(w) > limit)
        monitor_tell(w, slice_str(""));
    else
        message_post(w, &(struct publication){.channel = slice_str(""), .message = lines},
                     MESSAGE_MONITOR);
    return true;
}

/* ---- the first lcore ---- */

static void first_free(struct gate *g)
{
    struct held_message *m = g->messages_first;
    g->messages_first = m->next;
    atomic_fetch_sub_explicit(&g->message_bytes, message_bytes(&m->pub), memory_order_relaxed);
    if (is_publish(m->kind))
        atomic_fetch_sub_explicit(&g->publishes, 1, memory_order_release);
    free(m);
}

/* The policy was read after the message's mail, so it is not older than the sender's. */
static bool is_void(const struct gate *g, const struct held_message *m)
{
    return m->abandoned || (m->replicated && m->tenure != g->policy.tenure);
}

static bool is_committed(const struct worker *w, struct held_message *m)
{
    const struct gate *g = w->exec->gate;
    m->dependency = repl_dependency_resolve(w->node, m->dependency);
    return m->kind == MESSAGE_QUEUED || !gate_holds_reads(w) || m->dependency < g->pending_from;
}

uint64_t gate_messages_dependency(const struct gate *g)
{
    return g->messages_first ? g->messages_first->dependency : UINT64_MAX;
}

bool gate_messages_run(struct worker *w)
{
    struct gate *g = w->exec->gate;
    unsigned done = 0;
    for (struct held_message *m; (m = g->messages_first) && done < PUBLISHED_MAX; done++) {
        if (is_void(g, m)) {
            metric_inc(sync_messages_dropped);
        } else if (!is_committed(w, m) || backlog_is_full(w)) {
            break;
        } else if (m->kind == MESSAGE_MONITOR) {
            monitor_tell(w, m->pub.message);
        } else {
            w->publisher = m->publisher;
            if (is_publish(m->kind) && !m->pub.lost)
                publish_to_cluster(w, &m->pub);
            publish_relayed(w, &m->pub);
            w->publisher = 0;
        }
        first_free(g);
    }
    return done > 0;
}

void gate_messages_abandon(struct gate *g)
{
    for (struct held_message *m = g->messages_first; m; m = m->next)
        m->abandoned = m->kind != MESSAGE_QUEUED;
}

void gate_messages_free(struct gate *g)
{
    while (g->messages_first)
        first_free(g);
}
