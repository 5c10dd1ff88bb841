/* Advances synchronous replication in each step, and derives the policy for the lcores. */
#include "sync.h"
#include "sync_private.h"

#define POSTPONE_US SECOND
#define DETOUR_MARGIN_US (80 * MS) /* after a LEASE, or its answer, was due */

static enum sync_refusal refusal_of(enum sync_state state)
{
    switch (state) {
    case SYNC_STATE_FEW_VOTERS:
        return SYNC_REFUSAL_FEW_VOTERS;
    case SYNC_STATE_NO_TERM:
        return SYNC_REFUSAL_NO_TERM;
    case SYNC_STATE_NOT_MEMBER:
        return SYNC_REFUSAL_NOT_MEMBER;
    case SYNC_STATE_FEW_REPLICAS:
        return SYNC_REFUSAL_FEW_REPLICAS;
    default:
        return SYNC_REFUSAL_NONE;
    }
}

/* A node that has lost its nodes.conf takes the slots of the keys that it loads, and cannot tell
 * whether its shard has continued without it. A complete small cluster is no such case. */
static bool may_be_replaced(const struct cluster *c)
{
    return c->assigned_count < SLOTS || (c->node_count == 1 && c->env.key_count(c->env.ctx) > 0);
}

/* A primary without replicas is spared the cost of the gate, unless the mode is strict. */
static bool holds_replies(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    if (c->sync.phase != SYNC_LEADING || lead->stored.mode == SYNC_MODE_NO || c->sync.reads_freely)
        return false;
    if (lead->stored.mode == SYNC_MODE_YES)
        return true;
    return lead->established && (c->self->replica_count > 0 || lead->replica_count > 0);
}

/* With cluster-allow-reads-when-down, a primary answers reads although it may have been replaced.
 */
static void free_reads_update(struct cluster *c, enum sync_state state)
{
    struct sync *s = &c->sync;
    bool did = s->reads_freely;
    s->reads_freely = c->config.allow_reads_when_down && !c->ok && !cluster_sync_is_strict(c) &&
                      (state == SYNC_STATE_SERVING || state == SYNC_STATE_NO_TERM) &&
                      (did || cluster_sync_lease_us(c) <= c->now_us);
    s->tenure += s->reads_freely && !did; /* the held writes must not be acknowledged */
}

static void policy_update(struct cluster *c, enum sync_state state)
{
    struct sync *s = &c->sync;
    free_reads_update(c, state);
    struct sync_policy policy;
    memset(&policy, 0, sizeof(policy)); /* it is compared bytewise */
    policy.tenure = s->tenure;
    policy.refusal = s->reads_freely ? SYNC_REFUSAL_DOWN : refusal_of(state);
    if (state == SYNC_STATE_FEW_VOTERS && may_be_replaced(c))
        policy.refusal = SYNC_REFUSAL_NO_TERM;
    policy.holds = holds_replies(c);
    policy.strict = state != SYNC_STATE_OFF && cluster_sync_is_strict(c);
    for (uint32_t i = 0; policy.holds && i < s->lead.replica_count; i++) {
        const struct cluster_node *n = cluster_node_find(c, s->lead.replicas[i].id);
        /* After a power cut, a primary waits for a member that is ahead to replace it. */
        if (n && !node_has(n, BUS_NODE_NOFAILOVER))
            policy.sends_early |= 1u << i;
        policy.replicas[policy.replica_count++] = s->lead.replicas[i].incarnation;
    }
    if (state != SYNC_STATE_OFF && c->self->primary && c->self->primary->sync.able)
        policy.acknowledge_as = s->incarnation;
    if (state == SYNC_STATE_NO_TERM && !s->reads_freely) {
        policy.postpones = c->now_us < s->state_us + POSTPONE_US;
        sync_due(c, s->state_us + POSTPONE_US);
    }
    if (memcmp(&policy, &s->policy, sizeof(policy)) == 0)
        return;
    memcpy(&s->policy, &policy, sizeof(policy));
    c->view_want = CLUSTER_WANT_NOW;
}

static void state_log(struct cluster *c, enum sync_state state)
{
    const char *reason = sync_state_reason(c, state);
    const struct sync_record *record = sync_own_record(c);
    const char *obstacle = state == SYNC_STATE_OFF ? sync_mode_obstacle(c) : NULL;
    bool is_routine = state == SYNC_STATE_SERVING || state >= SYNC_STATE_IN_SYNC;
    if (is_routine && record && record->mode == SYNC_MODE_NO)
        return;
    if (state == SYNC_STATE_OFF)
        cluster_log(c, LOG_LEVEL_WARNING, "Synchronous replication is off%s%s",
                    obstacle ? ": " : "", obstacle ? obstacle : "");
    else if (state == SYNC_STATE_SERVING)
        cluster_log(c, LOG_LEVEL_NOTICE, "Synchronous replication: serving reads and writes");
    else if (state == SYNC_STATE_IN_SYNC)
        cluster_log(c, LOG_LEVEL_NOTICE, "Synchronous replication: this replica is in sync");
    else if (state == SYNC_STATE_OUT_OF_SYNC || state == SYNC_STATE_NO_TERM)
        cluster_log(c, LOG_LEVEL_NOTICE, "Synchronous replication: %s", reason);
    else
        cluster_log(c, LOG_LEVEL_WARNING, "Synchronous replication: rejecting %s: %s",
                    sync_refuses_reads(refusal_of(state)) ? "reads and writes" : "writes", reason);
}

void sync_advance(struct cluster *c, bool timed)
{
    struct sync *s = &c->sync;
    s->due_us = 0;
    if (s->follow.promised_until_us == 0)
        s->follow.promised_until_us = c->now_us + SYNC_LEASE_LONGEST_US;
    if (timed)
        sync_mode_review(c);
    if (s->entry_count == 0 && s->state == SYNC_STATE_OFF && !sync_wanted(c))
        return;
    sync_restart_check(c);
    sync_compare_advance(c);
    sync_resume_advance(c);
    sync_outsider_advance(c);
    sync_term_advance(c);
    if (s->phase == SYNC_LEADING)
        sync_lead_advance(c, timed || s->poked);
    if (s->phase == SYNC_RESIGNED)
        sync_lease_release(c);
    s->poked = false;
    sync_lease_request(c);
    sync_spread_advance(c);
    sync_transfer_advance(c);
    sync_ownership_advance(c);
    enum sync_state state = sync_state_of(c);
    if (state != s->state) {
        s->state = state;
        s->state_us = c->now_us;
        state_log(c, state);
    }
    s->detour_after_us = cluster_sync_on(c) ? sync_lease_interval_us(c) + DETOUR_MARGIN_US : 0;
    policy_update(c, state);
}

void sync_on_replication(struct cluster *c, const struct cluster_replication *replication)
{
    /* The incarnation that appears after a load may be one that the wait set has. */
    if (c->sync.incarnation == 0 && replication->incarnation != 0)
        c->sync.follow.unlisted = false;
    sync_restart_take(c, replication);
    c->sync.wants_resync = replication->wants_resync;
    c->sync.appointed = replication->appointed;
    c->sync.file_is_placed = replication->file_is_placed;
    c->sync.copy = replication->copy;
}

void sync_on_role(struct cluster *c)
{
    struct sync_follow *f = &c->sync.follow;
    c->sync.choice = (struct sync_choice){0};
    f->unlisted = f->online = false;
    f->heard_us = f->yield_us = f->replace_us = f->moved_us = 0;
    c->sync.ownership.heir[0] = '\0';
    if (node_is_primary(c->self))
        return;
    c->self->sync.voted_us = c->sync.accept_loss_until_us = 0;
    /* An election that was abandoned must not lend its term to the next one. */
    if (c->sync.phase != SYNC_IDLE)
        sync_term_end(c, 0);
}

void sync_reset(struct cluster *c, bool hard)
{
    sync_term_end(c, 0);
    c->sync.accept_loss_until_us = 0;
    if (hard)
        sync_free(c);
    /* The node may join another cluster, whose slots these records must not bind. */
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        struct sync_record *record = &c->sync.entries[i]->stored.record;
        record->has_holdings = false;
        memset(record->slots, 0, sizeof(record->slots));
    }
    sync_ownership_update(c);
}

void sync_validate(const struct cluster *c)
{
    const struct sync *s = &c->sync;
    const struct sync_lead *lead = &s->lead;
    for (uint32_t i = 1; i < s->entry_count; i++)
        CHECK(strcmp(s->entries[i - 1]->stored.shard, s->entries[i]->stored.shard) < 0);
    CHECK(s->policy.holds == holds_replies(c));
    if (s->phase != SYNC_LEADING)
        return;
    CHECK(node_is_primary(c->self) && (lead->established || !lead->open));
    if (lead->stored.mode == SYNC_MODE_NO || s->reads_freely ||
        (!lead->established && !s->policy.holds))
        return;
    /* The replies wait for every replica that could be elected. */
    const struct sync_record *records[] = {lead->established ? &lead->stored : NULL,
                                           lead->proposing ? &lead->proposal : NULL};
    for (unsigned r = 0; r < count_of(records); r++) {
        for (uint32_t m = 1; records[r] && m < records[r]->member_count; m++) {
            bool awaited = false;
            for (uint32_t i = 0; i < s->policy.replica_count; i++)
                awaited |= s->policy.replicas[i] == records[r]->members[m].incarnation;
            CHECK(awaited);
        }
    }
}
