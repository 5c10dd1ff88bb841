#include "scenario.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "audit.h"
#include "churn.h"
#include "copies.h"
#include "durable.h"
#include "faults.h"
#include "hot_clients.h"
#include "lists.h"
#include "overdue.h"
#include "reconcile.h"
#include "roles.h"
#include "secrets.h"
#include "stalls.h"
#include "traffic.h"
#include "votes.h"

void clients_rush(const struct server *n)
{
    lists_rush(n);
    traffic_rush();
    churn_rush();
    hot_rush();
}

/* A later resync would hide that a replica has served another shard's data. */
static void resync_check(const struct server *n, const char *line)
{
    const char *start = strstr(line, "full resync of replica ");
    struct server *replica = start != NULL ? node_at(start + strcspn(start, "1")) : NULL;
    if (replica != NULL) {
        roles_note_primary(replica, n);
        list_history_note_resync(replica, n);
    }
    if (replica != NULL && replica->shard != n->shard)
        fail("a copy of another shard", "%s sends its data to %s", n->name, replica->name);
}

void on_output(const char *name, const char *line)
{
    int skip = 0; /* the process ID and the date */
    sscanf(line, "%*d:%*c %*d %*s %*d %*s %n", &skip);
    line += skip;
    note_log("%s: %s", name, line);
    struct server *n = nodes;
    while (n < nodes + node_count && strcmp(n->name, name) != 0)
        n++;
    if (n == nodes + node_count)
        return;
    clients_rush(n); /* a log line marks a change of state */
    resync_check(n, line);
    roles_note_log(n, line);
    n->resynced |= strstr(line, "Full resync complete") != NULL;
    n->resynced &= strstr(line, "dataset is the new base") == NULL;
    n->logged_ns = now_ns;
    n->has_loaded |= strstr(line, "DB loaded") != NULL || episode_start_ns == 0;
    n->lost_log |= strstr(line, "Out of memory for the replication log") != NULL;
    n->refused_exit |= strstr(line, "can't exit. Use SHUTDOWN FORCE") != NULL;
    n->has_stray_keys |= strstr(line, "but the slot is assigned to another node") != NULL;
    /* The full resync that follows would hide a wrong offset. */
    bool refuses_damage = n->has_changed_bit && strstr(line, "Fatal error loading") != NULL;
    if (strstr(line, "protocol error in the command stream") && !strstr(line, "memory") &&
        !refuses_damage)
        fail("a malformed replication stream", "%s: %s", name, line);
    if (strstr(line, "differs on replica") != NULL)
        fail("a scrub has found a difference", "%s: %s", name, line);
    if (strstr(line, "Replication has stopped") == NULL)
        return;
    bool excused = (has(allocations) && strstr(line, "memory") != NULL) ||
                   (allowed_loss == LOSES_ANYTHING && strstr(line, "may have lost its data"));
    if (!excused)
        fail("replication has stopped", "%s: %s", name, line);
    n->stopped_replicating = true;
}

/* The remedy that the log line gives. */
static void replication_restart(struct client *c, struct server *n)
{
    const struct server *upstream = node_upstream(n);
    n->stopped_replicating = false;
    if (upstream == NULL || upstream == n)
        return;
    if (is_clustered())
        client_call(c, n->host, "CLUSTER REPLICATE %s", upstream->id);
    else
        client_call(c, n->host, "REPLICAOF %s 6379", upstream->host->ip);
    note("%s: the operator restarts replication: %s", n->name, reply_summary(c->reply));
}

/* The remedy that diagnose gives for a restart from files that predate a migration. reconcile
 * leaves it to the operator, because an interrupted key-by-key move looks the same. */
static void stray_keys_delete(struct server *n)
{
    struct client lister = {0}, c = {0};
    if (!reply_is_good(client_call(&lister, n->host, "CLUSTER NODES"))) {
        client_close(&lister);
        return;
    }
    n->has_stray_keys = strstr(lister.reply->str, "-<-") != NULL;
    for (const char *at = lister.reply->str; (at = strchr(at, '[')) != NULL; at++) {
        unsigned slot = (unsigned)atoi(at + 1);
        note("%s: the operator deletes the stray keys of slot %u", n->name, slot);
        if (reply_is_good(client_call(&c, n->host, "CLUSTER FLUSHSLOT %u", slot)))
            client_call(&c, n->host, "CLUSTER SETSLOT %u STABLE", slot);
    }
    client_close(&lister);
    client_close(&c);
}

/* Returns NULL if the node is in its steady state, or else what is missing. */
static const char *node_problem(struct client *c, struct server *n)
{
    if (n->stopped_replicating)
        replication_restart(c, n);
    const redisReply *info = client_call(c, n->host, "INFO replication persistence");
    if (!reply_contains(info, "\nloading:0"))
        return "it does not answer, or is loading";
    n->lost_log &= !reply_contains(info, "aof_has_dataset:1");
    if (has(rdb) && !n->is_arbiter && reply_contains(info, "rdb_last_bgsave_status:err"))
        return "its last background save has failed";
    if (reply_contains(info, "aof_has_dataset:0"))
        return "its AOF is incomplete";
    n->was_primary = reply_contains(info, "role:master") && !n->is_arbiter;
    if (has(reconcile) && n->has_stray_keys && allowed_loss != LOSES_NOTHING)
        stray_keys_delete(n);
    if (!n->is_listed)
        return NULL;
    if (reply_contains(info, "role:slave") && !reply_contains(info, "master_link_status:up"))
        return "the link to its primary is down";
    if (atoi(reply_field(info, "primary_commands_refused")) != 0)
        fail("a replicated command failed", "on %s", n->name);
    bool is_synchronous = has(sync) || (has_auto() && !old_nodes_exist());
    if (is_synchronous && reply_contains(info, "role:slave") &&
        !reply_contains(info, "state:in-sync"))
        return "it is out of sync";
    if (!is_clustered())
        return NULL;
    if (!reply_contains(client_call(c, n->host, "CLUSTER INFO"), "cluster_state:ok"))
        return "its cluster state is not ok";
    if (reply_contains(client_call(c, n->host, "CLUSTER NODES"), "fail"))
        return "it suspects a node";
    return NULL;
}

/* Without a record, primaries without data wait for an operator if no election can replace them. */
static void data_abandon(const char *setting)
{
    struct client c = {0};
    each_node (n) {
        client_call(&c, n->host, "CONFIG SET empty-primary-restart %s", setting);
    }
    client_close(&c);
    note("the operator sets empty-primary-restart %s", setting);
}

static void state_note(void)
{
    struct client c = {0};
    each_node (n) {
        if (is_clustered() && reply_is_good(client_call(&c, n->host, "CLUSTER NODES")))
            for (char *rest = c.reply->str, *line; (line = strsep(&rest, "\n")) != NULL;)
                if (strstr(line, "fail") != NULL)
                    note("%s: %s", n->name, line);
        if (is_clustered())
            note("%s: %s", n->name, reply_summary(client_call(&c, n->host, "CLUSTER SYNC STATUS")));
    }
    client_close(&c);
}

/* A manual failover or a migration may still be in flight, so the state must also last. */
static void service_await(void)
{
    struct client c = {0};
    uint64_t abandon_ns = now_ns + SERVICE_BOUND_NS / 2;
    uint64_t end_ns = now_ns + SERVICE_BOUND_NS + has(reconcile) * RECONCILE_BOUND_NS;
    bool may_abandon = is_clustered() && allowed_loss == LOSES_ANYTHING && had_old_nodes;
    bool abandoned = false;
    for (unsigned good = 0; good < (is_clustered() ? 3 : 1); sleep_ns(200 * MS)) {
        const char *problem = NULL, *name = "a write";
        for (struct server *n = nodes; n < nodes + node_count && problem == NULL; n++)
            if ((problem = node_problem(&c, n)) != NULL)
                name = n->name;
        if (problem == NULL && (problem = reconcile_problem()) != NULL)
            name = "reconcile";
        if (problem == NULL)
            problem = lists_probe();
        good = problem == NULL ? good + 1 : 0;
        if (may_abandon && !abandoned && now_ns > abandon_ns) {
            data_abandon("serve");
            abandoned = true;
        }
        if (problem != NULL && now_ns > end_ns) {
            problem = strdup(problem);
            state_note();
            fail("no service", "%s: %s", name, problem);
        }
    }
    client_close(&c);
    if (abandoned)
        data_abandon("yield");
}

/* The cluster must be in its steady state. */
static void shards_note(void)
{
    const struct server *upstreams[NODES_MAX];
    each_node (n)
        upstreams[n - nodes] = node_upstream(n);
    /* The nodes run during those calls, and their checks must not see a part of the change. */
    each_node (n) {
        const struct server *upstream = upstreams[n - nodes];
        n->shard = upstream != NULL ? upstream : n;
        n->is_new = !n->is_listed;
    }
}

static void episode_run(unsigned number)
{
    static bool active;
    static unsigned clients;
    active = true;
    history_episode_begin();
    note("episode %u", number);
    allowed_loss = LOSES_NOTHING;
    episode_start_ns = now_ns;
    slots_migrate = false;
    had_old_nodes = old_nodes_exist();
    each_node (n) {
        n->files_replaced = n->resynced = false;
        roles_episode_begin(n);
        n->may_exit &= !node_is_running(n);
    }
    if (has(hot)) {
        hot_calm_run();
        hot_start(&active, &clients);
    }
    lists_start(&active, &clients);
    traffic_start(&active, &clients);
    churn_start(&active, &clients);
    sleep_ns(rng_below(&fault_rng, 300 * MS));
    if (has(hot))
        hot_rush_await();
    if (has(lose_domain) && rng_below(&fault_rng, 4) == 0) {
        operator_lose_domain();
    } else {
        reconcile_disturb();
        faults_run();
        reconcile_calm();
    }
    note("the faults have ended");
    sleep_ns((has(commands) ? 500 : 50) * MS + rng_magnitude(&fault_rng, 2 * SECONDS));
    for (active = false; clients > 0;)
        sleep_ns(10 * MS);
    service_await();
    if (has(reconcile))
        shards_note();
    lists_check();
    if (has(hot))
        hot_check();
    copies_check();
    copies_trim();
}

void scenario_run(void *arg)
{
    plan_rng(&fault_rng, RNG_FAULTS);
    on_name_change = durable_check_files;
    on_bus_message = votes_check;
    if (has(audit))
        audit_run();
    world_create();
    spawn(nodes_supervise, NULL);
    reconcile_start();
    service_await();
    if (is_clustered())
        shards_note();
    if (has(ttls))
        overdue_check();
    if (has(stalls) && has(ttls))
        stalls_check();
    if (has(secret))
        spawn(secrets_rotate, NULL);
    for (unsigned i = 1; i <= plan.episodes; i++)
        episode_run(i);
    history_episode_begin();
    reconcile_stop();
    each_node (n) {
        note("%s is stopped, which checks for leaks", n->name);
        n->busy = true;
        if (!node_stop(n) || process_status(n->process) != EXIT_SUCCESS)
            fail("no shutdown", "%s, with status %d", n->name, process_status(n->process));
    }
    outcome->trace_hash = trace_hash;
    outcome->simulated_ns = now_ns;
}
