/* The planner's rules for the explicit set of voters. */
#include <string.h>
#include "reconcile_planner.h"

#define VOTERS_LEAST 3

/* Returns the best further voter, or NONE. With `keeps`, the present ones come first unless they
 * leave. Then the domain with the fewest votes counts, and in it an arbiter, or else a primary. */
static uint32_t voter_next(const struct planner *p, const unsigned *votes, bool keeps)
{
    uint32_t best = NONE;
    unsigned best_rank = UINT32_MAX;
    each_node (p, i) {
        const struct layout_node *n = &p->nodes[i];
        bool leaves = n->standing == STANDING_REPLACED ||
                      (n->standing == STANDING_UNLISTED && p->layout->prune);
        bool is_kept = keeps && n->voter && !leaves;
        unsigned rank =
            (unsigned)!is_kept << 16 | votes[n->domain] << 2 | (unsigned)!n->arbiter << 1;
        rank |= !has_slots(p, i);
        if (!p->step->chosen[i] && (is_kept || stays(p, i)) && rank < best_rank) {
            best = i;
            best_rank = rank;
        }
    }
    return best;
}

bool voters_choose(struct planner *p, unsigned size, bool keeps)
{
    unsigned votes[LAYOUT_NODES_MAX] = {0}, count = 0;
    uint32_t last = NONE;
    bool is_safe = true;
    memset(p->step->chosen, 0, sizeof(p->step->chosen));
    for (uint32_t next; count < size && (next = voter_next(p, votes, keeps)) != NONE; count++) {
        p->step->chosen[last = next] = true;
        votes[p->nodes[last].domain]++;
    }
    if (count < size && count % 2 == 0 && last != NONE) {
        p->step->chosen[last] = false;
        votes[p->nodes[last].domain]--;
        count--;
    }
    each_node (p, i)
        is_safe &= 2 * votes[p->nodes[i].domain] < count;
    return is_safe;
}

unsigned voter_count(const struct planner *p)
{
    unsigned count = 0;
    each_node (p, i)
        count += p->nodes[i].voter;
    return count;
}

bool voters_introduce(struct planner *p, unsigned shards)
{
    const struct layout *l = p->layout;
    bool has_arbiter = false;
    each_node (p, i)
        has_arbiter |= stays(p, i) && p->nodes[i].arbiter;
    if (l->explicit_voters || !l->supports_voters || p->dead != NONE)
        return false;
    bool is_safe = voters_choose(p, VOTERS_LEAST, false);
    bool needed = has_arbiter || (shards < VOTERS_LEAST && (is_safe || l->strict));
    return needed && decide(p, STEP_VOTERS, NONE, NONE);
}

/* Returns true if one domain has half of the votes. */
static bool votes_are_crowded(struct planner *p)
{
    if (p->layout->explicit_voters)
        return voter_count(p) > 0 && !voters_choose(p, voter_count(p), true);
    bool is_crowded = false;
    each_node (p, i)
        is_crowded |= 2 * p->primaries[p->nodes[i].domain] >= p->shards;
    return is_crowded;
}

bool voters_spread(struct planner *p)
{
    unsigned count = voter_count(p);
    bool may_set = p->layout->explicit_voters || p->layout->supports_voters;
    return may_set && p->dead == NONE && votes_are_crowded(p) &&
           voters_choose(p, count < VOTERS_LEAST ? VOTERS_LEAST : count, false) &&
           decide(p, STEP_VOTERS, NONE, NONE);
}
