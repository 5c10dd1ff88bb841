#include "rdb_stream.h"
#include "rdb_value.h"
#include "threshold.h"
#include "xstream_idmp.h"

/* Pending entries that are written at once. */
#define PENDING_AT_ONCE THRESHOLD(STEPS, 16, 2)

static void id_store(uint8_t *p, struct xstream_id id)
{
    for (unsigned i = 0; i < 8; i++) {
        p[i] = (uint8_t)(id.ms >> (56 - 8 * i));
        p[8 + i] = (uint8_t)(id.seq >> (56 - 8 * i));
    }
}

enum {
    WRITE_NODE,
    WRITE_HEAD,
    WRITE_GROUP,
    WRITE_GROUP_HEAD,
    WRITE_GROUP_PENDING,
    WRITE_CONSUMER,
    WRITE_CONSUMER_HEAD,
    WRITE_CONSUMER_PENDING,
    WRITE_RELEASED,
    WRITE_PRODUCER,
    WRITE_PLACEHOLDER,
    WRITE_PLACEHOLDER_HEAD,
    WRITE_PRODUCER_HEAD,
    WRITE_RECORD,
    WRITE_RECORD_ID,
    WRITE_DONE
};

struct rdb_kind rdb_stream_kind(const struct rdb_value *v)
{
    enum { VERSION_REDIS_8_6 = 13, VERSION_REDIS_8_8 = 14 };
    const struct xstream *s = v->object;
    bool has_released = v->frozen ? frozen_info(v->frozen)->has_released : s->released > 0;
    if (v->dialect == RDB_FOR_VALKEY || !(has_released || xstream_uses_idmp(s)))
        return (struct rdb_kind){RDB_STREAM_LISTPACKS_2, RDB_VERSION_WRITTEN};
    return has_released ? (struct rdb_kind){RDB_STREAM_LISTPACKS_5, VERSION_REDIS_8_8}
                        : (struct rdb_kind){RDB_STREAM_LISTPACKS_4, VERSION_REDIS_8_6};
}

static void write_id(struct rdb_writer *w, struct xstream_id id)
{
    rdb_write_length(w, id.ms);
    rdb_write_length(w, id.seq);
}

static void write_time(struct rdb_writer *w, int64_t ms)
{
    rdb_write_le(w->out, (uint64_t)ms, 8);
}

static void write_head(const struct xstream *s, struct rdb_writer *w)
{
    rdb_write_length(w, s->length);
    write_id(w, s->last_id);
    write_id(w, s->first_id);
    write_id(w, s->max_deleted_id);
    rdb_write_length(w, s->entries_added);
    rdb_write_length(w, s->groups.count);
}

/* Some of those that a map holds; with times when they are the group's. */
static void write_pending(struct rdb_stream_encoder *e, struct rdb_writer *w, bool of_group)
{
    for (unsigned i = 0; i < PENDING_AT_ONCE && e->at.leaf; i++, e->at = ordered_next(e->at)) {
        const struct xstream_nack *nack = ordered_row(e->at)->value;
        uint8_t id[RDB_STREAM_ID_BYTES];
        id_store(id, xstream_key_id(ordered_row(e->at)->key));
        outbuf_append(w->out, id, sizeof(id));
        if (!of_group)
            continue;
        write_time(w, nack->delivered_ms);
        rdb_write_length(w, nack->deliveries);
    }
}

/* Writes some of the group's released entries, together with those of owner, which may be NULL. */
static void write_released(struct rdb_stream_encoder *e, struct rdb_writer *w,
                           const struct xstream_consumer *owner)
{
    for (unsigned i = 0; i < PENDING_AT_ONCE && e->at.leaf; i++, e->at = ordered_next(e->at)) {
        const struct xstream_nack *nack = ordered_row(e->at)->value;
        uint8_t id[RDB_STREAM_ID_BYTES];
        id_store(id, xstream_key_id(ordered_row(e->at)->key));
        if (!nack->consumer || nack->consumer == owner)
            outbuf_append(w->out, id, sizeof(id));
    }
}

static void push(struct rdb_encoder *out, const void *data, size_t len)
{
    rdb_encoder_push(out, slice_from(data, len));
}

static bool next_node(struct rdb_stream_encoder *e, struct rdb_writer *w, struct rdb_encoder *out)
{
    if (!rdb_encoder_next(out, w)) {
        e->due = WRITE_HEAD;
        return !out->value.frozen || !frozen_failed(out->value.frozen);
    }
    if (out->has_item) {
        id_store(e->id, out->item.id);
        push(out, e->id, sizeof(e->id));
        rdb_encoder_push(out, out->item.name);
    }
    return true;
}

static const struct xstream_consumer *nameless_consumer(const struct xstream_group *g)
{
    return xstream_consumer_find(g, slice_str(""));
}

/* Starts the list of consumers. Version 2 has no released entries, so there the list starts with
 * the consumer with the empty name, as their owner. */
static void consumers_begin(struct rdb_stream_encoder *e, struct rdb_writer *w,
                            const struct xstream_group *g)
{
    bool adopts = g->released > 0 && e->type != RDB_STREAM_LISTPACKS_5;
    const struct xstream_consumer *owner = adopts ? nameless_consumer(g) : NULL;
    rdb_write_length(w, g->consumers.count + (adopts && !owner));
    e->consumer = ordered_map_first(&g->consumers);
    e->due = WRITE_CONSUMER;
    if (!adopts)
        return;
    if (owner) /* the empty name sorts first */
        e->consumer = ordered_next(e->consumer);
    rdb_write_length(w, 0);
    write_time(w, owner ? owner->seen_ms : 0);
    rdb_write_length(w, g->released + (owner ? owner->pending.count : 0));
    e->at = ordered_map_first(&g->pending);
    e->due = WRITE_RELEASED;
}

static void group_end(struct rdb_stream_encoder *e)
{
    e->group = ordered_next(e->group);
    e->due = WRITE_GROUP;
}

static void next_released(struct rdb_stream_encoder *e, struct rdb_writer *w)
{
    bool adopted = e->type != RDB_STREAM_LISTPACKS_5;
    write_released(e, w, adopted ? nameless_consumer(ordered_row(e->group)->value) : NULL);
    if (e->at.leaf)
        return;
    if (adopted)
        e->due = WRITE_CONSUMER;
    else
        group_end(e);
}

static void consumers_end(struct rdb_stream_encoder *e, struct rdb_writer *w)
{
    const struct xstream_group *g = ordered_row(e->group)->value;
    if (e->type == RDB_STREAM_LISTPACKS_5)
        rdb_write_length(w, g->released);
    if (e->type != RDB_STREAM_LISTPACKS_5 || g->released == 0) {
        group_end(e);
        return;
    }
    e->at = ordered_map_first(&g->pending);
    e->due = WRITE_RELEASED;
}

static void next_of_group(struct rdb_stream_encoder *e, struct rdb_writer *w,
                          struct rdb_encoder *out)
{
    const struct xstream_group *g = ordered_row(e->group)->value;
    switch (e->due) {
    case WRITE_GROUP:
        push(out, g->name, g->name_len);
        e->due = WRITE_GROUP_HEAD;
        break;
    case WRITE_GROUP_HEAD:
        write_id(w, g->last_id);
        rdb_write_length(w, (uint64_t)g->entries_read);
        rdb_write_length(w, g->pending.count);
        e->at = ordered_map_first(&g->pending);
        e->due = WRITE_GROUP_PENDING;
        break;
    default:
        write_pending(e, w, true);
        if (!e->at.leaf)
            consumers_begin(e, w, g);
        break;
    }
}

static void next_of_consumer(struct rdb_stream_encoder *e, struct rdb_writer *w,
                             struct rdb_encoder *out)
{
    if (!e->consumer.leaf) {
        consumers_end(e, w);
        return;
    }
    const struct xstream_consumer *consumer = ordered_row(e->consumer)->value;
    switch (e->due) {
    case WRITE_CONSUMER:
        push(out, consumer->name, consumer->name_len);
        e->due = WRITE_CONSUMER_HEAD;
        break;
    case WRITE_CONSUMER_HEAD:
        write_time(w, consumer->seen_ms);
        if (e->type != RDB_STREAM_LISTPACKS_2)
            write_time(w, consumer->active_ms);
        rdb_write_length(w, consumer->pending.count);
        e->at = ordered_map_first(&consumer->pending);
        e->due = WRITE_CONSUMER_PENDING;
        break;
    default:
        write_pending(e, w, false);
        if (e->at.leaf)
            break;
        e->consumer = ordered_next(e->consumer);
        e->due = WRITE_CONSUMER;
        break;
    }
}

static void producers_begin(struct rdb_stream_encoder *e, const struct xstream *s,
                            struct rdb_writer *w)
{
    const struct xstream_idmp *t = s->idmp;
    /* A stream without state has the same numbers as one whose limits were set to the initial ones.
     * A placeholder, which is a producer without records, marks the second for the decoder. */
    bool has_placeholder = t && idmp_is_initial(t);
    rdb_write_length(w, t ? t->duration_s : IDMP_SETTING_DEFAULT);
    rdb_write_length(w, t ? t->maxsize : IDMP_SETTING_DEFAULT);
    rdb_write_length(w, t ? t->producers.count + has_placeholder : 0);
    e->at = t ? ordered_map_first(&t->producers) : (struct ordered_pos){NULL, 0};
    e->due = has_placeholder ? WRITE_PLACEHOLDER : WRITE_PRODUCER;
}

static void next_of_producer(struct rdb_stream_encoder *e, const struct xstream *s,
                             struct rdb_writer *w, struct rdb_encoder *out)
{
    if (!e->at.leaf) {
        rdb_write_length(w, s->idmp ? s->idmp->added : 0);
        rdb_write_length(w, s->idmp ? s->idmp->duplicates : 0);
        e->due = WRITE_DONE;
        return;
    }
    const struct idmp_producer *producer = ordered_row(e->at)->value;
    switch (e->due) {
    case WRITE_PRODUCER:
        push(out, producer->name, producer->name_len);
        e->due = WRITE_PRODUCER_HEAD;
        break;
    case WRITE_PRODUCER_HEAD:
        rdb_write_length(w, producer->records.count);
        e->record = producer->oldest;
        e->due = WRITE_RECORD;
        break;
    case WRITE_RECORD:
        push(out, e->record->iid, e->record->iid_len);
        e->due = WRITE_RECORD_ID;
        break;
    default:
        write_id(w, e->record->id);
        e->record = e->record->newer;
        e->due = e->record ? WRITE_RECORD : WRITE_PRODUCER;
        if (!e->record)
            e->at = ordered_next(e->at);
        break;
    }
}

bool rdb_stream_write(struct rdb_encoder *out, struct rdb_writer *w)
{
    struct rdb_stream_encoder *e = &out->stream;
    const struct xstream *s = out->value.object;
    e->type = out->type;
    switch (e->due) {
    case WRITE_NODE:
        return next_node(e, w, out);
    case WRITE_HEAD:
        write_head(s, w);
        e->group = ordered_map_first(&s->groups);
        e->due = WRITE_GROUP;
        return true;
    case WRITE_RELEASED:
        next_released(e, w);
        return true;
    case WRITE_PLACEHOLDER:
        push(out, (const uint8_t *)"-", 1);
        e->due = WRITE_PLACEHOLDER_HEAD;
        return true;
    case WRITE_PLACEHOLDER_HEAD:
        rdb_write_length(w, 0);
        e->due = WRITE_PRODUCER;
        return true;
    case WRITE_DONE:
        return false;
    default:
        if (!e->group.leaf && e->type == RDB_STREAM_LISTPACKS_2)
            return false;
        if (e->due >= WRITE_PRODUCER)
            next_of_producer(e, s, w, out);
        else if (!e->group.leaf)
            producers_begin(e, s, w);
        else if (e->due >= WRITE_CONSUMER)
            next_of_consumer(e, w, out);
        else
            next_of_group(e, w, out);
        return true;
    }
}
