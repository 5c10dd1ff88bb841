#include "slot_stats.h"
#include <stdlib.h>
#include "hash_slots.h"
#include "keyhash.h"
#include "stats.h"

struct slot_row {
    _Atomic(uint64_t) cycles, bytes_in, bytes_out;
};

struct slot_stats {
    /* The value of node->exec->slot_resets when the rows were cleared, or COUNTS_NOTHING. */
    _Atomic(uint64_t) resets;
    struct slot_row rows[SLOTS];
};
#define COUNTS_NOTHING UINT64_MAX

static uint64_t resets_now(const struct node *node)
{
    return atomic_load_explicit(&node->exec->slot_resets, memory_order_relaxed);
}

static void rows_clear(struct slot_stats *stats, uint64_t resets)
{
    atomic_store_explicit(&stats->resets, COUNTS_NOTHING, memory_order_relaxed);
    for (unsigned i = 0; i < SLOTS; i++) {
        atomic_store_explicit(&stats->rows[i].cycles, 0, memory_order_relaxed);
        atomic_store_explicit(&stats->rows[i].bytes_in, 0, memory_order_relaxed);
        atomic_store_explicit(&stats->rows[i].bytes_out, 0, memory_order_relaxed);
    }
    atomic_store_explicit(&stats->resets, resets, memory_order_release);
}

/* Returns the lcore's table, allocating it on first use, or NULL when out of memory. The table is
 * kept until shutdown, because other threads read it. */
static struct slot_stats *stats_of(struct exec_worker *e)
{
    struct slot_stats *stats = atomic_load_explicit(&e->slot_stats_kept, memory_order_relaxed);
    if (!stats && (stats = malloc(sizeof(*stats))) != NULL) {
        atomic_init(&stats->resets, COUNTS_NOTHING);
        atomic_store_explicit(&e->slot_stats_kept, stats, memory_order_release);
    }
    return stats;
}

void slot_stats_follow(struct worker *w)
{
    struct exec_worker *e = w->exec;
    uint64_t resets = resets_now(w->node);
    if (!w->node->cluster || !w->config->cluster_slot_stats_enabled) {
        if (e->slot_stats)
            atomic_store_explicit(&e->slot_stats->resets, COUNTS_NOTHING, memory_order_relaxed);
        e->slot_stats = NULL;
        key_costs_switch(w, COST_SINK_SLOTS, false);
        return;
    }
    if (!e->slot_stats)
        e->slot_stats = stats_of(e); /* when out of memory, the next call retries */
    if (e->slot_stats &&
        atomic_load_explicit(&e->slot_stats->resets, memory_order_relaxed) != resets)
        rows_clear(e->slot_stats, resets);
    key_costs_switch(w, COST_SINK_SLOTS, e->slot_stats != NULL);
}

void slot_stats_free(struct slot_stats *stats)
{
    free(stats);
}

void slot_stats_reset(const struct node *node)
{
    atomic_fetch_add_explicit(&node->exec->slot_resets, 1, memory_order_relaxed);
}

struct slot_costs slot_stats_sum(const struct node *node, uint16_t slot)
{
    struct slot_costs sum = {0};
    uint64_t resets = resets_now(node);
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct slot_stats *stats =
            atomic_load_explicit(&node->workers[i]->exec->slot_stats_kept, memory_order_acquire);
        if (!stats || atomic_load_explicit(&stats->resets, memory_order_acquire) != resets)
            continue;
        const struct slot_row *row = &stats->rows[slot];
        sum.cycles += atomic_load_explicit(&row->cycles, memory_order_relaxed);
        sum.bytes_in += atomic_load_explicit(&row->bytes_in, memory_order_relaxed);
        sum.bytes_out += atomic_load_explicit(&row->bytes_out, memory_order_relaxed);
    }
    return sum;
}

void slot_stats_add(const struct call *c, const struct call_costs *costs)
{
    struct slot_stats *stats = c->worker->exec->slot_stats;
    uint64_t resets = resets_now(c->worker->node);
    /* Otherwise the next cron would discard the commands since CONFIG RESETSTAT. */
    if (atomic_load_explicit(&stats->resets, memory_order_relaxed) != resets)
        rows_clear(stats, resets);
    struct slot_row *row = &stats->rows[key_hash_slot(c->keys)];
    stat_add(&row->cycles, costs->cycles);
    stat_add(&row->bytes_in, costs->bytes_in);
    stat_add(&row->bytes_out, costs->bytes_out);
}
