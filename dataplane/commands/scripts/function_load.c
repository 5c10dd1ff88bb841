/* FUNCTION LOAD and FUNCTION RESTORE: libraries that clients bring, all of them or none. */
#include <errno.h>
#include "dump_payload.h"
#include "families.h"
#include "function_header.h"
#include "functions.h"
#include "persistence_worker.h"
#include "propagate.h"
#include "script_cache.h"
#include "script_libraries.h"

static int shown(struct slice s)
{
    return (int)(s.len < 128 ? s.len : 128);
}

/* ---- all or none ---- */

/* Libraries of the list sources, compiled. */
struct coming {
    struct function_library *sources;
    struct script_library *first, **end;
    bool alone /* in the place of all */, replace /* those of the same name */;
};

static void coming_free(struct coming *coming)
{
    while (coming->first) {
        struct script_library *next = coming->first->next;
        script_library_free(coming->first);
        coming->first = next;
    }
    function_libraries_free(coming->sources);
}

static bool comes_already(const struct coming *coming, struct slice name)
{
    const struct script_library *l = coming->first;
    while (l && !slice_equal(function_library_name(l->source), name))
        l = l->next;
    return l != NULL;
}

static bool compile(struct call *c, struct coming *coming)
{
    char error[SCRIPT_LIBRARY_ERROR_SIZE];
    for (struct function_library *f = coming->sources; f; f = f->next) {
        struct slice name = function_library_name(f);
        if (comes_already(coming, name)) {
            reply_errorf(c->reply, "ERR Library '%.*s' already exists", shown(name),
                         (const char *)name.data);
            return false;
        }
        struct script_library *library = script_library_compile(c, f, error, true);
        if (!library) {
            reply_errorf(c->reply, "ERR %s", error);
            return false;
        }
        *coming->end = library;
        coming->end = &library->next;
    }
    return true;
}

/* Whether they can stand beside those that are here. */
static bool fits(struct call *c, const struct coming *coming)
{
    const struct script_state *state = c->worker->scripts;
    for (const struct script_library *l = coming->first; l && !coming->alone; l = l->next) {
        struct slice name = function_library_name(l->source);
        if (!coming->replace && script_library_find(state, name)) {
            reply_errorf(c->reply, "ERR Library %.*s already exists", shown(name),
                         (const char *)name.data);
            return false;
        }
    }
    const struct script_function *clash = script_libraries_clash(c, coming->first, coming->alone);
    if (clash)
        reply_errorf(c->reply, "ERR Function %s already exists", clash->compiled.script->text);
    return !clash;
}

/* False: an error was replied. */
static bool place(struct call *c, struct coming *coming)
{
    coming->end = &coming->first;
    if (!compile(c, coming) || !fits(c, coming)) {
        coming_free(coming);
        return false;
    }
    functions_put(c->worker->node->persistence, coming->sources, coming->alone);
    script_libraries_adopt(c->worker->scripts, coming->first, coming->alone);
    (void)script_libraries_follow(c); /* it has them all */
    call_says_always(c);
    return true;
}

/* ---- LOAD ---- */

static bool load_options(struct call *c, bool *replace)
{
    *replace = false;
    for (uint32_t i = 2; i + 1 < c->argc; i++) {
        struct slice word = c->argv[i];
        if (!slice_equal_word(word, "replace")) {
            reply_errorf(c->reply, "ERR Unknown option given: %.*s", shown(word),
                         (const char *)word.data);
            return false;
        }
        *replace = true;
    }
    return true;
}

/* Before its code runs. Here the name stands in quotes. */
static bool is_new(struct call *c, struct slice name)
{
    if (!script_library_find(c->worker->scripts, name))
        return true;
    reply_errorf(c->reply, "ERR Library '%.*s' already exists", shown(name),
                 (const char *)name.data);
    return false;
}

void cmd_function_load(struct call *c)
{
    struct coming coming = {0};
    if (!load_options(c, &coming.replace) || !call_libraries_follow(c))
        return;
    coming.sources = function_library_new(c->argv[c->argc - 1]);
    if (!coming.sources) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    const struct function_header *header = &coming.sources->header;
    bool named = !header->error[0] && function_name_valid(header->name);
    if (named && !coming.replace && !is_new(c, header->name))
        coming_free(&coming);
    else if (place(c, &coming))
        reply_bulk(c->reply, function_library_name(coming.sources));
}

/* ---- RESTORE ---- */

static bool policy_read(struct call *c, struct coming *coming)
{
    if (c->argc > 4) {
        command_reply_unknown_sub(c);
        return false;
    }
    coming->alone = c->argc == 4 && slice_equal_word(c->argv[3], "flush");
    coming->replace = c->argc == 4 && slice_equal_word(c->argv[3], "replace");
    if (c->argc == 3 || coming->alone || coming->replace || slice_equal_word(c->argv[3], "append"))
        return true;
    reply_error(c->reply, "ERR Wrong restore policy given, value should be either FLUSH, "
                          "APPEND or REPLACE.");
    return false;
}

static bool payload_valid(struct call *c)
{
    struct dump_check check = {0};
    enum dump_verdict verdict;
    while ((verdict = dump_check_step(&check, c->argv[2])) == DUMP_GOES_ON)
        call_pace(c, WORK_SLICE);
    return verdict == DUMP_VALID;
}

void cmd_function_restore(struct call *c)
{
    struct coming coming = {0};
    if (!policy_read(c, &coming))
        return;
    if (!payload_valid(c)) {
        reply_error(c->reply, "ERR DUMP payload version or checksum are wrong");
        return;
    }
    if (!functions_read(c->argv[2], &coming.sources))
        reply_error(c->reply, errno == ENOMEM ? REPLY_OOM : "ERR given type is not a function");
    else if (call_libraries_follow(c) && place(c, &coming))
        reply_ok(c->reply);
}
