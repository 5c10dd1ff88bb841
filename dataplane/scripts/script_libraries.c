#include "script_libraries.h"
#include <lauxlib.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "function_env.h"
#include "function_header.h"
#include "functions.h"
#include "handler.h"
#include "keyhash.h"
#include "lib_base.h"
#include "log.h"
#include "lua_values.h"
#include "persistence_worker.h"
#include "registry.h"
#include "reserve.h"
#include "script_pace.h"
#include "script_run.h"

struct script_libraries {
    struct script_library_list list;
    bool brief; /* skip libraries that are slow to load (LOAD_STEPS_BRIEF) */
    struct chain_table functions;
    uint64_t generation;          /* the node's functions_generation() that this list matches */
    uint64_t pruned_generation;   /* the last one whose deleted libraries were dropped */
    uint64_t additions, removals; /* of the node's function_set that have been applied */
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

static struct script_function *function_find(const struct chain_table *table, struct slice name)
{
    struct chain_node *n = chain_first(table, name_hash(name));
    while (n && !slice_equal_word(name, function_of(n)->compiled.script->text))
        n = chain_next(n);
    return n ? function_of(n) : NULL;
}

/* Empties a table without freeing its functions. */
static void functions_unlist(struct chain_table *table)
{
    for (uint32_t at = UINT32_MAX; chain_table_take(table, &at);)
        continue;
}

struct script_function *script_function_find(const struct script_state *state, struct slice name)
{
    return state->libraries ? function_find(&state->libraries->functions, name) : NULL;
}

struct script_library *script_library_find(const struct script_state *state, struct slice name)
{
    return state->libraries ? script_library_list_find(&state->libraries->list, name) : NULL;
}

const struct script_library *script_libraries_first(const struct script_state *state)
{
    return state->libraries ? state->libraries->list.first : NULL;
}

uint32_t script_libraries_count(const struct script_state *state)
{
    return state->libraries ? state->libraries->list.by_name.count : 0;
}

uint32_t script_functions_count(const struct script_state *state)
{
    return state->libraries ? state->libraries->functions.count : 0;
}

static bool is_removed(const struct function_library *source)
{
    return atomic_load_explicit(&source->removed, memory_order_relaxed);
}

uint32_t script_function_flags(const struct call *c, struct slice name)
{
    const struct script_state *state = c->worker->scripts;
    const struct script_libraries *all = state ? state->libraries : NULL;
    const struct script_function *f = all ? function_find(&all->functions, name) : NULL;
    bool current = script_libraries_are_current(c);
    if (f && (current || !is_removed(f->library->source)))
        return f->compiled.script->flags;
    uint32_t flags;
    bool is_newer = !current && functions_flags(c->worker->node->persistence,
                                                all ? all->additions : 0, name, &flags);
    return is_newer ? flags : SCRIPT_PLAIN;
}

/* ---- one library ---- */

const struct script_function *script_library_function(const struct script_library *library,
                                                      struct slice name)
{
    struct chain_node *n = chain_first(library->registered, name_hash(name));
    while (n && !slice_equal(function_name(function_of(n)), name))
        n = chain_next(n);
    return n ? function_of(n) : NULL;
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
    MUST(chain_table_add(library->registered, &f->compiled.node));
    *(library->last_function ? &library->last_function->next : &library->functions) = f;
    library->last_function = f;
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
    struct chain_table registered = {0};
    library->registered = &registered;
    bool good = run_code(c, library, body, error, is_new);
    functions_unlist(&registered);
    library->registered = NULL;
    if (good && library->count == 0)
        snprintf(error, SCRIPT_LIBRARY_ERROR_SIZE, "No functions registered");
    if (good && library->count > 0)
        return library;
    script_library_free(library);
    return NULL;
}

/* ---- the state's libraries ---- */

static void library_drop(struct script_libraries *all, struct script_library *library)
{
    for (struct script_function *f = library->functions; f; f = f->next)
        chain_table_remove(&all->functions, &f->compiled.node);
    script_library_list_remove(&all->list, library);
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
    script_library_list_add(&all->list, library);
    return true;
}

static void libraries_drop(struct script_libraries *all)
{
    while (all->list.first)
        library_drop(all, all->list.first);
}

void script_libraries_free(struct script_state *state)
{
    if (!state->libraries)
        return;
    libraries_drop(state->libraries);
    free(state->libraries);
}

/* Returns true if one of the state's libraries has a function of that name, and list does not
 * replace that library. */
static bool stays_taken(const struct script_state *state, const struct script_library_list *list,
                        struct slice name)
{
    const struct script_function *old = script_function_find(state, name);
    return old && !script_library_list_find(list, function_library_name(old->library->source));
}

const struct script_function *
script_libraries_clash(struct call *c, const struct script_library_list *list, bool replace_all)
{
    const struct script_function *clash = NULL;
    struct chain_table earlier = {0};
    for (const struct script_library *l = list->first; l && !clash; l = l->next)
        for (struct script_function *f = l->functions; f && !clash; f = f->next) {
            struct slice name = function_name(f);
            if (function_find(&earlier, name) ||
                (!replace_all && stays_taken(c->worker->scripts, list, name)))
                clash = f;
            MUST(chain_table_add(&earlier, &f->compiled.node));
            call_pace(c, 1);
        }
    functions_unlist(&earlier);
    return clash;
}

void script_libraries_adopt(struct script_state *state, struct script_library_list *list,
                            bool replace_all)
{
    struct script_libraries *all = state->libraries;
    if (replace_all)
        libraries_drop(all);
    for (const struct script_library *l = list->first; l; l = l->next) {
        struct script_library *old = script_library_find(state, function_library_name(l->source));
        if (old)
            library_drop(all, old);
    }
    for (struct script_library *library; (library = script_library_list_take(list));)
        (void)library_add(all, library); /* script_libraries_follow() adds what is missing */
}

/* ---- catching up with the node ---- */

bool script_libraries_are_current(const struct call *c)
{
    const struct script_state *state = c->worker->scripts;
    return state && state->libraries &&
           state->libraries->generation == functions_generation(c->worker->node->persistence);
}

static struct script_library *library_of(struct chain_node *n)
{
    return container_from(n, struct script_library, by_name);
}

static void deleted_drop_named(struct script_libraries *all, uint64_t hash)
{
    struct chain_node *n = chain_first(&all->list.by_name, hash);
    while (n && !is_removed(library_of(n)->source))
        n = chain_next(n);
    if (n)
        library_drop(all, library_of(n));
}

static void deleted_drop(struct script_libraries *all, struct persistence_node *p)
{
    struct functions_removed removed;
    all->pruned_generation = functions_generation(p);
    if (functions_removals(p, &all->removals, &removed)) {
        for (uint32_t i = 0; i < removed.count; i++)
            deleted_drop_named(all, removed.hashes[i]);
        return;
    }
    for (struct script_library *library = all->list.first, *next; library; library = next) {
        next = library->next;
        if (is_removed(library->source))
            library_drop(all, library);
    }
}

void script_libraries_prune(struct script_state *state, struct persistence_node *p)
{
    if (state->libraries && state->libraries->pruned_generation != functions_generation(p))
        deleted_drop(state->libraries, p);
}

/* Returns true if the library is neither compiled nor deleted. deleted_drop() sees each deletion
 * only once, so add the library without yielding after this check. */
static bool is_wanted(const struct script_libraries *all, const struct function_library *source)
{
    uint64_t hash = key_hash(function_library_name(source));
    struct chain_node *n = chain_first(&all->list.by_name, hash);
    while (n && library_of(n)->source != source)
        n = chain_next(n);
    return !n && !is_removed(source);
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

static const struct script_function *library_clash(struct call *c, struct script_library *library)
{
    struct script_library_list alone = {0};
    script_library_list_add(&alone, library);
    const struct script_function *clash = script_libraries_clash(c, &alone, false);
    script_library_list_remove(&alone, library);
    return clash;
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
    const struct script_function *clash = library ? library_clash(c, library) : NULL;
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
    if (library && !is_wanted(state->libraries, source)) {
        script_library_free(library); /* it was added or deleted while this call had yielded */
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
    struct persistence_node *p = c->worker->node->persistence;
    while (!script_libraries_are_current(c)) {
        if (!functions_use_newer(p, all->additions, &used))
            return false;
        deleted_drop(all, p);
        bool good = true;
        for (uint32_t i = 0; good && i < used.count; i++) {
            struct function_library *source = used.libraries[i];
            good = !is_wanted(all, source) || library_import(c, source);
            if (good && source->number > all->additions)
                all->additions = source->number;
        }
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
        libraries_drop(&inspector->libraries);
        w->scripts->libraries = NULL;
    }
    script_state_free(w->scripts);
    script_store_free(w->node->scripts);
    free(inspector);
}
