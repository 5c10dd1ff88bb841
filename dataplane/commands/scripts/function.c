/* FUNCTION subcommands for existing libraries. LOAD and RESTORE are in function_load.c. */
#include "function.h"
#include "call_glob.h"
#include "claim.h"
#include "dump_payload.h"
#include "exec_worker.h"
#include "families.h"
#include "functions.h"
#include "persistence_worker.h"
#include "propagate.h"
#include "script_cache.h"
#include "script_flags.h"
#include "script_libraries.h"
#include "script_running.h"

/* ---- LIST ---- */

static bool list_note(struct call *c, struct claim *claim)
{
    (void)c;
    (void)claim;
    return true; /* no key changes */
}

const struct command_claims function_list_claims = {call_claim_whole, list_note};

struct list_options {
    struct slice pattern; /* data is NULL for all libraries */
    bool with_code;
};

static bool list_parse(struct call *c, struct list_options *o)
{
    *o = (struct list_options){.with_code = false};
    for (uint32_t i = 2; i < c->argc; i++) {
        struct slice word = c->argv[i];
        if (!o->with_code && slice_equal_word(word, "withcode")) {
            o->with_code = true;
        } else if (!o->pattern.data && slice_equal_word(word, "libraryname")) {
            if (++i == c->argc) {
                reply_error(c->reply, "ERR library name argument was not given");
                return false;
            }
            o->pattern = c->argv[i];
        } else {
            reply_errorf(c->reply, "ERR Unknown argument %.*s",
                         (int)(word.len < 128 ? word.len : 128), (const char *)word.data);
            return false;
        }
    }
    return true;
}

static void list_flags(struct call *c, uint32_t flags)
{
    uint64_t count = 0;
    for (const struct script_flag *f = script_flags; f->name; f++)
        count += (flags & f->flag) != 0;
    reply_set(c->reply, count);
    for (const struct script_flag *f = script_flags; f->name; f++)
        if (flags & f->flag)
            reply_status(c->reply, f->name);
}

static void list_function(struct call *c, const struct script_function *f)
{
    reply_map(c->reply, 3);
    reply_bulk_str(c->reply, "name");
    reply_bulk_str(c->reply, f->compiled.script->text);
    reply_bulk_str(c->reply, "description");
    if (f->described)
        reply_bulk(c->reply, slice_from((const uint8_t *)f->description, f->description_len));
    else
        reply_null(c->reply);
    reply_bulk_str(c->reply, "flags");
    list_flags(c, f->compiled.script->flags);
}

static void list_library(struct call *c, const struct script_library *l, bool with_code)
{
    reply_map(c->reply, with_code ? 4 : 3);
    reply_bulk_str(c->reply, "library_name");
    reply_bulk(c->reply, function_library_name(l->source));
    reply_bulk_str(c->reply, "engine");
    reply_bulk_str(c->reply, "LUA");
    reply_bulk_str(c->reply, "functions");
    reply_array(c->reply, l->count);
    for (const struct script_function *f = l->functions; f; f = f->next)
        list_function(c, f);
    if (with_code) {
        reply_bulk_str(c->reply, "library_code");
        reply_bulk(c->reply, slice_from(l->source->code, l->source->len));
    }
}

void cmd_function_list(struct call *c)
{
    struct list_options o;
    struct reply_deferred deferred;
    uint64_t count = 0;
    if (!list_parse(c, &o) || !call_libraries_follow(c))
        return;
    reply_defer_begin(c->reply, &deferred);
    const struct script_library *l = script_libraries_first(c->worker->scripts);
    for (; l; l = l->next) {
        if (o.pattern.data && !call_glob(c, o.pattern, function_library_name(l->source)))
            continue;
        count++;
        list_library(c, l, o.with_code);
    }
    reply_defer_end(c->reply, &deferred, '*', count);
}

/* ---- STATS ---- */

static void show_running(void *arg, const struct script_running *r)
{
    struct call *c = arg;
    uint64_t now_us = c->worker->now_us;
    reply_map(c->reply, 2);
    reply_bulk_str(c->reply, "running_script");
    reply_map(c->reply, 3);
    reply_bulk_str(c->reply, "name");
    reply_bulk_str(c->reply, r->name);
    reply_bulk_str(c->reply, "command");
    reply_array(c->reply, r->argc);
    for (uint32_t i = 0; i < r->argc; i++)
        reply_bulk(c->reply, r->argv[i]);
    reply_bulk_str(c->reply, "duration_ms");
    reply_i64(c->reply, now_us > r->start_us ? (int64_t)((now_us - r->start_us) / 1000) : 0);
}

void cmd_function_stats(struct call *c)
{
    if (!script_libraries_are_current(c) && call_is_long(c, UINT64_MAX))
        return;
    if (!call_libraries_follow(c))
        return;
    if (!script_running_show(c->worker->node, show_running, c)) {
        if (atomic_load_explicit(&c->worker->node->exec->busy_scripts, memory_order_relaxed) > 0) {
            reply_error(c->reply, "BUSY Redis is busy running a script. You can only call SCRIPT "
                                  "KILL or SHUTDOWN NOSAVE.");
            return;
        }
        reply_map(c->reply, 2);
        reply_bulk_str(c->reply, "running_script");
        reply_null(c->reply);
    }
    reply_bulk_str(c->reply, "engines");
    reply_map(c->reply, 1);
    reply_bulk_str(c->reply, "LUA");
    reply_map(c->reply, 2);
    reply_bulk_str(c->reply, "libraries_count");
    reply_i64(c->reply, script_libraries_count(c->worker->scripts));
    reply_bulk_str(c->reply, "functions_count");
    reply_i64(c->reply, script_functions_count(c->worker->scripts));
}

/* ---- DUMP ---- */

void cmd_function_dump(struct call *c)
{
    struct dump_payload p = {.encoded = false};
    functions_part(c->worker->node->persistence, &p.out);
    dump_payload_close(&p);
    while (!dump_payload_step(&p))
        call_pace(c, WORK_SLICE);
    reply_bulk_begin(c->reply, p.out.len);
    if (!c->reply->muted)
        outbuf_splice(c->reply->out, &p.out);
    reply_bulk_end(c->reply);
    dump_payload_fini(&p);
}

/* ---- DELETE, FLUSH ---- */

static void apply(struct call *c)
{
    call_says_always(c); /* before FUNCTION DUMP, which takes no claim, can see the change */
    (void)functions_apply_node(c->worker->node->persistence, c->argv, c->argc);
    if (c->worker->scripts)
        (void)script_libraries_follow(c); /* frees the deleted libraries */
    reply_ok(c->reply);
}

void cmd_function_delete(struct call *c)
{
    if (!call_libraries_follow(c))
        return;
    if (script_library_find(c->worker->scripts, c->argv[2]))
        apply(c);
    else
        reply_error(c->reply, "ERR Library not found");
}

void cmd_function_flush(struct call *c)
{
    if (c->argc > 3)
        command_reply_unknown_sub(c);
    else if (c->argc == 3 && !slice_equal_word(c->argv[2], "sync") &&
             !slice_equal_word(c->argv[2], "async"))
        reply_error(c->reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    else
        apply(c);
}

/* ---- HELP ---- */

void cmd_function_help(struct call *c)
{
    static const char *const lines[] = {
        "DELETE <library>",
        "    Delete a library and its functions.",
        "DUMP",
        "    Return all libraries, serialized for FUNCTION RESTORE.",
        "FLUSH [ASYNC|SYNC]",
        "    Delete all libraries.",
        "KILL",
        "    Abort a running function, unless it has already written.",
        "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
        "    List the libraries with the names, descriptions and flags of their functions.",
        "LOAD [REPLACE] <code>",
        "    Load a library. Its code must begin with \"#!lua name=<library>\".",
        "RESTORE <dump> [APPEND|FLUSH|REPLACE]",
        "    Load libraries from FUNCTION DUMP. APPEND (default) fails on a name conflict, FLUSH",
        "    deletes all existing libraries, and REPLACE overwrites those with the same name.",
        "STATS",
        "    Return the running function and the number of libraries and functions.",
        NULL};
    command_reply_help(c, lines);
}
