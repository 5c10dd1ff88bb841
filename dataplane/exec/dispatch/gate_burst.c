#include "gate_burst.h"
#include "gate_private.h"
#include "hot.h"
#include "metrics.h"
#include "numbers.h"
#include "park.h"

/* A client's commands in a burst are consecutive. */
static inline bool is_in_run(const struct gate *g, const struct session *s)
{
    return g->run_session == s;
}

/* Notes replies, from that offset on, that need only the lease. */
static inline void run_enter(struct gate *g, struct session *s, size_t from)
{
    if (is_in_run(g, s))
        return;
    g->runs[g->run_count++] = (struct gate_run){.session = s, .from = from, .waits_from = SIZE_MAX};
    g->run_session = s;
}

static inline void run_note(struct gate *g, struct session *s, size_t from, uint64_t dependency)
{
    run_enter(g, s, from);
    if (likely_true(dependency < g->pending_from))
        return;
    struct gate_run *run = &g->runs[g->run_count - 1];
    g->may_hold = true;
    if (run->waits_from == SIZE_MAX)
        run->waits_from = from;
    if (dependency > run->dependency)
        run->dependency = dependency;
}

static uint64_t reply_limit(const struct session *s)
{
    return (uint64_t)s->worker->config->sync_reply_buffer_limit_bytes;
}

/* Prepares for a command of a client that has held replies. Returns false if it has too many. */
static hot_noinline bool held_may_run(struct gate *g, struct session *s)
{
    struct held_replies *h = held_replies_of(s);
    g->may_hold = true;
    if (h->parked.scope && !is_in_run(g, s))
        gate_seal(h);
    return !h->discards && (!h->first || held_replies_bytes(h) < reply_limit(s));
}

hot_inline bool gate_step_begin(struct session *s)
{
    struct gate *g = s->worker->exec->gate;
    if (likely_false(g->run_count == GATE_RUNS) && !is_in_run(g, s))
        gate_settle(s->worker);
    g->source.scope = SCOPE_NOTHING;
    bool runs = likely_true(!session_is_gated(s)) || held_may_run(g, s);
    if (likely_false(s->flags & SESSION_CLOSING))
        return false;
    if (likely_false(!runs)) {
        metric_inc(sync_clients_throttled);
        held_replies_throttle(held_replies_of(s));
    }
    return runs;
}

bool gate_simple_admit(const struct command_hint *hint)
{
    struct session *s = hint->session;
    const struct call c = {
        .worker = s->worker, .session = s, .command = hint->command, .first_key = &hint->first.key};
    const char *error;
    return !gate_holds(s->worker) || gate_admit(&c, hint->command->flags, &error) == GATE_RUN;
}

/* Returns the length of the replies to a row of count GETs. The result is too small if a
 * key has expired since, so that more is held. */
static size_t gets_reply_bytes(const struct command_hint *hint, uint32_t count)
{
    const struct worker *w = hint->session->worker;
    size_t bytes = 0;
    for (; count > 0 && !hint->session->reply.muted; count--, hint++) {
        char digits[NUMBER_TEXT_SIZE];
        struct slice value = ks_prefetched_value(w->ks, &hint->first, w->exec->burst.clock);
        if (!value.data)
            break;
        bytes += sizeof("$\r\n\r\n") - 1 + format_u64(digits, value.len) + value.len;
    }
    return bytes;
}

/* The GETs before the first one with an uncommitted change need not wait for it. */
static hot_noinline void gets_note(struct gate *g, const struct command_hint *hint, uint32_t count,
                                   size_t from)
{
    struct session *s = hint->session;
    const struct repl_log *l = s->worker->repl->log;
    uint64_t dependency = 0;
    uint32_t committed = 0;
    const struct command_hint *get = hint;
    for (uint32_t i = 0; i < count; i++, get++) {
        uint64_t own = repl_depends_on_slot(l, get->first.key.slot);
        dependency = own > dependency ? own : dependency;
        committed += dependency < g->pending_from;
    }
    /* A queue that has run out of memory lacks some of their bytes. */
    if (committed > 0 && committed < count && !s->reply.out->failed) {
        run_note(g, s, from, 0);
        from += gets_reply_bytes(hint, committed);
    }
    run_note(g, s, from, dependency);
}

hot_inline void gate_row_end(const struct command_hint *hint, uint32_t count, size_t from)
{
    struct session *s = hint->session;
    const struct worker *w = s->worker;
    struct gate *g = w->exec->gate;
    if (likely_false(!w->repl->gated))
        return; /* gate_step_begin() has adopted another policy */
    if (hint->traits & TRAIT_SET) {
        run_note(g, s, from, repl_client_seq(s));
        return;
    }
    /* While other lcores write, the log's counter is contended and would not help. */
    if (!w->repl->gated_reads ||
        likely_true(!g->lags && repl_depends_on_log(w->repl->log) < g->pending_from))
        run_enter(g, s, from);
    else
        gets_note(g, hint, count, from);
}

/* The reply comes later. The client's earlier replies are settled first, because the rest of its
 * output goes to its held replies from now on. */
static hot_noinline void parked_note(struct worker *w, struct session *s,
                                     const struct reply_source *source)
{
    gate_settle(w);
    if (!gate_holds(w) && !session_is_gated(s))
        return;
    struct held_replies *h = session_is_gated(s) ? held_replies_of(s) : held_replies_begin(s, 0);
    h->parked = *source;
}

void gate_command_end(struct session *s, size_t from)
{
    struct gate *g = s->worker->exec->gate;
    struct reply_source source = g->source;
    if (source.scope == SCOPE_NOTHING || session_is_postponed(s))
        return;
    bool parked = s->flags & SESSION_PARKED;
    size_t len = s->reply.out->len;
    if (likely_true(!parked))
        run_note(g, s, from, gate_dependency_ended(s));
    else
        run_note(g, s, from, from == len ? 0 : gate_dependency(s, &source));
    if (likely_false(parked))
        parked_note(s->worker, s, &source);
    else if (likely_false(len - g->runs[g->run_count - 1].from >= reply_limit(s)))
        gate_settle(s->worker); /* so that the limit applies to the client's next command */
}
