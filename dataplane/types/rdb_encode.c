#include "rdb_value.h"
#include "check.h"
#include "hash.h"
#include "intset.h"
#include "list.h"
#include "rdb_format.h"
#include "rdb_frozen.h"
#include "rdb_hash.h"
#include "rdb_zset.h"
#include "set.h"

/* What an element costs beside its bytes, in terms of the budget. */
#define ELEMENT_COST 128

struct rdb_value rdb_value_of(const struct entry *e)
{
    struct rdb_value v = {.type = entry_type(e)};
    if (v.type != OBJ_STRING)
        v.object = entry_object(e);
    else if (!(v.big = entry_big(e)))
        v.text = entry_string(e);
    return v;
}

uint8_t rdb_value_type(const struct rdb_value *v)
{
    if (likely_false(v->frozen != NULL))
        return rdb_frozen_type(v);
    switch (v->type) {
    case OBJ_STRING:
        return RDB_STRING;
    case OBJ_LIST:
        return RDB_LIST_QUICKLIST_2;
    case OBJ_SET:
        return set_encoding(v->object) == ENC_INTSET ? RDB_SET_INTSET : RDB_SET;
    case OBJ_ZSET:
        return rdb_zset_type(v->object);
    case OBJ_STREAM:
        return v->dialect == RDB_FOR_VALKEY ? RDB_STREAM_LISTPACKS_2 : rdb_stream_type(v->object);
    default:
        CHECK(v->type == OBJ_HASH);
        if (hash_has_times(v->object))
            return rdb_hash_type(v->dialect);
        return hash_is_compact(v->object) ? RDB_HASH_LISTPACK : RDB_HASH;
    }
}

unsigned rdb_value_version(const struct rdb_value *v)
{
    if (v->type == OBJ_HASH && (v->frozen ? frozen_info(v->frozen)->first_expiry_ms != INT64_MAX
                                          : hash_has_times(v->object)))
        return rdb_hash_version(v->dialect);
    if (v->type == OBJ_STREAM)
        return rdb_stream_version(rdb_value_type(v));
    return RDB_VERSION_WRITTEN;
}

/* ---- strings ---- */

static size_t text_len(const struct rdb_text *t)
{
    if (t->big)
        return bigstr_len(t->big);
    return t->body.len + (t->framed ? t->frame.head_len + t->frame.tail_len : 0);
}

static struct slice framed_peek(const struct rdb_text *t, size_t offset)
{
    const struct listpack_frame *f = &t->frame;
    if (offset < f->head_len)
        return slice_from(f->head + offset, f->head_len - offset);
    offset -= f->head_len;
    if (offset < t->body.len)
        return slice_from(t->body.data + offset, t->body.len - offset);
    offset -= t->body.len;
    return slice_from(f->tail + offset, f->tail_len - offset);
}

static struct slice text_peek(const void *source, size_t offset)
{
    const struct rdb_text *t = source;
    if (t->big)
        return bigstr_peek(t->big, offset);
    if (t->framed)
        return framed_peek(t, offset);
    return slice_from(t->body.data + offset, t->body.len - offset);
}

static void text_write_short(struct rdb_writer *w, const struct rdb_text *t)
{
    uint8_t room[RDB_LZF_PIECE];
    size_t len = text_len(t);
    if (!t->big && !t->framed) {
        rdb_write_string(w, t->body);
        return;
    }
    for (size_t at = 0; at < len;) {
        struct slice part = text_peek(t, at);
        memcpy(room + at, part.data, part.len);
        at += part.len;
    }
    rdb_write_string(w, slice_from(room, len));
}

/* True: the text is written. */
static bool text_write(struct rdb_encoder *e, struct rdb_writer *w, const struct rdb_text *t)
{
    size_t len = text_len(t);
    if (len <= RDB_LZF_PIECE) {
        text_write_short(w, t);
        return true;
    }
    if (!e->in_long)
        e->text = (struct rdb_long_string){.peek = text_peek, .source = t, .len = len};
    e->in_long = !rdb_write_long_step(w, &e->text);
    return !e->in_long;
}

static void text_push(struct rdb_encoder *e, struct slice body)
{
    e->texts[e->text_count++] = (struct rdb_text){.body = body};
}

/* ---- what comes next, by type; false: nothing ---- */

static bool string_next(struct rdb_encoder *e)
{
    if (e->started)
        return false;
    text_push(e, e->value.text);
    e->texts[0].big = e->value.big;
    return true;
}

static void list_node_push(struct rdb_encoder *e, struct rdb_writer *w, struct slice data,
                           bool plain)
{
    /* Redis has plain nodes from 1 GB on only: what is plain here is a listpack there. */
    bool framed = plain && data.len < LISTPACK_BYTES_MAX - 32;
    rdb_write_length(w, plain && !framed ? RDB_CONTAINER_PLAIN : RDB_CONTAINER_PACKED);
    text_push(e, data);
    e->texts[0].framed = framed;
    if (framed)
        listpack_frame_one(&e->texts[0].frame, data.len);
}

static bool list_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    const void *object = e->value.object;
    if (!e->started)
        rdb_write_length(w, list_node_count(object));
    if (is_embedded(object)) {
        if (!e->started)
            list_node_push(e, w, slice_from(object, listpack_bytes(object)), false);
        return !e->started;
    }
    const struct quicklist *q = &((const struct list *)object)->elements;
    e->node = e->started ? e->node->next : q->head;
    if (e->node)
        list_node_push(e, w, slice_from(e->node->data, e->node->bytes), e->node->plain);
    return e->node != NULL;
}

/* A value that is written as one block. */
static bool block_next(struct rdb_encoder *e, size_t (*bytes)(const uint8_t *block))
{
    const uint8_t *block = container_get(e->value.object).body;
    if (!e->started)
        text_push(e, slice_from(block, bytes(block)));
    return !e->started;
}

static bool members_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    const struct set *s = e->value.object;
    struct slice member;
    if (set_encoding(s) == ENC_INTSET)
        return block_next(e, intset_bytes);
    if (!e->started) {
        rdb_write_length(w, set_count(s));
        set_iter_init(&e->items, s);
    }
    if (!set_iter_next(&e->items, &member))
        return false;
    text_push(e, member);
    return true;
}

static bool pair_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (!e->started) {
        rdb_write_length(w, hash_count(e->value.object));
        hash_iter_init(&e->fields, e->value.object);
    }
    return hash_iter_next(&e->fields, &e->pair);
}

static bool hash_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (hash_encoding(e->value.object) == ENC_LISTPACK)
        return block_next(e, listpack_bytes);
    bool timed = hash_has_times(e->value.object) && e->value.dialect != RDB_FOR_ALL;
    bool more = timed ? rdb_hash_next(e, w) : pair_next(e, w);
    if (more) {
        text_push(e, e->pair.field);
        text_push(e, e->pair.value);
    }
    return more;
}

static bool zset_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    struct slice text;
    bool more = rdb_zset_next(e, w, &text);
    if (more)
        text_push(e, text);
    return more;
}

static bool stream_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    struct rdb_stream_texts out;
    bool more = rdb_stream_next(&e->stream, e->value.object, w, &out);
    for (unsigned i = 0; i < out.count; i++)
        text_push(e, out.texts[i]);
    return more;
}

static bool view_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    enum obj_type type = e->value.type;
    enum frozen_step step = rdb_frozen_next(e, w);
    e->started = true;
    e->pauses = step == FROZEN_AGAIN;
    if (step == FROZEN_AGAIN)
        return true;
    if (step == FROZEN_END) {
        if (type != OBJ_STREAM || frozen_failed(e->value.frozen))
            return false;
        e->value.frozen = NULL; /* value.object has the rest */
        rdb_stream_skip_nodes(&e->stream);
        return true;
    }
    if (type == OBJ_STREAM)
        text_push(e, rdb_stream_node_id(&e->stream, e->item.id));
    if (type == OBJ_LIST)
        list_node_push(e, w, e->item.name, e->item.plain);
    else
        text_push(e, e->item.name);
    if (type == OBJ_HASH)
        text_push(e, e->item.value);
    return true;
}

static bool value_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    bool more;
    e->text_count = e->text_at = 0;
    if (e->value.frozen)
        return view_next(e, w);
    switch (e->value.type) {
    case OBJ_STRING:
        more = string_next(e);
        break;
    case OBJ_LIST:
        more = list_next(e, w);
        break;
    case OBJ_ZSET:
        more = zset_next(e, w);
        break;
    case OBJ_STREAM:
        more = stream_next(e, w);
        break;
    case OBJ_HASH:
        more = hash_next(e, w);
        break;
    default:
        more = members_next(e, w);
        break;
    }
    e->started = true;
    return more;
}

void rdb_encoder_init(struct rdb_encoder *e, const struct rdb_value *v)
{
    *e = (struct rdb_encoder){.value = *v};
    if (v->type == OBJ_STREAM)
        e->stream.type = rdb_value_type(v);
}

bool rdb_encoder_step(struct rdb_encoder *e, struct rdb_writer *w, int64_t budget)
{
    while (budget > 0) {
        if (e->text_at == e->text_count) {
            if (!value_next(e, w))
                return true;
            budget -= e->pauses ? budget : ELEMENT_COST;
            continue; /* perhaps there was no text */
        }
        const struct rdb_text *t = &e->texts[e->text_at];
        size_t len = text_len(t);
        budget -= (int64_t)(len < RDB_LZF_PIECE ? len : RDB_LZF_PIECE);
        e->text_at += text_write(e, w, t);
    }
    return false;
}

void rdb_encoder_fini(struct rdb_encoder *e)
{
    if (e->in_long)
        rdb_long_string_fini(&e->text);
    e->in_long = false;
}
