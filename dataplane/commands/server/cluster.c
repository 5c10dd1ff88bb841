/* CLUSTER, ASKING, READONLY, READWRITE. What concerns the keys of a slot is answered here, the rest
 * by the control thread. */
#include <stdlib.h>
#include <string.h>
#include "admin_ask.h"
#include "check.h"
#include "cluster_cmd.h"
#include "families.h"
#include "keyhash.h"
#include "numbers.h"
#include "session.h"
#include "string_value.h"

bool cluster_is_enabled(struct call *c)
{
    if (c->worker->node->cluster != NULL)
        return true;
    reply_error(c->reply, "ERR This instance has cluster support disabled");
    return false;
}

/* Subcommands whose last argument may be left out, and what Redis says to one argument too many. */
bool cluster_arguments_fit(struct call *c)
{
    static const struct {
        const char *name;
        uint32_t argc_max;
    } subs[] = {{"meet", 5}, {"failover", 3}, {"reset", 3}, {"flushslot", 4}};
    for (size_t i = 0; i < count_of(subs); i++) {
        if (c->argc <= subs[i].argc_max || strcmp(c->command->name, subs[i].name) != 0)
            continue;
        reply_errorf(c->reply,
                     "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLUSTER "
                     "HELP.",
                     (int)(c->argv[1].len < 128 ? c->argv[1].len : 128),
                     (const char *)c->argv[1].data);
        return false;
    }
    return true;
}

void cmd_cluster_ask(struct call *c)
{
    if (cluster_is_enabled(c) && cluster_arguments_fit(c))
        admin_ask(c, ADMIN_CLUSTER, c->argv + 1, c->argc - 1);
}

void cmd_cluster_keyslot(struct call *c)
{
    if (cluster_is_enabled(c))
        reply_i64(c->reply, key_slot(c->argv[2]));
}

void cmd_cluster_countkeysinslot(struct call *c)
{
    int64_t slot;
    if (!cluster_is_enabled(c) || !string_parse_i64(c, c->argv[2], &slot))
        return;
    if (slot < 0 || slot >= SLOTS)
        reply_error(c->reply, "ERR Invalid slot");
    else
        reply_i64(c->reply, ks_slot_count(c->ks->shared, (uint16_t)slot));
}

/* Names of keys, replied as they are found: their entries live until the lcore is quiescent. */
struct slot_keys {
    struct reply *reply;
    uint64_t left, count;
};

static void slot_key_reply(void *arg, const struct entry *e)
{
    struct slot_keys *keys = arg;
    if (keys->left == 0)
        return;
    keys->left--;
    keys->count++;
    reply_bulk(keys->reply, entry_key(e));
}

void cmd_cluster_getkeysinslot(struct call *c)
{
    int64_t slot, max;
    if (!cluster_is_enabled(c) || !string_parse_i64(c, c->argv[2], &slot) ||
        !string_parse_i64(c, c->argv[3], &max))
        return;
    if (slot < 0 || slot >= SLOTS || max < 0) {
        reply_error(c->reply, "ERR Invalid slot or number of keys");
        return;
    }
    struct slot_keys keys = {.reply = c->reply, .left = (uint64_t)max};
    struct reply_deferred deferred;
    uint64_t cursor = 0;
    reply_defer_begin(c->reply, &deferred);
    do {
        cursor = ks_scan_slot(c->ks, (uint16_t)slot, cursor, 1, slot_key_reply, &keys);
    } while (cursor != 0 && keys.left > 0);
    reply_defer_end(c->reply, &deferred, '*', keys.count);
}

void cmd_cluster_help(struct call *c)
{
    static const char *const lines[] = {
        "ADDSLOTS <slot> [<slot> ...]",
        "    This node serves these slots; nobody else may.",
        "ADDSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
        "    The same with ranges, both ends included.",
        "BUMPEPOCH",
        "    This node's epoch becomes the cluster's greatest.",
        "COUNT-FAILURE-REPORTS <node-id>",
        "    How many primaries say that the node does not answer.",
        "COUNTKEYSINSLOT <slot>",
        "    How many keys the slot has here.",
        "DELSLOTS <slot> [<slot> ...]",
        "    This node forgets who serves these slots.",
        "DELSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
        "    The same with ranges, both ends included.",
        "FAILOVER [FORCE|TAKEOVER]",
        "    This replica takes its primary's place.",
        "FLUSHSLOT <slot> [ASYNC|SYNC]",
        "    Deletes all keys of the slot.",
        "FLUSHSLOTS",
        "    This node gives all of its slots up.",
        "FORGET <node-id>",
        "    The node is not known here for the next minute.",
        "GETKEYSINSLOT <slot> <count>",
        "    Names of so many keys that the slot has here.",
        "INFO",
        "    The state of the cluster, as seen from here.",
        "KEYSLOT <key>",
        "    The slot to which the key belongs.",
        "LINKS",
        "    The connections of the cluster bus.",
        "MEET <ip> <port> [<bus-port>]",
        "    The two clusters, or nodes, become one.",
        "MYID",
        "    The name of this node.",
        "MYSHARDID",
        "    The name that this node shares with its primary and replicas.",
        "NODES",
        "    All nodes, in the format of nodes.conf.",
        "REPLICAS <node-id>",
        "    The replicas of a primary; SLAVES is the same.",
        "REPLICATE <node-id>",
        "    This node becomes a replica of that one.",
        "RESET [HARD|SOFT]",
        "    This node knows nobody; HARD: with a new name and epoch.",
        "SAVECONFIG",
        "    nodes.conf is written now.",
        "SET-CONFIG-EPOCH <epoch>",
        "    The epoch of a node that is new and alone.",
        "SETSLOT <slot> (IMPORTING <node-id>|MIGRATING <node-id>|STABLE|NODE <node-id>)",
        "    The slot comes from there, goes there, does neither, or is served there.",
        "SHARDS",
        "    Primaries with their replicas, and their slots.",
        "SLOT-STATS SLOTSRANGE <start slot> <end slot>",
        "SLOT-STATS ORDERBY <statistic> [LIMIT <limit>] [ASC|DESC]",
        "    How many keys slots of ours have, and what they have cost.",
        "SLOTS",
        "    Ranges of slots, and who serves them.",
        NULL,
    };
    if (cluster_is_enabled(c))
        command_reply_help(c, lines);
}

void cmd_asking(struct call *c)
{
    if (!cluster_is_enabled(c))
        return;
    c->session->flags |= SESSION_ASKING;
    reply_ok(c->reply);
}

void cmd_readonly(struct call *c)
{
    if (!cluster_is_enabled(c))
        return;
    c->session->flags |= SESSION_READONLY;
    reply_ok(c->reply);
}

void cmd_readwrite(struct call *c)
{
    if (!cluster_is_enabled(c))
        return;
    c->session->flags &= ~(uint32_t)SESSION_READONLY;
    reply_ok(c->reply);
}
