/* A primary with a term changes its shard's record: the second phase of Paxos, one proposal at a
 * time. The witnesses change by joint consensus, as in Raft. */
#include <inttypes.h>
#include "sync_private.h"

/* The first record of a term ends the membership of the replicas that it omits. With
 * sync-replication yes, it waits this long for them to join. */
#define FIRST_RECORD_WAIT_US (200 * MS)
/* A new primary that lacks replicas postpones commands this long before it rejects writes. */
#define OPENING_LONGEST_US (800 * MS)
#define WITNESSES_CHECK_US (200 * MS)
/* Between records that only update the members' progress. Each costs the witnesses a save. */
#define PROGRESS_US SECOND
#define PROGRESS_NODE_US (10 * MS)

void sync_lead_begin(struct cluster *c)
{
    struct sync *s = &c->sync;
    s->lead = (struct sync_lead){.stored = s->lead.stored,
                                 .since_us = c->now_us,
                                 .start_offset = sync_log_end(c),
                                 .reviewed_us = c->now_us,
                                 .view_version = c->view_version + 1};
    s->phase = SYNC_LEADING;
    s->poked = true;
    s->tenure++;
    c->view_want = CLUSTER_WANT_NOW;
    sync_ownership_lead(c);
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        bool expected = s->new_witnesses ? n->primary == c->self
                                         : sync_record_member(&s->lead.stored, n->id) != NULL;
        n->sync.awaited = expected && n->sync.able && n != c->self && cluster_sync_is_strict(c);
        n->sync.join_us = n->sync.mark_us = n->sync.granted_us = n->sync.caught_up_us = 0;
    }
}

static void member_add(struct sync_record *record, const char *id, uint64_t incarnation,
                       uint64_t progress)
{
    struct sync_member *member = &record->members[record->member_count++];
    memcpy(member->id, id, sizeof(member->id));
    member->incarnation = incarnation;
    member->progress = progress;
}

/* The first record of a term keeps both lists: the record that the term was won on may be stored by
 * a minority only. With too few voters, the former ones remain witnesses. */
static void witnesses_update(struct cluster *c, struct sync_record *next)
{
    struct sync_lead *lead = &c->sync.lead;
    if (!lead->established)
        return;
    if (next->former.count > 0) {
        memset(&next->former, 0, sizeof(next->former));
        return;
    }
    if (c->now_us < lead->witnesses_due_us || cluster_voters(c)->kind == VOTERS_JOINT)
        return;
    lead->witnesses_due_us = c->now_us + WITNESSES_CHECK_US;
    struct sync_witnesses chosen;
    sync_witnesses_choose(c, &next->witnesses, &chosen);
    if ((chosen.count < SYNC_VOTERS_LEAST && !cluster_voters_explicit(c)) ||
        sync_witnesses_equal(&chosen, &next->witnesses) || !sync_witnesses_reachable(c, &chosen) ||
        !sync_witnesses_reachable(c, &next->witnesses))
        return;
    next->former = next->witnesses;
    next->witnesses = chosen;
}

/* The basis for new witnesses has no members, although the shard may have had some. */
static bool drops_other_node(const struct cluster *c, const struct sync_record *next)
{
    const struct sync *s = &c->sync;
    if (!s->lead.established && s->new_witnesses)
        return s->prepared_on;
    for (uint32_t i = 0; i < s->lead.stored.member_count; i++)
        if (!sync_record_member(next, s->lead.stored.members[i].id))
            return true;
    return false;
}

static void record_draft(struct cluster *c, struct sync_record *next)
{
    const struct sync *s = &c->sync;
    const struct sync_lead *lead = &s->lead;
    *next = lead->stored;
    memcpy(next->shard, s->shard, sizeof(next->shard));
    next->term = s->term;
    next->version = lead->established ? lead->stored.version + 1 : 1;
    next->on = true;
    sync_mode_draft(c, next);
    next->member_count = 0;
    memset(next->members, 0, sizeof(next->members));
    member_add(next, c->self->id, s->incarnation, sync_progress_report(c));
    for (uint32_t i = 0; i < lead->replica_count; i++) {
        const struct sync_replica *r = &lead->replicas[i];
        if (r->ready && !r->leaving)
            member_add(next, r->id, r->incarnation, r->progress);
    }
    if (next->mode == SYNC_MODE_AUTO && sync_replicas_joining(c))
        next->departed = (struct sync_position){s->term.number, SYNC_OFFSET_OPEN};
    else if (drops_other_node(c, next) || next->departed.offset == SYNC_OFFSET_OPEN)
        next->departed = (struct sync_position){s->term.number, sync_log_end(c)};
    sync_ownership_draft(c, next);
    witnesses_update(c, next);
}

/* Returns the number of members of a that b lacks. */
static uint32_t members_missing(const struct sync_record *a, const struct sync_record *b)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < a->member_count; i++)
        count += !sync_record_has(b, a->members[i].id, a->members[i].incarnation);
    return count;
}

static bool records_differ(const struct sync_record *a, const struct sync_record *b)
{
    return a->member_count != b->member_count || members_missing(a, b) > 0 ||
           a->minimum != b->minimum || a->closing != b->closing || a->mode != b->mode ||
           a->departed.offset != b->departed.offset || a->former.count != b->former.count ||
           memcmp(a->slots, b->slots, BUS_SLOTS_SIZE) != 0;
}

/* The draft has the members of the stored record. */
static bool progress_is_due(const struct cluster *c, const struct sync_record *draft)
{
    const struct sync_lead *lead = &c->sync.lead;
    for (uint32_t i = 0; c->now_us >= lead->progress_due_us && i < draft->member_count; i++)
        if (draft->members[i].progress !=
            sync_record_member(&lead->stored, draft->members[i].id)->progress)
            return sync_witnesses_reachable(c, &draft->witnesses);
    return false;
}

static void proposal_begin(struct cluster *c)
{
    struct sync *s = &c->sync;
    struct sync_lead *lead = &s->lead;
    if (!lead->established && !s->new_witnesses &&
        c->now_us < lead->since_us + FIRST_RECORD_WAIT_US && sync_replicas_awaited(c, false))
        return;
    record_draft(c, &lead->proposal);
    if (lead->established && !records_differ(&lead->proposal, &lead->stored) &&
        !progress_is_due(c, &lead->proposal))
        return;
    /* After a restart this node must know that it has switched the mode on. */
    if (!lead->established && s->new_witnesses) {
        struct sync_entry *e = sync_entry_find(c, s->shard);
        sync_entry_learn(c, e, &lead->proposal);
        lead->proposal_ticket = sync_entry_ticket(c, e);
    }
    lead->proposing = true;
    lead->proposed_us = c->now_us;
    sync_round_begin(c);
}

/* Every later term begins with the closing record, so the final one needs no majority. The tenure
 * stays, so the held replies are sent. */
static void switch_off(struct cluster *c)
{
    struct sync *s = &c->sync;
    struct sync_record off = s->lead.stored;
    off.version++;
    off.on = off.closing = false;
    sync_entry_learn(c, sync_entry_find(c, s->shard), &off);
    cluster_persist_now(c);
    s->phase = SYNC_IDLE;
}

static void proposal_stored(struct cluster *c)
{
    struct sync *s = &c->sync;
    struct sync_lead *lead = &s->lead;
    bool news = !lead->established || records_differ(&lead->proposal, &lead->stored);
    if (lead->established) {
        s->counts.replicas_joined += members_missing(&lead->proposal, &lead->stored);
        s->counts.replicas_removed += members_missing(&lead->stored, &lead->proposal);
    } else {
        s->counts.terms_won++;
        sync_copy_label(c, s->term.number);
        s->counts.replicas_joined += lead->proposal.member_count - 1;
    }
    if (members_missing(&lead->stored, &lead->proposal) > 0)
        lead->shrunk_us = c->now_us;
    sync_entry_learn(c, sync_entry_find(c, s->shard), &lead->proposal);
    if (news)
        sync_ownership_stored(c);
    lead->stored = lead->proposal;
    lead->stored_us = c->now_us;
    lead->proposing = lead->overdue = false;
    lead->established = true;
    lead->progress_due_us = c->now_us + PROGRESS_US + c->node_count * PROGRESS_NODE_US;
    if (!news)
        return;
    lead->lease_send_us = 0;
    s->first = false;
    s->accept_loss_until_us = 0;
    cluster_log(c, LOG_LEVEL_NOTICE,
                "In-sync set stored: term %" PRIu64 ", version %" PRIu64
                ", %u replicas, %u witnesses",
                s->term.number, lead->stored.version, lead->stored.member_count - 1,
                lead->stored.witnesses.count);
    if (lead->stored.closing)
        switch_off(c);
    sync_spread_restart(c);
}

/* Replies may wait for a failed replica meanwhile, and no error tells the clients why. */
static void overdue_note(struct cluster *c)
{
    struct sync_lead *lead = &c->sync.lead;
    if (lead->overdue || !lead->established ||
        c->now_us - lead->proposed_us < cluster_timeout_us(c))
        return;
    lead->overdue = true;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Cannot change the in-sync set: a majority of the shard's witnesses has not "
                "answered within cluster-node-timeout");
}

/* Returns true if the proposal has been stored. */
static bool proposal_advance(struct cluster *c)
{
    struct sync *s = &c->sync;
    if (!s->lead.proposing || s->lead.proposal_ticket > c->ticket_durable)
        return false;
    /* This node stores a proposal only after another one has. Otherwise an isolated primary would
     * keep the removal of its replicas, spread it after a restart, and make them unelectable. */
    bool alone = sync_round_is_local(c, &s->lead.proposal);
    bool ours = (s->round_granted || alone) && c->self->sync.round != s->round;
    if (ours || c->now_us >= s->send_us) {
        struct sync_message m = sync_message_of(c, SYNC_STORE);
        m.record = s->lead.proposal;
        sync_round_send(c, &s->lead.proposal, &m, ours);
    }
    sync_due(c, s->send_us);
    if (!sync_round_granted(c, &s->lead.proposal)) {
        overdue_note(c);
        return false;
    }
    proposal_stored(c);
    return true;
}

static void opening_advance(struct cluster *c)
{
    struct sync_lead *lead = &c->sync.lead;
    bool late = c->now_us >= lead->since_us + OPENING_LONGEST_US;
    if (!lead->open && lead->established && c->view_settled >= lead->view_version)
        lead->open = late || !sync_replicas_awaited(c, true) ||
                     (!c->sync.new_witnesses && sync_replicas_stored(c) >= sync_minimum(c));
    if (!lead->open && !late)
        sync_due(c, c->now_us + SYNC_POLL_US);
}

void sync_lead_advance(struct cluster *c, bool review)
{
    struct sync *s = &c->sync;
    struct sync_lead *lead = &s->lead;
    review |= proposal_advance(c);
    if (review && s->phase == SYNC_LEADING) {
        sync_replicas_review(c);
        if (!lead->proposing) {
            proposal_begin(c);
            proposal_advance(c);
        }
    }
    if (s->phase != SYNC_LEADING)
        return;
    opening_advance(c);
    sync_due(c, sync_replicas_due_us(c));
    sync_lease_send(c);
    sync_lease_hand_over(c);
}
