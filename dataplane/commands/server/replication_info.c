/* ROLE and INFO replication. */
#include "cluster_view.h"
#include "families.h"
#include "gate.h"
#include "info.h"
#include "repl_log.h"
#include "scrub.h"

/* Of a replica of ours, copied from its place; false: the place is free. */
struct replica_seen {
    const struct repl_replica_info *card;
    enum repl_replica_state state;
    unsigned long long offset;
    int64_t lag_s;
};

static bool replica_see(const struct worker *w, unsigned place, struct replica_seen *out)
{
    struct repl_replica *r = &w->node->repl.replicas[place];
    out->card = atomic_load_explicit(&r->card, memory_order_acquire);
    out->state = atomic_load_explicit(&r->state, memory_order_acquire);
    out->offset = atomic_load_explicit(&r->ack_offset, memory_order_relaxed);
    uint64_t heard_us = atomic_load_explicit(&r->ack_us, memory_order_relaxed);
    out->lag_s = w->now_us > heard_us ? (int64_t)((w->now_us - heard_us) / 1000000) : 0;
    return out->card != NULL;
}

static uint32_t places(const struct worker *w)
{
    return atomic_load_explicit(&w->node->repl.places, memory_order_acquire);
}

/* ---- ROLE ---- */

static void role_primary(struct call *c)
{
    struct reply_deferred deferred;
    uint64_t count = 0;
    struct replica_seen seen;
    reply_array(c->reply, 3);
    reply_bulk_str(c->reply, "master");
    reply_i64(c->reply, (int64_t)repl_log_end(c->worker->node->repl_log));
    reply_defer_begin(c->reply, &deferred);
    for (unsigned i = 0; i < places(c->worker); i++) {
        if (!replica_see(c->worker, i, &seen) || seen.state != REPL_REPLICA_ONLINE)
            continue;
        count++;
        reply_array(c->reply, 3);
        reply_bulk_str(c->reply, seen.card->host);
        reply_bulk_i64(c->reply, seen.card->port);
        reply_bulk_i64(c->reply, (int64_t)seen.offset);
    }
    reply_defer_end(c->reply, &deferred, '*', count);
}

static void role_replica(struct call *c, const struct repl_view *view)
{
    reply_array(c->reply, 5);
    reply_bulk_str(c->reply, "slave");
    reply_bulk_str(c->reply, view->primary_host);
    reply_i64(c->reply, view->primary_port);
    reply_bulk_str(c->reply, repl_link_state_name(view->link));
    bool up = view->link == REPL_LINK_CONNECTED;
    reply_i64(c->reply, up ? (int64_t)repl_log_end(c->worker->node->repl_log) : -1);
}

void cmd_role(struct call *c)
{
    const struct repl_view *view = repl_view_get(&c->worker->node->repl);
    if (view && view->role == REPL_ROLE_REPLICA)
        role_replica(c, view);
    else
        role_primary(c);
}

/* ---- INFO ---- */

static long long seconds_since(const struct worker *w, uint64_t then_us)
{
    return w->now_us > then_us ? (long long)((w->now_us - then_us) / 1000000) : 0;
}

static void info_of_payload(const struct worker *w, struct text *t, uint64_t heard_us)
{
    const struct repl_incoming *in = &w->node->repl.incoming;
    uint64_t size = atomic_load_explicit(&in->size, memory_order_relaxed);
    uint64_t bytes = atomic_load_explicit(&in->bytes, memory_order_relaxed);
    text_printf(t,
                "master_sync_total_bytes:%llu\r\n"
                "master_sync_read_bytes:%llu\r\n"
                "master_sync_left_bytes:%lld\r\n"
                "master_sync_perc:%.2f\r\n"
                "master_sync_last_io_seconds_ago:%lld\r\n",
                (unsigned long long)size, (unsigned long long)bytes, (long long)(size - bytes),
                size > 0 ? 100.0 * (double)bytes / (double)size : 0.0, seconds_since(w, heard_us));
}

static void info_of_buffer(const struct worker *w, struct text *t)
{
    const struct repl_incoming *in = &w->node->repl.incoming;
    unsigned long long size = atomic_load_explicit(&in->buffered, memory_order_relaxed);
    unsigned long long peak = atomic_load_explicit(&in->buffered_peak, memory_order_relaxed);
    text_printf(t, "replicas_repl_buffer_size:%llu\r\nreplicas_repl_buffer_peak:%llu\r\n", size,
                peak);
}

static void info_of_replica(const struct worker *w, struct text *t, const struct repl_view *view)
{
    unsigned long long offset = view->synced ? repl_log_end(w->node->repl_log) : 1;
    uint64_t heard_us =
        atomic_load_explicit(&w->node->repl.incoming.heard_us, memory_order_relaxed);
    bool up = view->link == REPL_LINK_CONNECTED;
    text_printf(t,
                "master_host:%s\r\n"
                "master_port:%u\r\n"
                "master_link_status:%s\r\n"
                "master_last_io_seconds_ago:%lld\r\n"
                "master_sync_in_progress:%d\r\n"
                "slave_read_repl_offset:%llu\r\n"
                "slave_repl_offset:%llu\r\n",
                view->primary_host, view->primary_port, up ? "up" : "down",
                up ? seconds_since(w, heard_us) : -1, view->link == REPL_LINK_SYNC, offset, offset);
    info_of_buffer(w, t);
    if (view->link == REPL_LINK_SYNC)
        info_of_payload(w, t, heard_us);
    if (view->link != REPL_LINK_CONNECTED && view->link_down_since_us > 0)
        text_printf(t, "master_link_down_since_seconds:%lld\r\n",
                    seconds_since(w, view->link_down_since_us));
    text_printf(t,
                "slave_priority:%lld\r\n"
                "slave_read_only:%d\r\n"
                "replica_announced:%d\r\n",
                (long long)w->config->replica_priority, w->config->replica_read_only,
                w->config->replica_announced);
}

/* Other replicas have no type, so that their lines are those of Redis. */
static const char *channel_type(const struct replica_seen *seen)
{
    if (seen->card->rdb_channel)
        return ",type=rdb-channel";
    return seen->state == REPL_REPLICA_BUFFERS ? ",type=main-channel" : "";
}

/* Prints the lines of the RDB channels, or those of the other connections. */
static void replica_lines(const struct worker *w, struct text *t, bool rdb_channels, unsigned *line)
{
    struct replica_seen seen;
    for (unsigned i = 0; i < places(w); i++) {
        if (!replica_see(w, i, &seen) || seen.card->rdb_channel != rdb_channels)
            continue;
        text_printf(t, "slave%u:ip=%s,port=%u,state=%s,offset=%llu,lag=%lld%s\r\n", (*line)++,
                    seen.card->host, seen.card->port, repl_replica_state_name(seen.state),
                    seen.offset, seen.state == REPL_REPLICA_ONLINE ? (long long)seen.lag_s : 0,
                    channel_type(&seen));
    }
}

/* A replica counts once during a dual-channel sync, or its end would look like a lost replica. */
static void info_replicas(const struct worker *w, struct text *t)
{
    struct replica_seen seen;
    unsigned count = 0, line = 0;
    for (unsigned i = 0; i < places(w); i++)
        count += replica_see(w, i, &seen) && !seen.card->rdb_channel;
    text_printf(t, "connected_slaves:%u\r\n", count);
    if (w->config->min_replicas_to_write > 0 && w->config->min_replicas_max_lag_s > 0)
        text_printf(t, "min_slaves_good_slaves:%u\r\n",
                    atomic_load_explicit(&w->node->repl.good_replicas, memory_order_relaxed));
    replica_lines(w, t, false, &line);
    replica_lines(w, t, true, &line);
    text_printf(t, "replicas_waiting_psync:%u\r\n",
                atomic_load_explicit(&w->node->repl.waiting_psync, memory_order_relaxed));
}

bool repl_log_has_history(struct node *node)
{
    const struct repl_view *view = repl_view_get(&node->repl);
    bool copies = view && view->role == REPL_ROLE_REPLICA && view->synced;
    return copies || repl_log_on(node->repl_log);
}

static void info_history(const struct worker *w, struct text *t, const struct repl_view *view)
{
    const struct repl_log *log = w->node->repl_log;
    unsigned long long start = repl_log_start(log), end = repl_log_end(log);
    bool on = repl_log_has_history(w->node);
    text_printf(t,
                "master_failover_state:%s\r\n"
                "master_replid:%s\r\n"
                "master_replid2:%s\r\n"
                "master_repl_offset:%llu\r\n"
                "second_repl_offset:%lld\r\n"
                "repl_backlog_active:%d\r\n"
                "repl_backlog_size:%llu\r\n"
                "repl_backlog_first_byte_offset:%llu\r\n"
                "repl_backlog_histlen:%llu\r\n",
                repl_failover_state_name(view ? view->failover : REPL_FAILOVER_NONE),
                view ? view->replid : w->node->run_id, view ? view->replid2 : REPL_ID_NONE, end,
                view ? (long long)view->second_offset : -1LL, on,
                (unsigned long long)w->config->repl_backlog_bytes, on ? start + 1 : 0ULL,
                on ? end - start : 0ULL);
}

static void info_gate(const struct worker *w, struct text *t)
{
    struct gate_status status = gate_status_get(w->node);
    text_printf(t,
                "sync_commit_offset:%llu\r\n"
                "sync_held_clients:%llu\r\n"
                "sync_held_bytes:%llu\r\n",
                (unsigned long long)status.commit_offset, (unsigned long long)status.held_clients,
                (unsigned long long)status.held_bytes);
}

static void info_in_sync_set(const struct worker *w, struct text *t)
{
    struct cluster_shared *cluster = w->node->cluster;
    const char *fields =
        cluster ? atomic_load_explicit(&cluster->sync_info, memory_order_acquire) : NULL;
    if (fields)
        text_printf(t, "%s", fields);
}

void info_replication(const struct worker *w, struct text *t)
{
    const struct repl_view *view = repl_view_get(&w->node->repl);
    bool replica = view && view->role == REPL_ROLE_REPLICA;
    text_printf(t, "role:%s\r\n", replica ? "slave" : "master");
    if (replica)
        info_of_replica(w, t, view);
    info_replicas(w, t);
    info_history(w, t, view);
    if (w->node->cluster || config_aof_hold() != AOF_HOLD_NONE)
        info_gate(w, t);
    info_in_sync_set(w, t);
    scrub_info(w, t);
}
