/* A member that has restarted from its AOF compares replication offsets with the other members
 * before it seeks a term. This detects a disk snapshot that is too young for the progress in the
 * record (sync_restart.c). The members of a record have prefixes of one history, so their offsets
 * are comparable. The result only chooses among members, so a wrong offset cannot elect an
 * outsider.
 *
 * After CLUSTER VOTERS ACCEPT-LOSS, every member compares. The lost nodes may have removed the
 * survivors one after the other without their knowledge, so the surviving record no longer proves
 * that its members have the same acknowledged writes.
 *
 * The query is a SPREAD with a reserved sequence number. */
#include "sync_private.h"

/* Returns true if the voters are forced, and this node's shard has not resumed since. */
static bool follows_loss(const struct cluster *c)
{
    const struct sync_record *record = cluster_voters_forced(c) ? sync_own_record(c) : NULL;
    return record && record->term.number <= cluster_forced_floor(c);
}

/* A primary cannot acknowledge a write after a graceful shutdown without a new term, which
 * sync_restart_check_term() would detect. */
static bool compares(const struct cluster *c)
{
    const struct sync_restart *r = &c->sync.restart;
    bool restarted =
        r->loaded_progress != 0 && !r->reported && !(r->graceful && node_is_primary(c->self));
    return (restarted || follows_loss(c)) && sync_self_is_member(c) && !sync_accepts_loss(c);
}

/* After a crash the log restarts at 0, and a primary's own writes belong to a new history. */
static uint64_t own_offset(const struct cluster *c)
{
    const struct sync_restart *r = &c->sync.restart;
    bool as_loaded = r->loaded_progress != 0 && !r->reported && !c->replication.synced;
    return as_loaded ? r->loaded_offset : sync_log_end(c);
}

/* Iterates over the other members while this node compares offsets. Returns NULL at the end. */
static struct cluster_node *member_next(const struct cluster *c, uint32_t *i)
{
    const struct sync_record *record = compares(c) ? sync_own_record(c) : NULL;
    while (record && *i < record->member_count) {
        struct cluster_node *n = cluster_node_find(c, record->members[(*i)++].id);
        if (n && n != c->self)
            return n;
    }
    return NULL;
}

/* A survivor has answered the command, even if this node still flags it as failed. */
static bool is_reachable(const struct cluster *c, const struct cluster_node *n)
{
    return (sync_node_works(n) || (follows_loss(c) && node_is_listed(c, n))) && !n->sync.unable &&
           (n->sync.compared_us == 0 || c->now_us - n->sync.compared_us < cluster_timeout_us(c));
}

void sync_compare_reset(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct sync_peer *peer = &c->nodes[i]->sync;
        peer->compared_us = peer->offset = 0;
        peer->has_offset = false;
    }
}

void sync_compare_advance(struct cluster *c)
{
    struct sync_restart *r = &c->sync.restart;
    struct cluster_node *n;
    if (c->now_us < r->query_us)
        return;
    for (uint32_t i = 0; (n = member_next(c, &i));) {
        struct sync_message m = sync_message_of(c, SYNC_SPREAD);
        m.record = *sync_own_record(c);
        m.sequence = SYNC_OFFSET_QUERY;
        sync_send(c, n, &m, 0);
        if (n->sync.compared_us == 0)
            n->sync.compared_us = c->now_us;
        r->query_us = c->now_us + SYNC_RESEND_US;
    }
}

void sync_compare_answer(const struct cluster *c, struct sync_message *answer)
{
    answer->flags =
        c->sync.restart.started || c->sync.incarnation != 0 ? SYNC_OFFSET : SYNC_LOADING;
    if (sync_same_id(answer->shard, c->self->shard_id) && sync_self_is_member(c))
        answer->version = own_offset(c);
}

void sync_compare_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    sender->sync.compared_us = c->now_us;
    sender->sync.has_offset = !(m->flags & SYNC_LOADING);
    sender->sync.offset = m->flags & SYNC_OFFSET ? m->version : sender->offset;
}

/* A replica is elected only if its primary has failed or yields, or by the operator. */
bool sync_compare_waits(const struct cluster *c)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = member_next(c, &i));)
        if (!n->sync.has_offset && n != c->self->primary && is_reachable(c, n))
            return true;
    return false;
}

static bool leads_by_itself(const struct cluster *c, const struct cluster_node *n)
{
    return node_is_primary(n) ||
           !(n == c->self ? c->config.replica_no_failover : node_has(n, BUS_NODE_NOFAILOVER));
}

bool sync_compare_must_lead(const struct cluster *c)
{
    const struct cluster_node *n;
    bool ahead = false;
    for (uint32_t i = 0; follows_loss(c) && (n = member_next(c, &i));) {
        if (!is_reachable(c, n) || !leads_by_itself(c, n))
            continue;
        if (!n->sync.has_offset || n->sync.offset >= own_offset(c))
            return false;
        ahead = true;
    }
    return ahead;
}

/* A member that does not take over by itself stops the shard, so it counts only as evidence of a
 * loss. A replica may merely lack unacknowledged writes, and an offset of 0 is unknown. */
bool sync_compare_is_behind(const struct cluster *c)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = member_next(c, &i));) {
        uint64_t ours = own_offset(c);
        bool takes_over =
            node_has_slots(cluster_shard_of(n)) &&
            (leads_by_itself(c, n) || (follows_loss(c) && leads_by_itself(c, c->self)));
        if (n->sync.offset > ours && is_reachable(c, n) &&
            (takes_over || (node_has_slots(c->self) && ours != 0)))
            return true;
    }
    return false;
}
