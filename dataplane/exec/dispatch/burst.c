#include "burst.h"
#include "bigstr.h"
#include "admit.h"
#include "clock.h"
#include "gate.h"
#include "hot.h"
#include "key_costs.h"
#include "metrics.h"
#include "numbers.h"
#include "session.h"

_Static_assert(2 * ENTRY_EMBED_MAX <= CONFIG_SHORT_COMMAND_BYTES,
               "the GET fast path must not serve a reply that a command log would record");

void command_burst_begin(struct worker *w)
{
    struct burst *b = &w->exec->burst;
    gate_follow(w);
    /* While it is closed, each command is admitted, executed and timed on its own. */
    b->open = key_costs_sinks(w) == 0 && w->config->fast_paths;
    b->reader = b->writer = NULL;
    b->fast_path_ok = b->set_fast_path_ok = false;
    b->fresh = b->unedited = true;
    b->large_prefetched = false;
    repl_burst_begin(w);
}

void command_burst_end(struct worker *w)
{
    repl_burst_end(w);
    burst_flush_stats(w);
    w->exec->burst.open = false;
    if (likely_false(w->exec->burst.gated))
        gate_settle(w);
}

/* ---- GETs and SETs ---- */

/* Returns the cluster view, or NULL if there is none, the cluster is down, the lease has
 * expired, the site is a standby, or the view's policy for synchronous replication is newer than
 * the burst. */
static const struct cluster_view *serving_view(const struct worker *w)
{
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    bool serves =
        view && view->ok && cluster_lease_holds(shared, w->now_us) && !site_is_read_only(shared);
    return serves && (!gate_applies(w, view) || gate_is_current(w, view)) ? view : NULL;
}

/* The conditions of burst_counts() that concern the node. */
static bool may_group_timing(const struct worker *w)
{
    return w->exec->burst.open && !w->config->logs_short_commands;
}

/* For a replica: returns true if its data is recent enough to be read. In a cluster, it also
 * selects the primary's slots. */
static hot_noinline bool replica_serves_reads(struct worker *w)
{
    struct burst *b = &w->exec->burst;
    if (b->amid_batch)
        return false;
    if (!b->view) {
        b->owner = CLUSTER_VIEW_NONE; /* so that burst_allows_gets() checks each client */
        return admit_copy_is_readable(w);
    }
    if (!b->view->primary)
        b->owner = b->view->self_primary;
    return b->owner != CLUSTER_VIEW_NONE && admit_copy_is_readable(w);
}

/* Checks the node's state for the GET or SET fast path and starts timing. Preceding commands of the
 * same kind stay in the same timing group. Returns false if the fast path does not apply. */
static bool fast_path_begins(const struct command_hint *hint)
{
    struct worker *w = hint->session->worker;
    struct burst *b = &w->exec->burst;
    if (!b->fast_path_ok) {
        b->view = serving_view(w);
        b->owner = CLUSTER_VIEW_SELF;
        b->fast_path_ok = (!w->node->cluster || b->view) && may_group_timing(w) &&
                          admit_skippable(w, ADMIT_PATH_GET) &&
                          (!admit_applies(w, ADMIT_CHECK_IS_REPLICA) || replica_serves_reads(w));
    }
    if (!b->fast_path_ok)
        return false;
    if (b->command != hint->command || b->argc != hint->argc) /* their arguments are still valid */
        burst_flush_stats(w);
    if (w->tsc == 0)
        w->tsc = clock_tsc();
    b->command = hint->command;
    b->argc = hint->argc;
    b->reader = b->writer = NULL;
    return true;
}

bool burst_begins_gets(const struct command_hint *hint)
{
    struct worker *w = hint->session->worker;
    if (!fast_path_begins(hint))
        return false;
    w->exec->burst.clock = ks_clock_now(w->ks);
    return true;
}

static bool set_fast_path_begins(struct worker *w)
{
    struct burst *b = &w->exec->burst;
    b->logs = repl_is_on(w);
    return admit_skippable(w, ADMIT_PATH_SET) && ks_replaces_begin(w->ks, &b->replaces);
}

bool burst_begins_sets(const struct command_hint *hint)
{
    struct worker *w = hint->session->worker;
    struct burst *b = &w->exec->burst;
    if (!hint->first.seen || hint->argv[2].len > KS_REPLACE_VALUE_MAX)
        return false; /* a new key or a long value: the checks below would be wasted */
    if (!b->set_fast_path_ok)
        b->set_fast_path_ok = set_fast_path_begins(w);
    return b->set_fast_path_ok && fast_path_begins(hint) && b->owner == CLUSTER_VIEW_SELF;
}

bool burst_admits_writes(struct worker *w, uint16_t slot)
{
    if (!may_group_timing(w) || !admit_skippable(w, ADMIT_PATH_SET) || w->exec->burst.gated ||
        gate_holds(w) || (repl_is_on(w) && repl_feed_holds(w)))
        return false;
    const struct cluster_view *view = serving_view(w);
    return !w->node->cluster ||
           (view && !gate_applies(w, view) && cluster_view_entry(view, slot) == CLUSTER_VIEW_SELF);
}

/* Parses the EX or PX option of a SET into an absolute expiry time. Returns false for any other
 * option and for an invalid TTL. */
static bool parse_ttl(const struct command_hint *hint, int64_t *expiry_ms)
{
    struct slice unit = hint->argv[3];
    bool seconds = slice_equal_word(unit, "ex");
    int64_t ms;
    if ((!seconds && !slice_equal_word(unit, "px")) || !parse_i64(hint->argv[4], &ms) || ms <= 0 ||
        (seconds && __builtin_mul_overflow(ms, 1000, &ms)))
        return false;
    return !__builtin_add_overflow(ms, hint->session->worker->ks->now_ms, expiry_ms);
}

bool burst_sets_with_ttl(const struct command_hint *hint)
{
    struct session *s = hint->session;
    struct worker *w = s->worker;
    struct burst *b = &w->exec->burst;
    int64_t expiry_ms;
    if (b->logs || w->write_limits || !burst_has_view(b, hint) || !parse_ttl(hint, &expiry_ms) ||
        !ks_replace_with_expiry(w->ks, &b->replaces, &hint->first, hint->argv[2], expiry_ms))
        return false;
    reply_ok(&s->reply);
    b->fresh = false;
    b->count++;
    b->session = s;
    b->argv = hint->argv;
    b->argc = hint->argc;
    return true;
}

/* Checks the node's state for SETs of a replication stream, and starts timing. */
static bool applied_sets_begin(const struct command_hint *hint)
{
    struct worker *w = hint->session->worker;
    struct burst *b = &w->exec->burst;
    if (!may_group_timing(w) || admit_applies(w, ADMIT_CHECK_EVENTS) ||
        admit_applies(w, ADMIT_CHECK_MONITOR) || !ks_replaces_begin(w->ks, &b->replaces))
        return false;
    if (b->command != hint->command)
        burst_flush_stats(w);
    if (w->tsc == 0)
        w->tsc = clock_tsc();
    b->command = hint->command;
    b->view = NULL; /* the primary has checked the slot */
    b->logs = repl_is_on(w);
    b->writer = hint->session;
    hint->session->last_command = hint->command->id;
    return true;
}

/* SET key value PXAT time is how a primary propagates every SET with a TTL. */
static bool applies_set_until(const struct command_hint *hint)
{
    struct worker *w = hint->session->worker;
    struct burst *b = &w->exec->burst;
    int64_t expiry_ms;
    if (b->logs || w->write_limits || !slice_equal_word(hint->argv[3], "pxat") ||
        !parse_i64(hint->argv[4], &expiry_ms) || expiry_ms <= w->ks->now_ms ||
        !ks_replace_with_expiry(w->ks, &b->replaces, &hint->first, hint->argv[2], expiry_ms))
        return false;
    b->count++;
    b->session = hint->session;
    b->argv = hint->argv;
    b->argc = hint->argc;
    return true;
}

uint32_t burst_applies_sets(const struct command_hint *hint, uint32_t count)
{
    const struct session *s = hint->session;
    struct burst *b = &s->worker->exec->burst;
    if (!hint->first.seen || hint->command->role != ROLE_SET ||
        (hint->argc != 3 && hint->argc != 5) || hint->argv[2].len > KS_REPLACE_VALUE_MAX ||
        hint->database != s->database || (b->writer != s && !applied_sets_begin(hint)))
        return 0;
    return hint->argc == 5 ? applies_set_until(hint) : burst_run_sets(b, hint, count, b->logs);
}

bool burst_log_begin(struct session *s)
{
    if (repl_feed_holds(s->worker))
        return false;
    repl_share_resume(s->worker, s);
    repl_series_begin(s->worker, s->database);
    return true;
}

bool burst_replaces_logged(const struct command_hint *hint)
{
    struct worker *w = hint->session->worker;
    bool replaced = ks_replace(w->ks, &w->exec->burst.replaces, &hint->first, hint->argv[2]);
    if (replaced)
        repl_series_add(w, hint->argv);
    return replaced;
}

void burst_log_end(struct session *s, bool wrote)
{
    uint64_t seq = repl_series_end(s->worker);
    if (wrote)
        session_wrote(s, seq);
}

const struct session burst_each_time;

static hot_noinline bool any_selector_permits(const struct command_hint *hint)
{
    const struct session *s = hint->session;
    const struct users_row *row = s->flags & SESSION_AUTHENTICATED ? session_user(s) : NULL;
    struct permit_request request = {hint->command, hint->argv, hint->argc, s->database,
                                     s->worker->ks};
    uint32_t at;
    /* An unrestricted user must go through permit_check_slow() once, which caches that fact. */
    return row && !row->rules->everything &&
           rules_permit(row->rules, &request, &at) == PERMIT_GIVEN;
}

bool burst_permits(const struct command_hint *hint)
{
    return likely_true(permit_key_fast(hint->session, hint->command, hint->first.key.name)) ||
           any_selector_permits(hint);
}

uint32_t burst_permitted_gets(const struct command_hint *hint, uint32_t count)
{
    enum { AHEAD_MAX = 32 }; /* the checks are wasted if an earlier GET leaves the fast path */
    const struct session *s = hint->session;
    const struct rules_fast *rules = permit_fast_rules(s);
    unsigned command = hint->command->id, permitted = 1;
    for (; rules && permitted < count && permitted < AHEAD_MAX; permitted++) {
        hint++;
        if (hint->session != s || !hint->is_get || !hint->first.seen ||
            !rules_fast_allow(rules, command, hint->first.key.name, RULES_READ))
            break;
    }
    return permitted;
}

/* As burst_permitted_gets(), for SETs without options. */
static uint32_t permitted_sets(const struct command_hint *hint, uint32_t count)
{
    enum { AHEAD_MAX = 32 }; /* as for GETs */
    const struct session *s = hint->session;
    const struct rules_fast *rules = permit_fast_rules(s);
    unsigned command = hint->command->id, permitted = 1;
    for (; rules && permitted < count && permitted < AHEAD_MAX; permitted++) {
        hint++;
        if (hint->session != s || !hint->again || !hint->first.seen ||
            !rules_fast_allow(rules, command, hint->first.key.name, RULES_READ | RULES_WRITE))
            break;
    }
    return permitted;
}

hot_noinline uint32_t burst_run_checked_sets(const struct command_hint *hint, uint32_t count)
{
    struct burst *b = &hint->session->worker->exec->burst;
    if (b->writer != hint->session)
        count = permitted_sets(hint, count);
    return burst_run_sets(b, hint, count, b->logs);
}

hot_noinline void burst_prefetch_large(const struct command_hint *hint, uint32_t count)
{
    struct burst *b = &hint->session->worker->exec->burst;
    if (b->large_prefetched || !entry_big(hint->first.seen))
        return;
    b->large_prefetched = true;
    for (unsigned level = 0; level < BIGSTR_PREFETCH_LEVELS; level++) {
        for (uint32_t i = 0; i < count; i++) {
            const struct command_hint *next = &hint[i];
            const struct bigstr *big =
                next->is_get && next->first.seen ? entry_big(next->first.seen) : NULL;
            if (big)
                bigstr_prefetch(big, level);
        }
    }
}

/* Like ks_lookup_refresh(), while a bundle of the log is open. An entry that the prefetch has
 * already found is older than that bundle, so only the others can reveal a newer change. */
static hot_noinline uint32_t refresh_in_bundle(struct command_hint *hint, uint32_t count)
{
    struct worker *w = hint->session->worker;
    uint32_t found = 0;
    for (; found < count; found++, hint++) {
        const struct entry *before = hint->first.seen;
        if (ks_lookup_refresh(w->ks, &hint->first, 1, 0) == 0)
            break;
        if (hint->first.seen != before)
            repl_read(w, hint->first.key.slot);
    }
    return found;
}

uint32_t burst_refresh_lookups(struct command_hint *hint, uint32_t count)
{
    const struct session *s = hint->session;
    const struct command_hint *next = hint;
    uint32_t gets = 0;
    do
        next++;
    while (++gets < count && next->session == s && next->is_get && next->first.seen);
    if (likely_true(hint->database == s->database))
        return likely_false(repl_follows_reads(s->worker))
                   ? refresh_in_bundle(hint, gets)
                   : ks_lookup_refresh(s->worker->ks, &hint->first, gets, sizeof(*hint));
    hint->first.seen = NULL; /* a SELECT has run since the prefetch */
    return 1;
}
