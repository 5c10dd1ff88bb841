/* Votes of a voter that may have been replaced (cluster_may_be_succeeded()). Such a primary and its
 * successor must not both vote in one epoch. It therefore votes only if a majority of the voters
 * vouches for it in that epoch. The candidate relays the messages, because the voters may be cut
 * from each other. tests/model/election.pml checks these rules.
 *
 *   voter in doubt  --DOUBT-->    candidate  --VOUCH_ASK-->  the other voters
 *   voter in doubt  <--VOUCHED--  candidate  <--VOUCH--
 *
 * A successor needs a majority too, so some voucher has voted for it or will. The first is excluded
 * because a voter with an open vote does not vouch. In the second case the voucher's promise gives
 * the successor a later epoch, and a winner never votes in an earlier one. */
#include <inttypes.h>
#include <stdio.h>
#include "cluster_election.h"
#include "handover_record.h"
#include "nodes_conf.h"
#include "numbers.h"

struct vouch {
    uint64_t epoch;
    struct cluster_node *voter;
    uint64_t ticket;
};

/* Returns true if this node's last vote for the replica may have elected it, or still may. No
 * timeout can exclude that, because the winner may be serving behind a cut link. */
static bool vote_is_open(const struct cluster_node *replica)
{
    uint64_t epoch = replica->election.supported_epoch;
    if (epoch <= node_shard_epoch(replica))
        return false;
    bool has_given_up = replica->current_epoch >= epoch && node_record_is_current(replica) &&
                        !node_record_says(replica, NODE_RECORD_CANDIDATE);
    return !has_given_up;
}

void vouch_save(const struct cluster *c, struct text *text)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && node_has(n, BUS_NODE_SLAVE) && vote_is_open(n))
            nodes_conf_print_open_vote(text, n->id, n->election.supported_epoch);
    }
    nodes_conf_print_votes_listed(text, c->last_vote_epoch);
}

/* Redis, Valkey and 0.6.0 list no votes, so any replica may have had the last one. */
void vouch_load(struct cluster *c, const struct nodes_conf *saved)
{
    bool are_listed = saved->votes_listed_epoch == saved->last_vote_epoch;
    for (uint32_t i = 0; i < saved->node_count; i++) {
        const struct nodes_conf_node *line = &saved->nodes[i];
        cluster_node_find(c, line->id)->election.supported_epoch =
            are_listed ? line->open_vote_epoch : saved->last_vote_epoch;
    }
}

static bool may_vouch_for(const struct cluster *c, const struct cluster_node *voter)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, voter, &i));)
        if (n == c->self ? c->election.state == ELECTION_ASKING : vote_is_open(n))
            return false;
    return node_votes(c, voter);
}

static bool has_vouched(const struct cluster *c, const struct cluster_node *n, const void *epoch)
{
    bool vouched = n == c->self || n->election.voucher_epoch == *(const uint64_t *)epoch;
    return vouched && may_vouch_for(c, n);
}

bool vouch_suffices(const struct cluster *c, uint64_t epoch)
{
    return cluster_is_quorum(c, has_vouched, &epoch);
}

/* The message waits until the ticket is durable. */
static void message_send(struct cluster *c, const struct cluster_node *to,
                         enum cluster_message type, struct vouch vouch)
{
    char text[21 + BUS_NAME_SIZE + 1];
    const struct cluster_link *link = cluster_link_to(to);
    if (!link || to->records.header_version == 0)
        return;
    snprintf(text, sizeof(text), "%" PRIu64 " %s", vouch.epoch, vouch.voter->id);
    struct cluster_frame *frame = cluster_build_module(c, type, slice_str(text));
    cluster_send_durable(c, link->id, frame, vouch.ticket);
    cluster_frame_put(frame);
}

void vouch_request(struct cluster *c, const struct cluster_node *candidate, uint64_t epoch)
{
    message_send(c, candidate, ELECTION_DOUBT, (struct vouch){epoch, c->self, 0});
}

static void doubt_relay(struct cluster *c, struct vouch vouch)
{
    /* Each voucher for this candidate's own primary would promise not to vote for the candidate. */
    if (vouch.voter == c->self->primary)
        return;
    vouch.voter->election.refused_us = c->now_us;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_votes(c, n) && n != vouch.voter)
            message_send(c, n, ELECTION_VOUCH_ASK, vouch);
    }
}

/* After a restart, the saved epoch of the last vote keeps the promise. */
static void vouch_give(struct cluster *c, const struct cluster_node *candidate, struct vouch vouch)
{
    struct election *e = &c->election;
    if (vouch.epoch > c->current_epoch || !may_vouch_for(c, vouch.voter))
        return;
    if (vouch.epoch > vouch.voter->election.promised_epoch)
        vouch.voter->election.promised_epoch = vouch.epoch;
    if (vouch.epoch > e->promised_epoch) {
        e->promised_epoch = vouch.epoch;
        e->promised_ticket = cluster_persist_now(c);
    }
    if (vouch.epoch > c->last_vote_epoch)
        c->last_vote_epoch = vouch.epoch;
    vouch.ticket = e->promised_ticket;
    message_send(c, candidate, ELECTION_VOUCH, vouch);
}

/* The request follows the voucher that completes the majority. Until its next repetition, another
 * candidate's vouchers could replace these. */
static void vouch_relay(struct cluster *c, struct cluster_node *voucher, struct vouch vouch)
{
    const struct cluster_link *link = cluster_link_to(vouch.voter);
    if (!link || vouch.voter->election.acked_epoch == vouch.epoch)
        return;
    message_send(c, vouch.voter, ELECTION_VOUCHED, (struct vouch){vouch.epoch, voucher, 0});
    uint32_t needed = cluster_size(c) / 2; /* besides the voter itself */
    if (++vouch.voter->election.vouchers_relayed == needed)
        cluster_send(c, link->id, c->election.request);
}

void vouch_message_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    struct slice id = m->module.payload;
    struct vouch vouch = {0};
    if (parse_u64(handover_field_take(&id, ' '), &vouch.epoch) && id.len == BUS_NAME_SIZE)
        vouch.voter = cluster_member_find(c, id.data);
    if (!vouch.voter || vouch.voter == c->self)
        return;
    bool relays = c->election.state == ELECTION_ASKING && vouch.epoch == c->election.epoch;
    if (m->module.type == ELECTION_DOUBT && relays && vouch.voter == sender)
        doubt_relay(c, vouch);
    else if (m->module.type == ELECTION_VOUCH_ASK && node_votes(c, c->self))
        vouch_give(c, sender, vouch);
    else if (m->module.type == ELECTION_VOUCH && relays)
        vouch_relay(c, sender, vouch);
    else if (m->module.type == ELECTION_VOUCHED)
        vouch.voter->election.voucher_epoch = vouch.epoch;
}
