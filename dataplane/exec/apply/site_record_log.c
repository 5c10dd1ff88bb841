#include "site_record_log.h"
#include <stdlib.h>
#include "cluster_view.h"
#include "pause.h"
#include "propagate.h"
#include "repl_log.h"
#include "request.h"
#include "transaction.h"
#include "turn.h"

#define MOVE_REPEAT_MS 1000

static void record_run(struct call *c)
{
    struct site_position position;
    struct hash_slot_set slots;
    struct text text = {0};
    reply_ok(c->reply);
    if (!site_record_parse(c->argv[1], &position, slots.words))
        return;
    if (c->reply->failed_within)
        position.state = SITE_SLOT_NONE;
    site_slots_put(&c->worker->node->persistence->site, &position, slots.words);
    site_record_print(&text, &position, slots.words);
    call_says(c, SAY("PING"), slice_from(text.data, text.len));
    free(text.data);
}

bool site_record_queue(struct session *s, struct slice record)
{
    /* It has the statistics of PING, but no client can call it. */
    static thread_local struct command command;
    struct slice argv[] = {SAY("PING"), record}, name = argv[0];
    const struct command *ping = command_lookup(name);
    command = *(ping ? ping : command_lookup_renamed(&name, true));
    command.handler = record_run;
    return transaction_queue(s, &command, command.flags, argv, count_of(argv));
}

void site_record_log(struct worker *w, const struct site_position *position,
                     const struct hash_slot_set *slots)
{
    struct text text = {0};
    site_slots_put(&w->node->persistence->site, position, slots->words);
    site_record_print(&text, position, slots->words);
    const struct slice argv[] = {SAY("PING"), slice_from(text.data, text.len)};
    repl_record(w, 0, argv, count_of(argv));
    free(text.data);
}

/* It behaves like a write to a key. The role changes in a write barrier, and only the primary's
 * stream may enter the log of a replica. */
static bool may_log(struct worker *w, const struct key *key)
{
    return (!ks_lock(w->ks, key->slot) || ks_turn_allows(w->ks, TURN_OTHER, key)) &&
           !atomic_load_explicit(&w->node->follows, memory_order_relaxed) &&
           atomic_load_explicit(&w->node->holds, memory_order_acquire) == 0;
}

bool site_record_try(struct worker *w, const struct site_position *position,
                     const struct hash_slot_set *slots)
{
    const struct key key = key_of(SAY(SITE_SLOTS_AUX));
    bool allowed = may_log(w, &key) && pause_now(w) == PAUSE_NONE;
    if (allowed)
        site_record_log(w, position, slots);
    ks_unlock(w->ks, key.slot);
    return allowed;
}

static bool moves_are_logged(const struct worker *w)
{
    struct node *node = w->node;
    return node->cluster && repl_view_get(&node->repl) &&
           atomic_load_explicit(&node->cluster->site, memory_order_relaxed) &&
           atomic_load_explicit(&node->persistence->site.epoch, memory_order_relaxed) == 0;
}

static struct site_position move_now(const struct worker *w)
{
    struct site_position move = {.epoch = SITE_EPOCH_MOVE,
                                 .time_ms = w->now_ms,
                                 .seal = cluster_view_get(w->node->cluster)->version,
                                 .source.offset = repl_log_end(w->node->repl_log)};
    memcpy(move.source.id, repl_view_get(&w->node->repl)->replid, REPL_ID_SIZE);
    return move;
}

void site_move_log(struct worker *w, unsigned slot)
{
    if (!moves_are_logged(w) ||
        !(cluster_view_entry(cluster_view_get(w->node->cluster), slot) & CLUSTER_VIEW_MIGRATING))
        return;
    struct site_position move = move_now(w), last;
    struct hash_slot_set slots = {0};
    /* In the same view, no standby can have followed the slot since. Versions restart with the
     * process, so the time must match too. */
    if (site_slot_move_get(&w->node->persistence->site, slot, &last) && last.seal == move.seal &&
        llabs(move.time_ms - last.time_ms) < MOVE_REPEAT_MS)
        return;
    hash_slot_set_add(&slots, slot, slot);
    site_record_log(w, &move, &slots);
}

bool site_move_try(struct worker *w, const struct hash_slot_set *slots)
{
    if (!moves_are_logged(w))
        return true;
    struct site_position move = move_now(w);
    return site_record_try(w, &move, slots);
}

bool site_stamp_try(struct worker *w)
{
    const struct key key = key_of(SAY(SITE_SLOTS_AUX));
    bool allowed = may_log(w, &key) && repl_log_on(w->node->repl_log);
    if (allowed) {
        struct site_stamp stamp = {.time_ms = w->now_ms,
                                   .at.offset = repl_log_end(w->node->repl_log)};
        struct text text = {0}, command = {0};
        memcpy(stamp.at.id, repl_view_get(&w->node->repl)->replid, REPL_ID_SIZE);
        site_stamp_print(&text, &stamp);
        const struct slice argv[] = {SAY("PING"), slice_from(text.data, text.len)};
        request_append(&command, argv, count_of(argv));
        repl_log_append(w->node->repl_log, slice_from(command.data, command.len),
                        REPL_SAME_DATABASE);
        free(command.data);
        free(text.data);
    }
    ks_unlock(w->ks, key.slot);
    return allowed;
}
