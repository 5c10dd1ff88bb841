#include "rdb_stream.h"
#include <stdlib.h>
#include "check.h"
#include "listpack_backlen.h"
#include "rdb_loader.h"
#include "xstream_idmp.h"

/* What pending entries cost, in terms of the budget; and elements of a node that are looked at. */
#define PENDING_COST 128
#define ELEMENT_COST 16

static struct xstream_id id_load(const uint8_t *p)
{
    struct xstream_id id = XSTREAM_ID_ZERO;
    for (unsigned i = 0; i < 8; i++) {
        id.ms = id.ms << 8 | p[i];
        id.seq = id.seq << 8 | p[8 + i];
    }
    return id;
}

enum {
    READ_NODES,
    READ_NODE_ID,
    READ_NODE,
    READ_NODE_WALK,
    READ_NODE_WIDEN,
    READ_HEAD,
    READ_GROUP,
    READ_GROUP_HEAD,
    READ_GROUP_PENDING,
    READ_CONSUMERS,
    READ_CONSUMER,
    READ_CONSUMER_HEAD,
    READ_CONSUMER_PENDING,
    READ_GROUP_END,
    READ_RELEASED,
    READ_PRODUCERS,
    READ_PRODUCER,
    READ_PRODUCER_HEAD,
    READ_MESSAGE,
    READ_MESSAGE_ID,
    READ_END,
    READ_STEPS
};

/* So many lengths in a row. */
static enum rdb_result numbers_read(struct rdb_stream_decoder *sd, struct rdb_reader *r,
                                    unsigned count)
{
    CHECK(count <= count_of(sd->numbers));
    while (sd->number_count < count) {
        enum rdb_result result = rdb_read_length(r, &sd->numbers[sd->number_count]);
        if (result != RDB_DONE)
            return result;
        sd->number_count++;
    }
    sd->number_count = 0;
    return RDB_DONE;
}

/* So many bytes, once, until they are used up (has_raw false). */
static enum rdb_result raw_read(struct rdb_stream_decoder *sd, struct rdb_reader *r, size_t len)
{
    CHECK(len <= sizeof(sd->raw));
    if (sd->has_raw)
        return RDB_DONE;
    enum rdb_result result = rdb_read_raw(r, sd->raw, len);
    sd->has_raw = result == RDB_DONE;
    return result;
}

static enum rdb_result read_nodes(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    enum rdb_result result = numbers_read(sd, r, 1);
    if (result != RDB_DONE)
        return result;
    d->object = xstream_new();
    if (!d->object)
        return RDB_NO_MEMORY;
    sd->left = sd->numbers[0];
    sd->due = sd->left > 0 ? READ_NODE_ID : READ_HEAD;
    return RDB_DONE;
}

static enum rdb_result read_node_id(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    const struct xstream *s = d->object;
    struct slice text;
    enum rdb_result result = rdb_read_string(r, &d->first, &text);
    if (result != RDB_DONE)
        return result;
    if (text.len != RDB_STREAM_ID_BYTES)
        return RDB_INVALID;
    struct xstream_id id = id_load(text.data);
    if (s->nodes.count > 0 && (xstream_id_compare(id, sd->node_id) <= 0 ||
                               (s->length > 0 && xstream_id_compare(id, sd->last_live) <= 0)))
        return RDB_INVALID;
    sd->node_id = id;
    sd->due = READ_NODE;
    return RDB_DONE;
}

static enum rdb_result read_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    size_t len;
    enum rdb_result result = rdb_read_block(r, &d->first, &d->blob, &len);
    if (result != RDB_DONE)
        return result;
    if (len > LISTPACK_BYTES_MAX ||
        !rdb_walk_init(&d->walk, RDB_WALK_LISTPACK, slice_from(d->blob, len)))
        return RDB_INVALID;
    xstream_check_init(&d->stream.check, d->stream.node_id);
    d->stream.due = READ_NODE_WALK;
    return RDB_DONE;
}

/* The node has been looked at and becomes the stream's. */
static enum rdb_result node_adopt(struct rdb_decoder *d)
{
    struct rdb_stream_decoder *sd = &d->stream;
    bool first = ((const struct xstream *)d->object)->length == 0;
    if (!xstream_check_end(&sd->check))
        return RDB_INVALID;
    if (!xstream_adopt_node(d->object, sd->node_id, d->blob, sd->check.live))
        return RDB_NO_MEMORY;
    d->blob = NULL;
    if (sd->check.live > 0)
        sd->last_live = sd->check.last;
    if (first && sd->check.live > 0)
        sd->first_live = sd->check.first;
    sd->due = --sd->left > 0 ? READ_NODE_ID : READ_HEAD;
    return RDB_DONE;
}

/* Converts the d->left elements that have short back-lengths, from the end of the node. */
static enum rdb_result read_node_widen(struct rdb_decoder *d, struct rdb_reader *r)
{
    size_t end = d->walk.at;
    d->walk.at = listpack_widen_step(d->blob, end, &d->left);
    r->budget -= ELEMENT_COST + (int64_t)(end - d->walk.at);
    return d->left > 0 ? RDB_DONE : node_adopt(d);
}

static enum rdb_result node_widen_begin(struct rdb_decoder *d)
{
    if (!listpack_fits(d->blob, d->left))
        return RDB_INVALID;
    d->stream.due = READ_NODE_WIDEN;
    return listpack_widen_begin(&d->blob, d->left) ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result read_node_walk(struct rdb_decoder *d, struct rdb_reader *r)
{
    while (r->budget > 0) {
        const uint8_t *element;
        switch (rdb_walk_listpack(&d->walk, &element)) {
        case RDB_WALK_END:
            return d->left > 0 ? node_widen_begin(d) : node_adopt(d);
        case RDB_WALK_INVALID:
            return RDB_INVALID;
        default:
            break;
        }
        if (!xstream_check_element(&d->stream.check, element))
            return RDB_INVALID;
        d->left += listpack_short_entry_check(element, d->walk.last_size) > 0;
        r->budget -= ELEMENT_COST;
    }
    return RDB_PAUSE;
}

static struct xstream_id number_id(const uint64_t *numbers)
{
    return (struct xstream_id){numbers[0], numbers[1]};
}

/* Redis and earlier releases save counters outside the ranges of xstream.h. */
static uint64_t clamped(uint64_t count, uint64_t least, uint64_t most)
{
    return count < least ? least : count > most ? most : count;
}

static enum rdb_result read_head(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    struct xstream *s = d->object;
    unsigned count = sd->version == 1 ? 4 : 9;
    enum rdb_result result = numbers_read(sd, r, count);
    if (result != RDB_DONE)
        return result;
    s->last_id = number_id(sd->numbers + 1);
    if (sd->numbers[0] != s->length || xstream_id_compare(s->last_id, sd->last_live) < 0)
        return RDB_INVALID;
    if (sd->version == 1) {
        s->entries_added = s->length;
        s->first_id = sd->first_live;
    } else {
        s->first_id = number_id(sd->numbers + 3);
        s->max_deleted_id = number_id(sd->numbers + 5);
        s->entries_added = clamped(sd->numbers[7], s->length, INT64_MAX);
    }
    sd->groups = sd->numbers[count - 1];
    sd->due = READ_GROUP;
    return RDB_DONE;
}

static enum rdb_result read_group(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct slice name;
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->groups == 0) {
        sd->due = sd->version >= 4 ? READ_PRODUCERS : READ_STEPS;
        return RDB_DONE;
    }
    enum rdb_result result = rdb_read_string(r, &d->first, &name);
    if (result != RDB_DONE)
        return result;
    if (xstream_group_find(d->object, name))
        return RDB_INVALID;
    sd->group = xstream_group_new(d->object, name, XSTREAM_ID_ZERO, XSTREAM_READ_UNKNOWN);
    sd->groups--;
    sd->due = READ_GROUP_HEAD;
    return sd->group ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result read_group_head(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    const struct xstream *s = d->object;
    struct xstream_group *g = sd->group;
    unsigned count = sd->version == 1 ? 3 : 4;
    enum rdb_result result = numbers_read(sd, r, count);
    if (result != RDB_DONE)
        return result;
    g->last_id = number_id(sd->numbers);
    if (sd->version == 1)
        g->entries_read = xstream_count_up_to(s, g->last_id);
    else if (sd->numbers[2] != (uint64_t)XSTREAM_READ_UNKNOWN)
        g->entries_read = (int64_t)clamped(sd->numbers[2], 0, s->entries_added);
    sd->left = sd->numbers[count - 1];
    sd->due = READ_GROUP_PENDING;
    return RDB_DONE;
}

static enum rdb_result read_group_pending(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->left == 0) {
        sd->due = READ_CONSUMERS;
        return RDB_DONE;
    }
    enum rdb_result result = raw_read(sd, r, RDB_STREAM_ID_BYTES + 8);
    if (result == RDB_DONE)
        result = numbers_read(sd, r, 1);
    if (result != RDB_DONE)
        return result;
    struct xstream_id id = id_load(sd->raw);
    if (xstream_nack_find(sd->group, id))
        return RDB_INVALID;
    struct xstream_nack *nack = xstream_nack_new(d->object, sd->group, id, NULL);
    if (!nack)
        return RDB_NO_MEMORY;
    nack->delivered_ms = (int64_t)rdb_load_le(sd->raw + RDB_STREAM_ID_BYTES, 8);
    nack->deliveries = clamped(sd->numbers[0], 0, INT64_MAX);
    r->budget -= PENDING_COST;
    sd->has_raw = false;
    sd->left--;
    return RDB_DONE;
}

static enum rdb_result read_consumers(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = numbers_read(&d->stream, r, 1);
    d->stream.consumers = d->stream.numbers[0];
    if (result == RDB_DONE)
        d->stream.due = READ_CONSUMER;
    return result;
}

static enum rdb_result read_consumer(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct slice name;
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->consumers == 0) {
        sd->due = READ_GROUP_END;
        return RDB_DONE;
    }
    enum rdb_result result = rdb_read_string(r, &d->first, &name);
    if (result != RDB_DONE)
        return result;
    if (xstream_consumer_find(sd->group, name))
        return RDB_INVALID;
    sd->consumer = xstream_consumer_new(d->object, sd->group, name, 0);
    sd->consumers--;
    sd->due = READ_CONSUMER_HEAD;
    r->budget -= PENDING_COST;
    return sd->consumer ? RDB_DONE : RDB_NO_MEMORY;
}

/* Before version 3 there is no active time. As in Redis, it is then the seen time. */
static enum rdb_result read_consumer_head(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    enum rdb_result result = raw_read(sd, r, sd->version >= 3 ? 16 : 8);
    if (result == RDB_DONE)
        result = numbers_read(sd, r, 1);
    if (result != RDB_DONE)
        return result;
    sd->has_raw = false;
    sd->consumer->seen_ms = (int64_t)rdb_load_le(sd->raw, 8);
    sd->consumer->active_ms = (int64_t)rdb_load_le(sd->raw + (sd->version >= 3 ? 8 : 0), 8);
    sd->left = sd->numbers[0];
    sd->due = READ_CONSUMER_PENDING;
    return RDB_DONE;
}

static enum rdb_result read_consumer_pending(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->left == 0) {
        sd->due = READ_CONSUMER;
        return RDB_DONE;
    }
    enum rdb_result result = raw_read(sd, r, RDB_STREAM_ID_BYTES);
    if (result != RDB_DONE)
        return result;
    sd->has_raw = false;
    struct xstream_id id = id_load(sd->raw);
    struct xstream_nack *nack = xstream_nack_find(sd->group, id);
    if (!nack || nack->consumer)
        return RDB_INVALID;
    if (!xstream_nack_assign(d->object, sd->group, nack, id, sd->consumer))
        return RDB_NO_MEMORY;
    r->budget -= PENDING_COST;
    sd->left--;
    return RDB_DONE;
}

/* The pending entries that no consumer has taken must be listed as released. */
static enum rdb_result read_group_end(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->version >= 5) {
        enum rdb_result result = numbers_read(sd, r, 1);
        if (result != RDB_DONE)
            return result;
    }
    sd->left = sd->version >= 5 ? sd->numbers[0] : 0;
    sd->due = READ_RELEASED;
    return sd->left == sd->group->released ? RDB_DONE : RDB_INVALID;
}

static enum rdb_result read_released(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->left == 0) {
        sd->due = READ_GROUP;
        return RDB_DONE;
    }
    enum rdb_result result = raw_read(sd, r, RDB_STREAM_ID_BYTES);
    if (result != RDB_DONE)
        return result;
    sd->has_raw = false;
    sd->left--;
    r->budget -= PENDING_COST;
    const struct xstream_nack *nack = xstream_nack_find(sd->group, id_load(sd->raw));
    return nack && !nack->consumer ? RDB_DONE : RDB_INVALID;
}

/* ---- idempotency state ---- */

static struct xstream_idmp *idmp_of(const struct rdb_decoder *d)
{
    return ((struct xstream *)d->object)->idmp;
}

static enum rdb_result read_producers(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    struct xstream *s = d->object;
    enum rdb_result result = numbers_read(sd, r, 3);
    if (result != RDB_DONE)
        return result;
    uint64_t duration_s = sd->numbers[0], maxsize = sd->numbers[1];
    if (duration_s < 1 || duration_s > IDMP_DURATION_MAX_S || maxsize < 1 ||
        maxsize > IDMP_MAXSIZE_MAX)
        return RDB_INVALID;
    s->idmp = idmp_new((uint32_t)duration_s, (uint32_t)maxsize);
    sd->groups = sd->numbers[2];
    sd->pid.len = 0;
    sd->due = READ_PRODUCER;
    return s->idmp ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result read_producer(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->groups == 0) {
        sd->due = READ_END;
        return RDB_DONE;
    }
    enum rdb_result result = rdb_read_string(r, &d->first, &sd->pid);
    if (result != RDB_DONE)
        return result;
    r->budget -= ELEMENT_COST;
    sd->groups--;
    sd->due = READ_PRODUCER_HEAD;
    return rdb_string_keep(&d->first, &sd->pid) ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result read_producer_head(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = numbers_read(&d->stream, r, 1);
    d->stream.left = d->stream.numbers[0];
    if (result == RDB_DONE)
        d->stream.due = READ_MESSAGE;
    return result;
}

static enum rdb_result read_message(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    if (sd->left == 0) {
        sd->due = READ_PRODUCER;
        return RDB_DONE;
    }
    enum rdb_result result = rdb_read_string(r, &d->second, &sd->iid);
    if (result != RDB_DONE)
        return result;
    sd->left--;
    sd->due = READ_MESSAGE_ID;
    return rdb_string_keep(&d->second, &sd->iid) ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result read_message_id(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_stream_decoder *sd = &d->stream;
    enum rdb_result result = numbers_read(sd, r, 2);
    if (result != RDB_DONE)
        return result;
    struct idmp_record *record = idmp_insert(idmp_of(d), sd->pid, sd->iid, number_id(sd->numbers));
    if (!record)
        return RDB_NO_MEMORY;
    idmp_evict(idmp_of(d), record->producer);
    r->budget -= 2 * PENDING_COST;
    sd->due = READ_MESSAGE;
    return RDB_DONE;
}

static enum rdb_result read_end(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct xstream *s = d->object;
    enum rdb_result result = numbers_read(&d->stream, r, 2);
    if (result != RDB_DONE)
        return result;
    s->idmp->added = d->stream.numbers[0];
    s->idmp->duplicates = d->stream.numbers[1];
    /* Redis writes this section for every stream. A producer, even one without records, shows that
     * the limits are the stream's own. */
    if (idmp_is_initial(s->idmp) && d->stream.pid.len == 0) {
        idmp_free(s->idmp);
        s->idmp = NULL;
    }
    d->stream.due = READ_STEPS;
    return RDB_DONE;
}

static enum rdb_result (*const steps[READ_STEPS])(struct rdb_decoder *d, struct rdb_reader *r) = {
    [READ_NODES] = read_nodes,
    [READ_NODE_ID] = read_node_id,
    [READ_NODE] = read_node,
    [READ_NODE_WALK] = read_node_walk,
    [READ_NODE_WIDEN] = read_node_widen,
    [READ_HEAD] = read_head,
    [READ_GROUP] = read_group,
    [READ_GROUP_HEAD] = read_group_head,
    [READ_GROUP_PENDING] = read_group_pending,
    [READ_CONSUMERS] = read_consumers,
    [READ_CONSUMER] = read_consumer,
    [READ_CONSUMER_HEAD] = read_consumer_head,
    [READ_CONSUMER_PENDING] = read_consumer_pending,
    [READ_GROUP_END] = read_group_end,
    [READ_RELEASED] = read_released,
    [READ_PRODUCERS] = read_producers,
    [READ_PRODUCER] = read_producer,
    [READ_PRODUCER_HEAD] = read_producer_head,
    [READ_MESSAGE] = read_message,
    [READ_MESSAGE_ID] = read_message_id,
    [READ_END] = read_end,
};

static enum rdb_result stream_read(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    d->stream.version = 1 + (unsigned)(d->row - rdb_stream_loader.rows);
    while (result == RDB_DONE && d->stream.due < READ_STEPS) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        result = steps[d->stream.due](d, r);
    }
    return result;
}

/* In the order of their versions. */
static const struct rdb_row rows[] = {
    {RDB_STREAM_LISTPACKS, "a stream of Redis 5", NULL, stream_read, 0},
    {RDB_STREAM_LISTPACKS_2, "a stream", NULL, stream_read, 0},
    {RDB_STREAM_LISTPACKS_3, "a stream of Redis 7.2", NULL, stream_read, 0},
    {RDB_STREAM_LISTPACKS_4, "a stream of Redis 8.6", NULL, stream_read, 0},
    {RDB_STREAM_LISTPACKS_5, "a stream with entries released by XNACK", NULL, stream_read, 0},
    {0},
};

const struct rdb_loader rdb_stream_loader = {.rows = rows};
