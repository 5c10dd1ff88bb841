/* Reads the replication log, and forwards the commands whose keys the target already has.
 *
 * A command on keys that have not been sent is dropped, because their later copy includes its
 * effect. A command on keys of both kinds cannot run on the target. It is dropped too, and the sent
 * keys that it has changed become pending, so that they are sent again. MSET and DEL treat each key
 * by itself, so the target executes their part for the sent keys instead.
 *
 * A key becomes a sent one only under a claim and after export_changes_sync(). So a command is
 * always classified by the state that its keys had when it was executed. */
#include <stdlib.h>
#include <string.h>
#include "barrier.h"
#include "command.h"
#include "export_private.h"
#include "handler.h"
#include "hash_slots.h"
#include "numbers.h"
#include "repl_log.h"
#include "site_slots.h"
#include "xstream_type.h"

#define ARGS_INLINE 64
#define COPY_STEP_MIN_BYTES 512
#define COPY_KEPT_BYTES ((size_t)128 << 10)
#define PACE_COMMANDS 32
#define MERGE_ATTEMPTS 64 /* before yielding to wait for another lcore's record */

/* ---- opening ---- */

static void open_in_barrier(void *arg, uint64_t log_end)
{
    struct export *x = arg;
    struct node *node = x->worker->node;
    struct repl_log *log = node->repl_log;
    x->answered = true;
    if (x->failed || atomic_load_explicit(&node->follows, memory_order_relaxed))
        return; /* the next time slice reports the new role */
    if (!repl_log_on(log))
        repl_log_switch(log, true);
    x->changes.restarts = repl_log_restarts(log);
    x->changes.database = repl_log_database(log);
    if (!repl_log_open(log, &x->changes.reader, repl_log_end(log)))
        export_fail(x, "Cannot read the replication log of the source");
}

static uint32_t count_unit(const struct export *x)
{
    return x->kind->change ? SITE_FEED_EXPORT : 1;
}

void export_changes_open(struct export *x)
{
    /* Counted before the barrier, so that one that switches the log off sees it or comes first. */
    atomic_fetch_add_explicit(&x->worker->node->exports, count_unit(x), memory_order_seq_cst);
    x->changes.counted = true;
    write_barrier(x->worker, open_in_barrier, x);
    export_await(x);
    if (!x->changes.reader.block)
        export_fail(x, "The source is no longer a primary");
}

void export_changes_close(struct export *x)
{
    struct export_changes *c = &x->changes;
    if (c->reader.block)
        chain_reader_close(&c->reader);
    if (c->counted)
        atomic_fetch_sub_explicit(&x->worker->node->exports, count_unit(x), memory_order_relaxed);
    resp_parser_free(&c->parser);
    free(c->copy);
    *c = (struct export_changes){0};
}

uint64_t export_changes_lag(const struct export *x)
{
    const struct export_changes *c = &x->changes;
    if (!c->reader.block)
        return 0;
    uint64_t known = c->copy_len > 0 ? resp_parser_bulk_end(&c->parser) : 0;
    uint64_t from = c->reader.offset + (known > c->copy_len ? known - c->copy_len : 0);
    uint64_t end = repl_log_end(x->worker->node->repl_log);
    return end > from ? end - from : 0;
}

/* ---- classifying a command ---- */

static bool key_is_sent(const struct export *x, const struct key *key)
{
    bool whole = x->kind->whole;
    uint32_t at = whole ? key->slot : ks_database_of(x->worker->ks->shared, key->slot);
    uint32_t walk = whole ? x->slot : x->walk_database;
    bool passed = at < walk || (at == walk && key->hash < x->walk_hash);
    return passed && !pending_has(&x->pending, key);
}

static bool is_one_of(const struct command *command, const char *const *names)
{
    for (; *names; names++)
        if (strcmp(command->full_name, *names) == 0)
            return true;
    return false;
}

static void written_keys_invalidate(struct export *x, const struct call *c)
{
    bool written[KS_LOCK_MANY_MAX], known = c->key_count <= KS_LOCK_MANY_MAX;
    if (known)
        command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; i < c->key_count && !x->failed; i++) {
        unsigned database = ks_database_of(c->ks->shared, c->keys[i].slot);
        if ((!known || written[i]) && key_is_sent(x, &c->keys[i]) &&
            !pending_add(&x->pending, &c->keys[i], (uint16_t)database, true))
            export_fail(x, "Out of memory on the source");
    }
}

/* Sends a command for the sent keys only. Each key has `words` arguments, including itself. */
static void sent_keys_forward(struct export *x, const struct call *c, uint32_t sent, uint32_t words)
{
    struct slice *argv = malloc((1 + (size_t)sent * words) * sizeof(*argv));
    size_t argc = 0;
    if (!argv) {
        export_fail(x, "Out of memory on the source");
        return;
    }
    argv[argc++] = c->argv[0];
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (!key_is_sent(x, &c->keys[i]))
            continue;
        for (uint32_t word = 0; word < words; word++) {
            argv[argc] = c->argv[1 + i * words + word];
            x->changes.sent_bytes += argv[argc++].len;
        }
    }
    if (!x->deferred.active || !export_defer(x, c->command, argv, (uint32_t)argc)) {
        export_select(x, c->database);
        export_command(x, argv, argc);
    }
    free(argv);
}

static void mixed_process(struct export *x, const struct call *c, uint32_t sent)
{
    static const char *const with_values[] = {"mset", "msetnx", NULL};
    static const char *const without[] = {"del", "unlink", NULL};
    if (is_one_of(c->command, with_values))
        sent_keys_forward(x, c, sent, 2);
    else if (is_one_of(c->command, without))
        sent_keys_forward(x, c, sent, 1);
    else
        written_keys_invalidate(x, c);
}

bool export_keys_are_sent(struct export *x, const struct command *command,
                          const struct resp_command *r)
{
    struct key room[COMMAND_KEYS_INLINE], *allocated;
    struct call c = {.worker = x->worker,
                     .ks = x->worker->ks,
                     .command = command,
                     .argv = r->argv,
                     .argc = r->argc,
                     .database = x->changes.database};
    uint32_t sent = 0;
    command_keys_find(&c, room, &allocated);
    for (uint32_t i = 0; i < c.key_count; i++)
        sent += key_is_sent(x, &c.keys[i]);
    bool all = sent == c.key_count && !(command->any_key && command->any_key(r->argv, r->argc));
    if (x->compares)
        written_keys_invalidate(x, &c);
    else if (!all && sent > 0)
        mixed_process(x, &c, sent);
    free(allocated);
    return all && !x->compares;
}

/* Expiry and eviction continue during the pause. The target expires its own copy, and may keep an
 * evicted one, which is still current. Any other change would be lost. */
static void paused_check(struct export *x, const struct command *command)
{
    static const char *const deleting[] = {"del", "unlink", "hdel", NULL};
    if (!is_one_of(command, deleting))
        export_fail(x, "%s has changed a slot while writes were paused", command->full_name);
}

/* Returns true if a write without keys must be forwarded. A resync sends the functions at its end.
 */
static bool keyless_is_due(struct export *x, const struct command *command)
{
    static const char *const flushing[] = {"flushall", "flushdb", NULL};
    bool flushes = is_one_of(command, flushing), swaps = strcmp(command->name, "swapdb") == 0;
    if (!x->kind->whole && (flushes || swaps))
        export_fail(x, "Data was flushed on the source (%s)", command->full_name);
    else if (swaps)
        export_fail(x, "SWAPDB has exchanged two databases");
    return flushes && !x->failed;
}

/* For a resync. The slot alone decides about most commands, which saves hashing the key. */
static bool whole_is_due(struct export *x, const struct command *command,
                         const struct resp_command *r, struct slice first_key)
{
    const struct ks *ks = x->worker->ks;
    if (x->slot == ks_slots(ks->shared) && !x->pending.first)
        return true;
    if (command->flags & CMD_ONE_KEY && !command->other_database) {
        uint16_t slot = ks_slot_in(ks->databases[x->changes.database], key_slot(first_key));
        if (slot > x->slot || (slot < x->slot && !x->pending.first))
            return slot < x->slot;
    }
    return export_keys_are_sent(x, command, r);
}

const struct command *export_command_find(const struct resp_command *r)
{
    struct slice name = r->argv[0];
    const struct command *command = command_lookup(name);
    if (!command)
        command = command_lookup_renamed(&name, true);
    if (command && command->subcommands && r->argc > 1)
        return command_sub_lookup(command, r->argv[1]);
    return command;
}

/* Returns true if the command must be forwarded. A cluster node executes no command whose keys are
 * in different hash slots, so the first key decides about the slot. */
static bool command_is_due(struct export *x, const struct resp_command *r)
{
    static const char *const extended[] = {"xidmprecord", "xcfgset", "xnack", NULL};
    const struct command *command = export_command_find(r);
    int64_t database;
    uint32_t at;
    if (command && command->role == ROLE_SELECT && parse_i64(r->argv[1], &database))
        x->changes.database = (uint16_t)database;
    /* PFCOUNT caches its result in the value, and a replica must have the same bytes. */
    if (!command ||
        !(command->flags & CMD_WRITE || (x->kind->whole && strcmp(command->name, "pfcount") == 0)))
        return false;
    if (command->flags & CMD_ONE_KEY) {
        at = (uint32_t)command->keys[0].begin;
    } else if (command_keys(command, r->argv, r->argc, &at, 1) <= 0) {
        return keyless_is_due(x, command);
    }
    if (x->kind->whole)
        return whole_is_due(x, command, r, r->argv[at]);
    unsigned slot = key_slot(r->argv[at]);
    if (!export_has_slot(x, slot) || slot > x->slot ||
        (slot == x->slot && !export_keys_are_sent(x, command, r)))
        return false;
    if (x->paused)
        paused_check(x, command);
    else if (command->acl & ACL_STREAM && !x->extended && is_one_of(command, extended))
        export_fail_unsupported(x, OBJ_STREAM, r->argv[at], XSTREAM_EXTENDED_FEATURES);
    else if (command->acl & (ACL_BLOOM | ACL_JSON))
        return !export_refuses_type(x, command->acl & ACL_JSON ? OBJ_JSON : OBJ_BLOOM, r->argv[at]);
    return !x->paused;
}

static void command_process(struct export *x, const struct resp_command *r, const uint8_t *bytes)
{
    if (!command_is_due(x, r) ||
        (x->deferred.active && export_defer(x, export_command_find(r), r->argv, r->argc)))
        return;
    export_select(x, x->changes.database);
    export_write(x, slice_from(bytes, r->consumed));
    export_write_end(x);
    x->changes.sent_bytes += r->consumed;
}

/* ---- reading ---- */

static bool copy_append(struct export *x, struct slice bytes)
{
    struct export_changes *c = &x->changes;
    size_t needed = c->copy_len + bytes.len;
    if (needed > c->copy_size) {
        /* Room for the whole of a long argument saves moving its first part. */
        size_t announced = (size_t)resp_parser_bulk_end(&c->parser) + COPY_KEPT_BYTES;
        size_t size = announced > 2 * needed ? announced : 2 * needed;
        uint8_t *copy = realloc(c->copy, size);
        if (!copy) {
            export_fail(x, "Out of memory on the source");
            return false;
        }
        c->copy = copy;
        c->copy_size = size;
    }
    memcpy(c->copy + c->copy_len, bytes.data, bytes.len);
    c->copy_len = needed;
    return true;
}

static void copy_end(struct export_changes *c)
{
    c->copy_len = 0;
    if (c->copy_size <= 2 * COPY_KEPT_BYTES)
        return;
    free(c->copy);
    c->copy = NULL;
    c->copy_size = 0;
}

/* Processes the command that starts or continues in piece. Returns false if it is incomplete. */
static bool piece_process(struct export *x, struct slice piece)
{
    static const struct resp_limits limits = {
        .bulk_max_bytes = INT64_MAX, .inline_max_bytes = RESP_INLINE_MAX, .authenticated = true};
    struct export_changes *c = &x->changes;
    struct slice argv[ARGS_INLINE], data = piece;
    struct resp_command r;
    size_t before = c->copy_len;
    if (before > 0) {
        /* The command probably ends soon, so the copy grows in steps. */
        size_t step = before > COPY_STEP_MIN_BYTES ? before : COPY_STEP_MIN_BYTES;
        piece.len = piece.len < step ? piece.len : step;
        if (!copy_append(x, piece))
            return false;
        data = slice_from(c->copy, c->copy_len);
    }
    enum resp_result result = resp_parse(&c->parser, data, &limits, argv, ARGS_INLINE, &r);
    if (result == RESP_INVALID) {
        export_fail(x, "Cannot read the replication log of the source: %s", r.error);
        return false;
    }
    if (result == RESP_MORE) {
        if (before > 0 || copy_append(x, piece))
            chain_reader_skip(&c->reader, piece.len);
        return false;
    }
    if (result == RESP_COMMAND)
        (x->kind->change ? x->kind->change : command_process)(x, &r, data.data);
    chain_reader_skip(&c->reader, r.consumed - before);
    if (resp_parser_lends(&c->parser))
        resp_parser_trim(&c->parser);
    copy_end(c);
    return true;
}

/* Returns false if the kind's fast path has taken nothing. */
static bool piece_process_fast(struct export *x, struct slice piece, uint64_t max_bytes)
{
    if (!x->kind->changes_fast || x->changes.copy_len > 0)
        return false;
    piece.len = piece.len < max_bytes ? piece.len : max_bytes;
    size_t len = x->kind->changes_fast(x, piece);
    chain_reader_skip(&x->changes.reader, len);
    return len > 0;
}

void export_changes_drain_to(struct export *x, uint64_t end)
{
    struct chain_reader *reader = &x->changes.reader;
    for (unsigned count = 1; !x->failed && reader->offset < end; count++) {
        struct slice piece = chain_reader_peek(reader);
        if (piece.len == 0) { /* the log was restarted, which the next time slice reports */
            export_yield(x, true);
            continue;
        }
        bool pauses = piece_process_fast(x, piece, end - reader->offset) ||
                      !piece_process(x, piece) || count % PACE_COMMANDS == 0;
        if (x->kind->between_changes)
            x->kind->between_changes(x, pauses);
        if (pauses)
            export_pace(x);
    }
    if (x->kind->between_changes && !x->failed)
        x->kind->between_changes(x, true);
}

void export_changes_drain(struct export *x)
{
    if (x->changes.reader.block)
        export_changes_drain_to(x, repl_log_end(x->worker->node->repl_log));
}

void export_changes_sync(struct export *x)
{
    struct repl_log *log = x->worker->node->repl_log;
    uint64_t seq = repl_log_taken(log);
    for (unsigned attempt = 1; repl_log_merged(log) < seq && !x->failed; attempt++) {
        if (repl_log_merge(log) || attempt % MERGE_ATTEMPTS == 0) {
            export_yield(x, true);
            export_changes_drain(x);
        }
    }
    export_changes_drain(x);
}
