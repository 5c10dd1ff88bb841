/* Passes the cluster's events on to the parts of a failover. */
#include "cluster_election.h"
#include <string.h>
#include "sync.h"

void election_advance(struct cluster *c)
{
    struct election *e = &c->election;
    if (!c->self->primary)
        return;
    manual_catch_up(c);
    if (e->manual == MANUAL_READY && !e->forced) {
        election_abandon(c);
        election_epoch_reserve(c);
        if (election_epoch_is_durable(c) && candidacy_role_is_shown(c) &&
            (c->self->primary->slot_count > 0 || handover_needs_primary(c)))
            campaign_begin(c, true);
    }
    if (e->state == ELECTION_ASKING)
        campaign_advance(c);
    else if (e->manual != MANUAL_READY)
        candidacy_advance(c);
}

/* ---- what the core calls ---- */

void election_init(struct cluster *c)
{
    c->election.reserved_epoch = c->current_epoch;
    election_votes_forget(c);
}

void election_fini(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->request)
        cluster_frame_put(e->request);
    election_votes_forget(c);
    memset(e, 0, sizeof(*e));
}

/* A primary whose disk fails declares itself FAIL, which Redis and Valkey nodes accept too. A
 * manual failover would need the unsynced writes on the replica. Without a successor, FAIL would
 * only take the cluster down. */
static void resign(struct cluster *c)
{
    uint64_t *resigned_us = &c->self->election.resigned_us;
    if (!c->replication.disk_fails)
        *resigned_us = 0;
    if (!c->replication.disk_fails || c->now_us - *resigned_us < RESIGN_REPEAT_US)
        return;
    const struct cluster_node *successor = election_successor(c);
    if (!successor || (cluster_sync_on(c) ? !sync_is_member(c, successor) : successor->offset == 0))
        return;
    if (*resigned_us == 0)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Asking the cluster to replace this primary: the disk of its append-only file "
                    "is full or stalled");
    *resigned_us = c->now_us;
    struct cluster_frame *fail = cluster_build_fail(c, c->self);
    cluster_broadcast(c, fail);
    cluster_frame_put(fail);
}

void election_tick(struct cluster *c)
{
    manual_tick(c);
    election_advance(c);
    migration_tick(c);
    diverged_tick(c);
}

uint64_t election_next_us(const struct cluster *c)
{
    const struct election *e = &c->election;
    uint64_t next_us = manual_next_us(c);
    if (e->state == ELECTION_WAITING && e->start_us > c->now_us && e->start_us < next_us)
        next_us = e->start_us;
    if (e->state == ELECTION_ASKING && e->repeat_us < next_us)
        next_us = e->repeat_us;
    return next_us;
}

void election_on_header(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    const struct election *e = &c->election;
    sender->election.succeeds = m->header.succeeds;
    sender->election.epoch = m->header.current_epoch;
    sender->election.concurrent = m->header.mflags & BUS_MFLAG_CONCURRENT;
    bool shows_failure = m->header.flags & BUS_NODE_MY_PRIMARY_FAIL;
    if (!shows_failure || !m->header.replica_of)
        sender->election.fail_flag_is_stale = shows_failure;
    manual_on_header(c, sender, &m->header);
    if (e->state == ELECTION_WAITING && e->ready_us == 0 && sender->primary == c->self->primary)
        election_advance(c);
}

void election_on_suspected(struct cluster *c, struct cluster_node *node)
{
    if (node == c->self->primary)
        election_advance(c);
}

void election_on_failed(struct cluster *c, struct cluster_node *node)
{
    if (node == c->self->primary)
        election_advance(c);
}

void election_on_linked(struct cluster *c, struct cluster_node *node)
{
    manual_on_linked(c, node);
    sync_on_linked(c, node);
    campaign_on_linked(c, node);
}

void election_on_gone(struct cluster *c, struct cluster_node *node)
{
    manual_on_gone(c, node);
    if (node == c->self->primary) {
        election_abandon(c);
        c->election.down_us = 0;
    }
}

/* The new voters may not know of an election that the old ones have decided in this epoch. */
void election_on_voters(struct cluster *c)
{
    c->election.stuck_until_us = 0;
    if (c->election.state == ELECTION_ASKING)
        campaign_restart(c, 0);
}

void election_on_role(struct cluster *c)
{
    manual_on_role(c);
    sync_on_role(c);
    election_abandon(c);
    c->election.down_us = c->election.stuck_until_us = c->election.probed_us = 0;
    c->election.obstacle = NULL;
}

void election_on_shown(struct cluster *c)
{
    election_advance(c);
}

void election_on_settled(struct cluster *c)
{
    manual_on_settled(c);
}

void election_on_persisted(struct cluster *c, uint64_t ticket, bool ok)
{
    (void)ticket;
    if (ok)
        election_advance(c);
}

void election_on_replication(struct cluster *c)
{
    resign(c);
    if (c->election.manual == MANUAL_CATCHING)
        election_advance(c);
}

void election_reset(struct cluster *c)
{
    struct election *e = &c->election;
    election_on_role(c);
    election_votes_forget(c);
    e->reserved_epoch = e->reserved_ticket = 0;
    e->promised_epoch = e->promised_ticket = 0;
}

void election_validate(const struct cluster *c)
{
    const struct election *e = &c->election;
    bool asking = e->state == ELECTION_ASKING;
    CHECK(!node_is_primary(c->self) || (e->state == ELECTION_IDLE && e->manual == MANUAL_NONE));
    CHECK(c->self->primary || e->state == ELECTION_IDLE);
    CHECK(asking == (e->request != NULL));
    CHECK(!asking || e->epoch <= c->current_epoch);
    CHECK(!asking || bus_load64(e->request->bytes + BUS_AT_CURRENT_EPOCH) == e->epoch);
    CHECK(!e->forced || (asking && e->manual == MANUAL_READY));
    CHECK(!c->paused_shown || e->pause == PAUSE_STOPPED);
    for (unsigned i = 0; i < ELECTION_VOTES_KEPT; i++)
        CHECK(!e->votes[i].frame || e->votes[i].epoch <= c->last_vote_epoch);
}
