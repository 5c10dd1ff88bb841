/* CLUSTER, ASKING, READONLY, READWRITE. What concerns the keys of a slot is answered here, the rest
 * by the control thread. */
#include <stdlib.h>
#include <string.h>
#include "admin_ask.h"
#include "check.h"
#include "cluster_cmd.h"
#include "cluster_secret.h"
#include "cluster_view.h"
#include "families.h"
#include "feed.h"
#include "hash_slots.h"
#include "import.h"
#include "keyhash.h"
#include "log.h"
#include "networks.h"
#include "numbers.h"
#include "persistence_worker.h"
#include "session.h"
#include "string_value.h"

bool cluster_is_enabled(struct call *c)
{
    if (c->worker->node->cluster != NULL)
        return true;
    reply_error(c->reply, "ERR This instance has cluster support disabled");
    return false;
}

bool cluster_serves_slot(const struct call *c, unsigned slot)
{
    if (!c->worker->node->cluster)
        return true;
    const struct cluster_view *view = cluster_view_get(c->worker->node->cluster);
    unsigned us = view && !view->primary ? view->self_primary : CLUSTER_VIEW_SELF;
    return view && us != CLUSTER_VIEW_NONE && (view->slots[slot] & CLUSTER_VIEW_OWNER) == us;
}

/* Subcommands whose last argument may be left out, and what Redis says to one argument too many. */
bool cluster_arguments_fit(struct call *c)
{
    static const struct {
        const char *name;
        uint32_t argc_max;
    } subs[] = {{"meet", 5}, {"failover", 3}, {"reset", 3}, {"flushslot", 4}};
    if (c->argc == 6 && strcmp(c->command->name, "meet") == 0 &&
        slice_equal_word(c->argv[5], "force"))
        return true;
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

/* Refuses MEET with an address outside the loopback or the network that the bus is confined to,
 * because the handshake would only time out. Returns true if an error was replied. */
static bool meet_refuse(struct call *c)
{
    const struct config *config = c->worker->config;
    char text[IP_ADDR_TEXT_SIZE] = "";
    struct ip_addr peer;
    struct networks all;
    if (strcmp(c->command->name, "meet") != 0 || c->argv[2].len == 0 ||
        c->argv[2].len >= sizeof(text))
        return false;
    memcpy(text, c->argv[2].data, c->argv[2].len);
    if (!ip_addr_parse(text, &peer, NULL))
        return false;
    if (cluster_bus_is_confined(config) && !ip_addr_is_loopback(&peer)) {
        reply_errorf(c->reply, "ERR This node has no cluster secret, so its cluster bus is "
                               "confined to the loopback. " CLUSTER_BUS_REMEDY);
        return true;
    }
    if (config->cluster_bus_network[0] == '\0')
        return false;
    networks_get(config, &all);
    const struct network *network = &all.network[networks_find(&all, &peer)];
    const struct ip_prefix *subnet = network_subnet(network, &peer);
    if (networks_allow(&all, TRAFFIC_BUS, &peer) || !subnet || !ip_prefix_contains(subnet, &peer))
        return false;
    reply_errorf(c->reply,
                 "ERR %s is in network '%s', but the cluster bus is confined to network '%s': use "
                 "the node's address in that network",
                 text, network->name, config->cluster_bus_network);
    return true;
}

void cmd_cluster_ask(struct call *c)
{
    if (!cluster_is_enabled(c) || !cluster_arguments_fit(c) || meet_refuse(c))
        return;
    admin_ask(c, ADMIN_CLUSTER, c->argv + 1, c->argc - 1);
}

void cmd_cluster_keyslot(struct call *c)
{
    if (cluster_is_enabled(c))
        reply_i64(c->reply, key_slot(c->argv[2]));
}

void cmd_cluster_setsecret(struct call *c)
{
    if (cluster_is_enabled(c))
        admin_ask(c, ADMIN_SECRET_STORE, c->argv + 2, 1);
}

void cmd_cluster_sitefeed(struct call *c)
{
    if (cluster_is_enabled(c))
        feed_command(c);
}

void cmd_cluster_syncslots(struct call *c)
{
    if (cluster_is_enabled(c))
        import_command(c);
}

/* The keys of slots that are being imported atomically are hidden. */
static uint32_t visible_keys(const struct call *c, uint16_t slot)
{
    if (slot_moves_hide(&c->worker->node->persistence->moves, slot))
        return 0;
    return ks_hash_slot_count(c->ks->shared, c->database, slot);
}

void cmd_cluster_countkeysinslot(struct call *c)
{
    int64_t slot;
    if (!cluster_is_enabled(c) || !string_parse_i64(c, c->argv[2], &slot))
        return;
    if (slot < 0 || slot >= SLOTS)
        reply_error(c->reply, "ERR Invalid slot");
    else
        reply_i64(c->reply, visible_keys(c, (uint16_t)slot));
}

#define BUCKET_COST 4 /* in elements (work.h) */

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

/* Returns true if the client is about to move the slot without its keys outside database 0, as
 * redis-cli does. The source would delete them when the target claims the slot. */
static bool would_leave_keys(const struct call *c, uint16_t slot)
{
    const struct cluster_view *view = cluster_view_get(c->worker->node->cluster);
    if (c->session->flags & SESSION_KNOWS_DATABASES || !view ||
        !(cluster_view_entry(view, slot) & CLUSTER_VIEW_MIGRATING))
        return false;
    return ks_hash_slot_total(c->ks->shared, slot) > ks_hash_slot_count(c->ks->shared, 0, slot);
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
    if (would_leave_keys(c, (uint16_t)slot)) {
        reply_error(c->reply,
                    "ERR The migrating slot has keys outside database 0, which redis-cli would "
                    "lose. Finish the move with valkey-cli 9 --cluster fix, or send SELECT first");
        return;
    }
    struct ks_hash_slot_scan scan = {c->database, (uint16_t)slot, 0};
    struct ks_database in = c->ks->databases[c->database];
    uint64_t stored = visible_keys(c, scan.hash_slot);
    /* Keys of other hash slots may have to be skipped, however few keys the client wants. */
    if (stored > 0 && in.mask != SLOTS - 1 &&
        call_is_long(c, ks_slot_count(c->ks->shared, ks_slot_in(in, scan.hash_slot))))
        return;
    struct slot_keys keys = {.reply = c->reply, .left = (uint64_t)max};
    struct reply_deferred deferred;
    reply_defer_begin(c->reply, &deferred);
    bool more = stored > 0;
    while (more && keys.left > 0) {
        more = ks_hash_slot_scan(c->ks, &scan, slot_key_reply, &keys);
        more &= call_pace(c, BUCKET_COST);
    }
    reply_defer_end(c->reply, &deferred, '*', keys.count);
}

void cmd_cluster_help(struct call *c)
{
    static const char *const lines[] = {
        "ADDSLOTS <slot> [<slot> ...]",
        "    Assign the slots to this node. They must be unassigned.",
        "ADDSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
        "    Assign ranges of slots to this node. Both ends are inclusive.",
        "BUMPEPOCH",
        "    Make the config epoch of this node the highest in the cluster.",
        "CANCELSLOTMIGRATIONS [FORCE]",
        "    Cancel the atomic slot migrations that this node is the source of. FORCE also gives",
        "    up handovers in doubt, which can lose writes.",
        "COUNT-FAILURE-REPORTS <node-id>",
        "    Return the number of primaries that report the node as failing.",
        "COUNTKEYSINSLOT <slot>",
        "    Return the number of keys that this node stores in the slot.",
        "DELSLOTS <slot> [<slot> ...]",
        "    Mark the slots as unassigned on this node.",
        "DELSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
        "    Mark ranges of slots as unassigned on this node. Both ends are inclusive.",
        "FAILOVER [FORCE|TAKEOVER]",
        "    Start a manual failover that promotes this replica to primary.",
        "FLUSHSLOT <slot> [ASYNC|SYNC]",
        "    Delete all keys in the slot.",
        "FLUSHSLOTS",
        "    Unassign all slots of this node.",
        "FORGET <node-id>",
        "    Remove the node from the node table and ignore gossip about it for one minute.",
        "GETKEYSINSLOT <slot> <count>",
        "    Return up to <count> names of keys that this node stores in the slot.",
        "GETSLOTMIGRATIONS",
        "    Return the running and the recent atomic slot migrations.",
        "INFO",
        "    Return the state of the cluster as this node sees it.",
        "KEYSLOT <key>",
        "    Return the hash slot of <key>.",
        "LINKS",
        "    Return the cluster bus connections of this node.",
        "MEET <ip> <port> [<bus-port>]",
        "    Connect to another node so that both belong to one cluster. A final FORCE",
        "    also merges clusters that serve the same slots.",
        "MIGRATESLOTS SLOTSRANGE <start slot> <end slot> [...] NODE <node-id> [SLOTSRANGE ...]",
        "    Start to move the slots and their keys atomically to another primary.",
        "MYID",
        "    Return the ID of this node.",
        "MYSHARDID",
        "    Return the ID of the shard that this node belongs to.",
        "NODES",
        "    Return all known nodes, in the format of nodes.conf.",
        "REPLICAS <node-id>",
        "    Return the replicas of a primary. SLAVES is an alias.",
        "REPLICATE <node-id>",
        "    Make this node a replica of <node-id>. With KEEP-LAST-COPY after the ID, a replica",
        "    refuses while it has lost its primary.",
        "REPLICATE NO ONE",
        "    Make this replica an empty primary.",
        "RESET [HARD|SOFT]",
        "    Forget all other nodes and slot assignments. HARD also generates a new node ID and",
        "    resets the epochs.",
        "SAVECONFIG",
        "    Write nodes.conf now.",
        "SET-CONFIG-EPOCH <epoch>",
        "    Set the config epoch of a new node that knows no other nodes.",
        "SETSECRET <secret>",
        "    Store the cluster secret of a new node that knows no other nodes.",
        "SETSLOT <slot> (IMPORTING <node-id>|MIGRATING <node-id>|STABLE|NODE <node-id>)",
        "    Mark the slot as importing or migrating, clear that state, or assign the slot to a",
        "    node.",
        "SHARDS",
        "    Return each shard with its slots, its primary and its replicas.",
        "SLOT-STATS SLOTSRANGE <start slot> <end slot>",
        "SLOT-STATS ORDERBY <statistic> [LIMIT <limit>] [ASC|DESC]",
        "    Return the key count of the slots that this shard serves. With",
        "    cluster-slot-stats-enabled, also return their CPU time and network bytes.",
        "SLOTS",
        "    Return the slot ranges and the nodes that serve them.",
        "SYNC (STATUS|ACCEPT-LOSS [<node-id>])",
        "    STATUS returns the state of synchronous replication in this node's shard. ACCEPT-LOSS",
        "    restarts a shard that has lost its in-sync set with this node's data. With an ID,",
        "    this node replaces the lost shard of that node.",
        "SITEFEED <version> <compression>",
        "    Internal: a standby cluster reads keys and their changes with it.",
        "SYNCSLOTS <message> [<argument> ...]",
        "    Internal: the source of an atomic slot migration sends it to the target.",
        "SITE FOLLOW <host> <port> [<host> <port> ...] [REPLACE]",
        "    Make this cluster a standby of another. REPLACE overwrites unrelated keys.",
        "SITE (DEMOTE <host> <port> [GENERATION <n>]|ABORT|PROMOTE FORCE [ACCEPT-LOSS])",
        "    DEMOTE starts a switchover to that standby, and ABORT at the standby cancels it.",
        "    PROMOTE makes a standby active without its source, and may lose writes.",
        "SITE DETACH [ACCEPT-LOSS]",
        "    Make this standby an independent, writable cluster. Its source stays active.",
        "SITE (STATUS|WATCH [<host> <port>])",
        "    Return the site's state. WATCH stops writes if that standby is promoted by force.",
        "SITE CHECK [<action> [<argument> ...]]",
        "    Test whether the action would be accepted, or whether this site could take over.",
        "SITEINFO [ENROL|CHECK|HISTORY]",
        "    Internal: return the site's role to another site.",
        "VOTERS [SET <node-id> [<node-id> ...]|IMPLICIT|ACCEPT-LOSS [EMPTY]]",
        "    Return the nodes that vote. SET lists them, and IMPLICIT returns to the primaries",
        "    with slots. ACCEPT-LOSS continues without a lost majority, and may lose writes.",
        "    EMPTY allows a shard to resume on a node without data.",
        NULL,
    };
    if (cluster_is_enabled(c))
        command_reply_help(c, lines);
}

void cmd_asking(struct call *c)
{
    if (!cluster_is_enabled(c))
        return;
    if (!call_is_of_script(c)) /* it would apply to the caller's next command */
        c->session->flags |= SESSION_ASKING;
    reply_ok(c->reply);
}

void cmd_readonly(struct call *c)
{
    if (!(c->session->flags & SESSION_REDIRECTS) && !cluster_is_enabled(c))
        return;
    c->session->flags |= SESSION_READONLY;
    reply_ok(c->reply);
}

void cmd_readwrite(struct call *c)
{
    if (!(c->session->flags & SESSION_REDIRECTS) && !cluster_is_enabled(c))
        return;
    c->session->flags &= ~(uint32_t)SESSION_READONLY;
    reply_ok(c->reply);
}
