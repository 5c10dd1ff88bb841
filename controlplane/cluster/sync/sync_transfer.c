#include "sync_transfer.h"
#include <stdlib.h>
#include "handover_record.h"
#include "sync_private.h"

static void transfer_prolong(struct cluster *c)
{
    c->sync.transfer.until_us = c->now_us + cluster_timeout_us(c);
    c->sync.ownership.generation++;
    c->view_want = CLUSTER_WANT_NOW;
}

void sync_transfer_command(struct cluster *c, unsigned slot, const struct cluster_node *n)
{
    struct sync_transfer *t = &c->sync.transfer;
    bool was_ours = cluster_slot_node(c, slot) == c->self, is_ours = n == c->self;
    if (was_ours == is_ours || cluster_sync_is_strict(c))
        return;
    bus_slot_set(t->released, slot, was_ours);
    bus_slot_set(t->assigned, slot, is_ours);
    bus_slot_set(t->seized, slot, false);
    bus_slot_set(t->adopted, slot, is_ours && !cluster_slot_node(c, slot));
    t->send_us = 0;
    transfer_prolong(c);
}

void sync_transfer_moving(const struct cluster *c, uint8_t *slots)
{
    memset(slots, 0, BUS_SLOTS_SIZE);
    for (unsigned slot = 0; c->migrating && slot < SLOTS; slot++)
        if (c->migrating[slot])
            bus_slot_set(slots, slot, true);
    for (const struct slot_job *job = c->jobs.active; job; job = job->next_active) {
        bool may_grant = job->state >= JOB_FENCING && job->state <= JOB_GRANTED;
        for (size_t i = 0; may_grant && !job->fenced && i < BUS_SLOTS_SIZE; i++)
            slots[i] |= job->slots[i];
    }
}

bool sync_transfer_is_ready(const struct cluster *c, const uint8_t *slots)
{
    return !cluster_sync_on(c) ||
           (sync_leads(c) && slots_common(c->sync.lead.stored.slots, slots) == SLOTS);
}

bool sync_transfer_seizes(const struct cluster *c, unsigned slot)
{
    return bus_slot_get(c->sync.transfer.seized, slot);
}

static void slots_send(struct cluster *c, const struct cluster_node *to, enum cluster_message type,
                       const uint8_t *slots)
{
    struct text text = {0};
    slot_ranges_print(&text, slots, ',');
    if (text.len > 0)
        cluster_message_send(c, to, type, slice_from(text.data, text.len));
    free(text.data);
}

/* ---- seizing ---- */

/* Returns the shard's working primary with the greatest epoch, or nullptr. */
static const struct cluster_node *primary_of(const struct cluster *c, const char *shard)
{
    const struct cluster_node *found = nullptr;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_is_primary(n) && node_in_shard(n, shard) &&
            !node_has(n, BUS_NODE_FAIL | BUS_NODE_NOADDR) &&
            (!found || n->config_epoch > found->config_epoch))
            found = n;
    }
    return found;
}

/* The shard's other slots stay protected. Its primary needs a new term when it learns of this.
 *
 * In a minority, the shard may only seem to have failed. The operator must then have deleted the
 * slot first, as redis-cli --cluster fix does when it is told to give up unreachable primaries. */
static void record_amend(struct cluster *c, const struct sync_record *record)
{
    const struct sync_transfer *t = &c->sync.transfer;
    bool has_majority = sync_witnesses_reachable(c, &record->witnesses);
    struct sync_record amended = *record;
    amended.version |= SYNC_VERSION_AMENDED;
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++)
        amended.slots[i] &= (uint8_t)~(t->assigned[i] & (has_majority ? 0xff : t->adopted[i]));
    if (memcmp(amended.slots, record->slots, BUS_SLOTS_SIZE) != 0)
        sync_record_impose(c, &amended);
}

/* Returns the record that lists an assigned slot, if its shard has no primary to release it. */
static const struct sync_record *blocker_of(const struct cluster *c, unsigned slot)
{
    if (!bus_slot_get(c->sync.ownership.foreign, slot) || cluster_slot_node(c, slot) != c->self)
        return nullptr;
    const struct sync_record *record = sync_ownership_record(c, slot);
    return record != sync_own_record(c) && !primary_of(c, record->shard) ? record : nullptr;
}

bool sync_transfer_is_blocked(const struct cluster *c)
{
    SLOTS_EACH (slot, c->sync.transfer.assigned) {
        if (blocker_of(c, slot))
            return true;
    }
    return false;
}

/* Keys that were imported are the only current ones, so their slot stays. */
static void blocked_slots_return(struct cluster *c)
{
    SLOTS_EACH (slot, c->sync.transfer.assigned) {
        const struct sync_record *record = blocker_of(c, slot);
        struct cluster_node *owner = record ? cluster_node_find(c, record->term.node) : nullptr;
        if (owner && node_is_primary(owner) && c->env.slot_key_count(c->env.ctx, slot) == 0)
            cluster_slot_set(c, slot, owner);
    }
}

static void seizure_advance(struct cluster *c, const struct sync_record *record, bool sends)
{
    struct sync_transfer *t = &c->sync.transfer;
    const struct cluster_node *owner = primary_of(c, record->shard);
    if (!owner) {
        if (!sync_record_has_working_member(c, record))
            record_amend(c, record);
        return;
    }
    uint8_t wanted[BUS_SLOTS_SIZE];
    /* The owner answers a greater epoch with one of its own, so the comparison is made only once.
     */
    bool outranks = c->self->config_epoch > owner->config_epoch;
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++) {
        t->seized[i] |= outranks ? t->assigned[i] & record->slots[i] : 0;
        wanted[i] = t->seized[i] & record->slots[i];
    }
    if (sends)
        slots_send(c, owner, SYNC_SEIZE, wanted);
}

void sync_seize_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    if (m->header.replica_of || !slot_ranges_parse(m->module.payload, slots))
        return;
    sync_record_tell(c, sender, c->self); /* its copy may be outdated */
    if (!sync_leads(c) || cluster_sync_is_strict(c))
        return;
    SLOTS_EACH (slot, slots) {
        if (cluster_slot_node(c, slot) != c->self || handover_covers(c, slot) ||
            bus_slot_get(c->sync.transfer.released, slot))
            continue;
        bus_slot_set(c->sync.transfer.released, slot, true);
        transfer_prolong(c);
    }
}

/* This primary was taken for failed, and may have raised its epoch meanwhile. The claim of the
 * slot's new owner then does not outrank it. */
static void seized_slots_yield(struct cluster *c)
{
    const struct sync_record *own = sync_own_record(c);
    if (!sync_record_is_amended(own) || !node_is_primary(c->self))
        return;
    SLOTS_EACH (slot, c->sync.ownership.foreign) {
        if (cluster_slot_node(c, slot) != c->self || sync_record_lists(own, slot) ||
            cluster_slot_migrating(c, slot) || handover_covers(c, slot) ||
            bus_slot_get(c->sync.transfer.assigned, slot))
            continue;
        struct cluster_node *owner =
            cluster_node_find(c, sync_ownership_record(c, slot)->term.node);
        if (!owner || !node_has_slots(owner) || owner->config_epoch > c->self->config_epoch)
            continue;
        cluster_slot_lose(c, slot);
        cluster_slot_set(c, slot, owner);
    }
}

/* ---- the slots of a replaced primary ---- */

void sync_transfer_bequeath(struct cluster *c, const struct cluster_node *successor)
{
    uint8_t slots[BUS_SLOTS_SIZE];
    cluster_slots_of(c, c->self, slots);
    if (!cluster_sync_is_strict(c))
        slots_send(c, successor, SYNC_BEQUEST, slots);
}

/* The slots were assigned to the sender after its replacement. Their keys have reached this node as
 * its replica, or were not acknowledged. */
void sync_bequest_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    if (!sync_leads(c) || cluster_sync_is_strict(c) || !node_in_shard(sender, c->self->shard_id) ||
        !slot_ranges_parse(m->module.payload, slots))
        return;
    bool taken = false;
    SLOTS_EACH (slot, slots) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        bool is_free = !owner || owner == sender || bus_slot_get(c->unclaimed, slot);
        if (!is_free || sync_ownership_record(c, slot) || handover_covers(c, slot))
            continue;
        cluster_slot_set(c, slot, c->self);
        taken = true;
    }
    if (taken)
        cluster_epoch_renew(c);
}

/* ---- each step ---- */

/* A reply that waits for a record must fail before its command is undone. */
static bool has_expired(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->pending_count; i++)
        if (c->pending[i].listed_until_us != 0)
            return false;
    return c->now_us >= c->sync.transfer.until_us;
}

void sync_transfer_advance(struct cluster *c)
{
    struct sync_transfer *t = &c->sync.transfer;
    seized_slots_yield(c);
    if (t->until_us == 0)
        return;
    if (has_expired(c) || !node_is_primary(c->self)) {
        blocked_slots_return(c);
        memset(t, 0, sizeof(*t));
        c->sync.ownership.generation++;
        c->view_want = CLUSTER_WANT_NOW;
        return;
    }
    SLOTS_EACH (slot, t->assigned) {
        if (cluster_slot_node(c, slot) == c->self && !sync_record_lists(sync_own_record(c), slot))
            continue;
        bus_slot_set(t->assigned, slot, false);
        bus_slot_set(t->seized, slot, false);
    }
    /* Such a slot may return by other means than a command. */
    SLOTS_EACH (slot, t->released) {
        bool is_listed = sync_record_lists(sync_own_record(c), slot) ||
                         (sync_leads(c) && sync_record_lists(&c->sync.lead.stored, slot));
        if (cluster_slot_node(c, slot) != c->self && !is_listed)
            bus_slot_set(t->released, slot, false);
    }
    if (slots_common(t->assigned, c->sync.ownership.foreign) == SLOTS)
        return;
    bool sends = c->now_us >= t->send_us;
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (sync_record_binds(record) && sync_record_is_lenient(record) &&
            !sync_same_id(record->shard, c->self->shard_id) &&
            slots_common(record->slots, t->assigned) < SLOTS)
            seizure_advance(c, record, sends);
    }
    if (sends)
        t->send_us = c->now_us + SYNC_RESEND_US;
    sync_due(c, t->send_us);
}
