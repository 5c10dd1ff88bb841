#include "tool_plan.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "text.h"
#include "tool_fitness.h"

#define RANGES_SHOWN 4
#define CELL_SIZE 80
/* With fewer primaries, sync-replication yes keeps the drained ones as its witnesses, and auto
 * becomes asynchronous. */
#define WITNESSES_MIN 3

static const char *name_of(const struct survey *s, unsigned index)
{
    return s->members[index].client.name;
}

/* ---- planning ---- */

/* Returns NODE_NONE after printing an error. A node that only gives slots may be a replica if its
 * shard has nothing to give: its primary is empty or is the target, which is NODE_NONE if that can
 * be any primary. Otherwise a drained primary looks like one that has failed over. */
static unsigned node_resolve(struct survey *s, const char *name, bool receives, unsigned target)
{
    unsigned index = survey_find(s, name);
    if (index == NODE_NONE || s->members[index].usable)
        return index;
    const struct listed_node *node = &s->list.nodes[index];
    if (node->arbiter) {
        tool_error("%s is an arbiter and cannot have slots", name_of(s, index));
        return NODE_NONE;
    }
    const char *what = node->failing ? "flagged as failing" : "a replica";
    unsigned primary = survey_shard_primary(s, index);
    char hint[CLIENT_NAME_SIZE + 64] = ". If a replica has replaced it, name that node instead";
    if (primary != NODE_NONE)
        snprintf(hint, sizeof(hint), ". The primary of its shard is %s", name_of(s, primary));
    if (receives) {
        tool_error("%s is %s and cannot receive slots%s", name_of(s, index), what, hint);
        return NODE_NONE;
    }
    bool is_drained =
        primary != NODE_NONE && (primary == target || s->list.nodes[primary].slots == 0);
    if (!is_drained) {
        tool_error("%s is %s and cannot give slots%s", name_of(s, index), what, hint);
        if (!node->primary)
            tool_error("After a failover, name the new primary. If an earlier run has drained %s, "
                       "it has joined another shard: omit it from the command",
                       name_of(s, index));
        return NODE_NONE;
    }
    tool_print("%s is %s and has no slots%s.", name_of(s, index), what, hint);
    return index;
}

static bool rebalance_plan(struct survey *s, struct slot_plan *plan)
{
    const struct tool_options *o = s->options;
    double weights = 0;
    for (unsigned i = 0; i < s->list.count; i++)
        plan->nodes[i].weight = s->members[i].usable && (o->fill_empty || s->list.nodes[i].slots);
    for (unsigned i = 0; i < o->node_count; i++) {
        unsigned index = node_resolve(s, o->nodes[i].name, o->nodes[i].weight > 0, NODE_NONE);
        if (index == NODE_NONE)
            return false;
        if (plan->nodes[index].gives)
            return TOOL_FAIL("%s is named more than once by --drain and --weight",
                             name_of(s, index));
        plan->nodes[index].weight = o->nodes[i].weight;
        plan->nodes[index].gives = true;
    }
    for (unsigned i = 0; i < s->list.count; i++) {
        weights += plan->nodes[i].weight;
        if (s->members[i].usable && plan->nodes[i].weight <= 0 && !plan->nodes[i].gives)
            tool_print("%s has no slots and gets none without --fill-empty.", name_of(s, i));
    }
    if (weights <= 0)
        return TOOL_FAIL("No primary is left to receive the slots");
    plan_balance(plan, o->threshold_percent / 100.0);
    return true;
}

static bool reshard_plan(struct survey *s, struct slot_plan *plan)
{
    const struct tool_options *o = s->options;
    unsigned target = node_resolve(s, o->to, true, NODE_NONE);
    if (target == NODE_NONE)
        return false;
    for (unsigned i = 0; i < s->list.count; i++)
        plan->nodes[i].gives = o->node_count == 0;
    for (unsigned i = 0; i < o->node_count; i++) {
        unsigned index = node_resolve(s, o->nodes[i].name, false, target);
        if (index == NODE_NONE)
            return false;
        if (index == target)
            return TOOL_FAIL("%s is both a source and the target", name_of(s, target));
        plan->nodes[index].gives = true;
    }
    if (o->total > 0)
        return plan_fill(plan, target, o->total) ||
               TOOL_FAIL("The sources have too few slots to bring %s to %u", name_of(s, target),
                         o->total);
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (plan->nodes[plan->owners[slot]].gives && (!o->has_slots || o->slots[slot]))
            plan->owners[slot] = (uint16_t)target;
    return true;
}

static unsigned witnesses_count(const struct survey *s, const uint16_t *owners)
{
    bool counted[NODE_LIST_MAX] = {false};
    unsigned count = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        count += s->members[owners[slot]].can_witness && !counted[owners[slot]];
        counted[owners[slot]] = true;
    }
    return count;
}

/* Returns false, after printing an error, if the plan leaves too few witnesses. */
static bool witnesses_check(const struct survey *s, const struct slot_plan *plan)
{
    unsigned left = witnesses_count(s, plan->owners);
    if (s->explicit_voters || left >= WITNESSES_MIN || left >= witnesses_count(s, s->list.owners))
        return true;
    bool is_protected = false;
    for (unsigned i = 0; i < s->list.count; i++) {
        is_protected |= s->members[i].synchronous;
        if (s->members[i].strict)
            return TOOL_FAIL(
                "%s uses synchronous replication, which needs %d slotwire primaries with "
                "slots as witnesses, and the plan leaves %u. Add another shard first, or run "
                "'CONFIG SET sync-replication %s' on every primary and then on the replicas",
                name_of(s, i), WITNESSES_MIN, left, s->members[i].has_auto ? "auto" : "no");
    }
    if (is_protected)
        tool_print("Warning: the plan leaves fewer than %d slotwire primaries with slots, so "
                   "replication becomes asynchronous. To prevent that, first list the voters with "
                   "CLUSTER VOTERS SET.",
                   WITNESSES_MIN);
    return true;
}

bool tool_plan_make(struct survey *s, struct slot_plan *plan)
{
    const uint64_t *metrics[] = {
        [BY_SLOTS] = NULL, [BY_KEYS] = s->keys, [BY_MEMORY] = s->bytes, [BY_LOAD] = s->cpu_us};
    const uint64_t *values = metrics[s->options->metric];
    /* Unused slots cost a little, so that they are spread evenly too. The scale keeps that small
     * next to a single key or microsecond. */
    uint64_t scale = s->options->metric == BY_MEMORY ? 1 : 256;
    plan->node_count = s->list.count;
    if (!(plan->nodes = calloc(plan->node_count, sizeof(*plan->nodes))))
        return TOOL_FAIL("Out of memory");
    memcpy(plan->owners, s->list.owners, sizeof(plan->owners));
    bool is_unused = values != NULL;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint64_t value = values ? values[slot] : 0;
        is_unused &= value == 0;
        plan->costs[slot] = value < PLAN_COST_MAX / scale ? value * scale + 1 : PLAN_COST_MAX;
    }
    if (is_unused)
        tool_print("Warning: %s, so the plan balances the number of slots instead.",
                   s->options->metric == BY_LOAD ? "no load was measured" : "there are no keys");
    bool planned =
        s->options->command == COMMAND_RESHARD ? reshard_plan(s, plan) : rebalance_plan(s, plan);
    return planned && witnesses_check(s, plan);
}

bool tool_plan_is_feasible(struct survey *s, const struct slot_plan *plan)
{
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        unsigned from = s->list.owners[slot], to = plan->owners[slot];
        if (from != to && !(s->members[from].migrates && s->members[to].migrates))
            return TOOL_FAIL("%s does not support CLUSTER MIGRATESLOTS. Upgrade it to a current "
                             "slotwire or to Valkey 9, or move its slots key by key with "
                             "'redis-cli --cluster reshard'",
                             name_of(s, s->members[from].migrates ? to : from));
    }
    return receivers_check(s, plan);
}

/* ---- presentation ---- */

struct share {
    uint64_t slots, keys, bytes, cpu_us;
};

static struct share share_of(const struct survey *s, const uint16_t *owners, unsigned index)
{
    struct share share = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (owners[slot] != index)
            continue;
        share.slots++;
        share.keys += s->keys[slot];
        share.bytes += s->bytes[slot];
        share.cpu_us += s->cpu_us[slot];
    }
    return share;
}

/* Writes the table's last column: the chosen metric, or else the keys. */
static void metric_format(const struct survey *s, const struct share *share, char cell[CELL_SIZE])
{
    if (s->options->metric == BY_MEMORY)
        (void)text_size(cell, share->bytes);
    else if (s->options->metric == BY_LOAD)
        snprintf(cell, CELL_SIZE, "%.1f%%", (double)share->cpu_us / 1e4 / s->options->sample_s);
    else if (s->has_keys)
        snprintf(cell, CELL_SIZE, "%" PRIu64, share->keys);
    else
        snprintf(cell, CELL_SIZE, "?");
}

static int name_order(const void *a, const void *b, void *survey)
{
    return strverscmp(name_of(survey, *(const uint16_t *)a), name_of(survey, *(const uint16_t *)b));
}

static void table_print(const struct survey *s, const struct slot_plan *plan)
{
    static const char *const titles[] = {"Keys", "Keys", "Memory (estimated)", "CPU (of one core)"};
    int width = (int)strlen("Primary");
    uint16_t rows[NODE_LIST_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < s->list.count; i++) {
        if (!s->members[i].usable)
            continue;
        rows[count++] = (uint16_t)i;
        if ((int)strlen(name_of(s, i)) > width)
            width = (int)strlen(name_of(s, i));
    }
    qsort_r(rows, count, sizeof(*rows), name_order, (void *)s);
    tool_print("%-*s  %-8s  %-14s  %s", width, "Primary", "ID", "Slots",
               titles[s->options->metric]);
    for (unsigned row = 0; row < count; row++) {
        unsigned i = rows[row];
        struct share now = share_of(s, s->list.owners, i), then = share_of(s, plan->owners, i);
        char before[CELL_SIZE], after[CELL_SIZE];
        metric_format(s, &now, before);
        metric_format(s, &then, after);
        tool_print("%-*s  %.8s  %5" PRIu64 " -> %-5" PRIu64 "  %s -> %s", width, name_of(s, i),
                   s->list.nodes[i].id, now.slots, then.slots, before, after);
    }
    if (s->options->metric == BY_MEMORY)
        tool_print("The estimate assumes that the keys of one primary are equally large. If a few "
                   "keys hold much of the memory, this plan can make the balance worse.");
}

/* Prints the move of all slots that have the same source and target as the first, and marks them.
 */
static void move_print(const struct survey *s, const struct slot_plan *plan, unsigned first,
                       bool printed[SLOTS])
{
    unsigned from = s->list.owners[first], to = plan->owners[first], count = 0, ranges = 0;
    struct text list = {0};
    for (unsigned slot = first; slot < SLOTS; slot++) {
        unsigned begin = slot;
        while (slot < SLOTS && s->list.owners[slot] == from && plan->owners[slot] == to)
            printed[slot++] = true;
        count += slot - begin;
        if (slot == begin || ++ranges > RANGES_SHOWN)
            continue;
        text_printf(&list, "%s%u", ranges > 1 ? "," : "", begin);
        if (slot - 1 > begin)
            text_printf(&list, "-%u", slot - 1);
    }
    if (ranges > RANGES_SHOWN)
        text_printf(&list, ",... (%u ranges)", ranges);
    tool_print("Move %u slot%s from %s to %s: %s", count, count == 1 ? "" : "s", name_of(s, from),
               name_of(s, to), list.data);
    free(list.data);
}

static void warnings_print(const struct survey *s, const struct slot_plan *plan, unsigned index)
{
    const struct member *m = &s->members[index];
    bool loses_copy = false;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (plan->owners[slot] != index || s->list.owners[slot] == index)
            continue;
        loses_copy |= m->replicas == 0 && s->members[s->list.owners[slot]].replicas > 0;
    }
    if (loses_copy)
        tool_print("Warning: %s has no working replica, so the moved keys will have one copy.",
                   name_of(s, index));
    if (s->list.nodes[index].slots > 0 && share_of(s, plan->owners, index).slots == 0)
        tool_print("%s gives up its last slot. It then becomes a replica, unless "
                   "cluster-allow-replica-migration is no.",
                   name_of(s, index));
}

unsigned tool_plan_print(const struct survey *s, const struct slot_plan *plan)
{
    bool printed[SLOTS] = {false};
    unsigned count = 0;
    table_print(s, plan);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (plan->owners[slot] == s->list.owners[slot])
            continue;
        count++;
        if (!printed[slot])
            move_print(s, plan, slot, printed);
    }
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->members[i].usable)
            warnings_print(s, plan, i);
    return count;
}
