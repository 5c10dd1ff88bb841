#include "faults.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"

#define OVERLAP_MAX 3

struct rng fault_rng;
static unsigned faults_running;

static uint64_t below(uint64_t limit)
{
    return rng_below(&fault_rng, limit);
}

/* As often far below the node timeout as around and above it. */
static uint64_t duration_draw(void)
{
    uint64_t timeout_ns = plan.node_timeout_ms * MS;
    return below(2) ? rng_magnitude(&fault_rng, timeout_ns) : below(4 * timeout_ns);
}

static double seconds(uint64_t ns)
{
    return (double)ns / SECONDS;
}

/* A fault that hides a primary lets a replica take over, without the latest writes. */
static void failover_allow(void)
{
    if (is_clustered() && plan.replicas > 0)
        loss_allow(LOSES_RECENT);
}

/* A primary that returns with old data can make its replicas load that. */
static void crash_allow(void)
{
    failover_allow();
    if (!has(always))
        loss_allow(LOSES_ANYTHING);
}

/* ---- processes ---- */

static void kill_node(struct server *n, uint64_t ns)
{
    note("%s is killed for %.3f s", n->name, seconds(ns));
    crash_allow();
    process_kill(n->process);
    sleep_ns(ns);
    node_start(n);
}

static void power_cut(struct server *n, uint64_t ns)
{
    struct server *hit[NODES_MAX] = {n};
    unsigned count = 1;
    uint64_t extent = has(sync) && !has(always) ? 3 : below(4);
    each_node (other) {
        if (!other->busy && (extent == 0 || (extent == 1 && other->domain == n->domain)))
            hit[count++] = other;
    }
    crash_allow();
    for (unsigned i = 0; i < count; i++) {
        note("%s loses power for %.3f s", hit[i]->name, seconds(ns));
        hit[i]->busy = true;
        host_power_cut(hit[i]->host);
    }
    sleep_ns(ns);
    for (unsigned i = count; i-- > 0;) {
        sleep_ns(rng_magnitude(&fault_rng, SECONDS));
        hit[i]->host->off = false;
        node_start(hit[i]);
        hit[i]->busy = false;
    }
}

static void restart(struct server *n, uint64_t ns)
{
    note("%s is stopped for %.3f s", n->name, seconds(ns));
    failover_allow();
    if (!has(aof) && !has(rdb))
        loss_allow(LOSES_ANYTHING);
    if (!node_stop(n))
        fail("no shutdown", "%s is still running after SIGTERM", n->name);
    if (process_status(n->process) != EXIT_SUCCESS)
        fail("unexpected exit", "%s, with status %d", n->name, process_status(n->process));
    sleep_ns(ns);
    node_start(n);
}

static void wipe(struct server *n, uint64_t ns)
{
    note("%s is killed for %.3f s, and loses its data files", n->name, seconds(ns));
    loss_allow(LOSES_ANYTHING);
    process_kill(n->process);
    disk_remove(n->host->disk, "/appendonlydir");
    disk_remove(n->host->disk, "/dump.rdb");
    sleep_ns(ns);
    node_start(n);
}

static void restore(struct server *n, uint64_t ns)
{
    struct disk *backup = disk_new();
    const char *const prefixes[] = {"/appendonlydir", "/dump.rdb"};
    for (size_t i = 0; i < count_of(prefixes); i++)
        disk_copy(n->host, backup, n->host->disk, prefixes[i]);
    sleep_ns(2 * SECONDS); /* the manual does not promise to detect a younger copy */
    note("%s is killed for %.3f s, and gets its data files of 2 s ago", n->name, seconds(ns));
    loss_allow(LOSES_ANYTHING);
    process_kill(n->process);
    for (size_t i = 0; i < count_of(prefixes); i++) {
        disk_remove(n->host->disk, prefixes[i]);
        disk_copy(n->host, n->host->disk, backup, prefixes[i]);
    }
    sleep_ns(ns);
    node_start(n);
}

static void pause_node(struct server *n, uint64_t ns)
{
    note("%s is paused for %.3f s", n->name, seconds(ns));
    failover_allow();
    process_pause(n->process, ns);
    sleep_ns(ns);
}

static void allocations_fail(struct server *n, uint64_t ns)
{
    struct client c = {0};
    bool started = reply_is_good(client_call(&c, n->host, "DBSIZE"));
    client_close(&c);
    if (!started)
        return;
    n->host->allocation_fails_one_in = 20 + (unsigned)rng_magnitude(&fault_rng, 5000);
    note("%s: one in %u allocations fails for %.3f s", n->name, n->host->allocation_fails_one_in,
         seconds(ns));
    failover_allow();
    sleep_ns(ns);
    n->host->allocation_fails_one_in = 0;
}

/* ---- machines ---- */

static void clock_step(struct server *n, uint64_t ns)
{
    int64_t step_ns = (int64_t)rng_magnitude(&fault_rng, 4000) * (int64_t)MS * (below(2) ? 1 : -1);
    step_ns *= below(4) == 0 ? 1000 : 1;
    note("%s: the wall clock is off by %.3f s for %.3f s", n->name, (double)step_ns / SECONDS,
         seconds(ns));
    n->host->wall_offset_ns += step_ns;
    sleep_ns(ns);
    n->host->wall_offset_ns -= step_ns;
}

static void links_change(const struct server *n, unsigned others, bool one_way, bool inward, int by)
{
    each_node (other) {
        if (other == n || !(others >> (other - nodes) & 1))
            continue;
        if (!one_way || !inward)
            n->host->cut_to[other->host->index] += by;
        if (!one_way || inward)
            other->host->cut_to[n->host->index] += by;
    }
}

static void partition(struct server *n, uint64_t ns)
{
    unsigned others = below(2) ? ~0u : (unsigned)below(1 << node_count);
    bool one_way = below(3) == 0, inward = below(2);
    note("%s is cut %s the nodes in the mask %#x for %.3f s", n->name,
         !one_way ? "off from"
         : inward ? "off from packets of"
                  : "off from sending to",
         others & ((1u << node_count) - 1), seconds(ns));
    failover_allow();
    links_change(n, others, one_way, inward, 1);
    sleep_ns(ns);
    links_change(n, others, one_way, inward, -1);
}

static void slow_link(struct server *n, uint64_t ns)
{
    uint64_t latency_ns = rng_magnitude(&fault_rng, 600 * MS);
    note("%s: packets take %.3f s longer for %.3f s", n->name, seconds(latency_ns), seconds(ns));
    failover_allow();
    n->host->extra_latency_ns += latency_ns;
    sleep_ns(ns);
    n->host->extra_latency_ns -= latency_ns;
}

static void disk_full(struct server *n, uint64_t ns)
{
    note("%s: the disk is full for %.3f s", n->name, seconds(ns));
    failover_allow();
    n->host->disk_full = true;
    n->may_exit = true;
    sleep_ns(ns);
    n->host->disk_full = false;
}

static void disk_slow(struct server *n, uint64_t ns)
{
    uint64_t extra_ns = below(2) ? rng_magnitude(&fault_rng, 500 * MS) : 0;
    note("%s: the disk %s for %.3f s", n->name, extra_ns > 0 ? "is slow" : "hangs", seconds(ns));
    failover_allow();
    if (extra_ns == 0)
        n->host->disk_hangs_until_ns = now_ns + ns;
    n->host->sync_ns += extra_ns;
    sleep_ns(ns);
    n->host->sync_ns -= extra_ns;
}

static void commands(struct server *n, uint64_t ns)
{
    operator_commands();
}

static void migration(struct server *n, uint64_t ns)
{
    operator_migration();
}

/* ---- the schedule ---- */

enum harm {
    HARMLESS,
    OWNS,    /* no other such fault may have the node meanwhile */
    CRASHES, /* and it loses the node's data, unless every write is synced */
    DESTROYS
};

static const struct fault {
    void (*run)(struct server *n, uint64_t ns);
    enum feature feature;
    enum harm harm;
} faults[] = {
    {kill_node, F_kill, CRASHES},
    {power_cut, F_power, CRASHES},
    {restart, F_restart, CRASHES},
    {wipe, F_wipe, DESTROYS},
    {restore, F_restore, DESTROYS},
    {pause_node, F_pause, OWNS},
    {allocations_fail, F_allocations, OWNS},
    {disk_full, F_disk_full, OWNS},
    {disk_slow, F_disk_slow, HARMLESS},
    {clock_step, F_clock, HARMLESS},
    {partition, F_partition, HARMLESS},
    {slow_link, F_slow_link, HARMLESS},
    {commands, F_operator, HARMLESS},
    {migration, F_migration, HARMLESS},
};

struct injection {
    const struct fault *fault;
    struct server *node;
    uint64_t ns;
};

static void injection_run(void *arg)
{
    struct injection *i = arg;
    i->fault->run(i->node, i->ns);
    if (i->fault->harm != HARMLESS)
        i->node->busy = false;
    faults_running--;
}

/* A shard with synchronous replication rightly stops if no member of its set has kept its data. So
 * only the first fault of an episode may take a copy, while all replicas are still members. */
static bool takes_copy(const struct fault *f)
{
    return has(sync) && (f->harm == DESTROYS || (f->harm == CRASHES && !has(always)));
}

void faults_run(void)
{
    struct injection injections[OVERLAP_MAX];
    for (uint64_t i = 0, count = 1 + below(OVERLAP_MAX), tries = 0; i < count && tries < 50;
         tries++) {
        struct injection draw = {&faults[below(count_of(faults))], NULL, 0};
        draw.node = &nodes[below(node_count)];
        draw.ns = duration_draw();
        if (!(plan.features & BIT(draw.fault->feature)) ||
            (draw.fault->harm != HARMLESS && (draw.node->busy || !node_is_running(draw.node))) ||
            (takes_copy(draw.fault) && (i > 0 || plan.replicas == 0)))
            continue;
        draw.node->busy |= draw.fault->harm != HARMLESS;
        faults_running++;
        injections[i] = draw;
        spawn(injection_run, &injections[i]);
        sleep_ns(MS + duration_draw() / 2 + (draw.fault->run == restore ? 2 * SECONDS : 0));
        i++;
    }
    while (faults_running > 0)
        sleep_ns(10 * MS);
}

void nodes_supervise(void *arg)
{
    for (;; sleep_ns(100 * MS)) {
        each_node (n) {
            if (n->busy || node_is_running(n))
                continue;
            if (!n->may_exit)
                fail("unexpected exit", "%s, with status %d", n->name, process_status(n->process));
            note("%s has exited after a disk error, and is started again", n->name);
            crash_allow();
            node_start(n);
        }
    }
}
