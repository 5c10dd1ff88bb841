/* The life of a sender, its limits, and the release of its output. */
#include "sender.h"
#include <stdlib.h>
#include "aof_commit.h"
#include "cluster_view.h"
#include "held_replies.h"
#include "log.h"
#include "lz4_stream.h"
#include "park.h"
#include "permit.h"
#include "repl_log.h"
#include "shard_ack.h"

#define SENDERS_MAX 256
#define COPY_AHEAD_BYTES ((size_t)512 << 10)
#define CHANGES_AHEAD_BYTES ((size_t)4 << 20)
#define COPY_BURST_US 20000
/* Without sync-replication, output waits so long for a replica. */
#define ACK_WAIT_US 500000

/* ---- committed output ---- */

/* An election prefers the replica with the highest offset. Once any replica has the changes, the
 * standby can therefore usually resume after a failover. */
static bool replica_has_held(struct sender *s)
{
    struct worker *w = s->link.export.worker;
    struct repl_shared *repl = &w->node->repl;
    if (repl_replicas_acked(repl, 0) == 0 || repl_replicas_acked(repl, s->held_offset) > 0)
        return true;
    if (s->unacked_offset != 0 && repl_replicas_acked(repl, s->unacked_offset) == 0)
        return true;
    /* The log must not grow during the pause of a manual failover. */
    if (!s->ack_requested && pause_now(w) == PAUSE_NONE) {
        s->ack_requested = s->link.export.busy = true;
        shard_ack_request(w->node);
    }
    s->unacked_offset = w->now_us - s->held_us > ACK_WAIT_US ? s->held_offset : 0;
    return s->unacked_offset != 0;
}

static bool held_is_committed(struct sender *s)
{
    struct worker *w = s->link.export.worker;
    const struct cluster_view *view = cluster_view_get(w->node->cluster);
    uint64_t offset;
    if (!view->primary || sync_refuses_reads(view->sync.refusal) ||
        aof_durable_await(w, s->held_offset) < s->held_offset || feed_stamp_awaits_disk(w))
        return false;
    if (!view->sync.holds)
        return replica_has_held(s);
    return sync_acks_commit(&w->node->cluster->sync_acks, &view->sync,
                            repl_log_epoch(w->node->repl_log), &offset) == SYNC_COMMIT_KNOWN &&
           offset >= s->held_offset;
}

static void output_release(struct sender *s)
{
    struct export *x = &s->link.export;
    if (s->held.len == 0 &&
        (s->marked_bytes > s->moved_bytes || s->staged.len >= FEED_UNIT_BYTES)) {
        bool inside = x->in_command || s->in_transaction;
        s->held_offset = inside ? repl_log_end(x->worker->node->repl_log) : s->offset;
        s->held_us = x->worker->now_us;
        s->ack_requested = false;
        s->moved_bytes += s->staged.len;
        outbuf_splice(&s->held, &s->staged);
    }
    if (s->held.len == 0 || !held_is_committed(s))
        return;
    outbuf_splice(&x->stream->out, &s->held);
    x->stream->ops->kick(x->stream);
    x->busy = true; /* the next iteration transmits it */
}

/* ---- limits ---- */

static size_t unsent_bytes(const struct sender *s)
{
    return s->staged.len + s->held.len + stream_unsent_bytes(s->link.export.stream);
}

/* Writers wait for a claim, so nothing waits for the standby during one. */
bool sender_is_stalled(const struct sender *s)
{
    const struct export *x = &s->link.export;
    return !x->failed && !x->claims && unsent_bytes(s) >= CHANGES_AHEAD_BYTES;
}

static bool is_ahead(const struct export *x)
{
    const struct sender *s = sender_of(x);
    return unsent_bytes(s) >= COPY_AHEAD_BYTES || (double)x->worker->now_us < s->copy_due_us;
}

/* Marks and changes cannot pass an unfinished command, so the rate limit waits for its end. It
 * also yields before the deferred changes to a large value exhaust the memory limit. */
static bool is_far_ahead(const struct export *x)
{
    size_t deferred_max = (size_t)x->worker->config->slot_migration_buffer_limit_bytes / 4;
    if (x->deferred.active && !x->in_command && x->deferred.commands.len < deferred_max)
        return is_ahead(x);
    return sender_is_stalled(sender_of(x));
}

static void copy_charge(struct sender *s)
{
    double earliest_us = (double)s->link.export.worker->now_us - COPY_BURST_US;
    if (sender_bytes(s) <= s->change_bytes + s->charged_bytes)
        return;
    uint64_t bytes = sender_bytes(s) - s->change_bytes - s->charged_bytes;
    s->charged_bytes += bytes;
    if (s->link.export.deferred.active)
        s->credit_bytes += bytes;
    if (s->copy_rate == 0)
        return;
    s->copy_due_us = (s->copy_due_us > earliest_us ? s->copy_due_us : earliest_us) +
                     (double)bytes * 1e6 / (double)s->copy_rate;
}

/* Changes wait for a large value. If the link can carry them at all, they accumulate more slowly
 * than the value is sent, so each of its bytes allows one more. Unused credit lapses. */
static void memory_check(struct sender *s)
{
    struct export *x = &s->link.export;
    const struct config *config = x->worker->config;
    uint64_t bytes =
        unsent_bytes(s) + export_changes_lag(x) + x->pending.bytes + x->deferred.commands.len;
    if (!x->deferred.active && bytes < COPY_AHEAD_BYTES)
        x->deferred.oversized_bytes = 0;
    if (s->credit_bytes > bytes)
        s->credit_bytes = bytes;
    if (s->staged.failed || x->stream->out.failed)
        feed_out_of_memory(&s->link);
    else if (bytes > config->repl_backlog_bytes + CHANGES_AHEAD_BYTES + s->credit_bytes +
                         x->deferred.oversized_bytes +
                         (uint64_t)config->slot_migration_buffer_limit_bytes)
        export_fail(x,
                    "The standby is %llu bytes behind, which is more than repl-backlog-size and "
                    "slot-migration-buffer-limit together. %zu of them are changes to a large "
                    "value that is being copied",
                    (unsigned long long)bytes, x->deferred.commands.len);
}

/* ---- the kind ---- */

/* The session stays, so that CLIENT KILL and ACL DELUSER end the feed. */
static void connection_take(struct sender *s)
{
    struct feed_link *l = &s->link;
    struct export *x = &l->export;
    struct stream *stream = x->stream = s->caller->stream;
    l->session = s->caller;
    s->caller = NULL;
    l->connected = true;
    l->eof = l->session->flags & SESSION_EOF;
    l->sink.user = stream->user;
    l->sink.user_ops = stream->user_ops;
    l->session->stream = &l->sink;
    l->session->reply.out = &l->sink.out;
    session_repark(l->session, &park_for_mail, s);
    stream->user = l;
    stream->user_ops = &feed_stream_ops;
    stream_set_congestion(stream,
                          (enum congestion_control)x->worker->config->site_congestion_control);
    (void)stream_classify(stream, TRAFFIC_REPLICATION);
    outbuf_append(&stream->out, "+OK\r\n", 5);
    stream->ops->kick(stream);
    if (s->compresses && !(stream = lz4_stream_new(stream, LZ4_STREAM_SENDS)))
        feed_out_of_memory(l);
    else
        x->stream = stream;
    export_begin(x, sender_main);
    x->busy = true;
}

static void sender_run(struct export *x, uint32_t budget_us)
{
    struct sender *s = sender_of(x);
    export_source_check(x);
    if (!x->failed && !feed_node_leads(x->worker))
        export_fail(x, "The source is no longer a primary");
    if (s->caller && !x->failed && !(s->caller->flags & SESSION_CLOSING) &&
        !session_is_gated(s->caller))
        connection_take(s);
    else if (x->fiber)
        export_slice(x, budget_us, 2 * FEED_UNIT_BYTES);
    if (x->failed || s->caller)
        return;
    copy_charge(s);
    memory_check(s);
    if (!x->failed)
        output_release(s);
    /* Frequent wake-ups would also make the lcore poll after each request (idle.h). */
    bool waits = s->held.len > 0 || x->slot < SLOTS || x->failed;
    x->rest_us = waits ? 0 : SENDER_MARK_US;
}

static void sender_fail(struct export *x, const struct export_event *event)
{
    struct sender *s = sender_of(x);
    log_notice("The feed to the standby %s has ended: %s", s->link.peer, event->text);
    x->ending = true;
    if (!x->stream || s->moved_bytes > 0)
        return; /* the output may end inside a command */
    feed_message_put(&x->stream->out, NULL, 1, "ERROR");
    request_put_word(&x->stream->out, slice_str(event->text));
    x->stream->ops->close(x->stream);
    x->stream = NULL;
}

static void sender_end(struct export *x, bool stopped)
{
    struct sender *s = sender_of(x);
    if (s->caller) {
        session_repark(s->caller, &park_for_mail, NULL);
        session_close(s->caller, false);
    }
    feed_link_fini(&s->link);
    atomic_fetch_sub_explicit(&feed_table(x->worker)->senders, 1, memory_order_relaxed);
    outbuf_clear(&s->staged);
    outbuf_clear(&s->held);
    digest_set_free(&s->digests);
    free(s);
}

static const struct export_kind sender_kind = {.key_send = sender_key_send,
                                               .key_matches = sender_key_matches,
                                               .change = sender_change,
                                               .changes_fast = sender_changes_fast,
                                               .between_changes = sender_between_changes,
                                               .is_ahead = is_ahead,
                                               .is_far_ahead = is_far_ahead,
                                               .run = sender_run,
                                               .fail = sender_fail,
                                               .end = sender_end};

/* ---- CLUSTER SITEFEED ---- */

static void caller_ended(struct session *session)
{
    struct sender *s = session->parked;
    s->caller = NULL;
    export_fail(&s->link.export, "The feed's client was closed");
}

static const char *request_refusal(const struct call *c)
{
    const uint32_t others =
        SESSION_PUBSUB | SESSION_MONITOR | SESSION_TRACKS | SESSION_REPLCONF | SESSION_PRIMARY;
    if (!slice_equal_word(c->argv[2], FEED_VERSION))
        return "ERR This node supports only version " FEED_VERSION " of the feed protocol. Upgrade "
               "an older standby to 0.6.0 first";
    if (!slice_equal_word(c->argv[3], "lz4") && !slice_equal_word(c->argv[3], "no"))
        return "ERR The compression of a feed must be lz4 or no";
    if (!call_may_read_all(c))
        return "NOPERM The user of a feed needs permission to read all keys (%R~*)";
    if (c->session->flags & others || !c->session->stream)
        return "ERR A feed needs a connection of its own";
    if (!feed_node_leads(c->worker))
        return "TRYAGAIN This node is not a primary";
    if (atomic_load_explicit(&feed_table(c->worker)->senders, memory_order_relaxed) >= SENDERS_MAX)
        return "ERR This node has too many outgoing feeds";
    return NULL;
}

void feed_command(struct call *c)
{
    static const struct park_reason for_takeover = {.cancel = caller_ended};
    const char *refusal = request_refusal(c);
    struct sender *s = refusal ? NULL : calloc(1, sizeof(*s));
    if (!s) {
        reply_error(c->reply, refusal ? refusal : REPLY_OOM);
        return;
    }
    struct export *x = &s->link.export;
    atomic_fetch_add_explicit(&feed_table(c->worker)->senders, 1, memory_order_relaxed);
    feed_link_init(&s->link, &sender_kind, c->worker);
    c->session->stream->ops->name_peer(c->session->stream, s->link.peer);
    s->link.message_max_bytes = FEED_DIGESTS_MAX * sizeof(uint64_t) + ((size_t)1 << 20);
    s->link.shares_input = true;
    s->caller = c->session;
    s->compresses = slice_equal_word(c->argv[3], "lz4");
    s->staged.may_fail = s->held.may_fail = true;
    x->out = &s->staged;
    x->extended = true;
    x->slot = SLOTS;
    session_park(c->session, &for_takeover, s);
}
