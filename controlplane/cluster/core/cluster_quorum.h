/* Who votes, and which nodes are a quorum. Failure reports, elections, the choice of witnesses and
 * the minority rule all use these functions.
 *
 * The voters are the primaries with slots, unless CLUSTER VOTERS SET has listed them. While the set
 * changes, the nodes of both lists vote, and a quorum is a majority of each list. A listed ID that
 * this node does not know counts as a voter that never agrees. */
#pragma once
#include "cluster_state.h"

typedef bool cluster_node_test(const struct cluster *c, const struct cluster_node *n,
                               const void *ctx);

static inline const struct voter_record *cluster_voters(const struct cluster *c)
{
    return &c->voters.stored.record;
}

/* Also true during a change from or to the implicit set. */
static inline bool cluster_voters_explicit(const struct cluster *c)
{
    return voter_record_is_explicit(cluster_voters(c));
}

static inline bool cluster_voters_forced(const struct cluster *c)
{
    return cluster_voters(c)->kind == VOTERS_FORCED;
}

/* Returns true if the operator has listed so few voters that the loss of any one is fatal. */
static inline bool cluster_voters_fragile(const struct cluster *c)
{
    const struct voter_record *record = cluster_voters(c);
    return record->kind == VOTERS_FINAL && record->voters.count > 0 && record->voters.count < 3;
}
#define VOTERS_FRAGILE                                                                            \
    "with fewer than three voters, the loss of any voter stops the cluster. List three or more, " \
    "in different failure domains, with CLUSTER VOTERS SET"

/* Returns true if an explicit list has the node. */
static inline bool node_is_listed(const struct cluster *c, const struct cluster_node *n)
{
    const struct voter_record *record = cluster_voters(c);
    return voter_record_is_explicit(record) && (sync_witnesses_has(&record->voters, n->id) ||
                                                sync_witnesses_has(&record->former, n->id));
}

/* Returns true if CLUSTER VOTERS ACCEPT-LOSS has kept the node, and no later change has followed.
 */
static inline bool node_is_survivor(const struct cluster *c, const struct cluster_node *n)
{
    return cluster_voters_forced(c) && node_is_listed(c, n);
}

/* Returns where the survivors' epochs and terms continue: above any that the lost nodes may have
 * won unheard, so that those give way when they return. Returns 0 unless the set is forced. */
static inline uint64_t cluster_forced_floor(const struct cluster *c)
{
    return cluster_voters_forced(c) ? (cluster_voters(c)->stamp >> VOTER_COUNT_SHIFT) * 1024 : 0;
}

static inline bool node_votes(const struct cluster *c, const struct cluster_node *n)
{
    return (node_has_slots(n) && voter_record_uses_implicit(cluster_voters(c))) ||
           node_is_listed(c, n);
}

/* Returns true if the nodes that pass the test are a quorum. */
bool cluster_is_quorum(const struct cluster *c, cluster_node_test *test, const void *ctx);
/* The same, but listed IDs that this node does not know count as passed. */
bool cluster_may_be_quorum(const struct cluster *c, cluster_node_test *test, const void *ctx);
/* Returns true if they are a majority of one list. An empty list is the implicit set. */
bool cluster_is_majority(const struct cluster *c, const struct sync_witnesses *list,
                         cluster_node_test *test, const void *ctx);

/* For messages: the size of the set, or of the new one during a change, and how many of it pass. */
struct cluster_tally {
    uint32_t passed, unknown, all;
};
struct cluster_tally cluster_voters_tally(const struct cluster *c, cluster_node_test *test,
                                          const void *ctx);

/* The test of the minority rule: n is not suspected, and was heard since this node last stalled. */
cluster_node_test node_is_reachable;

/* Returns the number of primaries with slots. */
uint32_t cluster_size(const struct cluster *c);
