/* The way to our primary: the handshake over a link of the control thread, then the link's life on
 * its lcore. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "discarded_file.h"
#include "links.h"
#include "kernel_socket.h"
#include "log.h"
#include "metrics.h"
#include "name_lookup.h"
#include "networks.h"
#include "replication_private.h"
#include "reserve.h"
#include "sync_gate.h"

#define LOOKUPS_MAX 32 /* more than MIGRATE may have */

/* ---- what others see ---- */

/* A full resync can still replace the data after its link has ended. Snapshots rely on
 * REPL_LINK_SYNC to know that the view's replication ID may not be that of the data. */
static enum repl_link_state link_state(const struct repl_shell *s)
{
    enum repl_link_state link = replica_link_state(s->following.step);
    if (s->sync.resyncs)
        return REPL_LINK_SYNC;
    return s->view.role == REPL_ROLE_REPLICA && link == REPL_LINK_NONE ? REPL_LINK_CONNECT : link;
}

static void show(struct repl_shell *s, uint64_t now_us)
{
    struct repl_following *f = &s->following;
    enum repl_link_state link = link_state(s);
    bool up = link == REPL_LINK_CONNECTED;
    if (!up)
        lag_probe_close(&s->probe);
    if (s->view.link == link && s->view.synced == f->known && s->view.copied == f->copied)
        return;
    if (up) /* the next round runs immediately, and probes the lag */
        s->view.link_down_since_us = s->round_due_us = 0;
    else if (s->view.link_down_since_us == 0)
        s->view.link_down_since_us = now_us;
    s->view.link = link;
    s->view.synced = f->known;
    s->view.copied = f->copied;
    repl_shell_publish(s);
}

/* ---- the link on its lcore ---- */

static void link_end(struct repl_following *f)
{
    if (f->link == NULL || f->link->end_asked)
        return;
    f->link->end_asked = true;
    mail_post(f->link->lcore, &f->link->end);
}

static struct repl_shell *shell_of(const struct primary_link *link)
{
    return link->control_state;
}

static void on_synced(struct mail *mail, void *control)
{
    struct primary_link *link = container_from(mail, struct primary_link, synced);
    struct repl_shell *s = shell_of(link);
    struct replica_event event = {.kind = REPLICA_EVENT_SYNCED};
    /* Our own replicas have other data now, under another name. */
    repl_ids_adopt(&s->ids, link->replid);
    repl_history_adopt(s, &link->history);
    s->following.discarded_file[0] = '\0';
    s->following.known = true;
    if (s->following.settled) /* else another one is wanted by now */
        s->following.copied = true;
    link->emptied = s->sync.resyncs = false;
    repl_history_changed(s);
    if (link->end_asked)
        return;
    log_notice("Full resync complete: applying the replication stream from offset %llu",
               (unsigned long long)link->offset);
    repl_replica_step(s, &event);
}

static void damage_report(struct repl_shell *s)
{
    if (!s->sync.resyncs && s->sync.damaged && s->sync.damaged(s->sync.damaged_arg))
        s->following.known = false;
}

static void on_gone(struct mail *mail, void *control)
{
    struct primary_link *link = container_from(mail, struct primary_link, gone);
    struct repl_shell *s = shell_of(link);
    struct replica_event event = {.kind = link->stuck ? REPLICA_EVENT_STUCK : REPLICA_EVENT_DOWN,
                                  .why = link->why,
                                  .lost = link->lost};
    bool asked = link->end_asked;
    /* Files would say, too, that the stream goes on from here. */
    if (link->spoilt || (link->stuck && link->lost))
        s->following.known = false;
    if (link->lost)
        damage_report(s);
    link_end(&s->following);
    if (link->lost && (asked || s->stopped))
        log_warning(PRIMARY_LATE_FAILURE, link->why);
    if (asked)
        return;
    repl_replica_step(s, &event);
    if (replica_is_stuck(s->following.step))
        metric_inc(replication_alarms);
}

static void late_damage_report(struct repl_shell *s)
{
    s->following.known = false;
    damage_report(s);
}

void repl_shell_halted(struct repl_shell *s)
{
    const struct primary_link *link = s->following.link;
    if (link != NULL && s->following.known && (link->spoilt || link->spoilt_late))
        late_damage_report(s);
}

static void on_released(struct mail *mail, void *control)
{
    struct primary_link *link = container_from(mail, struct primary_link, released);
    struct repl_shell *s = shell_of(link);
    if (link->spoilt_late)
        late_damage_report(s);
    s->following.link = NULL;
    s->sync.resyncs = false;
    if (link->emptied) {
        s->following.known = s->following.copied = s->following.restored = false;
        s->following.former = (struct repl_former){0};
        s->following.discarded_file[0] = '\0';
        repl_history_clear(s);
    }
    free(link);
    if (s->stopped)
        return;
    repl_replica_empty(s);
    show(s, clock_now_us());
    repl_replica_settle(s);
}

/* ---- the handshake ---- */

static struct replica_history history_of(const struct repl_shell *s)
{
    struct replica_history h = {.known = s->following.known};
    h.json_rules = s->host.json_rules(s->host.arg, &h.json_version);
    h.next_offset = s->host.log(s->host.arg).end + 1;
    memcpy(h.replid, repl_ids_name(&s->ids, (int64_t)h.next_offset), sizeof(h.replid));
    return h;
}

static void on_connected(struct stream *stream)
{
    struct repl_shell *s = stream->user;
    struct replica_event event = {.kind = REPLICA_EVENT_UP};
    if (stream == s->following.stream)
        s->following.way--; /* it was a good one */
    repl_replica_step(s, &event);
}

static bool is_read(const struct repl_following *f, const struct stream *stream)
{
    return stream == f->stream || (stream == f->rdb && replica_reads_rdb(f->step));
}

static void on_readable(struct stream *stream)
{
    struct repl_shell *s = stream->user;
    struct slice piece;
    while (is_read(&s->following, stream) && (piece = stream->ops->peek(stream)).len > 0) {
        const struct replica_history history = history_of(s);
        struct replica_event event = {.kind = REPLICA_EVENT_BYTES,
                                      .bytes = piece,
                                      .rdb = stream == s->following.rdb,
                                      .history = &history};
        repl_replica_step(s, &event);
    }
}

static void on_drained(struct stream *stream)
{
}

static void on_eof(struct stream *stream)
{
    struct repl_shell *s = stream->user;
    struct replica_event event = {.kind = REPLICA_EVENT_DOWN, .why = "closed by the primary"};
    repl_link_close(&s->following);
    repl_replica_step(s, &event);
}

static void on_ended(struct stream *stream, enum stream_end why)
{
    static const char *const words[] = {
        [STREAM_END_CLOSED] = "closed by the primary",
        [STREAM_END_RESET] = "reset by the primary",
        [STREAM_END_DIED] = "the primary's process has died",
        [STREAM_END_TIMEOUT] = "Connection timed out",
        [STREAM_END_REFUSED] = "Connection refused",
        [STREAM_END_ABORTED] = "connection aborted",
        [STREAM_END_UNREACHABLE] = "No route to host",
    };
    struct repl_shell *s = stream->user;
    struct replica_event event = {.kind = REPLICA_EVENT_DOWN, .why = words[why]};
    if (stream == s->following.rdb)
        s->following.rdb = NULL;
    else
        s->following.stream = NULL;
    repl_link_close(&s->following);
    if (!s->stopped)
        repl_replica_step(s, &event);
}

static const struct stream_user_ops stream_user_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

/* The last lcore: the first has the node's odd jobs. */
static unsigned link_lcore(const struct repl_following *f)
{
    return links_lcore_count(f->links) - 1;
}

static void channel_open(struct repl_shell *s, struct stream **channel)
{
    *channel = link_open(s->following.links, &s->following.target, &stream_user_ops, s);
    if (*channel != NULL)
        return;
    /* Without this event the next attempt would wait for repl-timeout. */
    struct replica_event event = {.kind = REPLICA_EVENT_DOWN,
                                  .why = "out of memory, or too many control connections"};
    repl_link_close(&s->following);
    repl_replica_step(s, &event);
}

static void link_open_to(struct repl_shell *s, const uint8_t address[LINK_ADDRESS_SIZE],
                         uint32_t scope)
{
    struct repl_following *f = &s->following;
    struct link_target to = {.lcore = link_lcore(f),
                             .port = f->port,
                             .timeout_us = (uint64_t)config_get()->repl_timeout_s * 1000000,
                             .tls = config_get()->tls_replication,
                             .traffic = TRAFFIC_REPLICATION};
    char text[LINK_ADDRESS_TEXT_SIZE];
    memcpy(to.address, address, sizeof(to.address));
    if (config_get()->kernel_sockets)
        kernel_socket_scope_put(to.address, scope);
    link_address_print(address, text);
    const char *network = config_get()->replication_network;
    bool named = strcmp(text, f->host) != 0;
    log_notice("Connecting to the primary %s:%u%s%s%s%s", f->host, f->port, named ? " at " : "",
               named ? text : "", network[0] != '\0' ? " in replication-network " : "", network);
    f->way++;
    f->target = to;
    channel_open(s, &f->stream);
}

static void lookup_failed(struct repl_shell *s, const char *reason)
{
    char why[REPL_HOST_SIZE + 128];
    struct replica_event event = {.kind = REPLICA_EVENT_DOWN, .why = why};
    snprintf(why, sizeof(why), "cannot resolve %s: %s", s->following.host, reason);
    repl_replica_step(s, &event);
}

/* A name is looked up each time: its address may be another one by now. */
static void link_open_now(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    const struct config *c = config_get();
    uint8_t address[LINK_ADDRESS_SIZE];
    if (links_lcore_count(f->links) == 0)
        return;
    if (link_address_parse(f->host, address)) {
        link_open_to(s, address, 0);
        return;
    }
    f->lookup =
        name_lookup_begin(slice_str(f->host), networks_family(c, TRAFFIC_REPLICATION), LOOKUPS_MAX);
    if (f->lookup == NULL)
        lookup_failed(s, "cannot start the lookup (invalid name, too many pending lookups, or out "
                         "of memory or threads)");
}

void repl_link_round(struct repl_shell *s)
{
    struct repl_following *f = &s->following;
    const struct name_answer *answer = f->lookup != NULL ? name_lookup_answer(f->lookup) : NULL;
    if (answer == NULL)
        return;
    struct name_lookup *lookup = f->lookup;
    f->lookup = NULL;
    if (answer->count > 0)
        link_open_to(s, answer->addresses[f->way % answer->count],
                     answer->scopes[f->way % answer->count]);
    else
        lookup_failed(s, answer->why);
    name_lookup_end(lookup);
}

/* ---- actions ---- */

void repl_link_close(struct repl_following *f)
{
    struct stream *stream = f->stream, *rdb = f->rdb;
    f->stream = f->rdb = NULL;
    if (stream != NULL)
        stream->ops->abort(stream);
    if (rdb != NULL)
        rdb->ops->abort(rdb);
    name_lookup_end(f->lookup);
    f->lookup = NULL;
}

/* A stream that has another name now: our replicas must hear of it. */
static void name_follow(struct repl_shell *s, const struct replica_actions *a)
{
    if (strcmp(s->ids.replid, a->replid) == 0)
        return;
    log_notice("The primary's replication id has changed to %s", a->replid);
    repl_ids_follow(&s->ids, a->replid, a->offset);
    repl_history_changed(s);
}

static void hand_over_fail(struct repl_shell *s, const char *why)
{
    struct replica_event event = {.kind = REPLICA_EVENT_DOWN, .why = why};
    repl_link_close(&s->following);
    repl_replica_step(s, &event);
}

static void channels_hand_over(struct repl_shell *s, struct primary_link *link)
{
    struct repl_following *f = &s->following;
    if (link->dual)
        CHECK(link_hand_over(f->rdb, s->host.take_rdb_channel, link));
    CHECK(link_hand_over(f->stream, link->dual ? s->host.take_main_channel : s->host.take, link));
    f->stream = f->rdb = nullptr;
    f->link = link;
}

/* is_trusted: the shard's record has chosen the primary. */
static void guard_prepare(struct repl_shell *s, struct primary_link *link, bool is_trusted)
{
    struct repl_following *f = &s->following;
    const struct config *c = config_get();
    link->history = repl_history_now(s);
    bool is_unordered = (f->copied || f->restored) && !is_trusted;
    if (c->empty_primary_restart == EMPTY_PRIMARY_SERVE) {
        link->tolerates_loss = is_unordered;
        return;
    }
    link->cautious = is_unordered;
    link->is_synchronous = is_trusted && c->sync_replication != SYNC_MODE_NO;
    if (!c->appendonly && c->save[0] == '\0')
        return;
    if (f->discarded_file[0] == '\0') /* a repeated attempt must not displace older files */
        discarded_file_name(f->discarded_file);
    memcpy(link->discarded_file, f->discarded_file, sizeof(link->discarded_file));
}

static void hand_over(struct repl_shell *s, const struct replica_actions *a)
{
    struct repl_following *f = &s->following;
    bool asks = a->transfer == REPLICA_TRANSFER_FULL && s->sync.ask != NULL;
    enum repl_resync resync = asks ? s->sync.ask(s->sync.arg) : REPL_RESYNC_ALLOWED;
    if (resync == REPL_RESYNC_DENIED) {
        hand_over_fail(s, "the full resync is postponed until the primary confirms that this node "
                          "is not in the in-sync set");
        return;
    }
    // NOLINTNEXTLINE(*NullDereference): a transfer begins only on a connected stream
    if (f->stream->out.len > 0 || (a->dual && f->rdb->out.len > 0)) {
        hand_over_fail(s, "the primary replied before the handshake was completely sent");
        return;
    }
    struct primary_link *link = must_calloc(1, sizeof(*link));
    CHECK(f->link == NULL);
    link->synced.run = on_synced;
    link->gone.run = on_gone;
    link->released.run = on_released;
    link->control = f->control;
    link->lcore = links_lcore(f->links, link_lcore(f));
    link->control_state = s;
    link->full = a->transfer == REPLICA_TRANSFER_FULL;
    if (link->full)
        guard_prepare(s, link, resync == REPL_RESYNC_TRUSTED);
    link->direct = a->direct;
    link->dual = a->dual;
    link->module = a->module;
    link->json_version = a->json_version;
    link->offset = a->offset;
    memcpy(link->replid, a->replid, sizeof(link->replid));
    s->sync.resyncs = link->full;
    if (!link->full) {
        f->copied = true;
        name_follow(s, a);
    }
    show(s, clock_now_us());
    /* This comes last, because the lcore may change the data immediately. */
    channels_hand_over(s, link);
}

static void act(struct repl_shell *s, const struct replica_event *event,
                const struct replica_actions *a)
{
    struct repl_following *f = &s->following;
    struct stream *source = event->rdb ? f->rdb : f->stream;
    if (a->text[0] != '\0')
        log_line(a->warning ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, "%s", a->text);
    if (a->used > 0 && source != NULL)
        source->ops->consume(source, a->used);
    if (a->close) {
        repl_link_close(f);
        link_end(f);
    }
    f->opens |= a->open;
    if (a->open_rdb)
        channel_open(s, &f->rdb);
    struct stream *sink = a->send_rdb ? f->rdb : f->stream;
    if (a->send.len > 0 && sink != NULL)
        (void)link_send(sink, a->send.data, a->send.len);
    if (a->transfer != REPLICA_TRANSFER_NONE)
        hand_over(s, a);
}

static bool loads_directly(const struct repl_shell *s)
{
    return config_get()->repl_diskless_load == REPL_LOAD_SWAPDB ||
           s->host.key_count(s->host.arg) == 0;
}

void repl_replica_step(struct repl_shell *s, struct replica_event *event)
{
    struct repl_following *f = &s->following;
    struct replica_actions actions;
    const struct config *c = config_get();
    if (s->stopped)
        return;
    const int64_t port = c->tls_replication && c->tls_port > 0 ? c->tls_port : c->port;
    const struct replica_settings settings = {
        .user = slice_str(c->masteruser),
        .password = c->masterauth,
        .announce_ip = slice_str(c->replica_announce_ip),
        .node_id = slice_str(s->node_id),
        .primary_id = s->primary_id[0] != '\0' ? s->primary_id : NULL,
        .replica_id = s->node_id[0] == '\0' ? s->replica_id : nullptr,
        .port = (uint16_t)(c->replica_announce_port > 0 ? c->replica_announce_port : port),
        .timeout_us = (uint64_t)c->repl_timeout_s * 1000000,
        .failover = s->failover.state == REPL_FAILOVER_IN_PROGRESS,
        .loads_directly = event->kind == REPLICA_EVENT_BYTES && loads_directly(s),
        .dual_channel = c->dual_channel_replication,
    };
    if (event->now_us == 0)
        event->now_us = clock_now_us();
    event->settings = &settings;
    replica_step(f->step, event, &actions);
    act(s, event, &actions);
    if (f->opens && f->link == NULL && f->stream == NULL && !s->sync.held) {
        f->opens = false;
        link_open_now(s);
    }
    show(s, event->now_us);
    repl_failover_answered(s, &actions);
    event->settings = NULL;
}
