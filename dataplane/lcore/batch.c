#include <stdio.h>
#include <stdlib.h>
#include "batch_private.h"
#include "check.h"
#include "client_stats.h"
#include "clock.h"
#include "command.h"
#include "config.h"
#include "hot.h"
#include "metrics.h"
#include "park.h"
#include "pipeline.h"
#include "threshold.h"

/* A benchmark counts cycles between these (bench/engine/engine_stages.h). */
#ifndef BATCH_STAGE
#define BATCH_STAGE(stage)
#endif

#define BULK_BYTES_MIN THRESHOLD(BUFFERS, 4096u, 64u)
#define BULK_PASSES_MAX 16

struct batch *batch_new(void)
{
    struct batch *b = calloc(1, sizeof(*b));
    if (b == NULL)
        return NULL;
    b->ahead = b->ahead_max = BATCH_COMMANDS;
    b->resumed = HOT_NO_PLACE;
    _Static_assert(BATCH_SESSIONS <= UINT8_MAX + 1, "an input's index has one byte");
    for (unsigned i = 0; i < BATCH_SESSIONS; i++)
        b->inputs[i].index = (uint8_t)i;
    return b;
}

void batch_free(struct batch *b)
{
    for (unsigned place = 0; b != NULL && place < HOT_PLACES; place++)
        session_queue_free(&b->waiting[place]);
    free(b);
}

void batch_ready(struct lcore *l, struct session *s)
{
    if (s->flags & SESSION_READABLE)
        return;
    s->flags |= SESSION_READABLE;
    session_queue_put(&l->ready, s);
}

void batch_hold(struct batch_input *in, size_t from)
{
    in->held = true;
    in->starved = false;
    in->parsed = from;
    in->error[0] = 0;
    session_input_put_off(in->session);
}

/* Whether the session's next command may run now; else it stays, or is gone with the session. */
static inline bool batch_lets_run(struct batch *b, struct command_hint *item)
{
    const uint32_t over = SESSION_CLOSING | SESSION_CLOSE_AFTER_REPLY;
    struct batch_input *in = batch_input_of(b, item);
    uint32_t flags = item->session->flags;
    if (likely_false(in->held || flags & over))
        return false;
    if (likely_false(flags & SESSION_PARKED || b->late)) {
        batch_hold(in, item->offset);
        return false;
    }
    in->served = true;
    return true;
}

static void heads_forget_last(struct batch *b)
{
    b->heads[0].last = b->heads[1].last = false;
}

/* Sets the length of the next burst. Commands that are late must be parsed and prefetched again, so
 * a burst has only as many as are expected to run in time. */
static void batch_ahead_set(struct batch *b, uint64_t commands)
{
    if (commands == 0)
        commands = 1;
    b->ahead = commands < b->ahead_max ? (uint32_t)commands : b->ahead_max;
}

/* The commands after one that parks its client are parsed again too. A pipeline of long or blocking
 * commands would pay for a whole burst each time, so bursts shrink if half of one was wasted, and
 * grow again with each command that runs. */
static hot_noinline void batch_ahead_limit(struct batch *b, uint32_t executed)
{
    uint32_t wasted = b->late ? 0 : b->item_count - b->put_off - executed;
    uint32_t most = wasted > 0 && wasted >= executed ? executed : b->ahead_max + executed;
    most = most < BATCH_AHEAD_MIN ? BATCH_AHEAD_MIN : most;
    b->ahead_max = most < BATCH_COMMANDS ? most : BATCH_COMMANDS;
    batch_ahead_set(b, b->ahead);
}

/* Expects the rest of the iteration to run at the rate of the burst that ended at end_tsc, which is
 * 0 if no command has read the clock. */
static void batch_ahead_follow(struct batch *b, uint32_t executed, uint64_t end_tsc)
{
    if (b->late || executed == 0 || end_tsc <= b->burst_tsc)
        return;
    batch_ahead_set(b, (b->until_tsc - end_tsc) * executed / (end_tsc - b->burst_tsc) + 1);
    b->burst_tsc = end_tsc;
}

/* Charges the burst's commands to their clients. The items of an input are consecutive, and those
 * that have not run start at or after its `parsed` offset (batch_hold()). */
static hot_noinline void batch_count_clients(const struct batch *b)
{
    for (uint32_t i = 0; i < b->item_count;) {
        const struct batch_input *in = &b->inputs[b->items[i].input];
        size_t start = b->items[i].offset;
        uint32_t commands = 0;
        for (; i < b->item_count && b->items[i].input == in->index; i++)
            commands += b->items[i].offset < in->parsed;
        if (commands > 0)
            client_stats_add(in->session, commands, in->parsed - start);
    }
}

static hot_inline uint32_t batch_execute_items(struct lcore *l, struct batch *b, uint32_t from,
                                               uint32_t to)
{
    uint32_t executed = 0;
    const struct command_hint *end = &b->items[to];
    for (struct command_hint *item = &b->items[from]; item < end;) {
        if (!batch_lets_run(b, item)) {
            item++;
            continue;
        }
        if (item->session != b->last_served) /* a client's items are consecutive */
            burst_switch_client(&l->worker);
        b->last_served = item->session;
        uint32_t done = pipeline_run(&l->worker, item, (uint32_t)(end - item));
        b->late |= l->worker.tsc > b->until_tsc; /* the last reading of the clock, or 0 */
        if (likely_false(done == 0))
            batch_hold(batch_input_of(b, item), item->offset);
        executed += done;
        item += done;
    }
    return executed;
}

hot_noinline uint32_t batch_execute_range(struct lcore *l, uint32_t from, uint32_t to)
{
    return batch_execute_items(l, l->batch, from, to);
}

static uint32_t batch_execute(struct lcore *l, struct batch *b)
{
    BATCH_STAGE(BATCH_PARSED);
    if (b->item_count > 0)
        command_prefetch(b->items, b->item_count);
    BATCH_STAGE(BATCH_FOUND);
    command_burst_begin(&l->worker);
    uint32_t executed = likely_false(ks_hot_places(l->worker.ks))
                            ? batch_hot_execute(l)
                            : batch_execute_items(l, b, 0, b->item_count);
    command_burst_end(&l->worker);
    if (likely_false(l->worker.config->client_stats_enabled))
        batch_count_clients(b);
    b->late |= l->worker.tsc > b->until_tsc;
    if (likely_false(executed < b->item_count || b->ahead_max < BATCH_COMMANDS))
        batch_ahead_limit(b, executed);
    batch_ahead_follow(b, executed, l->worker.tsc);
    b->item_count = b->put_off = 0;
    b->slice_count = 0;
    heads_forget_last(b); /* no item is left that another could be like */
    b->cut = ks_own_changes(l->worker.ks) >= b->until_changes;
    BATCH_STAGE(BATCH_EXECUTED);
    return executed;
}

/* One more command of an input; false: nothing more is to be had from it in this batch. */
static hot_noinline bool batch_parse_one(struct batch *b, struct batch_input *in,
                                         bool *table_borrowed)
{
    struct session *s = in->session;
    struct resp_limits limits = session_parse_limits(s);
    struct slice rest = slice_from(in->data.data + in->parsed, in->data.len - in->parsed);
    struct resp_command cmd;
    struct slice *room = &b->slices[b->slice_count];
    switch (
        resp_parse(&s->input->parser, rest, &limits, room, BATCH_SLICES - b->slice_count, &cmd)) {
    case RESP_COMMAND:
        batch_item_set(&b->items[b->item_count++], in, in->parsed, 0, cmd.argv, cmd.argc, false);
        heads_forget_last(b);
        in->parsed += cmd.consumed;
        b->bulk |= cmd.consumed >= BULK_BYTES_MIN;
        b->slice_count += cmd.argv == room ? cmd.argc : 0;
        /* The parser's own table or unquoted bytes: valid until the next parse. */
        *table_borrowed = resp_parser_lends(&s->input->parser);
        in->starved = in->parsed == in->data.len;
        return !in->starved;
    case RESP_NOTHING:
        in->parsed += cmd.consumed;
        return true;
    case RESP_INVALID:
        snprintf(in->error, sizeof(in->error), "%s", cmd.error);
        return false;
    case RESP_MORE:
        b->bulk |= s->input->parser.bulk_left >= (int64_t)BULK_BYTES_MIN;
        in->starved = true;
        break;
    }
    return false;
}

/* Field by field: error has room for a text, which would all be cleared. */
static void batch_input_begin(struct batch_input *in, struct session *s)
{
    in->session = s;
    in->data = session_input_begin(s);
    in->parsed = 0;
    in->error[0] = 0;
    in->held = in->starved = in->served = false;
}

static hot_inline uint32_t batch_parse_session(struct lcore *l, struct batch *b,
                                               struct batch_input *in)
{
    struct session *s = in->session;
    uint32_t executed = 0, parsed = 0;
    bool more;
    do {
        bool table_borrowed = false, stranger = session_needs_auth(s);
        uint32_t before = b->item_count;
        if (likely_true(!stranger && resp_parser_idle(&s->input->parser) &&
                        l->worker.config->fast_paths))
            batch_parse(b, in);
        in->starved = in->parsed == in->data.len;
        if (likely_true(in->starved && !batch_is_full(b)))
            break;
        more = !in->starved && (batch_is_full(b) || batch_parse_one(b, in, &table_borrowed));
        parsed += b->item_count > before ? b->item_count - before : 1;
        /* AUTH changes the limits of what follows it, so strangers get one command at a time. */
        if (batch_is_full(b) || table_borrowed || stranger)
            executed += batch_execute(l, b);
    } while (more && !in->held && !b->late && parsed < BATCH_SESSION_COMMANDS &&
             !(s->flags & (SESSION_CLOSING | SESSION_CLOSE_AFTER_REPLY)));
    session_input_parsed(s, in->held || in->error[0] != 0);
    return executed;
}

static void batch_finish_input(struct lcore *l, struct batch_input *in)
{
    struct session *s = in->session;
    if (s->flags & SESSION_CLOSING)
        return;
    if (in->error[0] != 0 && !(s->flags & SESSION_CLOSE_AFTER_REPLY))
        session_protocol_error(s, in->error);
    bool alive = session_input_done(s, in->parsed);
    session_flush(s);
    if (!alive || s->flags & (SESSION_CLOSING | SESSION_CLOSE_AFTER_REPLY | SESSION_PARKED))
        return;
    if (!in->starved || (likely_false(!s->input->shared) && session_input_pending(s)) ||
        s->stream->ops->peek(s->stream).len > 0)
        batch_ready(l, s);
    else if (s->flags & SESSION_EOF)
        session_close(s, true);
}

uint32_t batch_finish(struct lcore *l, struct batch *b)
{
    uint32_t executed = batch_execute(l, b);
    /* Who had no turn before it was late is ahead of the others in the next round. */
    for (uint32_t i = 0; b->late && i < b->input_count; i++) {
        if (!b->inputs[i].served)
            batch_finish_input(l, &b->inputs[i]);
    }
    for (uint32_t i = 0; i < b->input_count; i++) {
        if (!b->late || b->inputs[i].served)
            batch_finish_input(l, &b->inputs[i]);
    }
    b->input_count = 0;
    BATCH_STAGE(BATCH_QUEUED);
    return executed;
}

hot_inline uint32_t batch_serve(struct lcore *l, struct session *s)
{
    struct batch *b = l->batch;
    s->flags &= ~(uint32_t)SESSION_READABLE;
    if (likely_false(s->flags & (SESSION_CLOSING | SESSION_PARKED))) {
        session_read_ahead(s);
        return 0;
    }
    struct batch_input *in = &b->inputs[b->input_count++];
    batch_input_begin(in, s);
    uint32_t executed = batch_parse_session(l, b, in);
    if (b->input_count == BATCH_SESSIONS)
        executed += batch_finish(l, b);
    return executed;
}

bool batch_is_cut(const struct batch *b)
{
    return b->cut;
}

/* A request that spans packets takes one pass over the ready sessions to parse its length, and one
 * to execute it. With one pass for each iteration, large requests would arrive faster than that,
 * and leave the CPU cache while they wait. Returns true if another pass should follow. */
static hot_noinline bool batch_repeats(struct lcore *l, uint32_t executed, uint32_t passes)
{
    struct batch *b = l->batch;
    b->bulk = false;
    return session_queue_count(&l->ready) > 0 && passes < BULK_PASSES_MAX && !b->late && !b->cut &&
           executed < b->commands_left && clock_tsc() < b->until_tsc && lcore_advance_clock(l);
}

uint32_t batch_run(struct lcore *l)
{
    struct batch *b = l->batch;
    uint32_t waiting, executed = 0, passes = 0;
    b->burst_tsc = clock_tsc();
    b->until_tsc = b->burst_tsc + BATCH_ROUND_US * clock_tsc_hz() / 1000000;
    b->until_changes = ks_own_changes(l->worker.ks) + BATCH_ROUND_CHANGES;
    if (!b->cut)
        b->commands_left = BATCH_ROUND_COMMANDS;
    b->cut = false;
    b->late = false;
    BATCH_STAGE(BATCH_BEGIN);
    if (likely_false(ks_hot_places(l->worker.ks)))
        executed = batch_hot_resume(l);
    do {
        waiting = session_queue_count(&l->ready); /* without those that become ready meanwhile */
        for (; waiting > 0 && batch_has_budget(b, executed); waiting--)
            executed += batch_serve(l, session_queue_take(&l->ready));
        executed += batch_finish(l, b);
    } while (likely_false(b->bulk) && batch_repeats(l, executed, ++passes));
    b->cut = b->cut && waiting > 0 && executed < b->commands_left && !b->late;
    if (b->cut)
        b->commands_left -= executed;
    batch_ahead_set(b, b->late ? executed : BATCH_COMMANDS);
    return executed;
}
