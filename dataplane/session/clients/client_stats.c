#include "client_stats.h"
#include <stdlib.h>
#include "check.h"
#include "session_private.h"

struct client_stats {
    struct chain_node by_id;
    struct client_totals totals;
    uint32_t position; /* the send position that totals.bytes_out corresponds to */
};

static struct client_stats *stats_find(const struct session *s)
{
    struct chain_node *node = chain_first(&s->worker->sessions->stats, s->id);
    return node ? container_from(node, struct client_stats, by_id) : NULL;
}

static bool has_position(const struct session *s)
{
    return s->stream && s->stream->ops->send_position;
}

/* Returns the bytes sent since the last sample. */
static uint32_t unsampled_bytes(const struct client_stats *stats, const struct session *s)
{
    return has_position(s) ? s->stream->ops->send_position(s->stream) - stats->position : 0;
}

/* Returns NULL when out of memory. */
static struct client_stats *stats_new(struct session *s)
{
    struct client_stats *stats = malloc(sizeof(*stats));
    if (!stats)
        return NULL;
    *stats = (struct client_stats){.by_id.hash = s->id};
    stats->position = unsampled_bytes(stats, s);
    if (chain_table_add(&s->worker->sessions->stats, &stats->by_id))
        return stats;
    free(stats);
    return NULL;
}

void client_stats_add(struct session *s, uint32_t commands, size_t bytes_in)
{
    struct client_stats *stats = stats_find(s);
    if (!stats && !(stats = stats_new(s)))
        return;
    uint32_t sent = unsampled_bytes(stats, s);
    stats->position += sent;
    stats->totals.bytes_out += sent;
    stats->totals.bytes_in += bytes_in;
    stats->totals.commands += commands;
}

struct client_totals client_stats_get(const struct session *s)
{
    const struct client_stats *stats = stats_find(s);
    if (!stats)
        return (struct client_totals){0};
    struct client_totals totals = stats->totals;
    totals.bytes_out += unsampled_bytes(stats, s);
    return totals;
}

void client_stats_cron(struct session *s)
{
    if (s->worker->config->client_stats_enabled)
        client_stats_add(s, 0, 0);
    else
        client_stats_drop(s);
}

void client_stats_drop(struct session *s)
{
    struct client_stats *stats = stats_find(s);
    if (!stats)
        return;
    chain_table_remove(&s->worker->sessions->stats, &stats->by_id);
    free(stats);
}
