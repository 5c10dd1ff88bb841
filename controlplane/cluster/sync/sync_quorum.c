/* Chooses a shard's witnesses, and collects their answers to one PREPARE or STORE (a round).
 *
 * A round needs a majority of the witnesses, and of the former ones during a joint consensus. The
 * rounds that switch the mode on also need a majority of all voters, so that they intersect with
 * the votes of any replica that does not know the record. */
#include "sync_private.h"

bool sync_node_is_able(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->sync.able || n == c->self;
}

bool sync_voters_suffice(const struct cluster *c)
{
    if (cluster_voters(c)->voters.count > 0)
        return true;
    struct cluster_tally able = cluster_voters_tally(c, sync_node_is_able, NULL);
    return able.passed >= SYNC_VOTERS_LEAST && able.passed > able.all / 2;
}

/* Rendezvous hashing: in a large cluster each voter is a witness of a few shards, and a failover
 * changes only their records. Failed voters come last. */
static uint64_t witness_score(const struct cluster *c, const struct cluster_node *n)
{
    /* Not key_hash(): its seed differs between processes, and a successor should agree. */
    uint64_t score = 0;
    for (unsigned i = 0; i < BUS_NAME_SIZE; i++) {
        score ^= (uint64_t)(uint8_t)c->self->shard_id[i] << 8 | (uint8_t)n->id[i];
        score *= UINT64_C(0x9e3779b97f4a7c15);
        score ^= score >> 32;
    }
    score >>= 1;
    return node_has(n, BUS_NODE_FAIL) ? score : score | UINT64_C(1) << 63;
}

void sync_witnesses_choose(const struct cluster *c, const struct sync_witnesses *current,
                           struct sync_witnesses *chosen)
{
    uint64_t scores[SYNC_WITNESSES_MAX];
    *chosen = cluster_voters(c)->voters;
    if (chosen->count > 0)
        return;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        bool is_unknown = sync_support_of(c, n) == SYNC_SUPPORT_UNKNOWN;
        if (!node_has_slots(n) ||
            !(sync_node_may_witness(c, n) || (is_unknown && sync_witnesses_has(current, n->id))))
            continue;
        uint64_t score = witness_score(c, n);
        uint32_t at = chosen->count;
        if (at == SYNC_WITNESSES_MAX) {
            at = 0;
            for (uint32_t j = 1; j < SYNC_WITNESSES_MAX; j++)
                at = scores[j] < scores[at] ? j : at;
            if (scores[at] >= score)
                continue;
        } else {
            chosen->count++;
        }
        scores[at] = score;
        memcpy(chosen->ids[at], n->id, sizeof(chosen->ids[at]));
    }
}

/* Returns the witnesses that count. After CLUSTER VOTERS ACCEPT-LOSS those are the ones among the
 * remaining voters, or failing that the voters themselves. */
static const struct sync_witnesses *counted(const struct cluster *c,
                                            const struct sync_witnesses *witnesses,
                                            struct sync_witnesses *survivors)
{
    const struct sync_witnesses *voters = &cluster_voters(c)->voters;
    if (!cluster_voters_forced(c) || witnesses->count == 0)
        return witnesses;
    survivors->count = 0;
    for (uint32_t i = 0; i < witnesses->count; i++)
        if (sync_witnesses_has(voters, witnesses->ids[i]))
            memcpy(survivors->ids[survivors->count++], witnesses->ids[i], BUS_NAME_SIZE + 1);
    return survivors->count > 0 ? survivors : voters;
}

static bool majority_is(const struct cluster *c, const struct sync_witnesses *witnesses,
                        cluster_node_test *test)
{
    struct sync_witnesses survivors;
    return witnesses->count == 0 ||
           cluster_is_majority(c, counted(c, witnesses, &survivors), test, NULL);
}

static bool is_reachable(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self ||
           (sync_node_may_witness(c, n) && sync_node_works(n) && cluster_link_to(n));
}

bool sync_witnesses_reachable(const struct cluster *c, const struct sync_witnesses *witnesses)
{
    return majority_is(c, witnesses, is_reachable);
}

bool sync_witnesses_have_majority(const struct cluster *c, const struct sync_witnesses *witnesses)
{
    return witnesses->count == 0 || cluster_is_majority(c, witnesses, is_reachable, NULL);
}

/* Safe for the same reason as a first record: a candidate's voters then include a node that has the
 * new one. A replica could miss the newest record, so it does this only while that record's author
 * asks to be replaced. */
bool sync_witnesses_are_lost(struct cluster *c, const struct sync_record *record)
{
    uint64_t *lost_us = &c->sync.witnesses_lost_us;
    bool is_informed = sync_same_id(record->term.node, cluster_shard_of(c->self)->id) &&
                       (node_is_primary(c->self) || sync_primary_yields(c));
    bool are_lost = is_informed && !cluster_sync_is_strict(c) && !cluster_voters_explicit(c) &&
                    !(sync_witnesses_reachable(c, &record->witnesses) &&
                      sync_witnesses_reachable(c, &record->former)) &&
                    cluster_is_quorum(c, is_reachable, NULL);
    if (!are_lost || *lost_us == 0)
        *lost_us = are_lost ? c->now_us : 0;
    return are_lost && c->now_us - *lost_us >= cluster_rejoin_us(c);
}

/* A witness that is flagged FAIL may still answer this node. */
static bool may_answer(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self || (cluster_link_to(n) && !n->suspected);
}

bool sync_term_is_obtainable(const struct cluster *c)
{
    const struct sync_record *record = sync_own_record(c);
    return !record || (majority_is(c, &record->witnesses, may_answer) &&
                       majority_is(c, &record->former, may_answer));
}

static bool is_self(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self;
}

bool sync_round_is_local(const struct cluster *c, const struct sync_record *electorate)
{
    return majority_is(c, &electorate->witnesses, is_self) &&
           majority_is(c, &electorate->former, is_self);
}

static bool has_granted(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->sync.round == c->sync.round &&
           (n != c->self || c->sync.self_ticket <= c->ticket_durable);
}

void sync_round_begin(struct cluster *c)
{
    /* Random, so that an answer to an earlier process of this node does not count. */
    c->sync.round = rng_next(&c->rng) | 1;
    c->sync.round_granted = false;
    c->sync.send_us = 0;
}

static bool is_asked(const struct cluster *c, const struct sync_record *electorate,
                     const struct cluster_node *n)
{
    /* The former primary would otherwise outbid the claim of a forced successor. */
    bool is_deposed = sync_accepts_loss(c) && sync_same_id(electorate->term.node, n->id);
    return ((c->sync.first || cluster_voters_forced(c)) && node_votes(c, n)) || is_deposed ||
           sync_witnesses_has(&electorate->witnesses, n->id) ||
           sync_witnesses_has(&electorate->former, n->id);
}

void sync_round_send(struct cluster *c, const struct sync_record *electorate,
                     struct sync_message *request, bool to_self)
{
    struct sync *s = &c->sync;
    request->sequence = s->round;
    request->flags |= s->first ? SYNC_FIRST : 0;
    if (to_self && c->self->sync.round != s->round &&
        (request->type == SYNC_STORE || is_asked(c, electorate, c->self)))
        sync_witness_take(c, c->self, request);
    if (c->now_us < s->send_us)
        return;
    s->send_us = c->now_us + SYNC_RESEND_US;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && n->sync.round != s->round && is_asked(c, electorate, n))
            sync_send(c, n, request, 0);
    }
}

bool sync_round_granted(const struct cluster *c, const struct sync_record *electorate)
{
    if (!majority_is(c, &electorate->witnesses, has_granted) ||
        !majority_is(c, &electorate->former, has_granted))
        return false;
    return !c->sync.first || cluster_is_quorum(c, has_granted, NULL);
}
