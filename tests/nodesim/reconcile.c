#include "reconcile.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "described.h"
#include "roles.h"

#define TOOL_HOST (&hosts[HOSTS_MAX - 1])
#define POLL_NS (50 * MS)
#define NAME_CACHE_MAX_NS (4 * SECONDS)
#define DISTURBANCE_GAP_MAX_NS (3 * SECONDS)
#define DISTURBANCE_MAX_NS (4 * SECONDS)
#define QUIET_NS SECONDS
#define UNFIT_NS (5 * SECONDS) /* at least, after the faults */
#define OPTIONS_MAX 10

struct runner {
    const char *name;
    const char *mode; /* its last option; NULL: it does not run */
    struct process *process;
    unsigned list; /* of its process, as a mask of the nodes */
};

static struct runner keeper = {.name = "keeper"}, second_keeper = {.name = "keeper2"};
static struct runner job = {.name = "job"};
static struct runner *const runners[] = {&keeper, &second_keeper, &job};
static struct rng rng;
static bool disturbs;
static uint64_t confirmed_episode_ns = NEVER;
static uint64_t changed_ns; /* when the tool last sent more than a read */

static uint64_t below(uint64_t limit)
{
    return rng_below(&rng, limit);
}

/* ---- what the tool sends ---- */

static bool is_read(const char *command)
{
    static const char *const reads[] = {"INFO",
                                        "PING",
                                        "ROLE",
                                        "DBSIZE",
                                        "CONFIG GET",
                                        "FUNCTION DUMP",
                                        "FUNCTION LIST",
                                        "CLUSTER NODES",
                                        "CLUSTER INFO",
                                        "CLUSTER MYID",
                                        "CLUSTER SHARDS",
                                        "CLUSTER SLOT",
                                        "CLUSTER COUNTKEYSINSLOT",
                                        "CLUSTER GETSLOTMIGRATIONS",
                                        "CLUSTER SYNC STATUS",
                                        "CLUSTER SITE STATUS",
                                        "ACL DRYRUN"};
    for (size_t i = 0; i < count_of(reads); i++)
        if (strncmp(command, reads[i], strlen(reads[i])) == 0)
            return true;
    return strcmp(command, "CLUSTER VOTERS") == 0;
}

static void command_observe(const struct process *from, const struct host *to, const char *command)
{
    static const char *const forbidden[] = {"FORCE", "TAKEOVER", "ACCEPT-LOSS", "BUMPEPOCH",
                                            "empty-primary-restart"};
    struct server *n = node_on(to);
    if (n == NULL || is_read(command))
        return;
    changed_ns = now_ns;
    note("reconcile sends %.100s to %s", command, n->name);
    for (size_t i = 0; i < count_of(forbidden); i++)
        if (strstr(command, forbidden[i]) != NULL)
            fail("reconcile accepts a loss", "it sends %s to %s", command, n->name);
    slots_migrate |= strstr(command, "MIGRATESLOTS") != NULL;
    roles_note_command(n, command);
}

/* ---- processes ---- */

static unsigned list_now(void)
{
    unsigned list = 0;
    each_node (n) {
        list |= (unsigned)n->is_listed << (n - nodes);
    }
    return list;
}

static struct process *tool_start(const char *name, const char *mode)
{
    const char *argv[NODES_MAX + OPTIONS_MAX] = {"slotwire", "cluster", "reconcile",
                                                 "--yes",    mode,      "--wait=3"};
    char replicas[16];
    size_t count = 0;
    while (argv[count] != NULL)
        count++;
    snprintf(replicas, sizeof(replicas), "--replicas=%u", plan.replicas);
    argv[count++] = replicas;
    if (has(maxmemory))
        argv[count++] = "--allow-eviction";
    each_node (n) {
        if (n->is_listed)
            argv[count++] = n->hostname;
    }
    return process_start(&(struct process_options){
        .host = TOOL_HOST, .name = name, .argv = argv, .on_command = command_observe});
}

static void runner_kill(struct runner *r)
{
    if (r->process != NULL)
        process_kill(r->process);
    r->process = NULL;
}

/* A job is repeated until it succeeds. */
static void runner_supervise(struct runner *r)
{
    if (r->process == NULL) {
        r->list = list_now();
        note("%s starts with %s and the list %#x", r->name, r->mode, r->list);
        r->process = tool_start(r->name, r->mode);
    }
    int status = process_status(r->process);
    if (status == STATUS_RUNNING)
        return;
    if (r != &job)
        fail("reconcile --watch has exited", "%s, with status %d", r->name, status);
    note("the job has exited with status %d", status);
    r->process = NULL;
    if (status == EXIT_SUCCESS)
        r->mode = NULL;
}

static void runners_supervise(void *arg)
{
    for (;; sleep_ns(POLL_NS + below(POLL_NS)))
        for (size_t i = 0; i < count_of(runners); i++)
            if (runners[i]->mode != NULL)
                runner_supervise(runners[i]);
}

void reconcile_start(void)
{
    if (!has(reconcile))
        return;
    plan_rng(&rng, RNG_RECONCILE);
    each_node (n) {
        named_hosts[n - nodes] = n->host;
    }
    keeper.mode = "--watch";
    if (below(2))
        second_keeper.mode = "--watch";
    spawn(runners_supervise, NULL);
}

void reconcile_stop(void)
{
    for (size_t i = 0; i < count_of(runners); i++) {
        runner_kill(runners[i]);
        runners[i]->mode = NULL;
    }
}

/* ---- disturbances ---- */

static void name_update(void *arg)
{
    struct server *n = arg;
    sleep_ns(rng_magnitude(&rng, NAME_CACHE_MAX_NS));
    named_hosts[n - nodes] = n->host;
}

void reconcile_name_update(struct server *n)
{
    if (has(reconcile))
        spawn(name_update, n);
}

static void runners_disturb(void *arg)
{
    for (uint64_t episode_ns = episode_start_ns;;) {
        sleep_ns(below(DISTURBANCE_GAP_MAX_NS));
        if (!disturbs || episode_ns != episode_start_ns)
            return;
        struct runner *r = runners[below(count_of(runners))];
        uint64_t ns = below(DISTURBANCE_MAX_NS);
        if (r->process == NULL)
            continue;
        if (below(2)) {
            note("%s is killed", r->name);
            runner_kill(r);
        } else {
            note("%s is paused for %.3f s", r->name, (double)ns / SECONDS);
            process_pause(r->process, ns);
        }
    }
}

/* The keepers learn of the new list only when they restart. */
static void list_change(void)
{
    struct server *spares = &nodes[plan.shards * (1 + plan.replicas)];
    bool grows = !spares->is_listed;
    note("the list %s a shard", grows ? "gains" : "loses");
    for (struct server *n = spares; n <= spares + plan.replicas; n++)
        n->is_listed = grows;
    job.mode = grows ? "--readmit" : "--prune";
}

void reconcile_disturb(void)
{
    if (!has(reconcile))
        return;
    /* A list that is two changes old would equal the next one. */
    if (second_keeper.mode != NULL && second_keeper.list != list_now()) {
        runner_kill(&second_keeper);
        runner_supervise(&second_keeper);
    }
    if (plan.spare_shards > 0 && below(2))
        list_change();
    disturbs = true;
    spawn(runners_disturb, NULL);
}

/* The tool has had time to misuse the node. It may have joined, as part of a shard without slots.
 */
static void unfit_correct(void *arg)
{
    struct server *n = arg;
    struct client c = {0};
    sleep_ns(UNFIT_NS + below(UNFIT_NS));
    if (described_has_slots(n))
        fail("reconcile uses an unfit node", "%s is in a shard with slots", n->name);
    note("the operator corrects the unfit %s", n->name);
    n->is_unfit = false;
    while (!reply_is_good(client_call(&c, n->host, "CONFIG SET maxmemory %s maxmemory-policy %s",
                                      n->maxmemory, n->policy)))
        sleep_ns(POLL_NS);
    client_close(&c);
}

/* The second keeper may keep its older list. */
void reconcile_calm(void)
{
    disturbs = false;
    each_node (n) {
        if (n->is_unfit && n->is_listed)
            spawn(unfit_correct, n);
    }
    if (keeper.list != list_now())
        runner_kill(&keeper);
}

/* ---- the result ---- */

const char *reconcile_problem(void)
{
    if (!has(reconcile))
        return NULL;
    const char *problem = described_problem();
    if (problem != NULL)
        return problem;
    /* A single run must agree. It also takes any optional step that a keeper has postponed, and
     * that would otherwise disturb the checks. */
    if (job.mode == NULL && confirmed_episode_ns != episode_start_ns) {
        confirmed_episode_ns = episode_start_ns;
        job.mode = "--yes";
    }
    if (job.mode != NULL)
        return "the job has not succeeded";
    return now_ns < changed_ns + QUIET_NS ? "the tool keeps sending changes" : NULL;
}
