/* The data of HOTKEYS. A run lasts from HOTKEYS START until STOP or the end of its duration, and
 * its results are kept until RESET or the next START. Each lcore has its own sketch per metric
 * (key_sketch.h), and HOTKEYS GET merges them.
 *
 * Any lcore may call any function. The node's lock orders starting, stopping and resetting. Each
 * lcore also has a lock for its sketches and totals, which other lcores take only briefly, and
 * never before the node's lock. A run is reference-counted, so a time-sliced reader survives a
 * RESET. */
#pragma once
#include "hash_slots.h"
#include "key_costs.h"
#include "key_sketch.h"

#define HOTKEYS_COUNT_MAX 64

enum hotkeys_metric { HOTKEYS_CPU, HOTKEYS_NET, HOTKEYS_METRICS }; /* in cycles and in bytes */

struct hotkeys_options {
    bool metrics[HOTKEYS_METRICS];
    unsigned count;        /* keys to report */
    uint32_t duration_s;   /* 0: until STOP */
    uint32_t sample_ratio; /* one of so many commands enters the sketches */
    bool has_slots;        /* only the commands in `slots` enter them */
    uint64_t slots[SLOTS / 64];
};

static inline bool hotkeys_slot_is_set(const struct hotkeys_options *options, unsigned slot)
{
    return options->slots[slot / 64] >> (slot % 64) & 1;
}

/* The costs of all commands with keys, of those in the selected slots, and of the sampled ones
 * among these. */
struct hotkeys_totals {
    uint64_t all[HOTKEYS_METRICS], selected[HOTKEYS_METRICS], sampled[HOTKEYS_METRICS];
};

struct hotkeys_summary {
    bool active;
    int64_t start_ms;
    uint64_t duration_us, user_us, system_us; /* the latter two: CPU time of the process */
    struct hotkeys_totals totals;
};

struct hotkeys;
struct hotkeys_run;

/* Returns NULL when out of memory. */
struct hotkeys *hotkeys_new(void);
void hotkeys_free(struct hotkeys *hotkeys);

enum hotkeys_result { HOTKEYS_DONE, HOTKEYS_ACTIVE, HOTKEYS_NO_MEMORY };
enum hotkeys_result hotkeys_start(struct worker *w, const struct hotkeys_options *options);
/* Returns false if no run was active. */
bool hotkeys_stop(struct worker *w);
/* Frees the results. Returns false if a run is active. */
bool hotkeys_reset(struct worker *w);
bool hotkeys_is_active(struct worker *w);
/* Called by each lcore's cron: stops a run whose duration has passed. */
void hotkeys_cron(struct worker *w);

/* Called by key_costs_add(). */
void hotkeys_add(const struct call *c, const struct call_costs *costs);

/* ---- reading ---- */

/* Returns a reference to the latest run, or NULL if there is none. */
struct hotkeys_run *hotkeys_run_get(struct worker *w);
void hotkeys_run_put(struct hotkeys_run *run);
const struct hotkeys_options *hotkeys_run_options(const struct hotkeys_run *run);
struct hotkeys_summary hotkeys_run_summary(const struct worker *w, const struct hotkeys_run *run);

struct hotkeys_top {
    unsigned count;
    struct hotkey {
        uint64_t weight;
        struct key_sketch_name name;
    } keys[HOTKEYS_COUNT_MAX]; /* heaviest first */
};

/* The cost of hotkeys_run_top(), for call_is_long(). */
uint64_t hotkeys_top_elements(const struct node *node);
/* Finds the heaviest keys among those that is_shown accepts, for a metric that the run collects.
 * Calls call_pace(). */
void hotkeys_run_top(struct call *c, const struct hotkeys_run *run, enum hotkeys_metric metric,
                     bool (*is_shown)(const struct call *c, const struct key_sketch_name *name),
                     struct hotkeys_top *top);
