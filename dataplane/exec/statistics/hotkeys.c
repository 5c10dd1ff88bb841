#include "hotkeys.h"
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include "handler.h"
#include "spin.h"

/* A command with more keys charges an evenly spaced sample of them, which bounds its overhead. */
#define CHARGED_KEYS_MAX 256

struct process_times {
    uint64_t user_us, system_us;
};

/* One lcore's share of a run, protected by that lcore's lock. */
struct hotkeys_part {
    struct hotkeys_totals totals;
    struct key_sketch sketches[]; /* one for each metric that the run collects */
};

struct hotkeys_run {
    _Atomic(uint32_t) references;
    struct hotkeys_options options;
    int64_t start_ms;
    uint64_t start_us;
    struct process_times start_times;
    struct hotkeys_part *parts[LCORES_MAX];
    /* Protected by the node's lock. */
    bool active;
    uint64_t end_us; /* while active: the deadline, or UINT64_MAX */
    struct process_times end_times;
};

struct hotkeys {
    struct spin lock;
    struct hotkeys_run *latest; /* NULL: none */
    struct hotkeys_lcore {
        alignas(CACHE_LINE) struct spin lock;
        struct hotkeys_run *run; /* NULL unless it is active */
        uint64_t deadline_us;
    } lcores[LCORES_MAX];
};

struct hotkeys *hotkeys_new(void)
{
    return worker_part_new(sizeof(struct hotkeys));
}

void hotkeys_free(struct hotkeys *hotkeys)
{
    if (hotkeys)
        hotkeys_run_put(hotkeys->latest);
    free(hotkeys);
}

static struct hotkeys *hotkeys_of(const struct worker *w)
{
    return w->node->exec->hotkeys;
}

static struct key_sketch *sketch_of(const struct hotkeys_run *run, unsigned lcore,
                                    enum hotkeys_metric metric)
{
    return &run->parts[lcore]->sketches[metric == HOTKEYS_NET && run->options.metrics[HOTKEYS_CPU]];
}

static struct process_times process_times_now(void)
{
    struct rusage usage = {0};
    getrusage(RUSAGE_SELF, &usage);
    return (struct process_times){
        .user_us = (uint64_t)(usage.ru_utime.tv_sec * 1000000 + usage.ru_utime.tv_usec),
        .system_us = (uint64_t)(usage.ru_stime.tv_sec * 1000000 + usage.ru_stime.tv_usec)};
}

static uint64_t excess(uint64_t value, uint64_t base)
{
    return value > base ? value - base : 0;
}

/* ---- starting and stopping ---- */

void hotkeys_run_put(struct hotkeys_run *run)
{
    if (!run || atomic_fetch_sub_explicit(&run->references, 1, memory_order_acq_rel) > 1)
        return;
    for (unsigned i = 0; i < LCORES_MAX; i++)
        free(run->parts[i]);
    free(run);
}

/* Returns NULL when out of memory. */
static struct hotkeys_run *run_new(const struct worker *w, const struct hotkeys_options *options)
{
    size_t sketches = (size_t)options->metrics[HOTKEYS_CPU] + options->metrics[HOTKEYS_NET];
    struct hotkeys_run *run = calloc(1, sizeof(*run));
    if (!run)
        return NULL;
    atomic_init(&run->references, 1);
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        run->parts[i] =
            calloc(1, sizeof(struct hotkeys_part) + sketches * sizeof(struct key_sketch));
        if (!run->parts[i]) {
            hotkeys_run_put(run);
            return NULL;
        }
    }
    run->options = *options;
    run->start_ms = w->now_ms;
    run->start_us = w->now_us;
    run->start_times = process_times_now();
    run->active = true;
    run->end_us =
        options->duration_s ? w->now_us + options->duration_s * UINT64_C(1000000) : UINT64_MAX;
    return run;
}

/* Makes all lcores collect for run, or for none if it is NULL. Needs the node's lock. */
static void lcores_switch(const struct worker *w, struct hotkeys_run *run)
{
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        struct hotkeys_lcore *lcore = &hotkeys_of(w)->lcores[i];
        spin_lock(&lcore->lock);
        lcore->run = run;
        lcore->deadline_us = run ? run->end_us : 0;
        spin_unlock(&lcore->lock);
        key_costs_switch(w->node->workers[i], COST_SINK_HOTKEYS, run != NULL);
    }
}

/* Needs the node's lock. */
static void run_end(const struct worker *w, struct hotkeys_run *run)
{
    lcores_switch(w, NULL);
    run->active = false;
    if (run->end_us > w->now_us)
        run->end_us = w->now_us;
    run->end_times = process_times_now();
}

/* Takes the node's lock, and ends a run whose duration has passed. Returns true if one is active.
 */
static bool node_lock(const struct worker *w)
{
    struct hotkeys *h = hotkeys_of(w);
    spin_lock(&h->lock);
    if (h->latest && h->latest->active && w->now_us >= h->latest->end_us)
        run_end(w, h->latest);
    return h->latest && h->latest->active;
}

static void node_unlock(const struct worker *w)
{
    spin_unlock(&hotkeys_of(w)->lock);
}

/* Replaces the latest run by run, which may be NULL, and takes over the caller's reference. Returns
 * false if the latest run is still active. */
static bool latest_replace(struct worker *w, struct hotkeys_run *run)
{
    struct hotkeys_run *unused = run;
    bool active = node_lock(w);
    if (!active) {
        unused = hotkeys_of(w)->latest;
        hotkeys_of(w)->latest = run;
        lcores_switch(w, run);
    }
    node_unlock(w);
    hotkeys_run_put(unused);
    return !active;
}

enum hotkeys_result hotkeys_start(struct worker *w, const struct hotkeys_options *options)
{
    struct hotkeys_run *run = run_new(w, options);
    if (!run)
        return HOTKEYS_NO_MEMORY;
    return latest_replace(w, run) ? HOTKEYS_DONE : HOTKEYS_ACTIVE;
}

bool hotkeys_stop(struct worker *w)
{
    bool active = node_lock(w);
    if (active)
        run_end(w, hotkeys_of(w)->latest);
    node_unlock(w);
    return active;
}

bool hotkeys_reset(struct worker *w)
{
    return latest_replace(w, NULL);
}

bool hotkeys_is_active(struct worker *w)
{
    bool active = node_lock(w);
    node_unlock(w);
    return active;
}

void hotkeys_cron(struct worker *w)
{
    if (key_costs_sinks(w) & COST_SINK_HOTKEYS)
        (void)hotkeys_is_active(w);
}

/* ---- collecting ---- */

/* Divides weight equally among the keys of the call. */
static void keys_charge(const struct call *c, struct key_sketch *sketch, uint64_t weight)
{
    uint32_t step = (c->key_count + CHARGED_KEYS_MAX - 1) / CHARGED_KEYS_MAX;
    uint32_t first = step > 1 ? (uint32_t)rng_below(&c->worker->rng, step) : 0;
    uint64_t share = c->key_count > 1 ? weight * step / c->key_count : weight;
    for (uint32_t i = first; i < c->key_count; i += step)
        key_sketch_add(sketch, c->keys[i].hash, c->keys[i].name, share);
}

static void run_add(struct hotkeys_run *run, const struct call *c, const struct call_costs *costs)
{
    const struct hotkeys_options *options = &run->options;
    const uint64_t weights[] = {
        [HOTKEYS_CPU] = costs->cycles, [HOTKEYS_NET] = costs->bytes_in + costs->bytes_out};
    struct worker *w = c->worker;
    struct hotkeys_totals *totals = &run->parts[w->id]->totals;
    bool selected = !options->has_slots || hotkeys_slot_is_set(options, key_hash_slot(c->keys));
    bool sampled =
        selected && (options->sample_ratio == 1 || rng_below(&w->rng, options->sample_ratio) == 0);
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++) {
        totals->all[metric] += weights[metric];
        totals->selected[metric] += selected ? weights[metric] : 0;
        totals->sampled[metric] += sampled ? weights[metric] : 0;
        if (sampled && options->metrics[metric])
            keys_charge(c, sketch_of(run, w->id, metric), weights[metric]);
    }
}

void hotkeys_add(const struct call *c, const struct call_costs *costs)
{
    struct hotkeys_lcore *lcore = &hotkeys_of(c->worker)->lcores[c->worker->id];
    if (c->command->keys[0].flags & KEY_NOT_KEY) /* a shard channel */
        return;
    spin_lock(&lcore->lock);
    if (lcore->run && c->worker->now_us < lcore->deadline_us)
        run_add(lcore->run, c, costs);
    spin_unlock(&lcore->lock);
}

/* ---- reading ---- */

struct hotkeys_run *hotkeys_run_get(struct worker *w)
{
    (void)node_lock(w);
    struct hotkeys_run *run = hotkeys_of(w)->latest;
    if (run)
        atomic_fetch_add_explicit(&run->references, 1, memory_order_relaxed);
    node_unlock(w);
    return run;
}

const struct hotkeys_options *hotkeys_run_options(const struct hotkeys_run *run)
{
    return &run->options;
}

struct hotkeys_summary hotkeys_run_summary(const struct worker *w, const struct hotkeys_run *run)
{
    struct process_times now = process_times_now();
    (void)node_lock(w);
    struct process_times end = run->active ? now : run->end_times;
    struct hotkeys_summary summary = {
        .active = run->active,
        .start_ms = run->start_ms,
        .duration_us = excess(run->active ? w->now_us : run->end_us, run->start_us),
        .user_us = excess(end.user_us, run->start_times.user_us),
        .system_us = excess(end.system_us, run->start_times.system_us)};
    node_unlock(w);
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        struct spin *lock = &hotkeys_of(w)->lcores[i].lock;
        spin_lock(lock);
        struct hotkeys_totals totals = run->parts[i]->totals;
        spin_unlock(lock);
        for (unsigned metric = 0; metric < HOTKEYS_METRICS; metric++) {
            summary.totals.all[metric] += totals.all[metric];
            summary.totals.selected[metric] += totals.selected[metric];
            summary.totals.sampled[metric] += totals.sampled[metric];
        }
    }
    return summary;
}

/* Returns false if every lcore has evicted the key since the merge. */
static bool name_copy(const struct worker *w, const struct hotkeys_run *run,
                      enum hotkeys_metric metric, uint64_t hash, struct key_sketch_name *to)
{
    const struct key_sketch_name *name = NULL;
    for (unsigned i = 0; i < w->node->lcore_count && !name; i++) {
        struct spin *lock = &hotkeys_of(w)->lcores[i].lock;
        spin_lock(lock);
        name = key_sketch_name(sketch_of(run, i, metric), hash);
        if (name)
            *to = *name;
        spin_unlock(lock);
    }
    return name != NULL;
}

/* Drops the lightest key if there are limit keys already. */
static void top_insert(struct hotkeys_top *top, unsigned limit, const struct hotkey *key)
{
    unsigned at = top->count < limit ? top->count++ : limit - 1;
    for (; at > 0 && top->keys[at - 1].weight < key->weight; at--)
        top->keys[at] = top->keys[at - 1];
    top->keys[at] = *key;
}

uint64_t hotkeys_top_elements(const struct node *node)
{
    return (uint64_t)KEY_SKETCH_BUCKETS * KEY_SKETCH_WAYS * node->lcore_count;
}

void hotkeys_run_top(struct call *c, const struct hotkeys_run *run, enum hotkeys_metric metric,
                     bool (*is_shown)(const struct call *c, const struct key_sketch_name *name),
                     struct hotkeys_top *top)
{
    const struct worker *w = c->worker;
    unsigned limit = run->options.count;
    top->count = 0;
    for (unsigned bucket = 0; bucket < KEY_SKETCH_BUCKETS; bucket++) {
        struct key_weight sums[LCORES_MAX * KEY_SKETCH_WAYS];
        size_t count = 0;
        for (unsigned i = 0; i < w->node->lcore_count; i++) {
            struct spin *lock = &hotkeys_of(w)->lcores[i].lock;
            spin_lock(lock);
            count = key_sketch_merge(sketch_of(run, i, metric), bucket, sums, count);
            spin_unlock(lock);
        }
        for (size_t i = 0; i < count; i++) {
            if (top->count == limit && sums[i].weight <= top->keys[limit - 1].weight)
                continue;
            struct hotkey key = {.weight = sums[i].weight};
            if (name_copy(w, run, metric, sums[i].hash, &key.name) && is_shown(c, &key.name))
                top_insert(top, limit, &key);
        }
        call_pace(c, KEY_SKETCH_WAYS * w->node->lcore_count);
    }
}
