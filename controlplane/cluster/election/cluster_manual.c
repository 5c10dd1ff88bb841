/* Manual failover. CLUSTER FAILOVER on a replica sends MFSTART; the primary stops its writes behind
 * a barrier, and only then shows PAUSED and its final offset, in PINGs on the link that MFSTART
 * came on; the replica waits until it has all of it and asks for votes with FORCEACK. FORCE asks at
 * once, TAKEOVER does not ask.
 *
 * The replica gives up after cluster-manual-failover-timeout. The primary then resumes by itself,
 * unless the replica has asked for votes meanwhile: it may have won and not been heard yet, so the
 * primary waits for cluster_pause_longest_us(). One that was failed over resumes its clients when
 * every lcore knows the new owner.
 *
 * Timeouts can differ, but the replica must give up before the primary resumes. A primary therefore
 * pauses for at least PAUSE_SHORTEST_US, and a replica waits longer only if ELECTION_LONG_PAUSE
 * allows it. The replica counts from before MFSTART, so delays are harmless. Valkey can pause for
 * less, so an election also needs a recent PAUSED. */
#include <stdio.h>
#include <string.h>
#include "cluster_election.h"
#include "lead_verdict.h"
#include "numbers.h"
#include "sync.h"

#define PAUSE_SHORTEST_US (5 * SECOND) /* the timeout of Redis and of release 0.3.0 */
#define CONFIRMED_US (4 * SECOND)      /* in a long pause, the wait for the next PAUSED */
#define PAUSED_VALID_US (500 * MS)
#define MFSTART_TRANSIT_US (300 * MS)
#define PAUSE_PING_US (100 * MS)
#define STALL_BACKLOG_US (300 * MS) /* to read the messages that have waited during a stall */

/* ---- the replica ---- */

static void mfstart_send(struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    if (!primary || !cluster_link_to(primary))
        return;
    cluster_send_take(c, cluster_link_to(primary)->id, cluster_build_plain(c, BUS_MFSTART, 0));
}

/* This node's own link may have just been cut, which it would notice only after the timeout. */
static void mfstart_detour(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->manual != MANUAL_STOPPING || e->detour_us == 0 || c->now_us < e->detour_us)
        return;
    const struct cluster_node *primary = c->self->primary;
    e->detour_us = 0;
    if (primary && primary->inbound && node_has_records(primary))
        cluster_send_take(c, primary->inbound->id, cluster_build_plain(c, BUS_MFSTART, 0));
}

/* The election needs its epoch on the disk. Saving that first keeps a slow disk of this node from
 * prolonging the primary's write pause. */
static void pause_request(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->manual != MANUAL_STOPPING || e->manual_asked || e->reserved_ticket > c->ticket_durable)
        return;
    e->manual_asked = true;
    e->detour_us = c->now_us + MFSTART_TRANSIT_US;
    mfstart_send(c);
}

static void manual_extend(struct cluster *c, uint64_t wait_us)
{
    struct election *e = &c->election;
    if (e->manual_end_us < c->now_us + wait_us)
        e->manual_end_us = c->now_us + wait_us;
    if (e->manual_end_us > e->manual_limit_us)
        e->manual_end_us = e->manual_limit_us;
}

static void manual_limit_set(struct cluster *c, uint64_t pause_us)
{
    struct election *e = &c->election;
    uint64_t timeout_us = c->config.manual_timeout_ms * MS;
    e->manual_limit_us = e->manual_begin_us + (timeout_us < pause_us ? timeout_us : pause_us);
}

static void manual_begin(struct cluster *c, enum manual_state state)
{
    c->election.manual = state;
    c->election.manual_asked = c->election.manual_by_force = false;
    c->election.detour_us = 0;
    c->election.manual_begin_us = c->now_us;
    manual_limit_set(c, PAUSE_SHORTEST_US);
    manual_extend(c, PAUSE_SHORTEST_US);
    election_epoch_reserve(c);
}

void manual_force(struct cluster *c)
{
    manual_begin(c, MANUAL_READY);
    election_advance(c);
}

void manual_end(struct cluster *c)
{
    c->election.manual = MANUAL_NONE;
    c->election.manual_offset = 0;
    if (c->election.forced)
        election_abandon(c);
}

static bool failover_mode(const struct cluster_admin *admin, enum lead_way *mode)
{
    *mode = LEAD_BY_FAILOVER;
    if (admin->argc < 2)
        return true;
    if (slice_equal_word(admin->argv[1], "force"))
        *mode = LEAD_BY_FORCE;
    else if (slice_equal_word(admin->argv[1], "takeover"))
        *mode = LEAD_BY_TAKEOVER;
    return *mode != LEAD_BY_FAILOVER;
}

/* Why not; NULL: it can begin. */
static const char *failover_obstacle(const struct cluster *c, enum lead_way mode)
{
    const struct cluster_node *primary = c->self->primary;
    if (node_is_primary(c->self))
        return "You should send CLUSTER FAILOVER to a replica";
    if (!primary)
        return "I'm a replica but my master is unknown to me";
    enum lead_verdict verdict = lead_verdict(c, mode);
    if (verdict == LEAD_OUTSIDER && !cluster_sync_is_strict(c))
        verdict = lead_verdict_by_data(c, mode);
    if (verdict == LEAD_OUTSIDER)
        return "This replica is not in the in-sync set, so it may lack acknowledged writes. If no "
               "member has its data any more, use CLUSTER SYNC ACCEPT-LOSS";
    if (mode == LEAD_BY_FAILOVER && (node_has(primary, BUS_NODE_FAIL) || !cluster_link_to(primary)))
        return "Master is down or failed, please use CLUSTER FAILOVER FORCE";
    if (verdict != LEAD_ALLOWED)
        return "This replica has no data from its master yet, please use CLUSTER FAILOVER TAKEOVER";
    return NULL;
}

static void takeover(struct cluster *c)
{
    cluster_log(c, LOG_LEVEL_WARNING, "Taking over the master (user request).");
    c->current_epoch = cluster_epoch_max(c) + 1;
    cluster_self_promote(c, c->current_epoch);
    sync_on_takeover(c);
}

void election_admin_failover(struct cluster *c, const struct cluster_admin *admin)
{
    enum lead_way mode;
    if (!failover_mode(admin, &mode)) {
        cluster_admin_error(c, admin, "syntax error");
        return;
    }
    const char *obstacle = failover_obstacle(c, mode);
    if (obstacle) {
        cluster_admin_error(c, admin, "%s", obstacle);
        return;
    }
    manual_end(c);
    if (mode == LEAD_BY_TAKEOVER) {
        takeover(c);
        cluster_admin_ok_settled(c, admin);
        return;
    }
    if (mode == LEAD_BY_FORCE) {
        cluster_log(c, LOG_LEVEL_WARNING, "Forced failover user request accepted.");
        manual_begin(c, MANUAL_READY);
        c->election.manual_by_force = true;
        election_advance(c);
    } else {
        cluster_log(c, LOG_LEVEL_WARNING, "Manual failover user request accepted.");
        manual_begin(c, MANUAL_STOPPING);
        pause_request(c);
    }
    cluster_admin_ok(c, admin);
}

/* Returns why this replica does not follow its primary's request, or NULL. */
static const char *succession_obstacle(const struct cluster *c)
{
    if (c->replication.shuts_down)
        return lead_verdict_text(LEAD_SHUTS_DOWN);
    /* The primary may have restarted since it asked, and would pause its writes for nothing. One
     * that is still waiting repeats its request. */
    if (c->stall_end_us != 0 && c->now_us - c->stall_end_us < STALL_BACKLOG_US)
        return "this node has stalled, so the request may be out of date";
    return failover_obstacle(c, LEAD_BY_FAILOVER);
}

void manual_succeed_take(struct cluster *c, struct cluster_node *sender,
                         const struct bus_message *m)
{
    if (sender != c->self->primary || c->election.manual != MANUAL_NONE)
        return;
    const char *obstacle = succession_obstacle(c);
    if (obstacle) {
        cluster_log(c, LOG_LEVEL_WARNING, "Cannot take over before the primary shuts down: %s",
                    obstacle);
        return;
    }
    cluster_log(c, LOG_LEVEL_WARNING, "Starting a manual failover: the primary is shutting down");
    manual_begin(c, MANUAL_STOPPING);
    pause_request(c);
}

void manual_long_pause_take(struct cluster *c, struct cluster_node *sender,
                            const struct bus_message *m)
{
    const struct election *e = &c->election;
    int64_t ms;
    if (sender == c->self->primary && e->manual != MANUAL_NONE && e->manual_asked &&
        parse_i64(m->module.payload, &ms) && ms > 0 && ms <= INT32_MAX)
        manual_limit_set(c, (uint64_t)ms * MS);
}

void manual_on_header(struct cluster *c, const struct cluster_node *sender,
                      const struct bus_header *h)
{
    struct election *e = &c->election;
    if ((e->manual != MANUAL_STOPPING && e->manual != MANUAL_CATCHING) ||
        sender != c->self->primary || !(h->mflags & BUS_MFLAG_PAUSED))
        return;
    if (!e->manual_asked)
        return; /* the pause of an earlier attempt, which can end at any time */
    if (h->type == BUS_AUTH_ACK)
        return; /* its header is old if the vote has waited for the disk */
    if (e->manual == MANUAL_STOPPING)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Received replication offset for paused master manual failover: %llu",
                    (unsigned long long)h->offset);
    e->manual = MANUAL_CATCHING;
    e->manual_offset = h->offset;
    e->manual_paused_us = c->now_us;
    manual_extend(c, CONFIRMED_US);
    election_advance(c);
}

/* A replica may learn only during its election that it has left the in-sync set. */
static void outsider_force(struct cluster *c)
{
    const struct election *e = &c->election;
    if (e->manual != MANUAL_READY || !e->manual_by_force || cluster_sync_is_strict(c) ||
        lead_verdict(c, LEAD_BY_FORCE) != LEAD_OUTSIDER ||
        lead_verdict_by_data(c, LEAD_BY_FORCE) != LEAD_ALLOWED)
        return;
    manual_end(c);
    sync_failover_force(c, c->now_us + c->config.manual_timeout_ms * MS);
}

void manual_catch_up(struct cluster *c)
{
    struct election *e = &c->election;
    outsider_force(c);
    /* Only the record has shown that this replica has all writes of its working primary. */
    bool is_replacement = e->manual == MANUAL_READY && !e->manual_by_force && !e->manual_asked;
    if (is_replacement && !cluster_sync_on(c))
        manual_end(c);
    pause_request(c);
    if (e->manual != MANUAL_CATCHING || !c->replication.synced ||
        c->replication.offset != e->manual_offset ||
        c->now_us - e->manual_paused_us > PAUSED_VALID_US ||
        (cluster_sync_on(c) && !sync_self_is_member(c))) /* the paused primary admits it */
        return;
    e->manual = MANUAL_READY;
    cluster_log(c, LOG_LEVEL_WARNING,
                "All master replication stream processed, manual failover can start.");
}

void manual_on_linked(struct cluster *c, const struct cluster_node *node)
{
    const struct election *e = &c->election;
    if (e->manual == MANUAL_STOPPING && e->manual_asked && node == c->self->primary)
        mfstart_send(c);
}

/* ---- the primary ---- */

static bool may_succeed(const struct cluster *c, const struct cluster_node *n)
{
    return cluster_link_to(n) &&
           !node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL | BUS_NODE_NOFAILOVER) &&
           (!cluster_sync_is_strict(c) || sync_is_member(c, n));
}

static bool has_answered_probe(const struct cluster *c, const struct cluster_node *n)
{
    return n->pong_received_us >= c->election.probed_us;
}

static bool is_better_successor(const struct cluster *c, const struct cluster_node *n,
                                const struct cluster_node *best)
{
    if (node_has_diverged(c, n) != node_has_diverged(c, best))
        return node_has_diverged(c, best);
    if (sync_is_member(c, n) != sync_is_member(c, best))
        return sync_is_member(c, n);
    if (has_answered_probe(c, n) != has_answered_probe(c, best))
        return has_answered_probe(c, n);
    return n->offset > best->offset;
}

const struct cluster_node *election_successor(const struct cluster *c)
{
    const struct cluster_node *n, *best = NULL;
    for (uint32_t i = 0; node_has_slots(c->self) && (n = cluster_replica_next(c, c->self, &i));)
        if (may_succeed(c, n) && (!best || is_better_successor(c, n, best)))
            best = n;
    return best;
}

void election_replicas_probe(struct cluster *c)
{
    struct cluster_node *n;
    c->election.probed_us = c->now_us;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        cluster_ping(c, n, 0);
}

bool election_successor_is_known(const struct cluster *c)
{
    const struct cluster_node *n;
    uint32_t candidates = 0, silent = 0;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));) {
        candidates += may_succeed(c, n);
        silent += may_succeed(c, n) && !has_answered_probe(c, n);
    }
    return candidates <= 1 || silent == 0;
}

/* This node's own link may have just been cut, so the request also uses the link that the successor
 * has opened. */
static void succession_request(struct cluster *c, const struct cluster_node *successor)
{
    cluster_message_send(c, successor, ELECTION_SUCCEED, slice_str(""));
    if (successor->inbound && successor->inbound != cluster_link_to(successor))
        cluster_send_take(c, successor->inbound->id,
                          cluster_build_module(c, ELECTION_SUCCEED, slice_str("")));
}

void election_step_down(struct cluster *c)
{
    const struct cluster_node *successor = election_successor(c);
    if (!successor)
        return;
    memcpy(c->election.asked_successor, successor->id, sizeof(successor->id));
    succession_request(c, successor);
}

void election_step_down_repeat(struct cluster *c)
{
    const char *id = c->election.asked_successor;
    const struct cluster_node *successor = id[0] ? cluster_node_find(c, id) : NULL;
    if (successor && successor->primary == c->self && may_succeed(c, successor))
        succession_request(c, successor);
}

/* PAUSED does not name an attempt, so a retry can accept one that preceded its MFSTART. That
 * MFSTART must arrive during this pause, and the retry must time out within the longest pause. */
static bool pause_covers_retry(const struct cluster *c)
{
    const struct election *e = &c->election;
    return c->now_us + MFSTART_TRANSIT_US <= e->pause_end_us &&
           c->now_us + PAUSE_SHORTEST_US <= e->pause_begin_us + cluster_pause_longest_us(c);
}

/* On the link that MFSTART came on, or on our own when that is gone. */
static void pause_ping(struct cluster *c)
{
    struct election *e = &c->election;
    const struct cluster_node *replica = e->pause_replica;
    e->pause_ping_us = c->now_us + PAUSE_PING_US;
    bool shown = pause_covers_retry(c);
    if (c->paused_shown != shown) {
        c->paused_shown = shown;
        c->pong_want = CLUSTER_WANT_NOW;
    }
    const struct cluster_link *link = cluster_link_find(c, e->pause_link);
    if (!link || !link->up)
        link = cluster_link_to(replica);
    if (!link)
        return;
    cluster_send_take(c, link->id, cluster_build_ping(c, BUS_PING, replica->dialect, 0));
}

/* PAUSED is shown no more; writes go on with unpause, or when the view of this step is settled. */
static void pause_end(struct cluster *c, bool unpause)
{
    struct election *e = &c->election;
    if (e->pause == PAUSE_NONE || e->pause == PAUSE_ENDING)
        return;
    e->pause_replica = NULL;
    c->pong_want = CLUSTER_WANT_NOW;
    c->paused_shown = false;
    e->pause = unpause ? PAUSE_NONE : PAUSE_ENDING;
    e->pause_version = c->view_version + 1;
    if (unpause)
        cluster_emit(c, CLUSTER_ACTION_UNPAUSE);
}

/* Never shortens the pause, even after CONFIG SET, because a replica may rely on it. */
static void pause_extend(struct cluster *c, uint64_t wait_us)
{
    struct election *e = &c->election;
    uint64_t end_us = e->pause_begin_us + cluster_pause_longest_us(c);
    if (end_us > c->now_us + wait_us)
        end_us = c->now_us + wait_us;
    if (e->pause_end_us < end_us)
        e->pause_end_us = end_us;
}

static void long_pause_announce(struct cluster *c)
{
    const struct election *e = &c->election;
    char text[24];
    if (e->pause_end_us <= c->now_us + PAUSE_SHORTEST_US)
        return;
    snprintf(text, sizeof(text), "%llu", (unsigned long long)((e->pause_end_us - c->now_us) / MS));
    cluster_message_send(c, e->pause_replica, ELECTION_LONG_PAUSE, slice_str(text));
}

void election_on_mfstart(struct cluster *c, struct cluster_node *sender, cluster_link_id link)
{
    struct election *e = &c->election;
    if (!node_is_primary(c->self) || sender->primary != c->self || e->pause == PAUSE_ENDING) {
        c->counts.frames_refused++;
        return;
    }
    cluster_log(c, LOG_LEVEL_WARNING, "Manual failover requested by replica %s.", sender->id);
    e->asked_successor[0] = 0;
    if (e->pause == PAUSE_NONE) {
        cluster_emit(c, CLUSTER_ACTION_PAUSE);
        e->pause = PAUSE_STOPPING;
        e->pause_begin_us = e->pause_end_us = c->now_us;
    }
    e->pause_replica = sender;
    e->pause_link = link;
    pause_extend(c, PAUSE_SHORTEST_US);
    if (c->config.manual_timeout_ms * MS > PAUSE_SHORTEST_US) {
        pause_extend(c, c->config.manual_timeout_ms * MS);
        long_pause_announce(c);
    }
    if (e->pause == PAUSE_STOPPED)
        pause_ping(c);
}

void election_on_paused(struct cluster *c, uint64_t offset)
{
    struct election *e = &c->election;
    if (e->pause != PAUSE_STOPPING)
        return;
    e->pause = PAUSE_STOPPED;
    c->replication.offset = offset;
    c->self->offset = offset;
    c->pong_want = CLUSTER_WANT_NOW;
    pause_ping(c);
}

void manual_on_auth_request(struct cluster *c, const struct cluster_node *sender)
{
    struct election *e = &c->election;
    if (e->pause == PAUSE_STOPPED && sender == e->pause_replica)
        pause_extend(c, cluster_pause_longest_us(c));
}

/* ---- both ---- */

void manual_on_gone(struct cluster *c, const struct cluster_node *node)
{
    if (node == c->self->primary)
        manual_end(c);
    if (node == c->election.pause_replica)
        pause_end(c, true);
}

void manual_on_role(struct cluster *c)
{
    manual_end(c);
    pause_end(c, false);
}

void manual_on_settled(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->pause != PAUSE_ENDING || c->view_settled < e->pause_version)
        return;
    e->pause = PAUSE_NONE;
    cluster_emit(c, CLUSTER_ACTION_UNPAUSE);
}

/* Logs the step at which this replica's manual failover has timed out. */
static void timeout_cause_log(struct cluster *c)
{
    const struct election *e = &c->election;
    if (e->manual == MANUAL_STOPPING && e->manual_asked)
        cluster_log(
            c, LOG_LEVEL_WARNING,
            "Manual failover failed: the primary did not confirm that it has paused writes");
    else if (e->manual == MANUAL_CATCHING && c->now_us - e->manual_paused_us > PAUSED_VALID_US)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Manual failover failed: the primary stopped confirming its write pause. It is "
                    "unreachable, or has a shorter cluster-manual-failover-timeout");
    else if (e->manual == MANUAL_CATCHING)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Manual failover failed: this replica (offset %llu) did not catch up with the "
                    "paused primary (offset %llu)",
                    (unsigned long long)c->replication.offset,
                    (unsigned long long)e->manual_offset);
    else if (e->forced && election_votes_suffice(c))
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Manual failover failed: a majority of the shard's witnesses did not grant a "
                    "term for synchronous replication");
    else if (e->forced)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Manual failover failed: received %u of %u required votes. The other voters "
                    "are unreachable or have logged why they denied the vote",
                    election_votes_received(c).passed, election_votes_received(c).all / 2 + 1);
    else
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Manual failover failed: the election could not start, because "
                    "cluster-config-file was not saved in time or the primary has no slots");
}

void manual_tick(struct cluster *c)
{
    struct election *e = &c->election;
    bool pausing = e->pause == PAUSE_STOPPING || e->pause == PAUSE_STOPPED;
    if (e->manual != MANUAL_NONE && c->now_us >= e->manual_end_us) {
        cluster_log(c, LOG_LEVEL_WARNING, "Manual failover timed out.");
        timeout_cause_log(c);
        manual_end(c);
    }
    mfstart_detour(c);
    if (pausing && c->now_us >= e->pause_end_us) {
        cluster_log(c, LOG_LEVEL_WARNING, "Manual failover timed out.");
        pause_end(c, true);
    }
    if (e->pause == PAUSE_STOPPED && c->now_us >= e->pause_ping_us)
        pause_ping(c);
}

uint64_t manual_next_us(const struct cluster *c)
{
    const struct election *e = &c->election;
    uint64_t next_us = UINT64_MAX;
    if (e->manual != MANUAL_NONE)
        next_us = e->manual_end_us;
    if (e->manual == MANUAL_STOPPING && e->detour_us != 0 && e->detour_us < next_us)
        next_us = e->detour_us;
    if ((e->pause == PAUSE_STOPPING || e->pause == PAUSE_STOPPED) && e->pause_end_us < next_us)
        next_us = e->pause_end_us;
    if (e->pause == PAUSE_STOPPED && e->pause_ping_us < next_us)
        next_us = e->pause_ping_us;
    return next_us;
}
