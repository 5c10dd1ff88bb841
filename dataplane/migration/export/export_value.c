/* A key as commands that slotwire and Valkey 9 both accept. A small aggregate is one RESTORE, which
 * keeps its encoding and costs the target little. A large value is a series of short commands, so
 * that neither node needs a copy of it. */
#include <stdlib.h>
#include <string.h>
#include "command_sink.h"
#include "dump_payload.h"
#include "export_private.h"
#include "listpack_backlen.h"
#include "log.h"
#include "module_keys.h"
#include "rdb_crc.h"
#include "retire_steps.h"
#include "threshold.h"

#define RESTORE_MAX_BYTES THRESHOLD(VIEWS, (size_t)32 << 10, 256)
#define STRING_PART_BYTES THRESHOLD(BUFFERS, (size_t)128 << 10, 1000)

#define PUT_TEXT(out, text) outbuf_append(out, text, sizeof(text) - 1)

void export_fail_unsupported(struct export *x, enum obj_type type, struct slice name,
                             const char *features)
{
    export_fail(x, "The %s '%.100s' uses %s, which the target does not support",
                object_type_name(type), log_user_data(LOG_BYTES(name)), features);
}

bool export_refuses_type(struct export *x, enum obj_type type, struct slice name)
{
    if (!x->lacks_modules || !type_needs_module(type))
        return false;
    export_fail(x,
                "The key '%.100s' is a %s. If the target has a module for it, set "
                "repl-assume-modules yes",
                log_user_data(LOG_BYTES(name)),
                type == OBJ_JSON ? "JSON document" : "Bloom filter");
    return true;
}

/* ---- small values ---- */

static void string_put(struct outbuf *out, const struct entry *e)
{
    char text[NUMBER_TEXT_SIZE];
    int64_t expiry_ms = entry_expiry_ms(e);
    if (expiry_ms == EXPIRY_NONE)
        PUT_TEXT(out, "*3\r\n$3\r\nSET\r\n");
    else
        PUT_TEXT(out, "*5\r\n$3\r\nSET\r\n");
    request_put_word(out, entry_key(e));
    request_put_word(out, entry_string(e));
    if (expiry_ms == EXPIRY_NONE)
        return;
    PUT_TEXT(out, "$4\r\nPXAT\r\n");
    request_put_word(out, export_number(text, expiry_ms > 0 ? expiry_ms : 1));
}

/* Writes the bulk string that DUMP would reply. */
static void payload_put(struct outbuf *out, const struct rdb_value *value)
{
    struct outbuf payload = {0};
    struct rdb_writer writer = {.out = &payload};
    rdb_write_byte(&writer, rdb_value_type(value));
    rdb_value_write(&writer, value);
    rdb_write_le(&payload, rdb_value_version(value), 2);
    uint64_t crc = 0;
    request_put_head(out, '$', payload.len + sizeof(crc));
    while (payload.len > 0) {
        struct outbuf_cursor cursor;
        outbuf_cursor_reset(&payload, &cursor);
        struct slice bytes = outbuf_peek(&payload, &cursor);
        crc = rdb_crc(crc, bytes.data, bytes.len);
        outbuf_append(out, bytes.data, bytes.len);
        outbuf_drop(&payload, bytes.len);
    }
    outbuf_clear(&payload);
    rdb_write_le(out, crc, sizeof(crc));
    PUT_TEXT(out, "\r\n");
}

static void restore_put(struct outbuf *out, struct slice name, struct rdb_value value,
                        int64_t expiry_ms)
{
    char text[NUMBER_TEXT_SIZE];
    value.dialect = RDB_FOR_REDIS;
    PUT_TEXT(out, "*6\r\n$7\r\nRESTORE\r\n");
    request_put_word(out, name);
    request_put_word(out,
                     export_number(text, expiry_ms == EXPIRY_NONE ? 0 : expiry_ms + !expiry_ms));
    payload_put(out, &value);
    PUT_TEXT(out, "$7\r\nREPLACE\r\n$6\r\nABSTTL\r\n");
}

/* A stream's payload has no form of a disputed element that every server reads. */
static bool is_disputed_stream(const struct rdb_value *value)
{
    struct object_iter nodes;
    struct frozen_item node;
    if (value->type != OBJ_STREAM)
        return false;
    object_iter_init(&nodes, OBJ_STREAM, value->object, nullptr);
    while (object_iter_next(&nodes, &node) == FROZEN_ITEM)
        if (listpack_has_disputed(node.name.data))
            return true;
    return false;
}

/* Only slotwire reads every later RDB version. Redis and Valkey have different payloads for field
 * TTLs, and the target's replicas may be either. */
static bool is_restorable(const struct export *x, const struct entry *e, size_t max_bytes)
{
    struct rdb_value value = {.type = entry_type(e), .object = entry_object(e)};
    if (x->lacks_modules && type_needs_module(value.type))
        return false; /* aggregate_send() reports it */
    if (rdb_value_version(&value) > RDB_VERSION_WRITTEN &&
        (!x->extended || rdb_value_is_lossy(&value)))
        return false;
    return object_expanded_bytes(value.type, value.object) <= max_bytes &&
           !is_disputed_stream(&value);
}

bool export_small_value(struct export *x, const struct entry *e)
{
    if (entry_key(e).len > EXPORT_SMALL_BYTES)
        return false;
    if (entry_type(e) == OBJ_STRING && !entry_big(e))
        string_put(x->out, e);
    else if (entry_type(e) != OBJ_STRING && is_restorable(x, e, EXPORT_SMALL_BYTES))
        restore_put(x->out, entry_key(e), rdb_value_of(e), entry_expiry_ms(e));
    else
        return false;
    x->sent_keys++;
    return true;
}

/* ---- large strings ---- */

static void part_send(struct export *x, const struct held_value *v, size_t from, size_t len)
{
    request_put_head(x->out, '*', 3);
    export_words(x, (struct slice[]){slice_str(from == 0 ? "SET" : "APPEND"), v->name}, 2);
    if (!x->failed)
        request_put_head(x->out, '$', len);
    for (size_t end = from + len; from < end && !x->failed;) {
        struct slice bytes = bigstr_peek(v->big, from);
        bytes.len = bytes.len < end - from ? bytes.len : end - from;
        export_write(x, bytes);
        from += bytes.len;
        if (from < end)
            export_pace(x);
    }
    export_write(x, slice_str("\r\n"));
    export_write_end(x);
}

static void string_send(struct export *x, const struct held_value *v)
{
    if (!v->big) {
        EXPORT_COMMAND(x, slice_str("SET"), v->name, v->text);
        return;
    }
    size_t len = bigstr_len(v->big);
    for (size_t from = 0; from < len && !x->failed; from += STRING_PART_BYTES) {
        part_send(x, v, from, len - from < STRING_PART_BYTES ? len - from : STRING_PART_BYTES);
        export_between_commands(x);
    }
}

/* ---- large aggregates ---- */

/* Sends a value of any size as one RESTORE. The caller sends its TTL. */
static void restore_send(struct export *x, const struct held_value *v)
{
    struct dump_payload p;
    struct rdb_value value = rdb_value_frozen(v->view);
    value.dialect = RDB_FOR_REDIS;
    dump_payload_begin(&p, &value, false);
    while (!x->failed && !dump_payload_step(&p))
        export_between_commands(x);
    uint8_t *part = malloc(STRING_PART_BYTES);
    if (p.out.failed || !part || frozen_failed(v->view))
        export_fail(x, "Out of memory on the source");
    if (!x->failed)
        request_put_head(x->out, '*', 5);
    export_words(x, (struct slice[]){slice_str("RESTORE"), v->name, slice_str("0")}, 3);
    if (!x->failed)
        request_put_head(x->out, '$', p.out.len);
    while (!x->failed && p.out.len > 0)
        export_write(x, slice_from(part, outbuf_take(&p.out, part, STRING_PART_BYTES)));
    free(part);
    export_write(x, slice_str("\r\n$7\r\nREPLACE\r\n"));
    export_write_end(x);
    dump_payload_fini(&p);
}

struct export_sink {
    struct command_sink sink;
    struct export *export;
    bool in_command;
};

static void sink_write(struct command_sink *sink, const struct slice *words, size_t count,
                       size_t more)
{
    struct export_sink *s = container_from(sink, struct export_sink, sink);
    struct export *x = s->export;
    if (sink->no_memory)
        export_fail(x, "Out of memory on the source");
    if (!s->in_command && !x->failed)
        request_put_head(x->out, '*', count + more);
    export_words(x, words, count);
    s->in_command = more > 0 && !x->failed;
    if (!s->in_command)
        export_write_end(x);
    sink->stopped |= x->failed;
}

static void sink_pause(struct command_sink *sink)
{
    struct export *x = container_from(sink, struct export_sink, sink)->export;
    export_between_commands(x);
    sink->stopped |= x->failed;
}

static void aggregate_send(struct export *x, const struct held_value *v)
{
    struct rdb_value value = rdb_value_frozen(v->view);
    struct export_sink s = {
        .sink = {.write = sink_write, .pause = sink_pause, .key = v->name, .extended = x->extended},
        .export = x};
    if (export_refuses_type(x, value.type, v->name))
        return;
    if (!object_type(value.type)->commands(&value, &s.sink))
        restore_send(x, v);
    else if (s.sink.unsupported)
        export_fail_unsupported(x, value.type, v->name, s.sink.unsupported);
    else if (s.sink.no_memory)
        export_fail(x, "Out of memory on the source");
}

/* ---- held values ---- */

static struct slice copied(uint8_t *to, struct slice bytes)
{
    if (bytes.len > 0)
        memcpy(to, bytes.data, bytes.len);
    return slice_from(to, bytes.len);
}

struct held_value *export_value_hold(struct export *x, const struct pending_key *k,
                                     const struct entry *e)
{
    struct rdb_value value = e ? rdb_value_of(e) : (struct rdb_value){0};
    struct held_value *v = malloc(sizeof(*v) + k->key.name.len + value.text.len);
    struct frozen *view = v && value.object ? frozen_open(value.type, value.object, NULL) : NULL;
    if (!v || (value.object && !view)) {
        free(v);
        export_fail(x, "Out of memory on the source");
        return NULL;
    }
    *v = (struct held_value){.database = k->database,
                             .stale = k->stale,
                             .exists = e != NULL,
                             .expiry_ms = e ? entry_expiry_ms(e) : EXPIRY_NONE,
                             .big = value.big ? bigstr_get(value.big) : NULL,
                             .view = view};
    v->name = copied(v->bytes, k->key.name);
    v->text = copied(v->bytes + v->name.len, value.text);
    v->restorable =
        view && v->name.len <= EXPORT_SMALL_BYTES && is_restorable(x, e, RESTORE_MAX_BYTES);
    return v;
}

static bool big_put_some(void *big, uint32_t budget)
{
    return bigstr_put_some(big, &budget);
}

void export_value_free(struct export *x, struct held_value *v)
{
    if (v->view)
        frozen_close(v->view, x->worker->ks);
    if (v->big) /* this may be the last reference */
        ks_retire_steps(x->worker->ks, v->big, big_put_some);
    free(v);
}

void export_value(struct export *x, const struct held_value *v)
{
    char text[NUMBER_TEXT_SIZE];
    if (v->stale)
        EXPORT_COMMAND(x, slice_str("UNLINK"), v->name);
    if (x->failed || !v->exists)
        return;
    x->sent_keys++;
    if (v->restorable) {
        restore_put(x->out, v->name, rdb_value_frozen(v->view), v->expiry_ms);
        if (frozen_failed(v->view))
            export_fail(x, "Out of memory on the source");
        return;
    }
    if (!v->view)
        string_send(x, v);
    else
        aggregate_send(x, v);
    if (v->expiry_ms != EXPIRY_NONE)
        EXPORT_COMMAND(x, slice_str("PEXPIREAT"), v->name, export_number(text, v->expiry_ms));
}
