/* Collects the commands of a unit, and applies them as one transaction. */
#include <stdlib.h>
#include "pipeline.h"
#include "cluster_view.h"
#include "dispatch.h"
#include "log.h"
#include "numbers.h"
#include "park.h"
#include "receiver.h"
#include "repl_feed.h"
#include "site_record_log.h"
#include "transaction.h"

/* ---- collecting ---- */

void receiver_queue(struct receiver *r, const struct command *command, const struct slice *argv,
                    uint32_t argc, uint64_t database)
{
    struct export *x = &r->link.export;
    struct session *s = r->link.session;
    if (database >= ks_databases(x->worker->ks->shared))
        export_fail(x,
                    "The source has keys in database %llu, which this node does not have: increase "
                    "'cluster-databases'",
                    (unsigned long long)database);
    if (x->failed)
        return;
    if (!(s->flags & SESSION_MULTI))
        transaction_begin(s);
    transaction_select(s, (uint16_t)database);
    /* The EXEC is a write even with only PFCOUNT, so that it cannot run on a replica. */
    if (!transaction_queue(s, command, command->flags | CMD_WRITE, argv, argc))
        feed_out_of_memory(&r->link);
    else if (s->transaction->queue_bytes > r->link.message_max_bytes)
        export_fail(x,
                    "A transaction of the source is too large: increase client-query-buffer-limit");
}

static void write_take(struct receiver *r, const struct command *command, const struct slice *argv,
                       uint32_t argc, unsigned slot)
{
    r->copied |= hash_slot_set_has(&r->hidden, slot);
    r->changed |= hash_slot_set_has(&r->live, slot);
    if (hash_slot_set_has(&r->hidden, slot))
        atomic_fetch_add_explicit(&r->job->copied_commands, 1, memory_order_relaxed);
    else if (!hash_slot_set_has(&r->live, slot))
        return;
    if (hash_slot_set_has(&r->save.unproved, slot))
        receiver_save_keys(r, command, argv, argc);
    r->wrote = true;
    receiver_queue(r, command, argv, argc, r->database);
}

static void several_take(struct receiver *r, const struct command *command,
                         const struct resp_command *m, struct command_slots *slots)
{
    struct hash_slot_set accepted = r->live;
    uint32_t step = feed_command_step(command, m->argc);
    slots_add(&accepted, &r->hidden);
    slots_remove(&slots->all, &accepted);
    slots_keep(&slots->written, &accepted);
    if (!slots_any(&slots->written))
        return;
    if (!slots_any(&slots->all)) {
        if (slots_any(&r->save.unproved))
            receiver_save_keys(r, command, m->argv, m->argc);
        write_take(r, command, m->argv, m->argc, slots_next(&slots->written, 0));
        return;
    }
    if (step == 0)
        export_fail(&r->link.export,
                    "The source runs '%s' on keys of several slots, which needs a standby of one "
                    "shard",
                    command->full_name);
    for (uint32_t i = 1; step > 0 && i < m->argc; i += step) {
        const struct slice argv[] = {step == 2 ? slice_str("MSET") : m->argv[0], m->argv[i],
                                     m->argv[i + step - 1]};
        const struct resp_command part = {.argv = argv, .argc = 1 + step};
        write_take(r, export_command_find(&part), argv, part.argc, key_slot(argv[1]));
    }
}

void receiver_command(struct receiver *r, const struct resp_command *m)
{
    struct export *x = &r->link.export;
    struct command_slots several;
    const struct command *command = export_command_find(m);
    if (!command || !command_arity_fits(command, m->argc) ||
        (command->role == ROLE_SELECT && !parse_u64(m->argv[1], &r->database))) {
        export_fail(x, "The source has sent the unknown or malformed command '%.100s'",
                    LOG_BYTES(m->argv[0]));
        return;
    }
    bool script = command->acl & ACL_SCRIPTING && command->flags & CMD_MAY_REPLICATE &&
                  command->keys[0].begin != 0;
    if (!feed_command_writes(command) && !script)
        return;
    unsigned slot = script || command->flags & CMD_PARKS
                        ? FEED_NO_KEYS
                        : feed_command_slot(&r->link, command, m->argv, m->argc, &several);
    if (slot < SLOTS) {
        write_take(r, command, m->argv, m->argc, slot);
    } else if (slot == FEED_SEVERAL_SLOTS) {
        several_take(r, command, m, &several);
    } else if (!slice_equal_word(m->argv[0], "function")) {
        export_fail(x, "The source has sent '%s', which is not allowed in a feed",
                    command->full_name);
    } else {
        receiver_functions_take(r, m);
    }
}

/* ---- records without data ---- */

int64_t receiver_oldest_ms(const struct receiver *r, const struct hash_slot_set *slots)
{
    int64_t oldest_ms = 0;
    SLOTS_EACH (slot, slots) {
        int64_t time_ms = site_slot_time_ms(feed_table(r->link.export.worker), slot);
        if (time_ms != 0 && (oldest_ms == 0 || time_ms < oldest_ms))
            oldest_ms = time_ms;
    }
    return oldest_ms;
}

static void record_log(struct receiver *r, const struct site_position *position,
                       const struct hash_slot_set *slots)
{
    struct export *x = &r->link.export;
    while (!x->failed && !site_record_try(x->worker, position, slots))
        export_yield(x, false);
}

/* All groups of a feed share the latest record, so that their number does not grow with the data.
 */
void receiver_reconciled_log(struct receiver *r, const struct site_position *mark)
{
    if (!r->has_reconciled)
        return;
    const struct site_position record = {.state = SITE_SLOT_FOLLOWS,
                                         .epoch = SITE_EPOCH_MOVE,
                                         .time_ms = mark->time_ms,
                                         .source = mark->source};
    r->has_reconciled = false;
    slots_keep(&r->reconciled, &r->live);
    record_log(r, &record, &r->reconciled);
}

static bool any_is_undated(const struct receiver *r, const struct hash_slot_set *slots)
{
    struct site_position at;
    SLOTS_EACH (slot, slots) {
        slot = site_slots_get(feed_table(r->link.export.worker), slot, &at);
        if (at.seal == FEED_SEAL_UNDATED)
            return true;
    }
    return false;
}

/* Returns the last mark that followed a write, or the start of the history if none is known to
 * have. The result has no ID if the current unit has a write, whose mark is still to come. */
static struct site_offset last_write(const struct receiver *r)
{
    struct site_offset start = r->position.source;
    start.offset = 0;
    if (r->changed)
        return (struct site_offset){0};
    return r->written.id[0] ? r->written : start;
}

/* [fiber] The unproved ones of the slots get no history, so the next feed cannot prove them either.
 */
static void unproved_hide(struct receiver *r, struct hash_slot_set slots)
{
    slots_keep(&slots, &r->save.unproved);
    slots_keep(&slots, &r->owned);
    slots_remove(&slots, &r->save.incomplete);
    if (!slots_any(&slots))
        return;
    slots_add(&r->save.incomplete, &slots);
    record_log(r, &(struct site_position){.state = SITE_SLOT_NONE, .epoch = r->epoch}, &slots);
    export_visit(&r->link.export);
}

void receiver_invalidate(struct receiver *r, const struct hash_slot_set *slots,
                         enum site_slot_state state)
{
    if (state == SITE_SLOT_NONE)
        unproved_hide(r, *slots);
    struct site_position position = {
        .state = state, .epoch = r->epoch, .time_ms = receiver_oldest_ms(r, slots)};
    struct hash_slot_set readable = {0};
    if (position.time_ms == 0)
        return;
    if (state == SITE_SLOT_NONE) { /* the guard has accepted this history for their keys */
        position.source = r->position.source;
        position.time_ms = r->position.time_ms;
    } else {
        position.local = last_write(r);
    }
    if (r->undated || (state == SITE_SLOT_STALE && any_is_undated(r, slots)))
        position.seal = FEED_SEAL_UNDATED;
    SLOTS_EACH (slot, slots)
        if (site_slot_time_ms(feed_table(r->link.export.worker), slot) != 0)
            hash_slot_set_add(&readable, slot, slot);
    record_log(r, &position, &readable);
    export_visit(&r->link.export); /* reads that were admitted before have ended then */
}

/* ---- slot migrations at the standby ---- */

/* Removes the unit's records, and its commands for slots that have left. */
static void unit_filter(struct receiver *r)
{
    struct transaction *t = r->link.export.failed ? NULL : r->link.session->transaction;
    struct command_slots several;
    if (!t)
        return;
    t->end = &t->first;
    for (struct queued_command *q; (q = *t->end) != NULL;) {
        unsigned slot = feed_command_slot(&r->link, q->command, q->argv, q->argc, &several);
        if (slot == FEED_SEVERAL_SLOTS) {
            slots_remove(&several.all, &r->owned);
            if (slots_any(&several.all))
                export_fail(&r->link.export, "A slot has left this node");
        }
        if (q->command->role != ROLE_PING &&
            (slot >= SLOTS || hash_slot_set_has(&r->owned, slot))) {
            t->end = &q->next;
            continue;
        }
        *t->end = q->next;
        t->count--;
        kept_args_free(&q->args);
        free(q);
    }
    if (!t->first)
        transaction_discard(r->link.session);
}

/* [fiber] Returns true if the view has not changed. A slot that returns needs a new connection. */
static bool view_follow(struct receiver *r)
{
    struct export *x = &r->link.export;
    const struct cluster_view *view = cluster_view_get(x->worker->node->cluster);
    if (view->version == r->view_version)
        return true;
    struct hash_slot_set here = slots_at_rest(view), gone = r->owned, returned;
    r->view_version = view->version;
    memcpy(returned.words, r->job->slots, sizeof(returned.words));
    slots_keep(&returned, &here);
    slots_remove(&returned, &r->owned);
    slots_remove(&gone, &here);
    slots_keep(&r->owned, &here);
    slots_keep(&r->live, &here);
    slots_keep(&r->hidden, &here);
    if (view->primary && slots_any(&gone)) {
        unit_filter(r);
        record_log(r, &(struct site_position){.state = SITE_SLOT_NONE}, &gone);
    } else if (!view->primary) {
        export_fail(x, "This node is no longer a primary");
    }
    if (slots_any(&returned))
        export_fail(x, "%s", "");
    return false;
}

static bool writes_wait(const struct receiver *r)
{
    struct worker *w = r->link.export.worker;
    for (unsigned i = 0; w->write_limits & WRITES_SLOTS_PAUSED && i < SLOTS / 64; i++)
        if (w->paused_slots[i] & r->owned.words[i])
            return true;
    return repl_is_on(w) && repl_feed_holds(w);
}

/* ---- applying ---- */

void receiver_memory_check(struct receiver *r, unsigned excess_percent)
{
    struct export *x = &r->link.export;
    const struct worker *w = x->worker;
    uint64_t max = (uint64_t)w->config->maxmemory_bytes;
    if (w->write_limits & WRITES_NO_MEMORY)
        feed_out_of_memory(&r->link);
    else if (max != 0 && ks_used_bytes(w->ks->shared) > max + max / 100 * excess_percent)
        export_fail(x,
                    "This node has reached its maxmemory of %llu bytes, and a standby does not "
                    "evict. Increase maxmemory, or add a shard",
                    (unsigned long long)max);
}

void receiver_execute(struct receiver *r)
{
    struct worker *w = r->link.export.worker;
    struct session *s = r->link.session;
    struct slice name = slice_str("EXEC");
    struct command_hint hint = {.session = s, .argv = &name, .argc = 1};
    r->executes = false;
    s->reply.failed = s->reply.failed_within = false;
    command_prefetch(&hint, 1);
    command_burst_begin(w);
    w->ks->applying = true;
    command_execute(s, hint.argv, hint.argc, &hint);
    w->ks->applying = false;
    command_burst_end(w);
}

static void record_queue(struct receiver *r, const struct site_position *position,
                         const struct hash_slot_set *slots)
{
    struct text record = {0};
    if (r->link.export.failed || !slots_any(slots))
        return;
    site_record_print(&record, position, slots->words);
    if (!site_record_queue(r->link.session, slice_from(record.data, record.len)))
        feed_out_of_memory(&r->link);
    free(record.data);
}

/* [fiber] Returns false if the transaction was postponed. */
static bool transaction_apply(struct receiver *r, const struct site_position *position)
{
    struct feed_link *l = &r->link;
    struct export *x = &l->export;
    if (position)
        record_queue(r, position, &r->live);
    if (position && r->copied) {
        struct site_position incomplete = *position;
        struct hash_slot_set proved = r->hidden;
        incomplete.state = SITE_SLOT_NONE;
        slots_remove(&proved, &r->save.unproved);
        record_queue(r, &incomplete, &proved);
    }
    /* A full cache exceeds its limit with each write, and evicts before the next one. */
    bool cache = x->worker->config->maxmemory_policy != POLICY_NOEVICTION;
    if (l->session->transaction->command_flags & CMD_DENYOOM)
        receiver_memory_check(r,
                              cache || r->groups_ahead > 0 || r->copied ? UNIT_EXCESS_PERCENT : 0);
    if (l->session->flags & SESSION_CLOSING)
        export_fail(x, "The feed's client was closed");
    r->executes = !x->failed;
    export_yield(x, true);
    /* Another feed may take over the slots as soon as this one has ended. */
    while (l->session && l->session->flags & SESSION_PARKED &&
           (!x->failed || session_is_suspended(l->session)))
        export_yield(x, false);
    // NOLINTNEXTLINE(*NullDereference): a feed that has lost its session has failed
    if (!x->failed && l->session->reply.failed_within)
        receiver_invalidate(r, &r->stale, SITE_SLOT_NONE);
    if (x->failed)
        return true;
    if (l->session->reply.failed_within)
        export_fail(x, "A command of the source has failed here (see failed_calls in INFO "
                       "commandstats), so the slots will be reconciled");
    else if (l->session->reply.failed)
        export_fail(x, "This node has refused a transaction of the feed");
    bool postponed = l->session->flags & SESSION_MULTI;
    unit_filter(r);
    return !postponed;
}

void receiver_commit(struct receiver *r, const struct site_position *position)
{
    struct export *x = &r->link.export;
    receiver_save_sync(r);
    if (position) /* this transaction completes them */
        slots_remove(&r->save.changed, &r->live);
    unproved_hide(r, r->save.changed);
    r->save.changed = (struct hash_slot_set){0};
    while (!x->failed) {
        if (!view_follow(r))
            continue;
        if (!(r->link.session->flags & SESSION_MULTI)) {
            if (!position || !slots_any(&r->live) || site_record_try(x->worker, position, &r->live))
                break;
        } else if (!writes_wait(r) && transaction_apply(r, position)) {
            break;
        }
        export_yield(x, false);
    }
    r->link.heard_us = x->worker->now_us; /* the time spent here is not the source's silence */
}
