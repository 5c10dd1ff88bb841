/* FUNCTION LOAD and FUNCTION RESTORE. Each installs all of the client's libraries or none. */
#include <endian.h>
#include <errno.h>
#include "dump_payload.h"
#include "families.h"
#include "function_header.h"
#include "functions.h"
#include "persistence_worker.h"
#include "propagate.h"
#include "rdb_crc.h"
#include "script_cache.h"
#include "script_libraries.h"

static int printed_len(struct slice s)
{
    return (int)(s.len < 128 ? s.len : 128);
}

/* ---- installing libraries ---- */

/* The libraries to install: their sources, and the list of those compiled so far. */
struct incoming {
    struct function_library *sources;
    struct script_library_list compiled;
    bool replace_all /* FLUSH */, replace /* REPLACE: only those of the same name */;
};

static void incoming_free(struct incoming *incoming)
{
    while (incoming->compiled.first)
        script_library_free(script_library_list_take(&incoming->compiled));
    function_libraries_free(incoming->sources);
}

static bool compile(struct call *c, struct incoming *incoming)
{
    char error[SCRIPT_LIBRARY_ERROR_SIZE];
    for (struct function_library *f = incoming->sources; f; f = f->next) {
        struct slice name = function_library_name(f);
        if (script_library_list_find(&incoming->compiled, name)) {
            reply_errorf(c->reply, "ERR Library '%.*s' already exists", printed_len(name),
                         (const char *)name.data);
            return false;
        }
        struct script_library *library = script_library_compile(c, f, error, true);
        if (!library) {
            reply_errorf(c->reply, "ERR %s", error);
            return false;
        }
        script_library_list_add(&incoming->compiled, library);
    }
    return true;
}

/* Checks for name conflicts with existing libraries and functions. Returns false after replying
 * with an error. */
static bool fits(struct call *c, const struct incoming *incoming)
{
    const struct script_state *state = c->worker->scripts;
    for (const struct script_library *l = incoming->compiled.first; l && !incoming->replace_all;
         l = l->next) {
        struct slice name = function_library_name(l->source);
        if (!incoming->replace && script_library_find(state, name)) {
            reply_errorf(c->reply, "ERR Library %.*s already exists", printed_len(name),
                         (const char *)name.data);
            return false;
        }
    }
    const struct script_function *clash =
        script_libraries_clash(c, &incoming->compiled, incoming->replace_all);
    if (clash)
        reply_errorf(c->reply, "ERR Function %s already exists", clash->compiled.script->text);
    return !clash;
}

/* Compiles and installs the libraries, and takes ownership of them. Returns false after replying
 * with an error. */
static bool install(struct call *c, struct incoming *incoming)
{
    if (!compile(c, incoming) || !fits(c, incoming)) {
        incoming_free(incoming);
        return false;
    }
    call_says_always(c); /* before FUNCTION DUMP, which takes no claim, can see the change */
    functions_put(c->worker->node->persistence, incoming->sources, incoming->replace_all);
    script_libraries_adopt(c->worker->scripts, &incoming->compiled, incoming->replace_all);
    (void)script_libraries_follow(c); /* normally only updates the generation */
    return true;
}

/* ---- LOAD ---- */

static bool load_options(struct call *c, bool *replace)
{
    *replace = false;
    for (uint32_t i = 2; i + 1 < c->argc; i++) {
        struct slice word = c->argv[i];
        if (!slice_equal_word(word, "replace")) {
            reply_errorf(c->reply, "ERR Unknown option given: %.*s", printed_len(word),
                         (const char *)word.data);
            return false;
        }
        *replace = true;
    }
    return true;
}

/* Checks the library's name before its code runs. Unlike RESTORE, LOAD quotes the name in the
 * error, as Redis does. */
static bool is_new(struct call *c, struct slice name)
{
    if (!script_library_find(c->worker->scripts, name))
        return true;
    reply_errorf(c->reply, "ERR Library '%.*s' already exists", printed_len(name),
                 (const char *)name.data);
    return false;
}

void cmd_function_load(struct call *c)
{
    struct incoming incoming = {0};
    if (!load_options(c, &incoming.replace) || !call_libraries_follow(c))
        return;
    incoming.sources = function_library_new(c->argv[c->argc - 1]);
    if (!incoming.sources) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    const struct function_header *header = &incoming.sources->header;
    bool named = !header->error[0] && function_name_valid(header->name);
    if (named && !incoming.replace && !is_new(c, header->name))
        incoming_free(&incoming);
    else if (install(c, &incoming))
        reply_bulk(c->reply, function_library_name(incoming.sources));
}

/* ---- RESTORE ---- */

static bool policy_read(struct call *c, struct incoming *incoming)
{
    if (c->argc > 4) {
        command_reply_unknown_sub(c);
        return false;
    }
    incoming->replace_all = c->argc == 4 && slice_equal_word(c->argv[3], "flush");
    incoming->replace = c->argc == 4 && slice_equal_word(c->argv[3], "replace");
    if (c->argc == 3 || incoming->replace_all || incoming->replace ||
        slice_equal_word(c->argv[3], "append"))
        return true;
    reply_error(c->reply, "ERR Wrong restore policy given, value should be either FLUSH, "
                          "APPEND or REPLACE.");
    return false;
}

static bool payload_valid(struct call *c, unsigned *version)
{
    struct dump_check check = {0};
    enum dump_verdict verdict;
    while ((verdict = dump_check_step(&check, c->argv[2])) == DUMP_GOES_ON)
        call_pace(c, WORK_SLICE);
    *version = check.version;
    return verdict == DUMP_VALID;
}

/* Redis and Valkey replicas reject a payload of a later version or of the other vendor, although
 * libraries have one format in all. Returns a copy with the version that all of them read, or
 * nullptr when out of memory. */
static uint8_t *payload_portable(struct call *c, struct slice payload)
{
    const uint16_t version = htole16(RDB_VERSION_WRITTEN);
    uint64_t crc = 0;
    uint8_t *copy = malloc(payload.len);
    if (!copy)
        return nullptr;
    size_t summed = payload.len - sizeof(crc);
    memcpy(copy, payload.data, payload.len);
    memcpy(copy + summed - sizeof(version), &version, sizeof(version));
    for (size_t at = 0, len; at < summed; at += len) {
        len = summed - at < DUMP_STEP_BUDGET ? summed - at : DUMP_STEP_BUDGET;
        crc = rdb_crc(crc, copy + at, len);
        call_pace(c, work_cost(len));
    }
    crc = htole64(crc);
    memcpy(copy + summed, &crc, sizeof(crc));
    return copy;
}

/* Returns false after an error reply. */
static bool restore(struct call *c, struct incoming *incoming)
{
    if (functions_read(c->argv[2], &incoming->sources))
        return call_libraries_follow(c) && install(c, incoming);
    reply_error(c->reply, errno == ENOMEM ? REPLY_OOM : "ERR given type is not a function");
    return false;
}

void cmd_function_restore(struct call *c)
{
    struct incoming incoming = {0};
    unsigned version;
    if (!policy_read(c, &incoming))
        return;
    if (!payload_valid(c, &version)) {
        reply_error(c->reply, "ERR DUMP payload version or checksum are wrong");
        return;
    }
    uint8_t *portable = nullptr;
    bool is_later = version > RDB_VERSION_WRITTEN;
    if (is_later && !(portable = payload_portable(c, c->argv[2]))) {
        reply_error(c->reply, REPLY_OOM);
    } else if (restore(c, &incoming)) {
        if (portable)
            call_says_with(c, &(struct say_word){2, slice_from(portable, c->argv[2].len)}, 1);
        reply_ok(c->reply);
    }
    free(portable);
}
