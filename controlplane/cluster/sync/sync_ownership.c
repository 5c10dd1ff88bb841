#include "sync_ownership.h"
#include <stdlib.h>
#include "reserve.h"
#include "sync_private.h"

#define REFRESH_US (250 * MS)

/* ---- the records ---- */

void sync_ownership_update(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    memset(o->foreign, 0, sizeof(o->foreign));
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (!sync_record_binds(record) || sync_same_id(record->shard, c->self->shard_id))
            continue;
        for (size_t j = 0; j < BUS_SLOTS_SIZE; j++)
            o->foreign[j] |= record->slots[j];
    }
    o->generation++;
    c->view_want = CLUSTER_WANT_NOW;
    /* The answer repeats a claim that may be valid now. */
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (c->nodes[i]->sync.barred)
            cluster_ping(c, c->nodes[i], 0);
        c->nodes[i]->sync.barred = false;
    }
}

static bool is_foreign(const struct cluster *c, unsigned slot)
{
    return bus_slot_get(c->sync.ownership.foreign, slot);
}

const struct sync_record *sync_ownership_record(const struct cluster *c, unsigned slot)
{
    if (sync_record_lists(sync_own_record(c), slot))
        return sync_own_record(c);
    for (uint32_t i = 0; is_foreign(c, slot) && i < c->sync.entry_count; i++)
        if (sync_record_lists(&c->sync.entries[i]->stored.record, slot))
            return &c->sync.entries[i]->stored.record;
    return NULL;
}

bool sync_ownership_has_slots(const struct cluster *c)
{
    return sync_record_has_slots(sync_own_record(c));
}

/* Returns true if n's record lists the slot, or may do so because it has no holdings. */
static bool may_list(const struct cluster *c, const struct cluster_node *n, unsigned slot)
{
    const struct sync_record *record = cluster_sync_record(c, n->shard_id);
    return record && record->on && (!record->has_holdings || bus_slot_get(record->slots, slot));
}

static bool is_leaving(const struct handover *h)
{
    return h->record.state == HANDOVER_FENCED || h->record.state == HANDOVER_RELEASED;
}

/* Collects the slots that this shard is handing over, and those that it has committed to take. */
static void handovers_collect(const struct cluster *c, uint8_t *leaving, uint8_t *committed)
{
    memset(leaving, 0, BUS_SLOTS_SIZE);
    memset(committed, 0, BUS_SLOTS_SIZE);
    for (const struct handover *h = c->handovers.list; h; h = h->next) {
        uint8_t *set = is_leaving(h) ? leaving : committed;
        for (size_t i = 0; h->record.state != HANDOVER_PREPARED && i < BUS_SLOTS_SIZE; i++)
            set[i] |= h->record.slots[i];
    }
}

bool sync_ownership_is_contested(const struct cluster *c)
{
    const struct sync_record *own = sync_own_record(c);
    if (!sync_record_binds(own) || slots_common(own->slots, c->sync.ownership.foreign) == SLOTS)
        return false;
    SLOTS_EACH (slot, own->slots) {
        if (is_foreign(c, slot) && !handover_covers(c, slot))
            return true;
    }
    return false;
}

/* Returns true if this primary must not serve a slot that its table gives to it. */
static bool is_withheld(const struct cluster *c, unsigned slot, bool strict)
{
    const struct sync *s = &c->sync;
    bool is_migrating = cluster_slot_migrating(c, slot);
    if (strict) {
        /* A key-by-key move that began before the mode is outside the promise. */
        bool leads = s->phase == SYNC_LEADING && s->lead.established;
        return is_foreign(c, slot) ||
               (leads && !bus_slot_get(s->lead.stored.slots, slot) && !is_migrating);
    }
    /* The keys of a slot that was moved key by key are here, whatever the source's record says. */
    bool is_imported = sync_transfer_seizes(c, slot) && c->open.sources && c->open.sources[slot];
    return bus_slot_get(s->transfer.released, slot) ||
           (is_foreign(c, slot) && !is_migrating && !is_imported);
}

void sync_ownership_view(const struct cluster *c, struct cluster_view *view)
{
    bool strict = cluster_sync_is_strict(c);
    for (unsigned slot = 0; c->sync.entry_count > 0 && slot < SLOTS; slot++)
        if (view->slots[slot] == CLUSTER_VIEW_SELF && is_withheld(c, slot, strict) &&
            !handover_pins(c, slot))
            view->slots[slot] = CLUSTER_VIEW_NONE;
}

/* ---- claims ---- */

static bool is_handed_to(const struct cluster *c, const struct cluster_node *n, unsigned slot)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (is_leaving(h) && bus_slot_get(h->record.slots, slot) &&
            (sync_same_id(n->shard_id, h->record.peer_shard) ||
             sync_record_lists(cluster_sync_record(c, n->shard_id), slot)))
            return true;
    return false;
}

/* Returns true if the claim is for a slot of this shard, and the claimant's witnesses must accept
 * it first. */
static bool is_unconfirmed(const struct cluster *c, const struct cluster_node *claimant,
                           unsigned slot)
{
    return cluster_slot_node(c, slot) == cluster_shard_of(c->self) &&
           sync_record_binds(cluster_sync_record(c, claimant->shard_id)) &&
           !is_handed_to(c, claimant, slot);
}

bool sync_ownership_bars(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                         unsigned slot)
{
    if (c->sync.entry_count == 0)
        return false;
    if (sync_same_id(claimant->shard_id, c->self->shard_id))
        return is_foreign(c, slot) && !may_list(c, claimant, slot) && !handover_covers(c, slot);
    if (sync_transfer_seizes(c, slot))
        return true;
    if (!sync_record_lists(sync_own_record(c), slot))
        return (is_foreign(c, slot) || is_unconfirmed(c, claimant, slot)) &&
               !may_list(c, claimant, slot);
    if (is_handed_to(c, claimant, slot))
        return false;
    /* Two shards that both list the slot would outbid each other without end. */
    c->sync.ownership.outbid |= epoch > c->self->config_epoch && !is_foreign(c, slot);
    return true;
}

bool sync_ownership_overrides(const struct cluster *c, const struct cluster_node *claimant,
                              const struct cluster_node *owner, unsigned slot)
{
    return sync_record_lists(cluster_sync_record(c, claimant->shard_id), slot) &&
           sync_record_binds(cluster_sync_record(c, owner->shard_id)) && !may_list(c, owner, slot);
}

void sync_ownership_dispute(struct cluster *c, const struct cluster_node *to, const char *shard,
                            const uint8_t *slots)
{
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (sync_record_binds(record) && !sync_same_id(record->shard, shard) &&
            slots_common(record->slots, slots) < SLOTS)
            sync_record_show(c, to, record);
    }
}

/* Returns a random peer that answers, or nullptr. */
static const struct cluster_node *peer_draw(struct cluster *c)
{
    uint32_t first = (uint32_t)rng_below(&c->rng, c->node_count);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[(first + i) % c->node_count];
        if (n->sync.able && cluster_link_to(n) && !node_is_silent(c, n))
            return n;
    }
    return nullptr;
}

/* A claim that was relayed across a cut link is discussed with a random peer instead. */
static const struct cluster_node *informant_of(struct cluster *c,
                                               const struct cluster_node *claimant)
{
    if (cluster_link_to(claimant) && !node_is_silent(c, claimant))
        return claimant;
    return peer_draw(c) ?: claimant;
}

void sync_ownership_object(struct cluster *c, struct cluster_node *claimant, const uint8_t *slots)
{
    const struct cluster_node *informant = informant_of(c, claimant);
    claimant->sync.barred = true;
    claimant->sync.barred_us = c->now_us;
    sync_ownership_dispute(c, informant, claimant->shard_id, slots);
    /* Either side may have an outdated record of the claimant's own shard. */
    sync_record_tell(c, informant, claimant);
}

bool sync_ownership_may_delete(const struct cluster *c, const struct cluster_node *claimant,
                               unsigned slot)
{
    const struct sync_record *own = sync_own_record(c);
    if (!own || own->closing)
        return true;
    /* The claimant may yet turn out to need this node's keys. */
    if (sync_same_id(claimant->shard_id, c->self->shard_id))
        return false;
    return is_handed_to(c, claimant, slot) || cluster_slot_migrating(c, slot) ||
           bus_slot_get(c->sync.transfer.released, slot) ||
           (own->has_holdings &&
            sync_record_lists(cluster_sync_record(c, claimant->shard_id), slot));
}

/* The source of an import in its handover needs this shard's answer to lift its fence. */
static bool import_is_undecided(const struct cluster *c)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (h->record.state == HANDOVER_PREPARED || h->record.state == HANDOVER_COMMITTED)
            return true;
    return false;
}

bool sync_ownership_postpones(struct cluster *c, const struct cluster_node *primary)
{
    bool needed = sync_ownership_has_slots(c) || (cluster_sync_on(c) && import_is_undecided(c));
    if (!needed || sync_same_id(primary->shard_id, c->self->shard_id))
        return false;
    memcpy(c->sync.ownership.heir, primary->id, sizeof(primary->id));
    return true;
}

bool sync_ownership_is_settled(const struct cluster *c, const struct handover_record *handover)
{
    const struct sync_record *stored = &c->sync.lead.stored;
    bool leads = sync_leads(c);
    if (handover->state == HANDOVER_FENCED)
        return !leads || slots_common(stored->slots, handover->slots) == SLOTS;
    const struct sync_record *source = cluster_sync_record(c, handover->peer_shard);
    SLOTS_EACH (slot, handover->slots) {
        bool unlisted = leads && !bus_slot_get(stored->slots, slot);
        if (cluster_slot_node(c, slot) == c->self && (unlisted || sync_record_lists(source, slot)))
            return false;
    }
    return true;
}

/* ---- the primary with the term ---- */

/* Grows whenever the table, the open slots, the handovers or the records change within a term. */
static uint64_t stamp_of(const struct cluster *c)
{
    return 1 + c->jobs.version + c->slots_generation + c->open.version + c->handovers.version +
           c->sync.ownership.generation;
}

void sync_ownership_lead(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    memset(o->tentative, sync_accepts_loss(c) ? 0xff : 0, sizeof(o->tentative));
    o->wanted_stamp = o->reclaim_stamp = 0;
}

static void wanted_update(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    const uint8_t *listed = c->sync.lead.stored.slots;
    uint8_t ours[BUS_SLOTS_SIZE], leaving[BUS_SLOTS_SIZE], committed[BUS_SLOTS_SIZE];
    if (o->wanted_stamp == stamp_of(c))
        return;
    o->wanted_stamp = stamp_of(c);
    cluster_slots_of(c, c->self, ours);
    handovers_collect(c, leaving, committed);
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++) {
        int dropped = (leaving[i] & ~ours[i]) | (o->tentative[i] & o->foreign[i]);
        int added = ours[i] & ~leaving[i] & ~o->foreign[i];
        o->wanted[i] =
            (uint8_t)((listed[i] & (~dropped | committed[i])) | added | (ours[i] & committed[i]));
    }
    uint8_t moving[BUS_SLOTS_SIZE];
    sync_transfer_moving(c, moving);
    bool strict = cluster_sync_is_strict(c);
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++)
        o->wanted[i] &=
            (uint8_t)~(strict ? moving[i] & ~listed[i] : moving[i] | c->sync.transfer.released[i]);
}

void sync_ownership_draft(struct cluster *c, struct sync_record *next)
{
    wanted_update(c);
    next->has_holdings = true;
    memcpy(next->slots, c->sync.ownership.wanted, sizeof(next->slots));
}

/* The witnesses have reported any other record that lists a new slot. If two shards add a slot
 * concurrently, at least one of them therefore withdraws it without having served it. */
void sync_ownership_stored(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    const struct sync_lead *lead = &c->sync.lead;
    uint8_t leaving[BUS_SLOTS_SIZE], committed[BUS_SLOTS_SIZE];
    handovers_collect(c, leaving, committed);
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++) {
        int fresh = (o->tentative[i] | ~lead->stored.slots[i]) & ~committed[i];
        o->tentative[i] = (uint8_t)(lead->proposal.slots[i] & fresh & o->foreign[i]);
    }
    o->wanted_stamp = o->reclaim_stamp = 0;
    c->view_want = CLUSTER_WANT_NOW;
    if (c->handovers.list)
        slot_jobs_due(c, c->now_us);
}

/* The lease shows that this node has no successor, whose epoch a new one could exceed. */
static void reclaim(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    uint32_t taken = 0;
    if (cluster_sync_lease_us(c) <= c->now_us || (o->reclaim_stamp == stamp_of(c) && !o->outbid))
        return;
    SLOTS_EACH (slot, c->sync.lead.stored.slots) {
        if (cluster_slot_node(c, slot) == c->self || is_foreign(c, slot) ||
            handover_covers(c, slot) || bus_slot_get(c->sync.transfer.released, slot))
            continue;
        cluster_slot_set(c, slot, c->self);
        taken++;
    }
    o->reclaim_stamp = stamp_of(c);
    if (taken == 0 && !o->outbid)
        return;
    o->outbid = false;
    c->self->config_epoch = c->current_epoch = cluster_epoch_max(c) + 1;
    cluster_self_changed(c);
    cluster_log(c, LOG_LEVEL_WARNING,
                "Reasserting the slots of this shard's record, which it has not handed over; %u "
                "were not bound to this node. configEpoch set to %llu",
                taken, (unsigned long long)c->self->config_epoch);
}

/* ---- commands ---- */

bool sync_ownership_allows(const struct cluster *c, unsigned slot, const struct cluster_node *n)
{
    const struct cluster_node *owner = cluster_slot_node(c, slot);
    bool is_strict = sync_record_is_strict(sync_own_record(c));
    if (!n && owner == c->self && is_strict && !is_foreign(c, slot))
        return false;
    const struct sync_record *record = sync_ownership_record(c, slot);
    if (!record || (!sync_record_is_strict(record) && !(n == c->self && cluster_sync_is_strict(c))))
        return true;
    /* Only an election moves a slot within its shard. */
    if (n && owner && n != owner && sync_same_id(n->shard_id, owner->shard_id))
        return false;
    return n ? may_list(c, n, slot) : !owner || !may_list(c, owner, slot);
}

bool sync_ownership_needs_node(const struct cluster *c, const struct cluster_node *n)
{
    const struct sync_record *record = cluster_sync_record(c, n->shard_id);
    return sync_record_is_strict(record) && sync_record_binds(record) &&
           slots_owned(c, record->slots, n) > 0;
}

static bool all_are_listed(struct cluster *c)
{
    if (sync_transfer_is_blocked(c))
        return false;
    if (!sync_leads(c))
        return !cluster_sync_on(c);
    wanted_update(c);
    return memcmp(c->sync.ownership.wanted, c->sync.lead.stored.slots, BUS_SLOTS_SIZE) == 0;
}

/* Without a term, this primary cannot unlist a slot, and its successor would take it back. */
static bool unlisting_is_due(const struct cluster *c)
{
    uint8_t leaving[BUS_SLOTS_SIZE];
    const struct sync_record *own = sync_own_record(c);
    sync_transfer_moving(c, leaving);
    return sync_record_binds(own) && (slots_common(own->slots, leaving) < SLOTS ||
                                      slots_common(own->slots, c->sync.transfer.released) < SLOTS);
}

void sync_ownership_hold_reply(struct cluster *c, const struct cluster_admin *admin)
{
    struct cluster_pending *p = c->pending_count ? &c->pending[c->pending_count - 1] : NULL;
    const struct sync_record *own = sync_own_record(c);
    if (!p || p->id != admin->id)
        return;
    bool waits = sync_record_is_strict(own)
                     ? slots_owned(c, own->slots, c->self) < c->self->slot_count
                 : sync_leads(c) ? !all_are_listed(c)
                                 : unlisting_is_due(c);
    if (waits || sync_transfer_is_blocked(c))
        p->listed_until_us = c->now_us + cluster_timeout_us(c);
}

static void replies_release(struct cluster *c)
{
    for (uint32_t i = 0; i < c->pending_count; i++) {
        struct cluster_pending *p = &c->pending[i];
        if (p->listed_until_us == 0)
            continue;
        bool listed = all_are_listed(c);
        if (!listed && c->now_us < p->listed_until_us)
            continue;
        p->listed_until_us = 0;
        if (p->version != 0)
            p->version = c->view_version + (c->view_want == CLUSTER_WANT_NOW);
        if (listed)
            continue;
        free(p->text);
        p->text = must_strdup("-ERR The shard's witnesses have not stored the change of its "
                              "slots yet: see CLUSTER SYNC STATUS\r\n");
        p->len = strlen(p->text);
    }
}

/* ---- each step ---- */

static void heir_follow(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    if (!o->heir[0] || sync_ownership_has_slots(c) || import_is_undecided(c) ||
        (c->sync.phase == SYNC_LEADING && sync_record_has_slots(&c->sync.lead.stored)))
        return;
    struct cluster_node *heir = cluster_node_find(c, o->heir);
    const struct cluster_node *ours = c->self->primary ? c->self->primary : c->self;
    o->heir[0] = '\0';
    heir = heir && heir->primary ? heir->primary : heir;
    if (!heir || heir == c->self || !node_has_slots(heir) || ours->slot_count > 0)
        return;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Configuration change detected. Reconfiguring myself as a replica of %s", heir->id);
    cluster_self_follow(c, heir);
    sync_term_end(c, 0);
}

/* A record that lists a slot which its primary no longer claims is probably outdated. That primary
 * may be cut off from this node, so other peers are asked. */
static void givers_refresh(struct cluster *c)
{
    constexpr unsigned PEERS_ASKED = 2;
    if (bus_slot_next(c->unclaimed, 0, true) == SLOTS)
        return;
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (!sync_record_binds(record) || slots_common(record->slots, c->unclaimed) == SLOTS)
            continue;
        const struct cluster_node *peer;
        for (unsigned asked = 0; asked < PEERS_ASKED && (peer = peer_draw(c)); asked++)
            sync_record_show(c, peer, record);
    }
}

/* The record of another shard that lists a slot of this node may be outdated. */
static void rivals_refresh(struct cluster *c)
{
    struct sync_ownership *o = &c->sync.ownership;
    if (!node_has_slots(c->self) || slots_common(o->foreign, c->shown.slots) == SLOTS)
        return;
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (sync_record_binds(record) && !sync_same_id(record->shard, c->self->shard_id) &&
            slots_common(record->slots, c->shown.slots) < SLOTS)
            sync_record_refresh(c, record);
    }
}

void sync_ownership_advance(struct cluster *c)
{
    if (!node_is_primary(c->self))
        c->sync.ownership.outbid = false;
    if (c->sync.phase == SYNC_LEADING && c->sync.lead.established) {
        reclaim(c);
        wanted_update(c);
        /* A frame has changed the table, and only other events lead to a proposal. */
        if (!c->sync.lead.proposing &&
            memcmp(c->sync.ownership.wanted, c->sync.lead.stored.slots, BUS_SLOTS_SIZE) != 0)
            sync_due(c, c->now_us + 1);
    }
    replies_release(c);
    heir_follow(c);
    if (c->now_us < c->sync.ownership.refresh_us)
        return;
    c->sync.ownership.refresh_us = c->now_us + REFRESH_US;
    rivals_refresh(c);
    givers_refresh(c);
}
