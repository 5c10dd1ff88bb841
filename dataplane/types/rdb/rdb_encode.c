#include "rdb_loader.h"

struct rdb_value rdb_value_of(const struct entry *e)
{
    struct rdb_value v = {.type = entry_type(e)};
    if (v.type != OBJ_STRING)
        v.object = entry_object(e);
    else if (!(v.big = entry_big(e)))
        v.text = entry_string(e);
    return v;
}

struct rdb_value rdb_value_frozen(struct frozen *f)
{
    const struct frozen_info *info = frozen_info(f);
    return (struct rdb_value){
        .type = info->type, .object = info->copy, .frozen = info->is_whole ? NULL : f};
}

static struct rdb_kind kind_of(const struct rdb_value *v)
{
    if (v->type == OBJ_STRING)
        return (struct rdb_kind){RDB_STRING, RDB_VERSION_WRITTEN};
    return object_type(v->type)->rdb_kind(v);
}

uint8_t rdb_value_type(const struct rdb_value *v)
{
    return kind_of(v).type;
}

unsigned rdb_value_version(const struct rdb_value *v)
{
    return kind_of(v).version;
}

bool rdb_value_is_lossy(const struct rdb_value *v)
{
    struct rdb_value full = *v, portable = *v;
    full.dialect = RDB_FOR_REDIS;
    portable.dialect = RDB_FOR_ALL;
    return rdb_value_type(&full) != rdb_value_type(&portable);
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
    if (t->peek)
        return t->peek(t->body.data, offset);
    if (t->framed)
        return framed_peek(t, offset);
    return slice_from(t->body.data + offset, t->body.len - offset);
}

static void text_write_short(struct rdb_writer *w, const struct rdb_text *t)
{
    uint8_t room[RDB_LZF_PIECE];
    size_t len = text_len(t);
    if (!t->big && !t->framed && !t->peek) {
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

/* Writes the whole text in one step, so that the encoder needs no buffer. */
__attribute__((noinline)) static void text_write_expanded(struct rdb_encoder *e,
                                                          struct rdb_writer *w, struct rdb_text *t)
{
    uint8_t buffer[QUICKLIST_BUFFER_BYTES];
    rdb_lzf_expand(slice_from(t->body.data, t->compressed_bytes), buffer, t->body.len);
    t->body.data = buffer;
    while (!text_write(e, w, t))
        continue;
    t->body.data = NULL;
}

/* ---- values ---- */

static bool string_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (!e->started)
        rdb_encoder_push(e, e->value.text)->big = e->value.big;
    return !e->started;
}

bool rdb_encoder_block(struct rdb_encoder *e)
{
    struct embedding value;
    if (e->started)
        return false;
    CHECK(object_type(e->value.type)->block(e->value.object, &value));
    rdb_encoder_push(e, value.block);
    return true;
}

void rdb_encoder_items_begin(struct rdb_encoder *e, struct rdb_writer *w)
{
    const struct rdb_value *v = &e->value;
    rdb_write_length(w, v->frozen ? frozen_info(v->frozen)->items
                                  : object_type(v->type)->item_count(v->object));
    object_iter_init(&e->items, v->type, v->object, v->frozen);
    e->items.descending = true; /* the order in which a sorted set loads fastest */
}

void rdb_encoder_init(struct rdb_encoder *e, const struct rdb_value *v)
{
    *e = (struct rdb_encoder){.value = *v, .type = rdb_value_type(v)};
    e->write = v->type == OBJ_STRING ? string_write : object_type(v->type)->rdb_write;
}

bool rdb_encoder_step(struct rdb_encoder *e, struct rdb_writer *w, int64_t budget)
{
    while (budget > 0) {
        if (e->text_at == e->text_count) {
            e->text_count = e->text_at = 0;
            if (!e->write(e, w))
                return true;
            e->started = true;
            budget -= e->pauses ? budget : RDB_ELEMENT_COST;
            continue; /* perhaps there was no text */
        }
        struct rdb_text *t = &e->texts[e->text_at];
        size_t len = text_len(t);
        if (t->compressed_bytes) {
            text_write_expanded(e, w, t);
            budget -= (int64_t)len;
            e->text_at++;
            continue;
        }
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

void rdb_value_write(struct rdb_writer *w, const struct rdb_value *v)
{
    struct rdb_encoder encoder;
    rdb_encoder_init(&encoder, v);
    while (!rdb_encoder_step(&encoder, w, INT64_MAX))
        continue;
    rdb_encoder_fini(&encoder);
}
