/* Decides whether a shard has a record, and in which mode. sync-replication yes demands one. The
 * other modes have one while the shard and enough voters support them, and otherwise leave the
 * shard to the config epochs. */
#include "sync_private.h"

constexpr uint64_t REVIEW_US = 50 * MS;

static const char few_voters[] =
    "fewer than three primaries have slots, and CLUSTER VOTERS SET has not listed the voters";

enum sync_support sync_support_of(const struct cluster *c, const struct cluster_node *n)
{
    if (n == c->self)
        return c->config.epochs_only ? SYNC_UNSUPPORTED : SYNC_SUPPORTED;
    if (n->sync.unable)
        return SYNC_UNSUPPORTED;
    if (!n->records.bytes)
        return SYNC_SUPPORT_UNKNOWN;
    return node_record_says(n, NODE_RECORD_ALL_MODES) ? SYNC_SUPPORTED : SYNC_UNSUPPORTED;
}

enum sync_mode sync_mode_wanted(const struct cluster *c)
{
    bool inherits_yes = sync_record_is_strict(sync_own_record(c)) && !c->config.sync_switch_off;
    return inherits_yes ? SYNC_MODE_YES : c->config.sync_replication;
}

bool cluster_sync_is_strict(const struct cluster *c)
{
    return c->config.sync_replication == SYNC_MODE_YES || sync_record_is_strict(sync_own_record(c));
}

bool sync_node_may_witness(const struct cluster *c, const struct cluster_node *n)
{
    if (cluster_sync_is_strict(c))
        return n == c->self || n->sync.able;
    return sync_support_of(c, n) == SYNC_SUPPORTED;
}

static bool is_supporter(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return sync_support_of(c, n) == SYNC_SUPPORTED;
}

static bool is_foreign(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return sync_support_of(c, n) == SYNC_UNSUPPORTED;
}

static bool voters_are_enough(uint32_t count, uint32_t all)
{
    return count >= SYNC_VOTERS_LEAST && count > all / 2;
}

const char *cluster_sync_obstacle(const struct cluster *c, const struct cluster_node *primary)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if ((n == primary || n->primary == primary) && is_foreign(c, n, nullptr))
            return "a node of this shard runs Redis, Valkey or slotwire 0.6.0";
    }
    struct cluster_tally foreign = cluster_voters_tally(c, is_foreign, nullptr);
    bool are_listed = cluster_voters(c)->voters.count > 0;
    if (!are_listed && foreign.all < SYNC_VOTERS_LEAST)
        return few_voters;
    if (are_listed ? foreign.passed > 0
                   : !voters_are_enough(foreign.all - foreign.passed, foreign.all))
        return "too many voters run Redis, Valkey or slotwire 0.6.0";
    return nullptr;
}

const char *sync_mode_obstacle(const struct cluster *c)
{
    return cluster_sync_obstacle(c, cluster_shard_of(c->self));
}

/* A node of unknown version could close the record a moment later. */
static bool versions_are_known(const struct cluster *c)
{
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        if (sync_support_of(c, n) == SYNC_SUPPORT_UNKNOWN && sync_node_works(n))
            return false;
    struct cluster_tally known = cluster_voters_tally(c, is_supporter, nullptr);
    if (cluster_voters(c)->voters.count > 0)
        return known.passed > known.all / 2;
    return voters_are_enough(known.passed, known.all);
}

void sync_mode_review(struct cluster *c)
{
    struct sync_choice *choice = &c->sync.choice;
    if (c->now_us < choice->review_us || !node_is_primary(c->self))
        return;
    choice->review_us = c->now_us + REVIEW_US;
    const char *obstacle = sync_mode_obstacle(c);
    if (obstacle != few_voters || choice->few_voters_us == 0)
        choice->few_voters_us = obstacle == few_voters ? c->now_us : 0;
    /* During a failover, the table can lack a voter for a moment. */
    bool may_pass =
        obstacle == few_voters && c->now_us - choice->few_voters_us < cluster_rejoin_us(c);
    choice->must_close = obstacle && !may_pass;
    choice->may_open = !obstacle && (cluster_sync_on(c) || versions_are_known(c));
}

/* Such a node would keep the last record that says yes. */
static bool knows_strict_only_node(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->sync.able && !is_supporter(c, c->nodes[i], nullptr))
            return true;
    return false;
}

void sync_mode_draft(const struct cluster *c, struct sync_record *next)
{
    const struct sync_choice *choice = &c->sync.choice;
    enum sync_mode wanted = sync_mode_wanted(c);
    bool leaves_yes = wanted != SYNC_MODE_YES && next->mode == SYNC_MODE_YES;
    if (leaves_yes)
        next->closing |= !choice->may_open || knows_strict_only_node(c);
    else if (wanted != SYNC_MODE_YES)
        next->closing |= choice->must_close;
    if (next->closing)
        return;
    next->mode = wanted;
    if (wanted != SYNC_MODE_YES)
        next->minimum = 0;
    else if (c->config.sync_replication == SYNC_MODE_YES)
        next->minimum = c->config.min_sync_replicas;
}

void sync_record_impose(struct cluster *c, const struct sync_record *record)
{
    sync_entry_learn(c, sync_entry_find(c, record->shard), record);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i] != c->self)
            sync_record_show(c, c->nodes[i], record);
}

void sync_record_void(struct cluster *c, const struct sync_record *record, const char *cause)
{
    const struct sync_record off = sync_record_voided(record);
    cluster_log(c, LOG_LEVEL_WARNING, "Closing the record of shard %s: %s", off.shard, cause);
    sync_record_impose(c, &off);
}

void sync_on_forgotten(struct cluster *c, const struct cluster_node *n)
{
    const struct sync_record *record = cluster_sync_record(c, n->shard_id);
    if (!sync_record_is_lenient(record) || !sync_record_has_slots(record))
        return;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *other = c->nodes[i];
        if (other != n &&
            (node_in_shard(other, record->shard) || sync_record_member(record, other->id)))
            return;
    }
    sync_record_void(c, record, "the operator has forgotten all its nodes");
}

bool sync_record_has_working_member(const struct cluster *c, const struct sync_record *record)
{
    for (uint32_t i = 0; i < record->member_count; i++) {
        const struct cluster_node *n = cluster_node_find(c, record->members[i].id);
        if (n && sync_node_works(n) && !is_foreign(c, n, nullptr))
            return true;
    }
    return false;
}

static bool lack_majority(const struct cluster *c, const struct sync_witnesses *witnesses)
{
    uint32_t usable = witnesses->count;
    for (uint32_t i = 0; i < witnesses->count; i++) {
        const struct cluster_node *n = cluster_node_find(c, witnesses->ids[i]);
        usable -= n && is_foreign(c, n, nullptr);
    }
    return witnesses->count > 0 && usable <= witnesses->count / 2;
}

void sync_mode_scan(struct cluster *c)
{
    /* Not even a closing record could be stored. */
    const struct sync_record *own = sync_own_record(c);
    if (sync_record_is_lenient(own) &&
        (lack_majority(c, &own->witnesses) || lack_majority(c, &own->former)))
        sync_record_void(c, own, "too many of its witnesses run slotwire 0.6.0");
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (!node_has_slots(n) || !is_foreign(c, n, nullptr) || !sync_node_works(n))
            continue;
        const struct sync_record *record = cluster_sync_record(c, n->shard_id);
        if (sync_record_is_lenient(record) && !sync_record_has_working_member(c, record))
            sync_record_void(c, record, "its primary runs Redis, Valkey or slotwire 0.6.0");
    }
}
