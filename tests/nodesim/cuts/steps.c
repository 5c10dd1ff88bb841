#include "steps.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "promises.h"
#include "votes.h"

#define SAMPLE_NS (250 * MS)
#define HASTE_MAX_MS 500
#define SETUP_LIMIT_NS (20 * SECONDS)
#define CALM_NS (8 * SECONDS)
#define STALL_NS (3600 * SECONDS)
#define EXIT_LIMIT_NS (15 * SECONDS)
#define MIGRATION_LIMIT_NS (15 * SECONDS) /* above migrate-replica-timeout */
#define EXIT_AT_RISK 4                    /* of slotwire cluster diagnose */

static struct client admin;
static unsigned stalled;
static uint64_t terminated_ns[PLACES]; /* 0: the node is not shutting down */
static struct {
    unsigned source, target;
    uint64_t deadline_ns; /* 0: none is running */
    bool must_succeed, must_fail;
} migration;
static unsigned newcomer_shard = NO_SHARD; /* until it has accepted CLUSTER REPLICATE */

/* Replaces node IDs with names. */
void on_output(const char *name, const char *line)
{
    int skip = 0; /* the process ID and the date */
    sscanf(line, "%*d:%*c %*d %*s %*d %*s %n", &skip);
    char *text = strdupa(line + skip);
    each_node (n) {
        for (char *at; n->id[0] != '\0' && (at = strstr(text, n->id)) != NULL;) {
            const char *rest = at + strlen(n->id);
            memmove(mempcpy(at, n->name, strlen(n->name)), rest, strlen(rest) + 1);
        }
    }
    note_log("%s: %s", name, text);
}

/* ---- the cluster ---- */

/* Repeats the command until it succeeds. */
__attribute__((format(printf, 2, 3))) static void insist(unsigned node, const char *format, ...)
{
    char command[256];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    uint64_t end_ns = now_ns + SETUP_LIMIT_NS;
    while (!reply_is_good(client_call(&admin, nodes[node].host, "%s", command))) {
        if (now_ns > end_ns)
            fail("no cluster", "%s: %s: %s", nodes[node].name, command, reply_summary(admin.reply));
        sleep_ns(20 * MS);
    }
}

static bool requires_coverage(void)
{
    struct rng rng;
    plan_rng(&rng, RNG_DIRECTIVES);
    return rng_below(&rng, 2) == 0;
}

static void node_create(unsigned node)
{
    struct server *n = &nodes[node];
    struct text t = {0};
    *n = (struct server){.host = &hosts[node], .directory = "", .is_listed = true};
    n->maxmemory = "0";
    n->policy = "noeviction";
    snprintf(n->name, sizeof(n->name), "%s", layout->nodes[node]);
    n->is_arbiter = node != NEWCOMER && shard_of[node] == NO_SHARD;
    n->host->sync_ns = MS;
    text_printf(&t,
                "nic kernel\nbind 0.0.0.0\nprotected-mode no\nmaxclients 200\nlcores 1\nsave \"\"\n"
                "shutdown-timeout 2\nshutdown-on-sigterm failover\nrepl-diskless-sync-delay 0\n"
                "repl-timeout 6\nrepl-ping-replica-period 2\ncluster-enabled yes\n"
                "cluster-bus-port-protected-mode no\n"
                "cluster-allow-replica-migration no\n"
                "cluster-node-timeout %u\ncluster-manual-failover-timeout %llu\n",
                plan.node_timeout_ms, MANUAL_TIMEOUT_NS / MS);
    /* Full coverage stops a node as soon as any primary fails, which can hide a second writer. */
    if (!requires_coverage())
        text_printf(&t, "cluster-require-full-coverage no\n");
    if (n->is_arbiter)
        text_printf(&t, "cluster-arbiter yes\n");
    else if (layout->mode == MODE_YES)
        text_printf(&t, "sync-replication yes\nmin-sync-replicas 0\n");
    else if (layout->mode == MODE_NO)
        text_printf(&t, "sync-replication no\n");
    if (layout->mode == MODE_EPOCHS)
        text_printf(&t, "cluster-replica-validity-factor 0\n");
    n->is_old = layout->mode == MODE_EPOCHS;
    disk_put(n->host, "/slotwire.conf", t.data);
    free(t.data);
    node_count++;
    node_start(n);
    insist(node, "CLUSTER MYID");
    snprintf(n->id, sizeof(n->id), "%s", admin.reply->str);
    reach_set_up(node, true);
}

static void voters_set(void)
{
    struct text ids = {0};
    each_in (node, layout->voters)
        text_printf(&ids, " %s", nodes[node].id);
    insist(0, "CLUSTER VOTERS SET%s", ids.data);
    free(ids.data);
}

static void flawless_await(void)
{
    uint64_t end_ns = now_ns + SETUP_LIMIT_NS;
    for (views_refresh(); cluster_flaw() != NULL; views_refresh()) {
        if (now_ns > end_ns)
            fail("no cluster", "%s", cluster_flaw());
        sleep_ns(SAMPLE_NS);
    }
}

void cluster_form(const struct layout *chosen)
{
    layout = chosen;
    on_bus_message = votes_check;
    each_place (node)
        shard_of[node] = layout_shard(layout, node);
    for (unsigned node = 0; node < MEMBERS; node++)
        node_create(node);
    for (unsigned node = 0; node < layout->shards; node++) {
        insist(node, "CLUSTER SET-CONFIG-EPOCH %u", node + 1);
        insist(node, "CLUSTER ADDSLOTSRANGE %u %u", shard_first_slot(node),
               shard_first_slot(node + 1) - 1);
    }
    for (unsigned node = 0; node < MEMBERS; node++)
        for (unsigned other = 0; other < node; other++)
            insist(node, "CLUSTER MEET %s 6379", nodes[other].host->ip);
    for (unsigned node = layout->shards; node < MEMBERS; node++) {
        if (shard_of[node] != NO_SHARD)
            insist(node, "CLUSTER REPLICATE %s", nodes[shard_of[node]].id);
    }
    if (layout->voters != 0)
        voters_set();
    writers_start();
    flawless_await();
    promises_note_step(false);
    promises_check();
    sleep_ns(CALM_NS + 2 * TIMEOUT_NS);
}

/* ---- the steps ---- */

static void packets_filter(unsigned from, unsigned to)
{
    unsigned own = reach_cuts(from, to), either = own | reach_cuts(to, from);
    hosts[from].cut_to[to] = (either >> DO_link | own >> DO_send) & 1;
    hosts[from].bus_cut_to[to] = either >> DO_bus & 1;
    hosts[from].client_cut_to[to] = either >> DO_client & 1;
    hosts[from].bus_port_cut_to[to] = own >> DO_dial & 1;
}

static void cuts_set(unsigned from, unsigned to, unsigned kinds)
{
    reach_set_cuts(from, to, kinds);
    packets_filter(from, to);
    packets_filter(to, from);
}

static void node_halt(unsigned node, enum action action)
{
    if (action == DO_crash)
        host_power_cut(nodes[node].host);
    else if (action == DO_kill)
        process_kill(nodes[node].process);
    else
        process_pause(nodes[node].process, STALL_NS);
    stalled |= (unsigned)(action == DO_stall) << node;
    if (action != DO_stall)
        terminated_ns[node] = 0;
    reach_set_up(node, false);
}

static void node_return(unsigned node)
{
    if (stalled >> node & 1) {
        process_resume(nodes[node].process);
        if (terminated_ns[node] != 0)
            terminated_ns[node] = now_ns; /* its shutdown continues */
    } else {
        nodes[node].host->off = false;
        node_start(&nodes[node]);
        promises_note_start(node);
    }
    stalled &= ~(1u << node);
    reach_set_up(node, true);
}

static bool leads(unsigned node)
{
    return shard_of[node] != NO_SHARD && leaders[shard_of[node]] == node;
}

static void node_terminate(unsigned node)
{
    unsigned replicas = 0;
    each_place (other)
        replicas |= (unsigned)(shard_of[other] == shard_of[node]) << other;
    if (leads(node))
        promises_note_handover(shard_of[node], replicas);
    process_terminate(nodes[node].process);
    terminated_ns[node] = now_ns;
    promises_note_sigterm(node);
}

static void failover_request(unsigned node)
{
    const redisReply *reply = client_call(&admin, nodes[node].host, "CLUSTER FAILOVER");
    note("%s answers %s", nodes[node].name, reply_summary(reply));
    if (shard_of[node] != NO_SHARD && !leads(node))
        promises_note_handover(shard_of[node], 1u << node);
}

/* Only the source may lack its bus link to a replica. */
static bool migration_is_possible(unsigned source, unsigned target)
{
    bool is_possible = promises_are_at_rest() && shard_serves(shard_of[source]) &&
                       shard_serves(shard_of[target]) && reach_direct(source) >> target & 1 &&
                       reach_replicates(source, target);
    each_place (node) {
        if (shard_of[node] == shard_of[source])
            is_possible &= reach_replicates(node, source);
        if (shard_of[node] == shard_of[target])
            is_possible &= reach_replicates(node, target) && reach_direct(target) >> node & 1;
    }
    return is_possible;
}

/* Returns true if a target without sync-replication yes has replicas, but reaches no other node of
 * its shard. */
static bool target_is_alone(unsigned target)
{
    bool has_replica = false, reaches_member = newcomer_shard == shard_of[target];
    each_in (node, ~(1u << target)) {
        const struct entry *entry = &views[target].entries[node];
        has_replica |= entry->is_known && entry->primary == target;
        bool may_be_in_sync = has_records(layout) && reach_replicates(node, target);
        reaches_member |= shard_of[node] == shard_of[target] &&
                          (reach_direct(target) >> node & 1 || may_be_in_sync);
    }
    return layout->mode != MODE_YES && has_replica && !reaches_member;
}

static void migration_start(unsigned from, unsigned to)
{
    static unsigned started;
    if (from == NO_SHARD || to == NO_SHARD || from == to || migration.deadline_ns != 0 ||
        !(reach_up() >> leaders[from] & 1))
        return;
    unsigned slot = shard_first_slot(from + 1) - ++started;
    migration.source = leaders[from];
    migration.target = leaders[to];
    migration.must_succeed = migration_is_possible(migration.source, migration.target);
    migration.must_fail = target_is_alone(migration.target);
    const redisReply *reply = client_call(&admin, nodes[migration.source].host,
                                          "CLUSTER MIGRATESLOTS SLOTSRANGE %u %u NODE %s", slot,
                                          slot, nodes[migration.target].id);
    note("%s answers %s", nodes[migration.source].name, reply_summary(reply));
    if (reply_is_good(reply))
        migration.deadline_ns = now_ns + MIGRATION_LIMIT_NS;
    else if (migration.must_succeed)
        fail("no migration", "%s", reply_summary(reply));
}

static void newcomer_start(unsigned beside)
{
    if (node_count == PLACES || shard_of[beside] == NO_SHARD)
        return;
    for (unsigned node = 0; node < MEMBERS; node++) {
        cuts_set(NEWCOMER, node, reach_cuts(NEWCOMER, node) | reach_cuts(beside, node));
        cuts_set(node, NEWCOMER, reach_cuts(node, NEWCOMER) | reach_cuts(node, beside));
    }
    node_create(NEWCOMER);
    insist(NEWCOMER, "CLUSTER MEET %s 6379", nodes[beside].host->ip);
    newcomer_shard = shard_of[beside];
    /* No later step may interrupt the only handshake that connects it. */
    sleep_ns(SAMPLE_NS);
}

/* A step that does not suit the state of its node does nothing. */
static void step_take(struct step step)
{
    unsigned node = step.node;
    bool is_up = reach_up() >> node & 1, is_down = !is_up && node < node_count;
    client_close(&admin);
    migration.must_succeed = migration.must_fail = false;
    if (step.action < CUT_KINDS) {
        cuts_set(node, step.other, reach_cuts(node, step.other) | 1u << step.action);
    } else if (step.action == DO_mend) {
        cuts_set(node, step.other, 0);
        cuts_set(step.other, node, 0);
    } else if (step.action == DO_start && is_down) {
        node_return(node);
    } else if (step.action == DO_wipe && is_down && !node_is_running(&nodes[node]) &&
               !leads(node) && layout->mode != MODE_YES) {
        disk_remove(nodes[node].host->disk, "/appendonlydir");
    } else if (is_up &&
               (step.action == DO_crash || step.action == DO_kill || step.action == DO_stall)) {
        node_halt(node, step.action);
    } else if (step.action == DO_migrate) {
        migration_start(shard_of[node], shard_of[step.other]);
    } else if (step.action == DO_join && is_up && terminated_ns[node] == 0) {
        newcomer_start(node);
    }
    promises_note_step(step.action == DO_mend || step.action == DO_start);
    /* These follow, because any step releases the cluster from an earlier handover. */
    if (step.action == DO_sigterm && is_up)
        node_terminate(node);
    else if (step.action == DO_failover && is_up)
        failover_request(node);
}

/* ---- operations in flight; these return true if there is none ---- */

static bool exits_follow(void)
{
    bool are_done = true;
    each_in (node, reach_up()) {
        if (node_is_running(&nodes[node])) {
            are_done &= terminated_ns[node] == 0;
            if (terminated_ns[node] != 0 && now_ns > terminated_ns[node] + EXIT_LIMIT_NS)
                fail("no shutdown", "%s is still running after SIGTERM", nodes[node].name);
            continue;
        }
        if (terminated_ns[node] == 0 || process_status(nodes[node].process) != EXIT_SUCCESS)
            fail("unexpected exit", "%s", nodes[node].name);
        note("%s has exited", nodes[node].name);
        terminated_ns[node] = 0;
        reach_set_up(node, false);
        promises_note_progress();
    }
    return are_done;
}

static const char *job_field(const redisReply *job, const char *name)
{
    for (size_t i = 0; i + 1 < job->elements; i += 2)
        if (strcmp(job->element[i]->str, name) == 0)
            return job->element[i + 1]->str;
    return "";
}

/* A job may fail, and may stay in doubt while the source does not reach the target. */
static bool migration_follow(void)
{
    unsigned source = migration.source;
    if (migration.deadline_ns == 0)
        return true;
    promises_note_migration(shard_of[source]);
    if (!migration.must_fail)
        promises_note_migration(shard_of[migration.target]);
    if (!(reach_up() >> source & 1)) {
        migration.deadline_ns = now_ns + MIGRATION_LIMIT_NS;
        return true;
    }
    const redisReply *jobs = client_call(&admin, nodes[source].host, "CLUSTER GETSLOTMIGRATIONS");
    if (!reply_is_good(jobs))
        return false;
    const char *state = jobs->elements > 0 ? job_field(jobs->element[0], "state") : "failed";
    if (strcmp(state, "in-doubt") == 0 && !(reach_direct(source) >> migration.target & 1)) {
        migration.deadline_ns = now_ns + MIGRATION_LIMIT_NS;
        return true;
    }
    promises_note_progress();
    if (strcmp(state, "failed") == 0 && migration.must_succeed)
        fail("no migration", "%s", job_field(jobs->element[0], "message"));
    if (strcmp(state, "success") == 0 && migration.must_fail)
        fail("a migration leaves a single copy", "%s reaches none of its replicas",
             nodes[migration.target].name);
    if (strcmp(state, "success") == 0 || strcmp(state, "failed") == 0) {
        note("the migration has ended: %s", state);
        migration.deadline_ns = 0;
    } else if (now_ns > migration.deadline_ns) {
        fail("a migration does not end", "its state on %s is %s", nodes[source].name, state);
    }
    return migration.deadline_ns == 0;
}

/* The newcomer can name its primary only when it has heard of it. */
static void newcomer_follow(void)
{
    if (newcomer_shard == NO_SHARD || !(reach_up() >> NEWCOMER & 1) ||
        !reply_is_good(client_call(&admin, nodes[NEWCOMER].host, "CLUSTER REPLICATE %s",
                                   nodes[leaders[newcomer_shard]].id)))
        return;
    shard_of[NEWCOMER] = newcomer_shard;
    newcomer_shard = NO_SHARD;
    promises_note_progress();
}

/* ---- a case ---- */

/* Returns true if the cluster owes nothing. */
static bool sample(uint64_t after_ns)
{
    sleep_ns(after_ns);
    bool is_done = exits_follow();
    is_done &= migration_follow();
    newcomer_follow();
    views_refresh();
    /* A node closes its connections shortly before it exits. */
    each_in (node, reach_up()) {
        if (terminated_ns[node] != 0 && !views[node].has_answered) {
            sleep_ns(SAMPLE_NS);
            (void)exits_follow();
        }
    }
    return promises_check() && is_done;
}

static void diagnosis_check(void)
{
    struct text addresses = {0};
    bool has_stopped = false;
    for (unsigned shard = 0; shard < layout->shards; shard++)
        has_stopped |= !shard_serves(shard);
    each_in (node, reach_up())
        text_printf(&addresses, " %s", nodes[node].host->ip);
    if (has_stopped && addresses.len > 0 &&
        tool_run("diagnose%s --timeout 1", addresses.data) != EXIT_AT_RISK)
        fail("3: no diagnosis", "a shard has stopped, but slotwire cluster diagnose finds nothing");
    free(addresses.data);
}

static void faults_end(void)
{
    note("the faults end");
    each_place (node) {
        each_place (other)
            cuts_set(node, other, 0);
        if (node < node_count && !(reach_up() >> node & 1))
            node_return(node);
    }
    promises_note_step(true);
}

/* The pause depends only on the seed and the step, so a case can be shortened by hand. */
static uint64_t haste_draw(struct step step)
{
    struct rng rng;
    plan_rng(&rng, RNG_FAULTS);
    rng_seed(&rng, rng_next(&rng) + (step.action * PLACES + step.node) * PLACES + step.other);
    return rng_magnitude(&rng, HASTE_MAX_MS) * MS;
}

void case_run(const struct cut_case *c)
{
    history_episode_begin();
    for (const struct step *step = c->steps; step < c->steps + c->count; step++) {
        struct text t = {0};
        step_print(&t, layout, *step);
        note("%s", t.data);
        free(t.data);
        step_take(*step);
        for (uint64_t end_ns = now_ns + TIMEOUT_NS; step->action == DO_wait && now_ns < end_ns;)
            sample(SAMPLE_NS);
        if (step->is_hasty) {
            sample(haste_draw(*step));
            continue;
        }
        while (!sample(SAMPLE_NS) || !promises_are_at_rest())
            continue;
        diagnosis_check();
        promises_check_obstacles();
    }
    faults_end();
    while (!sample(SAMPLE_NS))
        continue;
}
