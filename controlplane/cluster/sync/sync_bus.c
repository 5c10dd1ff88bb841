/* Sends and receives the bus messages of synchronous replication. */
#include <stdlib.h>
#include "nodes_conf.h"
#include "sync_private.h"

struct sync_message sync_message_of(const struct cluster *c, enum cluster_message type)
{
    struct sync_message m = {.type = type, .term = c->sync.term};
    memcpy(m.shard, c->self->shard_id, sizeof(m.shard));
    return m;
}

struct sync_message sync_answer_to(const struct sync_message *request, enum cluster_message type)
{
    struct sync_message m = {.type = type, .term = request->term, .sequence = request->sequence};
    memcpy(m.shard, request->shard, sizeof(m.shard));
    return m;
}

static bool understands(const struct cluster *c, const struct cluster_node *n,
                        const struct sync_message *m)
{
    bool is_lenient =
        sync_record_is_lenient(&m->record) || (m->type == SYNC_LEASE && !cluster_sync_is_strict(c));
    return is_lenient ? sync_support_of(c, n) == SYNC_SUPPORTED : n->sync.able;
}

void sync_send(struct cluster *c, const struct cluster_node *to, const struct sync_message *m,
               uint64_t ticket)
{
    const struct cluster_link *link = to->link && to->link->up ? to->link : to->inbound;
    bool detours = cluster_detour_carries(m->type) && cluster_detour_is_needed(c, to);
    if (!understands(c, to, m) || (!link && !detours) || !c->identity_durable)
        return;
    struct text text = {0};
    sync_message_print(&text, m);
    struct cluster_frame *frame = cluster_build_module(c, m->type, slice_from(text.data, text.len));
    if (link)
        cluster_send_durable(c, link->id, frame, ticket);
    if (detours)
        cluster_detour_send(c, to, frame, ticket);
    cluster_frame_put(frame);
    free(text.data);
}

void sync_send_to_replicas(struct cluster *c, const struct sync_message *m)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        sync_send(c, n, m, 0);
}

static bool speaks_for_term(enum cluster_message type)
{
    return type == SYNC_PREPARE || type == SYNC_STORE || type == SYNC_LEASE || type == SYNC_RELEASE;
}

void sync_message_take(struct cluster *c, struct cluster_node *sender,
                       const struct bus_message *bus, sync_message_handler *handler)
{
    struct sync_message m;
    if (!sync_message_parse(bus->module.type, bus->module.payload, &m) ||
        (speaks_for_term(m.type) && !sync_same_id(m.term.node, sender->id)) ||
        (c->config.epochs_only && sync_record_is_lenient(&m.record))) {
        c->counts.frames_refused++;
        return;
    }
    /* A witness keeps the record of a STORE only if it grants the request. */
    struct sync_entry *e;
    if (m.type != SYNC_STORE && m.record.term.number != 0 && (e = sync_entry_get(c, m.shard)))
        sync_entry_learn(c, e, &m.record);
    /* Before the answer, so that the sender knows of a conflict when its round completes. */
    if (m.type == SYNC_PREPARE || m.type == SYNC_STORE)
        sync_ownership_dispute(c, sender, m.shard,
                               m.type == SYNC_STORE ? m.record.slots : bus->header.slots);
    sync_restart_check(c);
    handler(c, sender, &m);
    c->sync.poked |= sync_same_id(m.shard, c->self->shard_id);
}
