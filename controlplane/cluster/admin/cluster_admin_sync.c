/* CLUSTER SYNC, the INFO fields of the in-sync set, and the refusal of commands that could lose
 * acknowledged writes. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include "cluster_admin.h"
#include "cluster_reply.h"
#include "sync.h"
#include "sync_ownership.h"
#include "sync_slots.h"

static const char *const state_names[] = {
    [SYNC_STATE_OFF] = "off",
    [SYNC_STATE_FEW_VOTERS] = "few-voters",
    [SYNC_STATE_NO_TERM] = "no-term",
    [SYNC_STATE_NOT_MEMBER] = "not-member",
    [SYNC_STATE_FEW_REPLICAS] = "few-replicas",
    [SYNC_STATE_SERVING] = "serving",
    [SYNC_STATE_IN_SYNC] = "in-sync",
    [SYNC_STATE_OUT_OF_SYNC] = "out-of-sync",
};

static const char *const mode_names[] = {
    [SYNC_MODE_NO] = "no", [SYNC_MODE_YES] = "yes", [SYNC_MODE_AUTO] = "auto"};

/* ---- status ---- */

/* Returns the status with a record that is never NULL, and is empty if the mode is off. */
static struct sync_status status_get(const struct cluster *c)
{
    static const struct sync_record none;
    struct sync_status status;
    cluster_sync_status(c, &status);
    if (!status.on || !status.record)
        status.record = &none;
    if (status.on && c->config.sync_conflict)
        status.reason = c->config.sync_conflict;
    if (status.mode == SYNC_MODE_AUTO && status.obstacle)
        status.reason = status.obstacle;
    /* An asynchronous shard uses its record only for elections. */
    bool is_routine = status.state == SYNC_STATE_SERVING || status.state >= SYNC_STATE_IN_SYNC;
    if (status.mode == SYNC_MODE_NO && is_routine)
        status.state = SYNC_STATE_OFF;
    return status;
}

static bool replies_wait(const struct sync_status *status)
{
    return status->on && status->mode != SYNC_MODE_NO;
}

static uint32_t replica_count(const struct sync_record *record)
{
    return record->member_count > 0 ? record->member_count - 1 : 0;
}

void cluster_print_sync_info(const struct cluster *c, struct text *text)
{
    const struct sync_status status = status_get(c);
    const struct sync_record *record = status.record;
    text_try_printf(text,
                    "sync_replication_enabled:%d\r\n"
                    "sync_replication_mode:%s\r\n"
                    "sync_replication_unavailable:%d\r\n"
                    "sync_replication_state:%s\r\n"
                    "sync_replication_reason:%.400s\r\n",
                    replies_wait(&status), mode_names[status.mode],
                    status.mode == SYNC_MODE_AUTO && status.obstacle, state_names[status.state],
                    status.reason);
    text_try_printf(text,
                    "sync_replication_stopped:%d\r\n"
                    "sync_replication_rejects_writes:%d\r\n"
                    "sync_replication_term:%" PRIu64 "\r\n"
                    "sync_replication_version:%" PRIu64 "\r\n"
                    "sync_replication_member:%d\r\n"
                    "sync_replication_replicas:%" PRIu32 "\r\n"
                    "sync_replication_min_replicas:%" PRIu32 "\r\n"
                    "sync_replication_members:",
                    sync_refuses_reads(status.policy.refusal),
                    status.policy.refusal != SYNC_REFUSAL_NONE, record->term.number,
                    record->version, status.on && status.member, replica_count(record),
                    record->minimum);
    for (uint32_t i = 0; i < record->member_count; i++)
        text_try_printf(text, "%s%s", i > 0 ? "," : "", record->members[i].id);
    text_try_printf(text, "\r\nsync_replication_witnesses:");
    for (uint32_t i = 0; i < record->witnesses.count; i++)
        text_try_printf(text, "%s%s", i > 0 ? "," : "", record->witnesses.ids[i]);
    text_try_printf(text,
                    "\r\n"
                    "sync_terms_won:%" PRIu64 "\r\n"
                    "sync_terms_lost:%" PRIu64 "\r\n"
                    "sync_replicas_joined:%" PRIu64 "\r\n"
                    "sync_replicas_removed:%" PRIu64 "\r\n"
                    "sync_losses_accepted:%" PRIu64 "\r\n"
                    "sync_resumes:%" PRIu64 "\r\n",
                    status.counts.terms_won, status.counts.terms_lost,
                    status.counts.replicas_joined, status.counts.replicas_removed,
                    status.counts.losses_accepted, status.counts.resumes);
}

static void number_field(struct cluster_reply *r, const char *name, uint64_t value)
{
    cluster_reply_word(r, name);
    cluster_reply_integer(r, (int64_t)value);
}

static void text_field(struct cluster_reply *r, const char *name, const char *value)
{
    cluster_reply_word(r, name);
    cluster_reply_word(r, value);
}

static void status_reply(struct cluster *c, const struct cluster_admin *admin)
{
    const struct sync_status status = status_get(c);
    const struct sync_record *record = status.record;
    struct cluster_reply r = {.resp3 = admin->resp3};
    char incarnation[24];
    snprintf(incarnation, sizeof(incarnation), "%" PRIu64, status.incarnation);
    cluster_reply_map(&r, 12);
    number_field(&r, "enabled", replies_wait(&status));
    text_field(&r, "state", state_names[status.state]);
    text_field(&r, "reason", status.reason);
    number_field(&r, "term", record->term.number);
    number_field(&r, "version", record->version);
    number_field(&r, "member", status.on && status.member);
    number_field(&r, "replicas", replica_count(record));
    number_field(&r, "min-replicas", record->minimum);
    cluster_reply_word(&r, "members");
    cluster_reply_array(&r, record->member_count);
    for (uint32_t i = 0; i < record->member_count; i++)
        cluster_reply_word(&r, record->members[i].id);
    cluster_reply_word(&r, "witnesses");
    cluster_reply_array(&r, record->witnesses.count);
    for (uint32_t i = 0; i < record->witnesses.count; i++)
        cluster_reply_word(&r, record->witnesses.ids[i]);
    text_field(&r, "incarnation", incarnation);
    text_field(&r, "mode", mode_names[status.mode]);
    cluster_reply_send(c, admin, &r);
}

static void accept_loss(struct cluster *c, const struct cluster_admin *admin)
{
    const char *refusal =
        admin->argc == 3 ? sync_accept_loss_of(c, admin->argv[2]) : sync_accept_loss(c);
    if (refusal)
        cluster_admin_error(c, admin, "%s", refusal);
    else
        cluster_admin_ok_settled(c, admin);
}

void admin_sync(struct cluster *c, const struct cluster_admin *admin)
{
    if (slice_equal_word(admin->argv[1], "status") && admin->argc == 2)
        status_reply(c, admin);
    else if (slice_equal_word(admin->argv[1], "accept-loss"))
        accept_loss(c, admin);
    else
        admin_syntax_error(c, admin);
}

/* ---- refusals ---- */

/* Returns the record of a shard if it has sync-replication yes and slots, otherwise NULL. */
static const struct sync_record *record_in_force(const struct cluster *c, const char *shard_id)
{
    const struct sync_record *record = shard_id[0] ? cluster_sync_record(c, shard_id) : NULL;
    if (!sync_record_is_strict(record))
        return NULL;
    if (sync_record_has_slots(record))
        return record;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->slot_count > 0 && strcmp(c->nodes[i]->shard_id, shard_id) == 0)
            return record;
    return NULL;
}

static bool is_working_member(const struct sync_record *record, const struct cluster_node *n)
{
    return n && !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL | BUS_NODE_NOADDR) &&
           sync_record_member(record, n->id);
}

/* Only an open replication link shows that another member has its data, because a primary that has
 * left the set accepts no replicas. */
bool admin_sync_refuses_drop(struct cluster *c, const struct cluster_admin *admin,
                             const struct cluster_node *next_primary)
{
    const struct sync_record *record = record_in_force(c, c->self->shard_id);
    if (record && next_primary && strcmp(next_primary->shard_id, record->shard) != 0 &&
        sync_holds_handover(c)) {
        cluster_admin_error(c, admin,
                            "This replica is in the in-sync set, and its shard is handing over "
                            "slots. Try again when the slot migration has ended");
        return true;
    }
    if (!record || node_is_primary(c->self) || !sync_may_be_member(c, record->shard) ||
        (next_primary && strcmp(next_primary->shard_id, record->shard) == 0) ||
        c->env.key_count(c->env.ctx) == 0)
        return false;
    /* The link to a primary that has lost power stays open. A moved replica keeps its data. */
    if (c->replication.link_up && is_working_member(record, c->self->primary) &&
        (next_primary || sync_primary_leads(c)))
        return false;
    cluster_admin_error(c, admin,
                        "This replica is in the in-sync set and has no link to its primary or no "
                        "lease from it, so it may hold the last copy of acknowledged writes. Fail "
                        "over to it first");
    return true;
}

bool admin_sync_refuses_close(struct cluster *c, const struct cluster_admin *admin, unsigned slot,
                              const struct cluster_node *with)
{
    const struct cluster_node *peer = cluster_slot_migrating(c, slot);
    if (!peer)
        peer = cluster_slot_importing(c, slot);
    if (!peer || (with && with != peer) || !sync_slots_by_key_obstacle(c, peer))
        return false;
    cluster_admin_error(
        c, admin,
        "With sync-replication yes, closing the move of slot %u could hide answered writes. Set "
        "sync-replication auto on both primaries, and finish the move",
        slot);
    return true;
}

static bool may_be_last_member(const struct cluster *c, const struct cluster_node *n)
{
    const struct sync_record *record = record_in_force(c, cluster_shard_of(n)->shard_id);
    if (!record || !sync_record_member(record, n->id))
        return false;
    for (uint32_t i = 0; i < record->member_count; i++) {
        const struct cluster_node *other = cluster_node_find(c, record->members[i].id);
        if (other != n && is_working_member(record, other))
            return false;
    }
    return true;
}

bool admin_sync_refuses_forget(struct cluster *c, const struct cluster_admin *admin,
                               const struct cluster_node *n)
{
    for (unsigned slot = 0; c->moving_count > 0 && slot < SLOTS; slot++)
        if (admin_sync_refuses_close(c, admin, slot, n))
            return true;
    if (may_be_last_member(c, n))
        cluster_admin_error(c, admin,
                            "Node %s may be the last member of its shard's in-sync set. Move the "
                            "shard's slots first, or if the shard is lost, run CLUSTER SYNC "
                            "ACCEPT-LOSS %s on a new node",
                            n->id, n->id);
    else if (sync_ownership_needs_node(c, n))
        cluster_admin_error(c, admin,
                            "Node %s has the slots of a shard with sync-replication yes. Fail "
                            "over first",
                            n->id);
    else
        return false;
    return true;
}
