#include "tool_drain.h"
#include <stdlib.h>
#include "tool_check.h"
#include "tool_fitness.h"

#define POLL_MS 300
#define TIMEOUT_DIRECTIVE "cluster-manual-failover-timeout"
#define TIMEOUT_DEFAULT_MS 5000
#define MARGIN_MS 1000
#define DRAINED "the drained nodes"

struct drain {
    struct survey *survey;
    struct domain_map map;
    uint32_t domain; /* in the map, of the nodes to be stopped */
    uint64_t until_ms;
    char asked_for[NODE_ID_SIZE]; /* the primary of the last failover */
    uint64_t expires_ms;          /* when that failover is certainly over */
    bool changed;                 /* a replica may have accepted a failover */
};

/* Makes the named nodes one failure domain. Returns false after printing an error. */
static bool nodes_select(struct drain *d)
{
    const struct tool_options *o = d->survey->options;
    uint32_t last = DOMAIN_NONE;
    for (uint32_t i = 0; o->domain && i < d->map.count; i++)
        if (strcmp(d->map.nodes[i].domain_name, o->domain) == 0)
            d->map.nodes[last = i].domain_name = DRAINED;
    if (o->domain && last == DOMAIN_NONE)
        return TOOL_FAIL("No node is in the domain '%s'; check lists the domains", o->domain);
    for (unsigned i = 0; i < o->node_count; i++) /* tool_inspect() has checked the names */
        if (!o->nodes[i].zone)
            d->map.nodes[last = survey_find(d->survey, o->nodes[i].name)].domain_name = DRAINED;
    domain_map_index(&d->map);
    d->domain = d->map.nodes[last].domain;
    return true;
}

static bool stays(const struct drain *d, uint32_t index)
{
    return d->map.nodes[index].domain != d->domain && d->map.nodes[index].works;
}

static bool could_take_over(const struct drain *d, uint32_t index, uint32_t primary)
{
    const struct domain_node *nodes = d->map.nodes;
    return stays(d, index) && nodes[index].electable &&
           (nodes[index].in_sync || !nodes[primary].has_record) &&
           member_shows(&d->survey->members[index], "master_link_status", "up");
}

/* Makes the replicas unelectable that are unfit to replace a drained primary. */
static void unfit_exclude(struct drain *d, struct text *problems)
{
    struct survey *s = d->survey;
    profiles_read(s, problems);
    for (uint32_t i = 0; i < d->map.count; i++) {
        uint32_t primary = d->map.nodes[i].primary;
        if (primary == DOMAIN_NONE || !d->map.nodes[primary].has_slots || stays(d, primary) ||
            !could_take_over(d, i, primary))
            continue;
        struct member *m = &s->members[i], *model = &s->members[primary];
        struct candidacy c = {PART_PRIMARY, &m->profile, &model->profile, model->profile.used_bytes,
                              waivers_of(s->options)};
        d->map.nodes[i].electable =
            fitness_check(&c, m, model, problems) && followers_check(s, primary, m, problems);
    }
}

/* Returns the remaining replica with the greatest offset, or NULL. */
static struct member *successor_find(const struct drain *d, uint32_t primary)
{
    const struct domain_node *nodes = d->map.nodes;
    struct member *best = NULL;
    for (uint32_t i = nodes[primary].next_member; i != DOMAIN_NONE; i = nodes[i].next_member) {
        struct member *m = &d->survey->members[i];
        if (could_take_over(d, i, primary) &&
            (!best ||
             member_number(m, "master_repl_offset") > member_number(best, "master_repl_offset")))
            best = m;
    }
    return best;
}

/* Returns the default if the replica lacks the directive, or the user may not read it. */
static uint64_t failover_timeout_ms(struct tool_client *c)
{
    const redisReply *values = client_call(c, REDIS_REPLY_ARRAY, "CONFIG GET " TIMEOUT_DIRECTIVE);
    uint64_t ms = values ? strtoull(reply_text(values, TIMEOUT_DIRECTIVE), NULL, 10) : 0;
    return ms > 0 && ms <= INT32_MAX ? ms : TIMEOUT_DEFAULT_MS;
}

/* Returns false if the replica will never accept the command from this user. */
static bool failover_request(struct drain *d, uint32_t primary, struct member *successor)
{
    const char *id = d->survey->list.nodes[primary].id;
    if (strcmp(id, d->asked_for) == 0 && tool_now_ms() < d->expires_ms)
        return true;
    memcpy(d->asked_for, id, NODE_ID_SIZE);
    d->expires_ms = tool_now_ms() + MARGIN_MS;
    tool_print("Failing over from %s to %s.", d->survey->members[primary].client.name,
               successor->client.name);
    bool accepted = client_call(&successor->client, REDIS_REPLY_STATUS, "CLUSTER FAILOVER") != NULL;
    d->changed |= !successor->client.refused;
    d->expires_ms += accepted ? failover_timeout_ms(&successor->client) : TIMEOUT_DEFAULT_MS;
    if (accepted)
        return true;
    tool_error("%s", successor->client.error);
    return !strstr(successor->client.error, ": NOPERM");
}

/* Returns why this node keeps the drained ones from being stopped, or NULL. */
static const char *node_obstacle(const struct drain *d, uint32_t index)
{
    const struct member *m = &d->survey->members[index];
    const struct domain_node *n = &d->map.nodes[index];
    if (domain_shard_fate(&d->map, index, DOMAIN_NONE) != SHARD_SERVES ||
        (n->has_slots && !n->works))
        return "has a shard that is down; run diagnose";
    if (m->report.len > 0 && member_shows(m, "role", "slave") != (n->primary != DOMAIN_NONE))
        return "is changing its role";
    if (n->has_slots && (!member_shows(m, "cluster_state", "ok") ||
                         member_shows(m, "sync_replication_rejects_writes", "1")))
        return "does not serve; run diagnose";
    if (stays(d, index) && m->unseen_by)
        return "is cut off from another node; run check";
    return n->has_slots && !stays(d, index) && !successor_find(d, index)
               ? "has no connected replica that could take over"
               : NULL;
}

/* Moves the implicit votes as the failovers will. Returns true if the cluster then survives. */
static bool is_safe(struct drain *d, bool explains)
{
    bool safe = true;
    for (uint32_t i = 0; i < d->map.count; i++) {
        struct domain_node *n = &d->map.nodes[i];
        const char *obstacle = node_obstacle(d, i);
        safe &= !obstacle;
        if (obstacle && explains)
            tool_print("%s %s.", d->survey->members[i].client.name, obstacle);
        if (obstacle || !n->has_slots || stays(d, i) || d->survey->explicit_voters)
            continue;
        d->map.nodes[successor_find(d, i) - d->survey->members].voter = n->voter;
        n->voter = 0;
        /* The witnesses follow the voters. The last pass, which moves no vote, checks them. */
        for (uint32_t other = 0; other < d->map.count; other++)
            d->map.nodes[other].witness_count = 0;
    }
    if (explains)
        risks_print(d->survey, &d->map, d->domain);
    return safe && !domain_is_critical(domain_risk(&d->map, d->domain));
}

/* Starts at most one failover. Returns TOOL_AT_RISK while the nodes cannot be stopped. */
static enum tool_outcome drain_step(struct drain *d, bool last)
{
    bool dry_run = d->survey->options->dry_run;
    if (!nodes_select(d))
        return TOOL_MISUSED;
    struct text problems = {0};
    unfit_exclude(d, &problems);
    if (last && problems.len > 0)
        tool_print("%.*s", (int)problems.len - 1, problems.data);
    free(problems.data);
    if (!is_safe(d, last))
        return TOOL_AT_RISK;
    for (uint32_t i = 0; i < d->map.count; i++) {
        const char *name = d->survey->members[i].client.name;
        if (!d->map.nodes[i].has_slots || stays(d, i))
            continue;
        struct member *successor = successor_find(d, i);
        if (dry_run && !client_may_run(&successor->client, "CLUSTER FAILOVER")) {
            tool_error("%s", successor->client.error);
            return TOOL_FAILED;
        }
        if (dry_run) {
            tool_print("%s would take over from %s.", successor->client.name, name);
        } else if (last && strcmp(d->asked_for, d->survey->list.nodes[i].id) == 0) {
            tool_print("%s has not taken over from %s; see its log.", successor->client.name, name);
            return TOOL_AT_RISK;
        } else {
            return failover_request(d, i, successor) ? TOOL_AT_RISK : TOOL_FAILED;
        }
    }
    absent_nodes_print(d->survey);
    for (uint32_t i = 0; !dry_run && i < d->map.count; i++)
        if (d->map.nodes[i].domain == d->domain)
            tool_print("%s can be stopped.", d->survey->members[i].client.name);
    return TOOL_DONE;
}

/* A failover that has started gets its time, even after --wait. */
static bool time_is_up(const struct drain *d)
{
    uint64_t now_ms = tool_now_ms();
    return d->survey->options->dry_run ||
           (now_ms >= d->until_ms && (!d->asked_for[0] || now_ms >= d->expires_ms - POLL_MS));
}

static void failure_print(const struct drain *d)
{
    if (d->changed)
        tool_print("Completed failovers remain in effect%s.",
                   tool_now_ms() < d->expires_ms - POLL_MS ? ", and the last one may still complete"
                                                           : "");
    else
        tool_print("Nothing was changed.");
    tool_print("Do not stop these nodes yet.");
}

enum tool_outcome tool_drain(struct survey *s)
{
    struct drain d = {.survey = s, .until_ms = tool_now_ms() + s->options->wait_s * UINT64_C(1000)};
    for (unsigned pass = 0;; pass++) {
        enum tool_outcome outcome = tool_inspect(s, &d.map);
        bool last = time_is_up(&d);
        if (outcome == TOOL_DONE)
            outcome = drain_step(&d, last);
        domain_map_free(&d.map);
        if (outcome == TOOL_FAILED)
            failure_print(&d);
        if (outcome != TOOL_AT_RISK)
            return outcome;
        if (last && time_is_up(&d))
            break;
        if (pass == 0 && !d.asked_for[0])
            tool_print("Waiting up to %u s until the cluster can do without these nodes.",
                       s->options->wait_s);
        survey_free(s);
        tool_sleep_ms(POLL_MS);
    }
    obstacles_print(s);
    failure_print(&d);
    return TOOL_AT_RISK;
}
