/* A checksum of an RDB value that ignores the order of the elements of a hash, set or sorted set.
 * Tests only. */
#pragma once
#include "check.h"
#include "rdb_crc.h"
#include "rdb_value.h"

static inline uint64_t element_checksum(struct slice name, struct slice value, double number)
{
    uint64_t crc = rdb_crc(name.len, name.data, name.len);
    crc = rdb_crc(rdb_crc(crc, value.data, value.len), (const uint8_t *)&number, sizeof(number));
    return crc * (crc >> 32 | 1); /* a CRC alone is linear */
}

static inline uint64_t elements_checksum(const struct rdb_value *v)
{
    const struct slice none = slice_str("");
    uint64_t sum = 0;
    if (v->type == OBJ_HASH) {
        struct hash_iter it;
        struct hash_item item;
        for (hash_iter_init(&it, v->object); hash_iter_next(&it, &item);)
            sum +=
                element_checksum(item.field, item.value, (double)hash_time(v->object, item.field));
    } else if (v->type == OBJ_SET) {
        struct set_iter it;
        struct slice member;
        for (set_iter_init(&it, v->object); set_iter_next(&it, &member);)
            sum += element_checksum(member, none, 0);
    } else {
        struct zset_iter it;
        struct zset_item item;
        for (zset_iter_init(&it, v->object, 0, false); zset_iter_next(&it, &item);)
            sum += element_checksum(item.member, none, item.score);
    }
    return sum;
}

/* Reads one value, which must be valid. type is what rdb_type_of() returns. */
static inline uint64_t rdb_value_checksum(struct rdb_reader *r, unsigned type)
{
    static const struct type_limits limits = {.list_listpack_size = -2};
    const uint8_t *begin = r->in.data;
    struct rdb_decoder d;
    struct rdb_value v = {0};
    enum rdb_result result;
    rdb_decoder_init(&d, type, &limits);
    do {
        r->budget = 1 << 20;
        result = rdb_decoder_step(&d, r);
    } while (result == RDB_PAUSE);
    CHECK(result == RDB_DONE);
    rdb_decoder_take(&d, &v);
    size_t len = (size_t)(r->in.data - begin);
    bool is_unordered = v.type == OBJ_HASH || v.type == OBJ_SET || v.type == OBJ_ZSET;
    uint64_t sum = is_unordered ? elements_checksum(&v) + len : rdb_crc(0, begin, len);
    if (v.object)
        object_free(v.type, v.object);
    if (v.big)
        bigstr_put(v.big);
    rdb_decoder_fini(&d);
    return sum + type;
}
