/* Votes. A voter gives one vote per epoch, durable before it is sent, to a replica whose primary
 * has failed and whose claims are not older than what is known. These are Redis 7.0's rules, and
 * five stricter ones. There is no vote without a link for it; for a primary that this voter still
 * hears; by a primary that may have been replaced, unless a majority vouches for it
 * (cluster_vouch.c); for a replica that shows another primary than the known one; or for a replica
 * without data while a sibling has some.
 *
 * Two rules are more lenient, so that the elections of several failed shards can overlap. A replica
 * of a failed primary may get a vote in an epoch below the current one, if this node has not voted
 * in that epoch. And the pause after a vote bars only the candidate's siblings, until it withdraws.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include "cluster_election.h"
#include "cluster_eligibility.h"
#include "numbers.h"
#include "sync.h"
#include "sync_ownership.h"

#define VOTE_PAUSE 2 /* node timeouts between two votes for replicas of one failed primary */

/* The obstacles that a later epoch would not remove. */
static const char lacks_data[] = "it has no data, but another replica of its master does";
static const char missed_migration[] =
    "it has missed a slot migration of its shard and has not caught up";

/* The candidate knows of a quorum. This voter may still lack the other voters' records. */
static bool is_down(const struct cluster_node *primary)
{
    return node_has(primary, BUS_NODE_FAIL | BUS_NODE_PFAIL);
}

/* A listed voter has no successor that would vote in its place. */
static bool may_be_replaced(const struct cluster *c)
{
    return cluster_may_be_succeeded(c) && node_has_slots(c->self) &&
           voter_record_uses_implicit(cluster_voters(c));
}

/* A sibling of the candidate lives and has data, which the candidate has not. */
static bool sibling_has_data(const struct cluster *c, const struct cluster_node *candidate)
{
    uint32_t i = 0;
    const struct cluster_node *n;
    while ((n = cluster_replica_next(c, candidate->primary, &i)))
        if (n != candidate && n->offset > 0 &&
            !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL | BUS_NODE_NOFAILOVER))
            return true;
    return false;
}

/* NULL: none of the claimed slots has an owner with a newer epoch. */
static const struct cluster_node *newer_owner(const struct cluster *c,
                                              const struct cluster_node *candidate,
                                              const struct bus_header *h)
{
    for (unsigned slot = 0; (slot = bus_slot_next(h->slots, slot, true)) < SLOTS; slot++) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        if (owner && owner->config_epoch > h->config_epoch &&
            !sync_ownership_overrides(c, candidate, owner, slot))
            return owner;
    }
    return NULL;
}

/* Returns the index of this node's vote in the epoch, or ELECTION_VOTES_KEPT. */
static unsigned vote_find(const struct cluster *c, uint64_t epoch)
{
    unsigned i = 0;
    while (i < ELECTION_VOTES_KEPT &&
           (!c->election.votes[i].frame || c->election.votes[i].epoch != epoch))
        i++;
    return i;
}

/* Returns true if an election in an epoch that has passed can still give its winner the slots. */
static bool epoch_is_usable(const struct cluster *c, const struct cluster_node *primary,
                            uint64_t epoch)
{
    if (!primary || !is_down(primary) || epoch <= primary->config_epoch ||
        epoch <= c->self->config_epoch)
        return false;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->config_epoch == epoch)
            return false;
    return true;
}

static bool voted_for_sibling(const struct cluster *c, const struct cluster_node *candidate)
{
    const struct election_node *shard = &candidate->primary->election;
    return shard->voted_us != 0 && strcmp(shard->voted_for, candidate->id) != 0 &&
           c->now_us - shard->voted_us < VOTE_PAUSE * cluster_timeout_us(c);
}

bool election_votes_for_self(const struct cluster *c)
{
    bool is_due = election_may_replace(c, c->self->primary) && !voted_for_sibling(c, c->self);
    return (c->election.forced || is_due) &&
           (cluster_sync_on(c) || !election_bars_absent(c, c->self));
}

/* Returns true if the request is that of a manual failover. Valkey also sets FORCEACK in the
 * automatic election of a replica that has data and shows BUS_NODE_MY_PRIMARY_FAIL. Its releases
 * 9.1.0 to 9.1.2 never clear that flag, so it is disregarded while the candidate's own gossip
 * contradicts it and there is no other sign of a failure. */
static bool is_manual(const struct cluster *c, const struct cluster_node *candidate,
                      const struct bus_header *h)
{
    const struct cluster_node *primary = candidate->primary;
    if (!(h->mflags & BUS_MFLAG_FORCEACK))
        return false;
    if (!(h->flags & BUS_NODE_MY_PRIMARY_FAIL) || h->offset == 0 || !primary)
        return true;
    uint64_t accused_us = primary->records.fail_ignored_us;
    bool is_accused = accused_us != 0 && c->now_us - accused_us <= cluster_timeout_us(c);
    return candidate->election.fail_flag_is_stale && !is_down(primary) && !is_accused;
}

/* Why not; NULL: it gets the vote. */
static const char *vote_obstacle(const struct cluster *c, const struct cluster_node *sender,
                                 const struct bus_header *h)
{
    const struct cluster_node *primary = sender->primary;
    bool forced = is_manual(c, sender, h);
    if (h->current_epoch < c->current_epoch &&
        (forced || !epoch_is_usable(c, primary, h->current_epoch)))
        return "the epoch of the request is older than this node's current epoch";
    if (h->current_epoch <= c->election.vote_floor ||
        vote_find(c, h->current_epoch) < ELECTION_VOTES_KEPT)
        return "already voted in this epoch";
    if (c->election.state == ELECTION_ASKING &&
        (h->current_epoch == c->election.epoch || primary == c->self->primary))
        return "this node is a candidate in the same epoch or shard";
    if (node_is_primary(sender))
        return "it is a master";
    if (!primary || !h->replica_of || memcmp(primary->id, h->replica_of, BUS_NAME_SIZE) != 0)
        return "its master is unknown or differs from the one on record";
    if (!is_down(primary) && !forced)
        return "its master is up";
    if (!election_may_replace(c, primary) && !forced)
        return "this node still reaches its master";
    if (h->current_epoch <= primary->election.promised_epoch)
        return "this node has vouched for its master in this epoch";
    if (!forced && voted_for_sibling(c, sender))
        return "already voted for a replica of the same master within two node timeouts";
    bool member;
    if (sync_governs(c, sender, &member))
        return member ? NULL : "it is not in the in-sync set of its shard";
    if (election_bars_absent(c, sender))
        return missed_migration;
    if (h->offset == 0 && !forced && sibling_has_data(c, sender))
        return lacks_data;
    return NULL;
}

static void vote_send(struct cluster *c, struct election_vote *vote,
                      const struct cluster_node *candidate)
{
    vote->link = cluster_link_to(candidate)->id;
    cluster_send_durable(c, vote->link, vote->frame, vote->ticket);
}

static void vote_drop(struct election *e, struct election_vote *vote)
{
    if (!vote->frame)
        return;
    if (vote->epoch > e->vote_floor)
        e->vote_floor = vote->epoch;
    cluster_frame_put(vote->frame);
    vote->frame = NULL;
}

void election_votes_forget(struct cluster *c)
{
    for (unsigned i = 0; i < ELECTION_VOTES_KEPT; i++)
        vote_drop(&c->election, &c->election.votes[i]);
    c->election.vote_floor = c->last_vote_epoch;
}

static void vote_give(struct cluster *c, struct cluster_node *sender, uint64_t epoch)
{
    struct election *e = &c->election;
    struct election_vote *vote = &e->votes[e->vote_next++ % ELECTION_VOTES_KEPT];
    struct election_node *shard = &sender->primary->election;
    if (epoch > c->last_vote_epoch)
        c->last_vote_epoch = epoch;
    if (epoch > sender->election.supported_epoch)
        sender->election.supported_epoch = epoch;
    if (is_down(sender->primary)) {
        shard->voted_us = c->now_us;
        shard->voted_epoch = epoch > shard->voted_epoch ? epoch : shard->voted_epoch;
        memcpy(shard->voted_for, sender->id, sizeof(shard->voted_for));
    }
    sender->primary->sync.voted_us = c->now_us;
    sender->sync.voted_us = 0; /* that vote ended an earlier time as primary */
    c->counts.votes_given++;
    vote_drop(e, vote);
    vote->frame = cluster_build_vote(c, epoch);
    vote->epoch = epoch;
    vote->ticket = cluster_persist_now(c);
    memcpy(vote->candidate, sender->id, sizeof(vote->candidate));
    vote_send(c, vote, sender);
    cluster_log(c, LOG_LEVEL_WARNING, "Failover auth granted to %s for epoch %llu", sender->id,
                (unsigned long long)vote->epoch);
}

/* The candidate asks again for the vote that it has: the frame or its link was lost. */
static bool vote_repeat(struct cluster *c, const struct cluster_node *sender,
                        const struct bus_header *h)
{
    unsigned at = vote_find(c, h->current_epoch);
    if (at == ELECTION_VOTES_KEPT || strcmp(c->election.votes[at].candidate, sender->id) != 0)
        return false;
    struct election_vote *vote = &c->election.votes[at];
    bool held = vote->ticket > c->ticket_durable && vote->link == cluster_link_to(sender)->id &&
                c->held_count > 0;
    if (!held)
        vote_send(c, vote, sender);
    return true;
}

/* A candidate repeats its request every 200 ms. So a denial is logged at notice level only if its
 * epoch or reason is new, and at most once per second and candidate; otherwise at verbose level. */
static void denial_log(struct cluster *c, struct cluster_node *candidate, uint64_t epoch,
                       const char *reason)
{
    struct election_node *n = &candidate->election;
    bool changed = reason != n->denied_reason || epoch != n->denied_epoch;
    bool notice = changed && (!n->denied_reason || c->now_us - n->denied_us >= SECOND);
    if (notice) {
        n->denied_reason = reason;
        n->denied_epoch = epoch;
        n->denied_us = c->now_us;
    }
    cluster_log(c, notice ? LOG_LEVEL_NOTICE : LOG_LEVEL_VERBOSE,
                "Failover auth denied to %s for epoch %llu: %s", candidate->id,
                (unsigned long long)epoch, reason);
}

/* The candidate may not know of the obstacle, and would start one election after another. */
static void bar_tell(struct cluster *c, const struct cluster_node *candidate, uint64_t epoch,
                     const char *reason)
{
    char text[32];
    snprintf(text, sizeof(text), "%" PRIu64 " %s", epoch, reason);
    cluster_message_send(c, candidate, ELECTION_BARRED, slice_str(text));
}

void election_on_auth_request(struct cluster *c, struct cluster_node *sender,
                              const struct bus_message *m)
{
    const struct bus_header *h = &m->header;
    election_rival_note(c, sender, h);
    manual_on_auth_request(c, sender); /* the paused primary need not be a voter */
    bool votes = node_is_listed(c, c->self) || (node_votes(c, c->self) && c->shown.primary);
    if (!votes || !election_reaches(sender))
        return;
    sync_record_tell(c, sender, sender); /* it must not be promoted without knowing the record */
    if (vote_repeat(c, sender, h))
        return;
    const char *obstacle = vote_obstacle(c, sender, h);
    const struct cluster_node *owner = obstacle ? NULL : newer_owner(c, sender, h);
    if (owner) {
        obstacle = "it claims slots whose owner has a newer config epoch";
        /* Its primary may have told only us of its last epoch: the next request can have it. */
        if (owner != c->self)
            cluster_send_take(c, cluster_link_to(sender)->id, cluster_build_update(c, owner));
    } else if (obstacle == missed_migration || obstacle == lacks_data) {
        bar_tell(c, sender, h->current_epoch, obstacle == lacks_data ? "empty" : "migration");
    } else if (!obstacle && may_be_replaced(c) && !vouch_suffices(c, h->current_epoch)) {
        obstacle = "this node has just started, stalled or been in a minority, and may itself have "
                   "been replaced";
        vouch_request(c, sender, h->current_epoch);
    } else if (!obstacle) {
        vote_give(c, sender, h->current_epoch);
        /* An earlier epoch could elect a voucher's successor, which has made no promise. */
        if (may_be_replaced(c) && h->current_epoch > c->election.vote_floor)
            c->election.vote_floor = h->current_epoch;
        return;
    }
    denial_log(c, sender, h->current_epoch, obstacle);
}

void election_withdraw_take(struct cluster *c, struct cluster_node *sender,
                            const struct bus_message *m)
{
    uint64_t epoch;
    if (!sender->primary || !parse_u64(m->module.payload, &epoch))
        return;
    struct election_node *shard = &sender->primary->election;
    if (strcmp(shard->voted_for, sender->id) == 0 && shard->voted_epoch <= epoch)
        shard->voted_us = 0;
}
