#include "replica_link.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "aof_commit.h"
#include "check.h"
#include "cluster_view.h"
#include "due.h"
#include "functions.h"
#include "heartbeats.h"
#include "log.h"
#include "metrics.h"
#include "module_keys.h"
#include "monitor.h"
#include "replica_limits.h"
#include "repl_log.h"
#include "replicas_worker.h"
#include "reserve.h"
#include "shard_ack.h"
#include "spill.h"
#include "subscribe.h"
#include "tracking.h"

#define SYNC_LOG_INTERVAL_US 5000000
#define NEWLINE_US 1000000
#define VALKEY_WITH_FIELD_TTL 9 /* major version; also the first with its own RDB format */
#define VALKEY_WITH_CLUSTER_DATABASES 9
#define VALKEY_WITH_SYNCSLOTS 9

/* An RDB file without keys; its checksum is left out. */
static const char empty_payload[] = "REDIS0010\xff\0\0\0\0\0\0\0";

/* ---- finding ---- */

struct replica_link *replica_link_find(const struct session *s)
{
    if (!(s->flags & SESSION_REPLCONF))
        return NULL;
    struct replica_link *link = s->worker->replicas->links;
    while (link->session != s)
        link = link->next;
    return link;
}

/* Lcores with links are woken when the log grows. */
static void lcore_listens(struct worker *w, bool listens)
{
    uint64_t bit = UINT64_C(1) << w->id;
    if (listens)
        atomic_fetch_or(&w->node->replicas->lcores, bit);
    else
        atomic_fetch_and(&w->node->replicas->lcores, ~bit);
}

struct replica_link *replica_link_get(struct session *s)
{
    struct worker *w = s->worker;
    struct replica_link *link = replica_link_find(s);
    if (link || w->replicas->link_count >= REPLICA_LINKS_MAX || !(link = calloc(1, sizeof(*link))))
        return link;
    link->session = s;
    link->next = w->replicas->links;
    w->replicas->links = link;
    if (w->replicas->link_count++ == 0)
        lcore_listens(w, true);
    s->flags |= SESSION_REPLCONF;
    return link;
}

void replica_links_wake(struct node *node)
{
    uint64_t lcores = atomic_load_explicit(&node->replicas->lcores, memory_order_relaxed);
    for (; lcores; lcores &= lcores - 1)
        mailbox_wake(&node->workers[__builtin_ctzll(lcores)]->mailbox);
}

/* The log has grown. */
static void links_wake(void *node)
{
    struct node *n = node;
    replica_links_wake(n);
    if (aof_is_on(n->persistence->aof))
        mailbox_wake(&n->persistence->aof->orders);
}

/* ---- what it shows ---- */

/* It does not read a snapshot that is being taken any more. */
static void payload_leave(const struct replica_link *link)
{
    if (link->phase == REPLICA_PHASE_PAYLOAD)
        atomic_store_explicit(&replica_place(link)->payload_bytes, 0, memory_order_relaxed);
}

static void phase_enter(struct replica_link *link, enum replica_phase phase)
{
    enum repl_replica_state state =
        phase == REPLICA_PHASE_PAYLOAD ? REPL_REPLICA_PAYLOAD : REPL_REPLICA_ONLINE;
    if (phase == REPLICA_PHASE_ONLINE && replica_link_buffers(link))
        state = REPL_REPLICA_BUFFERS;
    link->phase = phase;
    link->progress_us = link->session->worker->now_us;
    struct repl_replica *place = replica_place(link);
    atomic_store_explicit(&place->ack_us, link->progress_us, memory_order_relaxed);
    atomic_store_explicit(&place->state, state, memory_order_release);
}

/* ---- sending ---- */

/* Past the reply, which is muted. */
static void link_say(struct replica_link *link, const char *text, size_t len)
{
    struct stream *stream = link->session->stream;
    if (!stream)
        return;
    outbuf_append(&stream->out, text, len);
    stream->ops->kick(stream);
}

static void link_cut(struct replica_link *link, const char *why)
{
    char peer[STREAM_NAME_SIZE] = "?";
    struct session *s = link->session;
    if (s->stream)
        s->stream->ops->name_peer(s->stream, peer);
    log_warning("Disconnecting replica %s: %s", peer, why);
    payload_leave(link);
    link->phase = REPLICA_PHASE_ENDED;
    session_close(s, false);
}

static bool send_from(struct replica_link *link, struct chain_reader *r, uint64_t end)
{
    struct stream *stream = link->session->stream;
    if (!stream)
        return false;
    /* As much may be under way as the path holds. */
    size_t waits = stream_unsent_bytes(stream), all = stream->out.len;
    size_t most = replica_limits_queue(link);
    if (waits >= REPLICA_WINDOW || all >= most)
        return false;
    uint64_t max = REPLICA_WINDOW - waits;
    if (max > most - all)
        max = most - all;
    if (max > end - r->offset)
        max = end - r->offset;
    size_t queued = chain_reader_queue(r, &stream->out, (size_t)max);
    if (queued == 0)
        return false;
    metric_add(net_repl_output_bytes, queued);
    stream->ops->kick(stream);
    return true;
}

/* An in-sync replica syncs concurrently with its primary (ADR 42). */
static bool gets_unsynced_log(const struct replica_link *link)
{
    struct cluster_shared *cluster = link->session->worker->node->cluster;
    const struct cluster_view *view = link->sync.incarnation ? cluster_view_get(cluster) : NULL;
    for (uint32_t i = 0; view && i < view->sync.replica_count; i++)
        if (view->sync.replicas[i] == link->sync.incarnation)
            return view->sync.sends_early >> i & 1;
    return false;
}

/* A crash must not leave a replica ahead by writes that were never acknowledged, because the
 * replica would then refuse its primary (ADR 65). A shard's record makes that harmless, and a
 * failover needs the log although the disk has stalled. */
static enum aof_hold log_hold(const struct replica_link *link)
{
    const struct node *node = link->session->worker->node;
    enum aof_hold hold = config_aof_hold();
    if (hold != AOF_HOLD_WRITTEN)
        return gets_unsynced_log(link) ? AOF_HOLD_NONE : hold;
    return link->sync.incarnation != 0 || aof_stalled_us(node) != 0 ? AOF_HOLD_NONE : hold;
}

static bool supports_modules(const struct replica_link *link)
{
    return link->json_bloom || replica_link_is_tool(link) ||
           link->session->worker->config->repl_assume_modules;
}

/* Disconnects a replica without JSON and Bloom filters if there has been such a key since it asked.
 * Returns true if it did. */
static bool cut_without_modules(struct replica_link *link)
{
    if (likely_true(supports_modules(link)))
        return false;
    struct module_keys keys = ks_module_keys(link->session->worker->ks->shared);
    if (keys.slots == 0 && keys.arrivals == link->module_arrivals)
        return false;
    link_cut(link, "the dataset has JSON documents or Bloom filters. If the replica has the "
                   "modules for them, set repl-assume-modules yes");
    return true;
}

/* Returns true if data from before the replica asked may contain keys that it does not support. */
static bool history_needs_modules(const struct replica_link *link)
{
    return link->module_arrivals != 0 && !supports_modules(link);
}

/* Queues the next part of the log, with a PING in place of each CLUSTER SYNCSLOTS that the replica
 * has not announced. Returns true if it has made progress. */
static bool log_send(struct replica_link *link)
{
    const struct node *node = link->session->worker->node;
    struct syncslots_mask *mask = &link->mask;
    struct chain_reader *log = &link->seat->log;
    struct stream *stream = link->session->stream;
    /* The chain shows a merge's bytes before the log's end does. A replica must not get them yet,
     * because its lag and its acknowledgements are measured against that end. */
    uint64_t end = repl_log_end(node->repl_log);
    /* After end was read: the log may already continue with another history. */
    if (atomic_load_explicit(&link->seat->was_cut, memory_order_relaxed))
        return false;
    if (log->offset < end && cut_without_modules(link)) /* after end was read: module_keys.h */
        return false;
    uint64_t limit = aof_await(link->session->worker, log_hold(link), end);
    if (limit < end && limit <= log->offset)
        return false;
    if (likely_true(!atomic_load_explicit(&node->replicas->has_syncslots, memory_order_relaxed)) ||
        link->version >= VALKEY_WITH_SYNCSLOTS) {
        mask->clean_end = end;
        return send_from(link, log, limit);
    }
    if (log->offset >= mask->clean_end && log->offset < end && stream) {
        size_t masked = syncslots_mask_advance(mask, log, end, &stream->out);
        metric_add(net_repl_output_bytes, masked);
        if (masked > 0) {
            stream->ops->kick(stream);
            return true;
        }
        if (link->log_spill && log->offset >= mask->clean_end)
            spill_extend(link->log_spill);
    }
    return log->offset < mask->clean_end &&
           send_from(link, log, mask->clean_end < limit ? mask->clean_end : limit);
}

/* Everything was queued. A payload by way of a file has a length, so the stream may follow at once.
 */
static void payload_end(struct replica_link *link)
{
    struct replica_seat *seat = link->seat;
    spill_free(link->payload_spill);
    link->payload_spill = NULL;
    chain_reader_close(&seat->payload);
    seat_mail_post_control(&seat->taken);
    if (!seat->file)
        link_say(link, link->mark, REPL_ID_SIZE);
    log_notice("Synchronization with replica %s:%u succeeded", seat->card.host, seat->card.port);
    if (link->payload_only) {
        link->phase = REPLICA_PHASE_ENDED;
        session_close(link->session, true);
        return;
    }
    phase_enter(link, seat->file ? REPLICA_PHASE_ONLINE : REPLICA_PHASE_LOADING);
}

static void keyless_send(struct replica_link *link)
{
    struct stream *stream = link->session->stream;
    if (!stream)
        return;
    outbuf_splice(&stream->out, &link->keyless);
    stream->ops->kick(stream);
}

static bool payload_run(struct replica_link *link)
{
    struct replica_seat *seat = link->seat;
    /* The payload may have unsynced writes, but a replica cannot use it without its end. */
    bool ends = link->complete && aof_durable_await(link->session->worker, link->payload_log_end) ==
                                      link->payload_log_end;
    if (link->no_keys) {
        if (ends) {
            keyless_send(link);
            payload_end(link);
        }
        return ends;
    }
    uint64_t end = link->complete ? seat->payload_end - (seat->file && !ends) : UINT64_MAX;
    bool sent = send_from(link, &seat->payload, end);
    if (ends && seat->payload.offset == seat->payload_end)
        payload_end(link);
    return sent;
}

static bool supports_field_ttl(const struct replica_link *link)
{
    if (link->field_ttl || replica_link_is_tool(link))
        return true;
    /* Extended streams count as such fields in the keyspace, but Valkey and Redis 7.4 would discard
     * every transaction that contains one of their commands. */
    if (ks_has_had_extended_streams())
        return false;
    if (link->version >= VALKEY_WITH_FIELD_TTL)
        return true;
    return link->version == 0 && link->session->worker->config->repl_assume_field_ttl;
}

/* Fields of hashes that expire are there, or have gone since, but not from what it is to get. */
static bool meets_times(const struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    return ks_may_have_times(w->ks->shared) ||
           (link->phase > REPLICA_PHASE_ASKED && link->phase < REPLICA_PHASE_ENDED &&
            link->seat->log.offset < repl_log_times_end(w->node->repl_log));
}

/* Before any byte that it would not understand: such a field is there before its record is in the
 * log. */
static bool cut_ignorant(struct replica_link *link)
{
    if (cut_without_modules(link))
        return true;
    if (likely_true(supports_field_ttl(link) || !meets_times(link)))
        return false;
    if (ks_has_had_extended_streams()) {
        link_cut(link, "streams have used XADD IDMP, XCFGSET or XNACK since the node started, "
                       "which needs a replica that runs slotwire or Redis 8.8");
        return true;
    }
    link_cut(link, "the dataset has hash fields with a TTL, and the replica has not announced "
                   "support for them, as Redis 8 and Valkey 9 do. If it runs Redis 7.4, set "
                   "repl-assume-field-ttl yes");
    return true;
}

/* Disconnects a replica that has only database 0 in a cluster, if this node has more. Returns true
 * if it did. Such a replica ignores that SELECT fails and applies the following writes to database
 * 0. It is refused even while the other databases are empty, because a replica that has been in
 * sync could be elected after its disconnection. slotwire announces Valkey's version. */
static bool cut_single_database(struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    if (!w->node->cluster || w->config->cluster_databases == 1 || replica_link_is_tool(link) ||
        link->version >= VALKEY_WITH_CLUSTER_DATABASES)
        return false;
    link_cut(link, "cluster-databases is above 1, which needs a replica that runs slotwire or "
                   "Valkey 9. Other servers would apply the writes of all databases to database 0");
    return true;
}

/* Records the link's last acknowledgement in the current tenure, and wakes the lcores that wait. */
static void sync_record(struct replica_link *link, const struct cluster_view *view)
{
    const struct worker *w = link->session->worker;
    struct node *node = w->node;
    link->sync_tenure = view->sync.tenure;
    sync_acks_put(&node->cluster->sync_acks, &view->sync, link->sync);
    if (node->lcore_count == 1)
        return;
    /* Not a load: it must be ordered after the table's stores. */
    uint64_t lcores = atomic_fetch_or(&node->replicas->gate_lcores, 0) & ~(UINT64_C(1) << w->id);
    uint64_t commit;
    if (!lcores || sync_acks_commit(&node->cluster->sync_acks, &view->sync, link->sync.log_epoch,
                                    &commit) != SYNC_COMMIT_KNOWN)
        commit = UINT64_MAX;
    for (; lcores; lcores &= lcores - 1) {
        struct worker *other = node->workers[__builtin_ctzll(lcores)];
        if (atomic_load_explicit(&other->replicas->gate_awaits, memory_order_relaxed) <= commit)
            mailbox_wake(&other->mailbox);
    }
}

/* A new tenure voids the table. What a live link has acknowledged is still true, just as if it had
 * arrived late, and an idle replica would repeat it only after a second. */
static void sync_follow_tenure(struct replica_link *link)
{
    const struct cluster_view *view = cluster_view_get(link->session->worker->node->cluster);
    if (view && view->sync.tenure != link->sync_tenure)
        sync_record(link, view);
}

bool replica_links_run(struct worker *w)
{
    bool sent = false;
    for (struct replica_link *link = w->replicas->links; link; link = link->next) {
        if (link->session->flags & SESSION_CLOSING || !link->seat || cut_ignorant(link))
            continue;
        if (link->sync.incarnation != 0)
            sync_follow_tenure(link);
        if (likely_false(link->catches_up))
            replica_limits_spill(link);
        if (link->phase == REPLICA_PHASE_ONLINE)
            sent |= log_send(link);
        else if (link->phase == REPLICA_PHASE_PAYLOAD && (link->complete || !link->seat->file))
            sent |= payload_run(link);
    }
    return replica_limits_pace(w) | sent;
}

/* ---- what the control thread answers ---- */

static void mark_make(struct replica_link *link)
{
    struct rng *rng = &link->session->worker->rng;
    for (unsigned i = 0; i < REPL_ID_SIZE; i++)
        link->mark[i] = "0123456789abcdef"[rng_below(rng, 16)];
}

/* The connection is an ordinary client again. */
static void answer_without_data(struct replica_link *link)
{
    struct session *s = link->session;
    link->phase = REPLICA_PHASE_KNOWN;
    s->flags &= ~(uint32_t)SESSION_REPLICA;
    session_reply_mode_apply(s);
    link->awaits_snapshot = link->seat->answered == REPLICA_DUAL;
    if (link->awaits_snapshot)
        reply_status(&s->reply, "DUALCHANNELSYNC");
    else
        reply_error(&s->reply, link->seat->error);
    seat_mail_post_control(&link->seat->gone);
    link->seat = NULL;
    session_flush(s);
}

static void catch_up_begin(struct replica_link *link)
{
    link->catches_up = true;
    link->log_may_end = UINT64_MAX;
    link->sync_since_us = link->sync_logged_us = link->session->worker->now_us;
}

static void answer_continue(struct replica_link *link)
{
    char text[64];
    int len = link->psync2 ? snprintf(text, sizeof(text), "+CONTINUE %s\r\n", link->seat->replid)
                           : snprintf(text, sizeof(text), "+CONTINUE\r\n");
    link_say(link, text, (size_t)len);
    if (replica_link_buffers(link))
        catch_up_begin(link);
    else
        atomic_store(&replica_place(link)->loaded, true);
    phase_enter(link, REPLICA_PHASE_ONLINE);
}

static void answer_full(struct replica_link *link)
{
    struct replica_seat *seat = link->seat;
    char text[192];
    int len = 0;
    if (link->rdb_channel)
        len = snprintf(text, sizeof(text), "$ENDOFF:%llu %s %u %llu\r\n",
                       (unsigned long long)seat->from, seat->replid, seat->database,
                       (unsigned long long)seat->card.client_id);
    else if (link->psync)
        len = snprintf(text, sizeof(text), "+FULLRESYNC %s %llu\r\n", seat->replid,
                       (unsigned long long)seat->from);
    mark_make(link);
    if (link->no_keys && !seat->file)
        chain_reader_close(&seat->payload); /* the snapshot need not wait for it */
    if (!seat->file)
        len += snprintf(text + len, sizeof(text) - (size_t)len, "$EOF:%s\r\n", link->mark);
    link_say(link, text, (size_t)len);
    catch_up_begin(link);
    if (link->payload_only && seat->log.block)
        chain_reader_close(&seat->log); /* it does not go on with what is written meanwhile */
    phase_enter(link, REPLICA_PHASE_PAYLOAD);
}

static void on_answer(struct replica_link *link)
{
    if (link->seat->answered == REPLICA_REFUSED || link->seat->answered == REPLICA_DUAL)
        answer_without_data(link);
    else if (link->seat->answered == REPLICA_CONTINUE)
        answer_continue(link);
    else if (history_needs_modules(link) && !link->seat->by_slot &&
             link->seat->from < link->asked_log_end)
        link_cut(link, "the running snapshot may contain JSON documents or Bloom filters");
    else
        answer_full(link);
}

static void on_complete(struct replica_link *link)
{
    struct replica_seat *seat = link->seat;
    char text[32];
    link->complete = true;
    link->payload_log_end = repl_log_end(link->session->worker->node->repl_log);
    payload_leave(link);
    if (seat->later_log.block) {
        seat->log = seat->later_log;
        seat->later_log.block = NULL;
    }
    if (link->functions)
        functions_file(link->session->worker->node->persistence, &link->keyless);
    else if (link->no_keys)
        outbuf_append(&link->keyless, empty_payload, sizeof(empty_payload));
    if (!seat->file)
        return;
    uint64_t bytes = link->no_keys ? link->keyless.len : seat->payload_end - seat->payload.offset;
    int len = snprintf(text, sizeof(text), "$%llu\r\n", (unsigned long long)bytes);
    link_say(link, text, (size_t)len);
}

static void seat_run(struct replica_seat *seat, struct seat_mail *mail, void *worker)
{
    struct worker *w = worker;
    if (mail == &seat->released) {
        replica_seat_free(seat);
        return;
    }
    struct replica_link *link = w->replicas->links;
    while (link && link->seat != seat)
        link = link->next;
    if (!link || link->session->flags & SESSION_CLOSING)
        return; /* it has ended meanwhile */
    if (mail == &seat->answer)
        on_answer(link);
    else if (mail == &seat->complete)
        on_complete(link);
    else
        link_cut(link, "it must resynchronize");
}

/* ---- what the replica says ---- */

static void card_fill(const struct replica_link *link, struct replica_seat *seat)
{
    struct repl_replica_info *card = &seat->card;
    const struct session *s = link->session;
    char peer[STREAM_NAME_SIZE] = "";
    s->stream->ops->name_peer(s->stream, peer);
    char *port = strrchr(peer, ':'), *host = peer;
    if (port)
        *port = '\0';
    size_t len = strlen(host);
    if (len > 1 && host[0] == '[' && host[len - 1] == ']') {
        host[len - 1] = '\0';
        host++;
    }
    snprintf(card->host, sizeof(card->host), "%s", link->host[0] ? link->host : host);
    card->port = link->port;
    memcpy(seat->node_id, link->node_id, sizeof(seat->node_id));
    card->client_id = s->id;
    card->rdb_channel = link->rdb_channel;
    snprintf(seat->peer, sizeof(seat->peer), "%s", host);
}

/* The log has from there on what it would not understand: it needs all data. */
static bool log_is_strange(const struct replica_link *link, int64_t offset)
{
    const struct repl_log *log = link->session->worker->node->repl_log;
    return history_needs_modules(link) ||
           (!supports_field_ttl(link) && offset <= (int64_t)repl_log_times_end(log));
}

/* The log of a replica is not written under the slot locks, which a resync by slot relies on. */
static bool may_sync_by_slot(const struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    return link->by_slot && link->field_ttl && !link->no_keys && !replica_link_is_tool(link) &&
           w->config->repl_sync_by_slot &&
           !atomic_load_explicit(&w->node->follows, memory_order_relaxed);
}

/* Valkey aborts a FAILOVER unless its PSYNC gets one of the two older replies. */
static bool may_sync_dual(const struct replica_link *link)
{
    return link->dual_capable && link->session->worker->config->dual_channel_replication &&
           !replica_link_is_tool(link) && !link->takeover && !history_needs_modules(link);
}

void replica_link_ask(struct replica_link *link, const char *id, int64_t offset)
{
    struct session *s = link->session;
    link->payload_only |= link->rdb_channel;
    link->awaits_snapshot = false;
    link->module_arrivals = ks_module_keys(s->worker->ks->shared).arrivals;
    link->asked_log_end = repl_log_end(s->worker->node->repl_log);
    if (cut_single_database(link) || cut_ignorant(link))
        return;
    if (id[0] != '\0' && log_is_strange(link, offset))
        id = REPL_ID_NONE;
    struct replica_seat *seat;
    MUST(seat = replica_seat_new());
    CHECK(link->phase == REPLICA_PHASE_KNOWN && !link->seat);
    seat->lcore = &s->worker->mailbox;
    seat->lcore_run = seat_run;
    seat->control = s->worker->node->control;
    seat->control_run = s->worker->node->replica_seat_run;
    card_fill(link, seat);
    snprintf(seat->id, sizeof(seat->id), "%s", id);
    seat->offset = offset;
    seat->eof = link->eof;
    /* slotwire announces a Valkey version too, but needs the format that holds extended streams. */
    seat->valkey = link->version >= VALKEY_WITH_FIELD_TTL && !link->field_ttl;
    seat->by_slot = may_sync_by_slot(link);
    seat->dual = may_sync_dual(link);
    seat->rdb_client_id = link->rdb_client_id;
    seat->takeover = link->takeover;
    link->mask = (struct syncslots_mask){.passes_conf = link->field_ttl};
    link->seat = seat;
    link->phase = REPLICA_PHASE_ASKED;
    link->progress_us = s->worker->now_us;
    link->newline_due_us = s->worker->now_us + NEWLINE_US;
    subscriptions_drop(s);
    tracking_end(s);
    monitor_remove(s);
    s->flags |= SESSION_REPLICA;
    s->stream->out.may_fail = false; /* it gets references, and only a window of them */
    session_reply_mode_apply(s);
    seat_mail_post_control(&seat->ask);
}

/* True: it is more than before. */
static bool offset_grows(_Atomic(uint64_t) *at, uint64_t offset)
{
    if (offset <= atomic_load_explicit(at, memory_order_relaxed))
        return false;
    atomic_store(at, offset);
    return true;
}

/* Returns true if this acknowledgement proves that a doubted link is still in use. One that the
 * replica sent before it left the link can arrive late, so it must cover bytes that were logged
 * after the doubt. A GETACK provides them even while no client writes. */
static bool doubt_resolve(struct replica_link *link, uint64_t offset, uint64_t end)
{
    struct repl_replica *place = replica_place(link);
    if (!atomic_load(&place->doubted))
        return false;
    if (!link->is_challenged) {
        link->is_challenged = true;
        link->challenge_offset = end;
        shard_ack_request(link->session->worker->node);
        return false;
    }
    if (offset <= link->challenge_offset)
        return false;
    link->is_challenged = false;
    atomic_store(&place->doubted, false);
    return true;
}

void replica_link_ack(struct replica_link *link, uint64_t offset, uint64_t stored)
{
    struct node *node = link->session->worker->node;
    if (link->phase != REPLICA_PHASE_LOADING && link->phase != REPLICA_PHASE_ONLINE)
        return;
    struct repl_replica *place = replica_place(link);
    bool has_loaded = link->phase == REPLICA_PHASE_LOADING || replica_link_buffers(link);
    link->acked = true;
    if (has_loaded)
        phase_enter(link, REPLICA_PHASE_ONLINE);
    atomic_store_explicit(&place->ack_us, link->session->worker->now_us, memory_order_relaxed);
    /* What is not written yet it cannot have, whatever it says: WAIT would believe it. */
    uint64_t end = repl_log_end(node->repl_log);
    bool more = offset_grows(&place->ack_offset, offset < end ? offset : end);
    more |= offset_grows(&place->disk_offset, stored < end ? stored : end);
    /* Writes from before the log began are at offset 0, which the first acknowledgement confirms.
     */
    more |= !atomic_exchange(&place->loaded, true);
    more |= doubt_resolve(link, offset, end);
    if (!more)
        return;
    for (uint64_t lcores = atomic_load(&node->repl.waiting_lcores); lcores; lcores &= lcores - 1)
        mailbox_wake(&node->workers[__builtin_ctzll(lcores)]->mailbox);
}

void replica_link_ack_sync(struct replica_link *link, uint64_t offset, uint64_t incarnation)
{
    struct node *node = link->session->worker->node;
    const struct cluster_view *view = node->cluster ? cluster_view_get(node->cluster) : NULL;
    if (!view || link->phase != REPLICA_PHASE_ONLINE || link->payload_only)
        return;
    /* After a gap or restart of the log, this replica's offsets belong to another history. */
    uint64_t epoch = repl_log_epoch(node->repl_log);
    bool checked = link->sync.incarnation != 0 && link->sync.log_epoch == epoch;
    if (!checked && !replica_limits_has_log(link))
        return;
    uint64_t sent = link->seat->log.offset;
    link->sync = (struct sync_ack){incarnation, offset < sent ? offset : sent, epoch};
    sync_record(link, view);
}

/* ---- its end ---- */

void replica_link_session_ended(struct session *s)
{
    struct worker *w = s->worker;
    struct replica_link **at = &w->replicas->links, *link;
    while ((*at)->session != s)
        at = &(*at)->next;
    link = *at;
    *at = link->next;
    if (--w->replicas->link_count == 0)
        lcore_listens(w, false);
    payload_leave(link);
    if (link->seat)
        seat_mail_post_control(&link->seat->gone);
    spill_free(link->log_spill);
    spill_free(link->payload_spill);
    outbuf_clear(&link->keyless);
    free(link);
}

void replica_links_init(struct node *node)
{
    repl_log_on_append(node->repl_log, links_wake, node);
}

/* ---- from time to time ---- */

/* Before the payload's first byte a newline says that we are there. */
static void newline(struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    bool waits = link->phase == REPLICA_PHASE_ASKED ||
                 (link->phase == REPLICA_PHASE_PAYLOAD && link->seat->file && !link->complete);
    if (!waits || w->now_us < link->newline_due_us)
        return;
    link->newline_due_us = w->now_us + NEWLINE_US;
    link_say(link, "\n", 1);
}

static void idle_byte_send(struct replica_link *link)
{
    const struct worker *w = link->session->worker;
    if (link->phase != REPLICA_PHASE_ONLINE || w->now_us < link->newline_due_us ||
        !atomic_load_explicit(&link->seat->takes_idle, memory_order_relaxed) ||
        atomic_load(&replica_place(link)->ack_offset) != link->seat->log.offset)
        return;
    link->newline_due_us = w->now_us + (uint64_t)w->config->repl_ping_replica_period_s * 1000000;
    link_say(link, &(char){LINK_IDLE_BYTE}, 1);
}

static void sync_progress_log(struct replica_link *link)
{
    const double mb = 1024 * 1024;
    const struct replica_seat *seat = link->seat;
    uint64_t now_us = link->session->worker->now_us;
    bool sends = link->phase == REPLICA_PHASE_PAYLOAD;
    if ((!sends && link->phase != REPLICA_PHASE_LOADING) ||
        now_us < link->sync_logged_us + SYNC_LOG_INTERVAL_US)
        return;
    link->sync_logged_us = now_us;
    unsigned long long elapsed_s = (now_us - link->sync_since_us) / 1000000;
    char total[48] = "";
    if (link->complete)
        snprintf(total, sizeof(total), " of %.1f", (double)seat->payload_end / mb);
    if (sends)
        log_notice("Sending the snapshot to replica %s:%u: %.1f%s MB in %llu s", seat->card.host,
                   seat->card.port, (double)seat->payload.offset / mb, total, elapsed_s);
    else
        log_notice("Waiting for replica %s:%u to load the snapshot, after %llu s", seat->card.host,
                   seat->card.port, elapsed_s);
}

void replica_links_cron(struct worker *w)
{
    for (struct replica_link *link = w->replicas->links; link; link = link->next) {
        if (link->awaits_snapshot) /* exempt from `timeout` */
            link->session->last_active_us = w->now_us & SESSION_TIME_MASK;
        if (!link->seat || link->session->flags & SESSION_CLOSING)
            continue;
        newline(link);
        idle_byte_send(link);
        sync_progress_log(link);
        const char *why = replica_limits_broken(link);
        if (why)
            link_cut(link, why);
    }
}
