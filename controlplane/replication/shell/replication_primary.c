/* The shell's part with our replicas: their seats, and what the primary's step function wants done
 * with them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "clock.h"
#include "config.h"
#include "heartbeats.h"
#include "log.h"
#include "replica_is_good.h"
#include "replication_private.h"
#include "reserve.h"

/* ---- carrying actions out ---- */

static void answer(struct repl_shell *s, struct replica_seat *seat, enum replica_answer answered)
{
    seat->answered = answered;
    memcpy(seat->replid, s->ids.replid, sizeof(seat->replid));
    if (answered == REPLICA_CONTINUE || answered == REPLICA_FULL)
        repl_ids_tell(&s->ids);
    seat_mail_post_lcore(&seat->answer);
}

static void cut(struct replica_seat *seat)
{
    if (!atomic_exchange_explicit(&seat->was_cut, true, memory_order_relaxed))
        seat_mail_post_lcore(&seat->cut);
}

static void act_continue(struct repl_shell *s, struct replica_seat *seat,
                         const struct primary_action *a)
{
    if (!dual_syncs_claim_log(&s->dual, seat) &&
        !s->host.log_open(s->host.arg, &seat->log, a->offset)) {
        cut(seat); /* it has just been trimmed */
        return;
    }
    seat->from = a->offset;
    log_notice("Partial resynchronization request from %s:%u accepted. Sending the stream from "
               "offset %llu.",
               seat->card.host, seat->card.port, (unsigned long long)a->offset + 1);
    answer(s, seat, REPLICA_CONTINUE);
}

/* The log's reader is of the cut's own moment, so that it holds what follows, however fast that
 * comes. */
static void act_full(struct repl_shell *s, struct replica_seat *seat,
                     const struct primary_action *a)
{
    const struct snapshot_news *news = s->news;
    bool at_cut = news != NULL && news->stage == SNAPSHOT_CUT;
    if (at_cut) {
        if (news->log.block != NULL)
            chain_reader_copy(&seat->log, &news->log);
    } else if (!s->host.log_open(s->host.arg, &seat->log, a->offset)) {
        cut(seat);
        return;
    }
    if (at_cut && !a->file)
        chain_reader_copy(&seat->payload, &news->payload);
    seat->from = a->offset;
    seat->file = a->file;
    seat->database = s->snapshot_database;
    if (seat->card.rdb_channel)
        dual_syncs_keep_log(&s->dual, seat, clock_now_us());
    log_notice("Starting a full resync of replica %s:%u at offset %llu.", seat->card.host,
               seat->card.port, (unsigned long long)a->offset);
    answer(s, seat, REPLICA_FULL);
}

static void act_dual(struct repl_shell *s, struct replica_seat *seat)
{
    dual_syncs_offer(&s->dual, seat);
    log_notice("Replica %s:%u needs a full resync, and will open a second connection for it.",
               seat->card.host, seat->card.port);
    answer(s, seat, REPLICA_DUAL);
}

static void act_complete(struct repl_shell *s, struct replica_seat *seat)
{
    if (seat->file)
        chain_reader_copy(&seat->payload, &s->news->payload);
    if (s->news->log.block != NULL)
        chain_reader_copy(&seat->later_log, &s->news->log);
    seat->payload_end = s->news->payload_end;
    seat_mail_post_lcore(&seat->complete);
}

static void act_snapshot(struct repl_shell *s, const struct primary_action *a)
{
    repl_shell_publish(s);
    if (a->format == PRIMARY_BY_SLOT) {
        log_notice("Starting a resync by slot for replicas.");
        s->host.resync_by_slot(s->host.arg, s->ids.replid);
        return;
    }
    bool valkey = a->format == PRIMARY_RDB_VALKEY;
    log_notice("Starting a snapshot for replicas, %s%s.", a->file ? "disk-based" : "diskless",
               valkey ? ", in Valkey's format" : "");
    s->host.snapshot(s->host.arg, s->ids.replid, a->file, valkey);
}

static void act_log_off(struct repl_shell *s)
{
    repl_shell_publish(s);
    log_notice("Replication backlog freed after %lld seconds without connected replicas.",
               (long long)config_get()->repl_backlog_ttl_s);
    s->host.log_off(s->host.arg);
}

static void act(struct repl_shell *s, const struct primary_action *a)
{
    struct replica_seat *seat = a->place < REPL_REPLICAS_MAX ? s->seats[a->place] : NULL;
    switch (a->kind) {
    case PRIMARY_CONTINUE:
        act_continue(s, seat, a);
        break;
    case PRIMARY_FULL:
        act_full(s, seat, a);
        break;
    case PRIMARY_DUAL:
        act_dual(s, seat);
        break;
    case PRIMARY_SNAPSHOT:
        act_snapshot(s, a);
        break;
    case PRIMARY_COMPLETE:
        act_complete(s, seat);
        break;
    case PRIMARY_DROP:
        cut(seat);
        break;
    case PRIMARY_LOG_OFF:
        act_log_off(s);
        break;
    }
}

static void follow_config(struct repl_shell *s)
{
    const struct config *c = config_get();
    bool keeps_log = s->view.role == REPL_ROLE_REPLICA || s->sync.keeps_log;
    s->primary.config = (struct primary_config){
        .diskless = c->repl_diskless_sync,
        .delay_s = (uint32_t)c->repl_diskless_sync_delay_s,
        .replicas_max = (uint32_t)c->repl_diskless_sync_max_replicas,
        /* A replica's log is its own way back, too. */
        .backlog_ttl_s = keeps_log ? 0 : (uint32_t)c->repl_backlog_ttl_s,
    };
}

static void statistics_show(struct repl_shell *s)
{
    struct repl_shared *shared = s->host.shared;
    atomic_store_explicit(&shared->waiting_psync, s->dual.kept_count, memory_order_relaxed);
    atomic_store_explicit(&shared->sync_full, s->primary.sync_full, memory_order_relaxed);
    atomic_store_explicit(&shared->sync_partial_ok, s->primary.sync_partial_ok,
                          memory_order_relaxed);
    atomic_store_explicit(&shared->sync_partial_err, s->primary.sync_partial_err,
                          memory_order_relaxed);
    atomic_store_explicit(&shared->sync_other_history, s->primary.sync_other_history,
                          memory_order_relaxed);
    atomic_store_explicit(&shared->sync_behind_backlog, s->primary.sync_behind_backlog,
                          memory_order_relaxed);
}

void repl_shell_reset_statistics(struct repl_shell *s)
{
    struct primary *p = &s->primary;
    p->sync_full = p->sync_partial_ok = p->sync_partial_err = 0;
    p->sync_other_history = p->sync_behind_backlog = 0;
    statistics_show(s);
}

static void step(struct repl_shell *s, struct primary_event *event)
{
    follow_config(s);
    event->now_us = clock_now_us();
    event->log = s->host.log(s->host.arg);
    primary_step(&s->primary, event, &s->actions);
    for (unsigned i = 0; i < s->actions.count; i++)
        act(s, &s->actions.list[i]);
    statistics_show(s);
}

/* ---- replicas ---- */

static void refuse(struct repl_shell *s, struct replica_seat *seat, const char *text)
{
    seat->place = REPL_PLACE_NONE;
    snprintf(seat->error, sizeof(seat->error), "%s", text);
    answer(s, seat, REPLICA_REFUSED);
}

static void places_tell(struct repl_shell *s)
{
    uint32_t places = REPL_REPLICAS_MAX;
    while (places > 0 && s->seats[places - 1] == NULL)
        places--;
    atomic_store_explicit(&s->host.shared->places, places, memory_order_release);
}

/* A replica keeps its ID when its address changes, and a cluster node also when it restarts. */
static bool may_be_same_replica(const struct replica_seat *a, const struct replica_seat *b)
{
    if (a->node_id[0] != '\0' && strcmp(a->node_id, b->node_id) == 0)
        return true;
    return a->card.port != 0 && a->card.port == b->card.port &&
           strcmp(a->card.host, b->card.host) == 0;
}

/* Older links that may be the new replica's do not count as copies until they prove to be in use.
 * They are not closed, because NAT can give different replicas the same address. */
static void older_links_doubt(struct repl_shell *s, const struct replica_seat *seat)
{
    for (uint32_t place = 0; place < REPL_REPLICAS_MAX; place++) {
        if (s->seats[place] != nullptr && may_be_same_replica(seat, s->seats[place]) &&
            !atomic_exchange(&s->host.shared->replicas[place].doubted, true))
            s->arrivals[place].doubted_by = s->arrivals[seat->place].number;
    }
}

/* Returns true if the link counted just before the link with that number arrived. */
static bool counted_before(const struct repl_shell *s, uint32_t place, uint64_t number)
{
    return s->seats[place] != nullptr && s->arrivals[place].number < number &&
           (!atomic_load(&s->host.shared->replicas[place].doubted) ||
            s->arrivals[place].doubted_by >= number);
}

/* Links that once counted together are different replicas, so they count without the newer ones.
 * Behind NAT or a proxy, each arrival would otherwise stop writes until the doubts are resolved. */
static unsigned good_replicas_count(const struct repl_shell *s, uint64_t now_us)
{
    struct repl_replica *replicas = s->host.shared->replicas;
    uint64_t lag_s = (uint64_t)config_get()->min_replicas_max_lag_s;
    unsigned most = repl_replicas_good(s->host.shared, now_us, lag_s);
    for (uint32_t older = 0; older < REPL_REPLICAS_MAX; older++) {
        if (s->seats[older] == nullptr || !atomic_load(&replicas[older].doubted))
            continue;
        unsigned count = 0;
        for (uint32_t place = 0; place < REPL_REPLICAS_MAX; place++)
            count += counted_before(s, place, s->arrivals[older].doubted_by) &&
                     repl_replica_is_good(&replicas[place], now_us, lag_s);
        most = count > most ? count : most;
    }
    return most;
}

static void place_take(struct repl_shell *s, struct replica_seat *seat)
{
    struct repl_replica *r = &s->host.shared->replicas[seat->place];
    struct repl_replica_info *card = must_malloc(sizeof(*card));
    *card = seat->card;
    s->arrivals[seat->place].number = ++s->arrival_count;
    older_links_doubt(s, seat);
    s->seats[seat->place] = seat;
    atomic_store_explicit(&r->doubted, false, memory_order_relaxed);
    atomic_store_explicit(&r->state, REPL_REPLICA_WAITING, memory_order_relaxed);
    atomic_store_explicit(&r->loaded, false, memory_order_relaxed);
    atomic_store_explicit(&r->ack_offset, 0, memory_order_relaxed);
    atomic_store_explicit(&r->disk_offset, 0, memory_order_relaxed);
    atomic_store_explicit(&r->ack_us, clock_now_us(), memory_order_relaxed);
    atomic_store_explicit(&r->card, card, memory_order_release);
    places_tell(s);
}

/* It hands its role over, and would lose what it alone has: as a primary we may have gone another
 * way. In a cluster roles are its own matter. */
static const char *takeover_error(const struct repl_shell *s, const struct replica_seat *seat)
{
    if (config_get()->cluster_enabled)
        return "ERR PSYNC FAILOVER not allowed in cluster mode.";
    if (s->view.role == REPL_ROLE_PRIMARY && !repl_ids_cover(&s->ids, seat->id, seat->offset))
        return "ERR PSYNC FAILOVER can't be sent to a master.";
    return NULL;
}

void repl_primary_ask(struct repl_shell *s, struct replica_seat *seat)
{
    const char *error = seat->takeover ? takeover_error(s, seat) : NULL;
    if (error != NULL) {
        refuse(s, seat, error);
        return;
    }
    if (seat->takeover && s->view.role == REPL_ROLE_REPLICA) {
        if (!repl_takeover_begin(s, seat))
            refuse(s, seat, "ERR PSYNC FAILOVER replid must match my replid.");
        return;
    }
    if (s->failover.state != REPL_FAILOVER_NONE) {
        refuse(s, seat, "NOMASTERLINK Can't SYNC while failing over");
        return;
    }
    if (s->view.role == REPL_ROLE_REPLICA && s->view.link != REPL_LINK_CONNECTED) {
        refuse(s, seat, "NOMASTERLINK Can't SYNC while not connected with my master");
        return;
    }
    /* An lcore may have admitted PSYNC just before this primary found that it has lost its data. */
    if (s->yield.on || s->following.loading || s->host.is_loading(s->host.arg)) {
        refuse(s, seat, "LOADING Redis is loading the dataset in memory");
        return;
    }
    if (s->sync.refuses_replicas) {
        refuse(s, seat, "NOMASTERLINK Can't SYNC while this node is not in the in-sync set");
        return;
    }
    seat->place = primary_place_find(&s->primary);
    if (seat->place == REPL_PLACE_NONE) {
        refuse(s, seat, "ERR too many replicas");
        return;
    }
    place_take(s, seat);
    struct primary_event event = {.kind = PRIMARY_EVENT_SYNC, .place = seat->place};
    memcpy(event.sync.id, seat->id, sizeof(event.sync.id));
    event.sync.offset = seat->offset;
    event.sync.eof = seat->eof;
    event.sync.valkey = seat->valkey || dual_syncs_is_valkey(&s->dual, seat);
    event.sync.by_slot = seat->by_slot;
    event.sync.dual = seat->dual;
    event.sync.kept = dual_syncs_has_log(&s->dual, seat);
    step(s, &event);
}

static void on_taken(struct repl_shell *s, struct replica_seat *seat)
{
    struct primary_event event = {.kind = PRIMARY_EVENT_TAKEN, .place = seat->place};
    step(s, &event);
}

static bool has_place(const struct repl_shell *s, const struct replica_seat *seat)
{
    return seat->place < REPL_REPLICAS_MAX && s->seats[seat->place] == seat;
}

static void on_gone(struct repl_shell *s, struct replica_seat *seat)
{
    if (s->takeover == seat)
        s->takeover = NULL;
    if (has_place(s, seat)) {
        struct repl_replica *r = &s->host.shared->replicas[seat->place];
        const struct repl_replica_info *card =
            atomic_exchange_explicit(&r->card, NULL, memory_order_acq_rel);
        retire_nowait(&s->retired, card);
        s->seats[seat->place] = NULL;
        places_tell(s);
        struct primary_event event = {.kind = PRIMARY_EVENT_GONE, .place = seat->place};
        step(s, &event);
    }
    seat_mail_post_lcore(&seat->released);
}

void repl_shell_seat(struct repl_shell *s, struct replica_seat *seat, struct seat_mail *mail)
{
    /* During shutdown, repl_primary_free() frees the seats that have a place. The others, whose
     * request was refused or came too late, are released as usual. */
    if (s->stopped && (mail != &seat->gone || has_place(s, seat)))
        return;
    if (mail == &seat->ask)
        repl_primary_ask(s, seat);
    else if (mail == &seat->taken)
        on_taken(s, seat);
    else
        on_gone(s, seat);
}

void repl_history_changed(struct repl_shell *s)
{
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (s->seats[i] != NULL)
            cut(s->seats[i]);
    }
    primary_history_changed(&s->primary);
    repl_lag_forget(s);
    repl_shell_publish(s);
}

/* ---- the snapshot ---- */

static void news_free(struct snapshot_news *news)
{
    if (news->log.block != NULL)
        chain_reader_close(&news->log);
    if (news->payload.block != NULL)
        chain_reader_close(&news->payload);
    free(news);
}

void repl_shell_snapshot(struct repl_shell *s, struct snapshot_news *news)
{
    static const enum primary_event_kind kinds[] = {[SNAPSHOT_CUT] = PRIMARY_EVENT_CUT,
                                                    [SNAPSHOT_COMPLETE] = PRIMARY_EVENT_COMPLETE,
                                                    [SNAPSHOT_FAILED] = PRIMARY_EVENT_FAILED};
    struct primary_event event = {.kind = kinds[news->stage], .offset = news->offset};
    if (!s->stopped) {
        s->news = news;
        if (news->stage == SNAPSHOT_CUT)
            s->snapshot_database = news->database;
        step(s, &event);
        s->news = NULL;
    }
    news_free(news);
}

/* ---- from time to time ---- */

/* A PING would be written to the AOF of every node of an idle shard. */
static bool idle_byte_suffices(const struct repl_shell *s)
{
    const struct primary_log log = s->host.log(s->host.arg);
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        if (s->seats[i] != NULL &&
            !(atomic_load_explicit(&s->seats[i]->takes_idle, memory_order_relaxed) &&
              repl_replica_has(&s->host.shared->replicas[i], log.end)))
            return false;
    }
    return !log.exporting;
}

/* So that replicas know that we are there. What a replica passes on is its primary's stream alone.
 */
static void ping(struct repl_shell *s, uint64_t now_us)
{
    uint64_t period_us = (uint64_t)config_get()->repl_ping_replica_period_s * 1000000;
    if ((s->pinged_us != 0 && now_us < s->pinged_us + period_us) || s->log_ends)
        return;
    s->pinged_us = now_us;
    if (s->view.role == REPL_ROLE_PRIMARY && s->view.failover == REPL_FAILOVER_NONE &&
        repl_replicas_count(s->host.shared) > 0 && !idle_byte_suffices(s))
        s->host.log_append(s->host.arg, slice_str(HEARTBEAT_PING));
}

void repl_primary_round(struct repl_shell *s, uint64_t now_us)
{
    struct primary_event event = {.kind = PRIMARY_EVENT_TICK};
    dual_syncs_expire(&s->dual, config_get(), s->host.log(s->host.arg).end, now_us);
    step(s, &event);
    ping(s, now_us);
    atomic_store_explicit(&s->host.shared->good_replicas, good_replicas_count(s, now_us),
                          memory_order_relaxed);
}

/* ---- at the node's end ---- */

bool repl_shell_leads(const struct repl_shell *s)
{
    return s->view.role == REPL_ROLE_PRIMARY && repl_replicas_count(s->host.shared) > 0;
}

/* A PING behind the final RDB file would be a byte that replicas have and this node, when it is
 * back, has not: they would synchronise in full. */
void repl_shell_last_ask(struct repl_shell *s, uint64_t until_us)
{
    s->last_offset = s->host.log(s->host.arg).end;
    s->log_ends = true;
    if (repl_shell_behind(s) == 0)
        return;
    atomic_store_explicit(&s->host.shared->last_until_us, until_us, memory_order_relaxed);
    s->host.log_append(s->host.arg, slice_str(HEARTBEAT_GETACK));
}

void repl_shell_last_over(struct repl_shell *s)
{
    s->log_ends = false;
    atomic_store_explicit(&s->host.shared->last_until_us, 0, memory_order_relaxed);
}

unsigned repl_shell_complete(const struct repl_shell *s)
{
    return repl_replicas_acked(s->host.shared, s->last_offset);
}

unsigned repl_shell_behind(const struct repl_shell *s)
{
    return repl_replicas_behind(s->host.shared, s->last_offset);
}

void repl_primary_free(struct repl_shell *s)
{
    dual_syncs_free(&s->dual);
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        free((void *)(uintptr_t)atomic_exchange_explicit(&s->host.shared->replicas[i].card, NULL,
                                                         memory_order_relaxed));
        if (s->seats[i] != NULL)
            replica_seat_free(s->seats[i]);
    }
}
