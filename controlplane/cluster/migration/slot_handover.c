#include <stdlib.h>
#include <string.h>
#include "nodes_conf.h"
#include "reserve.h"
#include "slot_handover.h"
#include "slot_jobs.h"
#include "sync_ownership.h"
#include "sync_slots.h"
#include "sync_status.h"

#define ASK_US (100 * MS)
#define FIRST_ASK_US (5 * MS) /* after a claim: the source needs a moment to save its loss */
#define LOOK_US (100 * MS)
#define UNHEARD_US (300 * MS) /* three repetitions of a primary's records */
#define DELETE_AGAIN_US (5 * SECOND)

/* ---- the set ---- */

static struct handover *record_append(struct cluster *c, const struct handover_record *record)
{
    if (c->handovers.count == HANDOVER_RECORDS_MAX)
        return NULL;
    struct handover **at = &c->handovers.list;
    while (*at)
        at = &(*at)->next;
    *at = must_calloc(1, sizeof(**at));
    (*at)->record = *record;
    c->handovers.count++;
    return *at;
}

void handover_load(struct cluster *c, const struct handover_record *records, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        (void)record_append(c, &records[i]);
}

void handover_restore(struct cluster *c, const struct nodes_conf *saved)
{
    handover_load(c, saved->handovers, saved->handover_count);
    for (uint32_t i = 0; i < saved->node_count; i++) {
        if (!saved->nodes[i].absent || i == saved->myself)
            continue;
        cluster_node_find(c, saved->nodes[i].id)->handover.absent.marked = true;
        c->handovers.absences.any = true;
    }
}

/* A restart may lose the keys. It therefore withdraws this node's own commit unless the same file
 * has the claim. An inherited commit stays, because the former primary may have claimed it. */
void handover_save(const struct cluster *c, struct text *text)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next) {
        struct handover_record record = h->record;
        if (record.state == HANDOVER_COMMITTED && h->version != 0 && !h->claimed)
            record.state = HANDOVER_PREPARED;
        nodes_conf_print_handover(text, &record);
    }
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->handover.absent.marked)
            nodes_conf_print_absent(text, c->nodes[i]->id);
}

struct handover *handover_add(struct cluster *c, const struct handover_record *record)
{
    struct handover *h = record_append(c, record);
    if (!h)
        return NULL;
    /* The other states reach the disk together with the change of the slots' owner. */
    if (record->state != HANDOVER_RELEASED)
        h->ticket = cluster_persist_now(c);
    h->epoch = c->current_epoch;
    if (record->state == HANDOVER_PREPARED)
        c->view_want = CLUSTER_WANT_NOW;
    handover_changed(c);
    return h;
}

void handover_commit(struct cluster *c, struct handover *h)
{
    h->record.state = HANDOVER_COMMITTED;
    h->served = false;
    handover_changed(c);
    h->version = c->handovers.version;
}

void handover_remove(struct cluster *c, struct handover *h)
{
    struct handover **at = &c->handovers.list;
    while (*at != h)
        at = &(*at)->next;
    *at = h->next;
    c->handovers.count--;
    if (h->record.state != HANDOVER_RELEASED)
        c->view_want = CLUSTER_WANT_NOW;
    free(h);
    handover_changed(c);
}

void handover_clear(struct cluster *c)
{
    while (c->handovers.list) {
        struct handover *h = c->handovers.list;
        c->handovers.list = h->next;
        free(h);
        c->view_want = CLUSTER_WANT_NOW;
        cluster_persist_soon(c);
    }
    c->handovers.count = 0;
}

struct handover *handover_find(const struct cluster *c, enum handover_state state, const char *name)
{
    struct handover *h = c->handovers.list;
    while (h && (h->record.state != state || memcmp(h->record.name, name, BUS_NAME_SIZE) != 0))
        h = h->next;
    return h;
}

struct handover *handover_overlap(const struct cluster *c, enum handover_state state,
                                  const uint8_t *slots)
{
    struct handover *h = c->handovers.list;
    while (h && (h->record.state != state || slots_common(h->record.slots, slots) == SLOTS))
        h = h->next;
    return h;
}

bool handover_named(const struct cluster *c, const char *name)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (memcmp(h->record.name, name, BUS_NAME_SIZE) == 0)
            return true;
    return false;
}

void handover_keep(struct cluster *c, const uint8_t *slots)
{
    struct handover *h;
    SLOTS_EACH (slot, slots) {
        cluster_slot_keep(c, slot);
    }
    while ((h = handover_overlap(c, HANDOVER_RELEASED, slots))) {
        for (size_t i = 0; i < BUS_SLOTS_SIZE; i++)
            h->record.slots[i] &= (uint8_t)~slots[i];
        if (bus_slot_next(h->record.slots, 0, true) == SLOTS)
            handover_remove(c, h);
        else
            handover_changed(c);
    }
}

/* Repeats the question until the record is resolved. */
static void ask(struct cluster *c, struct handover *h)
{
    if (c->now_us >= h->ask_us) {
        handover_tell_peers(c, HANDOVER_ASK, &h->record);
        h->ask_us = c->now_us + ASK_US;
    }
    slot_jobs_due(c, h->ask_us);
}

/* ---- the source ---- */

/* The target's shard has decided against the slots that are still ours. */
static void fence_lift(struct cluster *c, struct handover *h)
{
    SLOTS_EACH (slot, h->record.slots) {
        if (cluster_slot_node(c, slot) == c->self)
            bus_slot_set(h->record.slots, slot, false);
    }
    c->view_want = CLUSTER_WANT_NOW;
    if (bus_slot_next(h->record.slots, 0, true) == SLOTS)
        handover_remove(c, h);
    else
        handover_changed(c);
}

/* The answer overrides the epochs: a successor in this shard may have a greater one. */
static void fence_answered(struct cluster *c, struct handover *h, struct cluster_node *target,
                           const uint8_t *claimed)
{
    uint32_t yielded = 0;
    SLOTS_EACH (slot, h->record.slots) {
        if (cluster_slot_node(c, slot) == c->self && bus_slot_get(claimed, slot)) {
            cluster_slot_set(c, slot, target);
            yielded++;
        }
    }
    if (slots_owned(c, h->record.slots, c->self) > 0)
        fence_lift(c, h);
    if (yielded > 0 && c->self->slot_count == 0 && c->config.allow_replica_migration &&
        !sync_ownership_postpones(c, target))
        cluster_self_follow(c, target);
}

/* Returns true once our headers omit the slots. No lcore serves them by then. */
static bool loss_is_shown(const struct cluster *c, const struct handover *h)
{
    return slots_common(h->record.slots, c->shown.slots) == SLOTS;
}

static void fenced_advance(struct cluster *c, struct handover *h)
{
    if (slots_owned(c, h->record.slots, c->self) == 0) {
        if (!loss_is_shown(c, h) || !sync_ownership_is_settled(c, &h->record))
            return;
        h->record.state = HANDOVER_RELEASED;
        handover_changed(c);
        slot_jobs_due(c, c->now_us);
    } else if (!cluster_sync_is_strict(c) && handover_shard_gone(c, h->record.peer_shard)) {
        fence_lift(c, h);
    } else if (!h->served || h->ask_us != 0) {
        ask(c, h);
    }
}

static bool keys_are_stray(const struct cluster *c, unsigned slot)
{
    return cluster_slot_node(c, slot) != c->self && !cluster_slot_importing(c, slot) &&
           c->env.slot_key_count(c->env.ctx, slot) > 0;
}

/* A replica that is promoted before it has applied the deletions needs the record. This node's own
 * offset is reported only every 100 ms. */
static bool deletion_is_replicated(struct cluster *c, struct handover *h)
{
    const struct cluster_node *n;
    if (h->empty_us == 0)
        h->empty_us = c->now_us;
    if (c->now_us - h->empty_us > c->config.repl_timeout_s * SECOND)
        return true;
    if (c->now_us - h->empty_us < 2 * LOOK_US)
        return false;
    if (h->offset == 0)
        h->offset = c->replication.offset;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        if (!node_has(n, HANDOVER_EXCUSED) && !absent_excused(c, n) && n->offset < h->offset)
            return false;
    return true;
}

/* Orders the deletion again now and then: keys can be hidden at first, after a promotion. */
static bool strays_delete(struct cluster *c, struct handover *h)
{
    bool found = false, order = c->now_us >= h->delete_us;
    uint64_t keys = 0;
    SLOTS_EACH (slot, h->record.slots) {
        if (!keys_are_stray(c, slot))
            continue;
        found = true;
        if (!order)
            break;
        keys += c->env.slot_key_count(c->env.ctx, slot);
        cluster_slot_keep(c, slot);
        slot_jobs_order(c, MIGRATION_DELETE, 0)->slot = (uint16_t)slot;
        h->delete_us = c->now_us + DELETE_AGAIN_US;
    }
    if (keys > 0)
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Slot migration %.8s: deleting %llu keys of slots that belong to another shard",
                    h->record.name, (unsigned long long)keys);
    return found;
}

static void released_advance(struct cluster *c, struct handover *h)
{
    if (h->look_us == 0 && slots_owned(c, h->record.slots, c->self) == 0 && !loss_is_shown(c, h))
        return;
    if (c->now_us >= h->look_us) {
        h->look_us = c->now_us + LOOK_US;
        if (strays_delete(c, h)) {
            h->empty_us = h->offset = 0;
        } else if (deletion_is_replicated(c, h) && handover_confirmed(c)) {
            handover_remove(c, h);
            return;
        }
    }
    slot_jobs_due(c, h->look_us);
}

/* ---- the target ---- */

/* The job has died with an earlier primary or process. */
static void prepared_advance(struct cluster *c, struct handover *h)
{
    if (h->served || !handover_confirmed(c))
        return;
    h->record.state = HANDOVER_RELEASED;
    c->view_want = CLUSTER_WANT_NOW;
    handover_changed(c);
    slot_jobs_due(c, c->now_us);
}

/* A slot stays with a third shard: only a record that is long out of date can name such a slot.
 * The claims of one step share an epoch: a second one would exceed that of a successor. */
static void claim(struct cluster *c, struct handover *h, uint64_t step_epoch)
{
    bool taken = false;
    SLOTS_EACH (slot, h->record.slots) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        if (owner == c->self || (owner && !node_in_shard(owner, h->record.peer_shard) &&
                                 !node_in_shard(owner, c->self->shard_id)))
            continue;
        cluster_slot_set(c, slot, c->self);
        taken = true;
    }
    if ((taken || h->contested) && c->self->config_epoch == step_epoch)
        cluster_epoch_renew(c);
    h->claimed = true;
    h->contested = h->announced = false;
}

/* Returns true if a replica has led this shard in the meantime. It may have told the source that
 * the slots stay there. This needs a shard without slots, which its former primary can win back. */
static bool was_overtaken(const struct cluster *c, const struct handover *h)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        if (n->handover.led_epoch > h->epoch)
            return slots_owned(c, h->record.slots, c->self) == 0;
    return false;
}

static void committed_advance(struct cluster *c, struct handover *h, uint64_t step_epoch)
{
    if (!h->claimed || h->contested) {
        if (!handover_confirmed(c))
            return;
        if (was_overtaken(c, h)) {
            h->record.state = HANDOVER_PREPARED;
            handover_changed(c);
        } else {
            claim(c, h, step_epoch);
        }
        return;
    }
    if (!h->announced) {
        if (c->shown.generation != c->generation)
            return;
        h->announced = true;
        h->ask_us = c->now_us + FIRST_ASK_US;
        handover_tell_peers(c, HANDOVER_ANSWER, &h->record);
    }
    /* A primary that takes no part has no fence, and never answers. */
    const struct cluster_node *source = handover_leader(c, h->record.peer_shard);
    bool unanswered =
        handover_shard_gone(c, h->record.peer_shard) ||
        (source && source->handover.unable && source->config_epoch < c->self->config_epoch);
    if (unanswered && sync_ownership_is_settled(c, &h->record))
        handover_remove(c, h);
    else
        ask(c, h);
}

/* A greater epoch also covers all other slots of this node. The replicas must therefore confirm
 * again that it is still their primary. */
static void contest(struct cluster *c, struct handover *h)
{
    if (h->contested || !h->claimed)
        return;
    h->contested = true;
    handover_changed(c);
}

bool handover_defends(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                      unsigned slot)
{
    const struct cluster_node *ours = cluster_slot_node(c, slot);
    for (struct handover *h = c->handovers.list; h; h = h->next) {
        if (h->record.state != HANDOVER_COMMITTED || !bus_slot_get(h->record.slots, slot) ||
            !node_in_shard(claimant, h->record.peer_shard))
            continue;
        /* A replaced primary can never contest the claim, and the slot may have moved back. */
        if (!cluster_sync_on(c) && handover_successor(c, ours))
            return false;
        if (epoch >= c->self->config_epoch)
            contest(c, h);
        return true;
    }
    return false;
}

bool handover_passes_to(const struct cluster *c, const struct cluster_node *primary,
                        const struct cluster_node *successor)
{
    uint32_t committed = 0;
    /* Every later term descends from a member that has acknowledged the commits. */
    bool has_term = sync_slots_has_term(c, successor);
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (h->record.state == HANDOVER_COMMITTED &&
            (has_term || successor->handover.version >= h->version))
            committed += slots_owned(c, h->record.slots, primary);
    return committed == primary->slot_count && node_in_shard(successor, c->self->shard_id);
}

enum handover_tie handover_tie(const struct cluster *c, const struct cluster_node *other)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next) {
        if (h->record.state != HANDOVER_COMMITTED)
            continue;
        bool rival = node_in_shard(other, c->self->shard_id);
        if (rival && !h->inherited)
            return HANDOVER_TIE_FOLLOW;
        /* Without a confirmation, a successor may exist that this node has not heard from yet. */
        if (rival ? c->stalled : !handover_confirmed(c))
            return HANDOVER_TIE_WAIT;
        if (rival)
            return HANDOVER_TIE_WIN;
    }
    /* The collision of two concurrent imports can outlast their commits. */
    uint32_t i = 0;
    bool replaceable = c->self->slot_count > 0 && cluster_replica_next(c, c->self, &i);
    if (replaceable && !node_in_shard(other, c->self->shard_id) && cluster_may_be_succeeded(c))
        return HANDOVER_TIE_WAIT;
    return HANDOVER_TIE_BY_ID;
}

/* ---- both ---- */

void handover_answered(struct cluster *c, struct cluster_node *sender, const struct bus_header *h,
                       const char *name)
{
    struct handover *fence = handover_find(c, HANDOVER_FENCED, name);
    struct handover *commit = handover_find(c, HANDOVER_COMMITTED, name);
    if (fence && sender == handover_leader(c, fence->record.peer_shard)) {
        fence_answered(c, fence, sender, h->slots);
    } else if (commit && commit->announced &&
               sender == handover_leader(c, commit->record.peer_shard)) {
        /* A third node may still bind the slots to the source, at that epoch. */
        if (h->config_epoch >= c->self->config_epoch)
            contest(c, commit);
        else if (!commit->contested && sync_ownership_is_settled(c, &commit->record))
            handover_remove(c, commit);
    }
}

static bool is_in_doubt(const struct cluster *c, const struct handover *h)
{
    return h->record.state == HANDOVER_FENCED && !h->served &&
           slots_owned(c, h->record.slots, c->self) > 0;
}

bool handover_in_doubt(const struct cluster *c)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (is_in_doubt(c, h))
            return node_is_primary(c->self);
    return false;
}

bool handover_abandon(struct cluster *c)
{
    bool found = false;
    for (struct handover *h = c->handovers.list, *next; h && node_is_primary(c->self); h = next) {
        next = h->next;
        bool doubt = is_in_doubt(c, h);
        if (!doubt && !(h->record.state == HANDOVER_COMMITTED && h->announced &&
                        sync_ownership_is_settled(c, &h->record)))
            continue;
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Slot migration %.8s: giving up the handover on the operator's request",
                    h->record.name);
        if (doubt)
            fence_lift(c, h);
        else
            handover_remove(c, h);
        found = true;
    }
    return found;
}

void handover_view(const struct cluster *c, struct cluster_view *view)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next) {
        SLOTS_EACH (slot, h->record.slots) {
            if (h->record.state == HANDOVER_PREPARED)
                bus_slot_set(view->undecided, slot, true);
            if (h->record.state == HANDOVER_PREPARED || h->record.state == HANDOVER_COMMITTED)
                bus_slot_set(view->incoming, slot, true);
            else if (h->record.state == HANDOVER_FENCED && !h->served &&
                     view->slots[slot] == CLUSTER_VIEW_SELF)
                view->slots[slot] = CLUSTER_VIEW_NONE;
        }
    }
}

/* The records belong to the shard. What this node has done about them belongs to its role. */
static void role_follow(struct cluster *c)
{
    struct handovers *set = &c->handovers;
    bool primary = node_is_primary(c->self), moved = !node_in_shard(c->self, set->shard_id);
    if (primary == set->primary && !moved)
        return;
    bool started = !set->shard_id[0];
    if (moved && !started)
        handover_clear(c);
    memcpy(set->shard_id, c->self->shard_id, sizeof(set->shard_id));
    set->primary = primary;
    absent_role_changed(c);
    set->send_us = 0;
    set->incarnation = set->version = set->asked_us = set->active_until_us = set->owed_us = 0;
    for (struct handover *h = set->list; h; h = h->next) {
        /* This node saves a commit of its own only together with the slots. */
        bool inherited = primary && (!started || slots_owned(c, h->record.slots, c->self) == 0);
        *h = (struct handover){.next = h->next, .record = h->record, .inherited = inherited};
        h->epoch = c->current_epoch;
        /* The election has brought slots back whose keys this shard may have deleted. */
        if (h->record.state == HANDOVER_RELEASED && slots_owned(c, h->record.slots, c->self) > 0)
            h->record.state = HANDOVER_FENCED;
        c->view_want = CLUSTER_WANT_NOW;
    }
}

static bool awaits_deletion(const struct cluster *c, unsigned slot)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (h->record.state == HANDOVER_RELEASED && bus_slot_get(h->record.slots, slot))
            return true;
    return bus_slot_get(c->lost, slot);
}

void handover_deletions_expire(struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    /* An import waits a node timeout for this replica. A primary without records can be this quiet
     * on a working bus, but expiring too early only leaves stray keys. */
    uint64_t half_us = cluster_timeout_us(c) / 2;
    uint64_t unheard_us = half_us < UNHEARD_US ? half_us : UNHEARD_US;
    bool only_replicates =
        primary && c->now_us - primary->data_received_us > unheard_us && c->replication.link_up;
    if (!only_replicates || (!c->handovers.list && c->lost_count == 0))
        return;
    uint8_t empty[BUS_SLOTS_SIZE] = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (awaits_deletion(c, slot) && c->env.slot_key_count(c->env.ctx, slot) == 0)
            bus_slot_set(empty, slot, true);
    handover_keep(c, empty);
}

void handover_advance(struct cluster *c)
{
    role_follow(c);
    uint64_t step_epoch = c->self->config_epoch;
    struct handover *next = c->handovers.list && handover_leads(c) ? c->handovers.list : NULL;
    while (next) {
        struct handover *h = next;
        next = h->next;
        if (h->record.state == HANDOVER_FENCED)
            fenced_advance(c, h);
        else if (h->record.state == HANDOVER_RELEASED)
            released_advance(c, h);
        else if (h->record.state == HANDOVER_PREPARED)
            prepared_advance(c, h);
        else
            committed_advance(c, h, step_epoch);
    }
}
