#include "lead_verdict.h"
#include "sync.h"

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
    if (automatic && c->config.replica_no_failover && !sync_compare_must_lead(c))
        return LEAD_FORBIDDEN;
    /* Its final snapshot would not prove the data of a primary, which may be the only member. */
    if (automatic && c->replication.shuts_down)
        return LEAD_SHUTS_DOWN;
    if (automatic && c->replication.disk_fails)
        return LEAD_DISK_FAILS;
    if (way == LEAD_BY_ELECTION && sync_defers(c))
        return LEAD_DEFERS;
    /* A member has every answered write, however long it has been disconnected. */
    if (cluster_sync_on(c))
        return sync_self_is_member(c) ? LEAD_ALLOWED : LEAD_OUTSIDER;
    return lead_verdict_by_data(c, way);
}

enum lead_verdict lead_verdict_by_data(const struct cluster *c, enum lead_way way)
{
    bool primary = node_is_primary(c->self), automatic = way == LEAD_BY_ELECTION && !primary;
    if (primary && c->env.yields && c->env.yields(c->env.ctx))
        return LEAD_EMPTY;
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
        [LEAD_DISK_FAILS] = "the disk of this replica's AOF is full or stalled",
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
