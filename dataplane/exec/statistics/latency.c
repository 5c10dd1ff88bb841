#include "latency.h"
#include <math.h>
#include <stdatomic.h>
#include <stdlib.h>
#include "check.h"
#include "command.h"
#include "exec_worker.h"
#include "latency_events.h"
#include "reserve.h"
#include "spin.h"

/* ---- histograms ---- */

/* Samples are whole microseconds. Each one up to EXACT_US has its own bucket, so that a fast
 * command uses one cache line. Above, each power of two of nanoseconds has STEPS, up to 1 s. */
#define EXACT_US 131
#define STEPS 128
#define VALUE_MAX_US 1000000u
#define EXPONENT_MIN 17 /* 2^17 ns lies between EXACT_US and the next microsecond */
#define EXPONENT_MAX 29
#define EXACT_BUCKETS (EXACT_US + 1)
#define BUCKETS (EXACT_BUCKETS + (EXPONENT_MAX - EXPONENT_MIN + 1) * STEPS)

#define USED_WORDS ((BUCKETS + 63) / 64)

struct histogram {
    _Atomic(uint64_t) used[USED_WORDS]; /* a bit for each bucket with samples; w: its lcore */
    _Atomic(uint64_t) bucket[BUCKETS];  /* w: its lcore */
};

struct histograms {
    _Atomic(struct histogram *) *by_command; /* [command_id_count()]; w: its lcore (release) */
    _Atomic(uint32_t) reset_wanted;          /* generation; w: any */
    _Atomic(uint32_t) reset_done;            /* w: its lcore; behind: what it holds is forgotten */
};

struct latency {
    struct latency_events events;
    unsigned lcore_count;
    struct histograms lcores[LCORES_MAX];
};

uint64_t latency_round_ns(uint64_t ns)
{
    return ns == 0 ? 1 : ns | (UINT64_MAX >> __builtin_clzll(ns)) / (2 * STEPS);
}

uint32_t latency_bucket_of_us(uint64_t us)
{
    if (likely_true(us <= EXACT_US))
        return (uint32_t)us;
    uint64_t ns = 1000 * (us < VALUE_MAX_US ? us : VALUE_MAX_US);
    unsigned exponent = 63 - (unsigned)__builtin_clzll(ns);
    return EXACT_BUCKETS + (exponent - EXPONENT_MIN) * STEPS +
           (uint32_t)((ns >> (exponent - 7)) - STEPS);
}

uint64_t latency_bucket_top_ns(uint32_t i)
{
    if (i < EXACT_BUCKETS)
        return latency_round_ns(1000 * (uint64_t)i);
    unsigned shift = (i - EXACT_BUCKETS) / STEPS + EXPONENT_MIN - 7;
    uint64_t step = (i - EXACT_BUCKETS) % STEPS + STEPS;
    return ((step + 1) << shift) - 1;
}

struct latency *latency_new(unsigned lcore_count)
{
    struct latency *l = calloc(1, sizeof(*l));
    if (!l)
        return NULL;
    l->lcore_count = lcore_count;
    for (unsigned i = 0; i < lcore_count; i++) {
        l->lcores[i].by_command = calloc(command_id_count(), sizeof(*l->lcores[i].by_command));
        if (!l->lcores[i].by_command) {
            latency_free(l);
            return NULL;
        }
    }
    return l;
}

void latency_free(struct latency *l)
{
    if (!l)
        return;
    for (unsigned i = 0; i < l->lcore_count && l->lcores[i].by_command; i++) {
        for (unsigned id = 0; id < command_id_count(); id++)
            free(atomic_load_explicit(&l->lcores[i].by_command[id], memory_order_relaxed));
        free(l->lcores[i].by_command);
    }
    free(l);
}

/* Owner only. */
static void histogram_clear(struct histogram *g)
{
    for (unsigned word = 0; word < USED_WORDS; word++) {
        uint64_t used = atomic_load_explicit(&g->used[word], memory_order_relaxed);
        for (; used != 0; used &= used - 1) {
            unsigned at = 64 * word + (unsigned)__builtin_ctzll(used);
            atomic_store_explicit(&g->bucket[at], 0, memory_order_relaxed);
        }
        atomic_store_explicit(&g->used[word], 0, memory_order_relaxed);
    }
}

static void histograms_clear(struct histograms *h)
{
    for (unsigned id = 0; id < command_id_count(); id++) {
        struct histogram *g = atomic_load_explicit(&h->by_command[id], memory_order_relaxed);
        if (g)
            histogram_clear(g);
    }
}

static struct histogram *histogram_of(struct histograms *h, unsigned id)
{
    struct histogram *g = atomic_load_explicit(&h->by_command[id], memory_order_relaxed);
    if (likely_true(g != NULL))
        return g;
    g = calloc(1, sizeof(*g));
    if (g)
        atomic_store_explicit(&h->by_command[id], g, memory_order_release);
    return g;
}

/* A reader that sees the old bits misses the newest sample, no more. */
static void histogram_mark(struct histogram *g, uint32_t at)
{
    uint64_t used = atomic_load_explicit(&g->used[at / 64], memory_order_relaxed);
    atomic_store_explicit(&g->used[at / 64], used | UINT64_C(1) << at % 64, memory_order_relaxed);
}

void latency_sample(struct worker *w, const struct command *cmd, uint64_t duration_us,
                    uint32_t count)
{
    if (likely_false(!w->exec->latency))
        return;
    struct histograms *h = &w->exec->latency->lcores[w->id];
    uint32_t wanted = atomic_load_explicit(&h->reset_wanted, memory_order_relaxed);
    if (likely_false(wanted != atomic_load_explicit(&h->reset_done, memory_order_relaxed))) {
        histograms_clear(h);
        atomic_store_explicit(&h->reset_done, wanted, memory_order_release);
    }
    struct histogram *g = histogram_of(h, cmd->id);
    if (likely_false(!g))
        return;
    uint32_t at = latency_bucket_of_us(duration_us);
    uint64_t before = atomic_load_explicit(&g->bucket[at], memory_order_relaxed);
    if (likely_false(before == 0))
        histogram_mark(g, at);
    atomic_store_explicit(&g->bucket[at], before + count, memory_order_relaxed);
}

void latency_histograms_reset(struct latency *l)
{
    for (unsigned i = 0; i < l->lcore_count; i++)
        atomic_fetch_add_explicit(&l->lcores[i].reset_wanted, 1, memory_order_relaxed);
}

/* NULL: nothing of it counts. */
static const struct histogram *histogram_seen(const struct histograms *h, unsigned id)
{
    if (atomic_load_explicit(&h->reset_done, memory_order_acquire) !=
        atomic_load_explicit(&h->reset_wanted, memory_order_relaxed))
        return NULL;
    return atomic_load_explicit(&h->by_command[id], memory_order_acquire);
}

/* Samples in buckets that get their first one meanwhile are left to the next time. */
static void summary_add(struct latency_summary *s, const struct histogram *g)
{
    for (uint32_t i = 0; i < s->row_count; i++) {
        uint64_t n = atomic_load_explicit(&g->bucket[s->rows[i].bucket], memory_order_relaxed);
        s->rows[i].count += n;
        s->count += n;
    }
}

/* Gives the summary an empty row for each bit. Returns false if there is none. */
static bool summary_rows_make(struct latency_summary *s, const uint64_t used[USED_WORDS])
{
    size_t count = 0;
    for (unsigned word = 0; word < USED_WORDS; word++)
        count += (size_t)__builtin_popcountll(used[word]);
    if (count == 0)
        return false;
    s->rows = must_malloc(count * sizeof(*s->rows));
    for (unsigned word = 0; s->row_count < count; word++) {
        for (uint64_t left = used[word]; left != 0; left &= left - 1) {
            uint32_t bucket = 64 * word + (unsigned)__builtin_ctzll(left);
            s->rows[s->row_count++] = (struct latency_row){.bucket = bucket};
        }
    }
    return true;
}

bool latency_summarise(struct latency *l, const struct command *cmd, struct latency_summary *out)
{
    const struct histogram *seen[LCORES_MAX];
    uint64_t used[USED_WORDS] = {0};
    *out = (struct latency_summary){0};
    for (unsigned i = 0; i < l->lcore_count; i++) {
        seen[i] = histogram_seen(&l->lcores[i], cmd->id);
        for (unsigned word = 0; seen[i] && word < USED_WORDS; word++)
            used[word] |= atomic_load_explicit(&seen[i]->used[word], memory_order_relaxed);
    }
    if (!summary_rows_make(out, used))
        return false;
    for (unsigned i = 0; i < l->lcore_count; i++) {
        if (seen[i])
            summary_add(out, seen[i]);
    }
    if (out->count == 0)
        latency_summary_free(out);
    return out->count > 0;
}

void latency_summary_free(struct latency_summary *s)
{
    free(s->rows);
    s->rows = NULL;
}

uint64_t latency_percentile_ns(const struct latency_summary *s, double percent)
{
    uint64_t wanted = (uint64_t)(percent / 100.0 * (double)s->count + 0.5);
    uint64_t seen = 0;
    if (wanted == 0)
        wanted = 1;
    for (uint32_t i = 0; i < s->row_count; i++) {
        seen += s->rows[i].count;
        if (seen >= wanted)
            return latency_bucket_top_ns(s->rows[i].bucket);
    }
    return 0;
}

/* ---- events ---- */

void latency_note(struct worker *w, const char *event, uint64_t duration_ms)
{
    if (w->exec->latency)
        latency_events_add(&w->exec->latency->events, event, w->now_ms / 1000, duration_ms);
}

struct latency_events *latency_events_of(struct latency *l)
{
    return &l->events;
}
