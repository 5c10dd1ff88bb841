#include <string.h>
#include "cluster_admin.h"
#include "cluster_election.h"
#include "cluster_gossip.h"
#include "ip_addr.h"
#include "numbers.h"
#include "slot_handover.h"
#include "sync.h"
#include "site_spread.h"
#include "voters_change.h"

/* Returns the address in the form in which links report it, or an empty text if it is invalid. */
static struct slice address_normalize(struct slice ip, char text[IP_ADDR_TEXT_SIZE])
{
    struct ip_addr address;
    text[0] = '\0';
    if (bus_address_parse(ip, address.b))
        ip_addr_format(&address, text);
    return slice_str(text);
}

void admin_meet(struct cluster *c, const struct cluster_admin *admin)
{
    struct slice ip = admin->argv[1], text = admin->argv[2];
    bool merges = admin->argc > 3 && slice_equal_word(admin->argv[admin->argc - 1], "force");
    int64_t port, cport;
    if (!parse_i64(text, &port)) {
        cluster_admin_error(c, admin, "Invalid base port specified: %.*s",
                            (int)(text.len < 64 ? text.len : 64), (const char *)text.data);
        return;
    }
    cport = port <= 65535 ? port + BUS_PORT_OFFSET : 0;
    if (admin->argc - merges == 4 && !parse_i64(admin->argv[3], &cport)) {
        struct slice bus = admin->argv[3];
        cluster_admin_error(c, admin, "Invalid bus port specified: %.*s",
                            (int)(bus.len < 64 ? bus.len : 64), (const char *)bus.data);
        return;
    }
    enum cluster_meet result = CLUSTER_MEET_BAD;
    char normal[IP_ADDR_TEXT_SIZE];
    if (port > 0 && port <= 65535 && cport > 0 && cport <= 65535)
        result = cluster_meet_start(c, address_normalize(ip, normal), (uint16_t)port,
                                    (uint16_t)cport, true);
    if (merges && result != CLUSTER_MEET_BAD) {
        c->merges_until_us = c->now_us + cluster_handshake_us(c);
        c->pong_want = CLUSTER_WANT_NOW;
    }
    if (result == CLUSTER_MEET_BAD)
        cluster_admin_error(c, admin, "Invalid node address specified: %.*s:%.*s",
                            (int)(ip.len < 128 ? ip.len : 128), (const char *)ip.data,
                            (int)(text.len < 64 ? text.len : 64), (const char *)text.data);
    else if (result == CLUSTER_MEET_FULL)
        cluster_admin_error(c, admin, "Too many known nodes or pending handshakes");
    else
        cluster_admin_ok(c, admin);
}

void admin_forget(struct cluster *c, const struct cluster_admin *admin)
{
    struct slice id = admin->argv[1];
    if (id.len == BUS_NAME_SIZE && !cluster_node_find(c, id.data) &&
        cluster_forgotten_has(c, id.data)) {
        cluster_admin_ok_settled(c, admin); /* another node has passed it on already */
        return;
    }
    struct cluster_node *n = admin_node(c, admin, 1);
    if (!n)
        return;
    if (n == c->self) {
        cluster_admin_error(c, admin, "I tried hard but I can't forget myself...");
        return;
    }
    if (n == c->self->primary) {
        cluster_admin_error(c, admin, "Can't forget my master!");
        return;
    }
    if (voters_need_node(c, n)) {
        cluster_admin_error(c, admin, "Node %s is a voter. Remove it with CLUSTER VOTERS SET first",
                            n->id);
        return;
    }
    if (admin_sync_refuses_forget(c, admin, n))
        return;
    cluster_forgotten_add(c, n->id, FORGOTTEN_S);
    c->broadcast_want = true;
    sync_on_forgotten(c, n);
    cluster_node_remove(c, n);
    cluster_admin_ok_settled(c, admin);
}

/* Makes a replica an empty primary. The caller gives it a shard of its own. */
static void replication_abandon(struct cluster *c)
{
    cluster_node_set_primary(c, c->self);
    cluster_emit(c, CLUSTER_ACTION_REPLICATE_STOP);
    cluster_emit(c, CLUSTER_ACTION_FLUSH);
    c->following_id[0] = 0;
}

/* Returns true if this replica has keys of a shard whose primary may be gone. */
static bool may_hold_last_copy(const struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    if (!primary || !node_has_slots(primary) || c->env.key_count(c->env.ctx) == 0)
        return false;
    bool has_dataset = c->replication.synced || c->replication.restored;
    return node_has(primary, BUS_NODE_PFAIL | BUS_NODE_FAIL) ||
           (has_dataset && !c->replication.link_up);
}

/* Returns true after it has replied with an error. */
static bool last_copy_refuses(struct cluster *c, const struct cluster_admin *admin)
{
    if (!may_hold_last_copy(c))
        return false;
    cluster_admin_error(c, admin,
                        "This replica has lost its primary, so it may hold the last copy of its "
                        "keys. Fail over to it, or delete them with CLUSTER RESET");
    return true;
}

/* CLUSTER REPLICATE NO ONE. Unlike after a reset, the node keeps redirecting clients and voting. */
static void replicate_no_one(struct cluster *c, const struct cluster_admin *admin)
{
    char shard_id[BUS_NAME_SIZE + 1];
    if (!slice_equal_word(admin->argv[1], "no") || !slice_equal_word(admin->argv[2], "one")) {
        cluster_admin_error(c, admin, "wrong number of arguments for 'cluster|replicate' command");
        return;
    }
    if (!node_is_primary(c->self)) {
        if (admin_sync_refuses_drop(c, admin, NULL) || last_copy_refuses(c, admin))
            return;
        replication_abandon(c);
        cluster_id_random(c, shard_id);
        cluster_node_set_shard_id(c, c->self, shard_id);
        c->up->role_changed(c);
        /* Peers ignore a primary's headers whose epoch is below the one it had as a replica. */
        (void)cluster_epoch_bump(c);
        cluster_self_changed(c);
    }
    cluster_admin_ok_settled(c, admin);
}

void admin_replicate(struct cluster *c, const struct cluster_admin *admin)
{
    bool keeps_last_copy = admin->argc == 3 && slice_equal_word(admin->argv[2], "keep-last-copy");
    if (admin->argc == 3 && !keeps_last_copy) {
        replicate_no_one(c, admin);
        return;
    }
    struct cluster_node *n = admin_node(c, admin, 1);
    if (!n)
        return;
    if (n == c->self) {
        cluster_admin_error(c, admin, "Can't replicate myself");
        return;
    }
    if (!node_is_primary(n)) {
        cluster_admin_error(c, admin, "I can only replicate a master, not a replica.");
        return;
    }
    if (n->arbiter || c->self->arbiter) {
        cluster_admin_error(c, admin, "An arbiter cannot be a replica or have one");
        return;
    }
    if (node_is_primary(c->self) && (c->self->slot_count > 0 || c->env.key_count(c->env.ctx) > 0)) {
        cluster_admin_error(c, admin,
                            "To set a master the node must be empty and without assigned slots.");
        return;
    }
    if (admin_sync_refuses_drop(c, admin, n))
        return;
    if (keeps_last_copy && c->self->primary != n && last_copy_refuses(c, admin))
        return;
    if (c->self->primary != n || c->replication.stuck) {
        c->follow_by_command = true;
        c->following_id[0] = 0; /* the order goes out, also when it is the same primary */
        if (!node_in_shard(n, c->self->shard_id))
            sync_on_move(c);
        handover_shard_leave(c, n);
        cluster_self_follow(c, n);
    }
    cluster_admin_ok_settled(c, admin);
}

/* Everything of the cluster goes; with hard the identity too. */
static void reset(struct cluster *c, bool hard)
{
    struct cluster_node *self = c->self;
    char id[BUS_NAME_SIZE + 1];
    if (!node_is_primary(self))
        replication_abandon(c);
    election_reset(c);
    sync_reset(c, hard);
    voters_reset(c);
    site_reset(c);
    handover_clear(c);
    cluster_slots_close_moves(c, NULL);
    for (unsigned slot = 0; slot < SLOTS; slot++)
        cluster_slot_set(c, slot, NULL);
    for (uint32_t i = c->node_count; i > 0; i--)
        if (c->nodes[i - 1] != self)
            cluster_node_remove(c, c->nodes[i - 1]);
    c->forgotten_count = 0; /* the next cluster must not be told to forget these nodes */
    c->own_ip = OWN_IP_UNHEARD;
    cluster_id_random(c, id);
    cluster_node_set_shard_id(c, self, id);
    cluster_self_changed(c);
    if (!hard)
        return;
    c->current_epoch = c->last_vote_epoch = 0;
    election_votes_forget(c);
    self->config_epoch = 0;
    cluster_id_random(c, id);
    cluster_log(c, LOG_LEVEL_NOTICE, "Node hard reset, now I'm %s", id);
    cluster_node_rename(c, self, id);
    c->identity_generation = c->generation;
    c->identity_durable = false;
    /* The new ID is used before its view has settled, and must not show the old one's claims. */
    c->shown.config_epoch = c->settling_version = 0;
    memset(c->shown.slots, 0, sizeof(c->shown.slots));
}

static bool is_running(const struct cluster *c, const struct cluster_node *n, const void *except)
{
    return n != except && node_is_reachable(c, n, NULL) && n->died_us == 0;
}

/* Returns true if another node of a shard runs, and would lose its quorum without this voter. */
static bool quorum_needs_self(const struct cluster *c)
{
    bool others_serve = false;
    for (uint32_t i = 0; i < c->node_count; i++)
        others_serve |=
            node_has_slots(cluster_shard_of(c->nodes[i])) && is_running(c, c->nodes[i], c->self);
    return others_serve && node_is_listed(c, c->self) && cluster_is_quorum(c, is_running, NULL) &&
           !cluster_is_quorum(c, is_running, c->self);
}

void admin_reset(struct cluster *c, const struct cluster_admin *admin)
{
    bool hard = false;
    if (admin->argc == 2) {
        hard = slice_equal_word(admin->argv[1], "hard");
        if (!hard && !slice_equal_word(admin->argv[1], "soft")) {
            admin_syntax_error(c, admin);
            return;
        }
    }
    if (node_is_primary(c->self) && c->env.key_count(c->env.ctx) != 0) {
        cluster_admin_error(c, admin,
                            "CLUSTER RESET can't be called with master nodes containing keys");
        return;
    }
    if (admin_sync_refuses_drop(c, admin, NULL))
        return;
    if (quorum_needs_self(c)) {
        cluster_admin_error(c, admin,
                            "This node is a voter, and the cluster would stop without it. Start "
                            "the other voters, or remove it with CLUSTER VOTERS SET first");
        return;
    }
    if (!hard && node_is_listed(c, c->self)) {
        cluster_admin_error(c, admin,
                            "This node is a voter. Remove it with CLUSTER VOTERS SET first");
        return;
    }
    /* A node with an old set may still count this ID, which must not forget the newer set. */
    reset(c, hard || cluster_voters_explicit(c));
    cluster_admin_ok_settled(c, admin);
}

void admin_bumpepoch(struct cluster *c, const struct cluster_admin *admin)
{
    bool bumped = cluster_epoch_bump(c);
    admin_reply_settled(c, admin, "+%s %llu\r\n", bumped ? "BUMPED" : "STILL",
                        (unsigned long long)c->self->config_epoch);
}

void admin_set_config_epoch(struct cluster *c, const struct cluster_admin *admin)
{
    int64_t epoch;
    if (!parse_i64(admin->argv[1], &epoch)) {
        cluster_admin_error(c, admin, "value is not an integer or out of range");
        return;
    }
    if (epoch < 0) {
        cluster_admin_error(c, admin, "Invalid config epoch specified: %lld", (long long)epoch);
        return;
    }
    if (c->node_count > 1) {
        cluster_admin_error(c, admin,
                            "The user can assign a config epoch only when the node does "
                            "not know any other node.");
        return;
    }
    if (c->self->config_epoch != 0) {
        cluster_admin_error(c, admin, "Node config epoch is already non-zero");
        return;
    }
    c->self->config_epoch = (uint64_t)epoch;
    if (c->current_epoch < (uint64_t)epoch)
        c->current_epoch = (uint64_t)epoch;
    cluster_log(c, LOG_LEVEL_WARNING, "configEpoch set to %lld via CLUSTER SET-CONFIG-EPOCH",
                (long long)epoch);
    cluster_self_changed(c);
    cluster_admin_ok_settled(c, admin);
}
