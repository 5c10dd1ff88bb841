/* A candidate's attempt in one epoch: it requests votes, counts them, and wins or gives up.
 *
 * Only ACKs from distinct voters count, and their header must have exactly the election's epoch. A
 * candidate that is a voter counts itself. That vote is saved with its promotion, and until then it
 * gives it to no rival. */
#include <string.h>
#include "absent_replicas.h"
#include "cluster_election.h"
#include "cluster_eligibility.h"
#include "numbers.h"
#include "sync.h"

#define REPEAT_US (200 * MS)
#define OVERTAKEN_US SECOND /* for the vote of a node that has moved on to a later epoch */
#define TIMEOUT_SHORTEST_US (2 * SECOND)
#define TIMEOUTS 2             /* node timeouts to get the votes in */
#define STUCK_US (60 * SECOND) /* the longest pause after an attempt that voters refused */
#define RETRY_SPREAD_US (500 * MS)

/* ---- asking ---- */

static uint64_t attempt_us(const struct cluster *c)
{
    uint64_t us = TIMEOUTS * cluster_timeout_us(c);
    return us > TIMEOUT_SHORTEST_US ? us : TIMEOUT_SHORTEST_US;
}

void election_abandon(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->request)
        cluster_frame_put(e->request);
    e->request = NULL;
    e->state = ELECTION_IDLE;
    e->forced = e->rival = false;
    e->ready_us = e->sibling_us = e->start_us = e->turn_us = 0;
}

/* Our own PING to the primary is unanswered: we may tell that it is FAIL. Otherwise it may have
 * recovered, and would be failed again. After a stall, its answer may still be queued. */
static bool primary_is_silent(const struct cluster *c)
{
    const struct cluster_node *n = c->self->primary;
    return node_has(n, BUS_NODE_FAIL) && node_is_silent(c, n) && !c->stalled;
}

/* On each link FAIL first: a voter that has not heard of it would refuse. */
static void ask(struct cluster *c, const struct cluster_node *n, struct cluster_frame *fail)
{
    cluster_link_id link = cluster_link_to(n)->id;
    if (fail)
        cluster_send(c, link, fail);
    if (node_votes(c, n))
        sync_record_tell(c, n, c->self); /* its own copy may not list this node yet */
    cluster_send(c, link, c->election.request);
}

static bool can_ask(const struct cluster *c, const struct cluster_node *n)
{
    if (n == c->self || !election_reaches(n))
        return false;
    return c->election.forced || n != c->self->primary;
}

/* A voter that a majority has lost may still answer this candidate. */
static bool is_lost(const struct cluster *c, const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_FAIL) && (n->suspected || node_is_silent(c, n));
}

static bool owes_vote(const struct cluster *c, const struct cluster_node *n)
{
    return node_votes(c, n) && n->election.acked_epoch != c->election.epoch;
}

/* all: those without a vote too, as the first time; they learn the epoch. */
static void ask_round(struct cluster *c, bool all)
{
    struct cluster_frame *fail =
        primary_is_silent(c) ? cluster_build_fail(c, c->self->primary) : NULL;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        n->election.vouchers_relayed = 0;
        /* The request also prolongs the pause of a primary that does not vote. */
        bool due =
            owes_vote(c, n) || (n == c->self->primary && node_has_slots(n) && !node_votes(c, n));
        if (can_ask(c, n) && (all || (due && !is_lost(c, n))))
            ask(c, n, fail);
    }
    if (fail)
        cluster_frame_put(fail);
    c->election.repeat_us = c->now_us + REPEAT_US;
}

void campaign_begin(struct cluster *c, bool forced)
{
    struct election *e = &c->election;
    CHECK(election_epoch_is_durable(c));
    e->state = ELECTION_ASKING;
    e->forced = forced;
    e->rival = false;
    e->circumstances = candidacy_circumstances(c);
    e->stuck_until_us = 0;
    cluster_record_changed(c, false);
    uint64_t margin;
    e->epoch = c->current_epoch = election_epoch_choose(c, &margin);
    e->began_alone = election_other_failed_shards(c) == 0;
    e->claim_offset = cluster_offset_told(c);
    e->claim_epoch = c->self->primary->config_epoch;
    e->asked_us = c->now_us;
    e->request = cluster_build_plain(c, BUS_AUTH_REQUEST, forced ? BUS_MFLAG_FORCEACK : 0);
    c->pong_want = CLUSTER_WANT_NOW;
    c->counts.elections_started++;
    cluster_log(c, LOG_LEVEL_WARNING, "Starting a failover election for epoch %llu.",
                (unsigned long long)e->epoch);
    ask_round(c, true);
    if (election_votes_suffice(c))
        e->repeat_us = c->now_us; /* this node is the only voter */
}

/* What a voter has done, or may still do, in this election. */
enum vote {
    VOTE_GIVEN = 1 << 0,
    VOTE_RENEWABLE = 1 << 1, /* given, and it would be given again */
    VOTE_OWED = 1 << 2,
    VOTE_HOPELESS = 1 << 3, /* the voter has gone on to a later epoch */
};

static unsigned vote_of(const struct cluster *c, const struct cluster_node *n)
{
    const struct election *e = &c->election;
    if (n == c->self)
        return election_votes_for_self(c) ? VOTE_GIVEN | VOTE_RENEWABLE : 0;
    if (!owes_vote(c, n))
        return VOTE_GIVEN | (!e->forced && election_votes_again(n) ? VOTE_RENEWABLE : 0);
    if (!can_ask(c, n) || is_lost(c, n))
        return 0;
    bool overdue = c->now_us - e->asked_us >= OVERTAKEN_US;
    return n->election.epoch > e->epoch && (!n->election.concurrent || e->forced || overdue)
               ? VOTE_HOPELESS
               : VOTE_OWED;
}

static bool vote_is(const struct cluster *c, const struct cluster_node *n, const void *kinds)
{
    return vote_of(c, n) & *(const unsigned *)kinds;
}

static bool votes_suffice(const struct cluster *c, unsigned kinds)
{
    return cluster_is_quorum(c, vote_is, &kinds);
}

bool election_votes_suffice(const struct cluster *c)
{
    return votes_suffice(c, VOTE_GIVEN);
}

struct cluster_tally election_votes_received(const struct cluster *c)
{
    return cluster_voters_tally(c, vote_is, &(unsigned){VOTE_GIVEN});
}

/* Returns true if a node has this epoch, or has a later one that ends this election. */
static bool epoch_is_taken(const struct cluster *c)
{
    bool overlaps = !c->election.forced && election_is_concurrent(c);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->config_epoch == c->election.epoch ||
            (c->nodes[i]->config_epoch > c->election.epoch && !overlaps))
            return true;
    return false;
}

static bool would_vote_again(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    bool is_able = n == c->self || (election_votes_again(n) && n->died_us == 0);
    return is_able && candidacy_may_get_vote(c, n, NULL);
}

/* Another shard has failed since this attempt began, and the votes are overdue. Its candidate may
 * have chosen the same epoch, and its request does not arrive across a cut link. The next attempts
 * use distinct epochs or take turns. The voters may only be slow, so this attempt is given up only
 * if a majority would vote again. */
static bool may_have_unheard_rival(const struct cluster *c)
{
    const struct election *e = &c->election;
    bool overdue = c->now_us - e->asked_us >= OVERTAKEN_US && !election_votes_suffice(c);
    return overdue && !e->forced && e->began_alone && election_other_failed_shards(c) > 0 &&
           cluster_is_quorum(c, would_vote_again, NULL);
}

/* This election cannot be won any more, but another one could. A Redis voter refuses a second vote
 * for two node timeouts. */
static bool another_is_better(const struct cluster *c)
{
    const struct election *e = &c->election;
    bool lost = e->rival || may_have_unheard_rival(c) || epoch_is_taken(c) ||
                !votes_suffice(c, VOTE_GIVEN | VOTE_OWED) ||
                e->claim_epoch != c->self->primary->config_epoch;
    return lost && votes_suffice(c, VOTE_OWED | VOTE_HOPELESS | VOTE_RENEWABLE);
}

static void election_win(struct cluster *c)
{
    uint64_t epoch = c->election.epoch;
    c->counts.elections_won++;
    cluster_log(c, LOG_LEVEL_WARNING, "Failover election won: I'm the new master.");
    cluster_log(c, LOG_LEVEL_WARNING, "configEpoch set to %llu after successful failover",
                (unsigned long long)epoch);
    /* As a primary it could vote for another in the epoch that is its own. */
    if (c->last_vote_epoch < epoch)
        c->last_vote_epoch = epoch;
    election_votes_forget(c);
    cluster_self_win(c, epoch);
}

void campaign_restart(struct cluster *c, uint64_t delay_us)
{
    struct election *e = &c->election;
    bool forced = e->forced;
    e->held_epoch = e->epoch;
    election_abandon(c);
    election_epoch_reserve(c);
    if (forced)
        return; /* MANUAL_READY begins it */
    e->state = ELECTION_WAITING;
    e->waiting_us = c->now_us;
    e->ready_us = c->now_us + delay_us;
}

void campaign_votes_release(struct cluster *c)
{
    if (c->election.held_epoch != 0)
        election_withdraw(c, c->election.held_epoch);
    c->election.held_epoch = 0;
}

static bool voted_or_refuses(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return vote_of(c, n) & VOTE_GIVEN || c->now_us - n->election.refused_us < 2 * REPEAT_US;
}

static bool has_voted_or_may(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    bool is_reached = n == c->self || (election_reaches(n) && !n->suspected);
    return vote_of(c, n) & VOTE_GIVEN ||
           (c->election.forced ? is_reached : candidacy_may_get_vote(c, n, NULL));
}

/* A candidate may notice a cut link only after it has asked. The votes that it holds would bar a
 * sibling that reaches a majority, and keep its primary from being vouched for in the election of
 * another shard. It keeps them if a voter would not vote for it again, and after FORCE. */
static bool blocks_others(const struct cluster *c)
{
    bool is_ordered = c->election.forced && c->election.manual_by_force;
    bool has_rival = election_other_failed_shards(c) > 0;
    for (uint32_t i = 0; i < c->node_count && !has_rival; i++)
        has_rival = candidacy_is_electable_sibling(c, c->nodes[i]);
    if (is_ordered || !has_rival || !node_has(c->self->primary, BUS_NODE_FAIL) ||
        cluster_is_quorum(c, has_voted_or_may, NULL))
        return false;
    struct cluster_tally renewable = cluster_voters_tally(c, vote_is, &(unsigned){VOTE_RENEWABLE});
    return c->election.forced || renewable.passed == election_votes_received(c).passed;
}

void campaign_advance(struct cluster *c)
{
    struct election *e = &c->election;
    const struct cluster_node *primary = c->self->primary;
    if (!e->forced && !node_has(primary, BUS_NODE_FAIL)) {
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Failover election cancelled: the primary is reachable again.");
        election_abandon(c);
        return;
    }
    if (election_votes_suffice(c) && sync_may_promote(c)) {
        /* SETSLOT and TAKEOVER take an epoch without votes. If our primary has this one, too,
         * nobody would give us its slots. */
        if (primary->config_epoch < e->epoch)
            election_win(c);
        else
            campaign_restart(c, 0);
        return;
    }
    /* A manual failover has its own timeout, but must not delay a failed primary's replacement. */
    if (node_has(primary, BUS_NODE_FAIL) && c->now_us >= e->asked_us + attempt_us(c)) {
        cluster_log(c, LOG_LEVEL_WARNING, "Failover attempt expired.");
        if (!election_votes_suffice(c) && cluster_is_quorum(c, voted_or_refuses, NULL))
            e->stuck_until_us = c->now_us + STUCK_US;
        campaign_restart(c, rng_below(&c->rng, RETRY_SPREAD_US));
        return;
    }
    if (c->now_us < e->repeat_us)
        return;
    if (another_is_better(c)) {
        campaign_restart(c, 0);
    } else if (blocks_others(c)) {
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Withdrawing from the failover election: too few voters are reachable");
        campaign_restart(c, 0);
        campaign_votes_release(c);
        manual_end(c);
    } else {
        ask_round(c, false);
    }
}

void campaign_on_linked(struct cluster *c, const struct cluster_node *node)
{
    const struct election *e = &c->election;
    if (e->state != ELECTION_ASKING || !can_ask(c, node) || !owes_vote(c, node))
        return;
    struct cluster_frame *fail =
        primary_is_silent(c) ? cluster_build_fail(c, c->self->primary) : NULL;
    ask(c, node, fail);
    if (fail)
        cluster_frame_put(fail);
}

/* ---- messages from voters and rivals ---- */

void election_on_auth_ack(struct cluster *c, struct cluster_node *sender,
                          const struct bus_message *m)
{
    struct election *e = &c->election;
    if (e->state != ELECTION_ASKING || m->header.current_epoch != e->epoch ||
        !node_votes(c, sender))
        return;
    /* The voter knows a newer set, in which this node's quorum may be none. */
    if (m->header.voters_stamp > cluster_voters(c)->stamp)
        return;
    sender->election.acked_epoch = e->epoch;
    sender->election.barred_us = 0;
    election_advance(c);
}

void election_barred_take(struct cluster *c, struct cluster_node *sender,
                          const struct bus_message *m)
{
    struct slice rest = m->module.payload;
    uint64_t epoch;
    if (!parse_u64(handover_field_take(&rest, ' '), &epoch) || epoch != c->election.epoch)
        return;
    sender->election.refused_us = c->now_us;
    sender->election.barred_us = c->now_us;
    sender->election.barred_as_empty = !slice_equal(rest, slice_str("migration"));
    absent_lift_relay(c, sender);
}

/* Two replicas of one primary would split the votes, and each voter would then refuse the other
 * one for two node timeouts. The one with the worse rank therefore withdraws. */
static void sibling_settle(struct cluster *c, const struct cluster_node *sibling,
                           const struct bus_header *h)
{
    struct election *e = &c->election;
    bool ahead = e->claim_offset > h->offset ||
                 (e->claim_offset == h->offset && strcmp(c->self->id, sibling->id) < 0);
    if (node_has_diverged(c, c->self) != node_has_diverged(c, sibling))
        ahead = node_has_diverged(c, sibling);
    if (ahead && can_ask(c, sibling))
        ask(c, sibling, NULL); /* it may have missed the request */
    /* With synchronous replication, the winner still needs a term, and the offsets may grow. */
    bool awaits_term =
        election_votes_suffice(c) && c->sync.phase == SYNC_PREPARING && sync_term_is_obtainable(c);
    if (ahead || awaits_term)
        return;
    cluster_log(c, LOG_LEVEL_NOTICE, "Withdrawing from the failover election in favour of %s",
                sibling->id);
    election_withdraw(c, e->epoch);
    campaign_restart(c, 0);
    e->sibling_us = c->now_us;
}

void election_rival_note(struct cluster *c, const struct cluster_node *sender,
                         const struct bus_header *h)
{
    struct election *e = &c->election;
    bool concurrent = e->state == ELECTION_ASKING && !e->forced && election_is_concurrent(c);
    if (e->state == ELECTION_ASKING && h->current_epoch == e->epoch) {
        e->rival = true;
        e->repeat_us = concurrent ? c->now_us : e->repeat_us;
    }
    if (concurrent && sender->primary == c->self->primary && sender->election.concurrent &&
        !(h->mflags & BUS_MFLAG_FORCEACK) && (!cluster_sync_on(c) || sync_is_member(c, sender)))
        sibling_settle(c, sender, h);
    if (e->state == ELECTION_WAITING && sender->primary == c->self->primary &&
        h->offset >= c->replication.offset)
        e->sibling_us = c->now_us;
}
