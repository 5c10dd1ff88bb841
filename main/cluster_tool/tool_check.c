#include "tool_check.h"
#include <inttypes.h>
#include <string.h>
#include "shard_mode.h"
#include "slot_advice.h"

static const char *risk_summary(struct domain_risk risk)
{
    if (risk.stops_quorum)
        return "the cluster stops";
    return risk.stops_shards > 1 ? "shards stop" : risk.stops_shards ? "a shard stops" : "no harm";
}

static void table_print(const struct domain_map *map)
{
    int width = (int)strlen("Domain");
    for (uint32_t domain = 0; domain < map->domain_count; domain++)
        if ((int)strlen(map->names[domain]) > width)
            width = (int)strlen(map->names[domain]);
    tool_print("%-*s  Nodes  Failed  Primaries  Voters  If it is lost", width, "Domain");
    for (uint32_t domain = 0; domain < map->domain_count; domain++) {
        unsigned nodes = 0, failed = 0, primaries = 0, voters = 0;
        for (const struct domain_node *n = map->nodes; n < map->nodes + map->count; n++) {
            if (n->domain != domain)
                continue;
            nodes++;
            failed += !n->works;
            primaries += n->has_slots;
            voters += n->voter != 0;
        }
        tool_print("%-*s  %5u  %6u  %9u  %6u  %s", width, map->names[domain], nodes, failed,
                   primaries, voters,
                   failed == nodes ? "(it is down)" : risk_summary(domain_risk(map, domain)));
    }
}

/* Returns the number of lines. */
static unsigned outages_print(const struct survey *s, const struct domain_map *map)
{
    unsigned lines = !domain_quorum_survives(map, DOMAIN_NONE);
    if (lines > 0)
        tool_print("The cluster has no quorum now.");
    for (uint32_t i = 0; i < map->count; i++) {
        enum shard_fate fate = domain_shard_fate(map, i, DOMAIN_NONE);
        if (fate != SHARD_SERVES)
            tool_print("The shard of %s has stopped: %s.", s->members[i].client.name,
                       shard_fate_text(fate));
        lines += fate != SHARD_SERVES;
    }
    return lines;
}

bool risks_print(const struct survey *s, const struct domain_map *map, uint32_t domain)
{
    struct domain_risk risk = domain_risk(map, domain);
    if (risk.stops_quorum)
        tool_print("The loss of %s would stop the quorum: no majority of the voters.",
                   map->names[domain]);
    for (uint32_t i = 0; i < map->count; i++) {
        enum shard_fate fate = domain_shard_risk(map, i, domain);
        if (fate != SHARD_SERVES)
            tool_print("The loss of %s would stop the shard of %s: %s.", map->names[domain],
                       s->members[i].client.name, shard_fate_text(fate));
    }
    return domain_is_critical(risk);
}

bool domains_print(const struct survey *s, const struct domain_map *map)
{
    unsigned guessed = 0;
    table_print(map);
    for (uint32_t i = 0; i < map->count; i++)
        guessed += map->nodes[i].works && !s->members[i].zone[0];
    if (guessed > 0)
        tool_print(
            "Warning: %u node%s no availability-zone, so each IP address counts as a domain, "
            "even if several are on one server. Set that directive, or pass --zone.",
            guessed, guessed == 1 ? " has" : "s have");
    unsigned problems = outages_print(s, map);
    for (uint32_t domain = 0; domain < map->domain_count; domain++)
        problems += risks_print(s, map, domain);
    return problems == 0;
}

void obstacles_print(const struct survey *s)
{
    static const char *const parts[][2] = {
        {"cluster_vote_obstacle", "vote"},
        {"cluster_lead_obstacle", "lead its shard"},
        {"cluster_write_obstacle", "accept writes as a primary"}};
    for (const struct member *m = s->members; m < s->members + s->list.count; m++)
        for (size_t i = 0; i < sizeof(parts) / sizeof(*parts); i++)
            if (member_has(m, parts[i][0]))
                tool_print("%s cannot %s: %s.", m->client.name, parts[i][1],
                           member_field(m, parts[i][0]));
}

void absent_nodes_print(const struct survey *s)
{
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->list.nodes[i].failing && s->members[i].report.len == 0)
            tool_print("%s is flagged as failing, and was not checked.", s->members[i].client.name);
}

void protection_print(const struct survey *s, const struct domain_map *map)
{
    for (uint32_t i = 0; i < map->count; i++) {
        const struct member *m = &s->members[i];
        if (!map->nodes[i].has_slots)
            continue;
        const char *obstacle = member_protection_obstacle(m);
        uint64_t replicas = member_number(m, "sync_replication_replicas");
        if (obstacle)
            tool_print("The shard of %s is not protected against lost writes: %s.", m->client.name,
                       obstacle);
        else
            tool_print("The shard of %s is protected: %" PRIu64 " replica%s in sync.",
                       m->client.name, replicas, replicas == 1 ? " is" : "s are");
    }
}

static void exposure_print(const struct survey *s)
{
    for (const struct member *m = s->members; m < s->members + s->list.count; m++)
        if (member_shows(m, "cluster_bus_exposed", "1"))
            tool_print("Warning: %s has a password, but its cluster bus is open. Set "
                       "cluster-secret-file, or tls-cluster and tls-replication with "
                       "tls-expected-peer-name.",
                       m->client.name);
}

static enum tool_outcome map_report(struct survey *s, const struct domain_map *map)
{
    unsigned unowned = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        unowned += s->list.owners[slot] == NODE_NONE;
    bool survives = domains_print(s, map);
    protection_print(s, map);
    obstacles_print(s);
    exposure_print(s);
    absent_nodes_print(s);
    for (uint32_t i = 0; i < map->count; i++) {
        const struct member *m = &s->members[i];
        if (map->nodes[i].has_slots && member_shows(m, "cluster_state", "fail")) {
            tool_print("%s reports that the cluster is down.", m->client.name);
            survives = false;
        }
        if (!map->nodes[i].works || !m->unseen_by)
            continue;
        tool_print("%s does not see %s, which is running. The table assumes that all links work.",
                   m->unseen_by, m->client.name);
        survives = false;
    }
    if (unowned > 0)
        tool_print("%u slots have no owner.", unowned);
    bool has_disowned = disowned_slots_report(s);
    if (!survives || unowned > 0 || has_disowned)
        return TOOL_AT_RISK;
    tool_print("The cluster survives the loss of any one failure domain.");
    return TOOL_DONE;
}

enum tool_outcome tool_check(struct survey *s)
{
    struct domain_map map;
    enum tool_outcome outcome = tool_inspect(s, &map);
    if (outcome == TOOL_DONE)
        outcome = map_report(s, &map);
    domain_map_free(&map);
    return outcome;
}
