#include "sim_promises.h"
#include <string.h>
#include "cluster_state.h"
#include "sim_data.h"
#include "sim_sync.h"

#define SAMPLE_US (50 * MS)
#define AGREE_SHORTEST_US (3 * SECOND)
/* For a link to return: a connection attempt that began during the cut, and the pause after it. */
#define RECONNECT_US (2500 * MS)
/* Beyond the node timeout: a better replica that cannot win is waited for, and reports are relayed.
 */
#define ELECTION_US (2 * SECOND)
#define HOLD_LONGEST_US (500 * MS)    /* until a replica that does not answer has been removed */
#define ELECTABLE_AGE_US (8 * SECOND) /* well within cluster-replica-validity-factor */

static bool reaches(const struct sim *sim, unsigned a, unsigned b)
{
    if (!sim_node_awake(&sim->nodes[a]) || !sim_node_awake(&sim->nodes[b]))
        return false;
    return a == b || sim_net_connects(sim, a, b) || sim_net_connects(sim, b, a);
}

/* Returns a bit for each node to which some path leads. */
static uint32_t connected(const struct sim *sim, unsigned from)
{
    uint32_t set = 1u << from, before = 0;
    while (set != before) {
        before = set;
        for (unsigned a = 0; a < sim->count; a++)
            for (unsigned b = 0; set >> a & 1 && b < sim->count; b++)
                set |= (uint32_t)reaches(sim, a, b) << b;
    }
    return set;
}

static uint64_t agree_us(const struct sim *sim)
{
    return sim_timeout_us(sim) > AGREE_SHORTEST_US ? sim_timeout_us(sim) : AGREE_SHORTEST_US;
}

/* A link that loses one direction still delivers the other one, until its opener gives it up. */
static uint64_t replace_us(const struct sim_promises *p)
{
    return sim_timeout_us(p->sim) * (p->one_way ? 2 : 1) + ELECTION_US;
}

/* Two shards may have to be replaced in turn. */
static uint64_t rest_us(const struct sim *sim)
{
    return RECONNECT_US + 2 * (2 * sim_timeout_us(sim) + ELECTION_US);
}

uint64_t sim_promises_span_us(const struct sim *sim)
{
    uint64_t attempt_us = 2 * sim_timeout_us(sim) + 2 * SECOND;
    return rest_us(sim) + attempt_us;
}

/* ---- 1: news travels by any path ---- */

/* Counts the slots that `other` has given to a node outside `reachable`, and that `node` knows to
 * be given up. They stay bound to `other` until the claim of their new owner arrives. */
static unsigned slots_awaiting_claim(const struct sim *sim, const struct sim_node *node,
                                     const struct sim_node *other, uint32_t reachable)
{
    unsigned count = 0;
    for (unsigned slot = 0; (slot = bus_slot_next(node->c->unclaimed, slot, true)) < SLOTS;
         slot++) {
        const char *former_id = sim_node_owner(node, slot), *new_id = sim_node_owner(other, slot);
        if (!former_id || !new_id || strcmp(former_id, other->id) != 0)
            continue;
        for (unsigned i = 0; i < sim->count; i++)
            count += !(reachable >> i & 1) && strcmp(sim->nodes[i].id, new_id) == 0;
    }
    return count;
}

static const char *disagreement(const struct sim *sim, const struct sim_node *node,
                                const struct sim_node *other, uint32_t reachable)
{
    struct cluster_peer peer;
    if (!cluster_peer_get(node->c, other->id, &peer))
        return "the existence";
    bool primary = sim_node_is_primary(other);
    if (primary != ((peer.flags & BUS_NODE_MASTER) != 0))
        return "the role";
    if (primary && peer.config_epoch != sim_node_config_epoch(other))
        return "the config epoch";
    unsigned awaiting = slots_awaiting_claim(sim, node, other, reachable);
    if (peer.slot_count - awaiting != sim_node_peer_slots(other, other))
        return "the slots";
    const char *id = sim_node_primary_id(other);
    if (id && strcmp(peer.primary_id, id) != 0)
        return "the primary";
    return NULL;
}

static void agreement_check(const struct sim_promises *p)
{
    struct sim *sim = p->sim;
    if (sim->now_us - p->changed_us <= agree_us(sim))
        return;
    for (unsigned a = 0; a < sim->count; a++) {
        uint32_t reachable = connected(sim, a);
        for (unsigned b = 0; b < sim->count; b++) {
            if (b == a || !(reachable >> b & 1))
                continue;
            const char *what = disagreement(sim, &sim->nodes[a], &sim->nodes[b], reachable);
            if (what)
                sim_fail(sim, "(promise 1) node %u does not know %s of node %u", a, what, b);
        }
    }
}

static void roles_watch(struct sim_promises *p)
{
    struct sim *sim = p->sim;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        if (!node->running)
            continue;
        const char *id = sim_node_primary_id(node);
        uint64_t role = id ? bus_load64((const uint8_t *)id)
                           : sim_node_config_epoch(node) * SLOTS + sim_node_peer_slots(node, node);
        if (role != p->roles[i])
            p->changed_us = sim->now_us;
        p->roles[i] = role;
    }
}

/* ---- 2 and 3: which primary stays ---- */

/* Returns true if the node reaches a majority of the voters, not counting those that reach
 * `avoided`, which is SIM_FAULTY_MAX for no node. */
static bool has_majority(const struct sim_promises *p, unsigned node, unsigned avoided)
{
    const struct sim *sim = p->sim;
    unsigned count = 0;
    for (unsigned shard = 0; shard < sim->options.primaries; shard++) {
        unsigned voter = p->shards[shard].owner;
        count += reaches(sim, node, voter) &&
                 (avoided == SIM_FAULTY_MAX || !reaches(sim, voter, avoided));
    }
    return count > sim->options.primaries / 2;
}

static bool reaches_most(const struct sim_node *node, const struct sync_witnesses *witnesses)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < witnesses->count; i++)
        count +=
            reaches(node->sim, node->index, sim_node_by_id(node->sim, witnesses->ids[i])->index);
    return witnesses->count == 0 || count > witnesses->count / 2;
}

/* Only a shard's primary replaces its witnesses, so they can be former voters. */
static bool may_win_term(const struct sim_node *node)
{
    const struct sync_record *record = sim_sync_record(node);
    return sim_sync_is_member(node) && reaches_most(node, &record->witnesses) &&
           reaches_most(node, &record->former);
}

static bool is_replaceable(const struct sim_promises *p, unsigned owner)
{
    const struct sim *sim = p->sim;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_replica *r = &sim->nodes[i].replica;
        bool electable = sim->nodes[i].running && r->synced &&
                         strcmp(r->following, sim->nodes[owner].id) == 0 &&
                         sim->now_us - r->contact_us < ELECTABLE_AGE_US;
        if (sim_sync_record(&sim->nodes[i]))
            electable =
                strcmp(r->following, sim->nodes[owner].id) == 0 && may_win_term(&sim->nodes[i]);
        if (electable && has_majority(p, i, owner))
            return true;
    }
    return false;
}

static void since_update(const struct sim *sim, uint64_t *since_us, bool holds)
{
    if (!holds)
        *since_us = 0;
    else if (*since_us == 0)
        *since_us = sim->now_us;
}

/* Returns the node that has claimed the shard with the lowest epoch above its owner's, or NULL. */
static const struct sim_node *next_owner(const struct sim_promises *p, unsigned shard)
{
    const struct sim *sim = p->sim;
    const struct sim_node *next = NULL;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        const char *owner =
            node->running ? sim_node_owner(node, sim_shard_first(sim, shard)) : NULL;
        if (!owner || strcmp(owner, node->id) != 0)
            continue;
        uint64_t epoch = sim_node_config_epoch(node);
        if (epoch > p->shards[shard].epoch && (!next || epoch < sim_node_config_epoch(next)))
            next = node;
    }
    return next;
}

/* A link that has just been restored may have no connection yet. */
static bool has_settled_majority(const struct sim_promises *p, const struct sim_shard_watch *w)
{
    const struct sim *sim = p->sim;
    unsigned count = 0;
    for (unsigned shard = 0; shard < sim->options.primaries; shard++) {
        uint64_t since_us = p->reached_us[w->owner][p->shards[shard].owner];
        count += since_us != 0 && sim->now_us - since_us > RECONNECT_US;
    }
    return count > sim->options.primaries / 2 && w->majority_us != 0 &&
           sim->now_us - w->majority_us > RECONNECT_US;
}

static void majorities_watch(struct sim_promises *p)
{
    for (unsigned a = 0; a < p->sim->count; a++)
        for (unsigned b = 0; b < p->sim->count; b++) {
            if (reaches(p->sim, a, b) && p->reached_us[a][b] == 0)
                p->changed_us = p->sim->now_us;
            since_update(p->sim, &p->reached_us[a][b], reaches(p->sim, a, b));
        }
    for (unsigned shard = 0; shard < p->sim->options.primaries; shard++) {
        struct sim_shard_watch *w = &p->shards[shard];
        since_update(p->sim, &w->majority_us, has_majority(p, w->owner, SIM_FAULTY_MAX));
    }
}

/* Takes the earliest change of an owner, which can cost another primary its majority. Returns false
 * if there is none. */
static bool owner_change_take(struct sim_promises *p)
{
    struct sim *sim = p->sim;
    const struct sim_node *first = NULL;
    unsigned shard = 0;
    for (unsigned i = 0; i < sim->options.primaries; i++) {
        const struct sim_node *next = next_owner(p, i);
        if (next && (!first || sim_node_config_epoch(next) < sim_node_config_epoch(first))) {
            first = next;
            shard = i;
        }
    }
    if (!first)
        return false;
    struct sim_shard_watch *w = &p->shards[shard];
    bool was_safe = has_settled_majority(p, w);
    if (first->index != w->owner && was_safe && !(p->hands_over >> shard & 1))
        sim_fail(sim, "(promise 2) node %u has replaced node %u, which reaches a majority",
                 first->index, w->owner);
    if (first->index != w->owner) {
        p->hands_over &= ~(1u << shard);
        *w = (struct sim_shard_watch){.owner = first->index};
    }
    w->epoch = sim_node_config_epoch(first);
    return true;
}

static void replacement_check(struct sim_promises *p, unsigned shard)
{
    struct sim *sim = p->sim;
    struct sim_shard_watch *w = &p->shards[shard];
    since_update(sim, &w->replaceable_us, is_replaceable(p, w->owner));
    if (w->replaceable_us != 0 && sim->now_us - w->replaceable_us > replace_us(p))
        sim_fail(sim, "(promise 3) node %u has not been replaced in %llu ms", w->owner,
                 (unsigned long long)(replace_us(p) / MS));
}

static void service_check(struct sim_promises *p)
{
    struct sim *sim = p->sim;
    /* A primary that returns from a minority waits for up to a node timeout. */
    uint64_t patience_us = RECONNECT_US + sim_timeout_us(sim) + SECOND;
    for (unsigned shard = 0; shard < sim->options.primaries; shard++) {
        uint64_t since_us = p->shards[shard].majority_us;
        if (since_us == 0 || sim->now_us - since_us <= patience_us)
            return;
    }
    for (unsigned shard = 0; shard < sim->options.primaries; shard++) {
        const struct sim_node *owner = &sim->nodes[p->shards[shard].owner];
        /* Besides the pause of a handover, a change of the faults can stop a primary that has
         * exchanged one of its voters for another. */
        if (owner->pausing || sim->now_us - p->fault_us <= patience_us)
            continue;
        unsigned slot = sim_shard_first(sim, shard);
        struct sim_shard_watch *w = &p->shards[shard];
        since_update(sim, &w->holding_us, !sim_shell_serves(owner, 0, slot));
        if (w->holding_us != 0 && sim->now_us - w->holding_us > HOLD_LONGEST_US)
            sim_fail(sim, "(promise 2) node %u holds its replies for more than %llu ms",
                     owner->index, HOLD_LONGEST_US / MS);
        if (!sim_shell_executes(owner, 0, slot))
            sim_fail(sim,
                     "(promise 2) node %u does not serve, but every primary reaches a majority",
                     owner->index);
    }
}

/* ---- 4: the cluster comes to rest ---- */

static void rest_check(struct sim_promises *p)
{
    struct sim *sim = p->sim;
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        if (!node->running || sim_node_current_epoch(node) <= p->epoch)
            continue;
        p->epoch = sim_node_current_epoch(node);
        if (sim->now_us - p->fault_us > rest_us(sim))
            sim_fail(sim, "(promise 4) node %u has raised the epoch %llu ms after the last change",
                     i, (unsigned long long)((sim->now_us - p->fault_us) / MS));
    }
}

void sim_promises_begin(struct sim_promises *p, struct sim *sim)
{
    *p = (struct sim_promises){.sim = sim};
    for (unsigned a = 0; a < sim->count; a++)
        for (unsigned b = 0; b < sim->count; b++)
            p->reached_us[a][b] = SIM_START_US;
    for (unsigned shard = 0; shard < sim->options.primaries; shard++)
        p->shards[shard] = (struct sim_shard_watch){.owner = shard, .majority_us = SIM_START_US};
    sim_promises_disturb(p);
}

void sim_promises_disturb(struct sim_promises *p)
{
    struct sim *sim = p->sim;
    p->changed_us = p->fault_us = sim->now_us;
    p->one_way = false;
    for (unsigned shard = 0; shard < sim->options.primaries; shard++)
        p->shards[shard].holding_us = 0;
    for (unsigned a = 0; a < sim->count; a++)
        for (unsigned b = 0; b < sim->count; b++)
            p->one_way |= sim_net_blocked(sim, a, b) && !sim_net_blocked(sim, b, a);
    majorities_watch(p);
}

void sim_promises_run(struct sim_promises *p, uint64_t us)
{
    struct sim *sim = p->sim;
    for (uint64_t end_us = sim->now_us + us; sim->now_us < end_us;) {
        sim_run(sim, SAMPLE_US);
        roles_watch(p);
        do
            majorities_watch(p);
        while (owner_change_take(p));
        for (unsigned shard = 0; shard < sim->options.primaries; shard++)
            replacement_check(p, shard);
        agreement_check(p);
        service_check(p);
        rest_check(p);
    }
}
