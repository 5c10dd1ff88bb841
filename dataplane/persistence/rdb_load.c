#include "rdb_load.h"
#include <stdio.h>
#include <stdlib.h>
#include "bigstr.h"
#include "log.h"
#include "module_keys.h"
#include "numbers.h"
#include "rdb_format.h"
#include "rdb_span.h"
#include "site_slots.h"
#include "repl_log.h"

#define MODULE_WARNINGS_MAX 16 /* per file */

struct function_library *function_library_new(struct slice code)
{
    struct function_library *library =
        malloc(sizeof(*library) + code.len + function_header_scratch_bytes(code));
    if (!library)
        return NULL;
    *library = (struct function_library){.len = code.len};
    atomic_init(&library->users, 1);
    if (code.len > 0)
        memcpy(library->code, code.data, code.len);
    function_header_parse(slice_from(library->code, code.len), library->code + code.len,
                          &library->header);
    return library;
}

void function_info_free(struct function_info *first)
{
    while (first) {
        struct function_info *next = first->next;
        free(first);
        first = next;
    }
}

void function_library_release(struct function_library *library)
{
    if (atomic_fetch_sub_explicit(&library->users, 1, memory_order_acq_rel) != 1)
        return;
    function_info_free(atomic_load_explicit(&library->functions, memory_order_relaxed));
    free(library);
}

void function_libraries_free(struct function_library *first)
{
    while (first) {
        struct function_library *next = first->next;
        function_library_release(first);
        first = next;
    }
}

void rdb_load_init(struct rdb_load *l, const struct rdb_load_options *options)
{
    *l = (struct rdb_load){.options = *options,
                           .info = {.repl_offset = -1, .repl_database = -1},
                           .reader = {.string_max = RDB_STRING_MAX}};
    l->functions_end = &l->info.functions;
    if (l->options.databases == 0)
        l->options.databases = options->ks ? ks_databases(options->ks->shared) : 1;
    rdb_file_init(&l->file);
}

static void value_drop(struct rdb_value *v)
{
    if (v->object)
        object_free(v->type, v->object);
    if (v->big)
        bigstr_put(v->big);
}

void rdb_load_fini(struct rdb_load *l)
{
    for (unsigned i = 0; i < l->burst_len; i++) {
        struct entry *e = l->burst[i];
        if (entry_type(e) != OBJ_STRING)
            object_free(entry_type(e), entry_object(e));
        ks_entry_discard(l->options.ks, e);
    }
    if (l->decoding)
        rdb_decoder_fini(&l->decoder);
    rdb_file_fini(&l->file);
    function_libraries_free(l->info.functions);
    saved_scripts_free(l->info.scripts);
    slot_move_list_free(l->info.moves);
    free(l->info.site);
}

static enum rdb_result wrong(struct rdb_load *l, enum rdb_result result, const char *error)
{
    l->file.error = error;
    return result;
}

/* ---- what the file says of itself ---- */

/* Whatever is no number leaves the value as it is. */
static void aux_number(struct slice text, int64_t *value)
{
    int64_t number;
    if (parse_i64(text, &number) && number >= 0)
        *value = number;
}

static void aux_writer(struct rdb_load_info *info, struct slice text)
{
    size_t len = text.len < sizeof(info->writer) ? text.len : sizeof(info->writer) - 1;
    memcpy(info->writer, text.data, len);
    info->writer[len] = '\0';
}

bool rdb_load_is_own(const struct rdb_load_info *info)
{
    return !info->is_aof_base && strcmp(info->writer, RDB_OWN_WRITER) == 0;
}

/* Valkey 7.2 cannot load valkey-json, and runs commands as Redis 7.2 does. */
static bool is_valkey_8_or_later(struct slice name, struct slice text)
{
    bool is_7 = text.len >= 2 && memcmp(text.data, "7.", 2) == 0;
    return slice_equal(name, slice_str("valkey-ver")) && !is_7;
}

/* Selects the rules for the JSON commands that follow the file. */
static void aux_json_take(const struct rdb_load *l, struct keyspace *k)
{
    uint64_t version;
    long major = strtol(l->info.writer, NULL, 10);
    if (is_valkey_8_or_later(l->file.name, l->file.text))
        ks_set_json_rules(k, JSON_RULES_VALKEY_ASSUMED);
    else if (slice_equal(l->file.name, slice_str(VALKEY_RULES_AUX)))
        ks_set_json_rules(k, JSON_RULES_VALKEY);
    else if (slice_equal(l->file.name, slice_str(JSON_VERSION_AUX)) &&
             parse_u64(l->file.text, &version))
        ks_set_json_version(k, (uint32_t)version);
    else if (major > 0 && major < 8 && !rdb_load_is_own(&l->info) &&
             ks_json_version(k) == JSON_VERSION_UNKNOWN)
        ks_set_json_version(k, JSON_VERSION_ANY_2);
}

static void aux_take(struct rdb_load *l)
{
    struct slice name = l->file.name, text = l->file.text;
    if (slice_equal(name, slice_str("repl-id")) && text.len == RDB_ID_SIZE - 1)
        memcpy(l->info.repl_id, text.data, text.len);
    else if (slice_equal(name, slice_str("repl-offset")))
        aux_number(text, &l->info.repl_offset);
    else if (slice_equal(name, slice_str("repl-stream-db")))
        aux_number(text, &l->info.repl_database);
    else if (slice_equal(name, slice_str(COPY_POSITION_AUX)))
        (void)copy_position_parse(text, &l->info.copy); /* an invalid one stays unknown */
    else if (slice_equal(name, slice_str(COPY_HISTORY_AUX)))
        l->info.history = copy_history_parse(text);
    else if (slice_equal(name, slice_str("redis-ver")) && text.len > 0)
        aux_writer(&l->info, text);
    else if (slice_equal(name, slice_str("ctime")))
        aux_number(text, &l->info.written_s);
    else if (slice_equal(name, slice_str("used-mem")))
        aux_number(text, &l->info.used_mem);
    else if (slice_equal(name, slice_str(RDB_PARTIAL_AUX)))
        l->info.is_partial = true;
    else if (slice_equal_word(name, "aof-base") || slice_equal_word(name, "aof-preamble"))
        l->info.is_aof_base = slice_equal(text, slice_str("1"));
    if (l->options.ks)
        aux_json_take(l, l->options.ks->shared);
}

static enum rdb_result aux_move_take(struct rdb_load *l)
{
    if (slice_equal(l->file.name, slice_str(SITE_SLOTS_AUX)) && l->file.text.len > 0) {
        free(l->info.site);
        if (!(l->info.site = calloc(1, l->file.text.len + 1)))
            return RDB_NO_MEMORY;
        memcpy(l->info.site, l->file.text.data, l->file.text.len);
    }
    if (slice_equal(l->file.name, slice_str(SLOT_MOVE_AUX)))
        return slot_move_list_aux(&l->info.moves, l->file.text) ? RDB_DONE : RDB_NO_MEMORY;
    if (!l->options.followed || !slice_equal(l->file.name, slice_str("cluster-asm-task")))
        return RDB_DONE;
    return slot_move_list_task(&l->info.moves, l->file.text) ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result valkey_move_take(struct rdb_load *l)
{
    if (!l->options.followed)
        return wrong(l, RDB_UNSUPPORTED,
                     "the file was saved during a slot import and contains incomplete slots");
    return slot_move_list_import(&l->info.moves, l->file.name) ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result function_take(struct rdb_load *l)
{
    struct function_library *library = function_library_new(l->file.text);
    if (!library)
        return RDB_NO_MEMORY;
    *l->functions_end = library;
    l->functions_end = &library->next;
    return RDB_DONE;
}

/* ---- keys ---- */

static enum rdb_result burst_store(struct rdb_load *l)
{
    struct ks *ks = l->options.ks;
    unsigned stored = ks_fill(ks, ks->databases[l->burst_database], l->burst, l->burst_len);
    l->info.keys += stored;
    l->burst_len -= stored;
    memmove(l->burst, l->burst + stored, l->burst_len * sizeof(l->burst[0]));
    return l->burst_len == 0 ? RDB_DONE : wrong(l, RDB_INVALID, "duplicate key");
}

static struct entry *entry_make(struct rdb_load *l, struct rdb_value *v)
{
    struct ks *ks = l->options.ks;
    struct key key = {.name = l->file.name};
    int64_t expiry_ms = l->file.expiry_ms;
    if (v->object)
        return object_entry_new(ks, &key, v->type, &v->object, expiry_ms);
    if (v->big)
        return ks_entry_big(ks, &key, v->big, expiry_ms);
    return ks_entry_string(ks, &key, v->text, expiry_ms);
}

static void age_set(const struct rdb_load *l, struct entry *e)
{
    int64_t now_ms = l->options.ks->now_ms;
    if (l->options.lfu && l->file.frequency >= 0)
        entry_frequency_set(e, now_ms, (uint8_t)l->file.frequency);
    if (!l->options.lfu && l->file.idle_s >= 0)
        entry_idle_set(e, now_ms, (uint64_t)l->file.idle_s);
}

/* Whether it is left out. Where replicas may go on behind the file's offset they must hear of it,
 * so it is loaded, and expires like any other. */
static bool is_expired(const struct rdb_load *l)
{
    int64_t expiry_ms = l->file.expiry_ms;
    bool keep =
        !l->options.ks || l->options.keep_expired || l->info.repl_offset >= 0 || l->info.site;
    return !keep && expiry_ms != EXPIRY_NONE && expiry_ms < l->options.ks->now_ms;
}

/* Takes the value over. */
static enum rdb_result key_take(struct rdb_load *l, struct rdb_value *v)
{
    if (l->options.key) {
        enum rdb_result result = l->options.key(l->options.arg, &l->file, v);
        return result == RDB_DONE ? result : wrong(l, result, "interrupted");
    }
    if (!l->options.ks || is_expired(l)) {
        l->info.keys += !l->options.ks;
        l->info.expired += l->options.ks != NULL;
        value_drop(v);
        return RDB_DONE;
    }
    struct entry *e = entry_make(l, v);
    if (!e) {
        value_drop(v);
        return RDB_NO_MEMORY;
    }
    age_set(l, e);
    l->burst[l->burst_len++] = e;
    return l->burst_len == RDB_LOAD_BURST ? burst_store(l) : RDB_DONE;
}

static void module_warn(const struct rdb_load *l)
{
    char name[RDB_MODULE_NAME_SIZE];
    rdb_module_name(l->file.module_id, name);
    if (l->file.modules <= MODULE_WARNINGS_MAX)
        log_warning("Skipping module metadata (%s) in the RDB data: modules are not supported",
                    name);
}

static enum rdb_result type_refused(struct rdb_load *l)
{
    if (rdb_type_is_known(l->file.type))
        snprintf(l->unreadable, sizeof(l->unreadable),
                 "the file contains %s, which this node cannot load",
                 rdb_decoder_what(&l->decoder));
    else
        snprintf(l->unreadable, sizeof(l->unreadable), "unknown value type %u",
                 l->file.type & UINT8_MAX);
    return wrong(l, RDB_UNSUPPORTED, l->unreadable);
}

/* Some versions of Redis wrote aggregates without elements; as they do now, those are passed over.
 */
static enum rdb_result value_failed(struct rdb_load *l, enum rdb_result result)
{
    if (result == RDB_UNSUPPORTED || !rdb_type_is_known(l->file.type))
        return type_refused(l);
    if (result != RDB_INVALID)
        return result;
    if (!l->decoder.empty)
        return wrong(l, result, "invalid value encoding");
    l->info.empty++;
    return RDB_DONE;
}

static void decoder_end(struct rdb_load *l)
{
    rdb_decoder_fini(&l->decoder);
    l->decoding = false;
}

static enum rdb_result value_read(struct rdb_load *l)
{
    struct rdb_value value;
    if (!l->decoding)
        rdb_decoder_init(&l->decoder, l->file.type, &l->options.limits);
    l->decoding = true;
    enum rdb_result result = rdb_decoder_step(&l->decoder, &l->reader);
    if (result == RDB_MORE)
        return result;
    if (result == RDB_DONE) {
        rdb_decoder_take(&l->decoder, &value);
        result = key_take(l, &value);
    } else {
        result = value_failed(l, result);
    }
    decoder_end(l);
    return result;
}

static enum rdb_result key_read(struct rdb_load *l)
{
    if (l->file.database >= l->options.databases)
        return wrong(l, RDB_UNSUPPORTED,
                     "the file has keys in a database that this node does not have: increase "
                     "'databases' (in a cluster, 'cluster-databases')");
    if (l->file.database != l->burst_database && l->burst_len > 0) {
        enum rdb_result result = burst_store(l);
        if (result != RDB_DONE)
            return result;
    }
    l->burst_database = l->file.database;
    l->has_keys = true;
    return value_read(l);
}

/* ---- steps ---- */

/* Commands need all earlier keys, so no other loader decodes a part of this file. */
static enum rdb_result commands_take(struct rdb_load *l)
{
    if (!l->options.commands || (l->has_keys && !l->has_commands))
        return wrong(l, RDB_UNSUPPORTED,
                     "the file is the payload of a resync by slot, which only a replica can load");
    l->has_commands = true;
    l->spans = NULL;
    enum rdb_result result = l->burst_len > 0 ? burst_store(l) : RDB_DONE;
    const char *error =
        result == RDB_DONE ? l->options.commands(l->options.arg, l->file.text) : NULL;
    return error ? wrong(l, RDB_INVALID, error) : result;
}

static enum rdb_result item_read(struct rdb_load *l)
{
    enum rdb_result result = l->decoding ? RDB_DONE : rdb_file_next(&l->file, &l->reader);
    if (result != RDB_DONE)
        return result;
    switch (l->file.item) {
    case RDB_ITEM_AUX:
        if (slice_equal(l->file.name, slice_str(RDB_COMMANDS_AUX)))
            return commands_take(l);
        if (slice_equal(l->file.name, slice_str(SAVED_SCRIPT_AUX)))
            return saved_scripts_add(&l->info.scripts, l->file.text) ? RDB_DONE : RDB_NO_MEMORY;
        aux_take(l);
        return aux_move_take(l);
    case RDB_ITEM_FUNCTION:
        return function_take(l);
    case RDB_ITEM_SLOTS:
        return valkey_move_take(l);
    case RDB_ITEM_SLOT_RANGE:
        hash_slot_set_add(&l->info.moves->slots, (unsigned)l->file.first_slot,
                          (unsigned)l->file.last_slot);
        return RDB_DONE;
    case RDB_ITEM_MODULE:
        module_warn(l);
        return RDB_DONE;
    case RDB_ITEM_KEY:
        return key_read(l);
    default:
        return l->burst_len > 0 ? burst_store(l) : RDB_DONE;
    }
}

static enum rdb_load_result fail(struct rdb_load *l, enum rdb_result result, const struct slice *in)
{
    const char *error = result == RDB_MORE        ? "unexpected end of file"
                        : result == RDB_NO_MEMORY ? "out of memory"
                                                  : l->file.error;
    uint64_t at = l->offset + (uint64_t)(l->reader.in.data - in->data);
    l->error_offset = at;
    l->no_memory = result == RDB_NO_MEMORY;
    snprintf(l->error, sizeof(l->error), "at byte %llu: %s", (unsigned long long)at, error);
    return RDB_LOAD_FAILED;
}

/* A stream cannot be continued if its database is unknown, as some versions of Redis saved it. A
 * database that this node lacks is no obstacle until the stream writes to it. */
static enum rdb_result position_check(struct rdb_load *l)
{
    if (l->info.repl_database < 0 || l->info.repl_database >= REPL_SAME_DATABASE)
        l->info.repl_offset = -1;
    /* The announced offset is that of the payload's start, so the replica cannot fall back on it.
     */
    if (l->has_commands && l->info.repl_offset < 0)
        return wrong(l, RDB_INVALID, "the payload has commands, but no replication offset");
    return RDB_DONE;
}

/* Passes over the next whole records. Returns false if the one after them should wait for more
 * input. Otherwise this loader decodes that one itself. */
static bool span_take(struct rdb_load *l, const struct slice *in, bool last)
{
    struct slice *rest = &l->reader.in;
    if (l->decoding || l->spans->count == RDB_SPANS_MAX || !rdb_file_is_between_records(&l->file))
        return true;
    struct rdb_scan scan = rdb_span_scan(*rest, l->file.version, l->file.database);
    if (scan.len > 0)
        l->spans->list[l->spans->count++] =
            (struct rdb_span){.bytes = slice_from(rest->data, scan.len),
                              .offset = l->offset + (uint64_t)(rest->data - in->data),
                              .database = l->file.database,
                              .version = l->file.version,
                              .positioned = l->info.repl_offset >= 0 || l->info.site};
    l->has_keys |= scan.len > 0;
    l->file.database = scan.database;
    *rest = slice_from(rest->data + scan.len, rest->len - scan.len);
    return !scan.incomplete || last || rest->len >= RDB_SPAN_RECORD_MAX;
}

static enum rdb_result span_read(struct rdb_load *l, const struct rdb_span *span)
{
    enum rdb_result result = RDB_DONE;
    l->reader.in = span->bytes;
    l->reader.budget = INT64_MAX;
    l->offset = span->offset;
    l->file.version = span->version;
    l->file.database = span->database;
    l->info.repl_offset = span->positioned ? 0 : -1;
    rdb_file_enter(&l->file, &l->reader);
    while (result == RDB_DONE && l->reader.in.len > 0) {
        result = rdb_file_next(&l->file, &l->reader);
        if (result == RDB_DONE)
            result = l->file.item == RDB_ITEM_KEY ? key_read(l)
                                                  : wrong(l, RDB_INVALID, "invalid RDB data");
    }
    return result == RDB_DONE && l->burst_len > 0 ? burst_store(l) : result;
}

bool rdb_load_spans(struct rdb_load *l, const struct rdb_spans *spans)
{
    for (unsigned i = 0; i < spans->count; i++) {
        enum rdb_result result = span_read(l, &spans->list[i]);
        if (result != RDB_DONE) {
            fail(l, result, &spans->list[i].bytes);
            return false;
        }
    }
    return true;
}

enum rdb_load_result rdb_load_step(struct rdb_load *l, struct slice *in, bool last)
{
    enum rdb_result result = RDB_DONE;
    l->reader.in = *in;
    l->reader.budget = INT64_MAX;
    rdb_file_enter(&l->file, &l->reader);
    while (result == RDB_DONE && l->file.item != RDB_ITEM_END)
        result = !l->spans || span_take(l, in, last) ? item_read(l) : RDB_MORE;
    /* The next step may have another thread's handle, which cannot store these entries. */
    if (result == RDB_MORE && l->spans && l->burst_len > 0 && burst_store(l) != RDB_DONE)
        result = RDB_INVALID;
    if (!rdb_file_leave(&l->file, &l->reader))
        result = RDB_NO_MEMORY;
    if (result == RDB_DONE)
        result = position_check(l);
    if ((result != RDB_DONE && result != RDB_MORE) || (result == RDB_MORE && last))
        return fail(l, result, in);
    l->offset += in->len - l->reader.in.len;
    *in = l->reader.in;
    return result == RDB_DONE ? RDB_LOAD_DONE : RDB_LOAD_MORE;
}
