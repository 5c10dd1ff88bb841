/* The latency monitor and the commands' histograms: one struct latency for all lcores;
 * latency_note() and latency_sample() add to it, outside any lock.
 *
 * Monitor: for each named event the worst delay of each of the last 160 seconds that had one of at
 * least latency-monitor-threshold; any lcore, under a lock that covers a few stores. Event names
 * are string constants, LATENCY_EVENTS_MAX of them.
 *
 * Histograms: one block per lcore and command, made at the first sample and written by that lcore
 * alone (relaxed); published with release, read with acquire by whoever sums. Resolution: 128 steps
 * per power of two of nanoseconds, up to one second, as Redis has them. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct latency;
struct command;
struct worker;

/* After command_table_set(). */
struct latency *latency_new(unsigned lcore_count);
void latency_free(struct latency *l);
struct latency_events *latency_events_of(struct latency *l);
/* Forgets all histograms (CONFIG RESETSTAT). Any thread. */
void latency_histograms_reset(struct latency *l);

/* An event of latency-monitor-threshold or more: "command", "fast-command", "eviction-cycle" … */
void latency_note(struct worker *w, const char *event, uint64_t duration_ms);
/* Samples of a command's histogram, all of one duration (latency-tracking). */
void latency_sample(struct worker *w, const struct command *cmd, uint64_t duration_us,
                    uint32_t count);

struct latency_row {
    uint32_t bucket;
    uint64_t count;
};

/* A command's histogram over all lcores. */
struct latency_summary {
    uint64_t count;
    uint32_t row_count;
    struct latency_row *rows; /* the buckets in use, ascending; allocated: latency_summary_free() */
};
/* False: no sample. */
bool latency_summarise(struct latency *l, const struct command *cmd, struct latency_summary *out);
void latency_summary_free(struct latency_summary *s);
/* Returns the greatest value that Redis's histograms do not distinguish from ns. */
uint64_t latency_round_ns(uint64_t ns);
uint32_t latency_bucket_of_us(uint64_t us);
/* The greatest value in ns that falls into bucket i. */
uint64_t latency_bucket_top_ns(uint32_t i);
/* The value below which percent of the samples lie, as HDR histograms define it. */
uint64_t latency_percentile_ns(const struct latency_summary *s, double percent);
