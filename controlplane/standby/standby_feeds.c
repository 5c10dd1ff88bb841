/* The feeds of a standby primary. Before each start, a query checks that the node at that address
 * belongs to the source and has not lost its data. The sender notices only the moves after its
 * start, so a second query then asks for those in between. */
#include <inttypes.h>
#include <stdlib.h>
#include "check.h"
#include "config.h"
#include "log.h"
#include "site_plan.h"
#include "standby_private.h"

#define RETRY_US 200000
#define REDIS_RETRY_US 1000000 /* each start may cost Redis a fork */
#define HALTED_RETRY_US 1000000
#define REDIS_DOUBLINGS 6
#define RATE_PERIOD_US 5000000
#define BACKLOG_WARNING_US 600000000

struct standby_feed {
    struct standby_feed *next;
    struct standby *owner;
    struct site_address to;
    uint64_t slots[SLOTS / 64];
    struct site_query probe;
    struct feed_job job;
    bool runs;            /* an lcore has the job */
    bool obsolete;        /* freed once the job has ended */
    bool copy_is_counted; /* INFO shows the job's partial copy */
    unsigned attempts, failed_jobs;
    uint64_t due_us;
    struct standby_guard guard;
    /* The source's nodes are asked for their breaks in the order of their IDs. */
    enum { SURVEY_NONE, SURVEY_RUNS, SURVEY_DONE } survey;
    char surveyed[NODE_ID_SIZE];
    bool surveyed_has_slots;
    uint64_t backlog_bytes, needed_bytes, rate_us;
    struct site_offset rate_from;
};

unsigned standby_slots_first(const uint64_t *slots)
{
    for (unsigned i = 0; i < SLOTS / 64; i++)
        if (slots[i])
            return i * 64 + (unsigned)__builtin_ctzll(slots[i]);
    return SLOTS;
}

static void slots_remove(uint64_t *slots, const uint64_t *removed)
{
    for (unsigned i = 0; i < SLOTS / 64; i++)
        slots[i] &= ~removed[i];
}

static void counts_add(struct standby_counts *sum, const struct feed_job *job)
{
#define ADD(field) sum->field += atomic_load_explicit(&job->field, memory_order_relaxed)
    ADD(bytes);
    ADD(wire_bytes);
    ADD(output_bytes);
    ADD(reconciled_slots);
    ADD(copied_commands);
}

static bool is_up(const struct standby_feed *f)
{
    return f->runs && !f->obsolete && atomic_load_explicit(&f->job.up, memory_order_relaxed);
}

static bool has_conflict(const struct standby_feed *f)
{
    return is_up(f) && atomic_load_explicit(&f->job.library_conflict, memory_order_relaxed);
}

/* ---- one feed ---- */

static void retry_later(struct standby_feed *f, const char *problem)
{
    struct standby *s = f->owner;
    if (problem[0])
        standby_complain(s, &f->to, problem);
    f->attempts++;
    f->survey = SURVEY_NONE;
    standby_guard_forget(&f->guard);
    f->due_us = s->now_us + (s->record.kind == SITE_SLOTWIRE ? RETRY_US : REDIS_RETRY_US);
    if (f->guard.checked)
        f->due_us = s->now_us + HALTED_RETRY_US;
}

static void on_ended(struct mail *mail, void *control)
{
    struct standby_feed *f = container_from(mail, struct standby_feed, job.ended);
    struct standby *s = f->owner;
    struct site_position at;
    (void)site_slots_get(s->host.positions(s->host.arg), standby_slots_first(f->slots), &at);
    if (is_up(f) && at.state == SITE_SLOT_FOLLOWS)
        f->attempts = f->failed_jobs = 0;
    f->runs = false;
    site_query_close(&f->probe); /* the answer to backlog_check() must not pass for a check */
    s->due_us = 0;
    f->guard.failed_saves = f->job.save_failed ? f->guard.failed_saves + 1 : 0;
    counts_add(&s->ended, &f->job);
    retry_later(f, f->job.error);
    if (!f->job.error[0])
        f->due_us = 0;
    else if (f->job.save_failed)
        f->due_us = s->now_us + (f->job.save_refused ? 0 : STANDBY_SAVE_RETRY_US);
    else if (s->record.kind != SITE_SLOTWIRE)
        f->due_us = s->now_us + ((uint64_t)REDIS_RETRY_US << f->failed_jobs);
    f->failed_jobs += f->failed_jobs < REDIS_DOUBLINGS;
}

/* Returns true if the slots have all that the demoted source has ever acknowledged. After a
 * failover or a restart there, a new feed could only take writes back. */
static bool is_final(const struct standby_feed *f)
{
    const struct standby_host *host = &f->owner->host;
    const struct site_record *source = &f->probe.remote.record;
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        struct site_position at;
        last = site_slots_get(host->positions(host->arg), first, &at);
        if ((at.state != SITE_SLOT_FOLLOWS || at.final_generation != source->generation) &&
            standby_slots_within(f->slots, first, last) > 0)
            return false;
    }
    return source->role == SITE_DEMOTED;
}

/* Returns NULL if the feed may start, and "" if it need not. */
static const char *probe_obstacle(struct standby_feed *f)
{
    const struct site_remote *node = &f->probe.remote;
    const char *obstacle = site_source_obstacle(&f->owner->record, node);
    uint64_t its[SLOTS / 64];
    if (obstacle)
        return obstacle;
    if (is_final(f))
        return "";
    if (node->loading || (node->breaks.data && !node->breaks_replid[0]))
        return "it is loading its data, or has no link to its primary";
    struct site_address self = site_remote_address(node, node->list.myself);
    (void)site_plan_slots(node, site_plan_shard_at(node, &self), f->slots, its);
    return memcmp(its, f->slots, sizeof(its)) != 0 ? "its slots have changed" : NULL;
}

static void job_start(struct standby_feed *f)
{
    struct standby *s = f->owner;
    f->job = (struct feed_job){.port = (uint16_t)f->to.port,
                               .save_refused = f->guard.save_refused,
                               .awaits_recheck = f->probe.remote.breaks.data != NULL,
                               .control = s->cluster.control,
                               .ended.run = on_ended};
    memcpy(f->job.address, f->probe.address, sizeof(f->job.address));
    memcpy(f->job.slots, f->slots, sizeof(f->slots));
    memcpy(f->job.unproved, f->guard.unproved, sizeof(f->job.unproved));
    standby_copies_name(s, true, f->job.save_name);
    memcpy(f->job.replid, f->guard.evidence.replid, sizeof(f->job.replid));
    standby_guard_forget(&f->guard);
    f->runs = true;
    f->copy_is_counted = false;
    s->host.feed_start(s->host.arg, &f->job, s->record.kind);
}

/* The backlog must hold the writes of a failover, or the feed has to reconcile afterwards. */
static void backlog_check(struct standby_feed *f)
{
    struct standby *s = f->owner;
    struct site_position at;
    (void)site_slots_get(s->host.positions(s->host.arg), standby_slots_first(f->slots), &at);
    uint64_t outage_ms = standby_guard_grace_us() / 1000;
    uint64_t needed = 0;
    if (strcmp(at.source.id, f->rate_from.id) == 0 && at.source.offset > f->rate_from.offset)
        needed = (at.source.offset - f->rate_from.offset) * outage_ms /
                 ((s->now_us - f->rate_us) / 1000);
    f->rate_from = at.source;
    f->rate_us = s->now_us;
    if (needed <= f->backlog_bytes || s->now_us < s->small_backlog_us)
        return;
    f->needed_bytes = needed;
    site_query_start(&f->probe, &f->to, SITE_WITH_INFO, s->now_us); /* it may have been raised */
}

static void backlog_warn(struct standby_feed *f)
{
    if (f->needed_bytes <= f->backlog_bytes)
        return;
    f->owner->small_backlog_us = f->owner->now_us + BACKLOG_WARNING_US;
    log_warning("repl-backlog-size of %s:%u is too small to resume after a failover: set it to at "
                "least %" PRIu64 "mb on all nodes of both sites",
                f->to.host, f->to.port, (f->needed_bytes >> 20) + 1);
}

/* Queries the next node. After the last one, feed_round() probes the owner again. */
static void survey_continue(struct standby_feed *f)
{
    const struct site_remote *source = &f->owner->source;
    const struct listed_node *nodes = source->list.nodes, *next = NULL;
    for (const struct listed_node *n = nodes; n < nodes + source->list.count; n++) {
        if (n->arbiter || n->handshake)
            continue;
        if (n->failing)
            standby_guard_collect(&f->guard, NULL, n->slots > 0);
        else if (strcmp(n->id, f->surveyed) > 0 && (!next || strcmp(n->id, next->id) < 0))
            next = n;
    }
    f->survey = next ? SURVEY_RUNS : SURVEY_DONE;
    if (!next)
        return;
    struct site_address to = site_remote_address(source, (unsigned)(next - nodes));
    memcpy(f->surveyed, next->id, sizeof(f->surveyed));
    f->surveyed_has_slots = next->slots > 0;
    site_query_start(&f->probe, &to, SITE_WITH_INFO | SITE_WITH_HISTORY, f->owner->now_us);
}

static void survey_round(struct standby_feed *f, enum site_query_state state)
{
    const struct site_remote *node = &f->probe.remote;
    if (state != QUERY_FAILED && state != QUERY_ANSWERED)
        return;
    if (state == QUERY_FAILED)
        standby_complain(f->owner, &node->address, f->probe.error);
    bool counts = state == QUERY_ANSWERED && site_is_other(&f->owner->record, node);
    standby_guard_collect(&f->guard, counts ? node : NULL, f->surveyed_has_slots);
    survey_continue(f);
}

/* Starts the job if the guard allows it, and returns whether it has. */
static bool job_try(struct standby_feed *f)
{
    enum guard_result result = standby_guard_check(f->owner, &f->guard, &f->probe.remote, f->slots,
                                                   f->survey == SURVEY_DONE);
    if (result == GUARD_PASSES) {
        job_start(f);
    } else if (result == GUARD_SURVEYS) {
        standby_guard_forget(&f->guard); /* the owner is asked again */
        f->surveyed[0] = '\0';
        survey_continue(f);
    } else {
        retry_later(f, "");
    }
    return result == GUARD_PASSES;
}

static bool awaits_recheck(const struct standby_feed *f)
{
    return f->runs && atomic_load_explicit(&f->job.awaits_recheck, memory_order_relaxed);
}

static void recheck_round(struct standby_feed *f)
{
    struct standby *s = f->owner;
    if (f->probe.state == QUERY_IDLE && is_up(f) && s->now_us >= f->due_us)
        site_query_start(&f->probe, &f->to, SITE_WITH_INFO | SITE_WITH_HISTORY, s->now_us);
    enum site_query_state state = site_query_poll(&f->probe, s->cluster.links, s->now_us);
    if (state == QUERY_FAILED) {
        standby_complain(s, &f->to, f->probe.error);
        f->due_us = s->now_us + RETRY_US;
    }
    if (state != QUERY_ANSWERED)
        return;
    if (strcmp(f->probe.remote.breaks_replid, f->job.replid) == 0) {
        standby_guard_recheck(s, &f->probe.remote, f->slots, f->job.moved);
        if (standby_slots_first(f->job.moved) < SLOTS && standby_copies_are_full(s))
            atomic_store_explicit(&f->job.save_refused, true, memory_order_relaxed);
        atomic_store_explicit(&f->job.awaits_recheck, false, memory_order_release);
    } else {
        feed_stop(&f->job);
        f->due_us = UINT64_MAX;
    }
    site_query_close(&f->probe);
}

static void feed_round(struct standby_feed *f)
{
    struct standby *s = f->owner;
    if (s->record.role == SITE_HALTED)
        feed_stop(&f->job);
    if (!f->copy_is_counted && atomic_load_explicit(&f->job.has_saved, memory_order_relaxed)) {
        f->copy_is_counted = true;
        s->copies.scan_due_us = 0;
    }
    if (has_conflict(f))
        standby_complain(s, &f->to,
                         "the function libraries of the source's shards conflict. Load the same "
                         "version on all of them");
    if (awaits_recheck(f)) {
        recheck_round(f);
        return;
    }
    if (f->probe.state == QUERY_IDLE && f->runs && s->now_us >= f->rate_us + RATE_PERIOD_US)
        backlog_check(f);
    if (f->probe.state == QUERY_IDLE && !f->runs && s->now_us >= f->due_us) {
        unsigned primary = site_plan_shard_at(&s->source, &f->to);
        if (primary != NODE_NONE)
            f->to = site_plan_supplier(&s->source, primary, f->attempts);
        site_query_start(&f->probe, &f->to, SITE_WITH_INFO | SITE_WITH_HISTORY, s->now_us);
    }
    enum site_query_state state = site_query_poll(&f->probe, s->cluster.links, s->now_us);
    if (f->survey == SURVEY_RUNS) {
        survey_round(f, state);
        return;
    }
    if (state == QUERY_FAILED && !f->runs)
        retry_later(f, f->probe.error);
    if (state != QUERY_ANSWERED)
        return;
    f->backlog_bytes = f->probe.remote.backlog_bytes;
    /* Without a quorum, this node may have missed its site's promotion. */
    const char *obstacle = f->runs ? NULL : s->site->stored ? probe_obstacle(f) : "";
    if (obstacle) {
        retry_later(f, obstacle);
        return;
    }
    if (f->runs)
        backlog_warn(f);
    else if (!job_try(f) || awaits_recheck(f))
        return;
    site_query_close(&f->probe);
}

/* ---- all feeds ---- */

static void plan(struct standby *s)
{
    uint64_t open[SLOTS / 64], slots[SLOTS / 64];
    bool ending = false;
    bool unstable =
        s->record.kind != SITE_SLOTWIRE && s->now_us < s->source_since_us + REDIS_RETRY_US;
    memcpy(open, s->slots, sizeof(open));
    for (struct standby_feed *f = s->feeds; f; f = f->next) {
        unsigned primary = site_plan_shard_at(&s->source, &f->to);
        bool any = site_plan_slots(&s->source, primary, open, slots);
        if (any && unstable && f->runs)
            return;
        f->obsolete |= memcmp(slots, f->slots, sizeof(slots)) != 0;
        f->obsolete |= s->record.kind == SITE_REDIS && !site_peers_has(s->record.peers, &f->to);
        ending |= f->obsolete;
        slots_remove(open, slots);
    }
    s->replan = ending; /* jobs must not overlap */
    for (unsigned slot = standby_slots_first(open); !ending && slot < SLOTS; slot++) {
        unsigned primary = site_plan_owner(&s->source, slot);
        if (!slots_have(open, slot) || primary == NODE_NONE)
            continue;
        struct standby_feed *f = calloc(1, sizeof(*f));
        if (!f)
            return; /* the next poll tries again */
        f->owner = s;
        f->to = site_plan_supplier(&s->source, primary, 0);
        (void)site_plan_slots(&s->source, primary, open, f->slots);
        slots_remove(open, f->slots);
        f->next = s->feeds;
        s->feeds = f;
    }
}

static void obsolete_remove(struct standby *s, bool all)
{
    for (struct standby_feed **at = &s->feeds, *f; (f = *at) != NULL;) {
        f->obsolete |= all;
        if (f->obsolete) {
            site_query_close(&f->probe);
            feed_stop(&f->job);
            s->replan = true;
        }
        if (f->obsolete && !f->runs) {
            *at = f->next;
            standby_guard_forget(&f->guard);
            free(f);
        } else {
            at = &f->next;
        }
    }
}

void standby_feeds_round(struct standby *s, bool wanted)
{
    wanted &= s->has_source;
    obsolete_remove(s, !wanted);
    /* The second pass replaces the feeds that the first one has removed. */
    for (unsigned pass = 0; pass < 2 && wanted && s->replan; pass++) {
        plan(s);
        obsolete_remove(s, false);
    }
    for (struct standby_feed *f = s->feeds; f; f = f->next)
        if (!f->obsolete)
            feed_round(f);
}

unsigned standby_feeds_count(const struct standby *s, struct standby_counts *counts)
{
    unsigned count = 0;
    *counts = s->ended;
    for (const struct standby_feed *f = s->feeds; f; f = f->next) {
        count += is_up(f);
        if (f->runs)
            counts_add(counts, &f->job);
    }
    return count;
}

bool standby_feeds_are_up(const struct standby *s)
{
    uint64_t open[SLOTS / 64];
    memcpy(open, s->slots, sizeof(open));
    for (const struct standby_feed *f = s->feeds; f; f = f->next)
        if (is_up(f))
            slots_remove(open, f->slots);
    return standby_slots_first(open) == SLOTS;
}

bool standby_feeds_are_checked(const struct standby *s)
{
    uint64_t open[SLOTS / 64];
    memcpy(open, s->slots, sizeof(open));
    for (const struct standby_feed *f = s->feeds; f; f = f->next)
        if (f->guard.checked && !f->obsolete)
            slots_remove(open, f->slots);
    return standby_slots_first(open) == SLOTS;
}

bool standby_feeds_conflict(const struct standby *s)
{
    for (const struct standby_feed *f = s->feeds; f; f = f->next)
        if (has_conflict(f))
            return true;
    return false;
}

void standby_feeds_free(struct standby *s)
{
    for (struct standby_feed *f = s->feeds; f; f = f->next)
        f->runs = false;
    obsolete_remove(s, true);
}
