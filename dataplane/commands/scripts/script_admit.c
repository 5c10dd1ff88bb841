#include "script_admit.h"
#include "admit.h"
#include "aof.h"
#include "config.h"
#include "eval.h"
#include "handler.h"
#include "script_header.h"
#include "script_libraries.h"
#include "script_store.h"
#include "session.h"

/* ---- declared flags ---- */

/* Finds the script on this lcore, which avoids the store's node-wide lock. Returns NULL if the
 * caller must query the store. */
static const struct compiled_script *compiled_here(const struct call *c, struct slice sha)
{
    struct script_state *state = c->worker->scripts;
    bool current = state && state->generation == script_store_generation(c->worker->node->scripts);
    return current ? script_compiled_sha(state, sha) : NULL;
}

/* Returns the flags that the script declares; SCRIPT_PLAIN if it has no shebang or is unknown. */
static uint32_t declared_flags(const struct call *c)
{
    struct slice name = c->argv[1];
    if (c->command->role == ROLE_FCALL)
        return script_function_flags(c, name);
    if (c->command->role == ROLE_EVALSHA) {
        const struct compiled_script *compiled = compiled_here(c, name);
        if (likely_true(compiled != NULL))
            return compiled->script->flags;
        struct script *script = script_find(c->worker->node->scripts, name);
        uint32_t flags = script ? script->flags : SCRIPT_PLAIN;
        if (script)
            script_release(script);
        return flags;
    }
    struct script_header header;
    char error[1];
    return script_header_parse(name, &header, error, sizeof(error)) ? header.flags : SCRIPT_PLAIN;
}

uint32_t script_flags_now(const struct call *c)
{
    uint32_t flags = c->command->flags, declared = declared_flags(c);
    if (declared & SCRIPT_PLAIN)
        return flags;
    flags &= ~(uint32_t)(CMD_STALE | CMD_DENYOOM | CMD_WRITE | CMD_MAY_REPLICATE);
    if (!(declared & (SCRIPT_ALLOW_OOM | SCRIPT_NO_WRITES)))
        flags |= CMD_DENYOOM;
    if (!(declared & SCRIPT_NO_WRITES))
        flags |= CMD_WRITE;
    return declared & SCRIPT_ALLOW_STALE ? flags | CMD_STALE : flags;
}

/* ---- checks before a run, with Redis's order and error texts; NULL means admitted ---- */

static const char *refusal_to_write(const struct call *c, bool read_only)
{
    uint8_t limits = c->worker->write_limits;
    if (admit_only_reads(c))
        return "READONLY Can not run script with write flag on readonly replica";
    if (limits & WRITES_REFUSED)
        return "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to "
               "persist to disk. Writable scripts are blocked. Use 'no-writes' flag for read only "
               "scripts.";
    if (limits & WRITES_UNWRITTEN)
        return aof_refusal(c->worker->node, true);
    if (read_only)
        return "ERR Can not execute a script with write flag using *_ro command.";
    return admit_has_replicas(c->worker) ? NULL : "NOREPLICAS Not enough good replicas to write.";
}

static const char *refusal(const struct call *c, uint32_t flags, bool read_only)
{
    if (flags & SCRIPT_PLAIN)
        return admit_is_stale(c)
                   ? "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is "
                     "set to 'no'."
                   : NULL;
    if (flags & SCRIPT_NO_CLUSTER && c->worker->node->cluster)
        return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
    if (admit_is_stale(c) && !(flags & SCRIPT_ALLOW_STALE))
        return "MASTERDOWN Link with MASTER is down, replica-serve-stale-data is set to 'no' and "
               "'allow-stale' flag is not set on the script.";
    const char *text = flags & SCRIPT_NO_WRITES ? NULL : refusal_to_write(c, read_only);
    if (!text && !(flags & (SCRIPT_ALLOW_OOM | SCRIPT_NO_WRITES)) && admit_is_oom(c))
        return "OOM allow-oom flag is not set on the script, can not run it when used memory > "
               "'maxmemory'";
    return text;
}

bool call_script_admit(struct call *c, uint32_t flags, bool read_only)
{
    const char *text = NULL;
    /* Dispatch may not have known the function's flags; by now its library is compiled. */
    if (flags & SCRIPT_FUNCTION && !call_is_nested(c))
        text = admit_within(c, false);
    if (!text && !call_is_applied(c))
        text = refusal(c, flags, read_only);
    if (text)
        reply_error(c->reply, text);
    return !text;
}
