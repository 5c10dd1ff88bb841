#include "script_libraries.h"
#include <lauxlib.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "function_env.h"
#include "function_header.h"
#include "functions.h"
#include "handler.h"
#include "lib_base.h"
#include "log.h"
#include "lua_values.h"
#include "persistence_worker.h"
#include "registry.h"
#include "script_pace.h"
#include "script_run.h"

struct script_libraries {
    struct script_library *first;
    bool brief; /* skip libraries that are slow to load (LOAD_STEPS_BRIEF) */
    struct chain_table functions;
    uint64_t generation;        /* the node's functions_generation() that this list matches */
    uint64_t pruned_generation; /* the last one whose deleted libraries were dropped */
};

/* ---- lookup ---- */

static uint64_t name_hash(struct slice name)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < name.len; i++)
        hash = (hash ^ (name.data[i] | 0x20)) * UINT64_C(0x100000001b3);
    return hash ^ hash >> 32;
}

static struct slice function_name(const struct script_function *f)
{
    const struct script *script = f->compiled.script;
    return slice_from((const uint8_t *)script->text, script->len);
}

static struct script_function *function_of(struct chain_node *n)
{
    return container_from(n, struct script_function, compiled.node);
}

struct script_function *script_function_find(const struct script_state *state, struct slice name)
{
    const struct script_libraries *all = state->libraries;
    struct chain_node *n = all ? chain_first(&all->functions, name_hash(name)) : NULL;
    while (n && !slice_equal_word(name, function_of(n)->compiled.script->text))
        n = chain_next(n);
    return n ? function_of(n) : NULL;
}

struct script_library *script_library_find(const struct script_state *state, struct slice name)
{
    struct script_library *l = state->libraries ? state->libraries->first : NULL;
    while (l && !slice_equal(function_library_name(l->source), name))
        l = l->next;
    return l;
}

const struct script_library *script_libraries_first(const struct script_state *state)
{
    return state->libraries ? state->libraries->first : NULL;
}

uint32_t script_functions_count(const struct script_state *state)
{
    return state->libraries ? state->libraries->functions.count : 0;
}

/* ---- one library ---- */

const struct script_function *script_library_function(const struct script_library *library,
                                                      struct slice name)
{
    const struct script_function *f = library->functions;
    while (f && !slice_equal(function_name(f), name))
        f = f->next;
    return f;
}

bool script_library_add(struct script_library *library, const struct script_function_spec *spec)
{
    static const char no_sha[SCRIPT_SHA_LEN + 1];
    struct script_function *f = malloc(sizeof(*f) + spec->description.len);
    struct script *script = script_new(spec->name, no_sha, spec->flags | SCRIPT_FUNCTION, 0);
    if (!f || !script) {
        free(f);
        free(script);
        library->state->heap_failures++;
        return false;
    }
    *f = (struct script_function){
        .compiled = {.node.hash = name_hash(spec->name),
                     .script = script,
                     .function = spec->function},
        .library = library,
        .described = spec->described,
        .description_len = spec->description.len,
    };
    if (f->description_len > 0)
        memcpy(f->description, spec->description.data, f->description_len);
    struct script_function **end = &library->functions;
    while (*end)
        end = &(*end)->next;
    *end = f;
    library->count++;
    return true;
}

void script_library_free(struct script_library *library)
{
    while (library->functions) {
        struct script_function *f = library->functions;
        library->functions = f->next;
        registry_remove(library->state->L, f->compiled.function);
        script_release(f->compiled.script);
        free(f);
    }
    function_library_release(library->source);
    free(library);
}

/* ---- loading a library ---- */

/* Instruction limits for a library's top-level code, which should only register functions: about
 * half a second, or a few milliseconds in brief mode. */
#define LOAD_STEPS_MAX 50000000
#define LOAD_STEPS_BRIEF 500000
#define LOAD_INSTRUCTIONS 1000

struct loading {
    struct slice body;
    const char *doing;
};

static void load_hook(lua_State *L, lua_Debug *at)
{
    struct script_library *library = script_state_of(L)->running->loading;
    const struct script_libraries *all = library->state->libraries;
    (void)at;
    library->steps += LOAD_INSTRUCTIONS;
    if (library->steps > (all && all->brief ? LOAD_STEPS_BRIEF : LOAD_STEPS_MAX)) {
        lua_push_error(L, "FUNCTION LOAD timeout");
        lua_error(L);
    }
    script_pace(L, LOAD_INSTRUCTIONS);
}

static int load_protected(lua_State *L)
{
    struct loading *loading = lua_touserdata(L, 1);
    struct slice body = loading->body;
    loading->doing = "Error compiling function: ";
    if (lib_base_load(L, (const char *)body.data, body.len, "@user_function") != 0)
        return lua_error(L);
    loading->doing = "Error registering functions: ";
    function_env_push(L);
    lua_pushvalue(L, -1);
    lua_replace(L, LUA_GLOBALSINDEX);
    lua_setfenv(L, -2);
    lua_sethook(L, load_hook, LUA_MASKCOUNT, LOAD_INSTRUCTIONS);
    lua_call(L, 0, 0);
    return 0;
}

/* Formats the error on top of L's stack, which is a string without an error code or a table. */
static void error_format(lua_State *L, const struct loading *loading, char *error)
{
    const char *code = "";
    if (lua_istable(L, -1))
        lua_getfield(L, -1, "err");
    else if (strncmp(loading->doing, "Error registering", 17) == 0)
        code = "ERR ";
    const char *text = lua_tostring(L, -1);
    snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "%s%s%s", loading->doing, code,
             text ? text : "unknown error");
}

static bool run_code(struct call *c, struct script_library *library, struct slice body, char *error,
                     bool is_new)
{
    struct script_run run = {
        .call = c,
        .state = library->state,
        .loading = library,
        .may_move = c->paced,
        .running = {.function = true, .fate = is_new ? SCRIPT_OPEN : SCRIPT_HAS_WRITTEN},
    };
    struct loading loading = {.body = body, .doing = ""};
    if (!script_run_begin(&run)) {
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "not enough memory");
        return false;
    }
    bool failed = lua_cpcall(run.thread, load_protected, &loading) != 0;
    lua_sethook(run.thread, NULL, 0, 0);
    if (failed)
        error_format(run.thread, &loading, error);
    script_running_remove(c->worker->node, &run.running);
    script_run_end(&run);
    return !failed;
}

static bool header_check(const struct function_header *header, char *error)
{
    struct slice engine = header->engine;
    if (header->error[0])
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "%s", header->error);
    else if (!function_name_valid(header->name))
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "%s", FUNCTION_NAME_WRONG);
    else if (!slice_equal_word(engine, "lua"))
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "Engine '%.*s' not found",
                 (int)(engine.len < 128 ? engine.len : 128), (const char *)engine.data);
    else
        return true;
    return false;
}

/* Returns a library without functions, or NULL if out of memory. */
static struct script_library *library_new(struct script_state *state,
                                          struct function_library *source)
{
    struct script_library *library = calloc(1, sizeof(*library));
    if (!library) {
        state->heap_failures++;
        return NULL;
    }
    atomic_fetch_add_explicit(&source->users, 1, memory_order_relaxed);
    library->source = source;
    library->state = state;
    return library;
}

struct script_library *script_library_compile(struct call *c, struct function_library *source,
                                              char error[SCRIPT_LIBRARY_ERROR_SIZE], bool is_new)
{
    if (!header_check(&source->header, error))
        return NULL;
    struct script_library *library = library_new(c->worker->scripts, source);
    if (!library) {
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "not enough memory");
        return NULL;
    }
    uint32_t body_at = source->header.body_at;
    struct slice body = slice_from(source->code + body_at, source->len - body_at);
    bool good = run_code(c, library, body, error, is_new);
    if (good && library->count == 0)
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "No functions registered");
    if (good && library->count > 0)
        return library;
    script_library_free(library);
    return NULL;
}

/* ---- the state's libraries ---- */

static void library_drop(struct script_libraries *all, struct script_library **at)
{
    struct script_library *library = *at;
    for (struct script_function *f = library->functions; f; f = f->next)
        chain_table_remove(&all->functions, &f->compiled.node);
    *at = library->next;
    /* The library may have held memory that raised the collection threshold, so reset it. */
    library->state->collect_at_bytes = library->state->limit_bytes / 2;
    script_state_reclaim_reset(library->state);
    script_library_free(library);
}

static void publish_function_info(const struct script_library *library)
{
    struct function_info *first = NULL, **end = &first;
    for (const struct script_function *f = library->functions; f; f = f->next) {
        const struct script *script = f->compiled.script;
        struct function_info *info = malloc(sizeof(*info) + script->len + 1);
        if (!info) { /* the next lcore that compiles the library tries again */
            function_info_free(first);
            return;
        }
        *info = (struct function_info){.flags = script->flags};
        memcpy(info->name, script->text, script->len + 1);
        *end = info;
        end = &info->next;
    }
    function_library_set_info(library->source, first);
}

/* Takes ownership of the library. Returns false, and frees the library, if out of memory. */
static bool library_add(struct script_libraries *all, struct script_library *library)
{
    for (struct script_function *f = library->functions; f; f = f->next)
        if (!chain_table_add(&all->functions, &f->compiled.node)) {
            script_library_free(library); /* only a table's first node can fail */
            return false;
        }
    publish_function_info(library);
    struct script_library **end = &all->first;
    while (*end)
        end = &(*end)->next;
    *end = library;
    library->next = NULL;
    return true;
}

void script_libraries_free(struct script_state *state)
{
    if (!state->libraries)
        return;
    while (state->libraries->first)
        library_drop(state->libraries, &state->libraries->first);
    free(state->libraries);
}

static bool names_one_of(const struct script_library *first, const struct script_library *library)
{
    struct slice name = function_library_name(library->source);
    while (first && !slice_equal(function_library_name(first->source), name))
        first = first->next;
    return first != NULL;
}

/* Returns true if a function with the same name precedes f in the list of libraries. */
static bool is_duplicate(const struct script_library *first, const struct script_function *f)
{
    for (;; first = first->next)
        for (const struct script_function *other = first->functions; other; other = other->next)
            if (other == f)
                return false;
            else if (slice_equal_word(function_name(f), other->compiled.script->text))
                return true;
}

const struct script_function *
script_libraries_clash(struct call *c, const struct script_library *first, bool replace_all)
{
    const struct script_state *state = c->worker->scripts;
    for (const struct script_library *l = first; l; l = l->next)
        for (const struct script_function *f = l->functions; f; f = f->next) {
            const struct script_function *old =
                replace_all ? NULL : script_function_find(state, function_name(f));
            if ((old && !names_one_of(first, old->library)) || is_duplicate(first, f))
                return f;
            call_pace(c, 1);
        }
    return NULL;
}

void script_libraries_adopt(struct script_state *state, struct script_library *first,
                            bool replace_all)
{
    struct script_libraries *all = state->libraries;
    for (struct script_library **at = &all->first; *at;)
        if (replace_all || names_one_of(first, *at))
            library_drop(all, at);
        else
            at = &(*at)->next;
    while (first) {
        struct script_library *next = first->next;
        (void)library_add(all, first); /* script_libraries_follow() adds what is missing */
        first = next;
    }
}

/* ---- catching up with the node ---- */

bool script_libraries_are_current(const struct call *c)
{
    const struct script_state *state = c->worker->scripts;
    return state && state->libraries &&
           state->libraries->generation == functions_generation(c->worker->node->persistence);
}

static bool is_used(const struct functions_used *used, const struct function_library *source)
{
    for (uint32_t i = 0; i < used->count; i++)
        if (used->libraries[i] == source)
            return true;
    return false;
}

static void deleted_drop(struct script_libraries *all, const struct functions_used *used)
{
    for (struct script_library **at = &all->first; *at;)
        if (is_used(used, (*at)->source))
            at = &(*at)->next;
        else
            library_drop(all, at);
    all->pruned_generation = used->generation;
}

void script_libraries_prune(struct script_state *state, struct persistence_node *p)
{
    struct script_libraries *all = state->libraries;
    struct functions_used used;
    if (!all || all->pruned_generation == functions_generation(p) || !functions_use(p, &used))
        return;
    deleted_drop(all, &used);
    functions_unuse(&used);
}

static bool is_compiled(const struct script_libraries *all, const struct function_library *source)
{
    const struct script_library *l = all->first;
    while (l && l->source != source)
        l = l->next;
    return l != NULL;
}

static void log_unusable(struct function_library *source, const char *error)
{
    struct slice name = function_library_name(source);
    if (!atomic_exchange_explicit(&source->told, true, memory_order_relaxed))
        log_warning("Function library '%.*s' failed to load: %s. It stays in the dataset, but its "
                    "functions cannot be called; replace it with FUNCTION LOAD REPLACE.",
                    (int)(name.len < 128 ? name.len : 128), (const char *)name.data,
                    log_user_data(error));
}

/* Compiles and adds a library of the node; one that fails to compile is added without functions.
 * Returns false if the heap is exhausted: that is temporary, so the library is not marked
 * unusable. */
static bool library_import(struct call *c, struct function_library *source)
{
    char error[SCRIPT_LIBRARY_ERROR_SIZE];
    struct script_state *state = c->worker->scripts;
    uint32_t failures = state->heap_failures;
    struct script_library *library = script_library_compile(c, source, error, false);
    if (!library && state->heap_failures != failures)
        return false;
    const struct script_function *clash =
        library ? script_libraries_clash(c, library, false) : NULL;
    if (clash) {
        snprintf(error, sizeof(error), "Function %s already exists", clash->compiled.script->text);
        script_library_free(library);
        library = NULL;
    }
    if (!library) {
        if (!state->libraries->brief)
            log_unusable(source, error);
        library = library_new(state, source);
    }
    if (library && is_compiled(state->libraries, source)) {
        script_library_free(library); /* another call added it while this one had yielded */
        return true;
    }
    return library && library_add(state->libraries, library);
}

bool script_libraries_follow(struct call *c)
{
    struct script_state *state = c->worker->scripts;
    struct functions_used used;
    if (!state->libraries)
        state->libraries = calloc(1, sizeof(*state->libraries));
    if (!state->libraries)
        return false;
    struct script_libraries *all = state->libraries;
    while (!script_libraries_are_current(c)) {
        if (!functions_use(c->worker->node->persistence, &used))
            return false;
        deleted_drop(all, &used);
        bool good = true;
        for (uint32_t i = 0; good && i < used.count; i++)
            good = is_compiled(all, used.libraries[i]) || library_import(c, used.libraries[i]);
        if (good)
            all->generation = used.generation;
        functions_unuse(&used);
        script_state_collect(state, c);
        if (!good)
            return false;
    }
    return true;
}

/* ---- inspection, on any thread ---- */

/* Stand-ins for the node and an lcore, sufficient for running a library's top-level code. */
struct inspector {
    struct node node;
    struct worker worker;
    struct script_libraries libraries;
};

static struct function_library *next_new(struct function_library *library)
{
    while (library && atomic_load_explicit(&library->looked, memory_order_relaxed))
        library = library->next;
    return library;
}

void script_libraries_inspect(struct function_library *first, bool brief)
{
    first = next_new(first);
    struct inspector *inspector =
        first ? aligned_alloc(alignof(struct inspector), sizeof(*inspector)) : NULL;
    if (!inspector)
        return;
    memset(inspector, 0, sizeof(*inspector));
    struct worker *w = &inspector->worker;
    struct call call = {.worker = w};
    w->node = &inspector->node;
    w->node->scripts = script_store_new(1);
    w->scripts = script_state_new();
    if (w->scripts && w->node->scripts) {
        inspector->libraries.brief = brief;
        w->scripts->libraries = &inspector->libraries;
        for (; first; first = next_new(first->next))
            (void)library_import(&call, first);
        while (inspector->libraries.first)
            library_drop(&inspector->libraries, &inspector->libraries.first);
        w->scripts->libraries = NULL;
    }
    script_state_free(w->scripts);
    script_store_free(w->node->scripts);
    free(inspector);
}
