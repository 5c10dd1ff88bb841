#include "roles.h"
#include <stdio.h>
#include <string.h>
#include "list_history.h"
#include "votes.h"

/* What the tool has requested of a node in this episode. */
static struct orders {
    bool follows[NODES_MAX]; /* it was to become a replica of that node */
    bool detaches;           /* it was to become an empty primary, which can start a new shard */
    enum { NOT_ASKED, ASKED, CAUGHT_UP } failover;
    const struct process *asked; /* for that failover */
} all_orders[NODES_MAX];

/* The primary that each node's nodes.conf names, or NULL. */
static const struct server *primaries[NODES_MAX];

void roles_episode_begin(struct server *n)
{
    all_orders[n - nodes] = (struct orders){0};
    n->has_moved = false;
    n->deposed_ns = 0;
}

static bool shard_has_slots(const struct server *shard)
{
    each_node (n) {
        if (n->shard == shard && n->primary_until_ns == NEVER)
            return true;
    }
    return false;
}

/* When the primary of a drained shard moves, its replicas follow it. */
static void move_note(const struct server *moved, const struct server *target)
{
    bool is_drained = !shard_has_slots(moved->shard);
    each_node (n) {
        if (n == moved || (is_drained && n->shard == moved->shard))
            all_orders[n - nodes].follows[target - nodes] = true;
    }
}

void roles_note_command(struct server *n, const char *command)
{
    struct orders *orders = &all_orders[n - nodes];
    char id[sizeof(n->id)];
    if (sscanf(command, "CLUSTER REPLICATE %40s", id) == 1 && node_with_id(id) != NULL)
        move_note(n, node_with_id(id));
    orders->detaches |= strcmp(command, "CLUSTER REPLICATE NO ONE") == 0;
    if (strcmp(command, "CLUSTER FAILOVER") == 0) {
        orders->failover = ASKED;
        orders->asked = n->process;
    }
}

void roles_note_primary(struct server *n, const struct server *primary)
{
    each_node (other) {
        if (!all_orders[n - nodes].follows[other - nodes] || other->shard != primary->shard ||
            n->shard == primary->shard)
            continue;
        note("%s moves to the shard of %s", n->name, primary->name);
        n->shard = primary->shard;
        n->has_moved = true;
    }
}

/* The shard's former primaries may lose the writes that the winner lacks. */
static void election_note(const struct server *winner)
{
    each_node (n) {
        if (n != winner && n->shard == winner->shard)
            n->deposed_ns = n->primary_until_ns;
    }
}

void roles_note_log(struct server *n, const char *line)
{
    if (!has(reconcile))
        return;
    struct orders *orders = &all_orders[n - nodes];
    if (orders->asked != n->process || strstr(line, "Manual failover timed out") != NULL)
        orders->failover = NOT_ASKED;
    if (orders->failover == ASKED && strstr(line, "manual failover can start") != NULL)
        orders->failover = CAUGHT_UP;
    if (strstr(line, "election won") == NULL)
        return;
    if (orders->failover == CAUGHT_UP) {
        note("%s has taken over at the tool's request", n->name);
        list_history_handover(n);
    } else {
        election_note(n);
    }
    orders->failover = NOT_ASKED;
}

void roles_note_conf(struct server *n, const char *text)
{
    char id[sizeof(n->id)], primary_id[sizeof(n->id)], slots[2] = "";
    const char *line = strstr(text, " myself,");
    if (line == NULL)
        return;
    while (line > text && line[-1] != '\n')
        line--;
    sscanf(line, "%40s %*s %*s %40s %*s %*s %*s %*s%*[ ]%1[0-9]", id, primary_id, slots);
    if (strcmp(id, n->id) != 0) {
        strcpy(n->id, id);
        votes_forget(n);
    }
    bool has_slots = slots[0] != '\0', is_replica = strcmp(primary_id, "-") != 0;
    if (all_orders[n - nodes].detaches && !has_slots && !is_replica) {
        all_orders[n - nodes].detaches = false;
        n->shard = n;
        n->has_moved = true;
        /* A replica that was pruned while it was down still follows the node. */
        each_node (other)
            all_orders[other - nodes].follows[n - nodes] |= primaries[other - nodes] == n;
    }
    primaries[n - nodes] = node_with_id(primary_id);
    node_role_note(n, has_slots);
    if (node_with_id(primary_id) != NULL)
        roles_note_primary(n, node_with_id(primary_id));
}
