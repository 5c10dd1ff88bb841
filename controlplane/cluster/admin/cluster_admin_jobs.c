/* CLUSTER MIGRATESLOTS, GETSLOTMIGRATIONS and CANCELSLOTMIGRATIONS, with Valkey 9's replies. */
#include <stdlib.h>
#include <string.h>
#include "cluster_admin.h"
#include "cluster_reply.h"
#include "numbers.h"
#include "reserve.h"
#include "slot_jobs.h"
#include "sync_slots.h"
#include "sync.h"
#include "sync_status.h"

/* ---- MIGRATESLOTS ---- */

struct request {
    const struct cluster_node *target;
    uint8_t slots[BUS_SLOTS_SIZE];
    bool no_evict;
};

struct parser {
    struct cluster *c;
    const struct cluster_admin *admin;
    uint32_t at;                  /* the next argument */
    uint8_t used[BUS_SLOTS_SIZE]; /* by the earlier requests */
};

/* Sends the error and evaluates to false. */
#define REFUSE(p, ...) (cluster_admin_error((p)->c, (p)->admin, __VA_ARGS__), false)

static bool is_number(const struct parser *p, uint32_t at, int64_t *value)
{
    return at < p->admin->argc && parse_i64(p->admin->argv[at], value);
}

static bool range_add(struct parser *p, struct request *r, unsigned first, unsigned last)
{
    for (unsigned slot = first; slot <= last; slot++) {
        if (!p->c->slots[slot])
            return REFUSE(p, "Slot %u has no node served.", slot);
        if (bus_slot_get(r->slots, slot))
            return REFUSE(p, "Slot range %u-%u overlaps with a previous range.", first, last);
        bus_slot_set(r->slots, slot, true);
    }
    return true;
}

static bool ranges_parse(struct parser *p, struct request *r)
{
    int64_t first, last;
    uint32_t begin = p->at;
    for (; is_number(p, p->at, &first); p->at += 2) {
        if (p->at + 1 == p->admin->argc)
            return REFUSE(p, "No end slot for final slot range");
        if (first < 0 || first >= SLOTS || !is_number(p, p->at + 1, &last) || last < 0 ||
            last >= SLOTS)
            return REFUSE(p, "Invalid or out of range slot");
        if (first > last)
            return REFUSE(p, "Start slot number %d is greater than end slot number %d.", (int)first,
                          (int)last);
        if (!range_add(p, r, (unsigned)first, (unsigned)last))
            return false;
    }
    return p->at > begin || REFUSE(p, "No slot ranges specified");
}

static bool slots_check(struct parser *p, const struct request *r)
{
    const struct cluster *c = p->c;
    const struct cluster_node *owner = cluster_slot_node(c, bus_slot_next(r->slots, 0, true));
    const struct slot_job *job = slot_job_overlap(c, false, r->slots);
    const struct handover *fence = handover_overlap(c, HANDOVER_FENCED, r->slots);
    SLOTS_EACH (slot, r->slots) {
        if (cluster_slot_node(c, slot) != owner)
            return REFUSE(p, "Requested slots span multiple shards");
    }
    if (owner != c->self)
        return REFUSE(p, "Slots are not served by this node.");
    if (job || fence)
        return REFUSE(p, "I am already migrating slot %u.",
                      slots_common(r->slots, job ? job->slots : fence->record.slots));
    if (slots_common(r->slots, p->used) < SLOTS)
        return REFUSE(p, "Slot ranges in migrations overlap");
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++)
        p->used[i] |= r->slots[i];
    return true;
}

/* A handover addresses the target by its shard. */
static bool shard_is_unique(const struct cluster *c, const struct cluster_node *target)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != target && node_has_slots(n) && strcmp(n->shard_id, target->shard_id) == 0)
            return false;
    }
    return handover_leader(c, target->shard_id) == target;
}

static bool target_parse(struct parser *p, struct request *r)
{
    const struct cluster_admin *admin = p->admin;
    if (p->at + 2 > admin->argc || !slice_equal_word(admin->argv[p->at], "node"))
        return REFUSE(p, "syntax error");
    struct slice id = admin->argv[p->at + 1];
    int shown = (int)(id.len < 128 ? id.len : 128);
    p->at += 2;
    if (id.len != BUS_NAME_SIZE)
        return REFUSE(p, "Invalid node name: %.*s", shown, (const char *)id.data);
    const struct cluster_node *n = r->target = cluster_node_find(p->c, id.data);
    if (!n || node_has(n, BUS_NODE_HANDSHAKE))
        return REFUSE(p, "Unknown node name: %.*s", shown, (const char *)id.data);
    if (n == p->c->self)
        return REFUSE(p, "Target node can not be this node.");
    if (!node_is_primary(n))
        return REFUSE(p, "Target node is not a master");
    if (n->arbiter)
        return REFUSE(p, "An arbiter cannot have slots");
    if (node_has(n, BUS_NODE_FAIL) || !n->ip[0] || (!n->handover.able && !n->handover.unable))
        return REFUSE(p, "Target node is not reachable on the cluster bus");
    if (n->handover.able && !n->shard_id[0])
        return REFUSE(p, "Target node has not announced its shard yet: try again");
    if (n->handover.able && !shard_is_unique(p->c, n))
        return REFUSE(p, "Target node is not the only primary of its shard");
    const char *why = sync_slots_target_obstacle(p->c, n);
    if (why && (node_has_slots(n) || n->sync.unable))
        return REFUSE(p, "%s", why);
    return true;
}

/* valkey-cli 9.1 sends this word with its terminating NUL. */
static bool is_slotsrange(struct slice word)
{
    word.len -= word.len > 0 && word.data[word.len - 1] == '\0';
    return slice_equal_word(word, "slotsrange");
}

/* Returns the number of requests, or 0 after an error reply. */
static uint32_t requests_parse(struct parser *p, struct request *requests)
{
    uint32_t count = 0;
    bool ok = true;
    while (ok && p->at < p->admin->argc) {
        struct request *r = &requests[count];
        if (!is_slotsrange(p->admin->argv[p->at++]))
            ok = REFUSE(p, "syntax error");
        else if (p->c->jobs.active_count + ++count > MIGRATION_JOBS_MAX)
            ok = REFUSE(p, "Too many slot migrations: the limit is %d", MIGRATION_JOBS_MAX);
        else
            ok = ranges_parse(p, r) && slots_check(p, r) && target_parse(p, r);
        if (ok && p->at < p->admin->argc && slice_equal_word(p->admin->argv[p->at], "noevict")) {
            r->no_evict = true;
            p->at++;
        }
    }
    return ok ? count : 0;
}

void admin_migrateslots(struct cluster *c, const struct cluster_admin *admin)
{
    const char *why = slot_jobs_obstacle(c);
    if (why || (why = sync_slots_state_obstacle(c, false))) {
        cluster_admin_error(c, admin, "%s", why);
        return;
    }
    struct request *requests = calloc(MIGRATION_JOBS_MAX, sizeof(*requests));
    if (!requests) {
        cluster_admin_error(c, admin, "out of memory");
        return;
    }
    struct parser p = {.c = c, .admin = admin, .at = 1};
    uint32_t count = requests_parse(&p, requests);
    for (uint32_t i = 0; i < count; i++)
        slot_export_start(c, requests[i].target, requests[i].slots, requests[i].no_evict);
    if (count > 0)
        cluster_admin_ok(c, admin);
    free(requests);
}

/* ---- CANCELSLOTMIGRATIONS ---- */

void admin_cancelslotmigrations(struct cluster *c, const struct cluster_admin *admin)
{
    bool force = admin->argc == 2, late = false;
    if (force && !slice_equal_word(admin->argv[1], "force")) {
        admin_syntax_error(c, admin);
        return;
    }
    if (force && cluster_sync_on(c) && handover_in_doubt(c)) {
        if (!cluster_sync_is_strict(c) && sync_leads(c) && !sync_accept_loss(c)) {
            cluster_admin_ok_settled(c, admin);
            return;
        }
        cluster_admin_error(c, admin,
                            "The target may have answered writes with synchronous replication. "
                            "Bring its shard back, or run CLUSTER SYNC ACCEPT-LOSS on this node");
        return;
    }
    bool abandoned = force && handover_abandon(c), cancelled = false;
    for (struct slot_job *job = c->jobs.active; job; job = job->next_active) {
        if (job->importing || job->state >= JOB_CLOSING)
            continue;
        if (slot_export_cancel(c, job))
            cancelled = true;
        else
            late = true;
    }
    if (abandoned)
        cluster_admin_ok_settled(c, admin);
    else if (cancelled)
        admin_ok_seen(c, admin);
    else if (late)
        cluster_admin_error(c, admin, "Too late to cancel: the target may already own the slots");
    else
        cluster_admin_error(c, admin, "No migrations ongoing");
}

/* ---- GETSLOTMIGRATIONS ---- */

static const char *const state_words[] = {
    [JOB_CONNECTING] = "connecting",
    [JOB_ESTABLISHING] = "reading-establish-response",
    [JOB_SNAPSHOTTING] = "snapshotting",
    [JOB_REPLICATING] = "replicating",
    [JOB_FENCING] = "waiting-to-pause",
    [JOB_PAUSING] = "waiting-to-pause",
    [JOB_PAUSED] = "failover-paused",
    [JOB_GRANTING] = "failover-paused",
    [JOB_GRANTED] = "failover-granted",
    [JOB_IN_DOUBT] = "in-doubt",
    [JOB_AWAITING_ACK] = "waiting-for-ack",
    [JOB_RECEIVING] = "receiving-snapshot",
    [JOB_CATCHING_UP] = "waiting-for-replicas",
    [JOB_AWAITING_PAUSE] = "waiting-for-paused",
    [JOB_CONFIRMING] = "waiting-for-replicas",
    [JOB_REQUESTED] = "failover-requested",
    [JOB_CLAIMING] = "failover-granted",
    [JOB_CLOSING] = "cleaning-up",
    [JOB_SUCCESS] = "success",
    [JOB_FAILED] = "failed",
    [JOB_CANCELLED] = "cancelled",
};

static void word_field(struct cluster_reply *r, const char *name, const char *value)
{
    cluster_reply_word(r, name);
    cluster_reply_word(r, value);
}

static void number_field(struct cluster_reply *r, const char *name, uint64_t value)
{
    cluster_reply_word(r, name);
    cluster_reply_integer(r, (int64_t)value);
}

static void job_reply(const struct cluster *c, const struct slot_job *job, struct cluster_reply *r)
{
    struct migration_progress progress = job->progress;
    if (!job->importing && job->attached && c->env.migration_progress)
        c->env.migration_progress(c->env.ctx, job->id, &progress);
    cluster_reply_map(r, job->importing ? 12 : 16);
    word_field(r, "name", job->name);
    word_field(r, "operation", job->importing ? "IMPORT" : "EXPORT");
    cluster_reply_word(r, "slot_ranges");
    cluster_reply_bulk(r, slice_from(job->ranges, job->ranges_len));
    word_field(r, "target_node", job->importing ? c->self->id : job->peer);
    word_field(r, "source_node", job->importing ? job->peer : c->self->id);
    number_field(r, "create_time", job->created_ms / 1000);
    number_field(r, "last_update_time", job->updated_ms / 1000);
    number_field(r, "last_ack_time", job->acked_ms / 1000);
    word_field(r, "state", state_words[job->state]);
    word_field(r, "message", job->message);
    number_field(r, "cow_size", 0);
    number_field(r, "remaining_repl_size", progress.remaining_bytes);
    if (job->importing)
        return;
    number_field(r, "sent_slots", progress.sent_slots);
    number_field(r, "sent_keys", progress.sent_keys);
    number_field(r, "sent_bytes", progress.sent_bytes);
    number_field(r, "write_pause_us", job->pause_length_us);
}

void admin_getslotmigrations(struct cluster *c, const struct cluster_admin *admin)
{
    struct cluster_reply r = {.resp3 = admin->resp3};
    size_t count = 0;
    for (const struct slot_job *job = c->jobs.all; job; job = job->next)
        count += job->state != JOB_QUEUED;
    cluster_reply_array(&r, count);
    for (const struct slot_job *job = c->jobs.all; job; job = job->next)
        if (job->state != JOB_QUEUED)
            job_reply(c, job, &r);
    cluster_reply_send(c, admin, &r);
}
