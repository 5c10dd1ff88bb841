/* What each command cost, per lcore, and error replies by code: INFO commandstats and errorstats.
 *
 * Owner of a row: its lcore (a load and a store, relaxed); any thread sums. Resetting only notes
 * where sums count from, so it never disturbs an lcore. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "command.h"
#include "error_counts.h"

struct command_stats {
    _Atomic(uint64_t) calls;    /* executed */
    _Atomic(uint64_t) cycles;   /* TSC cycles of those */
    _Atomic(uint64_t) rejected; /* refused before they executed */
    _Atomic(uint64_t) failed;   /* executed and replied with an error */
    /* Only for the owner (account.h). */
    uint32_t grouped;      /* calls in the timing group */
    uint32_t usual_cycles; /* a moving average of the calls that were not in a mixed group */
};

/* One row per command id. After command_table_set(). */
struct command_stats *command_stats_new(void);
void command_stats_free(struct command_stats *stats);

struct command_totals {
    uint64_t calls, usec, rejected, failed;
};
struct command_totals command_stats_sum(const struct node *node, const struct command *cmd);
/* Returns the first id from first on whose command has ever been counted, or end if no id below end
 * has. */
unsigned command_stats_next_used(const struct node *node, unsigned first, unsigned end);
/* CONFIG RESETSTAT: sums of commands and errors count from here. Control thread or one lcore at a
 * time. */
void command_stats_reset(const struct node *node);

/* Error replies by code, in alphabetical order; those whose codes have no row here, or had none with
 * their lcore, are in other. */
struct error_totals {
    unsigned count, others; /* rows, and how many of them are not of the node's own codes */
    uint64_t other;
    struct {
        char code[ERROR_CODE_SIZE];
        uint64_t count;
    } rows[ERROR_COUNTS_MAX];
};
/* Adds those of one lcore: some 20 us when it has replied with as many codes as it can count. */
void error_totals_add(const struct node *node, unsigned lcore, struct error_totals *out);

/* Owner only. */
static inline void stat_add(_Atomic(uint64_t) *counter, uint64_t n)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n,
                          memory_order_relaxed);
}
