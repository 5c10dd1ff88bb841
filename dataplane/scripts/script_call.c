#include "script_call.h"
#include <lauxlib.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "acl_log.h"
#include "admit.h"
#include "claim.h"
#include "clock.h"
#include "cluster_view.h"
#include "cut.h"
#include "dispatch.h"
#include "double_shortest.h"
#include "exec_worker.h"
#include "handler.h"
#include "hash_slots.h"
#include "lua_layout.h"
#include "lua_values.h"
#include "monitor_line.h"
#include "numbers.h"
#include "object.h"
#include "permit.h"
#include "redirect.h"
#include "repeated_lookups.h"
#include "repl_feed.h"
#include "script_pace.h"
#include "script_run.h"
#include "script_yield.h"
#include "script_undo.h"
#include "slot_pause.h"
#include "stats.h"

#define ARGS_INLINE 32
/* Arguments converted between yield points: about 50 us if they are numbers, which cost
 * STEPS_PER_ARG each (script_pace.h). */
#define ARGS_PER_SLICE 128
#define STEPS_PER_ARG 40

/* Replaces the arguments on the Lua stack with the command's reply. Returns true if it is an error,
 * which is marked as already counted in the error statistics. */
static bool push_reply(struct script_run *run, lua_State *L)
{
    struct outbuf *out = run->reply.out;
    layout_thread(L)->top = layout_thread(L)->base; /* as lua_settop(L, 0) */
    if (likely_false(out->failed)) {
        outbuf_clear(out);
        outbuf_init(out); /* so that the error itself cannot fail */
        reply_error(&run->reply,
                    "OOM the command was executed, but there is no memory for its reply");
        out->may_fail = true;
    }
    bool failed = lua_push_reply(L, out);
    if (failed) {
        lua_pushboolean(L, true);
        lua_setfield(L, -2, "ignore_error_stats_update");
    }
    return failed;
}

static bool fail(struct script_run *run, lua_State *L, const char *text)
{
    reply_error(&run->reply, text);
    return push_reply(run, L);
}

static struct command_stats *stats_of(struct script_run *run, const struct command *command)
{
    return &run->call->worker->exec->command_stats[command->id];
}

/* Fails a command without running it. command is NULL if it is unknown. */
static bool reject(struct script_run *run, lua_State *L, const struct command *command,
                   const char *text)
{
    if (command)
        stat_add(&stats_of(run, command)->rejected, 1);
    return fail(run, L, text);
}

/* ---- arguments ---- */

/* Formats a number as "%.17g" does or in its shortest form, and returns the length. Integers, the
 * usual case, avoid snprintf(), which takes longer than most commands. Only Redis 6 and earlier
 * replicate scripts, so a replicated script has 17 digits. */
static size_t number_format(lua_State *L, char text[NUMBER_TEXT_SIZE], lua_Number number)
{
    if (fabs(number) < 1e17 && number == (lua_Number)(int64_t)number &&
        (number != 0 || !signbit(number)))
        return format_i64(text, (int64_t)number);
    if (isnan(number) || call_is_applied(script_state_of(L)->running->call))
        return (size_t)snprintf(text, NUMBER_TEXT_SIZE, "%.17g", number);
    return format_double_shortest(text, number == 0 ? 0 : number); /* Redis 7.4 passes -0 as 0 */
}

/* Stack space for the arguments of one call. */
struct argument_storage {
    struct slice argv[ARGS_INLINE];
    char numbers[ARGS_INLINE][NUMBER_TEXT_SIZE];
};

/* Reads the argument at that stack index. A number is formatted with full precision, in storage or
 * else in place. Returns false if it is neither a string nor a number. */
static bool argument(lua_State *L, int at, struct argument_storage *storage, struct slice *out)
{
    if (likely_false(layout_at(L, at)->type == LUA_TNUMBER)) {
        char spare[NUMBER_TEXT_SIZE], *text = at <= ARGS_INLINE ? storage->numbers[at - 1] : spare;
        size_t len = number_format(L, text, lua_tonumber(L, at));
        if (at <= ARGS_INLINE) {
            *out = slice_from(storage->numbers[at - 1], len);
            return true;
        }
        lua_pushlstring(L, text, len);
        lua_replace(L, at);
    }
    const struct layout_string *string = layout_string_at(L, at);
    if (string)
        *out = slice_from((const uint8_t *)string->bytes, string->len);
    return string;
}

/* ---- admission ---- */

/* Checks the ACL of the user who runs the script. Returns the error, or NULL if permitted. */
static const char *refusal_of_user(struct script_run *run, lua_State *L,
                                   const struct command *command, const struct slice *argv,
                                   uint32_t argc)
{
    struct call call = call_within(run->call, command, argv, argc, run->database);
    call.paced = false; /* the check must not yield; the script has its own yield points */
    uint32_t at;
    enum permit permit = call_permit(&call, &at);
    if (likely_true(permit == PERMIT_GIVEN))
        return NULL;
    if (!run->whole) /* an entry of the ACL LOG cannot be rolled back */
        script_run_restart(run, L);
    acl_log_refused(&call, permit, at, ACL_IN_SCRIPT);
    return permit_script_text(permit, &call);
}

static bool allowed_in_script(const struct command *command)
{
    return !(command->flags & CMD_NOSCRIPT) && command->nesting != NESTING_REFUSED;
}

/* Returns Redis's error if a script may not call this command, or NULL. */
static const char *refusal(struct script_run *run, lua_State *L, const struct command *command,
                           const struct slice *argv, uint32_t argc)
{
    if (!command)
        return "ERR Unknown Redis command called from script";
    if (!command_arity_fits(command, argc))
        return "ERR Wrong number of args calling Redis command from script";
    if (!allowed_in_script(command))
        return "ERR This Redis command is not allowed from script";
    if (!(command->flags & CMD_STALE) && admit_is_stale(run->call))
        return "ERR Can not execute the command on a stale replica";
    if (command->flags & CMD_READONLY && admit_copy_is_missing(run->call->worker) &&
        !call_is_applied(run->call))
        return ADMIT_NO_COPY;
    const char *text =
        likely_true(session_is_unrestricted(run->call->session)) || call_is_applied(run->call)
            ? NULL
            : refusal_of_user(run, L, command, argv, argc);
    if (text)
        return text;
    if (run->read_only && command->flags & (CMD_WRITE | CMD_MAY_REPLICATE))
        return "ERR Write commands are not allowed from read-only scripts.";
    return NULL;
}

/* Returns true if the call uses a second hash slot without permission. A script with a shebang, or
 * a function, needs allow-cross-slot-keys; other scripts may cross slots, as before Redis 7.0. */
static bool crosses_slots(struct script_run *run, const struct call *call)
{
    if (run->script->flags & (SCRIPT_PLAIN | SCRIPT_CROSS_SLOT) || call->key_count == 0 ||
        call->worker->config->cluster_allow_cross_slot)
        return false;
    uint16_t slot = key_hash_slot(call->keys);
    if (!run->has_slot)
        run->slot = run->call->key_count ? key_hash_slot(run->call->keys) : slot;
    run->has_slot = true;
    return slot != run->slot;
}

static bool has_written(const struct script_run *run)
{
    return atomic_load_explicit(&run->running.fate, memory_order_relaxed) == SCRIPT_HAS_WRITTEN;
}

/* With cluster-allow-cross-slot, every stable slot of this node counts as the declared one. */
static bool is_joined(const struct call *call, const struct key *key)
{
    const struct worker *w = call->worker;
    return w->config->cluster_allow_cross_slot &&
           cluster_view_entry(cluster_view_get(w->node->cluster), key_hash_slot(key)) ==
               CLUSTER_VIEW_SELF;
}

/* Returns true if all keys of the call are in the script's declared slot, and that slot was stable
 * when the script started. Such a call proceeds even if a migration has started or the cluster has
 * gone down since: the script's keys cannot move before it ends, and it must stay atomic. */
static bool is_settled(const struct script_run *run, const struct call *call)
{
    if (!run->settled || call->key_count == 0)
        return false;
    uint16_t slot = key_hash_slot(run->call->keys);
    for (uint32_t i = 0; i < call->key_count; i++)
        if (key_hash_slot(&call->keys[i]) != slot && !is_joined(call, &call->keys[i]))
            return false;
    return true;
}

/* Returns true if the slot has moved to another node, as an empty slot can, and the script has not
 * written yet and is not inside EXEC. The script is then restarted and redirected as a whole. */
static bool slot_has_moved(const struct script_run *run, const struct call *call)
{
    return !has_written(run) && !call_is_nested(run->call) &&
           !redirect_owns(call, call->keys, false);
}

/* Returns a script's error for a result of redirect_admit(). The error may be on L's stack. */
static const char *redirect_refusal(lua_State *L, const struct call *call, enum redirect cause,
                                    const char *text)
{
    static const char *const precise[] = {
        [REDIRECT_CROSS_SLOT] =
            "ERR Command '%s' in script attempted to access keys that don't hash to the same slot",
        [REDIRECT_REHASHING] = "ERR Unable to execute command '%s' in script because undeclared "
                               "keys were accessed during rehashing of the slot",
        [REDIRECT_UNSERVED] = "ERR Script attempted to access a slot not served",
        [REDIRECT_DOWN_FOR_WRITES] = "ERR Script attempted to execute a write command while the "
                                     "cluster is down and readonly",
    };
    if (cause == REDIRECT_STANDBY)
        return lua_pushfstring(L, "%s", text);
    if (cause < count_of(precise) && precise[cause])
        return lua_pushfstring(L, precise[cause], call->command->full_name);
    return cause == REDIRECT_DOWN
               ? "ERR Script attempted to execute a command while the cluster is down"
               : "ERR Script attempted to access a non local key in a cluster node";
}

/* Returns true if the call writes to a slot that an atomic migration has sealed, or reads one that
 * the target may have taken. A script with declared keys in that slot has waited before its start.
 */
static bool reaches_handover(const struct script_run *run, struct call *call, bool held)
{
    const struct call *c = run->call;
    if (call->key_count == 0 ||
        (c->key_count > 0 && key_hash_slot(c->keys) == key_hash_slot(call->keys)))
        return false;
    return held || (call->command->flags & CMD_WRITE && slot_seal_holds(call));
}

/* In cluster mode, returns an error unless this node serves all keys of the call; otherwise
 * NULL. */
static const char *refusal_of_keys(struct script_run *run, lua_State *L, struct call *call)
{
    char text[REDIRECT_TEXT_SIZE];
    if (likely_true(call->worker->node->cluster == NULL) || call_is_applied(call))
        return NULL;
    bool settled = is_settled(run, call);
    if (settled && slot_has_moved(run, call))
        script_run_restart(run, L);
    bool held = false;
    enum redirect cause = settled ? REDIRECT_NONE : redirect_admit(call, text, &held);
    if (cause != REDIRECT_NONE)
        return redirect_refusal(L, call, cause, text);
    if (crosses_slots(run, call))
        return "ERR Script attempted to access keys that do not hash to the same slot";
    return !settled && reaches_handover(run, call, held)
               ? "ERR Script attempted to access an undeclared key in a slot that is being handed "
                 "over to another node"
               : NULL;
}

/* Returns the length of name up to the end of its hash tag, or SIZE_MAX if it has no tag. */
static size_t tag_end_of(struct slice name)
{
    const uint8_t *open = name.len ? memchr(name.data, '{', name.len) : NULL;
    const uint8_t *close = open ? memchr(open, '}', name.len - (size_t)(open - name.data)) : NULL;
    return close && close > open + 1 ? (size_t)(close - name.data) + 1 : SIZE_MAX;
}

/* Builds the key for name. Most scripts work on their first declared key, on keys with its hash
 * tag, or on all declared keys in order. The declared slot is reused, unless SELECT or SWAPDB has
 * put it outside the current database. */
static struct key key_named(struct script_run *run, const struct call *call, struct slice name)
{
    const struct key *first = run->call->keys;
    struct ks_database in = call->ks->databases[call->database];
    if (run->call->key_count == 0 || (uint16_t)(first->slot - in.first) > in.mask)
        return call_key(call, name);
    const struct key *next = &first[run->declared.next];
    if (slice_equal(name, next->name))
        return (struct key){.name = name, .hash = next->hash, .slot = next->slot};
    if (run->tag_end == 0)
        run->tag_end = tag_end_of(first->name);
    if (run->tag_end <= name.len && memcmp(name.data, first->name.data, run->tag_end) == 0)
        return (struct key){.name = name, .hash = key_hash(name), .slot = first->slot};
    return call_key(call, name);
}

/* Returns true if the command is known in advance to be slow. Otherwise its handler may still
 * report that, with call_is_long(). */
static bool is_long(struct call *call)
{
    return call->argc > WORK_ELEMENTS_MAX ||
           (call->key_count == 0 && !(call->command->flags & CMD_FAST));
}

/* A slot's lock covers all its keys, but dispatch has checked only the declared ones for other
 * commands' claims. If one is in the way, the restart waits for it with a claim on the slots. */
static bool holds_key(struct script_run *run, const struct key *key, enum script_reach reach,
                      bool writes)
{
    struct ks *ks = run->call->ks;
    if (reach == REACH_ANY)
        return false;
    if (reach == REACH_KEYS && !call_is_nested(run->call))
        return true;
    if (!ks_holds(ks, key->slot))
        return ks_claim_covers(ks, key, writes);
    run->waits = reach == REACH_SLOTS && !ks_claim_allows(ks, key, writes);
    return !run->waits;
}

/* PFCOUNT of one key is a read that stores its result in the value. */
static bool changes_keys(const struct call *call)
{
    const uint32_t caches = CMD_READONLY | CMD_MAY_REPLICATE, flags = call->command->flags;
    return flags & CMD_WRITE || ((flags & caches) == caches && call->key_count == 1);
}

/* Returns true if the call needs the whole keyspace: it may access any key, or it is an
 * administrative command, whose effect a rollback could not undo. */
static bool needs_whole(const struct call *call)
{
    const struct command *command = call->command;
    return command->flags & (CMD_LOCK_ALL | CMD_ADMIN) || command->other_database ||
           (command->any_key && command->any_key(call->argv, call->argc));
}

/* Checks that the run holds every key of the call, and saves the old values of those that the call
 * may change. Returns SCRIPT_NOT_KEPT if the run must be restarted. */
static enum script_kept claim_keys(struct script_run *run, struct call *call)
{
    struct ks *ks = call->ks;
    bool writes = changes_keys(call);
    bool any = needs_whole(call);
    bool whole = run->whole;
    bool written[KS_LOCK_MANY_MAX],
        some = call->key_count > 1 && call->key_count <= KS_LOCK_MANY_MAX;
    if (writes && some)
        command_keys_written(call->command, call->argv, call->argc, written, call->key_count);
    if (any)
        run->reach = REACH_ANY;
    if ((any || run->monitor_lines.len > SCRIPT_SHOWN_BYTES_MAX) && !whole)
        return SCRIPT_NOT_KEPT;
    for (uint32_t i = 0; i < call->key_count; i++) {
        const struct key *key = &call->keys[i];
        enum script_reach reach = declared_keys_reach(&run->declared, run->call, key);
        enum script_kept kept = SCRIPT_KEPT;
        if (reach > run->reach)
            run->reach = (uint8_t)reach;
        if (!whole && !holds_key(run, key, reach, writes))
            return SCRIPT_NOT_KEPT;
        if (whole) /* also waits for an earlier holder of the slot's lock */
            kept = ks_claim_open_slot(ks, key->slot) ? SCRIPT_KEPT : SCRIPT_NO_MEMORY;
        else if (writes && (!some || written[i]))
            kept = script_undo_keep(run, call, key);
        if (kept != SCRIPT_KEPT)
            return kept;
    }
    return SCRIPT_KEPT;
}

static void claim_keys_or_end(struct script_run *run, lua_State *L, struct call *call)
{
    if (likely_false(run->undo_in_call != NULL)) /* the previous command was refused */
        script_undo_called(run);
    enum script_kept kept = claim_keys(run, call);
    script_run_resumed(run, L);
    if (kept == SCRIPT_NOT_KEPT)
        script_run_restart(run, L);
    if (kept == SCRIPT_NO_MEMORY)
        luaL_error(L, "not enough memory");
}

/* ---- execution ---- */

static bool select_database(struct script_run *run, lua_State *L, const struct command *command,
                            const struct slice *argv)
{
    int64_t number;
    const char *error = NULL;
    if (!parse_i64(argv[1], &number))
        error = REPLY_NOT_INTEGER;
    else if (number < INT32_MIN || number > INT32_MAX)
        error = "ERR value is out of range, value must between -2147483648 and 2147483647";
    else if (number != 0 && run->call->worker->node->cluster &&
             run->call->worker->config->cluster_databases == 1)
        error = REPLY_NO_SELECT;
    else if (number < 0 || number >= ks_databases(run->call->ks->shared))
        error = REPLY_NO_DATABASE;
    stat_add(&stats_of(run, command)->calls, 1);
    if (error) {
        stat_add(&stats_of(run, command)->failed, 1);
        return fail(run, L, error);
    }
    run->database = (uint16_t)number;
    struct call call = call_within(run->call, command, argv, 2, run->database);
    if (monitor_is_on(call.worker))
        script_run_show(run, &call);
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "OK");
    lua_setfield(L, -2, "ok");
    return false;
}

static void keys_find(struct script_run *run, lua_State *L, struct call *call,
                      struct key storage[COMMAND_KEYS_INLINE])
{
    struct key *allocated;
    if (likely_true(call->command->flags & CMD_ONE_KEY)) {
        storage[0] = key_named(run, call, call->argv[call->command->keys[0].begin]);
        call->keys = storage;
        call->key_count = 1;
        return;
    }
    if (call->command->keys[0].begin == 0)
        return;
    uint32_t at[COMMAND_KEYS_INLINE];
    int count = command_keys(call->command, call->argv, call->argc, at, COMMAND_KEYS_INLINE);
    if (count <= COMMAND_KEYS_INLINE && !call->command->other_database) {
        call->keys = storage;
        for (int i = 0; i < count; i++)
            storage[call->key_count++] = key_named(run, call, call->argv[at[i]]);
        return;
    }
    /* Lua owns the block for many keys, so that an error cannot leak it. Allocating it may raise
     * one. */
    struct key *kept =
        count > COMMAND_KEYS_INLINE ? lua_newuserdata(L, (size_t)count * sizeof(*kept)) : NULL;
    command_keys_find(call, storage, &allocated);
    if (!kept)
        return;
    memcpy(kept, allocated, call->key_count * sizeof(*kept));
    free(allocated);
    call->keys = kept;
}

/* Runs the command, and charges it with its own time only. Under locks, w->tsc is restored so that
 * the script is charged with the total; work.c accounts for time-sliced scripts. */
static void run_command(struct script_run *run, struct call *call)
{
    struct worker *w = call->worker;
    uint64_t start_tsc = w->tsc;
    bool muted = run->muted && repl_is_on(call->worker);
    if (likely_false(run->reply.out->len > 0)) /* left over from a Lua error */
        outbuf_reuse(run->reply.out);
    if (muted)
        repl_mute(call->worker, true);
    w->tsc = clock_tsc();
    command_call_keyed(call);
    if (!call->paced)
        w->tsc = start_tsc;
    if (muted)
        repl_mute(call->worker, false);
}

/* Switches the run, and the command that it is about to execute, from locks to time slices. */
static void switch_to_time_slices(struct script_run *run, lua_State *L, struct call *call)
{
    script_undo_called(run);
    script_run_long(run, L);
    CHECK(run->call->paced);
    call->work = run->call->work;
    call->paced = run->call->paced;
    call->verdict = CALL_DONE;
}

static bool execute(struct script_run *run, lua_State *L, const struct command *command,
                    const struct slice *argv, uint32_t argc)
{
    struct call call = call_within(run->call, command, argv, argc, run->database);
    struct key storage[COMMAND_KEYS_INLINE];
    call.reply = &run->reply;
    call.nested = NESTED_IN_SCRIPT;
    keys_find(run, L, &call, storage);
    script_run_resumed(run, L); /* hashing many keys may have yielded */
    const char *refused =
        has_written(run) ? NULL : admit_within(&call, run->script->flags & SCRIPT_ALLOW_OOM);
    if (refused)
        return reject(run, L, command, refused);
    if (likely_false(call.worker->write_limits & WRITES_STALLED) && command->flags & CMD_WRITE &&
        !run->call->paced && work_awaits_disk(run->call))
        script_run_restart(run, L);
    if (!run->call->paced && is_long(&call))
        switch_to_time_slices(run, L, &call);
    claim_keys_or_end(run, L, &call);
    /* After the keys are held: for a migrating slot, this check reads them. */
    refused = refusal_of_keys(run, L, &call);
    if (refused)
        return reject(run, L, command, refused);
    if (command->flags & CMD_WRITE && !has_written(run) && !script_running_writes(&run->running)) {
        run->end = SCRIPT_KILLED;
        script_run_check(run, L);
    }
    /* The command may give the declared slot away, and the script must not restart after it. */
    if (likely_false(command->flags & CMD_ADMIN) && command->flags & CMD_PARKS)
        run->settled = false;
    run->reply.failed = false;
    run_command(run, &call);
    if (likely_false(call.verdict == CALL_NEEDS_CLAIM)) {
        switch_to_time_slices(run, L, &call);
        claim_keys_or_end(run, L, &call);
        run_command(run, &call);
        lookups_published_forget();
    }
    script_undo_called(run);
    if (likely_false(call.verdict == CALL_NEEDS_WHOLE))
        script_run_restart(run, L);
    if (monitor_is_on(call.worker))
        script_run_show(run, &call);
    script_run_resumed(run, L);
    return push_reply(run, L);
}

/* Reads the count values on L's stack into storage, or into a userdata that it pushes. Returns
 * NULL, with an error pushed, if they are not valid command arguments. */
static inline struct slice *arguments_read(lua_State *L, int count,
                                           struct argument_storage *storage)
{
    struct slice *argv = storage->argv;
    if (count <= 0) {
        lua_push_error(L, "Please specify at least one argument for this redis lib call");
        return NULL;
    }
    if (count > ARGS_INLINE) /* Lua guarantees a C function some free stack slots */
        argv = lua_newuserdata(L, (size_t)count * sizeof(*argv));
    /* Leading strings, usually all arguments, need neither conversion nor a yield point. */
    int i = 0, inline_count = count < ARGS_INLINE ? count : ARGS_INLINE;
    const struct layout_value *values = layout_at(L, 1);
    for (; i < inline_count && values[i].type == LUA_TSTRING; i++) {
        const struct layout_string *string = values[i].object;
        argv[i] = slice_from(string->bytes, string->len);
    }
    for (; i < count; i++) {
        if (!argument(L, i + 1, storage, &argv[i])) {
            lua_push_error(L, "Lua redis lib command arguments must be strings or integers");
            return NULL;
        }
        if (likely_false(i % ARGS_PER_SLICE == ARGS_PER_SLICE - 1))
            script_pace(L, ARGS_PER_SLICE * STEPS_PER_ARG);
    }
    return argv;
}

static inline const struct command *command_find(const struct script_run *run, struct slice *argv,
                                                 int count)
{
    const struct command *command = command_lookup(argv[0]);
    if (!command)
        command = command_lookup_renamed(&argv[0], call_is_applied(run->call));
    if (command && command->subcommands && count > 1)
        command = command_sub_lookup(command, argv[1]);
    return command;
}

/* Redis does not check the arity here: it checks the keys and channels that are given. */
static bool is_permitted(const struct script_run *run, const struct command *command,
                         const struct slice *argv, uint32_t argc)
{
    struct command name_only;
    if (argc < 2 || (command->flags & CMD_ONE_KEY && (int)argc <= command->keys[0].begin)) {
        name_only = *command;
        name_only.flags &= ~(uint32_t)CMD_ONE_KEY;
        name_only.keys[0].begin = 0;
        name_only.channels = CHANNELS_NONE;
        command = &name_only;
    }
    struct call call = call_within(run->call, command, argv, argc, run->database);
    call.paced = false;
    uint32_t at;
    return call_is_applied(run->call) || call_permit(&call, &at) == PERMIT_GIVEN;
}

bool script_acl_check(struct script_run *run, lua_State *L)
{
    int count = layout_top(L);
    struct argument_storage storage;
    struct slice *argv = arguments_read(L, count, &storage);
    if (!argv)
        return true;
    const struct command *command = command_find(run, argv, count);
    if (!command) {
        lua_push_error(L, "Invalid command passed to redis.acl_check_cmd()");
        return true;
    }
    lua_pushboolean(L, is_permitted(run, command, argv, (uint32_t)count));
    return false;
}

bool script_call(struct script_run *run, lua_State *L)
{
    int count = layout_top(L);
    struct argument_storage storage;
    struct slice *argv = arguments_read(L, count, &storage);
    if (!argv)
        return true; /* counts as an error of the script, not of a command */
    const struct command *command = command_find(run, argv, count);
    const char *text = refusal(run, L, command, argv, (uint32_t)count);
    if (text)
        return reject(run, L, command, text);
    if (command->role == ROLE_SELECT)
        return select_database(run, L, command, argv);
    return execute(run, L, command, argv, (uint32_t)count);
}
