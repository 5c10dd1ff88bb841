/* Passes on the addresses of nodes, because heartbeats between nodes with records have no gossip
 * section. The entries have that section's format and meaning.
 *
 * A node announces the nodes that have completed a handshake with it, and the exchange of records
 * supplies any that a peer lacks. A node that cannot reach some nodes queries one peer at a time,
 * which may know a new address, or have evidence that they are back. */
#include <stdlib.h>
#include <string.h>
#include "cluster_gossip.h"
#include "cluster_records.h"

#define QUERY_PART 4 /* of the node timeout, between two queries */
#define QUERY_LONGEST_US SECOND
#define QUERY_NODES_MAX 64

static bool is_peer(const struct cluster_node *n)
{
    return node_has_records(n) && cluster_link_to(n);
}

static void newcomers_announce(struct cluster *c)
{
    struct text entries = {0};
    c->records.has_newcomers = false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (!n->records.is_newcomer)
            continue;
        n->records.is_newcomer = false;
        cluster_gossip_append(c, n, &entries);
        if (is_peer(n))
            exchange_start(c, n);
    }
    if (entries.len > 0 && !entries.failed)
        records_broadcast(c, NODE_ADDRESSES, slice_from(entries.data, entries.len));
    free(entries.data);
}

static bool is_missing(const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_NOADDR) ||
           (node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL) && n->ping_sent_us != 0);
}

/* The random start gives every missing node its turn. Each peer is equally likely to be asked. */
static void missing_query(struct cluster *c)
{
    char ids[QUERY_NODES_MAX][BUS_NAME_SIZE];
    const struct cluster_node *peer = NULL;
    uint32_t first = (uint32_t)rng_below(&c->rng, c->node_count), count = 0, peers = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[(first + i) % c->node_count];
        if (is_missing(n) && count < QUERY_NODES_MAX)
            memcpy(ids[count++], n->id, BUS_NAME_SIZE);
        else if (is_peer(n) && !is_missing(n) && rng_below(&c->rng, ++peers) == 0)
            peer = n;
    }
    if (peer && count > 0)
        cluster_message_send(c, peer, NODE_QUERY, slice_from(ids, count * sizeof(ids[0])));
}

void cluster_members_tick(struct cluster *c)
{
    uint64_t pause_us = cluster_timeout_us(c) / QUERY_PART;
    if (c->records.has_newcomers)
        newcomers_announce(c);
    if (c->now_us < c->records.query_us)
        return;
    c->records.query_us = c->now_us + (pause_us < QUERY_LONGEST_US ? pause_us : QUERY_LONGEST_US);
    missing_query(c);
}

void cluster_query_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    struct slice ids = m->module.payload;
    struct text entries = {0};
    if (ids.len % BUS_NAME_SIZE != 0 || ids.len > QUERY_NODES_MAX * BUS_NAME_SIZE) {
        c->counts.gossip_refused++;
        return;
    }
    if (!exchange_may_answer(c, sender, ANSWER_QUERY))
        return;
    for (size_t at = 0; at < ids.len; at += BUS_NAME_SIZE) {
        const struct cluster_node *n = cluster_member_find(c, ids.data + at);
        if (n && n != c->self && n->pong_received_us != 0 &&
            !node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL | BUS_NODE_NOADDR))
            cluster_gossip_append(c, n, &entries);
    }
    if (entries.len > 0 && !entries.failed)
        cluster_message_send(c, sender, NODE_ADDRESSES, slice_from(entries.data, entries.len));
    free(entries.data);
}

void cluster_addresses_take(struct cluster *c, struct cluster_node *sender,
                            const struct bus_message *m)
{
    struct slice entries = m->module.payload;
    size_t count = entries.len / BUS_GOSSIP_SIZE;
    if (entries.len % BUS_GOSSIP_SIZE != 0 || count > CLUSTER_NODES_MAX) {
        c->counts.gossip_refused++;
        return;
    }
    const struct bus_message section = {.gossip = entries, .gossip_count = (uint16_t)count};
    cluster_gossip_take(c, sender, &section);
}
