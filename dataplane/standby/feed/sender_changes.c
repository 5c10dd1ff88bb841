/* Forwards the logged changes to a feed's slots, and ends units with marks. A change that cannot be
 * forwarded makes its slots stale, so that they are reconciled. */
#include <inttypes.h>
#include "cluster_view.h"
#include "log.h"
#include "numbers.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "sender.h"
#include "short_command.h"
#include "site_record_log.h"

#define FAST_BYTES 16384 /* of the log, between two checks of the time */
#define IDLE_MARK_US 100000
#define DATED_LAG_MAX_MS 500

/* ---- marks ---- */

bool sender_has_majority(const struct sender *s)
{
    const struct worker *w = s->link.export.worker;
    return cluster_view_get(w->node->cluster)->ok &&
           cluster_lease_holds(w->node->cluster, w->now_us);
}

void sender_mark(struct sender *s)
{
    struct export *x = &s->link.export;
    const struct worker *w = x->worker;
    const struct repl_view *view = repl_view_get(&w->node->repl);
    uint64_t before = sender_bytes(s), end = repl_log_end(w->node->repl_log);
    sender_view_follow(s); /* the mark's time does not hold for a slot that has left */
    /* With a time after the final snapshot, the standby could take the restart for a loss. */
    if (x->changes.reader.offset >= s->probe_offset && sender_has_majority(s) &&
        !rdb_last_save_runs(w->node) && !feed_stamp_is_overdue(w)) {
        s->time_ms = x->changes.reader.offset == end ? w->now_ms : s->probe_ms;
        s->probe_offset = end;
        s->probe_ms = w->now_ms;
    }
    if (sender_has_majority(s)) /* without it, the time stops together with the writes */
        s->is_dated = w->now_ms - s->time_ms <= DATED_LAG_MAX_MS;
    uint64_t sealing = atomic_load_explicit(&feed_table(w)->sealing, memory_order_acquire);
    if (sealing == SITE_SUPERSEDED) {
        export_fail(x, "The source is no longer the active site");
        return;
    }
    if (sealing != s->final_generation)
        s->seal = 0;
    uint64_t seal = s->seal;
    if (s->seal == 0 && rdb_changes_unsaved(w->node) > 0)
        seal |= FEED_UNSAVED;
    if (s->seal == 0 && !s->is_dated)
        seal |= FEED_UNDATED;
    feed_message_put(&s->staged, NULL, 0, "MARK %s %" PRIu64 " %u %" PRId64 " %" PRIu64 " %" PRIu64,
                     view->replid, s->offset, x->changes.database, s->time_ms,
                     s->seal != 0 ? s->final_generation : 0, seal);
    s->marked_offset = s->offset;
    s->marked_bytes = sender_bytes(s);
    s->marked_us = w->now_us;
    s->change_bytes += s->marked_bytes - before;
}

void sender_between_changes(struct export *x, bool pauses)
{
    struct sender *s = sender_of(x);
    if (s->advances)
        s->offset = x->changes.reader.offset;
    s->advances = false;
    uint64_t unit_bytes = sender_bytes(s) - s->marked_bytes;
    if (!pauses && unit_bytes < FEED_UNIT_BYTES)
        return;
    bool idle = unit_bytes == 0 && s->offset == s->marked_offset;
    /* Each mark costs a GETACK. The feeds of a node therefore mark at the same times, and rarely
     * while the mark would only be queued. */
    bool queued = !x->failed && stream_unsent_bytes(x->stream) >= FEED_UNIT_BYTES;
    uint64_t period_us = idle || queued ? IDLE_MARK_US : SENDER_MARK_US;
    if (!s->in_transaction && (unit_bytes >= FEED_UNIT_BYTES ||
                               x->worker->now_us / period_us != s->marked_us / period_us))
        sender_mark(s);
    while (sender_is_stalled(s))
        export_yield(x, false);
}

void sender_catch_up(struct sender *s)
{
    struct export *x = &s->link.export;
    export_changes_drain(x);
    while (s->in_transaction && !x->failed) {
        export_yield(x, true);
        if (x->changes.reader.offset < repl_log_end(x->worker->node->repl_log))
            export_changes_drain(x);
    }
    sender_view_follow(s);
}

/* ---- slots that stop being live ---- */

/* Inside a transaction, the standby may already have a part of it. */
static void slots_lose(struct sender *s, struct hash_slot_set slots)
{
    unsigned current = s->link.export.slot;
    s->spoilt |= current < SLOTS && hash_slot_set_has(&slots, current);
    slots_keep(&slots, &s->live);
    slots_remove(&s->live, &slots);
    if (slots_any(&slots))
        feed_message_put(&s->staged, &slots, 0, "%s", s->in_transaction ? "HIDE" : "STALE");
}

/* missed: the sender has not seen every view. */
static bool slot_has_returned(const struct sender *s, bool missed)
{
    const struct export *x = &s->link.export;
    uint64_t read = x->changes.reader.offset;
    uint64_t since = read > s->opened_offset ? read : s->opened_offset;
    SLOTS_EACH (slot, &s->owned)
        if (hash_slot_set_has(&s->away, slot) ||
            (missed && !feed_slot_stayed(x->worker->node, slot, since)))
            return true;
    return false;
}

/* A slot's keys are deleted only after the view has shown that it leaves, so a check after reading
 * a command keeps those deletions from the standby. After a failover the positions stay valid. */
void sender_view_follow(struct sender *s)
{
    struct export *x = &s->link.export;
    const struct cluster_view *view = cluster_view_get(x->worker->node->cluster);
    if (likely_true(view->version == s->view_version))
        return;
    struct hash_slot_set others = s->wanted;
    bool missed = view->version != s->view_version + 1;
    s->view_version = view->version;
    s->owned = slots_at_rest(view);
    if (!view->primary || !slots_any(&s->owned))
        export_fail(x, "The source is no longer a primary with slots");
    slots_keep(&s->owned, &s->wanted);
    slots_remove(&others, &s->owned);
    /* It may lack keys now, and the standby checks for lost data only before a feed starts. */
    if (slot_has_returned(s, missed))
        export_fail(x, "A slot has stopped migrating or has returned, and must be checked again");
    s->away = others;
    slots_lose(s, others);
    s->seal = 0;
}

/* ---- commands ---- */

/* bytes: the encoded command, or NULL. */
static void forward(struct sender *s, const struct resp_command *r, const uint8_t *bytes)
{
    struct export *x = &s->link.export;
    s->change_bytes += r->consumed;
    export_select(x, x->changes.database);
    if (!bytes) {
        export_command(x, r->argv, r->argc);
        return;
    }
    export_write(x, slice_from(bytes, r->consumed));
    export_write_end(x);
}

static bool is_due(struct sender *s, const struct command *command, const struct resp_command *r,
                   unsigned slot)
{
    struct export *x = &s->link.export;
    if (likely_true(slot != x->slot))
        return hash_slot_set_has(&s->live, slot);
    return !s->spoilt && export_keys_are_sent(x, command, r) &&
           !(x->deferred.active && export_defer(x, command, r->argv, r->argc));
}

/* With cluster-allow-cross-slot. Returns true if the command can be forwarded as it is. */
static bool several_are_due(struct sender *s, const struct command *command,
                            const struct resp_command *r, struct command_slots *slots)
{
    uint32_t step = feed_command_step(command, r->argc);
    slots_remove(&slots->all, &s->live);
    if (!slots_any(&slots->all))
        return true;
    slots_keep(&slots->written, &s->wanted);
    if (step == 0 && slots_any(&slots->written)) {
        if (!s->warned)
            log_warning("The feed to the standby %s cannot forward '%s' on keys of several slots, "
                        "and reconciles those slots instead. They may stay outdated or unreadable "
                        "there while such commands continue: use hash tags",
                        s->link.peer, command->full_name);
        s->warned = true;
        slots_lose(s, slots->written);
    }
    for (uint32_t i = 1; step > 0 && i < r->argc; i += step) {
        const struct slice argv[] = {step == 2 ? slice_str("MSET") : r->argv[0], r->argv[i],
                                     r->argv[i + step - 1]};
        const struct resp_command part = {.argv = argv, .argc = 1 + step};
        if (is_due(s, command, &part, key_slot(argv[1])))
            forward(s, &part, NULL);
    }
    return false;
}

/* FLUSHALL, for example. The functions are compared instead of being forwarded. */
static void keyless_take(struct sender *s, const struct command *command,
                         const struct resp_command *r)
{
    struct hash_slot_set slots = {0};
    unsigned slot;
    bool one_database = strcmp(command->name, "flushdb") == 0;
    if (command->acl & ACL_SCRIPTING)
        return;
    if (strcmp(command->name, "flushslot") == 0 && slot_number_parse(r->argv[2], &slot))
        hash_slot_set_add(&slots, slot, slot);
    else
        slots = s->wanted;
    if (!s->in_transaction && (one_database || strcmp(command->name, "flushall") == 0)) {
        sender_mark(s);
        feed_message_put(&s->staged, &s->live, 0, "CLEAR %d",
                         one_database ? s->link.export.changes.database : -1);
        slots_remove(&slots, &s->live);
    }
    slots_lose(s, slots);
}

/* A snapshot that lacks only heartbeats has lost nothing, so they move the standby's position only
 * before it would leave the backlog. */
static bool is_skipped_heartbeat(const struct sender *s, const struct resp_command *r)
{
    const struct export *x = &s->link.export;
    struct site_stamp stamp;
    uint64_t skipped_bytes = x->changes.reader.offset - s->offset;
    return (r->argc == 1 || site_stamp_parse(r->argv[1], &stamp)) &&
           skipped_bytes < x->worker->config->repl_backlog_bytes / 4 &&
           skipped_bytes < SITE_HEARTBEATS_MAX_BYTES;
}

static void other_take(struct sender *s, const struct command *command,
                       const struct resp_command *r)
{
    struct export *x = &s->link.export;
    struct site_position position;
    struct hash_slot_set slots;
    uint64_t database;
    if (command->role == ROLE_SELECT) {
        if (parse_u64(r->argv[1], &database) && database < ks_databases(x->worker->ks->shared))
            x->changes.database = (uint16_t)database;
    } else if (command->acl & ACL_TRANSACTION) {
        s->in_transaction = !(command->flags & CMD_EXEC);
    } else if (command->role == ROLE_PING && r->argc == 2) {
        /* This node has been a standby, and the log continues with a reconciliation. */
        if (site_record_parse(r->argv[1], &position, slots.words) &&
            position.state == SITE_SLOT_NONE && position.epoch != SITE_EPOCH_MOVE)
            slots_lose(s, slots);
    } else if (strcmp(command->name, "replconf") == 0) {
        s->advances = false; /* or each GETACK would cause a mark, and that the next GETACK */
    }
    /* Heartbeats and scrubs can follow the final snapshot, and the restarted node lacks them. */
    if (command->role == ROLE_PING &&
        (rdb_last_save_runs(x->worker->node) || is_skipped_heartbeat(s, r)))
        s->advances = false;
}

void sender_change(struct export *x, const struct resp_command *r, const uint8_t *bytes)
{
    struct sender *s = sender_of(x);
    struct command_slots several;
    const struct command *command = export_command_find(r);
    s->advances = true;
    if (!s->in_transaction)
        sender_view_follow(s);
    if (!command || !command_arity_fits(command, r->argc))
        return;
    if (!(command->flags & CMD_WRITE) && !feed_command_writes(command)) {
        other_take(s, command, r);
        return;
    }
    s->seal = 0;
    unsigned slot = feed_command_slot(&s->link, command, r->argv, r->argc, &several);
    if (slot == FEED_NO_KEYS)
        keyless_take(s, command, r);
    else if (slot < SLOTS ? is_due(s, command, r, slot) : several_are_due(s, command, r, &several))
        forward(s, r, bytes);
}

/* ---- the fast path, for short writes with one key ---- */

static void run_forward(struct sender *s, const uint8_t *from, const uint8_t *to)
{
    if (from == to)
        return;
    export_select(&s->link.export, s->link.export.changes.database);
    outbuf_append(&s->staged, from, (size_t)(to - from));
    s->change_bytes += (size_t)(to - from);
}

size_t sender_changes_fast(struct export *x, struct slice log)
{
    const uint32_t flags = CMD_WRITE | CMD_ONE_KEY;
    struct sender *s = sender_of(x);
    struct slice argv[FEED_ARGS_INLINE];
    struct short_head head = {.len = 0};
    const struct command *command = NULL;
    const uint8_t *at = log.data, *run = at;
    const uint8_t *end = at + (log.len < FAST_BYTES ? log.len : FAST_BYTES);
    uint32_t argc;
    size_t len;
    if (!s->in_transaction)
        sender_view_follow(s);
    while (at < end && (len = short_command_parse(slice_from(at, (size_t)(end - at)), &head, argv,
                                                  FEED_ARGS_INLINE, &argc)) > 0) {
        if (!head.again)
            command = command_lookup(argv[0]);
        if (!command || (command->flags & flags) != flags || !command_arity_fits(command, argc))
            break;
        unsigned slot = key_slot(argv[command->keys[0].begin]);
        if (slot == x->slot)
            break;
        if (!hash_slot_set_has(&s->live, slot)) {
            run_forward(s, run, at);
            run = at + len;
        }
        at += len;
    }
    run_forward(s, run, at);
    s->advances = at > log.data;
    if (s->advances)
        s->seal = 0;
    return (size_t)(at - log.data);
}
