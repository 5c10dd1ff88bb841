/* Applies the site's record to this node, and reports the node's state to the cluster. */
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "log.h"
#include "reserve.h"
#include "standby_private.h"

#define ROUND_US 100000
#define HURRIED_ROUND_US 10000
#define CURRENT_LAG_MS 3000 /* includes the difference between the sites' clocks */

void standby_propose(struct standby *s, const struct site_record *record)
{
    s->cluster.step(s->cluster.arg, &(struct site_event){.proposal = record});
}

bool standby_hurries(const struct standby *s)
{
    return s->record.role == SITE_DEMOTED || s->record.role == SITE_PROMOTING ||
           s->progress.final > 0;
}

int64_t standby_lag_ms(const struct standby *s)
{
    int64_t lag_ms = clock_wall_ms() - (int64_t)s->progress.data_ms;
    if (s->progress.missing > 0)
        return -1;
    return s->progress.data_ms && lag_ms > 0 ? lag_ms : 0;
}

/* ---- this shard's slots ---- */

static void view_follow(struct standby *s, const struct cluster_view *view)
{
    if (view->version == s->view_version)
        return;
    s->view_version = view->version;
    s->primary = view->primary;
    s->replan = true;
    s->due_us = 0;
    memset(s->slots, 0, sizeof(s->slots));
    for (unsigned slot = 0; slot < SLOTS && view->self_primary != CLUSTER_VIEW_NONE; slot++)
        if ((view->slots[slot] & CLUSTER_VIEW_OWNER) == view->self_primary)
            s->slots[slot / 64] |= UINT64_C(1) << (slot % 64);
}

unsigned standby_slots_within(const uint64_t *slots, unsigned first, unsigned last)
{
    unsigned count = 0;
    for (unsigned i = first / 64; i <= last / 64; i++) {
        uint64_t from = i == first / 64 ? UINT64_MAX << first % 64 : UINT64_MAX;
        uint64_t to = i == last / 64 ? UINT64_MAX >> (63 - last % 64) : UINT64_MAX;
        count += (unsigned)__builtin_popcountll(slots[i] & from & to);
    }
    return count;
}

static struct standby_progress progress_measure(const struct standby *s)
{
    struct standby_progress p = {0};
    uint64_t awaited = s->record.generation + (s->record.role != SITE_PROMOTING);
    /* A fence by version 0.3 leaves the time of the site's own promotion in the record. A start
     * cannot convert that, because the other nodes would spread the unconverted record again. */
    if (s->record.role == SITE_FENCED && s->record.data_ms > s->record.forced_ms)
        p.data_ms = s->record.data_ms;
    if (site_role_writes(s->record.role) || s->record.role == SITE_DEMOTED ||
        s->record.role == SITE_FENCED)
        return p; /* the data is this site's own */
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        struct site_position at;
        last = site_slots_get(s->host.positions(s->host.arg), first, &at);
        unsigned count = standby_slots_within(s->slots, first, last);
        p.slots += count;
        if (at.state == SITE_SLOT_NONE)
            p.missing += count;
        else if (count > 0 && (!p.data_ms || (uint64_t)at.time_ms < p.data_ms))
            p.data_ms = (uint64_t)at.time_ms;
        if (at.state == SITE_SLOT_FOLLOWS) {
            p.following += count;
            p.final += at.final_generation == awaited ? count : 0;
        }
    }
    return p;
}

/* ---- the lcores ---- */

static void task_done(struct mail *mail, void *control)
{
    struct standby *s = container_from(mail, struct standby, task.mail);
    s->task_runs = false;
    s->due_us = 0;
    s->fenced = s->task.kind == SITE_TASK_FENCE;
}

static void task_start(struct standby *s, enum site_task_kind kind)
{
    s->task = (struct site_task){.kind = kind, .control = s->cluster.control, .done = task_done};
    s->task_runs = true;
    s->host.task_start(s->host.arg, &s->task);
}

/* Only a save that starts after the feeds have ended has all the data. */
static void saving_continue(struct standby *s)
{
    if (s->saving == SAVING_RUNS && s->copies.saved) {
        s->saving = SAVING_DONE;
    } else if (s->saving != SAVING_DONE && !s->copies.saves) {
        s->saving = SAVING_RUNS;
        s->copies.saved = false;
        standby_copies_save(s);
    }
}

static bool has_data(const struct standby *s)
{
    return s->cluster.has_data(s->cluster.arg);
}

/* Returns true if the lcores behave as the record demands. */
static bool role_apply(struct standby *s)
{
    struct site_slots *positions = s->host.positions(s->host.arg);
    const struct site_record *r = &s->record;
    bool writes = site_role_writes(r->role);
    if (r->role != SITE_DEMOTED)
        site_slots_set_sealing(positions, writes ? 0 : SITE_SUPERSEDED);
    if (s->task_runs || (s->copies.saves && writes))
        return false;
    site_slots_set_epoch(positions, s->fenced ? r->epoch : 0);
    if (writes == s->fenced) {
        /* A promotion that no quorum has could be forgotten after the first write. */
        if (!writes || (!s->feeds && (s->site->stored || r->role == SITE_NONE)))
            task_start(s, writes ? SITE_TASK_OPEN : SITE_TASK_FENCE);
        return false;
    }
    bool acts = s->site->settled && s->site->serves && has_data(s) && !s->feeds;
    if (r->role == SITE_DEMOTED && acts)
        site_slots_set_sealing(positions, r->generation);
    if (r->role == SITE_SAVING && acts && s->primary)
        saving_continue(s);
    return true;
}

/* ---- the report ---- */

static bool is_ready(struct standby *s)
{
    uint64_t written, end = s->host.log_end(s->host.arg, &written);
    if (s->record.role == SITE_SAVING)
        return s->saving == SAVING_DONE;
    if (s->record.role == SITE_HALTED)
        return s->primary && standby_feeds_are_checked(s);
    if (s->progress.final < s->progress.slots || !site_role_follows(s->record.role) ||
        !s->site->serves || !has_data(s)) {
        s->final_offset = 0;
        return false;
    }
    if (s->final_offset == 0)
        s->final_offset = end;
    /* A running feed could start a reconciliation after the report. */
    return written >= s->final_offset && (s->record.role != SITE_PROMOTING || !s->feeds);
}

static void report(struct standby *s, bool applied)
{
    const struct standby_progress *p = &s->progress;
    bool current = p->following == p->slots && standby_lag_ms(s) < CURRENT_LAG_MS &&
                   (!s->primary || standby_feeds_are_up(s)) && has_data(s) &&
                   !standby_feeds_conflict(s);
    bool linked = s->has_source && !s->poll_failed && standby_feeds_are_up(s);
    struct site_report own = {(s->loading ? SITE_AWAITS_DATA : 0) | (linked ? SITE_LINKED : 0),
                              p->slots > 0 ? p->data_ms : 0};
    if (standby_node_obstacle(s))
        own.flags |= SITE_UNFIT;
    if (applied)
        own.flags |= SITE_APPLIED | (p->missing == 0 ? SITE_COMPLETE : 0) |
                     (current && s->fenced ? SITE_CURRENT : 0) | (is_ready(s) ? SITE_READY : 0);
    if (current && p->slots > 0 && !s->poll_failed && site_role_follows(s->record.role))
        s->error[0] = '\0';
    s->cluster.step(s->cluster.arg, &(struct site_event){.report = &own});
}

/* ---- rounds ---- */

static void incomplete_log(const struct standby *s)
{
    uint64_t slots[SLOTS / 64] = {0};
    struct text ranges = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (slots_have(s->slots, slot) && !site_slot_time_ms(s->host.positions(s->host.arg), slot))
            slots[slot / 64] |= UINT64_C(1) << (slot % 64);
    site_ranges_print(&ranges, slots);
    log_warning("This site becomes active with missing or outdated keys in the slots %s",
                ranges.data);
    free(ranges.data);
}

/* Returns false while the feeds of an obsolete record are ending. */
static bool record_follow(struct standby *s)
{
    const struct site_record *saved = site_record_in_force(s->site);
    if (site_record_compare(saved, &s->record) == 0)
        return true;
    if (saved->epoch != s->record.epoch || saved->forced_ms != s->record.forced_ms ||
        strcmp(saved->other, s->record.other) != 0) {
        standby_feeds_round(s, false);
        if (s->feeds)
            return false;
        standby_poll_reset(s);
    }
    if (saved->role == SITE_ACTIVE && s->primary && s->progress.missing > 0)
        incomplete_log(s);
    if (saved->role != s->record.role) /* a site confirms other addresses in each role */
        s->addresses.added = 0;
    if (saved->role != SITE_SAVING || saved->epoch != s->record.epoch)
        s->saving = SAVING_WAITS;
    s->record = *saved;
    s->error[0] = '\0';
    s->due_us = s->polled_us = 0;
    if (saved->role == SITE_FENCED)
        log_warning("Another site has been promoted by force, so this site refuses writes. Make it "
                    "a standby with 'slotwire cluster follow'");
    return true;
}

static bool wants_feeds(const struct standby *s)
{
    bool finished = s->record.role == SITE_PROMOTING && s->progress.final == s->progress.slots;
    bool checks = site_role_follows(s->record.role) || s->record.role == SITE_HALTED;
    return checks && s->primary && has_data(s) && !finished;
}

static bool is_unused(const struct standby *s)
{
    return s->stopped || config_get()->cluster_arbiter ||
           (s->site->record.role == SITE_NONE && s->record.role == SITE_NONE && !s->fenced &&
            !s->task_runs && !s->copies.saves && !s->command);
}

void standby_round(struct standby *s, uint64_t now_us)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    struct site_record next;
    s->now_us = now_us;
    bool was_loading = s->loading;
    s->loading = view && view->primary && !has_data(s);
    if (is_unused(s)) {
        if (s->loading != was_loading && !s->stopped)
            report(s, false);
        return;
    }
    standby_history_follow(s);
    standby_history_save(s);
    if (!view || !record_follow(s)) {
        s->due_us = now_us + HURRIED_ROUND_US;
        return;
    }
    view_follow(s, view);
    bool applied = role_apply(s), due = now_us >= s->due_us;
    if (due)
        s->progress = progress_measure(s);
    standby_poll_round(s);
    standby_feeds_round(s, applied && wants_feeds(s));
    if (due) {
        report(s, applied);
        standby_copies_scan(s);
        standby_status_publish(s);
        s->due_us = now_us + (standby_hurries(s) || s->command ? HURRIED_ROUND_US : ROUND_US);
    }
    if (site_rule_advance(s->site, &next))
        standby_propose(s, &next);
    standby_command_round(s);
}

uint64_t standby_next_us(const struct standby *s)
{
    return is_unused(s) ? UINT64_MAX : s->due_us;
}

struct standby *standby_new(const struct standby_host *host, const struct standby_cluster *cluster)
{
    struct standby *s = must_calloc(1, sizeof(*s));
    s->host = *host;
    s->cluster = *cluster;
    s->site = cluster->summary;
    standby_history_init(s);
    s->fenced = !site_role_writes(s->site->record.role) && !config_get()->cluster_arbiter;
    atomic_store_explicit(&cluster->shared->site_read_only, s->fenced, memory_order_relaxed);
    return s;
}

void standby_stop(struct standby *s)
{
    s->stopped = true;
    standby_feeds_round(s, false);
    standby_poll_reset(s);
    standby_command_drop(s);
}

void standby_free(struct standby *s)
{
    standby_feeds_free(s);
    free(atomic_exchange_explicit(&s->cluster.shared->site, NULL, memory_order_relaxed));
    free(s);
}
