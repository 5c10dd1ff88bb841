/* Elections of several failed shards at the same time. Each shard uses epochs of its own, and
 * slotwire voters grant them in any order (cluster_vote.c), so all finish in one round trip. */
#include <inttypes.h>
#include <stdio.h>
#include "cluster_election.h"

static bool has_failed(const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL) || n->died_us != 0;
}

static bool votes_concurrently(const struct cluster *c, const struct cluster_node *n,
                               const void *ctx)
{
    return n == c->self || (n->election.concurrent && !has_failed(n));
}

bool election_is_concurrent(const struct cluster *c)
{
    return cluster_is_quorum(c, votes_concurrently, NULL);
}

/* Orders the shards by their first slot, which a failover does not change. */
static uint32_t shards_before(const struct cluster *c, const struct cluster_node *primary)
{
    bool seen[CLUSTER_NODES_MAX + 1] = {true};
    uint32_t count = 0;
    for (unsigned slot = 0; slot < SLOTS && c->slots[slot] != primary->handle; slot++) {
        count += !seen[c->slots[slot]];
        seen[c->slots[slot]] = true;
    }
    return count;
}

uint32_t election_other_failed_shards(const struct cluster *c)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        count +=
            n != c->self->primary && node_has_slots(n) && has_failed(n) && n->replica_count > 0;
    }
    return count;
}

uint64_t election_epoch_choose(const struct cluster *c, uint64_t *margin)
{
    const struct cluster_node *primary = c->self->primary;
    uint64_t next = c->current_epoch + 1, size = cluster_size(c);
    uint64_t others = election_other_failed_shards(c);
    *margin = 0;
    if (!primary || others == 0 || !election_is_concurrent(c))
        return next;
    *margin = others * size;
    return next + (shards_before(c, primary) + size - next % size) % size;
}

/* Valkey has had no pause between votes since version 8.1. */
bool election_votes_again(const struct cluster_node *voter)
{
    return voter->election.concurrent || voter->dialect == CLUSTER_DIALECT_VALKEY;
}

void election_withdraw(struct cluster *c, uint64_t epoch)
{
    char text[24];
    snprintf(text, sizeof(text), "%" PRIu64, epoch);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_votes(c, c->nodes[i]) && c->nodes[i]->election.concurrent)
            cluster_message_send(c, c->nodes[i], ELECTION_WITHDRAW, slice_str(text));
}
