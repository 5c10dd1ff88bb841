/* A key as commands that slotwire and Valkey 9 both accept. A small aggregate is one RESTORE, which
 * keeps its encoding and costs the target little. A large value is a series of short commands, so
 * that neither node needs a copy of it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "dump_payload.h"
#include "export_private.h"
#include "hash.h"
#include "log.h"
#include "rdb_crc.h"
#include "rdb_value.h"
#include "retire_steps.h"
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

static void restore_put(struct outbuf *out, struct slice name, struct rdb_value value,
                        int64_t expiry_ms)
{
    char text[NUMBER_TEXT_SIZE];
    value.dialect = RDB_FOR_REDIS;
    PUT_TEXT(out, "*6\r\n$7\r\nRESTORE\r\n");
    export_put_bulk(out, name);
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
        restore_put(x->out, entry_key(e), rdb_value_of(e), entry_expiry_ms(e));
    else
        return false;
    x->sent_keys++;
    return true;
}

/* ---- large strings ---- */

static void part_send(struct export *x, const struct held_value *v, size_t from, size_t len)
{
    export_put_array(x->out, 3);
    export_put_bulk(x->out, slice_str(from == 0 ? "SET" : "APPEND"));
    export_put_bulk_head(x->out, v->name.len);
    export_write(x, v->name);
    export_write(x, slice_str("\r\n"));
    if (!x->failed)
        export_put_bulk_head(x->out, len);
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

bool export_item_next(struct export *x, struct frozen *view, struct frozen_item *item)
{
    enum frozen_step step = FROZEN_END;
    while (!x->failed && (step = frozen_next(view, item)) == FROZEN_AGAIN)
        export_between_commands(x);
    if (step == FROZEN_END && frozen_failed(view))
        export_fail(x, "Out of memory on the source");
    return step == FROZEN_ITEM && !x->failed;
}

/* A command that adds elements. An item lasts only until the next one is read, so the words are
 * copied. One that does not fit ends the command instead. */
struct batch {
    struct export *export;
    size_t argc, len;
    bool borrows;
    struct slice argv[2 + BATCH_WORDS];
    /* For the hash fields in argv. */
    int64_t expiry_ms[BATCH_WORDS / 2];
    bool has_ttls;
    uint8_t bytes[BATCH_BYTES];
};

static void batch_add(struct batch *b, struct slice word)
{
    if (word.len > sizeof(b->bytes) - b->len) {
        b->borrows = true;
    } else if (word.len > 0) {
        word.data = memcpy(b->bytes + b->len, word.data, word.len);
        b->len += word.len;
    }
    b->argv[b->argc++] = word;
}

static void field_ttls_send(const struct batch *b)
{
    char text[NUMBER_TEXT_SIZE];
    for (size_t i = 0; 2 + 2 * i < b->argc; i++)
        if (b->expiry_ms[i] != EXPIRY_NONE)
            EXPORT_COMMAND(b->export, slice_str("HPEXPIREAT"), b->argv[1],
                           export_number(text, b->expiry_ms[i]), slice_str("FIELDS"),
                           slice_str("1"), b->argv[2 + 2 * i]);
}

static void batch_send(struct batch *b)
{
    if (b->argc > 2)
        export_command(b->export, b->argv, b->argc);
    if (b->has_ttls)
        field_ttls_send(b);
    b->argc = 2;
    b->len = 0;
    b->borrows = false;
    export_between_commands(b->export);
}

/* Adds an element of one or two words. */
static void batch_element(struct batch *b, struct slice first, const struct slice *second)
{
    batch_add(b, first);
    if (second)
        batch_add(b, *second);
    if (b->argc == count_of(b->argv) || b->borrows)
        batch_send(b);
}

static void list_node_add(struct batch *b, const struct frozen_item *node)
{
    char text[NUMBER_TEXT_SIZE];
    if (node->plain) {
        batch_element(b, node->name, NULL);
        return;
    }
    for (const uint8_t *p = listpack_first(node->name.data); p && !b->export->failed;
         p = listpack_next(p))
        batch_element(b, listpack_get(p, text), NULL);
}

static void member_add(struct batch *b, const struct frozen_item *item)
{
    char text[DOUBLE_TEXT_SIZE];
    size_t len = format_double(text, item->score);
    if (len > NUMBER_TEXT_SIZE)
        len = (size_t)snprintf(text, sizeof(text), "%.17g", item->score);
    batch_element(b, slice_from(text, len), &item->name);
}

static void elements_send(struct export *x, const struct held_value *v)
{
    static const char *const commands[] = {
        [OBJ_LIST] = "RPUSH", [OBJ_SET] = "SADD", [OBJ_ZSET] = "ZADD", [OBJ_HASH] = "HSET"};
    const struct frozen_info *info = frozen_info(v->view);
    struct frozen_item item;
    struct batch b = {.export = x,
                      .argc = 2,
                      .argv = {slice_str(commands[info->type]), v->name},
                      .has_ttls = info->first_expiry_ms != INT64_MAX};
    while (export_item_next(x, v->view, &item)) {
        if (info->type == OBJ_LIST) {
            list_node_add(&b, &item);
        } else if (info->type == OBJ_SET) {
            batch_element(&b, item.name, NULL);
        } else if (info->type == OBJ_ZSET) {
            member_add(&b, &item);
        } else {
            b.expiry_ms[b.argc / 2 - 1] = item.expiry_ms;
            batch_element(&b, item.name, &item.value);
        }
    }
    batch_send(&b);
}

/* No command can set a stream's last ID below its highest deleted ID on every target, so such a
 * stream is one RESTORE whatever its size. The caller sends its TTL. */
static void stream_restore_send(struct export *x, const struct held_value *v)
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
    if (!x->failed) {
        PUT_TEXT(x->out, "*5\r\n$7\r\nRESTORE\r\n");
        export_put_bulk_head(x->out, v->name.len);
        export_write(x, v->name);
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

static void stream_send(struct export *x, const struct held_value *v)
{
    const struct frozen_info *info = frozen_info(v->view);
    const struct xstream *head = info->copy;
    if (!x->extended && (info->has_released || xstream_uses_idmp(head)))
        export_fail_extended(x, v->name);
    else if (xstream_id_compare(head->last_id, head->max_deleted_id) < 0)
        stream_restore_send(x, v);
    else
        export_stream(x, v->name, v->view);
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
    else if (frozen_info(v->view)->type == OBJ_STREAM)
        stream_send(x, v);
    else
        elements_send(x, v);
    if (v->expiry_ms != EXPIRY_NONE)
        EXPORT_COMMAND(x, slice_str("PEXPIREAT"), v->name, export_number(text, v->expiry_ms));
}
