/* The rules are tried in the order of reconcile_plan(). Each returns true if it has set the step.
 *
 * A shard is named by the index of its primary. A new shard is a primary without slots that will
 * receive some. A node stays if it is listed and works. */
#include "keyhash.h"
#include "reconcile_planner.h"

/* ---- shards ---- */

static bool may_change(const struct planner *p, uint32_t i)
{
    return stays(p, i) || (p->nodes[i].works && p->layout->prune);
}

/* An unlisted node gets a role only in order to be forgotten. */
static bool fits(const struct planner *p, uint32_t i, uint32_t shard, enum part part)
{
    if (shard == NONE || p->nodes[i].standing != STANDING_LISTED)
        return true;
    struct candidacy c = layout_candidacy(p->layout, i, shard, part);
    return fitness_fault(&c) == FAULT_NONE;
}

/* Returns true, and has set the step, if the node is unfit. */
static bool refuse_unfit(struct planner *p, uint32_t i, uint32_t shard, enum part part)
{
    p->step->part = part;
    return !fits(p, i, shard, part) && decide(p, STEP_UNFIT, i, shard);
}

static uint32_t shard_of(const struct planner *p, uint32_t i)
{
    return p->nodes[i].primary == NONE ? i : p->nodes[i].primary;
}

static bool is_empty_primary(const struct planner *p, uint32_t i)
{
    return !p->nodes[i].is_replica && !p->nodes[i].arbiter && !has_slots(p, i);
}

static unsigned staying_count(const struct planner *p, uint32_t shard)
{
    unsigned count = 0;
    each_copy (p, shard, i)
        count += stays(p, i);
    return count;
}

/* Counts the staying nodes, without the replicas that are unfit. */
static unsigned fit_count(const struct planner *p, uint32_t shard)
{
    unsigned count = 0;
    each_copy (p, shard, i)
        count += stays(p, i) && (i == shard || fits(p, i, shard, PART_REPLICA));
    return count;
}

static unsigned working_count(const struct planner *p, uint32_t shard)
{
    unsigned count = 0;
    each_copy (p, shard, i)
        count += p->nodes[i].works;
    return count;
}

/* Returns the shard with slots that has the fewest working nodes, among those that the node fits
 * into if there are any. */
static uint32_t smallest_shard(const struct planner *p, uint32_t node)
{
    uint32_t best = NONE;
    unsigned best_rank = UINT32_MAX;
    each_node (p, i) {
        unsigned rank = (unsigned)!fits(p, node, i, PART_REPLICA) << 16 | working_count(p, i);
        if (has_slots(p, i) && rank < best_rank) {
            best = i;
            best_rank = rank;
        }
    }
    return best;
}

/* Returns the pairs of staying nodes that share a domain, among the best spread p->size nodes of a
 * shard, after one node has left and another has joined. Either may be NONE. */
static int crowding(const struct planner *p, uint32_t shard, uint32_t leaving, uint32_t joining)
{
    uint32_t domains[LAYOUT_NODES_MAX];
    unsigned with_rank[LAYOUT_NODES_MAX], count = 0, pairs = 0;
    each_copy (p, shard, i)
        if (i != leaving && stays(p, i))
            domains[count++] = p->nodes[i].domain;
    if (joining != NONE)
        domains[count++] = p->nodes[joining].domain;
    /* A node's rank is the number of earlier nodes in its domain, which is the pairs it adds. */
    for (unsigned i = 0; i < count; i++) {
        unsigned rank = 0;
        with_rank[i] = 0;
        for (unsigned earlier = 0; earlier < i; earlier++)
            rank += domains[earlier] == domains[i];
        with_rank[rank]++;
    }
    for (unsigned rank = 0, taken = 0; rank < count; rank++)
        for (unsigned i = 0; i < with_rank[rank] && taken < p->size; i++, taken++)
            pairs += rank;
    return (int)pairs;
}

static bool may_lead(const struct planner *p, uint32_t i)
{
    return stays(p, i) && p->nodes[i].is_replica && p->nodes[i].electable &&
           fits(p, i, p->nodes[i].primary, PART_PRIMARY);
}

/* Returns the electable replica whose domain has the fewest other primaries, or NONE. */
static uint32_t successor(const struct planner *p, uint32_t shard)
{
    uint32_t best = NONE;
    unsigned fewest = UINT32_MAX;
    each_copy (p, shard, i) {
        uint32_t domain = p->nodes[i].domain;
        unsigned others = p->primaries[domain] - (domain == p->nodes[shard].domain);
        if (may_lead(p, i) && others < fewest) {
            best = i;
            fewest = others;
        }
    }
    return best;
}

static bool can_move(const struct planner *p, uint32_t i)
{
    if (!stays(p, i) || p->nodes[i].arbiter)
        return false;
    if (has_slots(p, i))
        return successor(p, i) != NONE;
    return p->nodes[i].is_replica || staying_count(p, i) == 1;
}

/* Returns the crowding that the node's shard gains if it gives the node to the target, or -1 if it
 * cannot spare it. Shards with slots take precedence over new ones. */
static int spare_cost(const struct planner *p, uint32_t i, uint32_t target)
{
    uint32_t shard = shard_of(p, i);
    if (shard == target || !can_move(p, i))
        return -1;
    if (!has_slots(p, shard) &&
        (!p->is_new_shard[shard] || (target != NONE && has_slots(p, target))))
        return 0;
    bool is_needed = fit_count(p, shard) <= p->size && fits(p, i, shard, PART_REPLICA);
    if (staying_count(p, shard) <= p->size || is_needed)
        return -1;
    return crowding(p, shard, i, NONE) - crowding(p, shard, NONE, NONE);
}

/* The target NONE stands for a shard of the node's own. */
static bool move(struct planner *p, uint32_t i, uint32_t target)
{
    if (target == NONE && p->nodes[i].is_old)
        return decide(p, STEP_TOO_OLD, i, NONE);
    if (has_slots(p, i))
        return decide(p, STEP_FAILOVER, successor(p, i), i);
    return decide(p, target == NONE ? STEP_DETACH : STEP_REPLICATE, i, target);
}

/* Gives a node that no shard needs to the smallest one. */
static bool attach(struct planner *p, uint32_t i)
{
    uint32_t shard = smallest_shard(p, i);
    return refuse_unfit(p, i, shard, PART_REPLICA) || move(p, i, shard);
}

/* Returns the spare node that crowds the target and its own shard least, or NONE. Of equal ones, it
 * prefers one that needs no failover, and then one without data. */
static uint32_t spare_find(const struct planner *p, uint32_t target, int *cost)
{
    bool may_cost = target != NONE && has_slots(p, target);
    uint32_t best = NONE;
    int best_effort = 0;
    each_node (p, i) {
        int own = spare_cost(p, i, target);
        if (own < 0 || (own > 0 && !may_cost) || !fits(p, i, target, PART_REPLICA))
            continue;
        int total = own + crowding(p, target, NONE, i);
        int effort = has_slots(p, i) + has_slots(p, shard_of(p, i));
        if (best == NONE || total < *cost || (total == *cost && effort < best_effort)) {
            best = i;
            best_effort = effort;
            *cost = total;
        }
    }
    return best;
}

/* ---- repairs, which only add copies and so need no complete view ---- */

/* Returns the number of staying nodes in this domain whose shards lack copies. */
static int needy_neighbours(const struct planner *p, uint32_t domain)
{
    int count = 0;
    each_node (p, i)
        count += stays(p, i) && p->nodes[i].domain == domain && has_slots(p, shard_of(p, i)) &&
                 working_count(p, shard_of(p, i)) < p->size;
    return count;
}

static bool is_unused(const struct planner *p, uint32_t i)
{
    return stays(p, i) && is_empty_primary(p, i) && p->nodes[i].synced && p->next[i] == NONE;
}

/* Returns the smallest shard that an unused node fits into, or NONE. */
static uint32_t repairable_shard(const struct planner *p)
{
    uint32_t best = NONE;
    each_node (p, i) {
        uint32_t shard = is_unused(p, i) ? smallest_shard(p, i) : NONE;
        if (shard != NONE && fits(p, i, shard, PART_REPLICA) &&
            (best == NONE || working_count(p, shard) < working_count(p, best)))
            best = shard;
    }
    return best;
}

/* Of equally good empty nodes, the shard takes the one that suits the other shards least. */
static bool copy_add(struct planner *p)
{
    uint32_t shard = repairable_shard(p), best = NONE;
    int best_cost = 0;
    if (shard == NONE || working_count(p, shard) >= p->size)
        return false;
    each_node (p, i) {
        if (!is_unused(p, i) || !fits(p, i, shard, PART_REPLICA))
            continue;
        int cost = crowding(p, shard, NONE, i) * LAYOUT_NODES_MAX -
                   needy_neighbours(p, p->nodes[i].domain);
        if (best == NONE || cost < best_cost) {
            best = i;
            best_cost = cost;
        }
    }
    return best != NONE && move(p, best, shard);
}

/* Returns true, and has set the step, if a new node could have no part in the cluster. One that may
 * form a new shard needs no room for the data of a present one. */
static bool joiner_refuse(struct planner *p, uint32_t i)
{
    uint32_t shard = smallest_shard(p, i);
    bool will_replicate = !p->nodes[i].arbiter && p->wanted_shards <= p->shards;
    return refuse_unfit(p, i, shard, PART_MEMBER) ||
           (will_replicate && refuse_unfit(p, i, shard, PART_REPLICA));
}

static bool is_joiner(const struct planner *p, uint32_t i)
{
    return p->nodes[i].joins && p->nodes[i].standing == STANDING_LISTED;
}

static bool joiners_refuse(struct planner *p)
{
    each_node (p, i)
        if (is_joiner(p, i) && joiner_refuse(p, i))
            return true;
    return false;
}

static bool members_join(struct planner *p)
{
    bool any = false;
    each_node (p, i) {
        p->step->chosen[i] = is_joiner(p, i) && !joiner_refuse(p, i);
        any |= p->step->chosen[i];
    }
    return any && decide(p, STEP_JOIN, NONE, NONE);
}

/* Forgets the unlisted nodes that work, or else the failed ones that are to go. A voter first
 * passes on its vote. */
static bool nodes_forget(struct planner *p, bool working)
{
    bool any = false, has_voter = false;
    bool prunes = p->layout->prune && p->layout->is_complete;
    each_node (p, i) {
        const struct layout_node *n = &p->nodes[i];
        bool goes =
            n->standing == STANDING_REPLACED || (n->standing == STANDING_UNLISTED && prunes);
        bool is_followed = !n->is_replica && working_count(p, i) > 0;
        bool is_ready = working ? n->works : n->failed && !is_followed;
        p->step->chosen[i] = goes && is_ready && !n->joins;
        any |= p->step->chosen[i];
        has_voter |= p->step->chosen[i] && n->voter;
    }
    if (has_voter)
        (void)voters_choose(p, voter_count(p), true);
    return any && decide(p, has_voter ? STEP_VOTERS : STEP_FORGET, NONE, NONE);
}

/* ---- slots ---- */

static unsigned needed_copies(const struct planner *p, uint32_t shard)
{
    return working_count(p, shard) < p->size ? working_count(p, shard) : p->size;
}

/* Orders the shards for removal. Slots never move to a shard with fewer copies, and a shard that
 * has begun to drain stays first. */
static uint64_t keeping_rank(const struct planner *p, uint32_t shard)
{
    return (uint64_t)needed_copies(p, shard) << 40 | (uint64_t)staying_count(p, shard) << 20 |
           p->nodes[shard].slots;
}

/* Returns true if no receiver has fewer copies than a source, when the chosen primaries get the
 * wanted shares. */
static bool sharing_keeps_copies(const struct planner *p)
{
    unsigned sources_copies = 0, receivers_copies = p->size;
    each_node (p, i) {
        double share = p->step->chosen[i] ? (double)SLOTS / p->wanted_shards : 0;
        if (p->nodes[i].slots > share && needed_copies(p, i) > sources_copies)
            sources_copies = needed_copies(p, i);
        if (p->nodes[i].slots < share && needed_copies(p, i) < receivers_copies)
            receivers_copies = needed_copies(p, i);
    }
    return receivers_copies >= sources_copies;
}

/* The shards that stay first get their missing copies, as far as there are spare nodes. */
static bool shards_remove(struct planner *p)
{
    if (p->shards <= p->wanted_shards)
        return false;
    each_node (p, shard) {
        unsigned better = 0;
        each_node (p, other)
            better += has_slots(p, shard) && has_slots(p, other) &&
                      keeping_rank(p, other) + (other < shard) > keeping_rank(p, shard);
        p->step->chosen[shard] = has_slots(p, shard) && better < p->wanted_shards;
    }
    each_node (p, shard) {
        if (!p->step->chosen[shard] || working_count(p, shard) >= p->size)
            continue;
        int cost = 0;
        uint32_t spare = spare_find(p, shard, &cost);
        if (spare != NONE)
            return move(p, spare, shard);
    }
    if (!sharing_keeps_copies(p))
        return decide(p, STEP_TOO_FEW_NODES, NONE, NONE);
    return decide(p, STEP_BALANCE, NONE, NONE);
}

static bool slots_balance(struct planner *p)
{
    double share = (double)SLOTS / p->wanted_shards;
    double tolerance = 1 + share * p->layout->threshold_percent / 100;
    bool is_even = true;
    each_node (p, i) {
        unsigned slots = p->nodes[i].slots;
        p->step->chosen[i] = slots > 0 || p->is_new_shard[i];
        if (!p->step->chosen[i])
            continue;
        is_even &= slots > 0 && slots >= share - tolerance && slots <= share + tolerance;
    }
    return !is_even && sharing_keeps_copies(p) && decide(p, STEP_BALANCE, NONE, NONE);
}

/* ---- the members of the shards ---- */

/* Returns a shard that is no more crowded after it has exchanged one of its nodes for the offered
 * one, where that node makes the needy shard less crowded. Returns NONE if there is none. */
static uint32_t partner_find(const struct planner *p, uint32_t needy, uint32_t offered)
{
    uint32_t leaving = shard_of(p, offered) == needy ? offered : NONE;
    int before = crowding(p, needy, NONE, NONE);
    each_node (p, i) {
        uint32_t shard = shard_of(p, i);
        bool may_give = has_slots(p, shard) || (p->is_new_shard[shard] && p->is_new_shard[needy]);
        if (may_give && shard != needy && shard != shard_of(p, offered) && can_move(p, i) &&
            fits(p, i, needy, PART_REPLICA) && fits(p, offered, shard, PART_REPLICA) &&
            crowding(p, needy, leaving, i) < before &&
            crowding(p, shard, i, offered) <= crowding(p, shard, NONE, NONE))
            return shard;
    }
    return NONE;
}

/* The following three rules apply to the shards with slots, or else to the new ones. */
static bool is_of_kind(const struct planner *p, uint32_t shard, bool is_new)
{
    return is_new ? p->is_new_shard[shard] : has_slots(p, shard);
}

static bool shards_fill(struct planner *p, bool is_new)
{
    each_node (p, shard) {
        if (!is_of_kind(p, shard, is_new) || staying_count(p, shard) >= p->size)
            continue;
        int cost = 0;
        uint32_t spare = spare_find(p, shard, &cost);
        if (spare != NONE)
            return move(p, spare, shard);
    }
    each_node (p, shard) {
        if (!is_of_kind(p, shard, is_new) || staying_count(p, shard) >= p->size)
            continue;
        each_node (p, i)
            if (spare_cost(p, i, shard) >= 0 && refuse_unfit(p, i, shard, PART_REPLICA))
                return true;
        if (is_new)
            return decide(p, STEP_NO_SUCCESSOR, NONE, NONE);
    }
    return false;
}

static bool spares_spread(struct planner *p, bool is_new)
{
    each_node (p, shard) {
        int before = is_of_kind(p, shard, is_new) ? crowding(p, shard, NONE, NONE) : 0, cost = 0;
        uint32_t spare = before > 0 ? spare_find(p, shard, &cost) : NONE;
        if (spare != NONE && cost < before)
            return move(p, spare, shard);
    }
    return false;
}

/* The first half of an exchange. It frees a node, which one of the two rules above then moves. */
static bool spares_exchange(struct planner *p, bool is_new)
{
    each_node (p, shard) {
        if (!is_of_kind(p, shard, is_new) || crowding(p, shard, NONE, NONE) == 0)
            continue;
        each_node (p, i) {
            bool is_spare = spare_cost(p, i, shard) == 0;
            if (is_new)
                is_spare = p->nodes[i].primary == shard && stays(p, i);
            uint32_t partner = is_spare ? partner_find(p, shard, i) : NONE;
            if (partner != NONE)
                return move(p, i, partner);
        }
    }
    return false;
}

/* Returns true if each node could lead any shard, even with all data of the dissolved one. */
static bool nodes_are_interchangeable(const struct planner *p, uint32_t dissolved)
{
    each_node (p, i) {
        each_node (p, shard) {
            if (!stays(p, i) || p->nodes[i].arbiter || !has_slots(p, shard))
                continue;
            struct candidacy c = layout_candidacy(p->layout, i, shard, PART_RECEIVER);
            c.bytes += shard == dissolved ? 0 : p->nodes[dissolved].profile.used_bytes;
            c.waivers.eviction = false;
            if (fitness_fault(&c) != FAULT_NONE)
                return false;
        }
    }
    return true;
}

/* Without a spare node, an exchange would leave a shard short of a copy. So a shard in one domain
 * gives its slots away, which frees its nodes. The other rules then make a new shard of them. */
static bool shard_dissolve(struct planner *p)
{
    uint32_t found = NONE;
    int in_one_domain = (int)(p->size * (p->size - 1) / 2);
    each_node (p, shard) {
        if (has_slots(p, shard) && in_one_domain > 0 &&
            crowding(p, shard, NONE, NONE) == in_one_domain &&
            partner_find(p, shard, shard) != NONE &&
            (found == NONE || p->nodes[shard].slots < p->nodes[found].slots))
            found = shard;
    }
    bool all_full = true;
    each_node (p, i) {
        p->step->chosen[i] = has_slots(p, i) && i != found;
        all_full &= !has_slots(p, i) || staying_count(p, i) >= p->size;
    }
    if (found == NONE || !all_full || p->dead != NONE || p->layout->keeps_shards ||
        !nodes_are_interchangeable(p, found))
        return false;
    /* The freed nodes become replicas, and any replica may be chosen to lead the new shard. */
    each_node (p, i)
        if (stays(p, i) && p->nodes[i].is_old && !p->nodes[i].arbiter)
            p->old = i;
    if (p->old != NONE)
        return false;
    if (voters_introduce(p, p->shards - 1))
        return true;
    each_node (p, i)
        p->step->chosen[i] = has_slots(p, i) && i != found;
    return decide(p, STEP_BALANCE, NONE, NONE);
}

/* Prefers the empty primaries that have the most replicas, which an earlier step has chosen. */
static bool shards_add(struct planner *p)
{
    for (unsigned shards = p->shards; shards < p->wanted_shards; shards++) {
        uint32_t best = NONE;
        each_node (p, i)
            if (stays(p, i) && is_empty_primary(p, i) && !p->is_new_shard[i] &&
                (best == NONE || staying_count(p, i) > staying_count(p, best)))
                best = i;
        if (best != NONE) {
            p->is_new_shard[best] = true;
            continue;
        }
        int cost = 0;
        uint32_t spare = spare_find(p, NONE, &cost);
        return spare == NONE ? decide(p, STEP_NO_SUCCESSOR, NONE, NONE) : move(p, spare, NONE);
    }
    return shards_fill(p, true) || spares_spread(p, true) || spares_exchange(p, true);
}

/* Nodes that no shard needs become further replicas. So do unlisted ones, because a node that
 * has never had a role would pass for a new member once it is forgotten. */
static bool leftovers_attach(struct planner *p)
{
    each_node (p, i) {
        uint32_t own = shard_of(p, i);
        if (!may_change(p, i) || p->nodes[i].arbiter || has_slots(p, own) || p->is_new_shard[own] ||
            (own == i && working_count(p, i) > 1))
            continue;
        return attach(p, i);
    }
    return false;
}

/* ---- primaries ---- */

static bool unlisted_replace(struct planner *p)
{
    each_node (p, i) {
        if (!has_slots(p, i) || stays(p, i))
            continue;
        if (successor(p, i) != NONE)
            return decide(p, STEP_FAILOVER, successor(p, i), i);
        each_copy (p, i, replica)
            if (refuse_unfit(p, replica, i, PART_PRIMARY))
                return true;
        return decide(p, STEP_NO_SUCCESSOR, i, NONE);
    }
    return false;
}

/* Returns true if a shard could move its primary into the domain from one that has this many. */
static bool can_relieve(const struct planner *p, uint32_t domain, unsigned primaries)
{
    each_node (p, i)
        if (may_lead(p, i) && p->nodes[i].domain == domain &&
            p->primaries[p->nodes[shard_of(p, i)].domain] >= primaries)
            return true;
    return false;
}

/* A failover that evens nothing out by itself may make room for one that does. */
static bool primaries_spread(struct planner *p)
{
    uint32_t preparing = NONE;
    each_node (p, shard) {
        uint32_t next = has_slots(p, shard) ? successor(p, shard) : NONE;
        if (next == NONE)
            continue;
        uint32_t domain = p->nodes[shard].domain;
        unsigned from = p->primaries[domain], to = p->primaries[p->nodes[next].domain];
        if (from > to + 1)
            return decide(p, STEP_FAILOVER, next, shard);
        if (from > to && can_relieve(p, domain, from + 1))
            preparing = shard;
    }
    return preparing != NONE && decide(p, STEP_FAILOVER, successor(p, preparing), preparing);
}

/* ---- the order of the rules ---- */

/* Waits for resyncs, and for the verdict on nodes that are to go. A replica without a working
 * primary, such as a pruned node that has returned, first gets a proper role. */
static bool roles_settle(struct planner *p)
{
    each_node (p, i) {
        const struct layout_node *n = &p->nodes[i], *primary = &p->nodes[shard_of(p, i)];
        /* It refuses replicas until it has left its former shard, so it cannot lead a new one. */
        if (may_change(p, i) && n->is_deposed && is_empty_primary(p, i))
            return attach(p, i);
        if (!may_change(p, i) || !n->is_replica)
            continue;
        if (n->primary == NONE || !primary->works)
            return move(p, i, NONE);
        if (primary->primary != NONE && primary->primary != i)
            return move(p, i, primary->primary);
    }
    each_node (p, i) {
        const struct layout_node *n = &p->nodes[i];
        bool goes = n->standing == STANDING_REPLACED || p->layout->prune;
        if (stays(p, i) && !n->synced && n->profile.cannot_replicate &&
            refuse_unfit(p, i, n->primary, PART_REPLICA))
            return true;
        if (!n->joins && (n->works ? stays(p, i) && !n->synced : goes))
            return decide(p, STEP_AWAIT_NODE, i, NONE);
    }
    return false;
}

/* Returns true, and has set the step, if the shard has enough staying nodes only with unfit ones.
 */
static bool remainder_refuse(struct planner *p, uint32_t shard)
{
    each_copy (p, shard, i)
        if (i != shard && fit_count(p, shard) < p->size && refuse_unfit(p, i, shard, PART_REPLICA))
            return true;
    return false;
}

static bool unlisted_forget(struct planner *p)
{
    if (!nodes_forget(p, true))
        return false;
    each_node (p, i) {
        if (p->step->kind != STEP_FORGET || !p->step->chosen[i])
            continue;
        if (p->nodes[i].witness)
            return decide(p, STEP_AWAIT_NODE, i, NONE);
        if (remainder_refuse(p, shard_of(p, i)))
            break;
    }
    return true;
}

static bool shortage_report(struct planner *p)
{
    each_node (p, i)
        if (has_slots(p, i) && working_count(p, i) < p->size)
            return decide(p, STEP_TOO_FEW_NODES, NONE, NONE);
    return false;
}

/* An unlisted node that stays prevents a better spread, which must not hide the later rules. */
static bool spreading(struct planner *p, bool decided)
{
    if (p->unlisted != NONE && !p->layout->prune) {
        (void)decide(p, STEP_NONE, NONE, NONE);
        return false;
    }
    p->step->only_spreads = decided && p->shards == p->wanted_shards && p->unlisted == NONE;
    return decided;
}

static bool reshape(struct planner *p)
{
    if (voters_introduce(p, p->wanted_shards) || shards_remove(p) || shards_fill(p, false) ||
        spreading(p, spares_spread(p, false) || spares_exchange(p, false)) || shards_add(p) ||
        leftovers_attach(p))
        return true;
    if (p->layout->prune && (unlisted_replace(p) || unlisted_forget(p)))
        return true;
    return (p->shards == p->wanted_shards && spreading(p, shard_dissolve(p))) || slots_balance(p) ||
           spreading(p, primaries_spread(p) || voters_spread(p)) || shortage_report(p) ||
           spreading(p, p->old != NONE && decide(p, STEP_TOO_OLD, p->old, NONE));
}

/* Returns false if the cluster is down. */
static bool planner_fill(struct planner *p)
{
    unsigned data_nodes = 0;
    bool is_down = p->layout->is_down;
    each_node (p, i)
        p->next[i] = NONE;
    for (uint32_t i = p->count; i-- > 0;) {
        const struct layout_node *n = &p->nodes[i];
        data_nodes += n->standing == STANDING_LISTED && !n->arbiter;
        p->shards += has_slots(p, i);
        p->primaries[n->domain] += has_slots(p, i);
        is_down |= has_slots(p, i) && !n->works;
        if (n->standing != STANDING_LISTED && !n->joins)
            *(n->works ? &p->unlisted : &p->dead) = i;
        if (n->primary != NONE && !p->nodes[n->primary].is_replica) {
            p->next[i] = p->next[n->primary];
            p->next[n->primary] = i;
        }
    }
    p->wanted_shards = data_nodes / p->size;
    if (!p->layout->prune && p->wanted_shards < p->shards)
        p->wanted_shards = p->shards;
    if (p->layout->prune_only && p->wanted_shards > p->shards)
        p->wanted_shards = p->shards;
    return !is_down && p->shards > 0;
}

void reconcile_plan(const struct layout *layout, struct step *step)
{
    struct planner p = {.layout = layout,
                        .nodes = layout->nodes,
                        .count = layout->count,
                        .step = step,
                        .size = layout->replicas + 1,
                        .unlisted = NONE,
                        .dead = NONE,
                        .old = NONE};
    *step = (struct step){.kind = STEP_NONE, .node = NONE, .target = NONE};
    if (!planner_fill(&p)) {
        step->kind = STEP_DOWN;
        return;
    }
    if (copy_add(&p) || members_join(&p) || nodes_forget(&p, false) || joiners_refuse(&p))
        return;
    if (!layout->is_complete)
        step->kind = STEP_INCOMPLETE;
    else if (p.wanted_shards == 0)
        step->kind = STEP_TOO_FEW_NODES;
    else if (!roles_settle(&p) && reshape(&p) && p.unlisted != NONE && !layout->prune)
        /* This list may be older than that of the run which has added the node. */
        (void)decide(&p, STEP_UNLISTED, p.unlisted, NONE);
}
