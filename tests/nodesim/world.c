#include "world.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "list_history.h"
#include "secrets.h"

#define DOMAINS 3 /* of a cluster with reconcile */
#define STOP_TIMEOUT_NS (30 * SECONDS)
#define TOOL_TIMEOUT_NS (200 * SECONDS)

struct server nodes[NODES_MAX];
unsigned node_count;
struct server *leader = nodes;
bool leader_changes, slots_migrate, had_old_nodes;
uint64_t episode_start_ns;
enum loss allowed_loss;

bool shards_are_protected(void)
{
    return has(sync) || (has_auto() && !had_old_nodes);
}

bool old_nodes_exist(void)
{
    each_node (n) {
        if (n->is_old)
            return true;
    }
    return false;
}

void loss_allow(enum loss loss)
{
    if (has(sync) || (loss == LOSES_RECENT && shards_are_protected()))
        return;
    if (loss > allowed_loss)
        allowed_loss = loss;
}

static void cluster_configure(struct text *t, const struct server *n, struct rng *rng)
{
    text_printf(t,
                "cluster-bus-port-protected-mode no\n"
                "cluster-enabled yes\ncluster-node-timeout %u\ncluster-databases %u\n"
                "cluster-allow-replica-migration no\n",
                plan.node_timeout_ms, DATABASES);
    if (!has_auto())
        text_printf(t, "cluster-replica-validity-factor 0\n");
    if (has(site))
        text_printf(t, "availability-zone zone-%u\n", n->domain);
    if (has(reconcile))
        text_printf(t, "cluster-announce-hostname %s\n", n->hostname);
    if (n->is_arbiter)
        text_printf(t, "cluster-arbiter yes\n");
    else if (has(sync))
        text_printf(t, "sync-replication yes\nmin-sync-replicas %d\n", plan.replicas > 1);
    else if (has(async))
        text_printf(t, "sync-replication no\n");
    if (rng_below(rng, 3) == 0)
        text_printf(t, "shutdown-on-sigterm failover\n");
}

static void node_configure(struct server *n, struct rng *rng)
{
    struct text t = {0}, drawn = {0};
    unsigned index = (unsigned)(n - nodes), lcores = 2 + (unsigned)rng_below(rng, 3);
    bool chained = rng_below(rng, 2), evicts = rng_below(rng, 2) && !has(sync);
    bool few_databases = rng_below(rng, 2) && index > 0;
    text_printf(&t,
                "nic kernel\nbind 0.0.0.0\nprotected-mode no\nenable-debug-command yes\n"
                "maxclients 200\nlcores %u\nshutdown-timeout 2\n"
                "repl-diskless-sync-delay 0\nrepl-timeout 6\nrepl-ping-replica-period 2\n",
                has(lcores) ? lcores : 1);
    if (is_clustered())
        cluster_configure(&t, n, rng);
    else /* otherwise an operator must decide */
        text_printf(&t, "empty-primary-restart serve\ndatabases %d\n", few_databases ? 3 : 16);
    if (!is_clustered() && index > 0)
        n->upstream = &nodes[chained ? index - 1 : 0];
    node_role_note(n, n->upstream == NULL);
    n->directory = "";
    text_printf(&t, "enable-protected-configs yes\n");
    text_printf(&t, "save %s\n", has(rdb) && !n->is_arbiter ? "2 100" : "\"\"");
    if (!has(written))
        text_printf(&t, "aof-write-before-reply no\n");
    static const char *const unequal_sizes[] = {"0", "64mb", "1gb"};
    n->maxmemory = has(maxmemory) ? "3mb" : "0";
    if (has(reconcile) && !has(maxmemory))
        n->maxmemory = unequal_sizes[(index + lcores) % count_of(unequal_sizes)];
    n->policy = evicts && has(maxmemory) ? "volatile-lru" : "noeviction";
    if (has(secret)) {
        secret_install(n);
        text_printf(&t, "cluster-secret-file " SECRET_PATH "\n");
    }
    directives_draw(&drawn, rng);
    if (has(directives))
        text_append(&t, drawn.data, drawn.len);
    disk_put(n->host, "/slotwire.conf", t.data);
    free(t.data);
    free(drawn.data);
    n->tiny_slices = rng_below(rng, 4) > 0 && has(tiny_slices);
    n->tiny_thresholds = thresholds_draw(rng) * has(tiny_sizes);
    n->env[0] = rng_below(rng, 2) && has(directives) ? "SLOTWIRE_APPLY_FORCE=1" : "A=";
    n->env[1] = rng_below(rng, 4) == 0 && has(directives) ? "SLOTWIRE_DEFRAG_FORCE=1" : NULL;
    n->host->sync_ns = 100 * US + rng_magnitude(rng, 8 * MS);
}

/* The command line has what reconfigure.c changes, because CONFIG REWRITE can run at any time. */
void node_start(struct server *n)
{
    char zone[16];
    snprintf(zone, sizeof(zone), "zone-%u", n->domain);
    const char *const in_cluster[] = {has(reconcile) ? "--availability-zone" : NULL, zone, NULL};
    const char *const standalone[] = {"--replicaof",
                                      n->upstream != NULL ? n->upstream->host->ip : "no",
                                      n->upstream != NULL ? "6379" : "one"};
    const char *const *last = is_clustered() ? in_cluster : standalone;
    // clang-format off
    const char *const argv[] = {
        "slotwire", "/slotwire.conf",
        "--dir", n->directory[0] != '\0' ? n->directory : "/",
        "--appendonly", has(aof) && !n->is_arbiter ? "yes" : "no",
        "--appendfsync", has(always) ? "always" : "everysec",
        "--maxmemory", n->is_unfit ? "1kb" : n->maxmemory,
        "--maxmemory-policy", n->is_unfit ? "allkeys-lru" : n->policy,
        "--debug-cluster-epochs-only", n->is_old ? "yes" : "no",
        last[0], last[1], last[2], NULL};
    // clang-format on
    bool has_saved = n->process != NULL && process_status(n->process) == EXIT_SUCCESS &&
                     n->primary_until_ns == NEVER && (has(aof) || has(rdb));
    if (!has_saved)
        list_history_restart(n);
    n->has_loaded = false;
    n->may_exit = n->host->disk_full || n->host->sync_error != 0;
    n->stopped_replicating = false;
    n->process =
        process_start(&(struct process_options){n->host, n->name, argv, n->env, n->tiny_slices,
                                                n->tiny_thresholds, has(churn) ? 20 : 0, NULL});
}

bool node_is_running(const struct server *n)
{
    return process_status(n->process) == STATUS_RUNNING;
}

bool node_may_lead(const struct server *n)
{
    return is_clustered() || n == leader;
}

bool node_is_member(const struct server *n)
{
    return n->is_listed && !n->is_new;
}

bool node_may_share_shard(const struct server *n, const struct server *other)
{
    return n->shard == other->shard || n->has_moved || other->has_moved;
}

void node_role_note(struct server *n, bool is_primary)
{
    if (!is_primary && n->deposed_ns == NEVER)
        n->deposed_ns = now_ns;
    if (is_primary)
        n->primary_until_ns = NEVER;
    else if (n->primary_until_ns == NEVER)
        n->primary_until_ns = n->replaced_ns = now_ns;
}

struct server *node_on(const struct host *host)
{
    each_node (n) {
        if (n->host == host)
            return n;
    }
    return NULL;
}

static bool exit_await(const struct process *p, uint64_t timeout_ns)
{
    for (uint64_t end_ns = now_ns + timeout_ns; process_status(p) == STATUS_RUNNING;) {
        if (now_ns > end_ns)
            return false;
        sleep_ns(5 * MS);
    }
    return true;
}

bool node_stop(struct server *n)
{
    for (uint64_t end_ns = now_ns + STOP_TIMEOUT_NS, turn = 0; now_ns < end_ns; turn++) {
        if (turn == 0 || n->refused_exit)
            process_terminate(n->process);
        n->refused_exit = false;
        if (exit_await(n->process, SECONDS))
            return true;
    }
    return false;
}

struct server *node_at(const char *address)
{
    unsigned number = 0;
    sscanf(address, "10.77.0.%u", &number);
    each_node (n) {
        if (n->host->index + 1 == number)
            return n;
    }
    return NULL;
}

struct server *node_with_id(const char *id)
{
    each_node (n) {
        if (strcmp(n->id, id) == 0)
            return n;
    }
    return NULL;
}

struct server *node_upstream(struct server *n)
{
    struct client c = {0};
    const redisReply *info = client_call(&c, n->host, "INFO replication");
    struct server *upstream =
        reply_contains(info, "role:master") ? n : node_at(reply_field(info, "master_host"));
    client_close(&c);
    return upstream;
}

int tool_run(const char *format, ...)
{
    char line[512], *rest;
    const char *argv[32] = {"slotwire", "cluster"};
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    note("slotwire cluster %s", line);
    for (size_t i = 2; (argv[i] = strtok_r(i == 2 ? line : NULL, " ", &rest)) != NULL; i++)
        CHECK(i + 1 < count_of(argv));
    struct process *tool = process_start(
        &(struct process_options){.host = &hosts[HOSTS_MAX - 1], .name = "tool", .argv = argv});
    if (!exit_await(tool, TOOL_TIMEOUT_NS))
        fail("the tool hangs", "slotwire cluster %s", line);
    return process_status(tool);
}

static void cluster_create(void)
{
    struct text addresses = {0};
    struct client c = {0};
    each_node (n) {
        while (!reply_is_good(client_call(&c, n->host, "CLUSTER MYID")) && node_is_running(n))
            sleep_ns(20 * MS);
        snprintf(n->id, sizeof(n->id), "%s", reply_summary(c.reply));
        text_printf(&addresses, " %s", n->host->ip);
    }
    client_close(&c);
    /* The nodes draw their eviction policies independently. */
    if (tool_run("create%s --replicas %u --yes --force%s", addresses.data, plan.replicas,
                 has(maxmemory) ? " --allow-eviction" : "") != 0)
        fail("no cluster", "slotwire cluster create has failed");
    free(addresses.data);
}

void world_create(void)
{
    struct rng rng;
    plan_rng(&rng, RNG_DIRECTIVES);
    node_count = (plan.shards + plan.spare_shards) * (1 + plan.replicas) + has(site);
    CHECK(node_count <= NODES_MAX);
    for (unsigned i = 0; i < node_count; i++) {
        struct server *n = &nodes[i];
        snprintf(n->name, sizeof(n->name), "node%u", i + 1);
        n->host = &hosts[i];
        n->is_arbiter = has(site) && i == node_count - 1;
        n->domain = !has(site) ? i : n->is_arbiter ? 2 : i % 2;
        if (has(reconcile))
            n->domain %= DOMAINS;
        n->is_listed = n->is_arbiter || i < plan.shards * (1 + plan.replicas);
        snprintf(n->hostname, sizeof(n->hostname), "node-%u.test", i + 1);
        /* A synchronous node cannot be a cache, and with maxmemory the tool may evict. */
        n->is_unfit = !n->is_listed && !has(sync) && !has(maxmemory) && rng_below(&rng, 2);
        n->is_old = has(old_nodes) && rng_below(&rng, 4) == 0;
        had_old_nodes |= n->is_old;
        node_configure(n, &rng);
        node_start(n);
    }
    if (is_clustered() && !has(reconcile))
        cluster_create();
}

void routes_learn(struct routes *routes, unsigned tag, const redisReply *reply)
{
    bool moved = reply != NULL && reply_is_error(reply, "MOVED");
    struct server *to = moved ? node_at(strrchr(reply->str, ' ') + 1) : NULL;
    if (!is_clustered())
        to = leader;
    if (to != NULL)
        routes->node[tag] = (unsigned)(to - nodes);
    else if (reply == NULL || reply_is_error(reply, "CLUSTERDOWN") ||
             reply_is_error(reply, "LOADING"))
        routes->node[tag] = (routes->node[tag] + 1) % node_count;
}
