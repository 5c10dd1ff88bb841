/* Duration of the time slices of eviction and defragmentation, next to a control that shows the
 * machine's own pauses.
 *
 * KEYS is the number of small keys, or of elements in the large aggregates. The rows "free" show
 * the slices that free the victims or the moved blocks. After each slice, the control spins for the
 * same time, but at most 50 us. A control that takes more than 100 us was stopped by an interrupt
 * or by the host. Samples in which the kernel ran another thread are left out of both series.
 * "blocked" counts the slices above 100 us in which the thread slept. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include "check.h"
#include "clock.h"
#include "defrag_cycle.h"
#include "histogram.h"
#include "ks_memory.h"
#include "object_defrag.h"
#include "qsbr.h"
#include "reclaim_budget.h"
#include "test_node.h"

#define LIMIT_NS 100000
#define IDLE_NS 1000 /* shorter calls had nothing to do, and would lower the percentiles */
#define CONTROL_NS_MAX 50000
#define SLICES_PER_MS 20

struct series {
    struct histogram ns;
    uint64_t over_limit, faults;
    uint64_t blocked_over_limit; /* of over_limit: the thread slept, for example on a lock */
};

/* The slices of one kind of work, and a spin loop after each. */
struct timing {
    struct series work, control;
};

struct stopwatch {
    struct rusage usage;
    uint64_t tsc;
};

static struct test_node *node;
static struct test_client *client;
static struct ks *ks;

static uint64_t ns_since(uint64_t tsc)
{
    return (clock_tsc() - tsc) * 1000 / (clock_tsc_hz() / 1000000);
}

static struct stopwatch stopwatch_start(void)
{
    struct stopwatch w;
    getrusage(RUSAGE_THREAD, &w.usage);
    w.tsc = clock_tsc();
    return w;
}

/* Records the time, unless the kernel gave the CPU to another thread, which it does not do on an
 * lcore's own CPU. Waiting for a lock or a page counts. */
static uint64_t stopwatch_stop(const struct stopwatch *w, struct series *s)
{
    uint64_t ns = ns_since(w->tsc);
    struct rusage now;
    getrusage(RUSAGE_THREAD, &now);
    if (ns >= IDLE_NS && now.ru_nivcsw == w->usage.ru_nivcsw) {
        histogram_add(&s->ns, ns);
        s->over_limit += ns > LIMIT_NS;
        s->blocked_over_limit += ns > LIMIT_NS && now.ru_nvcsw != w->usage.ru_nvcsw;
        s->faults += (uint64_t)(now.ru_minflt - w->usage.ru_minflt);
    }
    return ns;
}

/* The control spins for as long as the slice took, so a pause is equally likely to hit either. */
static void slice_end(const struct stopwatch *slice, struct timing *t)
{
    uint64_t ns = stopwatch_stop(slice, &t->work);
    struct stopwatch control = stopwatch_start();
    while (ns_since(control.tsc) < (ns < CONTROL_NS_MAX ? ns : CONTROL_NS_MAX)) {
    }
    stopwatch_stop(&control, &t->control);
}

static void timing_print(const char *work, const char *data, struct timing *t)
{
    const struct histogram *ns = &t->work.ns;
    printf("%-8s %-22s %8llu %6.0f %6.0f %6.0f %7.0f %6llu %7llu %6llu %11.0f %6llu\n", work, data,
           (unsigned long long)ns->count, (double)histogram_percentile(ns, 50) / 1e3,
           (double)histogram_percentile(ns, 99) / 1e3, (double)histogram_percentile(ns, 99.9) / 1e3,
           (double)ns->max / 1e3, (unsigned long long)t->work.over_limit,
           (unsigned long long)t->work.blocked_over_limit, (unsigned long long)t->work.faults,
           (double)t->control.ns.max / 1e3, (unsigned long long)t->control.over_limit);
    fflush(stdout);
    memset(t, 0, sizeof(*t));
}

static __attribute__((format(printf, 1, 2))) void command_run(const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    test_send(client, text, (size_t)len);
    const char *reply = test_replies(client, NULL);
    if (reply[0] == '-' || reply[0] == '\0') {
        fprintf(stderr, "The command failed: %s%s\n", text, reply);
        exit(EXIT_FAILURE);
    }
}

/* Runs redis.call(call) for each i below count that meets the condition. */
static void calls_run(unsigned count, const char *condition, const char *call)
{
    enum { PER_SCRIPT = 1000 };
    for (unsigned i = 0; i < count; i += PER_SCRIPT)
        command_run("EVAL \"for i = %u, %u do if %s then redis.call(%s) end end\" 0\r\n", i,
                    (count < i + PER_SCRIPT ? count : i + PER_SCRIPT) - 1, condition, call);
}

struct data {
    const char *name;
    unsigned divisor;   /* of KEYS, for the number of calls */
    const char *add;    /* creates element i */
    const char *then;   /* eviction: runs for all elements; defragmentation: removes element i */
    const char *policy; /* NULL for defragmentation */
};

#define SMALL "'SET', i, string.rep('v', 100)"
#define HASHES "'HSET', i % 8, i, string.rep('v', 100)"
#define ZSETS "'ZADD', i % 7, i * 7919 % 100003, i"

static const struct data all_data[] = {
    {"strings, LRU", 1, SMALL, NULL, "allkeys-lru"},
    {"strings, S3-FIFO", 1, SMALL, NULL, "allkeys-s3fifo"},
    {"used strings, S3-FIFO", 1, SMALL, "'TOUCH', i, i, i", "allkeys-s3fifo"},
    {"1 MB strings", 2000, "'SET', i, string.rep('v', 2^20)", NULL, "allkeys-s3fifo"},
    {"large hashes", 1, HASHES, NULL, "allkeys-s3fifo"},
    {"large sorted sets", 1, ZSETS, NULL, "allkeys-s3fifo"},
    {"strings", 1, SMALL, "'DEL', i", NULL},
    {"7 KB strings", 40, "'SET', i, string.rep('v', 7000)", "'DEL', i", NULL},
    {"large hashes", 1, HASHES, "'HDEL', i % 8, i", NULL},
    {"large sorted sets", 1, ZSETS, "'ZREM', i % 7, i", NULL},
};

/* The rest of a loop iteration. Returns true while retired memory is left. */
static bool iteration_end(struct timing *freeing)
{
    static unsigned iterations;
    struct stopwatch w = stopwatch_start();
    enum ks_reclaimed reclaimed = ks_reclaim(ks, false, RECLAIM_BUDGET);
    qsbr_quiescent();
    ks_reuse(ks);
    slice_end(&w, freeing);
    ks->now_ms += ++iterations % SLICES_PER_MS == 0;
    return reclaimed != KS_RECLAIM_DONE;
}

/* Lowers maxmemory to a tenth of the data, so that each slice uses its whole budget. */
static void eviction_time(struct timing *evicting, struct timing *freeing)
{
    char limit[32];
    uint64_t limit_bytes = ks_used_bytes(ks->shared) / 10;
    snprintf(limit, sizeof(limit), "%llu", (unsigned long long)limit_bytes);
    test_node_config(node, "maxmemory", limit);
    while (ks_used_bytes(ks->shared) > limit_bytes) {
        struct stopwatch w = stopwatch_start();
        (void)ks_evict(ks);
        slice_end(&w, evicting);
        (void)iteration_end(freeing);
    }
    test_node_config(node, "maxmemory", "0");
}

/* Runs two passes, while jemalloc's background thread purges as it does in a node. */
static void defrag_time(struct timing *moving, struct timing *freeing)
{
    for (unsigned pass = 0; pass < 2; pass++) {
        struct defrag_cycle cycle = {.percent = 100, .pass.ops = &object_defrag_ops};
        ks_mem_purge_soon(true);
        while (cycle.percent > 0) {
            struct stopwatch w = stopwatch_start();
            defrag_cycle_slice(&cycle, ks, 1, ks->crowded);
            slice_end(&w, moving);
            (void)iteration_end(freeing);
        }
    }
    ks_mem_purge_soon(false);
}

static void data_time(const struct data *d, unsigned keys)
{
    static struct timing slices, freeing;
    command_run("FLUSHALL SYNC\r\n");
    test_node_config(node, "maxmemory-policy", d->policy ? d->policy : "noeviction");
    test_node_advance(node, 3600000); /* beyond what iteration_end() has added */
    calls_run(keys / d->divisor, "true", d->add);
    if (d->then)
        calls_run(keys / d->divisor, d->policy ? "true" : "i % 3 > 0", d->then);
    if (d->policy)
        eviction_time(&slices, &freeing);
    else
        defrag_time(&slices, &freeing);
    while (iteration_end(&freeing)) {
    }
    timing_print(d->policy ? "evict" : "defrag", d->name, &slices);
    timing_print("  free", "", &freeing);
}

int main(int argc, char **argv)
{
    unsigned long keys = argc == 2 ? strtoul(argv[1], NULL, 10) : 0;
    if (keys < 100000 || keys > 100000000) {
        fprintf(stderr, "usage: slice-bench KEYS (100000 to 100000000)\n");
        return EXIT_FAILURE;
    }
    node = test_node_new(1);
    ks_mem_attach(0);
    client = test_connect(node, 0);
    ks = test_worker(node, 0)->ks;
    printf("%-31s %8s %6s %6s %6s %7s %6s %7s %6s %11s %6s\n", "microseconds", "slices", "p50",
           "p99", "p99.9", "max", ">100", "blocked", "faults", "control max", ">100");
    for (unsigned i = 0; i < count_of(all_data); i++)
        data_time(&all_data[i], (unsigned)keys);
    return EXIT_SUCCESS;
}
