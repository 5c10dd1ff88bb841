#include <stdlib.h>
#include <string.h>
#include "aof_resume.h"
#include "aof_rewrite.h"
#include "pipeline.h"
#include "check.h"
#include "cluster_view.h"
#include "command.h"
#include "dispatch.h"
#include "follower_batch.h"
#include "hash_slots.h"
#include "heartbeats.h"
#include "log.h"
#include "metrics.h"
#include "park.h"
#include "pause.h"
#include "persistence_worker.h"
#include "propagate.h"
#include "rdb_read.h"
#include "repl_pending.h"
#include "threshold.h"

#define BURST_COMMANDS 32
#define BURST_SLICES 512
#define ROUND_COMMANDS 512 /* then clients have their turn */
#define REFUSED_AGAIN_US 1000000
#define LONG_BYTES THRESHOLD(STEPS, 64 * 1024, 256)

/* ---- bytes ---- */

/* Address space for the command that is announced, so that it does not move while it comes. */
static bool bytes_reserve(struct follower *f, size_t need)
{
    size_t size = 2 * need, announced = f->len + resp_parser_command_bytes(&f->parser);
    if (need > f->size && f->dropped > 0) {
        f->bytes = memmove(f->bytes - f->dropped, f->bytes, f->len);
        f->size += f->dropped;
        f->dropped = 0;
    }
    if (need <= f->size)
        return true;
    if (size < announced)
        size = announced;
    uint8_t *bytes = realloc(f->bytes, size);
    if (!bytes)
        return false;
    f->bytes = bytes;
    f->size = size;
    return true;
}

bool follower_bytes_add(struct follower *f, struct slice piece)
{
    if (piece.len == 0)
        return true;
    if (!bytes_reserve(f, f->len + piece.len))
        return false;
    memcpy(f->bytes + f->len, piece.data, piece.len);
    f->len += piece.len;
    return true;
}

/* Returns false at the end of the file. */
static bool file_receive(struct follower *f)
{
    if (!bytes_reserve(f, f->len + FOLLOWER_RECEIVE_BYTES)) {
        follower_fail(f, FOLLOWER_GOES_ON, "no memory for a command of %zu bytes", f->len);
        return false;
    }
    size_t got = f->read(f->tcp, f->bytes + f->len, FOLLOWER_RECEIVE_BYTES);
    f->len += got;
    if (got > 0)
        follower_heard(f);
    return got > 0;
}

bool follower_receive(struct follower *f)
{
    size_t got = 0;
    struct slice piece;
    if (f->read)
        return file_receive(f);
    while (got < FOLLOWER_RECEIVE_BYTES && (piece = follower_peek(f)).len > 0) {
        if (likely_false(f->applied == f->len && piece.data[0] == LINK_IDLE_BYTE)) {
            piece.len = 1;
        } else if (!follower_bytes_add(f, piece)) {
            follower_fail(f, FOLLOWER_GOES_ON, "no memory for a command of %zu bytes", f->len);
            return false;
        }
        follower_consume(f, piece.len);
        got += piece.len;
    }
    if (got > 0)
        follower_heard(f);
    return got >= FOLLOWER_RECEIVE_BYTES;
}

void follower_log(struct follower *f, struct slice applied, uint16_t database)
{
    if (!f->link->file) /* the log restarts after an AOF has been loaded */
        repl_log_append(f->worker->node->repl_log, applied, database);
    f->offset += applied.len;
}

/* What is applied leaves the buffer. */
static void bytes_log(struct follower *f)
{
    if (f->applied == 0)
        return;
    follower_log(f, slice_from(f->bytes, f->applied), f->applied_database);
    f->len -= f->applied;
    f->next -= f->applied;
    if (f->running_end > 0)
        f->running_end -= f->applied;
    f->bytes += f->applied;
    f->size -= f->applied;
    f->dropped += f->applied;
    f->applied = 0;
    if (f->len > 0)
        return;
    f->bytes -= f->dropped;
    f->size += f->dropped;
    f->dropped = 0;
    if (f->size > FOLLOWER_RECEIVE_BYTES * 4) {
        free(f->bytes);
        f->bytes = NULL;
        f->size = 0;
    }
}

/* ---- one command ---- */

/* A writable replica differs from its primary anyway. Its AOF keeps the commands that have failed,
 * so slotwire's own files must load with them. Redis before 7.0 logs scripts that fail halfway. */
static bool may_differ(const struct follower *f, const struct command *command)
{
    if (f->link->file && (!f->link->foreign_file || strncmp(command->name, "eval", 4) == 0))
        return true;
    return !f->link->payload && !f->worker->config->replica_read_only;
}

static bool changes_data(const struct command *command)
{
    return follower_writes(command) || strcmp(command->name, "script") == 0;
}

bool follower_tolerates(struct follower *f, const struct command *command, bool no_memory,
                        bool among_others)
{
    if (!f->link->payload)
        aof_resume_forbid(f->worker->node);
    if ((no_memory || (among_others && !may_differ(f, command))) && !f->link->file &&
        !f->link->payload)
        aof_spoil(f->worker->node);
    if (no_memory) { /* a part of it may be done: it cannot come again */
        f->link->spoilt = true;
        follower_fail(f, FOLLOWER_LOST, "out of memory while applying the command '%s'",
                      command->full_name);
        return false;
    }
    if (!may_differ(f, command)) {
        follower_fail(f, among_others ? FOLLOWER_SPOILT : FOLLOWER_STUCK,
                      "the command '%s' failed on this node, so the data would diverge",
                      command->full_name);
        return false;
    }
    if (f->worker->now_us - f->refused_us >= REFUSED_AGAIN_US) {
        f->refused_us = f->worker->now_us;
        log_warning("The primary's command '%s' failed on this node: the data has diverged",
                    command->full_name);
    }
    return true;
}

/* The primary has executed what it sends. False: it has failed here, and the link ends. */
static bool has_succeeded(struct follower *f, const struct command *command)
{
    const struct reply *reply = &f->session->reply;
    bool failed = command->flags & CMD_EXEC ? reply->failed | reply->failed_within
                                            : reply->failed && changes_data(command);
    if (likely_true(!failed))
        return true;
    metric_inc(primary_commands_refused);
    return follower_tolerates(f, command, reply_oom_count != f->oom_count,
                              command->flags & CMD_EXEC);
}

/* A slot that comes to our primary, or has just left it, looks the same: it is applied, as Redis
 * does, and counted. */
void follower_count_foreign(struct worker *w, const struct command *command, const struct key *key)
{
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = shared ? cluster_view_get(shared) : NULL;
    if (!view || view->primary)
        return;
    uint16_t slot = key_hash_slot(key);
    unsigned owner = cluster_view_entry(view, slot) & CLUSTER_VIEW_OWNER;
    if (owner == view->self_primary)
        return;
    metric_inc(primary_foreign_keys);
    if (command->flags & CMD_DENYOOM)
        slot_moves_written(&w->node->persistence->moves, slot);
}

static void foreign_count(const struct follower *f, const struct command_hint *hint)
{
    if (f->worker->node->cluster && command_hint_has_key(hint))
        follower_count_foreign(f->worker, hint->command, &hint->first.key);
}

static void command_done(struct follower *f, size_t end)
{
    f->next = end;
    if (f->session->flags & SESSION_MULTI)
        return;
    uint16_t database = f->foreign ? f->foreign_database : f->session->database;
    if (likely_false(f->has_times))
        follower_ttl_note(f, end, database);
    f->applied = end;
    f->applied_database = database;
}

/* Data must not fill the reserve (lcore/low_memory.h). Returns false if the link ends for that. */
static bool has_memory_for(struct follower *f, const struct command *command)
{
    if (likely_true(!(f->worker->write_limits & WRITES_NO_MEMORY)) || !command ||
        !(command->flags & CMD_DENYOOM))
        return true;
    follower_fail(f, FOLLOWER_GOES_ON, "no memory to apply the command '%s'", command->full_name);
    return false;
}

void follower_will_change(struct follower *f, const struct command_hint *hint)
{
    if (likely_true(config_aof_hold() != AOF_HOLD_SYNCED) || f->link->file || f->link->payload)
        return;
    /* A SELECT may have run since the prefetch. */
    if (hint && command_hint_has_key(hint) && !hint->command->other_database) {
        struct key key = hint->first.key;
        key_move(&key, f->worker->ks->databases[f->session->database]);
        repl_pending_applied(f->worker, &key);
    } else if (!hint || (hint->command->role != ROLE_SELECT && !command_publishes(hint->command))) {
        repl_pending_applied(f->worker, NULL);
    }
}

/* False: the burst ends here. */
static bool execute(struct follower *f, const struct command_hint *item)
{
    struct session *s = f->session;
    switch (follower_inspect(f, item)) {
    case INSPECTED_DONE:
        command_done(f, item->offset);
        return true;
    case INSPECTED_WAIT:
    case INSPECTED_STOP:
        return false;
    case INSPECTED_RUN:
        break;
    }
    if (!has_memory_for(f, item->command))
        return false;
    f->oom_count = reply_oom_count;
    s->flags &= ~(uint32_t)SESSION_QUERY_LONG;
    if (item->offset - f->next > LONG_BYTES)
        s->flags |= SESSION_QUERY_LONG;
    follower_ttl_look(f, item);
    follower_will_change(f, item);
    s->reply.failed = s->reply.failed_within = false;
    f->worker->ks->applying = true;
    command_execute(s, item->argv, item->argc, item);
    f->worker->ks->applying = false;
    if (session_is_postponed(s))
        return false;
    bool no_memory = s->flags & SESSION_CLOSING || reply_oom_count != f->oom_count;
    if (likely_false(no_memory && s->flags & SESSION_MULTI)) {
        follower_fail(f, FOLLOWER_GOES_ON, "no memory to apply a transaction");
        return false;
    }
    foreign_count(f, item);
    if (s->flags & SESSION_PARKED) {
        f->running_end = item->offset;
        f->running = item->command;
        return false;
    }
    if (likely_false(s->reply.failed && s->flags & SESSION_MULTI)) {
        metric_inc(primary_commands_refused); /* and all of the transaction with it */
        follower_fail(f, FOLLOWER_STUCK, "the command '%s' was rejected inside a transaction",
                      LOG_BYTES(item->argv[0]));
        return false;
    }
    if (!has_succeeded(f, item->command))
        return false;
    command_done(f, item->offset);
    return true;
}

/* ---- a burst ---- */

struct parsed_burst {
    struct command_hint items[BURST_COMMANDS];
    struct slice slices[BURST_SLICES];
    uint32_t count, slice_count;
    size_t parsed; /* up to here */
    struct short_head head;
};

/* A primary sends arrays, and empty lines at most: anything else is what stands in the middle of a
 * command. In an append-only file there are lines such as "#TS:1700000000". */
static bool is_astray(const struct follower *f, struct slice rest)
{
    return rest.data[0] != '*' && !f->link->file && rest.data[0] != '\r' && rest.data[0] != '\n';
}

static void place_lost(struct follower *f, const char *why)
{
    follower_fail(f, FOLLOWER_LOST, "protocol error in the command stream: %s", why);
}

static void burst_add(struct parsed_burst *b, struct session *s, const struct resp_command *cmd,
                      bool again)
{
    struct command_hint *item = &b->items[b->count++];
    b->parsed += cmd->consumed;
    item->offset = b->parsed;
    item->session = s;
    item->argv = cmd->argv;
    item->argc = cmd->argc;
    item->again = again;
    item->request_bytes = b->head.last ? (uint32_t)cmd->consumed : 0; /* from the short parser */
    if (cmd->argv == &b->slices[b->slice_count])
        b->slice_count += cmd->argc;
}

/* False: there is no whole command left, or the burst is full. */
static bool parse_one(struct follower *f, struct parsed_burst *b)
{
    static const struct resp_limits limits = {.bulk_max_bytes = RDB_STRING_MAX,
                                              .inline_max_bytes = RESP_INLINE_MAX,
                                              .authenticated = true};
    struct slice *room = &b->slices[b->slice_count];
    struct resp_command cmd;
    f->whole = f->len > b->parsed;
    if (!f->whole || b->count == BURST_COMMANDS || b->slice_count > BURST_SLICES - 16)
        return false;
    struct slice rest = slice_from(f->bytes + b->parsed, f->len - b->parsed);
    bool idle = resp_parser_idle(&f->parser);
    if (likely_false(idle && is_astray(f, rest))) {
        if (b->count == 0)
            place_lost(f, "expected '*'");
        return false;
    }
    uint32_t capacity = BURST_SLICES - b->slice_count;
    cmd.argv = room;
    if (likely_true(idle) &&
        (cmd.consumed = short_command_parse(rest, &b->head, room, capacity, &cmd.argc)) > 0) {
        burst_add(b, f->session, &cmd, b->head.again);
        return true;
    }
    b->head.last = false;
    switch (resp_parse(&f->parser, rest, &limits, room, capacity, &cmd)) {
    case RESP_COMMAND:
        burst_add(b, f->session, &cmd, false);
        return !resp_parser_lends(&f->parser);
    case RESP_NOTHING:
        b->parsed += cmd.consumed;
        return true;
    case RESP_INVALID:
        if (b->count == 0)
            place_lost(f, cmd.error);
        resp_parser_free(&f->parser); /* it is met again behind what came before */
        return false;
    case RESP_MORE:
        f->whole = false;
        break;
    }
    return false;
}

/* Tries the SET fast path, and returns the number of commands that it has executed. */
static uint32_t sets_execute(struct follower *f, const struct command_hint *items, uint32_t count)
{
    struct worker *w = f->worker;
    if (!items->first.seen || f->foreign || f->session->flags & SESSION_MULTI || w->ks->crowded ||
        pause_may_be(w->node))
        return 0;
    if (config_aof_hold() == AOF_HOLD_SYNCED) {
        uint32_t sets = 0;
        while (sets < count && items[sets].first.seen && items[sets].command->role == ROLE_SET &&
               (sets == 0 || items->argc == 3))
            follower_will_change(f, &items[sets++]);
        if (sets == 0)
            return 0;
        count = sets;
    }
    uint32_t done = pipeline_apply_sets(items, count);
    for (uint32_t i = 0; w->node->cluster && i < done; i++)
        foreign_count(f, &items[i]);
    if (done > 0)
        command_done(f, items[done - 1].offset);
    return done;
}

/* Returns the number of commands executed. */
static uint32_t burst_execute_all(struct follower *f, struct parsed_burst *b)
{
    uint32_t done = 0;
    command_prefetch(b->items, b->count);
    command_burst_begin(f->worker);
    while (done < b->count) {
        uint32_t sets = sets_execute(f, &b->items[done], b->count - done);
        if (sets == 0 && !execute(f, &b->items[done]))
            break;
        done += sets > 0 ? sets : 1;
    }
    command_burst_end(f->worker);
    return done;
}

/* How many commands were executed; fewer than were there: the next one has to wait. */
static uint32_t burst_run(struct follower *f, bool *waits)
{
    struct parsed_burst b;
    b.count = b.slice_count = 0;
    b.parsed = f->next;
    b.head = (struct short_head){.len = 0};
    while (parse_one(f, &b))
        ;
    uint32_t done = b.count > 0 ? burst_execute_all(f, &b) : 0;
    *waits = done < b.count;
    if (*waits) { /* what stands behind it is parsed again */
        f->whole = true;
        resp_parser_free(&f->parser);
        resp_parser_init(&f->parser);
        return done;
    }
    resp_parser_trim(&f->parser);
    if (f->phase == FOLLOWER_APPLIES && f->next != b.parsed)
        command_done(f, b.parsed); /* empty lines */
    return done;
}

/* ---- the stream ---- */

/* Held back for a round of the loop, not by CLIENT PAUSE. */
static bool session_is_held(const struct follower *f)
{
    return session_is_postponed(f->session) && pause_now(f->worker) == PAUSE_NONE;
}

static void running_done(struct follower *f)
{
    size_t end = f->running_end;
    const struct command *running = f->running;
    f->running_end = 0;
    f->running = NULL;
    if (end > 0 && (!running || has_succeeded(f, running)))
        command_done(f, end);
}

/* False: the session waits. */
static bool session_goes_on(struct follower *f)
{
    struct session *s = f->session;
    if (!s || s->flags & SESSION_CLOSING) {
        follower_fail(f, FOLLOWER_GOES_ON,
                      "the internal client that applies the commands was closed");
        return false;
    }
    if (s->flags & SESSION_PARKED || f->function.argv)
        return false;
    running_done(f);
    return true;
}

bool follower_apply(struct follower *f)
{
    uint32_t done = 0, burst;
    bool waits = false, more = true;
    if (!follower_batch_is_active(f)) {
        if (!session_goes_on(f))
            return f->phase == FOLLOWER_ENDS || session_is_held(f);
        more = f->whole || follower_receive(f);
        bytes_log(f);
    }
    enum follower_turn turn =
        f->phase == FOLLOWER_APPLIES ? follower_batch_turn(f) : FOLLOWER_TURN_WORKED;
    if (turn == FOLLOWER_TURN_WORKED || turn == FOLLOWER_TURN_WAITS)
        return turn == FOLLOWER_TURN_WORKED;
    if (!session_goes_on(f)) /* it may have been closed during a batch */
        return true;
    uint32_t most = turn == FOLLOWER_TURN_BETWEEN ? 1 : ROUND_COMMANDS;
    do {
        burst = f->phase == FOLLOWER_APPLIES ? burst_run(f, &waits) : 0;
        done += burst;
    } while (burst > 0 && !waits && done < most);
    bytes_log(f);
    return more || done > 0 || f->phase == FOLLOWER_ENDS || session_is_held(f);
}

void follower_settle(struct follower *f)
{
    follower_batch_log(f);
    if (f->session && !session_is_suspended(f->session) && !f->function.argv)
        running_done(f);
    bytes_log(f);
}
