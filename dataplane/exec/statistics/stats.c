#include "stats.h"
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "exec_worker.h"
#include "reserve.h"

/* Where sums count from, by command id; and by an lcore's row of an error code, the last for those
 * without one. w: command_stats_reset(), r: any. */
#define COMMAND_IDS_MAX 1024
static struct command_stats stats_base[COMMAND_IDS_MAX];
static _Atomic(uint64_t) errors_base[LCORES_MAX][ERROR_COUNTS_MAX + 1];

struct command_stats *command_stats_new(void)
{
    CHECK(command_id_count() <= COMMAND_IDS_MAX);
    struct command_stats *stats = must_calloc(command_id_count(), sizeof(*stats));
    return stats;
}

void command_stats_free(struct command_stats *stats)
{
    free(stats);
}

static uint64_t load(const _Atomic(uint64_t) *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

struct raw_totals {
    uint64_t calls, cycles, rejected, failed;
};

static struct raw_totals raw_sum(const struct node *node, unsigned id)
{
    struct raw_totals sum = {0};
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct command_stats *row = &node->workers[i]->exec->command_stats[id];
        sum.calls += load(&row->calls);
        sum.cycles += load(&row->cycles);
        sum.rejected += load(&row->rejected);
        sum.failed += load(&row->failed);
    }
    return sum;
}

struct command_totals command_stats_sum(const struct node *node, const struct command *cmd)
{
    const struct command_stats *base = &stats_base[cmd->id];
    struct raw_totals sum = raw_sum(node, cmd->id);
    double cycles = (double)(sum.cycles - load(&base->cycles));
    return (struct command_totals){
        .calls = sum.calls - load(&base->calls),
        .usec = (uint64_t)(cycles * 1e6 / (double)clock_tsc_hz()),
        .rejected = sum.rejected - load(&base->rejected),
        .failed = sum.failed - load(&base->failed),
    };
}

unsigned command_stats_next_used(const struct node *node, unsigned first, unsigned end)
{
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct command_stats *rows = node->workers[i]->exec->command_stats;
        unsigned id = first;
        while (id < end &&
               (load(&rows[id].calls) | load(&rows[id].rejected) | load(&rows[id].failed)) == 0)
            id++;
        end = id;
    }
    return end;
}

/* ---- errors ---- */

/* Finds the place of code among the totals, which are in alphabetical order; true: it is there. */
static bool total_find(const struct error_totals *out, const char *code, unsigned *at)
{
    unsigned low = 0, high = out->count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        int order = strcmp(out->rows[middle].code, code);
        if (order == 0) {
            *at = middle;
            return true;
        }
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *at = low;
    return false;
}

static void total_add(struct error_totals *out, const char *code, bool own, uint64_t count)
{
    unsigned at;
    if (count == 0)
        return;
    if (!total_find(out, code, &at)) {
        if (!own && out->others == ERROR_CODES_OTHER) {
            out->other += count;
            return;
        }
        memmove(&out->rows[at + 1], &out->rows[at], (out->count - at) * sizeof(out->rows[0]));
        memcpy(out->rows[at].code, code, ERROR_CODE_SIZE);
        out->rows[at].count = 0;
        out->count++;
        out->others += !own;
    }
    out->rows[at].count += count;
}

void error_totals_add(const struct node *node, unsigned lcore, struct error_totals *out)
{
    const struct error_counts *errors = node->workers[lcore]->errors;
    const _Atomic(uint64_t) *base = errors_base[lcore];
    uint32_t rows = atomic_load_explicit(&errors->used, memory_order_acquire);
    for (uint32_t row = 0; row < rows; row++)
        total_add(out, errors->rows[row].code, row < ERROR_CODES_OWN,
                  load(&errors->rows[row].count) - load(&base[row]));
    out->other += load(&errors->other) - load(&base[ERROR_COUNTS_MAX]);
}

/* A row that is not in use yet counts from nought. */
static void errors_reset(const struct node *node)
{
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct error_counts *errors = node->workers[i]->errors;
        uint32_t rows = atomic_load_explicit(&errors->used, memory_order_acquire);
        for (uint32_t row = 0; row < ERROR_COUNTS_MAX; row++)
            atomic_store_explicit(&errors_base[i][row],
                                  row < rows ? load(&errors->rows[row].count) : 0,
                                  memory_order_relaxed);
        atomic_store_explicit(&errors_base[i][ERROR_COUNTS_MAX], load(&errors->other),
                              memory_order_relaxed);
    }
}

void command_stats_reset(const struct node *node)
{
    for (unsigned id = 0; id < command_id_count(); id++) {
        struct raw_totals sum = raw_sum(node, id);
        atomic_store_explicit(&stats_base[id].calls, sum.calls, memory_order_relaxed);
        atomic_store_explicit(&stats_base[id].cycles, sum.cycles, memory_order_relaxed);
        atomic_store_explicit(&stats_base[id].rejected, sum.rejected, memory_order_relaxed);
        atomic_store_explicit(&stats_base[id].failed, sum.failed, memory_order_relaxed);
    }
    errors_reset(node);
}
