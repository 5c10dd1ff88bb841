/* The lease. A replica that answers LEASE promises not to seek a term for the lease's length from
 * receipt. The primary counts from when it sent the message, less a margin, and needs the promise
 * of its whole wait set. This assumes that the monotonic clocks of two nodes differ in rate by less
 * than that margin, and that the time of a FRAME event does not precede the message's arrival. */
#include "sync_private.h"

#define DRIFT_PART 20      /* of the length: the margin */
#define RENEWAL_PERCENT 40 /* of the length: the interval */
#define DETOUR_INTERVAL_US (50 * MS)
#define OPENING_INTERVAL_US (10 * MS)
#define DRAIN_US (5 * MS) /* for the lcores to send the last held replies */
#define RELEASE_INTERVAL_US (20 * MS)

/* ---- the primary ---- */

uint64_t sync_lease_length_us(const struct cluster *c)
{
    uint64_t us = cluster_timeout_us(c) / 2;
    return us < SYNC_LEASE_LONGEST_US ? us : SYNC_LEASE_LONGEST_US;
}

uint64_t sync_lease_interval_us(const struct cluster *c)
{
    uint64_t us = sync_lease_length_us(c) * RENEWAL_PERCENT / 100;
    return us > MS ? us : MS;
}

uint64_t cluster_sync_lease_us(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    /* An lcore with an older view may still hold replies of an earlier term. */
    if (c->sync.phase != SYNC_LEADING || !lead->established || c->view_settled < lead->view_version)
        return 0;
    uint64_t until_us = UINT64_MAX;
    for (uint32_t i = 0; i < lead->replica_count; i++)
        if (lead->replicas[i].lease_until_us < until_us)
            until_us = lead->replicas[i].lease_until_us;
    return until_us;
}

static struct sync_message lease_of(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    struct sync_message m = sync_message_of(c, SYNC_LEASE);
    m.sequence = c->now_us;
    m.lease_us = sync_lease_length_us(c);
    m.flags = lead->established ? SYNC_ESTABLISHED : 0;
    m.record = lead->stored;
    m.position = (struct sync_position){c->sync.term.number, lead->start_offset};
    for (uint32_t i = 0; i < lead->replica_count; i++)
        m.wait_set[m.wait_count++] = lead->replicas[i].incarnation;
    return m;
}

void sync_lease_show(struct cluster *c, const struct cluster_node *to)
{
    if (c->sync.phase != SYNC_LEADING || !c->sync.lead.established)
        return;
    struct sync_message m = lease_of(c);
    sync_send(c, to, &m, 0);
}

/* An idle shard sends little else, so a replica that has the record does not get it again. */
static void leases_send(struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    const struct sync_message whole = lease_of(c);
    struct sync_message brief = whole;
    brief.record.term.number = 0;
    brief.position = (struct sync_position){0};
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));) {
        bool has_record = lead->established && n->sync.granted_us > lead->stored_us &&
                          sync_support_of(c, n) == SYNC_SUPPORTED;
        sync_send(c, n, has_record ? &brief : &whole, 0);
    }
}

/* Returns when an answer of the wait set is so late that the LEASE is repeated, by a detour. */
static uint64_t repetition_us(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    uint64_t due_us = UINT64_MAX;
    for (uint32_t i = 0; i < lead->replica_count; i++) {
        const struct sync_replica *r = &lead->replicas[i];
        if (!r->leaving && r->answered_us + c->sync.detour_after_us < due_us)
            due_us = r->answered_us + c->sync.detour_after_us;
    }
    uint64_t soonest_us = lead->lease_sent_us + DETOUR_INTERVAL_US;
    return due_us > soonest_us ? due_us : soonest_us;
}

void sync_lease_send(struct cluster *c)
{
    struct sync_lead *lead = &c->sync.lead;
    /* A replica must save a record before it joins, and a new shard has none to send yet. */
    if (c->self->replica_count == 0 || (!lead->established && c->sync.new_witnesses))
        return;
    if (c->now_us >= lead->lease_send_us || c->now_us >= repetition_us(c) ||
        c->self->replica_count != lead->replicas_known) {
        leases_send(c);
        bool hurries = (!lead->open && c->now_us - lead->since_us < SECOND) ||
                       (c->election.pause_replica && !sync_is_member(c, c->election.pause_replica));
        lead->replicas_known = c->self->replica_count;
        lead->lease_sent_us = c->now_us;
        lead->lease_send_us =
            c->now_us + (hurries ? OPENING_INTERVAL_US : sync_lease_interval_us(c));
    }
    sync_due(c, lead->lease_send_us);
    if (repetition_us(c) < c->now_us + CLUSTER_TICK_LONGEST_US)
        sync_due(c, repetition_us(c));
}

static void promise_note(struct cluster *c, struct sync_replica *r, const struct sync_message *m)
{
    uint64_t until_us = m->sequence + m->lease_us - m->lease_us / DRIFT_PART;
    if (until_us > r->lease_until_us)
        r->lease_until_us = until_us;
    if (m->sequence > r->granted_us)
        r->granted_us = m->sequence;
    r->answered_us = c->now_us;
    r->standing_us = 0;
    r->progress = m->version;
    r->informed |= m->flags & SYNC_LISTED && m->sequence >= r->admitted_us;
}

void sync_lease_ack_take(struct cluster *c, struct cluster_node *sender,
                         const struct sync_message *m)
{
    struct sync *s = &c->sync;
    if (s->phase != SYNC_LEADING || sync_term_compare(&m->term, &s->term) != 0 ||
        m->sequence > c->now_us || m->lease_us > SYNC_LEASE_LONGEST_US)
        return;
    if (sync_term_compare(&m->promised, &s->term) > 0) {
        /* The sender's own candidacy is over, or it would have said that it stands. */
        bool over = sync_same_id(m->promised.node, sender->id);
        sync_term_superseded(c, &m->promised, over ? 0 : SYNC_DEFER_US);
        return;
    }
    bool declines = m->flags & SYNC_LEAVING || m->incarnation == 0;
    struct sync_replica *r = sync_replica_find(c, sender->id);
    if (declines)
        sender->sync.awaited = false;
    sender->sync.granted_us = m->flags & SYNC_GRANTED ? m->sequence : 0;
    if (!r && !declines && m->flags & SYNC_GRANTED && m->flags & SYNC_ONLINE)
        r = sync_replica_admit(c, sender, m->incarnation);
    if (!r)
        return;
    if (m->incarnation != r->incarnation) {
        sync_replica_leave(c, r, "it has restarted or replaced its data");
        return;
    }
    if (m->flags & SYNC_GRANTED)
        promise_note(c, r, m);
    else if (m->flags & SYNC_STANDING && r->standing_us == 0)
        r->standing_us = c->now_us;
    if (declines)
        sync_replica_leave(c, r, "it needs a full resync or is shutting down");
}

static bool log_is_committed(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    uint64_t end = sync_log_end(c);
    for (uint32_t i = 0; i < lead->replica_count; i++)
        if (lead->replicas[i].acknowledged < end)
            return false;
    return true;
}

void sync_lease_hand_over(struct cluster *c)
{
    struct sync *s = &c->sync;
    struct sync_lead *lead = &s->lead;
    const struct cluster_node *successor = c->election.pause_replica;
    if (c->election.pause != PAUSE_STOPPED || !successor || !sync_leads(c) ||
        !sync_is_member(c, successor)) {
        lead->drain_version = lead->committed_us = 0;
        return;
    }
    sync_due(c, c->now_us + SYNC_POLL_US);
    if (lead->committed_us == 0) {
        if (log_is_committed(c))
            lead->committed_us = c->now_us;
    } else if (lead->drain_version == 0) {
        /* The view refuses reads. Those that began before it still have the lease. */
        if (c->now_us >= lead->committed_us + DRAIN_US)
            lead->drain_version = c->view_version + 1;
    } else if (c->view_settled >= lead->drain_version) {
        sync_term_end(c, 0);
        s->phase = SYNC_RESIGNED;
        s->send_us = 0;
        lead->drain_version = c->view_version + 1;
    }
}

void sync_lease_release(struct cluster *c)
{
    struct sync *s = &c->sync;
    const struct cluster_node *successor = c->election.pause_replica;
    if (!successor || c->view_settled < s->lead.drain_version)
        return;
    if (c->now_us >= s->send_us) {
        struct sync_message m = sync_message_of(c, SYNC_RELEASE);
        sync_send(c, successor, &m, 0);
        s->send_us = c->now_us + RELEASE_INTERVAL_US;
    }
    sync_due(c, s->send_us);
}

/* ---- the replica ---- */

static bool is_online(const struct cluster *c)
{
    return c->replication.link_up && c->replication.synced && !c->replication.loading;
}

void sync_lease_request(struct cluster *c)
{
    const struct sync_record *record = c->self->primary ? sync_own_record(c) : NULL;
    bool was_online = c->sync.follow.online;
    c->sync.follow.online = record && c->sync.incarnation != 0 && is_online(c);
    if (was_online || !c->sync.follow.online)
        return;
    struct sync_message m = sync_message_of(c, SYNC_SPREAD);
    m.record = *record;
    m.flags = SYNC_ONLINE;
    sync_send(c, c->self->primary, &m, 0);
}

static bool wait_set_has(const struct sync_message *m, uint64_t incarnation)
{
    for (uint32_t i = 0; i < m->wait_count; i++)
        if (m->wait_set[i] == incarnation)
            return true;
    return false;
}

/* Takes a LEASE of any shard. Only a promise to this node's own primary can make it a member. */
static void listing_update(struct cluster *c, const struct sync_message *m)
{
    struct sync_entry *e = sync_entry_find(c, m->shard);
    if (!e || sync_term_compare(&m->term, sync_entry_term(e)) < 0)
        return;
    int order = sync_term_compare(&m->term, &e->lease_term);
    if (order < 0 || (order == 0 && m->sequence < e->lease_sequence))
        return;
    e->lease_term = m->term;
    e->lease_sequence = m->sequence;
    uint64_t before = e->stored.listed_as;
    if (m->flags & SYNC_ESTABLISHED && !wait_set_has(m, before))
        e->stored.listed_as = 0;
    if (sync_same_id(m->shard, c->self->shard_id) && wait_set_has(m, c->sync.incarnation))
        e->stored.listed_as = c->sync.incarnation;
    if (e->stored.listed_as != before)
        cluster_persist_soon(c);
}

/* Returns the flags of the answer. */
static uint32_t promise_give(struct cluster *c, struct sync_entry *e, const struct sync_message *m)
{
    struct sync *s = &c->sync;
    struct sync_follow *f = &s->follow;
    /* After a restart this node must know that it may be a member, and of which term. */
    if (sync_term_compare(&m->term, &f->term) != 0) {
        sync_entry_promise(c, e, &m->term);
        f->term = m->term;
        f->ticket = sync_entry_ticket(c, e);
    }
    /* A replica of the wait set that the record lacks may be leaving: see removal_is_known(). */
    if (cluster_voters_explicit(c) && sync_self_is_member(c) &&
        m->wait_count >= e->stored.record.member_count)
        f->ticket = sync_entry_ticket(c, e);
    bool listed = wait_set_has(m, s->incarnation);
    f->sequence = m->sequence;
    f->unlisted = m->flags & SYNC_ESTABLISHED && !listed;
    f->heard_us = c->now_us;
    f->yield_us = 0;
    if (c->now_us + m->lease_us > f->promised_until_us)
        f->promised_until_us = c->now_us + m->lease_us;
    if (m->record.term.number != 0)
        f->start = (struct sync_position){m->term.number, m->position.offset};
    bool online = is_online(c);
    if (online && m->flags & SYNC_ESTABLISHED && f->start.term == m->term.number &&
        sync_log_end(c) >= f->start.offset)
        sync_copy_label(c, m->term.number);
    return SYNC_GRANTED | (listed ? SYNC_LISTED : 0) | (online ? SYNC_ONLINE : 0) |
           (s->wants_resync ? SYNC_LEAVING : 0);
}

/* Returns this shard's entry if the message is from this replica's primary, or NULL. */
static struct sync_entry *followed_entry(const struct cluster *c, const struct cluster_node *sender,
                                         const struct sync_message *m)
{
    bool ours = sender == c->self->primary && sync_same_id(m->shard, c->self->shard_id);
    return ours ? sync_entry_find(c, m->shard) : NULL;
}

void sync_lease_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    struct sync *s = &c->sync;
    struct sync_entry *e = followed_entry(c, sender, m);
    listing_update(c, m);
    if (!e || m->lease_us > SYNC_LEASE_LONGEST_US ||
        (sync_term_compare(&m->term, &s->follow.term) == 0 && m->sequence < s->follow.sequence))
        return;
    struct sync_message answer = sync_answer_to(m, SYNC_LEASE_ACK);
    answer.incarnation = s->incarnation;
    answer.lease_us = m->lease_us;
    if (s->phase != SYNC_IDLE || c->election.state == ELECTION_ASKING) {
        answer.flags = SYNC_STANDING;
    } else if (sync_term_compare(&m->term, sync_entry_term(e)) < 0) {
        answer.promised = *sync_entry_term(e);
        answer.record = e->stored.record;
    } else if (e->stored.record.on &&
               (m->record.term.number != 0 || s->follow.start.term == m->term.number)) {
        answer.flags = promise_give(c, e, m);
        answer.version = answer.flags & SYNC_ONLINE ? sync_progress_report(c) : 0;
    }
    sync_send(c, sender, &answer, s->follow.ticket);
}

/* The primary has ended the term for good, so every promise up to that term is void. */
void sync_release_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    struct sync_follow *f = &c->sync.follow;
    const struct sync_entry *e = followed_entry(c, sender, m);
    if (!e || sync_term_compare(&m->term, sync_entry_term(e)) < 0)
        return;
    f->term = m->term;
    f->sequence = UINT64_MAX;
    f->promised_until_us = c->now_us;
}
