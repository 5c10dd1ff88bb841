/* SCRUB. The work is in replication/scrub/scrub.h. */
#include "aggregate.h"
#include "families.h"
#include "scrub.h"

void cmd_scrub_start(struct call *c)
{
    bool repair = c->argc == 3 && slice_equal_word(c->argv[2], "repair");
    const char *error = c->argc > 2 && !repair ? REPLY_SYNTAX : scrub_start(c->worker, repair);
    if (error)
        reply_error(c->reply, error);
    else
        reply_ok(c->reply);
}

void cmd_scrub_cancel(struct call *c)
{
    if (scrub_cancel(c->worker))
        reply_ok(c->reply);
    else
        reply_error(c->reply, "ERR No scrub is running");
}

static void text_field(struct reply *r, const char *name, const char *value)
{
    reply_bulk_str(r, name);
    reply_bulk_str(r, value);
}

static void number_field(struct reply *r, const char *name, uint64_t value)
{
    reply_bulk_str(r, name);
    reply_i64(r, (int64_t)value);
}

static void replicas_reply(struct reply *r, const struct scrub_status *s)
{
    reply_array(r, s->replica_count);
    for (unsigned i = 0; i < s->replica_count; i++) {
        const struct scrub_tally *tally = &s->replicas[i].tally;
        reply_map(r, 6);
        text_field(r, "address", s->replicas[i].address);
        text_field(r, "result", scrub_replica_result(s, i));
        text_field(r, "skip-reason", scrub_skip_name(tally->skip));
        number_field(r, "differences", tally->differences);
        number_field(r, "repaired", tally->repaired);
        number_field(r, "differing-slots", tally->slots);
    }
}

static void findings_reply(struct reply *r, const struct scrub_status *s)
{
    reply_array(r, s->finding_count);
    for (unsigned i = 0; i < s->finding_count; i++) {
        const struct scrub_shown_finding *f = &s->findings[i];
        reply_map(r, 4);
        text_field(r, "replica", s->replicas[f->replica].address);
        number_field(r, "db", f->database);
        reply_bulk_str(r, "key");
        reply_bulk(r, slice_from(f->name, f->name_len));
        text_field(r, "difference", scrub_difference_name(f->difference));
    }
}

void cmd_scrub_status(struct call *c)
{
    struct reply *r = c->reply;
    struct scrub_status s;
    scrub_status_get(c->worker, &s);
    int64_t end_ms = s.result == SCRUB_RESULT_RUNNING ? c->worker->now_ms : s.end_ms;
    reply_map(r, 10);
    text_field(r, "result", scrub_result_name(s.result));
    text_field(r, "abort-reason", s.reason ? s.reason : "");
    number_field(r, "repair", s.repair);
    number_field(r, "start-time-ms", (uint64_t)s.start_ms);
    number_field(r, "duration-ms", end_ms > s.start_ms ? (uint64_t)(end_ms - s.start_ms) : 0);
    number_field(r, "progress-percent", s.slots > 0 ? 100 * s.slots_done / s.slots : 0);
    number_field(r, "keys-compared", s.keys);
    number_field(r, "keys-omitted", s.omitted_keys);
    reply_bulk_str(r, "replicas");
    replicas_reply(r, &s);
    reply_bulk_str(r, "findings");
    findings_reply(r, &s);
}

void cmd_scrub_help(struct call *c)
{
    static const char *const lines[] = {
        "CANCEL",
        "    Stop the running scrub.",
        "START [REPAIR]",
        "    Compare the data of this primary's replicas with its own, in the background. With",
        "    REPAIR, send the primary's version of each differing key to the replicas.",
        "STATUS",
        "    Return the progress and the findings of the latest scrub.",
        NULL};
    command_reply_help(c, lines);
}
