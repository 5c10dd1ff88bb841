#include "hot_write.h"
#include "burst.h"
#include "clock.h"
#include "dispatch.h"
#include "handler.h"
#include "hot.h"
#include "hot_slot.h"
#include "propagate.h"
#include "member_prefetch.h"
#include "repl_run.h"
#include "reservation.h"

#define RUN_ARGS_MAX 16

/* ---- before the run ---- */

/* Returns true if admit() has no check for this command that burst_admits_writes() omits, and if
 * dispatch only locks its key and calls its handler. */
static bool command_may_join(const struct command *cmd)
{
    const uint32_t needed = CMD_WRITE | CMD_ONE_KEY;
    const uint32_t special = CMD_BLOCKING | CMD_MAY_REPLICATE | CMD_PROTECTED | CMD_PUBSUB |
                             CMD_PARKS | CMD_ASKING | CMD_LOCK_ALL;
    return (cmd->flags & (needed | special)) == needed && cmd->flags & (CMD_FAST | CMD_LOCK_SELF) &&
           !cmd->subcommands && !cmd->any_key && !cmd->keys_suffice;
}

/* The SET fast path is faster than a run. */
static bool is_plain_set(const struct command_hint *hint)
{
    return hint->command->role == ROLE_SET && hint->argc == 3;
}

static bool is_short_write(const struct command_hint *hint, uint16_t slot)
{
    if (!command_hint_has_key(hint) || hint->first.key.slot != slot || is_plain_set(hint) ||
        !command_may_join(hint->command) || !command_arity_fits(hint->command, hint->argc) ||
        hint->argc > RUN_ARGS_MAX || hint->argc > WORK_CHANGES_MAX)
        return false;
    size_t bytes = 0;
    for (uint32_t i = 1; i < hint->argc; i++)
        bytes += hint->argv[i].len;
    return bytes <= BURST_WRITE_MAX;
}

/* The keyspace recognises a repeated lookup by the address of the key's name, so consecutive short
 * writes to one key share the first one's key. Its name may then lie outside the call's argv. */
static struct key *shared_key(const struct hot_write *before, struct command_hint *hint)
{
    struct key *own = &hint->first.key;
    if (before && before->is_short && before->hint->database == hint->database &&
        slice_equal(before->key->name, own->name))
        return before->key;
    return own;
}

void hot_writes_prepare(struct hot_writes *h, uint16_t slot, struct command_hint *first,
                        uint32_t count)
{
    CHECK(count <= HOT_WRITES_MAX);
    h->worker = first->session->worker;
    h->slot = slot;
    h->count = count;
    bool logs = repl_is_on(h->worker) && !gate_holds(h->worker);
    size_t used = 0;
    const struct hot_write *before = NULL;
    for (uint32_t i = 0; i < count; i++) {
        struct command_hint *hint = &first[i];
        bool is_short = is_short_write(hint, slot);
        uint8_t *record = h->records + used;
        size_t len = 0;
        if (is_short && logs)
            len = repl_run_encode(record, sizeof(h->records) - used, hint->argv, hint->argc);
        bool repeats = before && hint->session == before->hint->session &&
                       hint->command == before->hint->command && hint->argc == before->hint->argc;
        struct key *key = is_short ? shared_key(before, hint) : NULL;
        h->commands[i] = (struct hot_write){hint, key, is_short, repeats, slice_from(record, len)};
        before = &h->commands[i];
        used += len;
    }
    if (logs)
        (void)repl_feed_holds(h->worker); /* may merge, which would prolong the shift */
}

static bool lookup_was_left_out(const struct command_hint *hint, uint16_t slot)
{
    return hint->first.use == LOOKUP_WRITE && hint->first.key.slot == slot && !hint->first.seen;
}

/* Only the SET fast path and member_prefetch() use these lookups. */
void hot_writes_prefetch(struct hot_writes *h)
{
    const struct ks_lookup *last = NULL;
    bool has_members = false;
    for (uint32_t i = 0; i < h->count; i++) {
        struct command_hint *hint = h->commands[i].hint;
        struct ks_lookup *lookup = &hint->first;
        if (!lookup_was_left_out(hint, h->slot))
            continue;
        if (last && last->key.hash == lookup->key.hash) {
            lookup->seen = last->seen;
            lookup->at = last->at;
            continue;
        }
        (void)ks_lookup_refresh(h->worker->ks, lookup, 1, 0);
        has_members |= (hint->command->acl & (ACL_HASH | ACL_SET | ACL_SORTEDSET)) != 0;
        last = lookup;
    }
    if (has_members)
        member_prefetch(h->commands[0].hint, h->count);
}

/* The part of admission that a write can change for the next one. */
static inline bool memory_admits(const struct worker *w)
{
    uint64_t max = (uint64_t)w->config->maxmemory_bytes;
    bool is_always_full = max == 1; /* as in admit() */
    const struct ks *ks = w->ks;
    return !w->write_limits && !ks->crowded &&
           (max == 0 || (!is_always_full && !ks_used_may_exceed(ks, max)));
}

/* ---- the run ---- */

struct run {
    struct call call; /* of the last command */
    bool logs;
    bool unrestricted; /* the user of call.session */
    bool unaccounted;  /* the last command has not joined the timing group … */
    size_t replied;    /* … and has replied so many bytes */
};

/* Prepares the call for this client and command. Returns false if the client needs admit(). Earlier
 * commands of the burst may have changed the client, but those of a run do not. */
static inline bool run_switches(struct run *r, const struct command_hint *hint)
{
    struct call *c = &r->call;
    struct session *s = hint->session;
    if (!admit_session_is_plain(s) || hint->database != s->database)
        return false;
    if (hint->command != c->command)
        burst_flush_stats(c->worker);
    r->unrestricted = session_is_unrestricted(s);
    c->session = s;
    c->reply = &s->reply;
    c->reply->failed = false;
    c->database = s->database;
    c->command = hint->command;
    c->argc = hint->argc;
    s->last_command = hint->command->id;
    if (r->logs)
        repl_runs(c->worker, s->database);
    return true;
}

/* Adds the call to the timing group. repeats: the previous command has been added, and is alike. */
static inline void call_count(const struct call *c, struct worker *w, bool repeats)
{
    struct burst *b = &w->exec->burst;
    if (!repeats) {
        b->command = c->command;
        b->session = c->session;
        b->argc = c->argc;
    }
    b->argv = c->argv;
    if (++b->count >= BURST_TIMED_MAX)
        burst_flush_stats(w);
}

/* Calls the handler, and logs and counts the command. Returns false, with no effect, if the command
 * needs command_execute(). */
static inline bool run_handles(struct run *r, const struct hot_write *write, bool repeats)
{
    struct call *c = &r->call;
    struct worker *w = c->worker;
    struct command_hint *hint = write->hint;
    if ((!repeats && !run_switches(r, hint)) || (!r->unrestricted && !burst_permits(hint)))
        return false;
    struct reply *reply = c->reply;
    struct outbuf *out = reply->out;
    size_t before = out->len;
    uint32_t oom_count = reply_oom_count;
    c->argv = hint->argv;
    c->keys = write->key;
    call_keep(c);
    c->command->handler(c);
    size_t replied = out->len - before;
    if (likely_false(c->verdict != CALL_DONE)) {
        outbuf_truncate(out, replied);
        return false;
    }
    bool failed = reply->failed;
    if (r->logs) {
        /* As in call_handle_logged(): the command ran out of memory half-way. */
        if (likely_false(failed) && reply_oom_count != oom_count && repl_has_changed(w))
            w->repl->unit.lost = true;
        uint64_t seq = repl_run_next(w, c->argv, c->argc, write->record);
        if (seq)
            session_wrote(c->session, seq);
    }
    if (likely_false(failed || replied > BURST_WRITE_MAX)) {
        r->unaccounted = true;
        r->replied = replied;
    } else {
        call_count(c, w, repeats);
    }
    return true;
}

/* [locked] Returns the number of commands executed. */
static uint32_t run_commands(struct run *r, const struct hot_write *first,
                             const struct hot_write *end, uint64_t until_tsc)
{
    struct worker *w = r->call.worker;
    const struct hot_write *next = first;
    while (run_handles(r, next, next != first && next->repeats)) {
        bool has_more = ++next < end && next->is_short;
        if (!has_more || r->unaccounted || w->tsc > until_tsc || !ks_run_continues(w->ks) ||
            !memory_admits(w))
            break;
    }
    return (uint32_t)(next - first);
}

hot_flatten uint32_t hot_writes_run(struct hot_writes *h, uint32_t from, uint64_t until_tsc)
{
    struct worker *w = h->worker;
    const struct hot_write *first = &h->commands[from];
    if (!first->is_short || !admit_session_is_plain(first->hint->session) || !memory_admits(w) ||
        !burst_admits_writes(w, h->slot))
        return 0;
    burst_reset_fast_path(w);
    if (w->tsc == 0)
        w->tsc = clock_tsc();
    if (!ks_lock_run(w->ks, h->slot))
        return 0;
    struct run r = {.call = {.worker = w, .ks = w->ks, .key_count = 1}, .logs = repl_is_on(w)};
    if (r.logs) {
        /* The later clients have run no command in this burst, so they have read nothing. */
        repl_share_resume(w, first->hint->session);
        repl_begin(w, false);
    }
    w->ks->writes = true;
    uint32_t done = run_commands(&r, first, h->commands + h->count, until_tsc);
    w->ks->writes = w->ks->met_claim = false;
    if (r.logs) {
        (void)repl_end(w);
        repl_read(w, h->slot); /* for commands that have changed nothing */
    }
    ks_unlock_run(w->ks);
    if (r.unaccounted)
        command_call_account(&r.call, r.replied);
    return done;
}
