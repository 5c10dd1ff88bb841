/* The state that all lcores share: the status, the alarm and the replicas' latest reports. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "log.h"
#include "repl_log.h"
#include "replicas_worker.h"
#include "object.h"
#include "scrub_private.h"
#include "scrub_task.h"
#include "spin.h"

static_assert(SCRUB_REPLICAS_MAX == REPL_REPLICAS_MAX, "a round has room for every replica");

struct scrub_totals {
    uint64_t rounds, aborted, differences, repaired;
    int64_t complete_ms; /* when the last complete round ended */
};

struct scrub_node {
    struct spin lock; /* protects all but the next two fields */
    /* The running round's number, or 0. Changed under the lock. Relaxed loads without the lock only
     * let a cancelled round stop early. */
    _Atomic(uint64_t) running;
    uint64_t idle_since_us; /* for scrub-interval; the first lcore's */
    uint64_t last_number;
    struct worker *runner;
    struct scrub_received *reports[REPL_REPLICAS_MAX]; /* by place */
    struct scrub_status status;
    struct scrub_totals totals;
    /* The alarm. A replica stays listed until a complete round has found it equal or absent. */
    unsigned diverged_count;
    char diverged[SCRUB_REPLICAS_MAX][SCRUB_ADDRESS_SIZE];
};

bool scrub_node_new(struct node *node)
{
    node->replicas->scrub = calloc(1, sizeof(struct scrub_node));
    return node->replicas->scrub != NULL;
}

void scrub_node_free(struct node *node)
{
    struct scrub_node *s = node->replicas ? node->replicas->scrub : NULL;
    for (unsigned i = 0; s && i < REPL_REPLICAS_MAX; i++)
        free(s->reports[i]);
    free(s);
}

static uint64_t running(const struct scrub_node *s)
{
    return atomic_load_explicit(&s->running, memory_order_relaxed);
}

bool scrub_is_current(const struct node *node, uint64_t number)
{
    return running(node->replicas->scrub) == number;
}

/* Returns the locked state, or NULL if that round is not running. */
static struct scrub_node *round_lock(struct node *node, uint64_t number)
{
    struct scrub_node *s = node->replicas->scrub;
    spin_lock(&s->lock);
    if (number != 0 && running(s) == number)
        return s;
    spin_unlock(&s->lock);
    return NULL;
}

/* ---- names ---- */

const char *scrub_result_name(enum scrub_result result)
{
    static const char *const names[] = {"none",     "running",   "clean",  "repaired",
                                        "diverged", "cancelled", "aborted"};
    return names[result];
}

const char *scrub_difference_name(enum scrub_difference difference)
{
    static const char *const names[] = {"missing", "extra",     "type",   "value",
                                        "ttl",     "functions", "scripts"};
    return names[difference];
}

const char *scrub_skip_name(enum scrub_skip skip)
{
    static const char *const names[] = {
        "",        "unsupported",   "syncing",   "writable", "disconnected",
        "timeout", "out-of-memory", "bad-report"};
    return names[skip];
}

const char *scrub_replica_result(const struct scrub_status *status, unsigned replica)
{
    const struct scrub_tally *tally = &status->replicas[replica].tally;
    if (scrub_tally_diverged(tally, status->repair))
        return "diverged";
    if (tally->skip != SCRUB_SKIP_NONE)
        return "skipped";
    if (!status->complete)
        return "incomplete";
    return tally->differences + tally->slots > 0 ? "repaired" : "clean";
}

/* ---- the start ---- */

/* Returns the number of replicas. *online is set if any of them applies the log. */
static unsigned members_find(struct node *node, struct scrub_member *members, bool *online)
{
    unsigned count = 0, places = atomic_load_explicit(&node->repl.places, memory_order_acquire);
    for (unsigned i = 0; i < places; i++) {
        struct repl_replica *r = &node->repl.replicas[i];
        const struct repl_replica_info *card = atomic_load_explicit(&r->card, memory_order_acquire);
        if (!card || card->rdb_channel)
            continue;
        bool ready = atomic_load_explicit(&r->state, memory_order_acquire) == REPL_REPLICA_ONLINE &&
                     atomic_load_explicit(&r->loaded, memory_order_relaxed);
        struct scrub_member *m = &members[count++];
        m->place = i;
        m->client_id = card->client_id;
        m->skip = ready ? SCRUB_SKIP_NONE : SCRUB_SKIP_SYNCING;
        snprintf(m->address, sizeof(m->address), "%s:%u", card->host, card->port);
        *online |= ready;
    }
    return count;
}

/* Returns the new round's number, or 0 if one is running. */
static uint64_t round_open(struct worker *w, bool repair, const struct scrub_member *members,
                           unsigned count)
{
    struct scrub_node *s = w->node->replicas->scrub;
    struct scrub_status *status = &s->status;
    spin_lock(&s->lock);
    uint64_t number = running(s) ? 0 : ++s->last_number;
    if (number) {
        atomic_store_explicit(&s->running, number, memory_order_relaxed);
        s->runner = w;
        memset(status, 0, offsetof(struct scrub_status, replicas));
        status->result = SCRUB_RESULT_RUNNING;
        status->repair = repair;
        status->start_ms = w->now_ms;
        status->slots = ks_slots(w->ks->shared);
        status->replica_count = count;
        for (unsigned i = 0; i < count; i++) {
            memcpy(status->replicas[i].address, members[i].address, SCRUB_ADDRESS_SIZE);
            status->replicas[i].tally = (struct scrub_tally){.skip = members[i].skip};
        }
    }
    spin_unlock(&s->lock);
    return number;
}

const char *scrub_start(struct worker *w, bool repair)
{
    struct scrub_member members[SCRUB_REPLICAS_MAX];
    bool online = false;
    if (repl_is_replica(&w->node->repl))
        return "ERR This node is a replica: send SCRUB START to its primary";
    unsigned count = members_find(w->node, members, &online);
    if (!online)
        return "ERR No replica is online";
    uint64_t number = round_open(w, repair, members, count);
    if (!number)
        return "ERR A scrub is already running";
    if (!scrub_runner_start(w, number, repair, members, count)) {
        scrub_end(w, number, "out of memory");
        return "OOM Not enough memory to start a scrub";
    }
    log_notice("Scrub of %u replica(s) started, %s repair", count, repair ? "with" : "without");
    return NULL;
}

void scrub_cron(struct worker *w)
{
    struct scrub_node *s = w->node->replicas->scrub;
    uint64_t interval_us = (uint64_t)w->config->scrub_interval_s * 1000000;
    if (w->id != 0)
        return;
    bool replica = repl_is_replica(&w->node->repl);
    if (replica) { /* only a primary can scrub again, and so end the alarm */
        spin_lock(&s->lock);
        s->diverged_count = 0;
        spin_unlock(&s->lock);
    }
    if (interval_us == 0 || replica || running(s) || s->idle_since_us == 0)
        s->idle_since_us = w->now_us;
    else if (w->now_us - s->idle_since_us >= interval_us && !scrub_start(w, false))
        s->idle_since_us = w->now_us;
}

/* ---- reports ---- */

void scrub_report_received(struct worker *w, unsigned place, struct slice report)
{
    struct scrub_node *s = w->node->replicas->scrub;
    uint64_t number = running(s);
    if (number == 0)
        return;
    struct scrub_received *r = malloc(sizeof(*r) + report.len);
    if (r && round_lock(w->node, number)) {
        struct worker *runner = s->runner;
        struct scrub_received *old = s->reports[place];
        r->len = report.len;
        memcpy(r->bytes, report.data, report.len);
        s->reports[place] = r;
        spin_unlock(&s->lock);
        scrub_tasks_wake(runner);
        r = old;
    }
    free(r);
}

struct scrub_received *scrub_report_take(struct node *node, uint64_t number, unsigned place)
{
    struct scrub_node *s = round_lock(node, number);
    if (!s)
        return NULL;
    struct scrub_received *r = s->reports[place];
    s->reports[place] = NULL;
    spin_unlock(&s->lock);
    return r;
}

/* ---- progress ---- */

void scrub_show_progress(struct node *node, uint64_t number, const struct scrub_round *round)
{
    struct scrub_node *s = round_lock(node, number);
    if (!s)
        return;
    s->status.slots_done = round->step.slot;
    s->status.keys = round->keys;
    s->status.omitted_keys = round->omitted_keys;
    for (unsigned i = 0; i < round->peer_count; i++) {
        struct scrub_tally *shown = &s->status.replicas[i].tally;
        s->totals.differences += round->peers[i].tally.differences - shown->differences;
        s->totals.repaired += round->peers[i].tally.repaired - shown->repaired;
        *shown = round->peers[i].tally;
    }
    spin_unlock(&s->lock);
}

static const char *state_text(char text[96], const struct scrub_key_state *state)
{
    const char *type = object_type_name(state->type);
    if (!state->exists)
        return "no key";
    snprintf(text, 96, "type %s, digest %016" PRIx64 ", expiry time %" PRId64,
             type ? type : "unknown", state->digest, state->expiry_ms);
    return text;
}

void scrub_show_finding(struct node *node, uint64_t number, const struct scrub_finding *finding)
{
    char address[SCRUB_ADDRESS_SIZE], ours[96], theirs[96];
    struct scrub_node *s = round_lock(node, number);
    if (!s)
        return;
    bool shown = s->status.finding_count < SCRUB_FINDINGS_MAX;
    if (shown) {
        struct scrub_shown_finding *f = &s->status.findings[s->status.finding_count++];
        f->replica = finding->replica;
        f->difference = finding->difference;
        f->database = finding->database;
        f->name_len = finding->name.len < sizeof(f->name) ? finding->name.len : sizeof(f->name);
        memcpy(f->name, finding->name.data, f->name_len);
        memcpy(address, s->status.replicas[finding->replica].address, sizeof(address));
    }
    spin_unlock(&s->lock);
    if (shown && finding->difference == SCRUB_LIBRARIES)
        log_warning("Scrub: the function libraries differ on replica %s", address);
    else if (shown && finding->difference == SCRUB_SCRIPTS)
        log_warning("Scrub: the replicated scripts differ on replica %s", address);
    else if (shown)
        log_warning("Scrub: key '%s' in database %u differs on replica %s (%s). Primary: %s. "
                    "Replica: %s",
                    log_user_data(LOG_BYTES(finding->name)), finding->database, address,
                    scrub_difference_name(finding->difference), state_text(ours, &finding->ours),
                    state_text(theirs, &finding->theirs));
}

/* ---- the end ---- */

/* Returns true if the round gave no verdict on a replica with that address. */
static bool is_unchecked(const struct scrub_status *status, const char *address)
{
    for (unsigned i = 0; i < status->replica_count; i++) {
        if (strcmp(status->replicas[i].address, address) == 0)
            return status->replicas[i].tally.skip != SCRUB_SKIP_NONE || !status->complete;
    }
    return !status->complete;
}

static void alarm_update(struct scrub_node *s)
{
    const struct scrub_status *status = &s->status;
    unsigned count = 0;
    for (unsigned i = 0; i < s->diverged_count; i++) {
        if (is_unchecked(status, s->diverged[i]))
            memmove(s->diverged[count++], s->diverged[i], SCRUB_ADDRESS_SIZE);
    }
    for (unsigned i = 0; i < status->replica_count && count < SCRUB_REPLICAS_MAX; i++) {
        const struct scrub_replica_status *r = &status->replicas[i];
        unsigned at = 0;
        while (at < count && strcmp(s->diverged[at], r->address) != 0)
            at++;
        if (at == count && scrub_tally_diverged(&r->tally, status->repair))
            memcpy(s->diverged[count++], r->address, SCRUB_ADDRESS_SIZE);
    }
    s->diverged_count = count;
}

bool scrub_is_diverged(const struct node *node, const char *host, unsigned port)
{
    struct scrub_node *s = node->replicas->scrub;
    char address[SCRUB_ADDRESS_SIZE];
    bool found = false;
    snprintf(address, sizeof(address), "%s:%u", host, port);
    spin_lock(&s->lock);
    for (unsigned i = 0; i < s->diverged_count; i++)
        found |= strcmp(s->diverged[i], address) == 0;
    spin_unlock(&s->lock);
    return found;
}

static enum scrub_result verdict(const struct scrub_status *status)
{
    enum scrub_result result = SCRUB_RESULT_CLEAN;
    for (unsigned i = 0; i < status->replica_count; i++) {
        const struct scrub_tally *tally = &status->replicas[i].tally;
        if (scrub_tally_diverged(tally, status->repair))
            return SCRUB_RESULT_DIVERGED;
        if (tally->differences + tally->slots > 0)
            result = SCRUB_RESULT_REPAIRED;
    }
    return result;
}

static void end_log(const struct scrub_status *status)
{
    for (unsigned i = 0; i < status->replica_count; i++) {
        const struct scrub_replica_status *r = &status->replicas[i];
        if (r->tally.differences + r->tally.slots > 0)
            log_warning("Scrub: replica %s had %" PRIu64 " difference(s), of which %" PRIu64
                        " were repaired, and %" PRIu64 " differing slot digest(s)%s",
                        r->address, r->tally.differences, r->tally.repaired, r->tally.slots,
                        status->repair ? "" : ". SCRUB START REPAIR copies the primary's keys");
        if (r->tally.skip != SCRUB_SKIP_NONE)
            log_notice("Scrub: replica %s was skipped: %s", r->address,
                       scrub_skip_name(r->tally.skip));
    }
    log_notice("Scrub ended after %" PRIu64 " keys in %" PRId64 " ms: %s%s%s", status->keys,
               status->end_ms - status->start_ms, scrub_result_name(status->result),
               status->reason ? ", " : "", status->reason ? status->reason : "");
}

/* result is SCRUB_RESULT_NONE for a complete round. Returns false if the round is not running. */
static bool round_close(struct worker *w, uint64_t number, enum scrub_result result,
                        const char *reason)
{
    struct scrub_status copy;
    struct scrub_node *s = round_lock(w->node, number);
    if (!s)
        return false;
    struct scrub_status *status = &s->status;
    struct worker *runner = s->runner;
    atomic_store_explicit(&s->running, 0, memory_order_relaxed);
    status->complete = result == SCRUB_RESULT_NONE;
    status->result = status->complete ? verdict(status) : result;
    status->reason = reason;
    status->end_ms = w->now_ms;
    s->totals.rounds += status->complete;
    s->totals.aborted += result == SCRUB_RESULT_ABORTED;
    if (status->complete)
        s->totals.complete_ms = w->now_ms;
    alarm_update(s);
    memcpy(&copy, status, offsetof(struct scrub_status, findings));
    spin_unlock(&s->lock);
    scrub_tasks_wake(runner);
    end_log(&copy);
    return true;
}

void scrub_end(struct worker *w, uint64_t number, const char *reason)
{
    (void)round_close(w, number, reason ? SCRUB_RESULT_ABORTED : SCRUB_RESULT_NONE, reason);
}

bool scrub_cancel(struct worker *w)
{
    return round_close(w, running(w->node->replicas->scrub), SCRUB_RESULT_CANCELLED, NULL);
}

/* ---- reading ---- */

void scrub_status_get(const struct worker *w, struct scrub_status *status)
{
    struct scrub_node *s = w->node->replicas->scrub;
    spin_lock(&s->lock);
    *status = s->status;
    spin_unlock(&s->lock);
}

void scrub_info(const struct worker *w, struct text *t)
{
    struct scrub_node *s = w->node->replicas->scrub;
    unsigned skipped = 0;
    spin_lock(&s->lock);
    struct scrub_totals totals = s->totals;
    enum scrub_result result = s->status.result;
    unsigned diverged = s->diverged_count;
    for (unsigned i = 0; i < s->status.replica_count; i++)
        skipped += s->status.replicas[i].tally.skip != SCRUB_SKIP_NONE;
    spin_unlock(&s->lock);
    text_printf(t,
                "scrub_in_progress:%d\r\n"
                "scrub_result:%s\r\n"
                "scrub_diverged_replicas:%u\r\n"
                "scrub_skipped_replicas:%u\r\n"
                "scrub_last_complete_time:%" PRId64 "\r\n"
                "total_scrub_rounds:%" PRIu64 "\r\n"
                "total_scrub_aborted_rounds:%" PRIu64 "\r\n"
                "total_scrub_differences:%" PRIu64 "\r\n"
                "total_scrub_repairs:%" PRIu64 "\r\n",
                result == SCRUB_RESULT_RUNNING, scrub_result_name(result), diverged, skipped,
                totals.complete_ms / 1000, totals.rounds, totals.aborted, totals.differences,
                totals.repaired);
}
