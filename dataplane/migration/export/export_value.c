/* A key as commands that slotwire and Valkey 9 both accept. A small aggregate is one RESTORE, which
 * keeps its encoding and costs the target little. A large value is a series of short commands, so
 * that neither node needs a copy of it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "dump_payload.h"
#include "export_private.h"
#include "hash.h"
#include "list.h"
#include "log.h"
#include "rdb_crc.h"
#include "rdb_value.h"
#include "xstream.h"

#define RESTORE_MAX_BYTES ((size_t)32 << 10)
#define STRING_PART_BYTES ((size_t)128 << 10)
#define BATCH_WORDS 128
#define BATCH_BYTES 16384

#define PUT_TEXT(out, text) outbuf_append(out, text, sizeof(text) - 1)

void export_fail_extended(struct export *x, struct slice name)
{
    export_fail(x,
                "The stream '%.100s' uses XADD IDMP, XCFGSET or XNACK, which the target does not "
                "support",
                log_user_data(LOG_BYTES(name)));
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
    export_put_bulk(out, entry_key(e));
    export_put_bulk(out, entry_string(e));
    if (expiry_ms == EXPIRY_NONE)
        return;
    PUT_TEXT(out, "$4\r\nPXAT\r\n");
    export_put_bulk(out, export_number(text, expiry_ms > 0 ? expiry_ms : 1));
}

static void append_le(struct outbuf *out, uint64_t value, size_t len)
{
    uint8_t bytes[sizeof(value)];
    for (size_t i = 0; i < len; i++, value >>= 8)
        bytes[i] = (uint8_t)value;
    outbuf_append(out, bytes, len);
}

/* Writes the bulk string that DUMP would reply. */
static void payload_put(struct outbuf *out, const struct rdb_value *value)
{
    struct outbuf payload = {0};
    struct rdb_writer writer = {.out = &payload};
    struct rdb_encoder encoder;
    rdb_write_byte(&writer, rdb_value_type(value));
    rdb_encoder_init(&encoder, value);
    while (!rdb_encoder_step(&encoder, &writer, INT64_MAX))
        continue;
    rdb_encoder_fini(&encoder);
    append_le(&payload, rdb_value_version(value), 2);
    uint64_t crc = 0;
    export_put_bulk_head(out, payload.len + sizeof(crc));
    while (payload.len > 0) {
        struct outbuf_cursor cursor;
        outbuf_cursor_reset(&payload, &cursor);
        struct slice bytes = outbuf_peek(&payload, &cursor);
        crc = rdb_crc(crc, bytes.data, bytes.len);
        outbuf_append(out, bytes.data, bytes.len);
        outbuf_drop(&payload, bytes.len);
    }
    outbuf_clear(&payload);
    append_le(out, crc, sizeof(crc));
    PUT_TEXT(out, "\r\n");
}

static void restore_put(struct outbuf *out, const struct entry *e)
{
    char text[NUMBER_TEXT_SIZE];
    struct rdb_value value = rdb_value_of(e);
    int64_t expiry_ms = entry_expiry_ms(e);
    value.dialect = RDB_FOR_REDIS;
    PUT_TEXT(out, "*6\r\n$7\r\nRESTORE\r\n");
    export_put_bulk(out, entry_key(e));
    export_put_bulk(out,
                    export_number(text, expiry_ms == EXPIRY_NONE ? 0 : expiry_ms + !expiry_ms));
    payload_put(out, &value);
    PUT_TEXT(out, "$7\r\nREPLACE\r\n$6\r\nABSTTL\r\n");
}

/* Redis and Valkey have different payloads for field TTLs, and the target's replicas may be
 * either. */
static bool is_restorable(const struct export *x, const struct entry *e, size_t max_bytes)
{
    enum obj_type type = entry_type(e);
    const void *object = entry_object(e);
    if (type == OBJ_HASH && hash_has_times(object))
        return false;
    if (type == OBJ_STREAM && !x->extended && xstream_is_extended(object))
        return false;
    return object_mem_bytes(type, object) <= max_bytes;
}

bool export_small_value(struct export *x, const struct entry *e)
{
    if (entry_key(e).len > EXPORT_SMALL_BYTES)
        return false;
    if (entry_type(e) == OBJ_STRING && !entry_big(e))
        string_put(x->out, e);
    else if (entry_type(e) != OBJ_STRING && is_restorable(x, e, EXPORT_SMALL_BYTES))
        restore_put(x->out, e);
    else
        return false;
    x->sent_keys++;
    return true;
}

/* ---- large strings ---- */

static void part_send(struct export *x, const struct entry *e, size_t from, size_t len)
{
    export_put_array(x->out, 3);
    export_put_bulk(x->out, slice_str(from == 0 ? "SET" : "APPEND"));
    export_put_bulk_head(x->out, entry_key(e).len);
    export_write(x, entry_key(e));
    export_write(x, slice_str("\r\n"));
    if (!x->failed)
        export_put_bulk_head(x->out, len);
    for (size_t end = from + len; from < end && !x->failed;) {
        struct slice bytes = bigstr_peek(entry_big(e), from);
        bytes.len = bytes.len < end - from ? bytes.len : end - from;
        export_write(x, bytes);
        from += bytes.len;
        if (from < end)
            export_pace(x);
    }
    export_write(x, slice_str("\r\n"));
    export_write_end(x);
}

static void string_send(struct export *x, const struct entry *e)
{
    if (!entry_big(e)) {
        EXPORT_COMMAND(x, slice_str("SET"), entry_key(e), entry_string(e));
        return;
    }
    size_t len = entry_string_len(e);
    for (size_t from = 0; from < len && !x->failed; from += STRING_PART_BYTES) {
        part_send(x, e, from, len - from < STRING_PART_BYTES ? len - from : STRING_PART_BYTES);
        export_between_commands(x);
    }
}

/* ---- large aggregates ---- */

/* A command that adds elements. Iterators spell numbers in their own memory, so short words are
 * copied; longer ones stay in the claimed object. */
struct batch {
    struct export *export;
    size_t argc, bytes;
    struct slice argv[2 + BATCH_WORDS];
    char texts[2 + BATCH_WORDS][NUMBER_TEXT_SIZE];
};

static void batch_add(struct batch *b, struct slice word)
{
    if (word.len > 0 && word.len <= NUMBER_TEXT_SIZE)
        word.data = memcpy(b->texts[b->argc], word.data, word.len);
    b->argv[b->argc++] = word;
    b->bytes += word.len;
}

static void batch_send(struct batch *b)
{
    if (b->argc > 2)
        export_command(b->export, b->argv, b->argc);
    b->argc = 2;
    b->bytes = 0;
    export_between_commands(b->export);
}

/* Ends an element. Returns false after a failure. */
static bool batch_next(struct batch *b)
{
    if (b->argc == count_of(b->argv) || b->bytes >= BATCH_BYTES)
        batch_send(b);
    return !b->export->failed;
}

static void list_send(struct batch *b, const struct list *list)
{
    char text[NUMBER_TEXT_SIZE];
    b->argv[0] = slice_str("RPUSH");
    for (struct quicklist_pos at = quicklist_seek(&list->elements, 0); at.node && batch_next(b);
         at = quicklist_next(at))
        batch_add(b, quicklist_get(at, text));
}

static void set_send(struct batch *b, const struct set *set)
{
    struct set_iter it;
    struct slice member;
    b->argv[0] = slice_str("SADD");
    set_iter_init(&it, set);
    while (batch_next(b) && set_iter_next(&it, &member))
        batch_add(b, member);
}

static void zset_send(struct batch *b, const struct zset *zset)
{
    struct zset_iter it;
    struct zset_item item;
    char text[DOUBLE_TEXT_SIZE];
    b->argv[0] = slice_str("ZADD");
    zset_iter_init(&it, zset, 0, false);
    while (batch_next(b) && zset_iter_next(&it, &item)) {
        size_t len = format_double(text, item.score);
        if (len > NUMBER_TEXT_SIZE)
            len = (size_t)snprintf(text, sizeof(text), "%.17g", item.score);
        batch_add(b, slice_from(text, len));
        batch_add(b, item.member);
    }
}

static void hash_send(struct batch *b, const struct hash *hash)
{
    struct hash_iter it;
    struct hash_item item;
    b->argv[0] = slice_str("HSET");
    hash_iter_init(&it, hash);
    while (batch_next(b) && hash_iter_next(&it, &item)) {
        batch_add(b, item.field);
        batch_add(b, item.value);
    }
}

static void field_ttls_send(struct export *x, struct slice name, const struct hash *hash)
{
    struct zset_iter it;
    struct zset_item item;
    char text[NUMBER_TEXT_SIZE];
    zset_iter_init(&it, hash_ttl(hash), 0, false);
    while (!x->failed && zset_iter_next(&it, &item)) {
        EXPORT_COMMAND(x, slice_str("HPEXPIREAT"), name, export_number(text, (int64_t)item.score),
                       slice_str("FIELDS"), slice_str("1"), item.member);
        export_between_commands(x);
    }
}

static void elements_send(struct export *x, const struct entry *e)
{
    const void *object = entry_object(e);
    enum obj_type type = entry_type(e);
    struct batch b;
    b.export = x;
    b.argv[1] = entry_key(e);
    b.argc = 2;
    b.bytes = 0;
    if (type == OBJ_LIST)
        list_send(&b, object);
    else if (type == OBJ_SET)
        set_send(&b, object);
    else if (type == OBJ_ZSET)
        zset_send(&b, object);
    else
        hash_send(&b, object);
    batch_send(&b);
    if (type == OBJ_HASH && hash_has_times(object))
        field_ttls_send(x, entry_key(e), object);
}

/* No command can set a stream's last ID below its highest deleted ID on every target, so such a
 * stream is one RESTORE whatever its size. The caller sends its TTL. */
static void stream_restore_send(struct export *x, const struct entry *e)
{
    struct dump_payload p;
    struct rdb_value value = rdb_value_of(e);
    value.dialect = RDB_FOR_REDIS;
    dump_payload_begin(&p, &value, false);
    while (!x->failed && !dump_payload_step(&p))
        export_pace(x);
    uint8_t *part = malloc(STRING_PART_BYTES);
    if (p.out.failed || !part)
        export_fail(x, "Out of memory on the source");
    if (!x->failed) {
        PUT_TEXT(x->out, "*5\r\n$7\r\nRESTORE\r\n");
        export_put_bulk_head(x->out, entry_key(e).len);
        export_write(x, entry_key(e));
        export_write(x, slice_str("\r\n$1\r\n0\r\n"));
    }
    if (!x->failed)
        export_put_bulk_head(x->out, p.out.len);
    while (!x->failed && p.out.len > 0)
        export_write(x, slice_from(part, outbuf_take(&p.out, part, STRING_PART_BYTES)));
    free(part);
    export_write(x, slice_str("\r\n$7\r\nREPLACE\r\n"));
    export_write_end(x);
    dump_payload_fini(&p);
}

static void stream_send(struct export *x, const struct entry *e)
{
    const struct xstream *stream = entry_object(e);
    if (!x->extended && xstream_is_extended(stream))
        export_fail_extended(x, entry_key(e));
    else if (xstream_id_compare(stream->last_id, stream->max_deleted_id) < 0)
        stream_restore_send(x, e);
    else
        export_stream(x, entry_key(e), stream);
}

void export_value(struct export *x, const struct entry *e)
{
    char text[NUMBER_TEXT_SIZE];
    enum obj_type type = entry_type(e);
    if (x->failed || export_small_value(x, e))
        return;
    x->sent_keys++;
    if (type != OBJ_STRING && entry_key(e).len <= EXPORT_SMALL_BYTES &&
        is_restorable(x, e, RESTORE_MAX_BYTES)) {
        restore_put(x->out, e);
        return;
    }
    if (type == OBJ_STRING)
        string_send(x, e);
    else if (type == OBJ_STREAM)
        stream_send(x, e);
    else
        elements_send(x, e);
    if (entry_expiry_ms(e) != EXPIRY_NONE)
        EXPORT_COMMAND(x, slice_str("PEXPIREAT"), entry_key(e),
                       export_number(text, entry_expiry_ms(e)));
}
