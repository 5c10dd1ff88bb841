#include "cluster_print.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "cluster_domains.h"
#include "cluster_eligibility.h"
#include "cluster_election.h"
#include "metrics.h"
#include "reserve.h"
#include "slot_jobs.h"
#include "sync.h"
#include "voters_status.h"

/* Every node's slots in one pass over the table: place[handle] counts from 1 in bits. */
struct slot_sets {
    uint16_t *place;
    uint8_t *bits;
};

static struct slot_sets slot_sets_make(const struct cluster *c)
{
    struct slot_sets sets;
    size_t owners = 0;
    sets.place = must_calloc(c->handle_size, sizeof(*sets.place));
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->slot_count > 0)
            sets.place[c->nodes[i]->handle] = (uint16_t)++owners;
    sets.bits = must_calloc(owners + 1, BUS_SLOTS_SIZE);
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (c->slots[slot])
            bus_slot_set(sets.bits + (size_t)sets.place[c->slots[slot]] * BUS_SLOTS_SIZE, slot,
                         true);
    return sets;
}

static void slot_sets_free(struct slot_sets *sets)
{
    free(sets->place);
    free(sets->bits);
}

/* Our own moves, malloc; NULL: none. */
static struct nodes_conf_move *moves_make(const struct cluster *c, uint32_t *count)
{
    *count = 0;
    if (c->moving_count == 0)
        return NULL;
    struct nodes_conf_move *moves = must_calloc(c->moving_count, sizeof(*moves));
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        const struct cluster_node *to = cluster_slot_migrating(c, slot);
        const struct cluster_node *from = cluster_slot_importing(c, slot);
        if (!to && !from)
            continue;
        struct nodes_conf_move *move = &moves[(*count)++];
        CHECK(*count <= c->moving_count);
        move->slot = (uint16_t)slot;
        move->importing = !to;
        memcpy(move->id, to ? to->id : from->id, sizeof(move->id));
    }
    return moves;
}

static void line_fill(const struct cluster *c, const struct cluster_node *n,
                      const struct slot_sets *sets, struct nodes_conf_node *line)
{
    memset(line, 0, sizeof(*line));
    memcpy(line->id, n->id, sizeof(line->id));
    memcpy(line->ip, n->ip, sizeof(line->ip));
    line->port = n->port;
    *(c->config.tls ? &line->plain_port : &line->tls_port) = n->pport;
    line->announced = *node_announced(n);
    line->cport = n->cport;
    if (n->hostname)
        snprintf(line->hostname, sizeof(line->hostname), "%s", n->hostname);
    memcpy(line->shard_id, cluster_shard_of(n)->shard_id, sizeof(line->shard_id));
    line->flags = n->flags;
    line->arbiter = n->arbiter;
    if (n->primary)
        memcpy(line->primary, n->primary->id, sizeof(line->primary));
    line->ping_sent_ms = cluster_wall_ms(c, n->ping_sent_us);
    line->pong_received_ms = cluster_wall_ms(c, n->pong_received_us);
    line->config_epoch = node_shard_epoch(n);
    line->connected = n == c->self || (n->link && n->link->up);
    if (n->slot_count > 0)
        line->slots = sets->bits + (size_t)sets->place[n->handle] * BUS_SLOTS_SIZE;
}

static void line_print(const struct cluster *c, const struct cluster_node *n,
                       const struct slot_sets *sets, bool for_client, struct text *text)
{
    struct nodes_conf_node line;
    struct nodes_conf_move *moves = NULL;
    line_fill(c, n, sets, &line);
    if (for_client) {
        snprintf(line.ip, sizeof(line.ip), "%s", node_client_ip(n, c->asker));
        line.port = node_client_port(c, n, c->asker);
        /* Client libraries and redis-cli skip such a node, and some reject an unknown flag. */
        if (n->arbiter && n != c->self)
            line.flags |= BUS_NODE_NOADDR;
    }
    if (n == c->self)
        line.moves = moves = moves_make(c, &line.move_count);
    nodes_conf_print_node(text, &line, false);
    free(moves);
}

void cluster_print_nodes(const struct cluster *c, struct text *text)
{
    struct slot_sets sets = slot_sets_make(c);
    for (uint32_t i = 0; i < c->node_count; i++)
        line_print(c, c->nodes[i], &sets, true, text);
    slot_sets_free(&sets);
}

void cluster_print_replicas(const struct cluster *c, const struct cluster_node *primary,
                            void (*line)(void *ctx, struct slice text), void *ctx)
{
    struct slot_sets sets = slot_sets_make(c);
    const struct cluster_node *n;
    uint32_t i = 0;
    while ((n = cluster_replica_next(c, primary, &i))) {
        struct text text = {0};
        line_print(c, n, &sets, true, &text);
        line(ctx, slice_from(text.data, text.len - 1));
        free(text.data);
    }
    slot_sets_free(&sets);
}

void cluster_print_file(const struct cluster *c, struct text *text)
{
    struct slot_sets sets = slot_sets_make(c);
    struct nodes_conf_node line;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (!node_has(c->nodes[i], BUS_NODE_HANDSHAKE))
            line_print(c, c->nodes[i], &sets, false, text);
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (node_has(c->nodes[i], BUS_NODE_HANDSHAKE))
            continue;
        line_fill(c, c->nodes[i], &sets, &line);
        nodes_conf_print_shard(text, &line);
        nodes_conf_print_fields(text, &line);
    }
    handover_save(c, text);
    sync_save(c, text);
    vouch_save(c, text);
    nodes_conf_print_voters(text, &c->voters.stored);
    nodes_conf_print_site(text, &c->site.decided, c->site.summary.breaks, &c->site.summary.loss);
    nodes_conf_print_vars(text, election_saved_epoch(c), c->last_vote_epoch, true);
    slot_sets_free(&sets);
}

struct slot_counts {
    unsigned assigned, ok, pfail, fail;
};

static struct slot_counts slot_counts_make(const struct cluster *c)
{
    struct slot_counts counts = {0};
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        counts.assigned += n->slot_count;
        if (node_has(n, BUS_NODE_FAIL))
            counts.fail += n->slot_count;
        else if (node_has(n, BUS_NODE_PFAIL))
            counts.pfail += n->slot_count;
        else
            counts.ok += n->slot_count;
    }
    return counts;
}

static void messages_print(struct text *text, const uint64_t *counts, const char *direction)
{
    uint64_t total = 0;
    for (unsigned type = 0; type < BUS_TYPE_COUNT; type++) {
        total += counts[type];
        if (counts[type] > 0)
            text_try_printf(text, "cluster_stats_messages_%s_%s:%llu\r\n", bus_type_text(type),
                            direction, (unsigned long long)counts[type]);
    }
    text_try_printf(text, "cluster_stats_messages_%s:%llu\r\n", direction,
                    (unsigned long long)total);
}

static void bus_counter_print(const struct cluster *c, struct text *text, const char *field,
                              enum metric_id id)
{
    uint64_t count = c->env.bus_counter ? c->env.bus_counter(c->env.ctx, id) : 0;
    text_try_printf(text, "%s:%llu\r\n", field, (unsigned long long)count);
}

/* Lists the nodes that CLUSTER NODES shows this client at another address than their own. */
static void internal_addresses_print(const struct cluster *c, struct text *text)
{
    bool any = false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        uint16_t port = c->asker & CLUSTER_OTHER_PORT && n->pport ? n->pport : n->port;
        if (port == node_client_port(c, n, c->asker) &&
            strcmp(n->ip, node_client_ip(n, c->asker)) == 0)
            continue;
        text_try_printf(text, "%s%s=%s:%u", any ? "," : "cluster_internal_addresses:", n->id, n->ip,
                        port);
        any = true;
    }
    if (any)
        text_try_printf(text, "\r\n");
}

/* Lists the IDs that two running nodes use, for as long as both send pings. */
static void alternating_ids_print(const struct cluster *c, struct text *text)
{
    bool any = false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        bool has_returned_twice = n->returns >= 2;
        if (!has_returned_twice || c->now_us - n->moved_us > cluster_timeout_us(c))
            continue;
        text_try_printf(text, "%s%s", any ? "," : "cluster_alternating_ids:", n->id);
        any = true;
    }
    if (any)
        text_try_printf(text, "\r\n");
}

void cluster_print_info(const struct cluster *c, struct text *text)
{
    struct slot_counts slots = slot_counts_make(c);
    text_try_printf(text,
                    "cluster_state:%s\r\n"
                    "cluster_slots_assigned:%u\r\n"
                    "cluster_slots_ok:%u\r\n"
                    "cluster_slots_pfail:%u\r\n"
                    "cluster_slots_fail:%u\r\n"
                    "cluster_known_nodes:%u\r\n"
                    "cluster_size:%u\r\n"
                    "cluster_current_epoch:%llu\r\n"
                    "cluster_my_epoch:%llu\r\n",
                    c->ok ? "ok" : "fail", slots.assigned, slots.ok, slots.pfail, slots.fail,
                    c->node_count, cluster_size(c), (unsigned long long)c->current_epoch,
                    (unsigned long long)node_shard_epoch(c->self));
    messages_print(text, c->counts.sent, "sent");
    messages_print(text, c->counts.received, "received");
    bus_counter_print(c, text, "cluster_stats_bytes_sent", METRIC_bus_bytes_sent);
    bus_counter_print(c, text, "cluster_stats_bytes_received", METRIC_bus_bytes_received);
    bus_counter_print(c, text, "cluster_stats_pubsub_bytes_sent", METRIC_bus_pubsub_bytes_sent);
    bus_counter_print(c, text, "cluster_stats_pubsub_bytes_received",
                      METRIC_bus_pubsub_bytes_received);
    text_try_printf(text, "cluster_stats_module_bytes_sent:0\r\n"); /* no module can be loaded */
    bus_counter_print(c, text, "cluster_stats_module_bytes_received",
                      METRIC_bus_module_bytes_received);
    bus_counter_print(c, text, "total_cluster_links_buffer_limit_exceeded",
                      METRIC_bus_links_overrun);
    slot_jobs_print_info(c, text);
    cluster_domains_print_info(c, text);
    voters_print_info(c, text);
    cluster_readiness_print(c, text);
    internal_addresses_print(c, text);
    alternating_ids_print(c, text);
}
