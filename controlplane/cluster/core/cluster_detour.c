/* Relays messages between a primary and its replica through a third node while their own bus link
 * is silent. Replication may still work then, and the replica stays in the in-sync set. A relayed
 * message is no sign of life, so failure detection is unchanged. */
#include <stdlib.h>
#include <string.h>
#include "cluster_core.h"

bool cluster_detour_carries(unsigned type)
{
    return type == SYNC_LEASE || type == SYNC_LEASE_ACK || type == HANDOVER_RECORDS ||
           type == HANDOVER_ACK || type == OPEN_SLOTS_SET || type == OPEN_SLOTS_ACK;
}

static bool supports_detours(const struct cluster_node *n)
{
    return !n->sync.unable && node_record_says(n, NODE_RECORD_ALL_MODES);
}

/* A PING can arrive long after the last lease, and the replica's timeout counts from that lease. */
static bool is_overdue(const struct cluster *c, const struct cluster_node *n)
{
    if (c->now_us - n->data_received_us >= c->sync.detour_after_us)
        return true;
    if (n == c->self->primary)
        return n->relayed_us == c->now_us;
    const struct sync_lead *lead = &c->sync.lead;
    for (uint32_t i = 0; c->sync.phase == SYNC_LEADING && i < lead->replica_count; i++)
        if (strcmp(lead->replicas[i].id, n->id) == 0)
            return c->now_us - lead->replicas[i].answered_us >= c->sync.detour_after_us;
    return false;
}

bool cluster_detour_is_needed(const struct cluster *c, const struct cluster_node *n)
{
    return c->sync.detour_after_us != 0 && (n == c->self->primary || n->primary == c->self) &&
           is_overdue(c, n) && n->died_us == 0 && !node_has(n, BUS_NODE_FAIL | BUS_NODE_NOADDR) &&
           supports_detours(n);
}

/* Each message takes a random relay, because some may be cut from the receiver too. */
static const struct cluster_node *relay_choose(struct cluster *c, const struct cluster_node *to)
{
    uint32_t first = (uint32_t)rng_below(&c->rng, c->node_count);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[(first + i) % c->node_count];
        if (n != to && n != c->self && cluster_link_to(n) && supports_detours(n) && !n->suspected &&
            !node_is_silent(c, n) && !node_record_suspects(&n->records.view, to->id))
            return n;
    }
    return nullptr;
}

void cluster_detour_send(struct cluster *c, const struct cluster_node *to,
                         const struct cluster_frame *frame, uint64_t ticket)
{
    const struct cluster_node *relay = relay_choose(c, to);
    if (!relay)
        return;
    struct text payload = {0};
    cluster_payload_append(&payload, to->id, BUS_NAME_SIZE);
    cluster_payload_append(&payload, frame->bytes, frame->len);
    if (!payload.failed) {
        struct cluster_frame *wrapped =
            cluster_build_module(c, DETOUR_FORWARD, slice_from(payload.data, payload.len));
        cluster_send_durable(c, cluster_link_to(relay)->id, wrapped, ticket);
        cluster_frame_put(wrapped);
    }
    free(payload.data);
}

void cluster_detour_forward(struct cluster *c, struct cluster_node *sender,
                            const struct bus_message *m)
{
    struct slice payload = m->module.payload;
    const struct cluster_node *to =
        payload.len > BUS_NAME_SIZE ? cluster_member_find(c, payload.data) : nullptr;
    if (to && to != c->self && payload.len <= BUS_FRAME_MAX)
        cluster_message_send(c, to, DETOUR_DELIVER,
                             slice_from(payload.data + BUS_NAME_SIZE, payload.len - BUS_NAME_SIZE));
}
