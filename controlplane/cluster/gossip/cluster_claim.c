/* Who owns a slot: the primary that claims it with the greatest config epoch. A primary's header
 * says its claims; most headers say exactly what the table has, which one comparison of hashes
 * finds out. A slot that its owner does not claim any more stays bound to it, so that the cluster
 * does not go down, but whoever claims it gets it, and UPDATE does not spread it. The record of a
 * shard with synchronous replication overrides the epochs (sync_ownership.h). */
#include <string.h>
#include "cluster_gossip.h"
#include "open_slots.h"
#include "slot_handover.h"
#include "sync.h"
#include "sync_ownership.h"

struct claim {
    struct cluster_node *claimant, *our_primary; /* ourselves, or whom we follow */
    uint64_t epoch;
    const uint8_t *slots;
    uint32_t claimed, owned, taken_from_us; /* counts; in the table then; from our shard */
    bool differs;                           /* from the table, also afterwards */
    bool barred;                            /* in part, by the record of a synchronous shard */
};

/* With equal epochs the owner keeps its slots, unless it is this node and the claimant is its
 * successor. The order of their IDs would otherwise decide, and could undo the failover. In a
 * synchronous shard the terms decide instead, because the claimant may lack acknowledged writes. */
static bool outranks(const struct cluster *c, const struct claim *claim,
                     const struct cluster_node *owner)
{
    if (claim->epoch != owner->config_epoch)
        return claim->epoch > owner->config_epoch;
    bool is_successor = claim->epoch != 0 && claim->epoch == claim->claimant->tied_epoch;
    return owner == c->self && is_successor && !cluster_sync_on(c);
}

static void slot_claimed(struct cluster *c, struct claim *claim, unsigned slot)
{
    struct cluster_node *owner = cluster_slot_node(c, slot);
    claim->claimed++;
    if (owner == claim->claimant) {
        claim->owned++;
        bus_slot_set(c->unclaimed, slot, false);
        return;
    }
    claim->differs = true;
    if (sync_ownership_bars(c, claim->claimant, claim->epoch, slot)) {
        claim->barred = true;
        return;
    }
    if (owner && owner == claim->our_primary &&
        handover_defends(c, claim->claimant, claim->epoch, slot))
        return;
    if (owner && !outranks(c, claim, owner) && !bus_slot_get(c->unclaimed, slot))
        return;
    bool reopens = owner == c->self && open_slots_reclaimed(c, slot, claim->claimant);
    if (owner && owner == claim->our_primary && !reopens)
        claim->taken_from_us++;
    if (owner && owner == claim->our_primary && sync_ownership_may_delete(c, claim->claimant, slot))
        cluster_slot_lose(c, slot);
    cluster_slot_set(c, slot, claim->claimant);
    if (reopens) {
        cluster_slot_set_importing(c, slot, claim->claimant);
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Slot %u is being imported again, because node %s has replaced its source and "
                    "claims it. Complete the move, for example with redis-cli --cluster fix",
                    slot, claim->claimant->id);
    }
    claim->owned++;
}

/* What follows for our own role. */
static void claim_consequences(struct cluster *c, const struct claim *claim)
{
    struct cluster_node *ours = claim->our_primary;
    /* A successor is in our shard. A Redis 7.0 node has no shard id: it is taken for a successor
     * if it claims exactly our slots, which fails when we learn of them in parts. */
    bool successor = claim->claimed == claim->taken_from_us ||
                     memcmp(claim->claimant->shard_id, c->self->shard_id, BUS_NAME_SIZE) == 0;
    bool follow = claim->taken_from_us > 0 && ours &&
                  (ours->slot_count == 0 || handover_passes_to(c, ours, claim->claimant)) &&
                  (c->config.allow_replica_migration || successor);
    struct cluster_node *primary = claim->claimant;
    /* The last slot may have moved on to another shard since the failover. */
    if (claim->taken_from_us > 0 && ours && ours->slot_count == 0 && handover_successor(c, ours)) {
        primary = handover_successor(c, ours);
        follow = true;
    }
    if (follow && !sync_ownership_postpones(c, primary)) {
        /* Failed over, or our primary was: its successor has the data that we would want. */
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Configuration change detected. Reconfiguring myself as a replica of %s",
                    primary->id);
        cluster_self_follow(c, primary);
    }
}

void cluster_claim(struct cluster *c, struct cluster_node *claimant, uint64_t epoch,
                   const uint8_t *slots)
{
    CHECK(claimant != c->self);
    uint64_t hash = key_hash(slice_from(slots, BUS_SLOTS_SIZE)) | 1;
    if (claimant->claim_hash == hash || sync_defends(c, claimant, epoch, slots))
        return;
    struct claim claim = {.claimant = claimant,
                          .our_primary = node_is_primary(c->self) ? c->self : c->self->primary,
                          .epoch = epoch,
                          .slots = slots};
    for (unsigned slot = 0; (slot = bus_slot_next(slots, slot, true)) < SLOTS; slot++)
        slot_claimed(c, &claim, slot);
    for (unsigned slot = 0; claimant->slot_count > claim.owned && slot < SLOTS; slot++) {
        if (c->slots[slot] != claimant->handle || bus_slot_get(slots, slot))
            continue;
        bus_slot_set(c->unclaimed, slot, true);
        claim.differs = true;
    }
    if (!claim.differs)
        claimant->claim_hash = hash;
    if (claim.barred)
        sync_ownership_object(c, claimant, slots);
    claim_consequences(c, &claim);
}

void cluster_claim_correct(struct cluster *c, struct cluster_node *sender,
                           const struct bus_header *h)
{
    const struct cluster_node *shown = node_is_primary(sender) ? sender : sender->primary;
    const struct cluster_link *link = cluster_link_to(sender);
    if (!shown || !link)
        return;
    if (shown->claim_hash != 0 &&
        shown->claim_hash == (key_hash(slice_from(h->slots, BUS_SLOTS_SIZE)) | 1))
        return;
    if (shown == c->self && h->config_epoch >= c->shown.config_epoch &&
        memcmp(h->slots, c->shown.slots, BUS_SLOTS_SIZE) == 0)
        return; /* a replica of ours */
    for (unsigned slot = 0; (slot = bus_slot_next(h->slots, slot, true)) < SLOTS; slot++) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        if (!owner || owner == sender || owner->config_epoch <= h->config_epoch)
            continue;
        if (owner == c->self && (!c->shown.primary || !bus_slot_get(c->shown.slots, slot)))
            continue; /* not ours to show yet */
        cluster_log(c, LOG_LEVEL_VERBOSE,
                    "Node %s has old slots configuration, sending an UPDATE message about %s",
                    sender->id, owner->id);
        cluster_send_take(c, link->id, cluster_build_update(c, owner));
        return;
    }
}

void cluster_epoch_collision(struct cluster *c, struct cluster_node *sender)
{
    if (!node_is_primary(c->self) || !node_is_primary(sender) || c->self->arbiter ||
        sender->arbiter || sender->config_epoch != c->self->config_epoch)
        return;
    enum handover_tie tie = handover_tie(c, sender);
    if (tie == HANDOVER_TIE_FOLLOW) {
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Reconfiguring this node as a replica of %s, which was elected in this shard "
                    "during a slot migration",
                    sender->id);
        cluster_self_follow(c, sender);
    }
    if (tie == HANDOVER_TIE_FOLLOW || tie == HANDOVER_TIE_WAIT)
        return;
    if (tie == HANDOVER_TIE_BY_ID && memcmp(sender->id, c->self->id, BUS_NAME_SIZE) <= 0)
        return; /* the one with the smaller id moves on */
    c->current_epoch++;
    c->self->config_epoch = c->current_epoch;
    cluster_self_changed(c);
    cluster_log(c, LOG_LEVEL_VERBOSE,
                "WARNING: configEpoch collision with node %s. configEpoch set to %llu", sender->id,
                (unsigned long long)c->self->config_epoch);
}

void cluster_slots_loaded(struct cluster *c)
{
    /* A strict shard moves no slot key by key, so such keys come from an outdated file. */
    if (!node_is_primary(c->self) || sync_record_is_strict(sync_own_record(c)) || c->self->arbiter)
        return;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        struct cluster_node *owner = cluster_slot_node(c, slot);
        if (owner == c->self || cluster_slot_importing(c, slot) || handover_covers(c, slot) ||
            c->env.slot_key_count(c->env.ctx, slot) == 0)
            continue;
        const struct sync_record *record = sync_ownership_record(c, slot);
        if (sync_record_is_strict(record) || (record && (!owner || record == sync_own_record(c))))
            continue;
        if (!owner) {
            cluster_log(c, LOG_LEVEL_WARNING,
                        "I have keys for unassigned slot %u. Taking responsibility for it.", slot);
            cluster_slot_set(c, slot, c->self);
        } else {
            cluster_log(c, LOG_LEVEL_WARNING,
                        "I have keys for slot %u, but the slot is assigned to another node. "
                        "Setting it to importing state.",
                        slot);
            cluster_slot_set_importing(c, slot, owner);
        }
    }
}
