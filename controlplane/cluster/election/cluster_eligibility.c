#include "cluster_eligibility.h"
#include "sync.h"
#include "text.h"

#define UNSAVED "cluster-config-file cannot be written"

static bool is_unsaved(const struct cluster *c)
{
    bool hangs = c->persist_in_flight && c->now_us > c->persist_began_us + cluster_timeout_us(c);
    return c->persist_retry_us != 0 || hangs;
}

/* A node that connects to this one is not suspected, even if a firewall blocks the other way. */
static bool is_one_way(const struct cluster_node *n)
{
    return n->inbound && !election_reaches(n) && !node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL);
}

static const char *vote_obstacle(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->primary && is_one_way(c->nodes[i]))
            return "this node cannot connect to the bus port of a replica";
    return is_unsaved(c) ? UNSAVED : NULL;
}

static bool can_be_asked(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n != c->self->primary && !is_one_way(n);
}

static bool is_available(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL);
}

/* The witnesses lag behind the voters while the shard has no primary to replace them. */
static bool lacks_witnesses(const struct cluster *c)
{
    return c->self->primary && node_has(c->self->primary, BUS_NODE_FAIL) &&
           !sync_term_is_obtainable(c) && cluster_is_quorum(c, is_available, NULL);
}

static const char *candidate_obstacle(const struct cluster *c)
{
    if (lacks_witnesses(c))
        return "this node cannot reach a majority of its shard's witnesses";
    bool one_way = false;
    for (uint32_t i = 0; i < c->node_count; i++)
        one_way |= node_votes(c, c->nodes[i]) && is_one_way(c->nodes[i]);
    if (one_way && !cluster_is_quorum(c, can_be_asked, NULL))
        return "this node cannot connect to the bus ports of enough voters";
    return is_unsaved(c) ? UNSAVED : NULL;
}

/* A primary that has returned lifts the ban, and its notice may be lost. A bar therefore counts
 * only during the failure in which it was received. */
static bool has_barred(const struct cluster *c, const struct cluster_node *voter)
{
    return c->election.down_us != 0 && voter->election.barred_us >= c->election.down_us;
}

static bool may_elect(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n != c->self->primary && !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL) &&
           !has_barred(c, n);
}

enum ban { BAN_NONE, BAN_EMPTY, BAN_ABSENT };

/* A replica learns of a ban only from the answers to its vote requests. */
static enum ban ban_find(const struct cluster *c)
{
    enum ban ban = BAN_NONE;
    for (uint32_t i = 0; i < c->node_count && ban != BAN_ABSENT; i++)
        if (has_barred(c, c->nodes[i]))
            ban = c->nodes[i]->election.barred_as_empty ? BAN_EMPTY : BAN_ABSENT;
    if (ban == BAN_NONE || node_is_survivor(c, c->self) || cluster_is_quorum(c, may_elect, NULL))
        return BAN_NONE;
    return ban;
}

static void lead_report(const struct cluster *c, struct readiness *r)
{
    enum lead_verdict verdict = lead_verdict(c, LEAD_BY_ELECTION);
    enum ban ban = c->self->primary && !cluster_sync_on(c) ? ban_find(c) : BAN_NONE;
    bool absent = ban == BAN_ABSENT;
    bool is_outsider = lead_verdict(c, LEAD_BY_TAKEOVER) == LEAD_OUTSIDER;
    r->lead_obstacle = lead_verdict_text(verdict);
    if (!r->lead_obstacle && c->self->primary)
        r->lead_obstacle = absent ? "this replica has missed a slot migration of its shard"
                                  : candidate_obstacle(c);
    if (!r->lead_obstacle && ban == BAN_EMPTY)
        r->lead_obstacle = "the voters prefer another replica, because this one reports no data";
    if (verdict == LEAD_EMPTY)
        r->lead_override = "CONFIG SET empty-primary-restart serve";
    else if (is_outsider && c->self->primary && !cluster_sync_is_strict(c))
        r->lead_override = lead_verdict_by_data(c, LEAD_BY_FORCE) == LEAD_ALLOWED
                               ? "CLUSTER FAILOVER FORCE"
                               : "CLUSTER FAILOVER TAKEOVER";
    else if (is_outsider || (lacks_witnesses(c) && cluster_sync_is_strict(c)))
        r->lead_override = "CLUSTER SYNC ACCEPT-LOSS";
    else if (lead_verdict(c, LEAD_BY_FORCE) != LEAD_ALLOWED || absent || lacks_witnesses(c))
        r->lead_override = "CLUSTER FAILOVER TAKEOVER";
    else if (verdict == LEAD_FORBIDDEN || verdict == LEAD_NEVER_SYNCED || verdict == LEAD_TOO_OLD)
        r->lead_override = "CLUSTER FAILOVER FORCE";
}

/* A successor applies its own min-sync-replicas, unless it has only inherited the mode. */
static void write_report(const struct cluster *c, struct readiness *r)
{
    const struct sync_record *record = sync_own_record(c);
    uint32_t in_sync = c->config.sync_replication == SYNC_MODE_YES ? c->config.min_sync_replicas
                       : record                                    ? record->minimum
                                                                   : 0;
    uint32_t online = c->config.min_replicas_to_write;
    r->write_replicas = in_sync > online ? in_sync : online;
    r->write_obstacle = c->env.write_obstacle ? c->env.write_obstacle(c->env.ctx) : NULL;
    if (!r->write_obstacle && c->self->primary &&
        c->self->primary->replica_count <= r->write_replicas)
        r->write_obstacle =
            in_sync > online ? "its min-sync-replicas exceeds the other replicas of the shard"
                             : "its min-replicas-to-write exceeds the other replicas of the shard";
}

struct readiness cluster_readiness(const struct cluster *c)
{
    struct readiness r = {.vote_obstacle = node_votes(c, c->self) ? vote_obstacle(c) : NULL};
    if (node_has_slots(cluster_shard_of(c->self))) {
        lead_report(c, &r);
        write_report(c, &r);
    }
    return r;
}

void cluster_readiness_print(const struct cluster *c, struct text *text)
{
    const struct readiness r = cluster_readiness(c);
    const char *const fields[][2] = {{"vote_obstacle", r.vote_obstacle},
                                     {"lead_obstacle", r.lead_obstacle},
                                     {"lead_override", r.lead_override},
                                     {"write_obstacle", r.write_obstacle}};
    if (r.vote_obstacle || r.lead_obstacle || (r.write_obstacle && c->self->primary))
        text_try_printf(text, "cluster_failover_blocked:1\r\n");
    for (size_t i = 0; i < count_of(fields); i++)
        if (fields[i][1])
            text_try_printf(text, "cluster_%s:%s\r\n", fields[i][0], fields[i][1]);
    if (r.write_replicas > 0)
        text_try_printf(text, "cluster_write_replicas:%u\r\n", r.write_replicas);
}
