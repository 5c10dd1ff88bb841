#include "cluster_eligibility.h"
#include "sync.h"
#include "text.h"

#define UNSAVED "cluster-config-file cannot be written"

/* ---- the copy ---- */

/* The age of the data excludes the time that it takes to detect a failure. */
static bool data_is_old(const struct cluster *c)
{
    const struct cluster_config *config = &c->config;
    uint64_t timeout_us = cluster_timeout_us(c);
    uint64_t contact_us = c->replication.contact_us;
    uint64_t age_us = c->now_us > contact_us ? c->now_us - contact_us : 0;
    uint64_t most_us =
        config->repl_ping_period_s * SECOND + timeout_us * config->replica_validity_factor;
    return age_us > timeout_us && age_us - timeout_us > most_us;
}

enum lead_verdict lead_verdict(const struct cluster *c, enum lead_way way)
{
    bool primary = node_is_primary(c->self), automatic = way == LEAD_BY_ELECTION && !primary;
    if (automatic && c->config.replica_no_failover)
        return LEAD_FORBIDDEN;
    /* Its final snapshot would not prove the data of a primary, which may be the only member. */
    if (automatic && c->replication.shuts_down)
        return LEAD_SHUTS_DOWN;
    if (way == LEAD_BY_ELECTION && sync_defers(c))
        return LEAD_DEFERS;
    if (primary && c->env.yields && c->env.yields(c->env.ctx))
        return LEAD_EMPTY;
    /* A member has every answered write, however long it has been disconnected. */
    if (cluster_sync_on(c))
        return sync_self_is_member(c) ? LEAD_ALLOWED : LEAD_OUTSIDER;
    if (primary || way == LEAD_BY_TAKEOVER)
        return LEAD_ALLOWED;
    /* The operator has accepted the loss, perhaps long after the failure or after a restart. */
    bool any_age = automatic
                       ? node_is_survivor(c, c->self) || c->config.replica_validity_factor == 0
                       : way == LEAD_BY_FORCE;
    if (!c->replication.synced && !(any_age && c->replication.restored))
        return LEAD_NEVER_SYNCED;
    return automatic && !any_age && data_is_old(c) ? LEAD_TOO_OLD : LEAD_ALLOWED;
}

const char *lead_verdict_text(enum lead_verdict verdict)
{
    static const char *const texts[] = {
        [LEAD_FORBIDDEN] = "replica-no-failover is set",
        [LEAD_SHUTS_DOWN] = "this replica is shutting down",
        [LEAD_DEFERS] =
            "this node's files may be outdated, so it waits for the other in-sync members",
        [LEAD_OUTSIDER] = "this node is not in the in-sync set, so it may lack acknowledged writes",
        [LEAD_EMPTY] = "this primary has restarted without its data, and waits for a replica",
        [LEAD_NEVER_SYNCED] = "this replica has never completed a synchronization with its primary",
        [LEAD_TOO_OLD] = "this replica was disconnected from its primary for longer than "
                         "cluster-replica-validity-factor allows",
    };
    return texts[verdict];
}

/* ---- the report ---- */

static bool is_unsaved(const struct cluster *c)
{
    return c->persist_retry_us != 0;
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

static const char *candidate_obstacle(const struct cluster *c)
{
    bool one_way = false;
    for (uint32_t i = 0; i < c->node_count; i++)
        one_way |= node_votes(c, c->nodes[i]) && is_one_way(c->nodes[i]);
    if (one_way && !cluster_is_quorum(c, can_be_asked, NULL))
        return "this node cannot connect to the bus ports of enough voters";
    return is_unsaved(c) ? UNSAVED : NULL;
}

static void lead_report(const struct cluster *c, struct readiness *r)
{
    enum lead_verdict verdict = lead_verdict(c, LEAD_BY_ELECTION);
    bool absent = c->self->primary && election_bars_absent(c, c->self) && !cluster_sync_on(c);
    r->lead_obstacle = lead_verdict_text(verdict);
    if (!r->lead_obstacle && c->self->primary)
        r->lead_obstacle = absent ? "this replica has missed a slot migration of its shard"
                                  : candidate_obstacle(c);
    if (verdict == LEAD_EMPTY)
        r->lead_override = "CONFIG SET empty-primary-restart serve";
    else if (lead_verdict(c, LEAD_BY_TAKEOVER) != LEAD_ALLOWED)
        r->lead_override = "CLUSTER SYNC ACCEPT-LOSS";
    else if (lead_verdict(c, LEAD_BY_FORCE) != LEAD_ALLOWED || absent)
        r->lead_override = "CLUSTER FAILOVER TAKEOVER";
    else if (verdict == LEAD_FORBIDDEN || verdict == LEAD_NEVER_SYNCED || verdict == LEAD_TOO_OLD)
        r->lead_override = "CLUSTER FAILOVER FORCE";
}

/* A successor applies its own min-sync-replicas, unless it has only inherited the mode. */
static void write_report(const struct cluster *c, struct readiness *r)
{
    const struct sync_record *record = sync_own_record(c);
    uint32_t in_sync = c->config.sync_replication ? c->config.min_sync_replicas
                       : record                   ? record->minimum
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
