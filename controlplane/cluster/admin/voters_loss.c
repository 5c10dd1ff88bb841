#include "voters_loss.h"
#include <inttypes.h>
#include <stdio.h>
#include "cluster_admin.h"
#include "lead_verdict.h"
#include "numbers.h"
#include "sync.h"
#include "voters_change.h"

#define COMMAND_US (9500 * MS)
#define SUSPECTS_US (500 * MS) /* for suspected nodes to answer */
#define LINKED_US (5 * SECOND) /* for those that accept connections, as a silent primary does */
#define RESEND_US (100 * MS)

#define HAS_QUORUM                                                                         \
    "A majority of the voters is reachable or not yet suspected. Use CLUSTER VOTERS SET, " \
    "or try again after cluster-node-timeout"

/* ---- a survivor ---- */

static bool yields(const struct cluster *c)
{
    return c->env.yields && c->env.yields(c->env.ctx);
}

static enum voters_copy own_copy(const struct cluster *c)
{
    bool primary = node_is_primary(c->self);
    if (c->voters.appointed)
        return COPY_SERVES;
    if (yields(c))
        return COPY_SILENT;
    if (c->env.loading && c->env.loading(c->env.ctx))
        return COPY_SERVES; /* it has files; outsider_resumes() applies once they are loaded */
    if (lead_verdict(c, LEAD_BY_FORCE) == LEAD_ALLOWED)
        return primary || !c->config.replica_no_failover ? COPY_SERVES : COPY_HELD;
    return c->env.key_count(c->env.ctx) > 0 && !c->replication.loading ? COPY_HELD : COPY_EMPTY;
}

static void number_send(struct cluster *c, const struct cluster_node *to, enum cluster_message type,
                        uint64_t number)
{
    char text[21];
    snprintf(text, sizeof(text), "%" PRIu64, number);
    cluster_message_send(c, to, type, slice_str(text));
}

void voters_probe_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    uint64_t stamp;
    if (!parse_u64(m->module.payload, &stamp))
        return;
    if (cluster_voters_forced(c) && stamp == cluster_voters(c)->stamp && own_copy(c) != COPY_SERVES)
        c->voters.appointed = true;
    number_send(c, sender, VOTERS_COPY, own_copy(c));
}

/* Returns false if this node cannot lead yet. */
static bool appointment_take(struct cluster *c)
{
    const struct sync_record *record = sync_own_record(c);
    if (record && record->term.number > cluster_forced_floor(c))
        return true; /* the shard has resumed meanwhile */
    if (record && !sync_self_is_member(c))
        return !sync_accept_loss(c);
    if (!node_is_primary(c->self)) {
        cluster_alarm(c, "CLUSTER VOTERS ACCEPT-LOSS: this replica takes over its shard with the "
                         "data that it has");
        c->current_epoch = cluster_epoch_max(c) + 1;
        cluster_self_promote(c, c->current_epoch);
    }
    return !yields(c);
}

static bool is_alone_in_shard(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && node_in_shard(n, c->self->shard_id) &&
            (node_is_listed(c, n) || !node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL)))
            return false;
    }
    return true;
}

/* A survivor may find only after the command that it is outside the in-sync set: when it has loaded
 * its files, or learns a newer record of its shard. Returns true once the shard needs no help. */
static bool outsider_resumes(struct cluster *c)
{
    const struct sync_record *record = sync_own_record(c);
    if (!record || record->term.number > cluster_forced_floor(c))
        return true;
    return !sync_self_is_member(c) && is_alone_in_shard(c) && c->env.key_count(c->env.ctx) > 0 &&
           !sync_accept_loss(c);
}

static void survivor_advance(struct cluster *c)
{
    struct voters *v = &c->voters;
    if (v->appointed ? appointment_take(c) : v->survivor && outsider_resumes(c))
        v->appointed = v->survivor = false;
}

/* ---- the node that has received the command ---- */

void voters_copy_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    uint64_t copy;
    if (c->voters.loss.until_us != 0 && parse_u64(m->module.payload, &copy) && copy <= COPY_SERVES)
        sender->voters.copy = (enum voters_copy)copy;
}

static bool is_unsuspected(const struct cluster *c, const struct cluster_node *n)
{
    return n != c->self && !node_has(n, BUS_NODE_HANDSHAKE) && n->voters.able &&
           node_is_reachable(c, n, NULL) && node_has_answered(n);
}

/* A silent primary would not take part in a quorum, unless its appointment ends the silence. */
static bool is_survivor(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->voters.copy > COPY_SILENT || n->voters.appointed;
}

/* Appoints a node in the shard of `head` if it needs one. Returns why it stays down, or NULL. */
static const char *shard_appoint(struct cluster *c, struct cluster_node *head)
{
    struct cluster_node *best = head;
    uint32_t copies = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (n != head && n->primary != head &&
            !(head->shard_id[0] && node_in_shard(n, head->shard_id)))
            continue;
        copies += n->voters.copy == COPY_HELD;
        /* Among nodes without data, the primary keeps its role. */
        if (n->voters.copy > best->voters.copy &&
            (n->voters.copy >= COPY_HELD || best->voters.copy == COPY_UNKNOWN))
            best = n;
    }
    if (best->voters.copy == COPY_UNKNOWN)
        return "none of its nodes is reachable";
    if (best->voters.copy == COPY_HELD && copies > 1)
        return "several nodes have data that may differ. Run CLUSTER SYNC ACCEPT-LOSS on the best, "
               "or without synchronous replication CLUSTER FAILOVER TAKEOVER";
    best->voters.appointed = best->voters.copy != COPY_SERVES;
    return NULL;
}

static bool heads_shard(const struct cluster_node *n)
{
    return node_has_slots(n) || n->voters.copy == COPY_SILENT;
}

static bool is_appointed_empty(const struct cluster_node *n)
{
    return n->voters.appointed && n->voters.copy <= COPY_EMPTY;
}

/* If the survivors are too many, it prefers this node and the appointed ones, then the voters, then
 * the primaries with slots. */
static void survivors_list(const struct cluster *c, struct sync_witnesses *list)
{
    for (unsigned rank = 0; rank < 4; rank++) {
        for (uint32_t i = 0; i < c->node_count && list->count < VOTERS_MAX; i++) {
            const struct cluster_node *n = c->nodes[i];
            unsigned own = n == c->self || n->voters.appointed ? 0
                           : node_votes(c, n)                  ? 1
                           : node_has_slots(n)                 ? 2
                                                               : 3;
            if (own == rank && is_survivor(c, n, NULL))
                memcpy(list->ids[list->count++], n->id, sizeof(n->id));
        }
    }
}

/* Ends the command. Returns it, for the reply. */
static struct cluster_admin command_end(struct cluster *c)
{
    const struct cluster_admin admin = {.id = c->voters.loss.id};
    c->voters.loss = (struct voters_loss){0};
    return admin;
}

#define REFUSE(...)                                        \
    do {                                                   \
        const struct cluster_admin ended = command_end(c); \
        cluster_admin_error(c, &ended, __VA_ARGS__);       \
        return;                                            \
    } while (0)

/* Returns true if an earlier command has left a shard with its lost primary. */
static bool is_unfinished(const struct cluster *c)
{
    for (uint32_t i = 0; cluster_voters_forced(c) && i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_has_slots(n) && !node_is_listed(c, n) && node_has(n, BUS_NODE_FAIL))
            return true;
    }
    return false;
}

static void loss_decide(struct cluster *c)
{
    struct voters_loss *loss = &c->voters.loss;
    c->self->voters.copy = own_copy(c);
    if (!cluster_voters_explicit(c) ||
        (cluster_is_quorum(c, is_survivor, NULL) && !is_unfinished(c)))
        REFUSE(HAS_QUORUM);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (heads_shard(c->nodes[i]) && shard_appoint(c, c->nodes[i]))
            loss->shards_down++;
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (is_appointed_empty(c->nodes[i]) && !loss->allows_empty)
            REFUSE("Node %s has no data. Its shard would resume empty, and the lost nodes would "
                   "discard their copy when they return. Nothing has changed. Bring a lost node "
                   "back, or run CLUSTER VOTERS ACCEPT-LOSS EMPTY",
                   c->nodes[i]->id);
        loss->shards_empty += is_appointed_empty(c->nodes[i]);
    }
    for (uint32_t i = 0; i < c->node_count; i++) {
        const char *cause = heads_shard(c->nodes[i]) ? shard_appoint(c, c->nodes[i]) : NULL;
        if (cause)
            cluster_log(c, LOG_LEVEL_WARNING, "The shard of node %s stays down: %s",
                        c->nodes[i]->id, cause);
    }
    struct sync_witnesses survivors = {0};
    survivors_list(c, &survivors);
    if (!voters_force(c, &survivors))
        REFUSE("The set of voters cannot change any more: its ballots are used up");
    c->voters.appointed |= c->self->voters.appointed;
    loss->stamp = cluster_voters(c)->stamp;
    loss->send_us = 0;
}

/* An answer whose header shows an older record is itself answered with the forced one. */
static bool is_unconfirmed(const struct cluster *c, const struct cluster_node *n)
{
    return n != c->self && is_survivor(c, n, NULL) &&
           (n->voters.shown_stamp < c->voters.loss.stamp ||
            (n->voters.appointed && n->voters.copy != COPY_SERVES));
}

static void reply_send(struct cluster *c)
{
    struct voters_loss *loss = &c->voters.loss;
    char empty[96] = "", down[64] = "";
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (!is_unconfirmed(c, c->nodes[i]))
            continue;
        cluster_log(c, LOG_LEVEL_WARNING, "Node %s has not confirmed CLUSTER VOTERS ACCEPT-LOSS",
                    c->nodes[i]->id);
        loss->shards_down += c->nodes[i]->voters.appointed;
    }
    if (loss->shards_empty > 0)
        snprintf(empty, sizeof(empty),
                 " Shards that resume empty: %u. The lost nodes will discard their data.",
                 loss->shards_empty);
    if (loss->shards_down > 0)
        snprintf(down, sizeof(down), " Shards that stay down: %u. See the log.", loss->shards_down);
    const struct cluster_admin admin = command_end(c);
    admin_reply_settled(c, &admin,
                        "+OK The reachable nodes continue alone. Writes that only the lost nodes "
                        "have are lost. If those nodes still run, or restart out of reach, both "
                        "sides accept writes, and those of one side will be discarded.%s%s\r\n",
                        empty, down);
}

/* Sends the probes that are due. Returns a node whose answer is still needed, or NULL. */
static const struct cluster_node *probes_send(struct cluster *c)
{
    struct voters_loss *loss = &c->voters.loss;
    const struct cluster_node *awaited = NULL;
    bool due = c->now_us >= loss->send_us, forced = loss->stamp != 0;
    /* The time for which this node itself has stalled does not count against the others. */
    if (loss->send_us != 0 && c->now_us > loss->send_us + CLUSTER_TICK_LONGEST_US)
        loss->since_us += c->now_us - loss->send_us;
    if (due)
        loss->send_us = c->now_us + RESEND_US;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (forced ? !is_unconfirmed(c, n) : n == c->self || n->voters.copy != COPY_UNKNOWN)
            continue;
        if (due)
            number_send(c, n, VOTERS_PROBE, n->voters.appointed ? loss->stamp : 0);
        bool linked = cluster_link_to(n) != NULL;
        if (forced || is_unsuspected(c, n) ||
            c->now_us < loss->since_us + (linked ? LINKED_US : SUSPECTS_US))
            awaited = n;
    }
    return awaited;
}

static void command_advance(struct cluster *c)
{
    const struct voters_loss *loss = &c->voters.loss;
    bool late = c->now_us >= loss->until_us;
    const struct cluster_node *awaited = probes_send(c);
    if (loss->stamp == 0 && awaited && late)
        REFUSE("Node %s has not answered, but may still be running. Nothing has changed. Try again",
               awaited->id);
    if (loss->stamp == 0 && !awaited)
        loss_decide(c);
    else if (loss->stamp != 0 && (!awaited || late))
        reply_send(c);
}

void voters_loss_advance(struct cluster *c, bool tick)
{
    if (c->voters.loss.until_us != 0)
        command_advance(c);
    if (tick)
        survivor_advance(c);
}

static const char *loss_obstacle(const struct cluster *c)
{
    if (!cluster_voters_explicit(c))
        return "This cluster has no explicit voters. Use CLUSTER FAILOVER TAKEOVER";
    if (c->self->arbiter)
        return "An arbiter has no data. Run the command on a node of the surviving server";
    if (c->voters.loss.until_us != 0)
        return "CLUSTER VOTERS ACCEPT-LOSS is already in progress on this node";
    return cluster_is_quorum(c, node_is_reachable, NULL) && !is_unfinished(c) ? HAS_QUORUM : NULL;
}

void voters_loss_begin(struct cluster *c, const struct cluster_admin *admin, bool empty)
{
    const char *obstacle = loss_obstacle(c);
    if (obstacle) {
        cluster_admin_error(c, admin, "%s", obstacle);
        return;
    }
    for (uint32_t i = 0; i < c->node_count; i++) {
        c->nodes[i]->voters.copy = COPY_UNKNOWN;
        c->nodes[i]->voters.appointed = false;
    }
    c->voters.loss = (struct voters_loss){.until_us = c->now_us + COMMAND_US,
                                          .since_us = c->now_us,
                                          .id = admin->id,
                                          .allows_empty = empty};
}
