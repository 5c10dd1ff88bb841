#include "faults.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "disk.h"
#include "durable.h"
#include "hot_history.h"
#include "reconcile.h"

#define OVERLAP_MAX 3
#define WEIGHT_MAX 12

struct rng fault_rng;
/* In this episode. */
static unsigned faults_running, disturbances;
static bool emptied, readdressed, identity_lost;

static uint64_t below(uint64_t limit)
{
    return rng_below(&fault_rng, limit);
}

/* As often far below the node timeout as around and above it. */
static uint64_t duration_draw(void)
{
    uint64_t timeout_ns = plan.node_timeout_ms * MS;
    bool is_long = below(is_clustered() ? 2 : 6) == 0;
    return is_long ? below(3 * timeout_ns) : rng_magnitude(&fault_rng, timeout_ns);
}

/* Prefers primaries. */
static struct server *victim_draw(void)
{
    struct server *n = &nodes[below(node_count)];
    return n->was_primary ? n : &nodes[below(node_count)];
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
    if (++disturbances > 1 && emptied)
        loss_allow(LOSES_ANYTHING);
}

void rollback_allow(const struct server *n)
{
    if (node_may_lead(n))
        loss_allow(LOSES_ANYTHING);
}

/* After a full resync, the files have the former data until the new base is complete. */
static void crash_allow(const struct server *n)
{
    failover_allow();
    if (!has(always) || n->promised_since_ns == NEVER || n->resynced)
        rollback_allow(n);
}

/* ---- processes ---- */

/* Until its AOF is rewritten, no file has the writes that a node was running when it lost its log,
 * so its files prove nothing. A shard with synchronous replication rightly stops then. */
static bool may_crash(const struct server *n)
{
    return !n->lost_log || !has(always) || !has(sync);
}

/* Often delays a crash until the node is replacing its files, which takes only milliseconds. */
static void crash_aim(const struct server *n)
{
    struct client c = {0};
    uint64_t changes = n->host->name_changes + 1 + below(4), end_ns = now_ns + 300 * MS;
    if (below(3) > 0 || (!has(aof) && !has(rdb)))
        return;
    client_call(&c, n->host, has(aof) ? "BGREWRITEAOF" : "BGSAVE");
    client_close(&c);
    while (n->host->name_changes < changes && now_ns < end_ns)
        sleep_ns(100 * US);
}

void kill_node(struct server *n, uint64_t ns)
{
    crash_aim(n);
    note("%s is killed for %.3f s", n->name, seconds(ns));
    /* A promoted replica serves reads before its files have the data of its full resync. */
    bool serves_without_base = n->resynced && n->primary_until_ns == NEVER;
    if (has(aof) && has(written) && !serves_without_base)
        failover_allow();
    else
        crash_allow(n);
    if (has(written) && !has(always) && !has(sync) && node_may_lead(n)) {
        hot_history_note_kill();
        list_history_note_kill(n);
    }
    process_kill(n->process);
    sleep_ns(ns);
    node_start(n);
}

static void power_cut(struct server *n, uint64_t ns)
{
    struct server *hit[NODES_MAX] = {n};
    unsigned count = 1;
    uint64_t extent = has(sync) && !has(always) ? 3 : below(4);
    crash_aim(n);
    each_node (other) {
        if (!other->busy && may_crash(other) &&
            (extent == 0 || (extent == 1 && other->domain == n->domain)))
            hit[count++] = other;
    }
    for (unsigned i = 0; i < count; i++) {
        crash_allow(hit[i]);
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

/* A node keeps its AOF's directory open, and syncs it rarely. That descriptor can therefore report
 * the failed sync of another one episodes later. */
static bool has_disk_error(const struct server *n)
{
    const struct disk *disk = n->host->disk;
    return n->may_exit || (disk->late_error.pid == n->process->pid &&
                           disk->late_error.time_ns >= episode_start_ns);
}

static void stop(struct server *n)
{
    failover_allow();
    if (!has(aof) && !has(rdb))
        rollback_allow(n);
    if (!node_stop(n))
        fail("no shutdown", "%s is still running after SIGTERM", n->name);
    if (process_status(n->process) == EXIT_SUCCESS)
        durable_check_shutdown(n);
    else if (has_disk_error(n))
        crash_allow(n);
    else
        fail("unexpected exit", "%s, with status %d", n->name, process_status(n->process));
}

static void restart(struct server *n, uint64_t ns)
{
    note("%s is stopped for %.3f s", n->name, seconds(ns));
    stop(n);
    sleep_ns(ns);
    node_start(n);
}

static void version_change(struct server *n, uint64_t ns)
{
    had_old_nodes = true;
    n->is_old = !n->is_old;
    note("%s changes to the %s version", n->name, n->is_old ? "old" : "new");
    restart(n, ns);
}

static bool policies_are_equal(void)
{
    each_node (n) {
        if (strcmp(n->policy, nodes[0].policy) != 0)
            return false;
    }
    return true;
}

/* As containers do. Each node keeps its disk. With reconcile it also enters the other's failure
 * domain, except where no step could separate a shard's nodes again. That step needs equal eviction
 * policies, which nodes with maxmemory need not have. */
static void hosts_swap(struct server *n, struct server *other)
{
    struct host *host = n->host;
    struct disk *disk = host->disk;
    unsigned domain = n->domain;
    host->disk = other->host->disk;
    other->host->disk = disk;
    n->host = other->host;
    other->host = host;
    if (has(reconcile) && has(cluster) && !has(sync) && policies_are_equal()) {
        n->domain = other->domain;
        other->domain = domain;
    }
    reconcile_name_update(n);
    reconcile_name_update(other);
}

static void readdress(struct server *n, uint64_t ns)
{
    struct server *other = victim_draw();
    if (other->busy || !node_is_running(other) || (has(sync) && !has(always)) || readdressed)
        return;
    readdressed = !has(reconcile); /* nodes lose contact if all addresses change together */
    note("%s and %s are stopped, and swap their addresses", n->name, other->name);
    other->busy = true;
    stop(n);
    stop(other);
    hosts_swap(n, other);
    sleep_ns(rng_magnitude(&fault_rng, SECONDS));
    node_start(other);
    other->busy = false;
    sleep_ns(ns);
    node_start(n);
}

static void readdress_all(struct server *first, uint64_t ns)
{
    each_node (n) {
        if ((n->busy && n != first) || !node_is_running(n) || !may_crash(n))
            return;
    }
    note("all nodes get other addresses");
    each_node (n) {
        n->busy = true;
    }
    each_node (n) {
        stop(n);
    }
    for (unsigned i = 1; i < node_count; i++)
        hosts_swap(&nodes[i], &nodes[below(i)]);
    sleep_ns(ns);
    each_node (n) {
        sleep_ns(rng_magnitude(&fault_rng, SECONDS));
        node_start(n);
        n->busy = n == first;
    }
}

static void volume_lose(struct server *n, uint64_t ns)
{
    note("%s is killed for %.3f s, and loses all its files", n->name, seconds(ns));
    failover_allow();
    process_kill(n->process);
    n->files_replaced = n->is_new = true;
    node_role_note(n, false);
    disk_remove(n->host->disk, "/appendonlydir");
    disk_remove(n->host->disk, "/dump.rdb");
    disk_remove(n->host->disk, "/nodes.conf");
    sleep_ns(ns);
    node_start(n);
}

static void kill_with_loss(struct server *n)
{
    emptied = is_clustered() && plan.replicas > 0; /* an undisturbed replica takes over */
    if (!emptied)
        rollback_allow(n);
    failover_allow();
    process_kill(n->process);
    n->files_replaced = true;
}

static void data_files_remove(const struct server *n)
{
    disk_remove(n->host->disk, "/appendonlydir");
    disk_remove(n->host->disk, "/dump.rdb");
}

static void wipe(struct server *n, uint64_t ns)
{
    note("%s is killed for %.3f s, and loses its data files", n->name, seconds(ns));
    kill_with_loss(n);
    data_files_remove(n);
    sleep_ns(ns);
    node_start(n);
}

/* Returns false if the AOF has no commands. */
static bool bit_flip(const struct disk *disk)
{
    for (unsigned i = 0; i < disk->current.count; i++) {
        const struct name *name = &disk->current.list[i];
        struct inode *file = name->inode;
        if (!path_is_in(name->path, "/appendonlydir") || !strstr(name->path, ".incr.aof") ||
            file->data.len == 0)
            continue;
        size_t at = below(file->data.len);
        uint8_t byte = (uint8_t)file->data.data[at] ^ (uint8_t)(1u << below(8));
        note("the byte at offset %zu of %s becomes %#x", at, name->path, byte);
        inode_write(file, at, &byte, 1);
        inode_sync(file, file->data.len);
        return true;
    }
    return false;
}

/* The node may refuse its files, but must not serve a changed value. If it does not repair them
 * from another copy, the operator removes them. */
static void bits_change(struct server *n, uint64_t ns)
{
    note("%s is killed for %.3f s, and a bit of its AOF changes", n->name, seconds(ns));
    kill_with_loss(n);
    n->has_changed_bit = bit_flip(n->host->disk);
    sleep_ns(ns);
    node_start(n);
    while (n->has_changed_bit && node_is_running(n) && !n->has_loaded)
        sleep_ns(10 * MS);
    bool has_exited = !node_is_running(n);
    if (has_exited && disk_find(n->host->disk, "/appendonlydir/appendonly.aof.manifest") != NULL)
        data_files_remove(n);
    n->has_changed_bit = false;
    if (has_exited)
        node_start(n);
}

/* Replaces the files, or overwrites only those that have data. */
static void restore(struct server *n, uint64_t ns)
{
    bool overwrites = below(3) > 0;
    struct disk *backup = disk_new();
    const char *const prefixes[] = {"/appendonlydir", "/dump.rdb"};
    for (size_t i = 0; i < count_of(prefixes); i++)
        disk_copy(n->host, backup, n->host->disk, prefixes[i]);
    sleep_ns(2 * SECONDS); /* the manual does not promise to detect a younger copy */
    note("%s is killed for %.3f s, and its data files are %s those of 2 s ago", n->name,
         seconds(ns), overwrites ? "overwritten with" : "replaced by");
    failover_allow();
    rollback_allow(n);
    process_kill(n->process);
    n->files_replaced = true;
    if (overwrites)
        disk_remove(backup, "/appendonlydir/appendonly.aof.incarnation");
    for (size_t i = 0; i < count_of(prefixes); i++) {
        if (!overwrites)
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
    for (uint64_t end_ns = now_ns + ns; now_ns < end_ns; sleep_ns(20 * MS))
        clients_rush(n);
    n->host->allocation_fails_one_in = 0;
}

/* Each drop needs a partial resync, at any point of the stream. */
static void links_drop(struct server *n, uint64_t ns)
{
    struct client c = {0};
    for (uint64_t left = 1 + below(3); left > 0; left--) {
        clients_rush(n);
        sleep_ns(rng_magnitude(&fault_rng, 20 * MS));
        note("%s drops its replication links", n->name);
        client_call(&c, n->host, "CLIENT KILL TYPE %s",
                    n->primary_until_ns == NEVER ? "replica" : "master");
        sleep_ns(ns / 4);
    }
    client_close(&c);
}

static void rewrite(struct server *n, uint64_t ns)
{
    struct client c = {0};
    note("%s: BGREWRITEAOF: %s", n->name, reply_summary(client_call(&c, n->host, "BGREWRITEAOF")));
    client_close(&c);
}

/* ---- machines, which a node may leave meanwhile ---- */

static void clock_step(struct server *n, uint64_t ns)
{
    struct host *host = n->host;
    int64_t step_ns = (int64_t)rng_magnitude(&fault_rng, 4000) * (int64_t)MS * (below(2) ? 1 : -1);
    step_ns *= below(4) == 0 ? 1000 : 1;
    note("%s: the wall clock is off by %.3f s for %.3f s", n->name, (double)step_ns / SECONDS,
         seconds(ns));
    host->wall_offset_ns += step_ns;
    sleep_ns(ns);
    host->wall_offset_ns -= step_ns;
}

/* The leases of synchronous replication allow a difference of 5%. */
static void clock_drift(struct server *n, uint64_t ns)
{
    static uint64_t busy_until_ns; /* two concurrent drifts could exceed that */
    struct host *host = n->host;
    if (!shards_are_protected() || now_ns < busy_until_ns)
        return;
    busy_until_ns = now_ns + 3 * ns;
    note("%s: the monotonic clock is 4%% fast for %.3f s", n->name, seconds(3 * ns));
    for (; now_ns < busy_until_ns; sleep_ns(5 * MS))
        host->monotonic_offset_ns += 200 * US;
}

static void links_change(struct host *host, unsigned others, bool one_way, bool inward, int by)
{
    for (unsigned i = 0; i < node_count; i++) {
        if (i == host->index || !(others >> i & 1))
            continue;
        if (!one_way || !inward)
            host->cut_to[i] += by;
        if (!one_way || inward)
            hosts[i].cut_to[host->index] += by;
    }
}

static void partition(struct server *n, uint64_t ns)
{
    struct host *host = n->host;
    unsigned others = below(2) ? ~0u : (unsigned)below(1 << node_count);
    bool one_way = below(3) == 0, inward = below(2);
    note("%s is cut %s the hosts in the mask %#x for %.3f s", n->name,
         !one_way ? "off from"
         : inward ? "off from packets of"
                  : "off from sending to",
         others & ((1u << node_count) - 1), seconds(ns));
    failover_allow();
    links_change(host, others, one_way, inward, 1);
    sleep_ns(ns);
    links_change(host, others, one_way, inward, -1);
}

static void slow_link(struct server *n, uint64_t ns)
{
    struct host *host = n->host;
    uint64_t latency_ns = rng_magnitude(&fault_rng, 600 * MS);
    note("%s: packets take %.3f s longer for %.3f s", n->name, seconds(latency_ns), seconds(ns));
    failover_allow();
    host->extra_latency_ns += latency_ns;
    sleep_ns(ns);
    host->extra_latency_ns -= latency_ns;
}

/* Clients are not delayed, so they can see what has not reached the other nodes. */
static void lag(struct server *n, uint64_t ns)
{
    struct host *host = n->host;
    uint64_t latency_ns = 5 * MS + below(20 * MS);
    note("%s: packets to nodes take %.3f s longer", n->name, seconds(latency_ns));
    for (unsigned i = 0; i < node_count; i++)
        host->latency_to_ns[i] += latency_ns;
    for (uint64_t end_ns = now_ns + 200 * MS + ns / 8; now_ns < end_ns; sleep_ns(30 * MS))
        clients_rush(n);
    for (unsigned i = 0; i < node_count; i++)
        host->latency_to_ns[i] -= latency_ns;
}

/* The node restarts without a reboot, so its page cache has data that its disk lacks. */
static void syncs_fail(struct server *n, uint64_t ns)
{
    crash_aim(n);
    n->host->sync_error = below(2) ? EIO : ENOSPC;
    ns += has(always) ? 20 * MS : below(SECONDS);
    note("%s: syncs fail for %.3f s: %s", n->name, seconds(ns), strerror(n->host->sync_error));
    failover_allow();
    n->may_exit = true;
    clients_rush(n);
    sleep_ns(ns);
    n->host->sync_error = 0;
    if (!node_is_running(n))
        node_revive(n);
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
    struct host *host = n->host;
    uint64_t extra_ns = below(2) ? rng_magnitude(&fault_rng, 500 * MS) : 0;
    note("%s: the disk %s for %.3f s", n->name, extra_ns > 0 ? "is slow" : "hangs", seconds(ns));
    failover_allow();
    if (extra_ns == 0)
        host->disk_hangs_until_ns = now_ns + ns;
    host->sync_ns += extra_ns;
    sleep_ns(ns);
    host->sync_ns -= extra_ns;
}

static void deletion(struct server *n, uint64_t ns)
{
    failover_allow();
    files_lose(n, ns);
}

static void commands(struct server *n, uint64_t ns)
{
    operator_commands(n);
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

static bool has_replicas(const struct server *n)
{
    return plan.replicas > 0;
}

static bool is_standalone_replica(const struct server *n)
{
    return n->upstream != NULL;
}

static bool may_end_chain(const struct server *n)
{
    return is_standalone_replica(n) && plan.replicas >= 2;
}

static bool may_relax(const struct server *n)
{
    return has(aof) && !has(sync) && !n->is_arbiter && !identity_lost;
}

static bool has_files(const struct server *n)
{
    return has(aof) || is_clustered();
}

/* nodes.conf would have to move too. */
static bool may_move(const struct server *n)
{
    return has(aof) && !is_clustered();
}

static bool has_commands_in_aof(const struct server *n)
{
    return has(aof) && !n->is_arbiter && n->directory[0] == '\0';
}

static bool is_replaceable(const struct server *n)
{
    return node_is_member(n) && plan.replicas > 0;
}

/* Upgrades come first, so that the shards often get their records back. */
static bool may_change_version(const struct server *n)
{
    return n->is_old || !old_nodes_exist() || below(4) == 0;
}

static bool may_stop_all(const struct server *n)
{
    return !has(sync) || has(always);
}

static const struct fault {
    void (*run)(struct server *n, uint64_t ns);
    enum feature feature;
    enum harm harm;
    unsigned weight; /* up to WEIGHT_MAX; greater if the outcome depends on many draws */
    bool (*suits)(const struct server *n); /* NULL: any node */
} faults[] = {
    {kill_node, F_kill, CRASHES, 2, NULL},
    {power_cut, F_power, CRASHES, 2, NULL},
    {restart, F_restart, CRASHES, 3, NULL},
    {version_change, F_old_nodes, CRASHES, WEIGHT_MAX, may_change_version},
    {wipe, F_wipe, DESTROYS, 2, NULL},
    {restore, F_restore, DESTROYS, 2, NULL},
    {bits_change, F_changed_bits, DESTROYS, 2, has_commands_in_aof},
    {readdress, F_readdress, CRASHES, 3, NULL},
    {syncs_fail, F_failed_syncs, CRASHES, 3, NULL},
    {fsync_relax, F_always, OWNS, 1, may_relax},
    {aof_switch, F_reconfigure, OWNS, 2, may_relax},
    {directory_change, F_reconfigure, OWNS, 1, may_move},
    {deletion, F_deletion, OWNS, 4, has_files},
    {resync, F_replicated, OWNS, 4, is_standalone_replica},
    {leader_replace, F_promotion, OWNS, 12, is_standalone_replica},
    {failover_undo, F_promotion, OWNS, 8, may_end_chain},
    {pause_node, F_pause, OWNS, 1, NULL},
    {allocations_fail, F_allocations, OWNS, 2, NULL},
    {disk_full, F_disk_full, OWNS, 3, NULL},
    {disk_slow, F_disk_slow, HARMLESS, 1, NULL},
    {rewrite, F_aof, HARMLESS, 1, NULL},
    {clock_step, F_clock, HARMLESS, 1, NULL},
    {clock_drift, F_clock, HARMLESS, 1, NULL},
    {partition, F_partition, HARMLESS, 2, NULL},
    {links_drop, F_partition, HARMLESS, 3, has_replicas},
    {slow_link, F_slow_link, HARMLESS, 1, NULL},
    {lag, F_slow_link, HARMLESS, 2, has_replicas},
    {commands, F_operator, HARMLESS, 3, NULL},
    {migration, F_migration, HARMLESS, 3, NULL},
};

/* Only reconcile repairs these. Each can only be the first fault of an episode. */
static const struct fault reconcile_faults[] = {
    {volume_lose, F_wipe, DESTROYS, WEIGHT_MAX, is_replaceable},
    {readdress_all, F_readdress, CRASHES, WEIGHT_MAX / 2, may_stop_all},
};

static const struct fault *fault_draw(bool first)
{
    if (has(reconcile) && first && below(WEIGHT_MAX) == 0)
        return &reconcile_faults[below(count_of(reconcile_faults))];
    return &faults[below(count_of(faults))];
}

struct injection {
    const struct fault *fault;
    struct server *node;
    uint64_t ns;
    bool ended;
};

static void injection_run(void *arg)
{
    struct injection *i = arg;
    clients_rush(i->node);
    i->fault->run(i->node, i->ns);
    if (i->fault->harm != HARMLESS)
        i->node->busy = false;
    i->ended = true;
    faults_running--;
}

/* A shard with synchronous replication rightly stops if no member of its set has kept its data. So
 * only the first fault of an episode may take a copy, while all replicas are still members. A
 * shard whose primary has lost its identity also stops if its replica then loses its data. */
static bool takes_copy(const struct fault *f)
{
    return (has(sync) || identity_lost) &&
           (f->harm == DESTROYS || (f->harm == CRASHES && !has(always)));
}

/* Returns false if no fault is possible. With `again`, it is a crash of that node. */
static bool injection_start(struct injection *i, bool first, struct server *again)
{
    for (unsigned tries = 0; tries < 1000; tries++) {
        const struct fault *f = fault_draw(first);
        struct server *n = again != NULL ? again : victim_draw();
        *i = (struct injection){f, n, duration_draw(), false};
        if (plan.features & BIT(f->feature) && below(WEIGHT_MAX) < f->weight &&
            (f->suits == NULL || f->suits(n)) &&
            (again == NULL || f->run == kill_node || f->run == power_cut) &&
            (f->harm != CRASHES || may_crash(n)) &&
            (f->harm == HARMLESS || (!n->busy && node_is_running(n))) &&
            (!takes_copy(f) || (first && plan.replicas > 0))) {
            n->busy |= f->harm != HARMLESS;
            identity_lost |= f->run == volume_lose;
            faults_running++;
            spawn(injection_run, i);
            return true;
        }
    }
    return false;
}

/* A fault either overlaps the next, or is followed by a crash while its node recovers. */
void faults_run(void)
{
    struct injection injections[2 * OVERLAP_MAX], *i = injections;
    disturbances = emptied = readdressed = identity_lost = 0;
    for (uint64_t left = 1 + below(OVERLAP_MAX); left > 0; left--, i++) {
        if (!injection_start(i, i == injections, NULL))
            break;
        if (below(2)) {
            uint64_t backup_ns = i->fault->run == restore ? 2 * SECONDS : 0;
            sleep_ns(left > 1 ? MS + duration_draw() / 2 + backup_ns : 0);
            continue;
        }
        while (!i->ended)
            sleep_ns(MS);
        sleep_ns(rng_magnitude(&fault_rng, 100 * MS));
        i += injection_start(i + 1, false, i->node);
    }
    while (faults_running > 0)
        sleep_ns(10 * MS);
}

void node_revive(struct server *n)
{
    if (!has_disk_error(n))
        fail("unexpected exit", "%s, with status %d", n->name, process_status(n->process));
    note("%s has exited after a disk error, and is started again", n->name);
    crash_allow(n);
    node_start(n);
}

void nodes_supervise(void *arg)
{
    for (;; sleep_ns(100 * MS)) {
        each_node (n) {
            if (!n->busy && !node_is_running(n))
                node_revive(n);
        }
    }
}
