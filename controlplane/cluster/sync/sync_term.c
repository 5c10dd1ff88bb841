/* Wins and loses terms: the first phase of Paxos. A replica seeks a term while it asks for votes,
 * and a primary whenever it has none. A term lives in memory only, so a restart ends it. */
#include <inttypes.h>
#include "sync_private.h"

#define RETRY_SPREAD_US (50 * MS) /* separates two candidates that outbid each other */

bool sync_wanted(const struct cluster *c)
{
    bool has_slots = c->self->slot_count > 0 || c->moving_count > 0 || c->jobs.active_count > 0 ||
                     c->handovers.count > 0;
    return node_is_primary(c->self) && has_slots &&
           (c->config.sync_replication == SYNC_MODE_YES || c->sync.choice.may_open);
}

bool sync_accepts_loss(const struct cluster *c)
{
    return c->now_us < c->sync.accept_loss_until_us;
}

void sync_term_end(struct cluster *c, uint64_t retry_after_us)
{
    struct sync *s = &c->sync;
    if (s->phase == SYNC_LEADING)
        s->tenure++;
    s->phase = SYNC_IDLE;
    s->prepare_us = c->now_us + retry_after_us;
}

void sync_term_force(struct cluster *c, uint64_t until_us)
{
    sync_term_end(c, 0);
    c->sync.accept_loss_until_us = until_us;
}

void sync_term_superseded(struct cluster *c, const struct sync_term *by, uint64_t retry_after_us)
{
    struct sync *s = &c->sync;
    if (by->number > s->highest_number)
        s->highest_number = by->number;
    if (s->phase == SYNC_RESIGNED)
        return;
    if (s->phase == SYNC_LEADING && s->lead.established) {
        s->counts.terms_lost++;
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Synchronous replication: term %" PRIu64 " has ended, because node %s has "
                    "requested term %" PRIu64,
                    s->term.number, by->node, by->number);
        sync_term_end(c, retry_after_us);
    } else {
        sync_term_end(c, 1 + rng_below(&c->rng, RETRY_SPREAD_US));
    }
}

void sync_answer_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    struct sync *s = &c->sync;
    if (s->phase == SYNC_IDLE || m->sequence != s->round)
        return;
    if (!(m->flags & SYNC_GRANTED)) {
        if (sync_term_compare(&m->promised, &s->term) > 0)
            sync_term_superseded(c, &m->promised, SYNC_DEFER_US);
        return;
    }
    sender->sync.round = s->round;
    s->round_granted = true;
}

/* Returns true if this node's role calls for a term. */
static bool needs_term(const struct cluster *c, bool on)
{
    if (node_is_primary(c->self))
        return on || sync_wanted(c);
    return on && (c->election.state == ELECTION_ASKING || sync_accepts_loss(c) ||
                  sync_resume_is_chosen(c));
}

/* A replica needs a term only once its election, whether automatic or not, has begun. */
static bool is_eligible(const struct cluster *c)
{
    enum lead_verdict verdict =
        lead_verdict(c, node_is_primary(c->self) ? LEAD_BY_ELECTION : LEAD_BY_FORCE);
    bool is_excused = sync_accepts_loss(c) || sync_resume_is_chosen(c);
    return c->sync.incarnation != 0 && verdict != LEAD_DEFERS &&
           (verdict != LEAD_OUTSIDER || is_excused) && !sync_compare_waits(c) &&
           !sync_compare_is_behind(c);
}

/* Earlier versions could leave two shards with one ID, and they would share a record. Returns true
 * if the ID is this shard's alone. */
static bool shard_id_separate(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n == c->self || !node_has_slots(n) || !sync_same_id(n->shard_id, c->self->shard_id))
            continue;
        if (c->handovers.count == 0 && node_has_slots(c->self) && sync_node_works(n)) {
            char id[BUS_NAME_SIZE + 1];
            cluster_id_random(c, id);
            cluster_node_set_shard_id(c, c->self, id);
        }
        return false;
    }
    return true;
}

/* Decides whom to ask: the witnesses of the record, or new ones. Returns false to try later. */
static bool electorate_decide(struct cluster *c, const struct sync_record *record)
{
    struct sync *s = &c->sync;
    s->few_voters = !record && !sync_voters_suffice(c);
    if (s->few_voters || (!record && !shard_id_separate(c)))
        return false;
    s->new_witnesses = !record || sync_witnesses_are_lost(c, record) ||
                       (sync_accepts_loss(c) && !(sync_witnesses_reachable(c, &record->witnesses) &&
                                                  sync_witnesses_reachable(c, &record->former)));
    s->first = s->new_witnesses || (s->first && sync_same_id(record->term.node, c->self->id));
    if (!s->new_witnesses)
        return true;
    /* The basis of the first record, which lists the new witnesses. */
    struct sync_record *basis = &s->lead.stored;
    memset(basis, 0, sizeof(*basis));
    basis->mode = record ? record->mode : c->config.sync_replication;
    if (record) {
        basis->departed = record->departed;
        basis->minimum = record->minimum;
        basis->has_holdings = record->has_holdings;
        memcpy(basis->slots, record->slots, sizeof(basis->slots));
    }
    sync_witnesses_choose(c, &basis->former, &basis->witnesses);
    return basis->witnesses.count > 0;
}

/* Returns true if a primary may be answering reads on this node's promise. */
static bool promise_binds(const struct cluster *c, const struct sync_record *record)
{
    if (!record || sync_record_is_strict(record))
        return record != NULL;
    /* The operator's commands have the meaning that they have in an asynchronous shard. */
    return record->mode != SYNC_MODE_NO && !sync_accepts_loss(c) && !sync_resume_is_chosen(c);
}

static void prepare_begin(struct cluster *c, const struct sync_record *record)
{
    struct sync *s = &c->sync;
    uint64_t start_us = s->prepare_us;
    if (promise_binds(c, record) && s->follow.promised_until_us > start_us)
        start_us = s->follow.promised_until_us;
    sync_due(c, start_us);
    if (c->now_us < start_us)
        return;
    s->prepare_us = c->now_us + SYNC_RESEND_US;
    const struct sync_entry *e;
    if (!electorate_decide(c, record) || !(e = sync_entry_get(c, c->self->shard_id)))
        return;
    if (sync_entry_term(e)->number > s->highest_number)
        s->highest_number = sync_entry_term(e)->number;
    if (cluster_forced_floor(c) > s->highest_number)
        s->highest_number = cluster_forced_floor(c);
    if (s->highest_number + 1 >= SYNC_COUNTER_LIMIT)
        return;
    s->term.number = ++s->highest_number;
    memcpy(s->term.node, c->self->id, sizeof(s->term.node));
    memcpy(s->shard, c->self->shard_id, sizeof(s->shard));
    s->term_incarnation = s->incarnation;
    s->prepared_on = record != NULL;
    s->unobtrusive = !record && !cluster_sync_is_strict(c);
    s->resumes = sync_resume_is_chosen(c);
    s->phase = SYNC_PREPARING;
    s->follow.unlisted = false;
    sync_round_begin(c);
}

/* A promise stays valid when a newer record turns up. Only the witnesses that count change. */
static void prepare_advance(struct cluster *c, const struct sync_record *record)
{
    struct sync *s = &c->sync;
    const struct sync_record *electorate = s->new_witnesses ? &s->lead.stored : record;
    if (c->now_us >= s->send_us) {
        struct sync_message m = sync_message_of(c, SYNC_PREPARE);
        const struct sync_record *known = cluster_sync_record(c, s->shard);
        if (known)
            m.record = *known;
        m.incarnation = s->incarnation;
        m.flags = (sync_accepts_loss(c) ? SYNC_ACCEPT_LOSS : 0) | (s->resumes ? SYNC_RESUMES : 0);
        sync_round_send(c, electorate, &m, true);
    }
    sync_due(c, s->send_us);
    if (!sync_round_granted(c, electorate))
        return;
    if (!s->new_witnesses)
        s->lead.stored = *record;
    /* After a restart this node must neither use the term again nor grant a lease in an older one.
     */
    struct sync_entry *e = sync_entry_find(c, s->shard);
    sync_entry_promise(c, e, &s->term);
    s->self_ticket = sync_entry_ticket(c, e);
    s->phase = SYNC_WON;
    if (s->resumes)
        sync_resume_report(c);
    /* The voters would deny an outsider, so its term takes the place of their votes. */
    if (!node_is_primary(c->self) && (s->resumes || sync_accepts_loss(c))) {
        c->current_epoch = cluster_epoch_max(c) + 1;
        cluster_self_win(c, c->current_epoch);
    }
    c->up->term_won(c);
}

/* Several lost shards are replaced one after the other, and each changes the voters. */
static bool new_witnesses_are_outdated(const struct cluster *c)
{
    const struct sync_record *basis = &c->sync.lead.stored;
    struct sync_witnesses chosen;
    if (!c->sync.new_witnesses || sync_witnesses_reachable(c, &basis->witnesses))
        return false;
    sync_witnesses_choose(c, &basis->former, &chosen);
    return !sync_witnesses_equal(&chosen, &basis->witnesses);
}

/* Returns true if another node has changed the record of this term (sync_transfer.h). */
static bool is_amended(const struct cluster *c, const struct sync_record *record)
{
    return sync_term_compare(&record->term, &c->sync.term) == 0 && sync_record_is_amended(record);
}

/* Ends a term, or an attempt, whose conditions no longer hold. */
static void term_check(struct cluster *c, const struct sync_record *record)
{
    struct sync *s = &c->sync;
    bool on = record != NULL, as_primary = s->phase == SYNC_LEADING || s->phase == SYNC_RESIGNED;
    const struct sync_entry *e = sync_entry_find(c, s->shard);
    if (!e || !needs_term(c, on) || !sync_same_id(s->shard, c->self->shard_id) ||
        s->term.number < cluster_forced_floor(c) || s->incarnation != s->term_incarnation ||
        (as_primary && !node_is_primary(c->self)))
        sync_term_end(c, 0);
    else if (s->phase == SYNC_LEADING && s->lead.established &&
             (!on || is_amended(c, record) || sync_witnesses_are_lost(c, record)))
        sync_term_end(c, 0);
    else if (s->phase == SYNC_RESIGNED && c->election.pause != PAUSE_STOPPED)
        sync_term_end(c, 0);
    else if (sync_term_compare(sync_entry_term(e), &s->term) > 0)
        sync_term_superseded(c, sync_entry_term(e), SYNC_DEFER_US);
    else if (s->phase == SYNC_PREPARING &&
             (on != s->prepared_on || !is_eligible(c) || new_witnesses_are_outdated(c) ||
              (on && !s->new_witnesses && sync_witnesses_are_lost(c, record))))
        sync_term_end(c, 0);
}

void sync_term_advance(struct cluster *c)
{
    struct sync *s = &c->sync;
    const struct sync_record *record = sync_own_record(c);
    if (s->phase != SYNC_IDLE)
        term_check(c, record);
    if (s->phase == SYNC_IDLE && needs_term(c, record != NULL) && is_eligible(c))
        prepare_begin(c, record);
    if (s->phase == SYNC_PREPARING)
        prepare_advance(c, record);
    /* A promotion that is not durable may yet be abandoned. */
    if (s->phase == SYNC_WON && node_is_primary(c->self) && c->durable.primary &&
        s->self_ticket <= c->ticket_durable)
        sync_lead_begin(c);
}
