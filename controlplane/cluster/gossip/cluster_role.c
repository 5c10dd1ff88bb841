/* What a node says of its own role, in a header or in its record, and what follows for this node's
 * role. */
#include <string.h>
#include "cluster_gossip.h"
#include "slot_handover.h"
#include "sync_ownership.h"

/* Returns true if n wrote its record, that of a replica, before it got its known config epoch. A
 * node's current epoch is never below its config epoch, and a candidate's is the one to be won. */
static bool record_precedes_promotion(const struct cluster_node *n, const struct bus_header *h)
{
    if (node_record_says(n, NODE_RECORD_CANDIDATE))
        return h->current_epoch <= n->config_epoch;
    return h->current_epoch < n->config_epoch;
}

/* Two links and any number of relays carry a node's news, with no order between them. Old news
 * would revert its role and free its slots. Current news has no smaller record version or current
 * epoch, and no smaller config epoch from a primary, or from a node that gives up slots. A node
 * that keeps showing less for a node timeout means it: it was reset, or an operator moved its
 * slots. */
bool cluster_header_is_late(struct cluster *c, struct cluster_node *n, const struct bus_header *h)
{
    bool old_version =
        h->record_version != 0 && n->records.bytes && h->record_version < n->records.view.version;
    bool old_claim = h->config_epoch < n->config_epoch && (!h->replica_of || node_has_slots(n));
    /* A record's current epoch is that of its last change. */
    bool is_record = h->sender == NULL;
    bool old_epoch = !is_record && h->current_epoch < n->current_epoch;
    if (!old_version && !old_claim && !old_epoch) {
        n->doubt_us = 0;
        return false;
    }
    if (n->doubt_us == 0)
        n->doubt_us = c->now_us;
    /* The last record of a dead or downgraded node can be older than an UPDATE or a promotion, and
     * never becomes true again. */
    bool is_obsolete = is_record && (!h->replica_of || record_precedes_promotion(n, h));
    if (c->now_us - n->doubt_us <= cluster_timeout_us(c) || is_obsolete) {
        c->counts.headers_late++;
        return true;
    }
    n->current_epoch = h->current_epoch;
    if (!h->replica_of && !node_is_primary(n))
        n->config_epoch = h->config_epoch; /* the other was its primary's */
    return false;
}

/* A replica's header shows its primary's slots and epoch. So the header of a demoted primary names
 * the new owner of its slots, which this node may be unable to hear. */
static void slots_pass_on(struct cluster *c, const struct cluster_node *from,
                          struct cluster_node *to, const struct bus_header *h)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    bool passes = false;
    bool is_news = h->config_epoch > to->config_epoch ||
                   (h->config_epoch == to->config_epoch && node_is_primary(to));
    if (to == c->self || !is_news || h->config_epoch <= from->config_epoch)
        return;
    SLOTS_EACH (slot, h->slots) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        bus_slot_set(slots, slot, owner == from || owner == to);
        passes |= owner == from;
    }
    if (!passes)
        return;
    cluster_node_set_primary(c, to);
    to->config_epoch = h->config_epoch;
    cluster_claim(c, to, h->config_epoch, slots);
}

/* A chain of replicas within the shard leads to its primary. */
static void chain_shorten(struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    if (!primary || !primary->primary)
        return;
    struct cluster_node *leader = c->handles[cluster_shard_of(primary)->handle];
    bool is_ours = node_in_shard(leader, c->self->shard_id);
    bool is_overdue = c->chain_us != 0 && c->now_us - c->chain_us > cluster_timeout_us(c);
    if (!node_is_primary(leader) || !(is_ours || is_overdue))
        return;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Reconfiguring this node as a replica of %s: its primary %s is itself a replica of "
                "that node",
                leader->id, primary->id);
    cluster_self_follow(c, leader);
}

void cluster_role_take(struct cluster *c, struct cluster_node *n, const struct bus_header *h)
{
    if (h->current_epoch > n->current_epoch)
        n->current_epoch = h->current_epoch;
    n->flags &= (uint16_t)~BUS_NODE_NOFAILOVER;
    n->flags |= h->flags & BUS_NODE_NOFAILOVER;
    if (!h->replica_of) {
        cluster_node_set_primary(c, n);
        cluster_claim(c, n, h->config_epoch, h->slots);
    } else {
        struct cluster_node *primary = cluster_member_find(c, h->replica_of);
        if (primary == n)
            primary = NULL;
        if (primary && node_has_slots(n))
            slots_pass_on(c, n, primary, h);
        cluster_node_set_replica(c, n, primary);
        if (h->config_epoch > n->config_epoch)
            n->config_epoch = h->config_epoch;
    }
    chain_shorten(c);
}

void cluster_shard_take(struct cluster *c, struct cluster_node *n, const void *shard_id)
{
    cluster_node_set_shard_id(c, n, shard_id);
    /* A shard does not abandon its slots because its primary has been reset. */
    if (c->self->primary == n && !sync_ownership_has_slots(c))
        cluster_node_set_shard_id(c, c->self, shard_id);
}

/* Concurrent CLUSTER REPLICATE commands can make a ring of replicas. Only the primary's own word
 * proves that, because a silent primary may have any role by now. */
static void ring_break(struct cluster *c)
{
    struct cluster_node *primary = c->self->primary;
    if (node_is_primary(cluster_shard_of(primary)) || node_is_silent(c, primary))
        return;
    c->chain_us = 0;
    if (primary->primary != c->self) {
        cluster_self_follow(c, primary->primary);
    } else if (memcmp(c->self->id, primary->id, BUS_NAME_SIZE) < 0) {
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Node %s and this node are replicas of each other: promoting this node to "
                    "primary",
                    primary->id);
        cluster_self_promote(c, 0);
    }
}

void cluster_role_tick(struct cluster *c)
{
    handover_deletions_expire(c);
    chain_shorten(c);
    const struct cluster_node *primary = c->self->primary;
    if (!primary || !primary->primary)
        c->chain_us = 0;
    else if (c->chain_us == 0)
        c->chain_us = c->now_us;
    else if (c->now_us - c->chain_us > cluster_timeout_us(c))
        ring_break(c);
}
