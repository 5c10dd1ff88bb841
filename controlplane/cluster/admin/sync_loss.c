/* CLUSTER SYNC ACCEPT-LOSS: the operator gives up answered writes, so that slots are served again.
 * The node then wins a term without being a member, which also ends the terms of all others. */
#include "cluster_admin.h"
#include "slot_handover.h"
#include "sync.h"
#include "sync_ownership.h"

#define ORPHANED_VALID_US (3 * SECOND)
#define NO_DATA "This node is loading its data, or cannot be in an in-sync set"

static void term_force(struct cluster *c)
{
    sync_term_force(c, c->now_us + SYNC_ACCEPT_LOSS_US);
    c->sync.counts.losses_accepted++;
}

/* ---- this node's shard ---- */

static bool voters_are_reachable(const struct cluster *c)
{
    struct sync_witnesses none = {0}, chosen;
    sync_witnesses_choose(c, &none, &chosen);
    return sync_witnesses_reachable(c, &chosen);
}

static const char *loss_obstacle(const struct cluster *c)
{
    const struct sync *s = &c->sync;
    const struct sync_record *record = sync_own_record(c);
    if (!record)
        return "Synchronous replication is not enabled in this shard. To replace a lost shard with "
               "this node, add the ID of one of its nodes";
    if (s->incarnation == 0)
        return NO_DATA;
    if (sync_membership_elsewhere(c))
        return "This node is still in the in-sync set of its former shard, and has that shard's "
               "data";
    if (sync_primary_leads(c))
        return "The shard's primary is in the in-sync set and has a term, so nothing is lost";
    if (sync_leads(c) && (handover_in_doubt(c) || sync_ownership_is_contested(c)))
        return NULL;
    if (sync_self_is_member(c) && sync_witnesses_reachable(c, &record->witnesses) &&
        sync_witnesses_reachable(c, &record->former))
        return "This node is in the in-sync set and can reach the witnesses, so nothing is lost";
    if (cluster_voters_explicit(c) && !voters_are_reachable(c))
        return "A majority of the voters is unreachable. " QUORUM_REMEDY;
    if (node_is_primary(c->self) && sync_self_is_member(c) && !voters_are_reachable(c))
        return "A majority of the primaries is unreachable, so this node cannot choose new "
               "witnesses. First fail over or replace the lost shards";
    return NULL;
}

const char *sync_accept_loss(struct cluster *c)
{
    const char *obstacle = loss_obstacle(c);
    if (obstacle)
        return obstacle;
    cluster_alarm(c, "CLUSTER SYNC ACCEPT-LOSS: this node takes over its shard with the data that "
                     "it has. Acknowledged writes may be lost");
    /* A primary without a term has not asked the target yet, which may well answer. */
    if (sync_leads(c))
        (void)handover_abandon(c);
    if (!node_is_primary(c->self)) {
        c->current_epoch = cluster_epoch_max(c) + 1;
        cluster_self_promote(c, c->current_epoch);
    }
    term_force(c);
    return NULL;
}

/* ---- a lost shard ---- */

/* A new node may know a lost one from gossip alone, which does not name its shard. */
static const struct sync_entry *entry_named(const struct cluster *c, struct slice text)
{
    char id[BUS_NAME_SIZE + 1];
    if (!node_id_parse(text, id))
        return NULL;
    const struct cluster_node *n = cluster_node_find(c, id);
    const struct sync_entry *e = sync_entry_find(c, n ? n->shard_id : id);
    for (uint32_t i = 0; !e && i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (sync_record_member(record, id) &&
            (sync_record_has_slots(record) || !record->has_holdings))
            e = c->sync.entries[i];
    }
    return e && e->stored.record.on ? e : NULL;
}

/* A new node cannot complete a handshake with a dead one, so it relies on the voters' reports. */
static bool is_lost(const struct cluster *c, const struct sync_entry *e)
{
    return !sync_shard_works(c, e->stored.shard) && e->orphaned_us != 0 &&
           c->now_us - e->orphaned_us < ORPHANED_VALID_US;
}

static const char *adoption_obstacle(const struct cluster *c, const struct sync_entry *e)
{
    if (!e)
        return "No known shard with synchronous replication has this ID or a member with it. If "
               "this node has just joined the cluster, try again";
    const struct sync_record *record = &e->stored.record;
    if (c->self->arbiter)
        return "An arbiter cannot have slots";
    if (!node_is_primary(c->self) || sync_ownership_has_slots(c) || c->jobs.active_count > 0 ||
        c->handovers.count > 0 ||
        (record->has_holdings && slots_owned(c, record->slots, c->self) < c->self->slot_count))
        return "Only a primary without slots can replace a lost shard";
    if (c->sync.incarnation == 0)
        return NO_DATA;
    if (!is_lost(c, e))
        return "That shard may still have a working node. Run CLUSTER SYNC ACCEPT-LOSS there, "
               "without an ID, or try again when all its nodes are flagged as failed";
    return NULL;
}

const char *sync_accept_loss_of(struct cluster *c, struct slice id)
{
    const struct sync_entry *e = entry_named(c, id);
    if (e && sync_same_id(e->stored.shard, c->self->shard_id))
        return sync_accept_loss(c);
    const char *obstacle = adoption_obstacle(c, e);
    if (obstacle)
        return obstacle;
    cluster_alarm(
        c,
        "CLUSTER SYNC ACCEPT-LOSS: this node replaces the lost shard %s. Its acknowledged "
        "writes are lost",
        e->stored.shard);
    cluster_node_set_shard_id(c, c->self, e->stored.shard);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        bool listed = e->stored.record.has_holdings
                          ? bus_slot_get(e->stored.record.slots, slot)
                          : owner && sync_same_id(owner->shard_id, e->stored.shard);
        if (listed && !bus_slot_get(c->sync.ownership.foreign, slot))
            cluster_slot_set(c, slot, c->self);
    }
    c->self->config_epoch = c->current_epoch = cluster_epoch_max(c) + 1;
    c->sync.first = false;
    term_force(c);
    return NULL;
}
