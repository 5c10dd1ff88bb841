/* The HOTKEYS subcommands, with the errors and replies of Redis 8.8. The data is in hotkeys.h. */
#include <stdio.h>
#include <stdlib.h>
#include "clock.h"
#include "cluster_cmd.h"
#include "cluster_view.h"
#include "families.h"
#include "handler.h"
#include "hotkeys.h"
#include "log.h"
#include "numbers.h"
#include "session.h"
#include "users.h"

#define ALREADY_ACTIVE "ERR hotkey tracking session already in progress"

/* ---- START ---- */

/* The parse functions advance `at`. On an error they reply and return false. */
struct parser {
    struct call *call;
    uint32_t at;
    struct hotkeys_options options;
};

static bool refuse(struct parser *p, const char *error)
{
    reply_error(p->call->reply, error);
    return false;
}

static bool parse_number(struct parser *p, int64_t min, int64_t max, const char *error,
                         uint32_t *value)
{
    int64_t number;
    if (!parse_i64(p->call->argv[p->at++], &number) || number < min || number > max)
        return refuse(p, error);
    *value = (uint32_t)number;
    return true;
}

/* As in Redis, an unknown metric is ignored if there is also a known one. */
static bool parse_metrics(struct parser *p)
{
    static const char *const names[] = {[HOTKEYS_CPU] = "cpu", [HOTKEYS_NET] = "net"};
    static const char *const repeated[] = {
        [HOTKEYS_CPU] = "ERR METRICS CPU defined more than once!",
        [HOTKEYS_NET] = "ERR METRICS NET defined more than once!"};
    const struct call *c = p->call;
    bool *metrics = p->options.metrics;
    uint32_t count;
    if (c->argc < p->at + 2 || !slice_equal_word(c->argv[p->at++], "metrics"))
        return refuse(p, "ERR METRICS parameter is required");
    if (!parse_number(p, 1, HOTKEYS_METRICS, "ERR METRICS count must be > 0 and <= 2", &count))
        return false;
    for (; count > 0; count--, p->at++) {
        if (p->at == c->argc)
            return refuse(p, "ERR METRICS count does not match number of metric types provided");
        for (unsigned metric = 0; metric < HOTKEYS_METRICS; metric++) {
            if (!slice_equal_word(c->argv[p->at], names[metric]))
                continue;
            if (metrics[metric])
                return refuse(p, repeated[metric]);
            metrics[metric] = true;
        }
    }
    return metrics[HOTKEYS_CPU] || metrics[HOTKEYS_NET] ||
           refuse(p, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
}

static bool parse_slots(struct parser *p)
{
    uint32_t count, slot;
    if (!p->call->worker->node->cluster)
        return refuse(p, "ERR SLOTS parameter cannot be used in non-cluster mode");
    if (p->options.has_slots)
        return refuse(p, "ERR SLOTS parameter already specified");
    if (!parse_number(p, 1, SLOTS, "ERR SLOTS count must be between 1 and 16384", &count))
        return false;
    if (count > p->call->argc - p->at)
        return refuse(p, "ERR not enough slot numbers provided");
    for (; count > 0; count--) {
        if (!parse_number(p, 0, SLOTS - 1, "ERR Invalid or out of range slot", &slot))
            return false;
        if (!cluster_serves_slot(p->call, slot)) {
            reply_errorf(p->call->reply, "ERR slot %u not handled by this node", slot);
            return false;
        }
        if (hotkeys_slot_is_set(&p->options, slot))
            return refuse(p, "ERR duplicate slot number");
        p->options.slots[slot / 64] |= UINT64_C(1) << (slot % 64);
    }
    p->options.has_slots = true;
    return true;
}

static bool parse_option(struct parser *p)
{
    struct hotkeys_options *o = &p->options;
    struct slice name = p->call->argv[p->at++];
    if (p->at == p->call->argc)
        return refuse(p, REPLY_SYNTAX);
    if (slice_equal_word(name, "count"))
        return parse_number(p, 1, HOTKEYS_COUNT_MAX, "ERR COUNT must be between 1 and 64",
                            &o->count);
    if (slice_equal_word(name, "duration"))
        return parse_number(p, 1, 1000000, "ERR DURATION must be between 1 and 1000000",
                            &o->duration_s);
    if (slice_equal_word(name, "sample"))
        return parse_number(p, 1, INT32_MAX, "ERR SAMPLE ratio must be positive", &o->sample_ratio);
    return slice_equal_word(name, "slots") ? parse_slots(p) : refuse(p, REPLY_SYNTAX);
}

void cmd_hotkeys_start(struct call *c)
{
    struct parser p = {.call = c, .at = 2, .options = {.count = 10, .sample_ratio = 1}};
    bool valid = hotkeys_is_active(c->worker) ? refuse(&p, ALREADY_ACTIVE) : parse_metrics(&p);
    while (valid && p.at < c->argc)
        valid = parse_option(&p);
    if (!valid)
        return;
    enum hotkeys_result result = hotkeys_start(c->worker, &p.options);
    if (result != HOTKEYS_DONE) {
        reply_error(c->reply, result == HOTKEYS_ACTIVE ? ALREADY_ACTIVE : REPLY_OOM);
        return;
    }
    log_notice("HOTKEYS tracking started. The GET and SET fast paths are disabled until it stops");
    reply_ok(c->reply);
}

/* ---- GET ---- */

struct report {
    struct hotkeys_options options; /* without has_slots, `slots` has the served ones */
    struct hotkeys_summary summary;
    struct hotkeys_top tops[HOTKEYS_METRICS];
};

/* Returns true if the client's user has any permission for the key. A truncated name cannot be
 * matched against patterns. */
static bool key_is_shown(const struct call *c, const struct key_sketch_name *name)
{
    const struct users_row *user = session_user(c->session);
    for (uint32_t i = 0; user && i < user->rules->selector_count; i++) {
        const struct rules_selector *selector = &user->rules->selectors[i];
        if (selector_reads_all_keys(selector) ||
            (name->len <= KEY_SKETCH_NAME_MAX &&
             selector_allows_key(selector, slice_from(name->bytes, name->len), 0,
                                 RULES_MATCH_COMPILED)))
            return true;
    }
    return false;
}

static void report_fill(struct call *c, const struct hotkeys_run *run, struct report *report)
{
    struct hotkeys_options *o = &report->options;
    *o = *hotkeys_run_options(run);
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++) {
        if (o->metrics[metric])
            hotkeys_run_top(c, run, metric, key_is_shown, &report->tops[metric]);
    }
    /* After the keys, so that the totals include their weights. */
    report->summary = hotkeys_run_summary(c->worker, run);
    for (unsigned slot = 0; !o->has_slots && slot < SLOTS; slot++) {
        o->slots[slot / 64] |= (uint64_t)cluster_serves_slot(c, slot) << (slot % 64);
        if (slot % 64 == 0)
            call_pace(c, 1);
    }
}

/* Converts a weight to microseconds or bytes, and multiplies it by factor. */
static int64_t amount_of(enum hotkeys_metric metric, uint64_t weight, uint32_t factor)
{
    unsigned __int128 amount = (unsigned __int128)weight * factor;
    if (metric == HOTKEYS_CPU)
        amount = (amount * 1000000 + clock_tsc_hz() - 1) / clock_tsc_hz();
    return amount < INT64_MAX ? (int64_t)amount : INT64_MAX;
}

static void field_reply(struct reply *r, const char *name, int64_t value)
{
    reply_bulk_str(r, name);
    reply_i64(r, value);
}

static void slots_reply(struct call *c, const struct hotkeys_options *o)
{
    uint64_t ranges = 0, carry = 0;
    for (size_t i = 0; i < count_of(o->slots); i++) { /* counts the slots that start a range */
        ranges += (uint64_t)__builtin_popcountll(o->slots[i] & ~(o->slots[i] << 1 | carry));
        carry = o->slots[i] >> 63;
    }
    reply_bulk_str(c->reply, "selected-slots");
    reply_array(c->reply, ranges);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        unsigned first = slot;
        if (!hotkeys_slot_is_set(o, slot))
            continue;
        while (slot + 1 < SLOTS && hotkeys_slot_is_set(o, slot + 1))
            slot++;
        reply_array(c->reply, slot > first ? 2 : 1);
        reply_i64(c->reply, first);
        if (slot > first)
            reply_i64(c->reply, slot);
        call_pace(c, 1);
    }
}

static void totals_reply(struct reply *r, const struct report *report, enum hotkeys_metric metric)
{
    static const char *const names[][3] = {
        [HOTKEYS_CPU] = {"sampled-commands-selected-slots-us", "all-commands-selected-slots-us",
                         "all-commands-all-slots-us"},
        [HOTKEYS_NET] = {"net-bytes-sampled-commands-selected-slots",
                         "net-bytes-all-commands-selected-slots",
                         "net-bytes-all-commands-all-slots"}};
    const struct hotkeys_totals *totals = &report->summary.totals;
    if (report->options.has_slots && report->options.sample_ratio > 1)
        field_reply(r, names[metric][0], amount_of(metric, totals->sampled[metric], 1));
    if (report->options.has_slots)
        field_reply(r, names[metric][1], amount_of(metric, totals->selected[metric], 1));
    field_reply(r, names[metric][2], amount_of(metric, totals->all[metric], 1));
}

/* A long name is abbreviated as in the slow log. */
static void name_reply(struct reply *r, const struct key_sketch_name *name)
{
    char suffix[48] = "";
    size_t kept = name->len < KEY_SKETCH_NAME_MAX ? name->len : KEY_SKETCH_NAME_MAX;
    if (kept < name->len)
        snprintf(suffix, sizeof(suffix), "... (%zu more bytes)", name->len - kept);
    reply_bulk_begin(r, kept + strlen(suffix));
    reply_raw(r, slice_from(name->bytes, kept));
    reply_raw(r, slice_str(suffix));
    reply_bulk_end(r);
}

static void keys_reply(struct reply *r, const struct report *report, enum hotkeys_metric metric)
{
    const struct hotkeys_top *top = &report->tops[metric];
    reply_bulk_str(r, metric == HOTKEYS_CPU ? "by-cpu-time-us" : "by-net-bytes");
    reply_array(r, 2 * top->count);
    for (unsigned i = 0; i < top->count; i++) {
        name_reply(r, &top->keys[i].name);
        reply_i64(r, amount_of(metric, top->keys[i].weight, report->options.sample_ratio));
    }
}

static void report_reply(struct call *c, const struct report *report)
{
    const struct hotkeys_options *o = &report->options;
    const struct hotkeys_summary *summary = &report->summary;
    struct reply *r = c->reply;
    unsigned slot_fields = !o->has_slots ? 0 : o->sample_ratio > 1 ? 4 : 2;
    reply_array(r, 1); /* so that a client can concatenate the replies of several nodes */
    reply_map(r, 7 + slot_fields + 3u * o->metrics[HOTKEYS_CPU] + 2u * o->metrics[HOTKEYS_NET]);
    field_reply(r, "tracking-active", summary->active);
    field_reply(r, "sample-ratio", o->sample_ratio);
    slots_reply(c, o);
    totals_reply(r, report, HOTKEYS_CPU);
    totals_reply(r, report, HOTKEYS_NET);
    field_reply(r, "collection-start-time-unix-ms", summary->start_ms);
    field_reply(r, "collection-duration-ms", (int64_t)(summary->duration_us / 1000));
    if (o->metrics[HOTKEYS_CPU]) {
        field_reply(r, "total-cpu-time-user-ms", (int64_t)(summary->user_us / 1000));
        field_reply(r, "total-cpu-time-sys-ms", (int64_t)(summary->system_us / 1000));
    }
    if (o->metrics[HOTKEYS_NET])
        field_reply(r, "total-net-bytes",
                    amount_of(HOTKEYS_NET, summary->totals.sampled[HOTKEYS_NET], o->sample_ratio));
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++) {
        if (o->metrics[metric])
            keys_reply(r, report, metric);
    }
}

void cmd_hotkeys_get(struct call *c)
{
    if (call_is_long(c, hotkeys_top_elements(c->worker->node)))
        return;
    struct hotkeys_run *run = hotkeys_run_get(c->worker);
    struct report *report = run ? malloc(sizeof(*report)) : NULL;
    if (report) {
        report_fill(c, run, report);
        report_reply(c, report);
    } else if (run) {
        reply_error(c->reply, REPLY_OOM);
    } else {
        reply_null(c->reply);
    }
    free(report);
    hotkeys_run_put(run);
}

/* ---- the others ---- */

void cmd_hotkeys_stop(struct call *c)
{
    if (hotkeys_stop(c->worker))
        reply_ok(c->reply);
    else
        reply_null(c->reply);
}

void cmd_hotkeys_reset(struct call *c)
{
    if (hotkeys_reset(c->worker))
        reply_ok(c->reply);
    else
        reply_error(c->reply, "ERR hotkey tracking session in progress, stop tracking first");
}

void cmd_hotkeys_help(struct call *c)
{
    static const char *const lines[] = {
        "START METRICS <count> [CPU] [NET] [<option> ...]",
        "    Measure the CPU time or the network bytes of each key. Options:",
        "    * COUNT <k>: report <k> keys per metric (default: 10, at most 64).",
        "    * DURATION <seconds>: stop after this time (default: never).",
        "    * SAMPLE <ratio>: record one of <ratio> commands, at random (default: 1).",
        "    * SLOTS <count> <slot> [<slot> ...]: record only the keys in these cluster slots.",
        "STOP",
        "    Stop measuring, and keep the results.",
        "GET",
        "    Return the results so far.",
        "RESET",
        "    Delete the results of a measurement that has stopped.",
        NULL};
    command_reply_help(c, lines);
}
