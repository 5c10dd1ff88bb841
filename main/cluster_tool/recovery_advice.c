#include "recovery_advice.h"
#include <stdlib.h>
#include <time.h>
#include "shard_mode.h"
#include "slot_advice.h"

/* A node refuses to adopt slots that it believes to have another owner than the lost one. */
static bool is_better_heir(const struct member *m, const struct member *than)
{
    if (m->disagrees != than->disagrees)
        return than->disagrees;
    return member_key_count(m) < member_key_count(than);
}

/* Returns the best reachable primary to adopt slots, or NULL. One that is loading, or waits for a
 * replica to replace it, refuses commands. */
static const struct member *heir_choose(const struct survey *s)
{
    const struct member *heir = NULL;
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->list.nodes[i].slots > 0 && member_shows(&s->members[i], "role", "master") &&
            !member_number(&s->members[i], "loading") &&
            (!heir || is_better_heir(&s->members[i], heir)))
            heir = &s->members[i];
    return heir;
}

/* Adds the slots of an owner, which may be NODE_NONE. */
static void slots_add(struct hash_slot_set *to, const struct survey *s, unsigned owner)
{
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (s->list.owners[slot] == owner)
            hash_slot_set_add(to, slot, slot);
}

static bool has_copy(const struct standbys *found)
{
    return found->count > 0 && found->list[0].rank > 0;
}

static struct shell_word best_address(const struct standbys *found)
{
    return shell_address(has_copy(found) ? found->list[0].name : "STANDBY");
}

static bool is_lost(const struct survey *s, const struct domain_map *map, uint32_t head)
{
    for (uint32_t i = head; i != DOMAIN_NONE; i = map->nodes[i].next_member)
        if (s->members[i].report.len > 0)
            return false;
    return map->nodes[head].has_slots;
}

/* The slots need an owner before the restore. A new node that starts with their keys would become
 * a replica of the lost primary. Returns false if all slots have a usable owner. */
static bool adoption_print(const struct survey *s, const struct domain_map *map,
                           const struct tool_client *heir)
{
    /* A lost shard cannot report its mode. If that differs, CLUSTER FORGET names the remedy. */
    bool strict = member_is_strict(heir_choose(s));
    const struct listed_node *contact = &s->list.nodes[heir_choose(s) - s->members];
    struct hash_slot_set slots = {0};
    slots_add(&slots, s, NODE_NONE);
    bool adopts = hash_slot_set_ranges(&slots) > 0;
    for (uint32_t head = 0; head < map->count; head++) {
        if (!is_lost(s, map, head))
            continue;
        adopts = true;
        if (strict) {
            tool_print(
                "    Start an empty node NEW, and repeat the second command until it succeeds:\n"
                "    redis-cli -h NEW -e CLUSTER MEET %s %u\n"
                "    redis-cli -h NEW -e CLUSTER SYNC ACCEPT-LOSS %s",
                contact->internal_ip[0] ? contact->internal_ip : heir->host, contact->internal_port,
                s->list.nodes[head].id);
            continue;
        }
        for (uint32_t i = head; i != DOMAIN_NONE; i = map->nodes[i].next_member) {
            if (s->explicit_voters && map->nodes[i].voter)
                tool_print("    Remove the voter %s with CLUSTER VOTERS SET.", s->list.nodes[i].id);
            tool_print(REDIS_CLI "CLUSTER FORGET %s", heir->host, heir->port, s->list.nodes[i].id);
        }
        slots_add(&slots, s, head);
    }
    char *ranges = slot_ranges_text(&slots, "  ");
    if (ranges)
        tool_print(REDIS_CLI "CLUSTER ADDSLOTSRANGE%s", heir->host, heir->port, ranges);
    free(ranges);
    return adopts;
}

static void backup_recovery_print(const struct survey *s, const struct domain_map *map,
                                  const char *ranges)
{
    const struct tool_client *heir = &heir_choose(s)->client;
    tool_print("To recover the slots %s from a backup in the directory BACKUP, run these commands "
               "in order, and STOP if one fails. " SPLIT_WARNING,
               ranges);
    adoption_print(s, map, heir);
    tool_print("    slotwire cluster restore %s BACKUP --slots %s --replace",
               shell_address(heir->name).text, ranges);
    tool_print("  Loses: all writes since the backup.");
}

/* The surveyed site is itself a standby, which refuses a restore. */
static void standby_adoption_print(const struct survey *s, const struct domain_map *map,
                                   const char *ranges)
{
    tool_print("To copy the slots %s from this site's source again, run these commands in order, "
               "and STOP if one fails. " SPLIT_WARNING,
               ranges);
    adoption_print(s, map, &heir_choose(s)->client);
}

/* Prints the commands that resume the halted standbys, from that index on. */
static void follows_print(const struct standbys *found, unsigned first, const char *source)
{
    for (unsigned i = first; i < found->count; i++)
        if (found->list[i].halted)
            tool_print("    slotwire cluster follow %s --source %s",
                       shell_address(found->list[i].name).text, shell_address(source).text);
}

/* Returns true if another standby has halted with a copy that the first one may have given up. The
 * first then has the later time, but not the better data. */
static bool has_rival_copy(const struct survey *s, const struct standbys *found,
                           const struct hash_slot_set *restored)
{
    for (unsigned i = 1; i < found->count; i++) {
        struct hash_slot_set lost = {0};
        if (!found->list[i].halted)
            continue;
        if (!found->list[0].has_lost_data || found->list[0].has_saved)
            return true;
        (void)standby_losses_read(s, &found->list[i], &lost);
        for (unsigned slot = 0; slot < SLOTS; slot++)
            if (hash_slot_set_has(&lost, slot) && !hash_slot_set_has(restored, slot))
                return true;
    }
    return false;
}

static void rival_copies_print(const struct standbys *found)
{
    tool_print("The standbys may have different copies, and diagnose cannot tell which is better: "
               "the one with the latest data may already have followed a loss.");
    for (unsigned i = 0; i < found->count; i++)
        tool_print("  Copy:  %s, %s", found->list[i].name,
                   found->list[i].halted ? "halted" : "not halted");
    tool_print("  Next:  back up each standby, and compare them. Run 'promote --detach' at all but "
               "the one to recover from, which keeps their data.");
}

/* The standby keeps its copy and its record until the last command, so an interrupted recovery can
 * start again. The time in the directories' names keeps it away from the earlier backups. */
static void standby_recovery_print(const struct survey *s, const struct domain_map *map,
                                   const struct standbys *found, const char *ranges)
{
    const struct tool_client *heir = &heir_choose(s)->client;
    const struct tool_client source = member_announced(s, heir_choose(s));
    const struct shell_word active = shell_address(heir->name), standby = best_address(found);
    long long now_s = (long long)time(NULL);
    tool_print("To recover the slots %s from the standby, stop their clients, run these commands "
               "in order, and STOP if one fails. " SPLIT_WARNING,
               ranges);
    tool_print("    slotwire cluster backup %s BACKUP-%lld-standby --slots %s", standby.text, now_s,
               ranges);
    /* The standby may still be waiting for a failover in another shard that has lost data. */
    if (adoption_print(s, map, heir))
        tool_print(
            "    Wait until the site-status of the standby shows the role halted. If it "
            "names further slots, or the backup has no keys, stop here and run diagnose again.");
    tool_print("    slotwire cluster backup %s BACKUP-%lld-active --slots %s", active.text, now_s,
               ranges);
    tool_print("    slotwire cluster restore %s BACKUP-%lld-standby --slots %s --flush",
               active.text, now_s, ranges);
    /* The best standby is last, or a repetition would restore the copy of a worse one. */
    follows_print(found, 1, source.name);
    tool_print("    slotwire cluster follow %s --source %s", standby.text,
               shell_address(source.name).text);
    tool_print("  Loses: the writes to those slots that the standby lacks, and function libraries "
               "that only the standby has. BACKUP-%lld-active keeps this site's keys.",
               now_s);
}

static void unrecorded_print(const struct survey *s)
{
    tool_print("It has not recorded which slots were lost. RANGES means those of the shard that "
               "was lost or has restarted, which the standby's log names. Elsewhere, this site's "
               "data is newer.");
    for (unsigned i = 0; i < s->list.count; i++) {
        struct hash_slot_set slots = {0};
        slots_add(&slots, s, i);
        char *ranges = slot_ranges_text(&slots, ",-");
        if (ranges && s->members[i].report.len > 0)
            tool_print("  %s has run for %s s, and has the slots %s.", s->members[i].client.name,
                       member_field(&s->members[i], "uptime_in_seconds"), ranges + 1);
        free(ranges);
    }
}

void recovery_advise(const struct survey *s, const struct domain_map *map,
                     const struct standbys *found)
{
    struct hash_slot_set slots = {0};
    bool has_lost_data = found->count > 0 && found->list[0].has_lost_data;
    /* A standby that has halted for an unsaved copy may still find a loss in other slots. */
    const struct found_standby *halted = standbys_first_halted(found);
    bool all_checked = !halted || standby_losses_read(s, halted, &slots);
    bool unrecorded = has_lost_data && all_checked && hash_slot_set_ranges(&slots) == 0;
    if (found->expected && !has_copy(found))
        tool_print("No standby of this site has answered; with site-tls, that needs --tls. STANDBY "
                   "means a node whose site-status shows the role standby or halted. Without one, "
                   "use your last backup.");
    bool has_lost_shard = false, has_unowned = false;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        has_unowned |= s->list.owners[slot] == NODE_NONE;
    slots_add(&slots, s, NODE_NONE);
    for (uint32_t i = 0; i < map->count; i++) {
        if (!is_lost(s, map, i))
            continue;
        has_lost_shard = true;
        slots_add(&slots, s, i);
    }
    char *ranges = slot_ranges_text(&slots, ",-");
    if (!heir_choose(s)) {
        if (has_lost_shard)
            tool_print("No primary answers. Recover the other shards first. If there are none, "
                       "promote a standby, or create a new cluster and run 'slotwire cluster "
                       "restore'.");
    } else if (!all_checked && !has_lost_shard && !has_unowned) {
        tool_print("It has not checked all slots yet. For that, it needs the link and all shards "
                   "of both sites.");
    } else if ((unrecorded || ranges) && has_rival_copy(s, found, &slots)) {
        rival_copies_print(found);
    } else if (unrecorded && !ranges) {
        unrecorded_print(s);
        standby_recovery_print(s, map, found, "RANGES");
    } else if (ranges && found->expected) {
        standby_recovery_print(s, map, found, ranges + 1);
    } else if (ranges && member_has(heir_choose(s), "site_source_kind")) {
        standby_adoption_print(s, map, ranges + 1);
    } else if (ranges) {
        backup_recovery_print(s, map, ranges + 1);
    } else if (halted) {
        tool_print(
            "A standby has halted, because it cannot save its copy before it resynchronises. "
            "Free disk space there, or move its diverged-*.rdb files away, and then run:");
        const struct tool_client source = member_announced(s, heir_choose(s));
        follows_print(found, 0, source.name);
    } else if (found->expected) {
        tool_print("The standby may have a better copy. Before a step that loses data, run "
                   "'slotwire cluster backup %s BACKUP'.",
                   best_address(found).text);
    }
    free(ranges);
}
