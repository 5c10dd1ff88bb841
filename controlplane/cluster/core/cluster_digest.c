/* The digest of the known nodes and the versions of their records, and its parts by bucket. Both
 * are sums, so a change of one node updates them without a pass over the others. */
#include "cluster_core.h"

/* The finaliser of SplitMix64. It is on the wire, so it cannot use the process's seeded hash. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

uint32_t cluster_digest_bucket(uint64_t id_key, uint32_t count)
{
    return (uint32_t)mix(id_key) & (count - 1);
}

static void term_set(struct cluster *c, struct cluster_node *n, uint64_t term)
{
    uint32_t bucket = cluster_digest_bucket(bus_load64((const uint8_t *)n->id), RECORD_BUCKETS);
    uint64_t change = term - n->records.term;
    c->records.sum += change;
    c->records.bucket_sums[bucket] += (uint32_t)change;
    n->records.term = term;
}

uint64_t cluster_digest_term(const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_HANDSHAKE) ? 0 : mix(mix(node_digest(n)) + n->records.view.version);
}

void cluster_digest_update(struct cluster *c, struct cluster_node *n)
{
    term_set(c, n, cluster_digest_term(n));
}

void cluster_digest_remove(struct cluster *c, struct cluster_node *n)
{
    term_set(c, n, 0);
}

uint64_t cluster_records_digest(const struct cluster *c)
{
    return c->records.sum << 1 | 1;
}
