/* The EVAL family and SCRIPT. */
#include "eval.h"
#include "admit.h"
#include "claim.h"
#include "families.h"
#include "handler.h"
#include "log.h"
#include "numbers.h"
#include "propagate.h"
#include "script_admit.h"
#include "script_cache.h"
#include "script_libraries.h"
#include "script_log.h"
#include "script_run.h"

/* ---- claims ---- */

/* Returns the script or function that c calls, or NULL if this lcore has not compiled it. */
static const struct compiled_script *compiled_of(const struct call *c)
{
    struct script_state *state = c->worker->scripts;
    if (c->command->role == ROLE_FCALL) {
        const struct script_function *f =
            script_libraries_are_current(c) ? script_function_find(state, c->argv[1]) : NULL;
        return f ? &f->compiled : NULL;
    }
    return c->command->role == ROLE_EVALSHA ? script_compiled_sha(state, c->argv[1])
                                            : script_compiled_text(state, c->argv[1]);
}

/* Returns REACH_ANY for a script that is not known yet. */
static enum script_reach known_reach(struct call *c)
{
    if (!c->worker->scripts || c->argc < 3)
        return REACH_ANY;
    if (c->argv[1].len > WORK_BYTES_MAX) /* hashing or comparing it would take too long */
        return REACH_ANY;
    const struct compiled_script *s = compiled_of(c);
    enum script_reach reach =
        s ? atomic_load_explicit(&s->script->reach, memory_order_relaxed) : REACH_UNKNOWN;
    return reach == REACH_UNKNOWN ? REACH_ANY : reach;
}

bool eval_keys_suffice(struct call *c)
{
    return known_reach(c) != REACH_ANY;
}

static struct claim *claim_make(struct call *c, bool *whole)
{
    struct key storage[COMMAND_KEYS_INLINE], *allocated = NULL;
    enum script_reach reach = known_reach(c);
    *whole = reach == REACH_ANY;
    if (!*whole) {
        command_keys_find(c, storage, &allocated);
        *whole = c->key_count > KS_LOCK_MANY_MAX;
    }
    struct claim *claim = claim_new(*whole ? 1 : c->key_count);
    for (uint32_t i = 0; claim && !*whole && i < c->key_count; i++) {
        if (reach == REACH_SLOTS)
            claim_add_slot(claim, c->keys[i].slot, true);
        else
            claim_add_key(claim, &c->keys[i], true);
    }
    if (claim && *whole)
        claim_add_all(claim, true);
    if (claim)
        claim_show(claim);
    if (allocated)
        free(allocated);
    c->keys = NULL;
    c->key_count = 0;
    return claim;
}

static bool note_slots(struct call *c, struct claim *claim)
{
    (void)c;
    (void)claim;
    return true; /* script_call.c opens slots on demand */
}

const struct command_claims eval_claims = {claim_make, note_slots};

/* ---- EVAL, EVALSHA, EVAL_RO, EVALSHA_RO ---- */

/* Returns the error for arguments that no script can start with, or NULL. */
static const char *arguments_check(const struct call *c, bool by_sha, int64_t *count)
{
    if (by_sha && c->argv[1].len != SCRIPT_SHA_LEN)
        return SCRIPT_UNKNOWN;
    if (!parse_i64(c->argv[2], count))
        return REPLY_NOT_INTEGER;
    if (*count > (int64_t)c->argc - 3)
        return "ERR Number of keys can't be greater than number of args";
    return *count < 0 ? "ERR Number of keys can't be negative" : NULL;
}

static void eval(struct call *c, bool by_sha, bool read_only)
{
    int64_t count;
    const char *error = arguments_check(c, by_sha, &count);
    if (error) {
        reply_error(c->reply, error);
        script_show_unstarted(c);
        return;
    }
    /* A primary before Redis 7.0 replicates EVALSHA for scripts that it has sent before. */
    struct compiled_script *script = by_sha
                                         ? call_script_by_sha(c, c->argv[1])
                                         : call_script_by_text(c, c->argv[1], call_is_applied(c));
    uint32_t flags = script ? script->script->flags : 0;
    if (script && call_script_admit(c, flags, read_only))
        script_run(c, c->worker->scripts, script, c->argv + 3, c->argc - 3, (uint32_t)count,
                   read_only || flags & SCRIPT_NO_WRITES);
    else
        script_show_unstarted(c);
}

void cmd_eval(struct call *c)
{
    eval(c, false, false);
}

void cmd_evalsha(struct call *c)
{
    eval(c, true, false);
}

void cmd_eval_ro(struct call *c)
{
    eval(c, false, true);
}

void cmd_evalsha_ro(struct call *c)
{
    eval(c, true, true);
}

/* ---- SCRIPT ---- */

/* Bytes of a script whose compilation costs as much as an element (handler.h). */
#define BYTES_PER_ELEMENT 8

void cmd_script_load(struct call *c)
{
    if (call_is_applied(c)) {
        const char *error = script_log_apply(c->worker->node, c->argv[2]);
        if (error)
            reply_error(c->reply, error);
        else
            reply_ok(c->reply); /* a primary receives no replies */
        return;
    }
    if (call_is_long(c, c->argv[2].len / BYTES_PER_ELEMENT))
        return;
    const struct compiled_script *script = call_script_by_text(c, c->argv[2], true);
    if (script)
        reply_bulk(c->reply, slice_str(script->script->sha));
    script_log_await(c->worker);
}

void cmd_script_exists(struct call *c)
{
    reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc; i++) {
        struct script *script = script_find(c->worker->node->scripts, c->argv[i]);
        reply_i64(c->reply, script != NULL);
        if (script)
            script_release(script);
    }
    script_log_await(c->worker);
}

void cmd_script_show(struct call *c)
{
    struct script *script = script_find(c->worker->node->scripts, c->argv[2]);
    script_log_await(c->worker);
    if (!script) {
        reply_error(c->reply, "NOSCRIPT No matching script.");
        return;
    }
    reply_bulk(c->reply, slice_from(script->text, script->len));
    script_release(script);
}

void cmd_script_flush(struct call *c)
{
    if (c->argc > 3 || (c->argc == 3 && !slice_equal_word(c->argv[2], "sync") &&
                        !slice_equal_word(c->argv[2], "async"))) {
        reply_error(c->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    struct worker *w = c->worker;
    struct script_store *store = w->node->scripts;
    if (call_is_long(c, script_store_size(store).count))
        return;
    if (call_is_applied(c))
        script_store_flush(store, c);
    else if (atomic_load_explicit(&w->node->follows, memory_order_relaxed))
        script_store_drop(store, c, SCRIPT_CACHED, SCRIPT_PINNED); /* keeps the primary's */
    else
        script_store_flush_logged(store, c, gate_replicates(w));
    script_log_await(w);
    reply_ok(c->reply);
}

void cmd_script_help(struct call *c)
{
    static const char *const lines[] = {
        "EXISTS <sha1> [<sha1> ...]",
        "    Report for each SHA-1 digest whether the script is cached.",
        "FLUSH [ASYNC|SYNC]",
        "    Remove all scripts from the cache.",
        "KILL",
        "    Abort a running script, unless it has already written.",
        "LOAD <script>",
        "    Cache a script without running it, and return its digest.",
        "SHOW <sha1>",
        "    Return the source code of a cached script.",
        NULL};
    command_reply_help(c, lines);
}

/* ---- SCRIPT KILL, FUNCTION KILL ---- */

static void kill_running(struct call *c, bool functions)
{
    switch (script_running_kill(c->worker->node, functions)) {
    case SCRIPT_KILL_DONE:
        log_notice("Lua script killed by user with %s KILL.", functions ? "FUNCTION" : "SCRIPT");
        reply_ok(c->reply);
        break;
    case SCRIPT_KILL_NONE:
        reply_error(c->reply, "NOTBUSY No scripts in execution right now.");
        break;
    case SCRIPT_KILL_WRITTEN:
        reply_error(c->reply,
                    "UNKILLABLE Sorry the script already executed write commands against the "
                    "dataset. You can either wait the script termination or kill the server in a "
                    "hard way using the SHUTDOWN NOSAVE command.");
        break;
    case SCRIPT_KILL_APPLIED:
        reply_error(c->reply, "UNKILLABLE The busy script was sent by a master instance in the "
                              "context of replication and cannot be killed.");
        break;
    case SCRIPT_KILL_OTHER:
        reply_errorf(c->reply,
                     "BUSY Redis is busy running a script. You can only call %s KILL or SHUTDOWN "
                     "NOSAVE.",
                     functions ? "SCRIPT" : "FUNCTION");
    }
}

void cmd_script_kill(struct call *c)
{
    kill_running(c, false);
}

void cmd_function_kill(struct call *c)
{
    kill_running(c, true);
}
