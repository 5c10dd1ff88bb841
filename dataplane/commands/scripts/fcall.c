/* FCALL and FCALL_RO. */
#include "families.h"
#include "handler.h"
#include "numbers.h"
#include "script_admit.h"
#include "script_cache.h"
#include "script_libraries.h"
#include "script_run.h"

/* Finds the function. Returns NULL after replying with an error, or after deferring the call
 * because the libraries must be compiled first. */
static struct script_function *find(struct call *c)
{
    struct script_state *state = call_script_state(c);
    if (!state)
        return NULL;
    if (!script_libraries_are_current(c)) {
        if (call_is_long(c, UINT64_MAX))
            return NULL;
        if (!script_libraries_follow(c)) {
            reply_error(c->reply, REPLY_OOM);
            return NULL;
        }
    }
    struct script_function *function = script_function_find(state, c->argv[1]);
    if (!function)
        reply_error(c->reply, "ERR Function not found");
    return function;
}

/* Parses numkeys. Returns false after replying with an error. */
static bool key_count_read(struct call *c, int64_t *count)
{
    if (!parse_i64(c->argv[2], count))
        reply_error(c->reply, "ERR Bad number of keys provided");
    else if (*count > (int64_t)c->argc - 3)
        reply_error(c->reply, "ERR Number of keys can't be greater than number of args");
    else if (*count < 0)
        reply_error(c->reply, "ERR Number of keys can't be negative");
    else
        return true;
    return false;
}

static void fcall(struct call *c, bool read_only)
{
    int64_t count;
    struct script_function *function = find(c);
    uint32_t flags = function ? function->compiled.script->flags : 0;
    if (function && key_count_read(c, &count) && call_script_admit(c, flags, read_only))
        script_run(c, c->worker->scripts, &function->compiled, c->argv + 3, c->argc - 3,
                   (uint32_t)count, read_only || flags & SCRIPT_NO_WRITES);
    else
        script_show_unstarted(c);
}

void cmd_fcall(struct call *c)
{
    fcall(c, false);
}

void cmd_fcall_ro(struct call *c)
{
    fcall(c, true);
}
