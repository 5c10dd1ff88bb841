/* Resumes a shard whose members have all lost their incarnations, from its most complete copy
 * (docs/internals/sync-replication.md, tests/model/resume.pml). Never with sync-replication yes.
 *
 * A node that the shard needs asks the others for their positions. If it has the best one, it seeks
 * a term without being a member. The answers count only for the record under which they were given,
 * and a witness that has a newer one refuses the term. */
#include <inttypes.h>
#include "sync_private.h"

constexpr unsigned SHARD_TAG_BITS = 20;
constexpr uint64_t SHARD_TAG_MASK = (UINT64_C(1) << SHARD_TAG_BITS) - 1;

/* ---- this node's copy ---- */

/* Terms of different shards are not comparable, so a label also names its shard. */
static uint64_t shard_tag(const char *shard)
{
    uint64_t hash = 0;
    for (unsigned i = 0; i < BUS_NAME_SIZE; i++)
        hash = (hash + (uint8_t)shard[i]) * UINT64_C(0x9e3779b97f4a7c15);
    return hash >> (64 - SHARD_TAG_BITS);
}

void sync_copy_label(struct cluster *c, uint64_t term)
{
    c->sync.label = term << SHARD_TAG_BITS | shard_tag(c->self->shard_id);
    c->sync.label_incarnation = c->sync.incarnation;
}

uint64_t cluster_sync_label(const struct cluster *c, uint64_t incarnation)
{
    return incarnation != 0 && incarnation == c->sync.label_incarnation ? c->sync.label : 0;
}

struct sync_position sync_copy_position(const struct cluster *c, const char *shard)
{
    const struct copy_position *copy = &c->sync.copy;
    if (copy->label == 0 || (copy->label & SHARD_TAG_MASK) != shard_tag(shard))
        return (struct sync_position){0};
    return (struct sync_position){copy->label >> SHARD_TAG_BITS, copy->offset};
}

/* A node that has just moved here still has the keys of another shard. */
static bool has_keys(const struct cluster *c, const struct sync_record *record)
{
    if (c->env.key_count(c->env.ctx) == 0)
        return false;
    if (!record || !sync_record_has_slots(record))
        return true;
    SLOTS_EACH (slot, record->slots) {
        if (c->env.slot_key_count(c->env.ctx, slot) > 0)
            return true;
    }
    return false;
}

bool sync_resume_may_seed(const struct cluster *c)
{
    const struct sync_resume *r = &c->sync.resume;
    const struct cluster_node *n;
    bool has_position = sync_copy_position(c, c->self->shard_id).term != 0;
    bool may_seed = r->round != 0 && c->sync.file_is_placed && node_is_primary(c->self) &&
                    !has_position && has_keys(c, sync_own_record(c));
    for (uint32_t i = 0; may_seed && (n = cluster_replica_next(c, c->self, &i));)
        may_seed = n->sync.copy.round == r->round ? !(n->sync.copy.flags & SYNC_HAS_KEYS)
                                                  : c->now_us - r->since_us < cluster_timeout_us(c);
    return may_seed;
}

static struct sync_copy own_copy(const struct cluster *c, const char *shard)
{
    const struct sync_record *record = cluster_sync_record(c, shard);
    bool is_ours = sync_same_id(shard, c->self->shard_id);
    uint32_t flags = 0;
    if (c->sync.incarnation == 0 && !c->sync.restart.started)
        flags |= SYNC_LOADING;
    if (record && sync_record_has(record, c->self->id, c->sync.incarnation) &&
        !sync_has_left(c, record))
        flags |= SYNC_LISTED;
    if (is_ours && has_keys(c, record))
        flags |= SYNC_HAS_KEYS;
    if (is_ours && sync_resume_may_seed(c))
        flags |= SYNC_SEEDS;
    if (is_ours && !sync_copy_is_unelectable(c))
        flags |= SYNC_STANDING;
    return (struct sync_copy){.position = sync_copy_position(c, shard), .flags = flags};
}

void sync_copy_query_take(struct cluster *c, struct cluster_node *sender,
                          const struct sync_message *m)
{
    const struct sync_copy copy = own_copy(c, m->shard);
    const struct sync_record *known = cluster_sync_record(c, m->shard);
    struct sync_message answer = sync_answer_to(m, SYNC_COPY);
    answer.position = copy.position;
    answer.flags = copy.flags;
    if (known && sync_record_compare(known, &m->record) > 0)
        answer.record = *known;
    sync_send(c, sender, &answer, 0);
}

void sync_copy_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    sender->sync.copy = (struct sync_copy){
        .position = m->position, .flags = m->flags, .round = m->sequence, .answered_us = c->now_us};
}

/* ---- the choice ---- */

static bool is_empty(const struct sync_copy *copy)
{
    return copy->position.term == 0 && !(copy->flags & SYNC_HAS_KEYS);
}

/* Returns a negative number, 0 or a positive number. */
static int copy_compare(const struct sync_copy *a, const struct sync_copy *b)
{
    if ((a->flags ^ b->flags) & SYNC_SEEDS)
        return a->flags & SYNC_SEEDS ? 1 : -1;
    int order = sync_position_compare(a->position, b->position);
    return order != 0 ? order : is_empty(b) - is_empty(a);
}

/* Among equal copies the primary keeps its role. */
static bool wins_tie(const struct cluster *c, const struct cluster_node *n)
{
    if (node_is_primary(n) != node_is_primary(c->self))
        return node_is_primary(n);
    return strcmp(n->id, c->self->id) < 0;
}

/* Returns why this node must not resume, given the answer of n, or nullptr. */
static const char *answer_obstacle(const struct cluster *c, const struct cluster_node *n,
                                   const struct sync_copy *ours)
{
    const struct sync_copy *theirs = &n->sync.copy;
    int order = copy_compare(theirs, ours);
    if (theirs->flags & SYNC_LOADING)
        return "another node of the shard is loading its data";
    if (theirs->flags & SYNC_LISTED && !(ours->flags & SYNC_SEEDS))
        return "a member of the in-sync set has all acknowledged writes, and takes over";
    if (theirs->flags & SYNC_STANDING && (order > 0 || (order == 0 && wins_tie(c, n))))
        return "another node of the shard has a more complete copy, and takes over";
    if (order > 0 && is_empty(ours))
        return "only a replica that cannot be elected has the shard's data. Run CLUSTER FAILOVER "
               "FORCE there";
    return nullptr;
}

/* cluster-replica-validity-factor 0 asks for a failover however old the replica's data is. */
static bool patience_has_ended(const struct cluster *c, const struct sync_copy *ours)
{
    uint64_t limit_us = c->config.sync_resume_timeout_s * SECOND;
    if (c->config.replica_validity_factor == 0 && !is_empty(ours))
        return true;
    return limit_us != 0 && c->now_us - c->sync.resume.since_us >= limit_us;
}

/* The same for a node that has not answered. */
static const char *silence_obstacle(const struct cluster *c, const struct sync_record *record,
                                    const struct cluster_node *n, const struct sync_copy *ours)
{
    if (node_is_survivor(c, c->self) && !node_is_listed(c, n) && !sync_node_works(n))
        return nullptr; /* CLUSTER VOTERS ACCEPT-LOSS has given it up */
    bool may_be_ahead = sync_record_member(record, n->id) || is_empty(ours) ||
                        sync_position_compare(ours->position, record->departed) < 0;
    bool is_expected =
        sync_node_works(n) && c->now_us - c->sync.resume.since_us < cluster_timeout_us(c);
    if (is_expected)
        return "this node waits for the positions of the shard's other copies";
    if (may_be_ahead && !patience_has_ended(c, ours))
        return "an unreachable node of the shard may have more acknowledged writes. Start it, or "
               "run CLUSTER SYNC ACCEPT-LOSS if its data is lost";
    return nullptr;
}

static bool has_copy(const struct cluster *c, const struct sync_record *record,
                     const struct cluster_node *n)
{
    return n != c->self && (node_in_shard(n, record->shard) || sync_record_member(record, n->id)) &&
           sync_support_of(c, n) != SYNC_UNSUPPORTED;
}

/* An answer outranks a silence, so that only the best reachable copy offers ACCEPT-LOSS. */
static const char *obstacle_find(const struct cluster *c, const struct sync_record *record)
{
    const struct sync_copy ours = own_copy(c, record->shard);
    const char *obstacle = nullptr, *silence = nullptr;
    for (uint32_t i = 0; i < c->node_count && !obstacle; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (!has_copy(c, record, n))
            continue;
        bool has_answered = n->sync.copy.round == c->sync.resume.round &&
                            c->now_us - n->sync.copy.answered_us < cluster_timeout_us(c);
        if (has_answered)
            obstacle = answer_obstacle(c, n, &ours);
        else if (!silence)
            silence = silence_obstacle(c, record, n, &ours);
    }
    return obstacle ? obstacle : silence;
}

/* ---- each step ---- */

static bool is_needed(const struct cluster *c, const struct sync_record *record)
{
    if (!record || cluster_sync_is_strict(c) || c->sync.incarnation == 0 ||
        sync_self_is_member(c) || sync_accepts_loss(c) || c->sync.phase > SYNC_WON)
        return false;
    const struct cluster_node *primary = c->self->primary;
    if (node_is_primary(c->self))
        return true;
    return primary && !sync_copy_is_unelectable(c) &&
           (primary->slot_count > 0 || handover_needs_primary(c)) &&
           (node_has(primary, BUS_NODE_FAIL) || sync_follows_outsider(c));
}

static void queries_send(struct cluster *c, const struct sync_record *record)
{
    struct sync_message m = sync_message_of(c, SYNC_COPY_QUERY);
    m.sequence = c->sync.resume.round;
    m.record = *record;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (has_copy(c, record, c->nodes[i]))
            sync_send(c, c->nodes[i], &m, 0);
    c->sync.resume.query_us = c->now_us + SYNC_RESEND_US;
}

static bool is_of_record(const struct sync_resume *r, const struct sync_record *record)
{
    return r->round != 0 && r->version == record->version &&
           sync_term_compare(&r->term, &record->term) == 0;
}

bool sync_resume_is_chosen(const struct cluster *c)
{
    const struct sync_record *record = sync_own_record(c);
    return record && is_of_record(&c->sync.resume, record) && !c->sync.resume.obstacle;
}

void sync_resume_advance(struct cluster *c)
{
    struct sync_resume *r = &c->sync.resume;
    const struct sync_record *record = sync_own_record(c);
    if (!is_needed(c, record)) {
        r->round = 0;
        r->obstacle = nullptr;
        return;
    }
    if (!is_of_record(r, record))
        *r = (struct sync_resume){.term = record->term,
                                  .version = record->version,
                                  .round = rng_next(&c->rng) | 1,
                                  .since_us = c->now_us};
    if (c->now_us >= r->query_us)
        queries_send(c, record);
    sync_due(c, r->query_us);
    /* The operator's data counts unless another node has led the shard since. */
    bool has_led = node_is_primary(c->self) && sync_same_id(record->term.node, c->self->id);
    struct sync_entry *e = sync_entry_find(c, record->shard);
    if (has_led && c->sync.appointed && e->stored.appointed_term != record->term.number) {
        e->stored.appointed_term = record->term.number;
        cluster_persist_soon(c);
    }
    bool is_appointed = has_led && e->stored.appointed_term == record->term.number;
    r->obstacle = is_appointed ? nullptr : obstacle_find(c, record);
    /* Such a primary cannot report its position, and may have writes that this copy lacks. */
    const struct cluster_node *primary = c->self->primary;
    if (!r->obstacle && primary && sync_node_works(primary) &&
        sync_support_of(c, primary) == SYNC_UNSUPPORTED)
        sync_record_void(c, record, "its primary runs Redis, Valkey or slotwire 0.6.0");
}

void sync_resume_report(struct cluster *c)
{
    bool has_others = false;
    for (uint32_t i = 0; i < c->node_count; i++)
        has_others |= has_copy(c, sync_own_record(c), c->nodes[i]);
    const struct sync_register *own = &sync_entry_find(c, c->self->shard_id)->stored;
    if (!has_others || own->appointed_term == own->record.term.number)
        return;
    const struct sync_position at = sync_copy_position(c, c->self->shard_id);
    c->sync.counts.resumes++;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Resuming the shard from this node's copy (term %" PRIu64 ", offset %" PRIu64
                "). No reachable copy is more complete, but acknowledged writes may be lost",
                at.term, at.offset);
}
