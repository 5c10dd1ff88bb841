#include "tool_diagnose.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "link_survey.h"
#include "recovery_advice.h"
#include "slot_advice.h"
#include "tool_check.h"

#define LOSES_NEWER "the writes that this copy lacks; the other copies are overwritten"

struct shard {
    const struct survey *survey;
    const struct domain_map *map;
    uint32_t head;
    const struct member *primary; /* NULL if it does not answer */
    const struct member *best;    /* the best copy that answers, or NULL */
    unsigned missing;             /* nodes that do not answer */
};

#define each_copy(i, shard) \
    for (uint32_t i = (shard)->head; i != DOMAIN_NONE; i = (shard)->map->nodes[i].next_member)

/* ---- the copies ---- */

/* An empty primary reports that it is loading while it waits for a replica. */
/* Offsets compare only within one replication history, which a restart may end. */
static bool is_better(const struct shard *shard, const struct member *a, const struct member *b)
{
    bool comparable = member_shows(a, "master_replid", member_field(b, "master_replid"));
    uint64_t ranks[2][5];
    for (unsigned side = 0; side < 2; side++) {
        const struct member *m = side ? b : a;
        ranks[side][0] = member_number(m, "sync_replication_member");
        ranks[side][1] = !member_has(m, "cluster_lead_obstacle")
                             ? 2
                             : ranks[side][0] && member_has(m, "cluster_lead_override");
        ranks[side][2] = member_key_count(m) > 0
                             ? 1u + shard->map->nodes[m - shard->survey->members].in_sync
                             : 0;
        ranks[side][3] = comparable ? member_number(m, "master_repl_offset") : 0;
        ranks[side][4] = member_key_count(m);
    }
    for (size_t i = 0; i < sizeof(ranks[0]) / sizeof(ranks[0][0]); i++)
        if (ranks[0][i] != ranks[1][i])
            return ranks[0][i] > ranks[1][i];
    return false;
}

/* The list of nodes may come from one that has missed a failover. */
static struct shard shard_of(const struct survey *s, const struct domain_map *map, uint32_t head)
{
    struct shard shard = {.survey = s, .map = map, .head = head};
    each_copy (i, &shard) {
        const struct member *m = &s->members[i];
        shard.missing += m->report.len == 0;
        if (member_shows(m, "role", "master"))
            shard.primary = m;
        if (m->report.len > 0 && (!shard.best || is_better(&shard, m, shard.best)))
            shard.best = m;
    }
    if (shard.primary && !member_has(shard.primary, "cluster_lead_obstacle"))
        shard.best = shard.primary;
    return shard;
}

static const char *name_of(const struct survey *s, uint32_t index)
{
    return s->members[index].client.host[0] ? s->members[index].client.name
                                            : s->list.nodes[index].id;
}

static void copies_print(const struct shard *shard)
{
    each_copy (i, shard) {
        const struct member *m = &shard->survey->members[i];
        const char *role = i == shard->head ? "primary" : "replica";
        const char *obstacle = member_field(m, "cluster_lead_obstacle");
        if (m->report.len == 0)
            tool_print("  Copy:  %s, %s, unreachable%s", name_of(shard->survey, i), role,
                       shard->map->nodes[i].in_sync ? ", last listed as in sync" : "");
        else
            tool_print("  Copy:  %s, %s, %" PRIu64 " keys, offset %s of history %.8s%s%s%s",
                       m->client.name, role, member_key_count(m),
                       member_field(m, "master_repl_offset"), member_field(m, "master_replid"),
                       member_number(m, "sync_replication_member") ? ", last listed as in sync"
                                                                   : "",
                       obstacle[0] ? ": " : "", obstacle);
    }
}

/* ---- advice ---- */

static void command_print(bool alternative, const struct member *m, const char *command,
                          const char *loss)
{
    tool_print("  %s redis-cli -h %s -p %u %s", alternative ? "Else: " : "Next: ", m->client.host,
               m->client.port, command);
    tool_print("  Loses: %s.", loss);
}

/* Returns true if the primary, when it restarts, cannot overwrite a more complete copy. Only with
 * sync-replication yes does that include a replica with cluster-replica-no-failover. */
static bool compares_copies(const struct shard *shard)
{
    const struct domain_node *head = &shard->map->nodes[shard->head];
    const struct survey *s = shard->survey;
    bool is_ignored = shard->best && s->list.nodes[shard->best - s->members].no_failover;
    return head->strict || (head->has_record && !is_ignored);
}

/* Returns true if a replica that its primary could overwrite was following it until that was lost.
 * It is then likely to be newer than the primary's files, unless it has missed a slot migration. */
static bool has_current_replica(const struct shard *shard)
{
    const struct member *best = shard->best;
    return !compares_copies(shard) && best && best != shard->primary &&
           member_key_count(best) > 0 &&
           !strstr(member_field(best, "cluster_lead_obstacle"), "missed a slot migration") &&
           !member_shows(best, "master_link_down_since_seconds", "-1");
}

static void start_print(const struct shard *shard, uint32_t index)
{
    const struct domain_node *n = &shard->map->nodes[index];
    const struct shard own = shard_of(shard->survey, shard->map, index);
    const char *name = name_of(shard->survey, index);
    if (shard->survey->members[index].report.len > 0)
        return;
    if (!n->has_slots || compares_copies(&own) || !own.best)
        tool_print("  Next:  start %s with its files, which loses nothing more.", name);
    else
        tool_print("  %s start %s with its files.\n  Loses: the writes that those files lack, if "
                   "it overwrites its replicas.",
                   has_current_replica(&own) ? "Else: " : "Next: ", name);
}

static void starts_print(const struct shard *shard)
{
    each_copy (i, shard) {
        start_print(shard, i);
    }
}

static void replacement_advise(const struct shard *shard)
{
    tool_print("  Cause: none of its nodes answers.");
    starts_print(shard);
    tool_print("  Else:  recover its slots from a copy, as shown below.");
}

static void leader_advise(const struct shard *shard)
{
    const struct member *best = shard->best;
    const char *command = member_field(best, "cluster_lead_override");
    bool current = has_current_replica(shard);
    tool_print("  Cause: its primary %s, and no replica has been elected.",
               shard->primary ? "may not serve its data" : "does not answer");
    if (!command[0]) {
        tool_print("  Next:  remove any obstacle that is listed here, and wait for the election "
                   "of %s, which starts after cluster-node-timeout. If it fails, see its log.",
                   best->client.name);
        return;
    }
    if (member_number(best, "sync_replication_member")) {
        command_print(false, best, command, "nothing, because only an in-sync copy can win");
        return;
    }
    if (!current)
        starts_print(shard);
    if (!current && shard->primary && member_key_count(shard->primary) == 0)
        tool_print("  Note:  if the primary's files still exist, restart it with them first.");
    command_print(shard->missing > 0 && !current, best, command,
                  member_key_count(best) == 0
                      ? "ALL DATA of this shard, because this copy has no keys"
                      : LOSES_NEWER);
    if (shard->missing > 0)
        tool_print("         " SPLIT_WARNING);
    if (current)
        start_print(shard, shard->head);
}

/* Returns the first node of the shard whose sync_replication_reason has this text, or nullptr. */
static const struct member *copy_with_reason(const struct shard *shard, const char *text)
{
    each_copy (i, shard) {
        const struct member *m = &shard->survey->members[i];
        if (strstr(member_field(m, "sync_replication_reason"), text))
            return m;
    }
    return nullptr;
}

/* Returns false unless the shard waits to resume from its most complete copy. Only the most
 * complete one among the reachable copies reports that it waits for an unreachable node. */
static bool resume_advise(const struct shard *shard)
{
    const struct member *waiting = copy_with_reason(shard, "an unreachable node of the shard");
    const char *command = waiting ? member_field(waiting, "cluster_lead_override") : "";
    if (command[0]) {
        tool_print("  Cause: the shard waits to resume, because an unreachable node may have "
                   "acknowledged writes that the other copies lack.");
        starts_print(shard);
        if (shard->missing == 0)
            tool_print("  Next:  repair the bus links between its nodes, which loses nothing.");
        command_print(true, waiting, command,
                      member_key_count(waiting) == 0
                          ? "ALL DATA of this shard, because this copy has no keys"
                          : LOSES_NEWER);
        tool_print("         " SPLIT_WARNING);
        tool_print("  Note:  the directive sync-resume-timeout limits this wait.");
        return true;
    }
    if (copy_with_reason(shard, "only a replica that cannot be elected") ||
        !(copy_with_reason(shard, "positions of the shard's other copies") ||
          copy_with_reason(shard, "and takes over")))
        return false;
    tool_print("  Cause: its nodes are comparing their copies.");
    tool_print("  Next:  wait. The shard resumes by itself from the most complete copy.");
    return true;
}

static void quorum_advise(const struct shard *shard)
{
    const struct member *best = shard->best;
    const struct domain_node *head = &shard->map->nodes[shard->head];
    bool empty = member_key_count(best) == 0;
    bool takes_over = !shard->survey->explicit_voters && best != shard->primary;
    bool first = takes_over && has_current_replica(shard);
    tool_print("  Cause: no majority of the voters is running and able to vote.");
    if (first)
        command_print(false, best, "CLUSTER FAILOVER TAKEOVER", LOSES_NEWER);
    else if (!takes_over && !shard->survey->explicit_voters)
        tool_print("  Next:  recover the other shards. This one then resumes by itself.");
    for (uint32_t i = 0; i < shard->map->count; i++)
        if (shard->map->nodes[i].voter && (shard->survey->explicit_voters || i == shard->head))
            start_print(shard, i);
    if (shard->survey->explicit_voters)
        command_print(
            true, best, empty ? "CLUSTER VOTERS ACCEPT-LOSS EMPTY" : "CLUSTER VOTERS ACCEPT-LOSS",
            empty ? "ALL DATA of this shard, because no reachable copy has keys"
                  : "the writes that only the unreachable nodes have. Run it once for all shards");
    else if (takes_over && !first)
        command_print(true, best,
                      head->strict ? "CLUSTER SYNC ACCEPT-LOSS" : "CLUSTER FAILOVER TAKEOVER",
                      LOSES_NEWER);
    if (takes_over || shard->survey->explicit_voters)
        tool_print("         " SPLIT_WARNING);
    if (head->has_record && shard->missing > 0)
        tool_print("  Note:  a copy that was down or cut off may not know that it is out of sync.");
}

static bool lacks_good_replicas(const struct member *m)
{
    return member_has(m, "min_slaves_good_slaves") &&
           member_number(m, "min_slaves_good_slaves") < member_number(m, "cluster_write_replicas");
}

static void replicas_advise(const struct shard *shard, const char *directive, const char *field)
{
    char command[96];
    snprintf(command, sizeof(command), "CONFIG SET %s %" PRIu64, directive,
             member_number(shard->primary, field));
    tool_print("  Cause: it has fewer replicas than %s requires, so writes fail.", directive);
    starts_print(shard);
    if (shard->missing == 0)
        tool_print("  Next:  wait for its replicas to catch up, or add one.");
    command_print(true, shard->primary, command, "nothing now, but new writes have fewer copies");
}

/* The primary runs, and may lead. */
static void primary_advise(const struct shard *shard)
{
    const struct member *m = shard->primary;
    if (member_has(m, "cluster_write_obstacle")) {
        tool_print("  Cause: the primary rejects writes: %s.",
                   member_field(m, "cluster_write_obstacle"));
        tool_print("  Next:  remove that cause, and keep the node running, because its files may "
                   "lack data. Freeing disk space or memory, or raising the limit, loses nothing.");
    } else if (member_shows(m, "sync_replication_state", "few-replicas")) {
        replicas_advise(shard, "min-sync-replicas", "sync_replication_replicas");
    } else if (lacks_good_replicas(m)) {
        replicas_advise(shard, "min-replicas-to-write", "min_slaves_good_slaves");
    } else if (member_number(m, "sync_replication_rejects_writes")) {
        tool_print("  Cause: %s.", member_field(m, "sync_replication_reason"));
        tool_print("  Next:  wait a few seconds. If it lasts, repair the links to its witnesses, "
                   "which CLUSTER SYNC STATUS lists.");
        if (domain_shard_fate(shard->map, shard->head, DOMAIN_NONE) == SHARD_NO_WITNESSES)
            command_print(true, m, "CLUSTER SYNC ACCEPT-LOSS", LOSES_NEWER);
    } else if (member_number(m, "cluster_slots_fail") > 0 ||
               member_number(m, "cluster_slots_assigned") < SLOTS) {
        tool_print("  Cause: its primary sees other slots as down, and has "
                   "cluster-require-full-coverage yes.");
        tool_print("  Next:  recover those slots. This shard then resumes by itself.");
    } else {
        tool_print("  Cause: its primary has just started, or does not reach a majority of the "
                   "voters, although they are running.");
        tool_print(
            "  Next:  wait a few seconds. If it lasts, repair the links between the bus ports.");
    }
}

static void shard_advise(const struct shard *shard, const struct link_survey *links)
{
    each_copy (i, shard) {
        const struct member *m = &shard->survey->members[i];
        if (member_number(m, "loading") && !member_awaits_replicas(m)) {
            tool_print("  Cause: %s is loading its data.\n  Next:  wait.", m->client.name);
            return;
        }
    }
    bool has_quorum = domain_quorum_survives(shard->map, DOMAIN_NONE);
    uint32_t primary =
        shard->primary ? (uint32_t)(shard->primary - shard->survey->members) : shard->head;
    if (has_quorum && link_survey_advise(links, shard->head, primary))
        return;
    if (!shard->best)
        replacement_advise(shard);
    else if (!has_quorum &&
             (shard->survey->explicit_voters || !member_awaits_replicas(shard->best)))
        quorum_advise(shard);
    else if (shard->primary && !member_has(shard->primary, "cluster_lead_obstacle"))
        primary_advise(shard);
    else if (!resume_advise(shard))
        leader_advise(shard);
}

/* ---- the cluster ---- */

static bool serves(const struct member *m)
{
    return m && member_shows(m, "cluster_state", "ok") && !member_number(m, "loading") &&
           !member_has(m, "cluster_lead_obstacle") && !member_has(m, "cluster_write_obstacle") &&
           !member_number(m, "sync_replication_rejects_writes") && !lacks_good_replicas(m);
}

/* Returns why the node holds writes back, as in INFO's paused_reason, or "". Version 0.6.0 shows
 * only the pause of a manual failover, in another field. */
static const char *pause_of(const struct member *m)
{
    if (member_has(m, "paused_reason"))
        return member_shows(m, "paused_reason", "none") ? "" : member_field(m, "paused_reason");
    return member_shows(m, "master_failover_state", "waiting-for-sync") ? "failover_in_progress"
                                                                        : "";
}

/* Returns true if the shard's primary has paused writes. */
static bool pause_report(const struct shard *shard, const char *name)
{
    static const struct {
        const char *reason, *cause, *next;
    } pauses[] = {
        {"failover_in_progress", "its primary is handing over to a replica",
         "wait. Writes resume when the handover has succeeded or timed out"},
        {"slot_migration_in_progress", "its primary is handing some slots over to another shard",
         "wait. CLUSTER GETSLOTMIGRATIONS shows the migration"},
        {"shutdown_in_progress", "its primary is shutting down",
         "wait for it to exit, or run SHUTDOWN ABORT there"},
        {"reload_in_progress", "its primary is running DEBUG RELOAD", "wait"},
        {"client_pause", "a client has sent CLIENT PAUSE to its primary",
         "wait for the time in INFO's paused_timeout_milliseconds, or run CLIENT UNPAUSE there"},
    };
    const char *reason = pause_of(shard->primary), *cause = reason, *next = "wait";
    if (!reason[0])
        return false;
    for (size_t i = 0; i < count_of(pauses); i++) {
        if (strcmp(reason, pauses[i].reason) == 0) {
            cause = pauses[i].cause;
            next = pauses[i].next;
        }
    }
    tool_print("The shard of %s has paused writes.\n  Cause: %s.\n  Next:  %s.", name, cause, next);
    return true;
}

/* Returns true if the shard does not serve all its slots. */
static bool shard_report(const struct shard *shard, const struct link_survey *links)
{
    const char *name = name_of(shard->survey, shard->head);
    if (!serves(shard->primary) || !domain_quorum_survives(shard->map, DOMAIN_NONE)) {
        tool_print("The shard of %s (%u slots) has stopped.", name,
                   shard->survey->list.nodes[shard->head].slots);
        copies_print(shard);
        shard_advise(shard, links);
        return true;
    }
    /* A shard that cannot have a record is not impaired, and check reports the reason. */
    const char *reason = member_number(shard->primary, "sync_replication_unavailable")
                             ? ""
                             : member_field(shard->primary, "sync_replication_reason");
    uint64_t in_doubt = member_number(shard->primary, "cluster_slots_in_doubt");
    if (reason[0])
        tool_print("The shard of %s is impaired: %s.", name, reason);
    if (in_doubt > 0)
        tool_print("The shard of %s has %" PRIu64 " slots whose migration is in doubt. Recover the "
                   "target's shard, which CLUSTER GETSLOTMIGRATIONS names.",
                   name, in_doubt);
    return in_doubt > 0 || pause_report(shard, name) || reason[0];
}

/* Returns the number of primaries that serve the same slot as another one. */
static unsigned rivals_report(const struct survey *s)
{
    unsigned count = 0;
    for (const struct member *a = s->members; a < s->members + s->list.count; a++) {
        for (const struct member *b = s->members; a->claim_end != 0 && b < a; b++) {
            if (a->claim_end != b->claim_end || !serves(a) || !serves(b))
                continue;
            tool_print("SPLIT BRAIN: %s and %s both serve slot %u.\n"
                       "  Next:  stop the clients, back up both nodes, and then repair the links "
                       "between them.\n"
                       "  Loses: the recent writes of the node that then becomes a replica.",
                       a->client.name, b->client.name, a->claim_end - 1);
            count++;
        }
    }
    return count;
}

/* Returns true if the cluster is neither an active site nor a working standby. */
static bool site_report(const struct survey *s)
{
    const struct member *m = &s->members[s->list.myself];
    /* An arbiter does not report the role. */
    for (unsigned i = 0; i < s->list.count && !member_has(m, "site_role"); i++)
        m = &s->members[i];
    if (!member_has(m, "site_role") || member_shows(m, "site_role", "active"))
        return false;
    tool_print("This site refuses writes, because its role is %s. For details, run site-status.",
               member_field(m, "site_role"));
    if (member_shows(m, "site_role", "halted"))
        tool_print("  Cause: %s.\n  Next:  run diagnose at the source, which prints the steps.",
                   member_field(m, "site_error"));
    return !member_shows(m, "site_role", "standby") || !member_shows(m, "site_promotable", "1");
}

/* Returns true if this site is a standby of one that is not active. The nodes report that, so the
 * tool need not reach the other site. */
static bool inactive_source_report(const struct survey *s)
{
    for (const struct member *m = s->members; m < s->members + s->list.count; m++) {
        if (!strstr(member_field(m, "site_error"), "its site is not active"))
            continue;
        tool_print("The source of this standby is not active either: %s.\n"
                   "  Next:  run site-status there. If another site is active, follow that one. "
                   "After a restart with an outdated cluster-config-file, two sites can be "
                   "standbys of each other, and diagnose cannot tell which has the latest data. "
                   "Then back up both, compare them, run 'promote --force' at the better one, and "
                   "'follow' at the other.",
                   member_field(m, "site_error"));
        return true;
    }
    return false;
}

/* Returns true if the formerly active site accepts writes too. */
static bool rival_site_report(const struct survey *s, const struct standbys *standbys)
{
    if (!standbys->rival[0])
        return false;
    const struct tool_client source = member_announced(s, &s->members[s->list.myself]);
    tool_print(
        "SPLIT BRAIN: the site of %s is active too, as after a restart with an outdated "
        "cluster-config-file. To make it a standby of this site, stop its clients, and run:\n"
        "    slotwire cluster follow %s --source %s\n"
        "  Loses: the writes that only that site has. It saves them as diverged-*.rdb.",
        standbys->rival, shell_address(standbys->rival).text, shell_address(source.name).text);
    return true;
}

/* The same at the formerly active site. */
static bool successor_report(const struct survey *s, const struct standbys *standbys)
{
    if (!standbys->successor[0])
        return false;
    tool_print("SPLIT BRAIN: this site is active, but the site of %s has replaced it.\n"
               "  Next:  stop the clients of %s, and run diagnose at the other site.",
               standbys->successor, name_of(s, s->list.myself));
    return true;
}

/* Returns true if a standby is about to halt. */
static bool halt_report(const struct survey *s, const struct standbys *standbys)
{
    for (unsigned i = 0; i < standbys->count; i++) {
        const struct found_standby *standby = &standbys->list[i];
        if (standby->rank > 0 && standby_finds_loss(s, standby)) {
            tool_print("The standby %s has found that this site has lost data. It halts after "
                       "cluster-node-timeout plus 5 s, unless a failover brings the data back.\n"
                       "  Next:  wait for that, and run diagnose again.",
                       standby->name);
            return true;
        }
        if (!standby->current)
            tool_print("Warning: the standby %s is not current. If its site-status later shows "
                       "the role halted, run diagnose again.",
                       standby->name);
    }
    return false;
}

static void options_remind(const struct survey *s)
{
    if (s->tls || s->options->password)
        tool_print("Add your options for TLS and authentication to each command.");
}

/* Returns true if a node that only the tool may be unable to reach could change the diagnosis. */
static bool out_of_reach_report(const struct survey *s, const struct domain_map *map)
{
    bool has_quorum = domain_quorum_survives(map, DOMAIN_NONE), any = false;
    for (uint32_t i = 0; i < map->count; i++) {
        uint32_t head = map->nodes[i].primary == DOMAIN_NONE ? i : map->nodes[i].primary;
        if (!member_is_out_of_reach(&s->members[i]))
            continue;
        bool seems_stopped = map->nodes[head].has_slots && !serves(shard_of(s, map, head).primary);
        if (has_quorum && !seems_stopped)
            continue;
        tool_print("This host cannot reach %s, but other members have a link to it.",
                   name_of(s, i));
        any = true;
    }
    if (any)
        tool_print(
            "  Next:  run diagnose again after cluster-node-timeout. If the links remain, the "
            "nodes are running and need no recovery: check the route and the firewall to "
            "their client ports, or run diagnose on a node's machine.");
    return any;
}

static enum tool_outcome cluster_report(struct survey *s, struct domain_map *map,
                                        struct link_survey *links)
{
    unsigned stopped = rivals_report(s), unowned = SLOTS;
    if (out_of_reach_report(s, map))
        return TOOL_AT_RISK;
    for (uint32_t i = 0; i < map->count; i++) /* such a node is silent on the bus */
        map->nodes[i].works &= !member_awaits_replicas(&s->members[i]);
    if (!link_survey_read(links, s, map))
        return TOOL_FAILED;
    link_survey_print(links);
    for (uint32_t i = 0; i < map->count; i++) {
        if (!map->nodes[i].has_slots)
            continue;
        const struct shard shard = shard_of(s, map, i);
        stopped += shard_report(&shard, links);
        unowned -= s->list.nodes[i].slots;
    }
    if (unowned > 0)
        tool_print("%u slots have no owner that %s knows. If that node is new or has lost its "
                   "cluster-config-file, ask another. Otherwise run create, or CLUSTER "
                   "ADDSLOTSRANGE.",
                   unowned, name_of(s, s->list.myself));
    bool has_forgotten = forgotten_slots_advise(s);
    bool has_strays = stray_keys_advise(s);
    stopped += site_report(s);
    struct standbys standbys;
    standby_search(s, &standbys);
    stopped += rival_site_report(s, &standbys);
    obstacles_print(s);
    if (stopped + unowned == 0 && !has_forgotten && !standbys_first_halted(&standbys)) {
        if (has_strays)
            options_remind(s);
        if (inactive_source_report(s) || successor_report(s, &standbys) ||
            halt_report(s, &standbys))
            return TOOL_AT_RISK;
        tool_print(
            "Every shard serves. To see whether the cluster survives a further loss, run check.");
        return TOOL_DONE;
    }
    (void)inactive_source_report(s);
    if (!has_forgotten && !standbys.rival[0])
        recovery_advise(s, map, &standbys);
    options_remind(s);
    tool_print("Take one step, or run a list of commands to its end. Then run diagnose again.");
    return TOOL_AT_RISK;
}

enum tool_outcome tool_diagnose(struct survey *s)
{
    struct domain_map map;
    struct link_survey links = {0};
    enum tool_outcome outcome = tool_inspect(s, &map);
    if (outcome == TOOL_DONE)
        outcome = cluster_report(s, &map, &links);
    link_survey_free(&links);
    domain_map_free(&map);
    return outcome;
}
