#include "scrub_digest.h"
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "bigstr.h"
#include "hash.h"
#include "hll.h"
#include "list.h"
#include "set.h"
#include "xstream.h"
#include "xstream_idmp.h"
#include "zset.h"

#define BYTES_PER_COST 512
#define PIECE_BYTES 16384 /* longer strings are hashed incrementally */
#define HLL_COST 256
#define HLL_ENCODING_END 5 /* the header's magic and encoding */

/* A digest in progress. Each addition is seeded with the previous result, so the order and the
 * boundaries of the parts matter. */
struct chain {
    const struct scrub_hasher *hasher;
    uint64_t value;
    bool abandoned;
};

static struct chain chain_begin(const struct scrub_hasher *h)
{
    return (struct chain){h, h->seed, false};
}

/* Returns false if the digest has been abandoned. */
static bool spend(struct chain *c, size_t cost)
{
    c->abandoned = c->abandoned || !c->hasher->pace(c->hasher->arg, (uint32_t)cost);
    return !c->abandoned;
}

static void add_number(struct chain *c, uint64_t number)
{
    c->value = XXH3_64bits_withSeed(&number, sizeof(number), c->value);
}

static void stream_update(struct chain *c, XXH3_state_t *state, struct slice bytes)
{
    for (size_t at = 0, len; at < bytes.len && !c->abandoned; at += len) {
        len = bytes.len - at < PIECE_BYTES ? bytes.len - at : PIECE_BYTES;
        XXH3_64bits_update(state, bytes.data + at, len);
        spend(c, 1 + len / BYTES_PER_COST);
    }
}

/* Adds either big or bytes. The result equals that of one call to XXH3 with all the bytes. */
static void add_long(struct chain *c, const struct bigstr *big, struct slice bytes)
{
    XXH3_state_t state;
    XXH3_INITSTATE(&state);
    XXH3_64bits_reset_withSeed(&state, c->value);
    stream_update(c, &state, bytes);
    for (size_t at = 0; big && !c->abandoned && (bytes = bigstr_peek(big, at)).len > 0;
         at += bytes.len)
        stream_update(c, &state, bytes);
    c->value = XXH3_64bits_digest(&state);
}

static void add_bytes(struct chain *c, struct slice bytes)
{
    if (bytes.len > PIECE_BYTES) {
        add_long(c, NULL, bytes);
        return;
    }
    c->value = XXH3_64bits_withSeed(bytes.data, bytes.len, c->value);
    spend(c, 1 + bytes.len / BYTES_PER_COST);
}

/* Ends an element of an unordered collection: returns its digest and restarts the chain. */
static uint64_t element_end(struct chain *c)
{
    uint64_t value = c->value;
    c->value = c->hasher->seed;
    return value;
}

/* ---- strings ---- */

static bool may_be_hll(const struct entry *e)
{
    struct slice head = entry_big(e) ? bigstr_peek(entry_big(e), 0) : entry_string(e);
    return head.len > 0 && head.data[0] == 'H' && entry_string_len(e) >= HLL_HEADER_BYTES &&
           entry_string_len(e) <= HLL_SPARSE_BYTES_MAX &&
           memcmp(head.data, "HYLL", head.len < 4 ? head.len : 4) == 0;
}

/* hll-sparse-max-bytes may differ between nodes, so a HyperLogLog is hashed by its registers.
 * Returns false, with nothing added, if the string is not a valid one. */
static bool add_hll(struct chain *c, const struct entry *e)
{
    uint8_t copy[HLL_SPARSE_BYTES_MAX], registers[HLL_REGISTERS] = {0};
    const struct bigstr *big = entry_big(e);
    struct slice hll = big ? slice_from(copy, entry_string_len(e)) : entry_string(e), piece;
    for (size_t at = 0; big && (piece = bigstr_peek(big, at)).len > 0; at += piece.len)
        memcpy(copy + at, piece.data, piece.len);
    if (!hll_is_valid(hll, hll.len) || hll_is_truncated(hll) || !hll_merge(registers, hll))
        return false;
    add_bytes(c, slice_from(hll.data + HLL_ENCODING_END, HLL_HEADER_BYTES - HLL_ENCODING_END));
    add_bytes(c, slice_from(registers, sizeof(registers)));
    spend(c, HLL_COST);
    return true;
}

static void add_string(struct chain *c, const struct entry *e)
{
    if (may_be_hll(e) && add_hll(c, e))
        return;
    if (entry_big(e))
        add_long(c, entry_big(e), slice_from("", 0));
    else
        add_bytes(c, entry_string(e));
}

/* ---- aggregates ---- */

static void add_list(struct chain *c, const void *list)
{
    char text[NUMBER_TEXT_SIZE];
    struct list_view view;
    const struct quicklist *q = list_elements(list, &view);
    for (struct quicklist_pos at = quicklist_seek(q, 0); at.node && !c->abandoned;
         at = quicklist_next(at))
        add_bytes(c, quicklist_get(at, text));
}

static void add_set(struct chain *c, const struct set *s)
{
    struct set_iter it;
    struct slice member;
    uint64_t sum = 0;
    set_iter_init(&it, s);
    while (!c->abandoned && set_iter_next(&it, &member)) {
        add_bytes(c, member);
        sum += element_end(c);
    }
    add_number(c, sum);
}

static void add_hash(struct chain *c, const struct hash *h)
{
    struct hash_iter it;
    struct hash_item item;
    uint64_t sum = 0;
    hash_iter_init(&it, h);
    while (!c->abandoned && hash_iter_next(&it, &item)) {
        add_bytes(c, item.field);
        add_bytes(c, item.value);
        int64_t expiry_ms = hash_has_times(h) ? hash_time(h, item.field) : EXPIRY_NONE;
        if (expiry_ms != EXPIRY_NONE)
            add_number(c, (uint64_t)expiry_ms);
        sum += element_end(c);
    }
    add_number(c, sum);
}

static void add_zset(struct chain *c, const struct zset *z)
{
    struct zset_iter it;
    struct zset_item item;
    zset_iter_init(&it, z, 0, false);
    while (!c->abandoned && zset_iter_next(&it, &item)) {
        uint64_t bits = 0; /* also for -0, which a listpack stores as 0 */
        if (item.score != 0)
            memcpy(&bits, &item.score, sizeof(bits));
        add_bytes(c, item.member);
        add_number(c, bits);
    }
}

static void add_id(struct chain *c, struct xstream_id id)
{
    add_number(c, id.ms);
    add_number(c, id.seq);
}

static void add_group(struct chain *c, const struct xstream_group *g)
{
    add_bytes(c, slice_from(g->name, g->name_len));
    add_id(c, g->last_id);
    add_number(c, (uint64_t)g->entries_read);
    add_number(c, g->consumers.count);
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf && !c->abandoned;
         at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        add_bytes(c, slice_from(consumer->name, consumer->name_len));
    }
    add_number(c, g->pending.count);
    for (struct ordered_pos at = ordered_map_first(&g->pending); at.leaf && spend(c, 1);
         at = ordered_next(at)) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        add_id(c, xstream_key_id(ordered_row(at)->key));
        if (nack->consumer)
            add_bytes(c, slice_from(nack->consumer->name, nack->consumer->name_len));
        if (c->hasher->extended) {
            add_number(c, (uint64_t)nack->delivered_ms);
            add_number(c, nack->deliveries);
        }
    }
}

static bool record_outlives(const struct xstream_idmp *t, const struct idmp_record *r,
                            int64_t time_ms)
{
    return r->id.ms > INT64_MAX / 2 || (int64_t)r->id.ms + 1000 * (int64_t)t->duration_s > time_ms;
}

/* A snapshot drops an unused state with the default settings, so that equals none. */
static void add_idmp(struct chain *c, const struct xstream_idmp *t)
{
    add_number(c, t ? t->duration_s : IDMP_SETTING_DEFAULT);
    add_number(c, t ? t->maxsize : IDMP_SETTING_DEFAULT);
    if (!t)
        return;
    for (struct ordered_pos at = ordered_map_first(&t->producers); at.leaf && !c->abandoned;
         at = ordered_next(at)) {
        const struct idmp_producer *p = ordered_row(at)->value;
        for (const struct idmp_record *r = p->oldest; r && spend(c, 1); r = r->newer) {
            if (!record_outlives(t, r, c->hasher->horizon_ms))
                continue;
            add_bytes(c, slice_from(p->name, p->name_len));
            add_bytes(c, slice_from(r->iid, r->iid_len));
            add_id(c, r->id);
        }
    }
}

static void skipped_spend(void *arg, uint32_t elements)
{
    spend(arg, elements);
}

static void add_stream(struct chain *c, const struct xstream *s)
{
    const struct pace pace = {skipped_spend, c};
    struct xstream_iter it;
    struct xstream_entry e;
    add_number(c, s->length);
    add_number(c, s->entries_added);
    add_id(c, s->last_id);
    add_id(c, s->max_deleted_id);
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, false);
    it.pace = &pace;
    while (!c->abandoned && xstream_iter_next(&it, &e)) {
        struct xstream_fields fields;
        struct xstream_field f;
        add_id(c, e.id);
        xstream_fields_init(&fields, &e);
        while (!c->abandoned && xstream_fields_next(&fields, &f)) {
            add_bytes(c, f.name);
            add_bytes(c, f.value);
        }
    }
    for (struct ordered_pos at = ordered_map_first(&s->groups); at.leaf && !c->abandoned;
         at = ordered_next(at))
        add_group(c, ordered_row(at)->value);
    if (c->hasher->extended)
        add_idmp(c, s->idmp);
}

/* ---- keys ---- */

static void add_value(struct chain *c, const struct entry *e)
{
    enum obj_type type = entry_type(e);
    if (type == OBJ_STRING)
        add_string(c, e);
    else if (type == OBJ_LIST)
        add_list(c, entry_object(e));
    else if (type == OBJ_SET)
        add_set(c, entry_object(e));
    else if (type == OBJ_ZSET)
        add_zset(c, entry_object(e));
    else if (type == OBJ_STREAM)
        add_stream(c, entry_object(e));
    else
        add_hash(c, entry_object(e));
}

uint32_t scrub_entry_cost(const struct entry *e)
{
    enum obj_type type = entry_type(e);
    uint64_t cost = 1 + entry_key(e).len / BYTES_PER_COST;
    if (type == OBJ_STRING)
        cost += entry_string_len(e) / BYTES_PER_COST + (may_be_hll(e) ? HLL_COST : 0);
    else if (type == OBJ_STREAM) /* its entries, fields and pending entries are all small */
        cost += object_mem_bytes(type, entry_object(e)) / 16;
    else
        cost += object_count(type, entry_object(e)) +
                object_mem_bytes(type, entry_object(e)) / BYTES_PER_COST;
    return cost < UINT32_MAX ? (uint32_t)cost : UINT32_MAX;
}

struct scrub_key_state scrub_key_state(const struct scrub_hasher *h, const struct entry *e)
{
    if (!e)
        return (struct scrub_key_state){.exists = false};
    struct chain c = chain_begin(h);
    add_value(&c, e);
    return (struct scrub_key_state){true, (uint8_t)entry_type(e), entry_expiry_ms(e), c.value};
}

uint64_t scrub_key_digest(const struct scrub_hasher *h, const struct entry *e)
{
    struct chain c = chain_begin(h);
    add_value(&c, e);
    add_bytes(&c, entry_key(e));
    add_number(&c, entry_type(e));
    add_number(&c, (uint64_t)entry_expiry_ms(e));
    return c.value;
}

uint64_t scrub_bytes_digest(const struct scrub_hasher *h, struct slice bytes)
{
    struct chain c = chain_begin(h);
    add_bytes(&c, bytes);
    return c.value;
}
