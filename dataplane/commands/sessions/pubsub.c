#include <stdlib.h>
#include "blocking.h"
#include "bus_codec.h"
#include "cluster_view.h"
#include "families.h"
#include "follow_view.h"
#include "gate.h"
#include "job.h"
#include "propagate.h"
#include "session.h"
#include "subscribe.h"
#include "deferred_messages.h"

/* One confirmation; CLIENT REPLY OFF does not silence those. name.data NULL: nothing was
 * subscribed. Sharded channels are counted by themselves. */
static void confirm(struct session *s, const struct reply *to, enum channel_kind kind,
                    const char *word, struct slice name)
{
    struct reply r = *to; /* inside EXEC, one that is sent when it is complete */
    r.muted = !s->stream;
    reply_push(&r, 3);
    reply_bulk_str(&r, word);
    if (name.data)
        reply_bulk(&r, name);
    else
        reply_null(&r);
    reply_i64(&r, kind == CHANNEL_SHARD ? subscriptions_count(s, CHANNEL_SHARD)
                                        : subscriptions_count(s, CHANNEL_NAME) +
                                              subscriptions_count(s, CHANNEL_PATTERN));
}

/* Ahead of messages of the same channel. */
static void confirm_at_once(struct call *c, enum channel_kind kind, const char *word,
                            struct slice name)
{
    confirm(c->session, call_reply_immediate(c), kind, word, name);
    call_reply_flush(c);
    call_pace(c, 4);
}

static void subscribe(struct call *c, enum channel_kind kind, const char *word)
{
    if (c->worker->config->cluster_arbiter) {
        reply_error(c->reply, "ERR This node is an arbiter, which receives no messages. Subscribe "
                              "on another node");
        return;
    }
    if (call_is_long(c, c->argc))
        return;
    for (uint32_t i = 1; i < c->argc && !(c->session->flags & SESSION_CLOSING); i++) {
        subscriptions_add(c->session, kind, c->argv[i]);
        if (c->session->flags & SESSION_CLOSING)
            return; /* out of memory: it is not subscribed */
        confirm_at_once(c, kind, word, c->argv[i]);
    }
}

void cmd_subscribe(struct call *c)
{
    subscribe(c, CHANNEL_NAME, "subscribe");
}

void cmd_psubscribe(struct call *c)
{
    subscribe(c, CHANNEL_PATTERN, "psubscribe");
}

struct unsubscribed {
    struct call *call;
    enum channel_kind kind;
    const char *word;
};

static void confirm_unsubscribed(void *arg, struct slice name)
{
    struct unsubscribed *u = arg;
    confirm_at_once(u->call, u->kind, u->word, name);
}

static void unsubscribe(struct call *c, enum channel_kind kind, const char *word)
{
    struct unsubscribed u = {c, kind, word};
    if (call_is_long(c, c->argc == 1 ? subscriptions_count(c->session, kind) : c->argc))
        return;
    if (c->argc == 1) {
        if (subscriptions_count(c->session, kind) == 0)
            confirm(c->session, c->reply, kind, word, slice_from(NULL, 0));
        else
            subscriptions_remove_all(c->session, kind, confirm_unsubscribed, &u);
        return;
    }
    for (uint32_t i = 1; i < c->argc; i++) {
        subscriptions_remove(c->session, kind, c->argv[i]);
        confirm_unsubscribed(&u, c->argv[i]);
    }
}

void cmd_unsubscribe(struct call *c)
{
    unsubscribe(c, CHANNEL_NAME, "unsubscribe");
}

void cmd_punsubscribe(struct call *c)
{
    unsubscribe(c, CHANNEL_PATTERN, "punsubscribe");
}

/* ---- PUBLISH ---- */

struct publishing {
    struct job job;
    struct publication pub; /* in the call's arguments */
    struct audience audience;
    struct channels *channels;
    unsigned hold;
    bool may_park;
};

/* A time-sliced SPUBLISH has parked its client already, and its job ends that wait. The
 * primary's writes must not wait for deliveries, which go at the pace of the transports. */
static bool may_park(const struct call *c)
{
    return call_may_block(c) && !call_is_time_sliced(c) && !(c->session->flags & SESSION_PRIMARY);
}

static void publishing_free(struct job *j)
{
    struct publishing *p = container_from(j, struct publishing, job);
    channels_release(p->channels, p->hold);
    free(p);
}

static bool publishing_step(struct job *j)
{
    struct publishing *p = container_from(j, struct publishing, job);
    if (!audience_go_on(&p->audience, &p->pub))
        return false;
    if (!publish(j->session, &p->pub, &p->audience, p->may_park))
        reply_i64(j->reply, (int64_t)p->audience.receivers);
    return true;
}

/* There are many patterns, or long ones. A client that goes meanwhile has published nevertheless.
 */
static void publish_slowly(struct call *c, const struct publication *pub, const struct audience *a)
{
    struct publishing *p = calloc(1, sizeof(*p));
    if (!p) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    p->pub = *pub;
    p->audience = *a;
    p->channels = c->worker->node->channels;
    p->hold = channels_hold(p->channels);
    p->may_park = may_park(c);
    p->job.step = publishing_step;
    p->job.free = publishing_free;
    if (!job_start(c, &p->job))
        return;
    job_keep_session(&p->job);
    p->pub.channel = p->job.args.argv[1];
    p->pub.message = p->job.args.argv[2];
}

/* Returns true if the message is published later, when its script has ended or its transaction is
 * committed. */
static bool publish_later(struct call *c, const struct publication *pub)
{
    if (call_defers_publish(c, pub))
        return true;
    if (!gate_holds_reads(c->worker))
        return false;
    if (!call_is_nested(c))
        return gate_queues_publish(c->session, pub);
    gate_hold_publish(c->worker, pub);
    return true;
}

static void publish_as(struct call *c, bool sharded)
{
    struct publication pub = {.channel = c->argv[1], .message = c->argv[2], .sharded = sharded};
    struct audience a;
    if (!c->worker->node->cluster) {
        if (repl_is_on(c->worker)) /* not call_says_always(), for which all readers would wait */
            repl_on_change(c->worker);
    } else if (!bus_publish_fits(pub.channel, pub.message)) {
        reply_error(c->reply, "ERR Publish message is too large for the cluster bus");
        return;
    }
    bool later = publish_later(c, &pub);
    if (!later)
        publish_begin(c->worker, &pub);
    audience_begin(&a, c->worker->node, &pub);
    if (later) {
        while (!audience_go_on(&a, &pub))
            continue;
        reply_i64(c->reply, (int64_t)a.receivers);
        return;
    }
    publish_to_cluster(c->worker, &pub);
    if (likely_false(!audience_go_on(&a, &pub)))
        publish_slowly(c, &pub, &a);
    else if (!publish(c->session, &pub, &a, may_park(c)))
        reply_i64(c->reply, (int64_t)a.receivers);
}

void cmd_publish(struct call *c)
{
    publish_as(c, false);
}

/* ---- sharded channels ---- */

void cmd_spublish(struct call *c)
{
    publish_as(c, true);
}

void cmd_ssubscribe(struct call *c)
{
    subscribe(c, CHANNEL_SHARD, "ssubscribe");
}

void cmd_sunsubscribe(struct call *c)
{
    unsubscribe(c, CHANNEL_SHARD, "sunsubscribe");
}

static bool shard_is_lost(void *arg, struct slice name)
{
    const struct cluster_view *view = arg;
    unsigned owner = cluster_view_entry(view, key_slot(name)) & CLUSTER_VIEW_OWNER;
    return owner == CLUSTER_VIEW_NONE || owner != view->self_primary;
}

static void shard_told(struct session *s, struct slice name)
{
    if (!s->stream)
        return;
    size_t before = s->reply.out->len;
    confirm(s, &s->reply, CHANNEL_SHARD, "sunsubscribe", name);
    session_flush_push(s, s->reply.out->len - before);
}

void pubsub_follow_view(struct worker *w)
{
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    if (!view || view->version == w->view_version)
        return;
    w->view_version = view->version;
    subscriptions_drop_topics(w, shard_is_lost, shard_told, (void *)(uintptr_t)view);
}

/* ---- PUBSUB ---- */

struct listing {
    struct job job;
    struct channels_walk walk;
    unsigned hold;
    uint64_t count;
    struct outbuf text; /* the elements of the reply so far */
};

static void listing_free(struct job *j)
{
    struct listing *l = container_from(j, struct listing, job);
    channels_release(j->worker->node->channels, l->hold);
    outbuf_clear(&l->text);
    free(l);
}

static void listing_add(void *arg, struct slice name, uint64_t subscribers, uint64_t lcores)
{
    struct listing *l = arg;
    reply_bulk(&(struct reply){.out = &l->text, .protocol = 2}, name);
    l->count++;
}

static bool listing_step(struct job *j)
{
    struct listing *l = container_from(j, struct listing, job);
    if (!channels_walk(&l->walk, CHANNELS_WALK_STEPS, listing_add, l))
        return false;
    reply_array(j->reply, l->count);
    if (!j->reply->muted)
        outbuf_splice(j->reply->out, &l->text);
    return true;
}

static void reply_channels(struct call *c, enum channel_kind kind)
{
    struct channels *channels = c->worker->node->channels;
    if (c->argc > 3) {
        command_reply_unknown_sub(c);
        return;
    }
    struct listing *l = calloc(1, sizeof(*l));
    if (!l) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    outbuf_init_for(&l->text, c->reply->out);
    l->hold = channels_hold(channels);
    channels_walk_begin(&l->walk, channels, kind, c->argc == 3 ? c->argv[2] : slice_from(NULL, 0));
    l->job.step = listing_step;
    l->job.free = listing_free;
    if (job_start(c, &l->job) && c->argc == 3)
        l->walk.name = l->job.args.argv[2];
}

static void reply_subscribers(struct call *c, enum channel_kind kind)
{
    const struct channels *channels = c->worker->node->channels;
    if (call_is_long(c, c->argc))
        return;
    reply_array(c->reply, (uint64_t)(c->argc - 2) * 2);
    for (uint32_t i = 2; i < c->argc && call_pace(c, 2); i++) {
        uint64_t lcores;
        reply_bulk(c->reply, c->argv[i]);
        reply_i64(c->reply, (int64_t)channels_subscribers(channels, kind, c->argv[i], &lcores));
    }
}

void cmd_pubsub_channels(struct call *c)
{
    reply_channels(c, CHANNEL_NAME);
}

void cmd_pubsub_shardchannels(struct call *c)
{
    reply_channels(c, CHANNEL_SHARD);
}

void cmd_pubsub_numsub(struct call *c)
{
    reply_subscribers(c, CHANNEL_NAME);
}

void cmd_pubsub_shardnumsub(struct call *c)
{
    reply_subscribers(c, CHANNEL_SHARD);
}

void cmd_pubsub_numpat(struct call *c)
{
    reply_i64(c->reply, (int64_t)channels_count(c->worker->node->channels, CHANNEL_PATTERN));
}

void cmd_pubsub_help(struct call *c)
{
    static const char *const lines[] = {
        "CHANNELS [<pattern>]",
        "    List the channels that have subscribers and match <pattern> (default: all).",
        "NUMPAT",
        "    Return the number of subscribed patterns.",
        "NUMSUB [<channel> ...]",
        "    Return the number of subscribers of each channel, excluding pattern subscribers.",
        "SHARDCHANNELS [<pattern>]",
        "    List the shard channels that have subscribers and match <pattern> (default: all).",
        "SHARDNUMSUB [<shardchannel> ...]",
        "    Return the number of subscribers of each shard channel.",
        NULL,
    };
    command_reply_help(c, lines);
}
