#include "voters_change.h"
#include <stdlib.h>
#include "bus_reserved.h"
#include "cluster_election.h"
#include "cluster_gossip.h"
#include "release.h"
#include "sync.h"

#define COMMAND_US (9500 * MS) /* the reply is due within 10 s */
#define RESEND_US (100 * MS)
#define RETRY_US (300 * MS)    /* at least, after another proposer has outbid this one */
#define FINISH_US (2 * SECOND) /* at least, without progress, before a voter finishes a change */
#define ALARM_US (10 * SECOND)
#define STEP_JOINT 1
#define STEP_FINAL 2
/* A forced record must outrank the changes that the lost voters have made unheard. */
#define FORCE_LEAD 1024

/* ---- the register ---- */

static void register_send(struct cluster *c, cluster_link_id link, enum cluster_message type)
{
    struct text text = {0};
    voter_register_print(&text, &c->voters.stored);
    struct cluster_frame *frame = cluster_build_module(c, type, slice_from(text.data, text.len));
    cluster_send_durable(c, link, frame, type == VOTERS_TELL ? c->voters.ticket : 0);
    cluster_frame_put(frame);
    free(text.data);
}

/* Returns a link to n that is up, or 0. */
static cluster_link_id link_to(const struct cluster_node *n)
{
    const struct cluster_link *link = n->link && n->link->up ? n->link : n->inbound;
    return link && n->voters.able ? link->id : 0;
}

/* Gives another proposer the time for its next round. */
static void ballot_postpone(struct cluster *c)
{
    uint64_t pause_us = c->voters.command.until_us != 0 ? RETRY_US : FINISH_US;
    c->voters.begin_us = c->now_us + pause_us + rng_below(&c->rng, pause_us);
}

static void promise_take(struct cluster *c, uint64_t ballot)
{
    struct voters *v = &c->voters;
    if (ballot <= v->stored.promised)
        return;
    v->stored.promised = ballot;
    v->ticket = cluster_persist_now(c);
    v->round = VOTERS_IDLE;
    ballot_postpone(c);
}

static void record_log(struct cluster *c)
{
    const struct voter_record *record = cluster_voters(c);
    const char *own = node_votes(c, c->self) ? "a voter" : "not a voter";
    if (record->kind == VOTERS_FORCED)
        cluster_alarm(c,
                      "CLUSTER VOTERS ACCEPT-LOSS has reduced the voters to %u; this node is %s. "
                      "Run CLUSTER VOTERS SET when the lost nodes are back or replaced",
                      record->voters.count, own);
    else if (record->kind == VOTERS_JOINT)
        cluster_log(c, LOG_LEVEL_NOTICE, "The set of voters is changing");
    else if (record->voters.count > 0)
        cluster_log(c, LOG_LEVEL_NOTICE, "The cluster has %u explicit voters; this node is %s",
                    record->voters.count, own);
    else
        cluster_log(c, LOG_LEVEL_NOTICE, "The voters are the primaries with slots");
    if (cluster_voters_fragile(c))
        cluster_log(c, LOG_LEVEL_WARNING,
                    "The set of voters tolerates no failure: " VOTERS_FRAGILE);
}

/* The operator vouches that no lost node has replaced this one. If one has, it must give way when
 * it returns, because this node may have accepted writes for days by then. The epoch depends only
 * on the record, so a node that learns it late does not outrank a successor that was elected since.
 */
static void survivor_prevail(struct cluster *c)
{
    const struct sync_witnesses *list = &cluster_voters(c)->voters;
    uint64_t epoch = cluster_forced_floor(c);
    c->minority_us = 0;
    c->voters.survivor = true;
    if (c->current_epoch < epoch + VOTERS_MAX)
        c->current_epoch = epoch + VOTERS_MAX;
    for (uint32_t i = 0; strcmp(list->ids[i], c->self->id) != 0; i++)
        epoch++;
    if (node_has_slots(c->self) && c->self->config_epoch < epoch) {
        c->self->config_epoch = epoch;
        cluster_self_changed(c);
    }
}

static void record_take(struct cluster *c, const struct voter_record *record)
{
    if (record->stamp <= cluster_voters(c)->stamp)
        return;
    c->voters.stored.record = *record;
    c->voters.ticket = cluster_persist_now(c);
    c->pong_want = CLUSTER_WANT_NOW;
    c->health_want = true;
    c->voters.survivor = false;
    /* A concurrent CLUSTER VOTERS ACCEPT-LOSS relies on the appointment, and makes none. */
    c->voters.appointed &= node_is_survivor(c, c->self);
    if (node_is_survivor(c, c->self))
        survivor_prevail(c);
    if (cluster_voters_forced(c))
        sync_compare_reset(c);
    ballot_postpone(c);
    record_log(c);
    cluster_probe_unsettle(c);
    election_on_voters(c);
    if (c->pfail_count > 0)
        cluster_spread_suspicion(c);
    for (uint32_t i = 0; i < c->node_count; i++)
        cluster_fail_if_majority(c, c->nodes[i]);
}

static bool alarm_is_due(struct cluster *c)
{
    if (c->voters.refused_us != 0 && c->now_us - c->voters.refused_us < ALARM_US)
        return false;
    c->voters.refused_us = c->now_us;
    return true;
}

static bool has_spoken(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self || ((n->sync.able || n->sync.unable) && node_is_reachable(c, n, ctx));
}

/* A cluster leaves the implicit set only with the promise of every node. An explicit record without
 * that promise is therefore of another cluster, which this node may be joining. It is not if its
 * own shards continue without the record, and it waits until it hears those voters. */
static bool record_is_foreign(const struct cluster *c, const struct voter_record *record)
{
    if (cluster_voters_explicit(c) || !voter_record_is_explicit(record) ||
        (record->stamp & ~VOTER_STEP_MASK) <= c->voters.stored.promised)
        return false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && node_has_slots(n->primary == c->self ? c->self : n) &&
            has_spoken(c, n, NULL) && n->voters.shown_stamp <= cluster_voters(c)->stamp)
            return true;
    }
    const struct sync_witnesses *list =
        record->voters.count > 0 ? &record->voters : &record->former;
    return !cluster_is_majority(c, list, has_spoken, NULL);
}

void voters_message_take(struct cluster *c, struct cluster_node *sender,
                         const struct bus_message *m)
{
    struct voter_register theirs;
    if (!voter_register_parse(m->module.payload, &theirs)) {
        c->counts.frames_refused++;
        return;
    }
    if (record_is_foreign(c, &theirs.record)) {
        if (c->now_us - sender->created_us > cluster_handshake_us(c) && alarm_is_due(c))
            cluster_alarm(c,
                          "Ignoring the explicit voters of node %s: they are unreachable or of "
                          "another cluster. Run CLUSTER RESET HARD on a node before you reuse it",
                          sender->id);
        return;
    }
    promise_take(c, theirs.promised);
    record_take(c, &theirs.record);
    if (m->module.type == VOTERS_ASK) {
        register_send(c, link_to(sender), VOTERS_TELL);
        return;
    }
    sender->voters.promised = theirs.promised;
    sender->voters.stamp = theirs.record.stamp;
}

void voters_on_header(struct cluster *c, struct cluster_node *sender, cluster_link_id link,
                      const struct bus_header *h)
{
    sender->voters.shown_stamp = h->voters_stamp;
    if (!sender->voters.able || h->voters_stamp >= cluster_voters(c)->stamp ||
        c->now_us - sender->voters.told_us < RESEND_US)
        return;
    sender->voters.told_us = c->now_us;
    register_send(c, link, VOTERS_ASK);
}

/* ---- the proposer ---- */

static bool has_granted(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    const struct voters *v = &c->voters;
    if (n == c->self)
        return v->ticket <= c->ticket_durable;
    return n->voters.promised == v->ballot &&
           (v->round == VOTERS_PREPARING || n->voters.stamp == v->stored.record.stamp);
}

/* Failovers change the implicit set without consensus, so any node may soon be part of its
 * majority. It therefore agrees only when every node does. */
static bool list_agrees(const struct cluster *c, const struct sync_witnesses *list)
{
    if (list->count > 0)
        return cluster_is_majority(c, list, has_granted, NULL);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (!node_has(c->nodes[i], BUS_NODE_HANDSHAKE) && !has_granted(c, c->nodes[i], NULL))
            return false;
    return true;
}

static bool command_is_open(const struct cluster *c)
{
    return c->voters.command.until_us != 0 && !c->voters.command.stored;
}

static bool round_is_granted(const struct cluster *c)
{
    const struct voter_record *record = cluster_voters(c);
    if (!list_agrees(c, &record->voters))
        return false;
    if (record->kind == VOTERS_JOINT)
        return list_agrees(c, &record->former);
    /* A joint record with a list that does not answer would stop the cluster. */
    return c->voters.round != VOTERS_PREPARING || !command_is_open(c) ||
           list_agrees(c, &c->voters.command.wanted);
}

static void round_begin(struct cluster *c, enum voters_round round)
{
    c->voters.round = round;
    c->voters.send_us = 0;
}

static void round_send(struct cluster *c)
{
    c->voters.send_us = c->now_us + RESEND_US;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && link_to(n) != 0 && !has_granted(c, n, NULL))
            register_send(c, link_to(n), VOTERS_ASK);
    }
}

/* Returns false if the ballots are used up. */
static bool ballot_begin(struct cluster *c, uint64_t lead)
{
    uint64_t count = (c->voters.stored.promised >> VOTER_COUNT_SHIFT) + lead;
    if (count >= VOTER_STAMP_LIMIT >> VOTER_COUNT_SHIFT)
        return false;
    uint64_t unique = rng_below(&c->rng, UINT64_C(1) << VOTER_COUNT_SHIFT) & ~VOTER_STEP_MASK;
    c->voters.ballot = count << VOTER_COUNT_SHIFT | unique;
    promise_take(c, c->voters.ballot);
    return true;
}

/* A joint record of an earlier ballot may have led to its final record somewhere, so it is stored
 * again and finished. The command then needs another ballot. */
static void joint_propose(struct cluster *c)
{
    struct voter_record next = *cluster_voters(c);
    if (next.kind != VOTERS_JOINT) {
        const struct sync_witnesses *wanted = &c->voters.command.wanted;
        if (!command_is_open(c)) {
            round_begin(c, VOTERS_IDLE);
            return;
        }
        next.former = next.voters;
        next.voters = *wanted;
        next.kind = voter_record_is_explicit(&next) ? VOTERS_JOINT : VOTERS_FINAL;
    }
    next.stamp = c->voters.ballot + STEP_JOINT;
    record_take(c, &next);
    round_begin(c, VOTERS_STORING_JOINT);
}

static void round_complete(struct cluster *c)
{
    struct voters *v = &c->voters;
    if (v->round == VOTERS_PREPARING) {
        joint_propose(c);
    } else if (v->round == VOTERS_STORING_JOINT) {
        record_take(c, &(struct voter_record){.stamp = v->ballot + STEP_FINAL,
                                              .voters = cluster_voters(c)->voters});
        round_begin(c, VOTERS_STORING_FINAL);
    } else {
        v->command.stored |= sync_witnesses_equal(&v->command.wanted, &cluster_voters(c)->voters);
        v->begin_us = 0;
        round_begin(c, VOTERS_IDLE);
    }
}

static void command_end(struct cluster *c, const char *error)
{
    const struct cluster_admin admin = {.id = c->voters.command.id};
    if (error)
        cluster_admin_error(c, &admin, "%s", error);
    else
        cluster_admin_ok(c, &admin);
    c->voters.command = (struct voters_command){0};
    if (cluster_voters(c)->kind != VOTERS_JOINT)
        c->voters.round = VOTERS_IDLE;
}

static void command_advance(struct cluster *c)
{
    const struct voters_command *command = &c->voters.command;
    bool late = c->now_us >= command->until_us;
    if (command->stored && (late || !sync_witnesses_lagging(c)))
        command_end(c, NULL);
    else if (late)
        command_end(c, "The change of the voters has not completed in time, but may still do so. "
                       "Check CLUSTER VOTERS, and repeat the command if necessary");
}

void voters_advance(struct cluster *c)
{
    struct voters *v = &c->voters;
    if (v->command.until_us != 0)
        command_advance(c);
    bool unfinished = v->stored.record.kind == VOTERS_JOINT && node_is_listed(c, c->self);
    if (v->round == VOTERS_IDLE && (unfinished || command_is_open(c)) && c->now_us >= v->begin_us &&
        c->identity_durable && ballot_begin(c, 1))
        round_begin(c, VOTERS_PREPARING);
    if (v->round != VOTERS_IDLE && round_is_granted(c))
        round_complete(c);
    if (v->round != VOTERS_IDLE && c->now_us >= v->send_us)
        round_send(c);
}

/* ---- commands ---- */

void voters_change_begin(struct cluster *c, const struct cluster_admin *admin,
                         const struct sync_witnesses *wanted)
{
    CHECK(c->voters.command.until_us == 0);
    c->voters.command = (struct voters_command){
        .until_us = c->now_us + COMMAND_US, .id = admin->id, .wanted = *wanted};
    c->voters.begin_us = 0;
}

bool voters_force(struct cluster *c, const struct sync_witnesses *survivors)
{
    if (!ballot_begin(c, FORCE_LEAD))
        return false;
    if (c->voters.command.until_us != 0)
        command_end(c, "CLUSTER VOTERS ACCEPT-LOSS has cancelled the change of the voters");
    record_take(c, &(struct voter_record){.stamp = c->voters.ballot + STEP_FINAL,
                                          .kind = VOTERS_FORCED,
                                          .voters = *survivors});
    c->broadcast_want = true;
    return true;
}

void voters_reset(struct cluster *c)
{
    if (c->voters.command.until_us != 0)
        command_end(c, "CLUSTER RESET has cancelled the change of the voters");
    if (c->voters.loss.until_us != 0)
        cluster_admin_error(c, &(struct cluster_admin){.id = c->voters.loss.id},
                            "CLUSTER RESET has cancelled CLUSTER VOTERS ACCEPT-LOSS");
    c->voters = (struct voters){.report_mark = c->voters.report_mark};
    c->pong_want = CLUSTER_WANT_NOW;
}

/* ---- membership ---- */

bool voters_exclude(struct cluster *c, const struct cluster_link *link, const struct bus_message *m)
{
    const char *cause;
    if (bus_sender_is_too_old(m))
        cause = "it " RELEASE_TOO_OLD;
    else if (cluster_voters_explicit(c) && !(m->header.mflags & BUS_MFLAG_VOTERS))
        cause = "this cluster has explicit voters, which Redis and Valkey do not support";
    else
        return false;
    if (alarm_is_due(c))
        cluster_alarm(c, "Rejecting node %.40s at %s: %s", (const char *)m->header.sender,
                      link->peer_ip, cause);
    return true;
}

/* A change from or to the implicit set waits for every known node, even a voter that is lost. */
bool voters_need_node(const struct cluster *c, const struct cluster_node *n)
{
    return node_is_listed(c, n) &&
           !(voter_record_uses_implicit(cluster_voters(c)) && !node_is_reachable(c, n, NULL));
}
