/* Values to and from bytes, for the tests of RDB encodings. Tests only. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include "hash.h"
#include "list.h"
#include "rdb_value.h"
#include "set.h"
#include "zset.h"

#define LITERAL(text) slice_from(text, sizeof(text) - 1)
/* The same for static tables. */
#define CONSTANT(text)                            \
    {                                             \
        (const uint8_t *)(text), sizeof(text) - 1 \
    }

static const struct type_limits limits = {
    .hash_listpack_entries = 128,
    .hash_listpack_value_bytes = 64,
    .set_intset_entries = 128,
    .list_listpack_size = -2,
    .zset_listpack_entries = 128,
    .zset_listpack_value_bytes = 64,
};

/* ---- bytes of a value ---- */

struct bytes {
    uint8_t *data;
    size_t len;
};

static inline void bytes_take(struct bytes *b, struct outbuf *out)
{
    struct outbuf_cursor cursor;
    b->len = out->len;
    b->data = malloc(out->len + 1);
    outbuf_cursor_reset(out, &cursor);
    outbuf_copy(out, &cursor, b->data, out->len);
    outbuf_clear(out);
}

/* Type byte and value, in steps of so much budget. */
static inline struct bytes encode(const struct rdb_value *v, bool compress, int64_t budget)
{
    struct outbuf out;
    struct bytes b;
    struct rdb_encoder e;
    struct rdb_writer w = {.out = &out, .compress = compress};
    outbuf_init(&out);
    rdb_write_byte(&w, rdb_value_type(v));
    rdb_encoder_init(&e, v);
    while (!rdb_encoder_step(&e, &w, budget))
        continue;
    rdb_encoder_fini(&e);
    bytes_take(&b, &out);
    return b;
}

/* A type byte and strings, and lengths where s.data is NULL. */
static inline struct bytes compose(uint8_t type, const struct slice *parts, unsigned n)
{
    struct outbuf out;
    struct bytes b;
    struct rdb_writer w = {.out = &out, .compress = false};
    outbuf_init(&out);
    rdb_write_byte(&w, type);
    for (unsigned i = 0; i < n; i++) {
        if (parts[i].data && parts[i].len <= RDB_LZF_PIECE) {
            rdb_write_string(&w, parts[i]);
        } else {
            rdb_write_length(&w, parts[i].len);
            if (parts[i].data)
                outbuf_append(&out, parts[i].data, parts[i].len);
        }
    }
    bytes_take(&b, &out);
    return b;
}

#define COUNT(n) slice_from(NULL, n)
#define COMPOSE(type, ...)                             \
    compose(type, (const struct slice[]){__VA_ARGS__}, \
            sizeof((const struct slice[]){__VA_ARGS__}) / sizeof(struct slice))

/* ---- decoding ---- */

struct decoded {
    struct rdb_decoder decoder;
    struct rdb_value value;
};

/* Of bytes behind their type byte, whatever that is. Windows grow by step bytes; 0: all at once.
 * The decoder lives on for the text. */
static inline enum rdb_result decode_as(struct decoded *d, unsigned type, struct slice bytes,
                                        size_t step, int64_t budget)
{
    struct rdb_reader r = {.string_max = RDB_STRING_MAX};
    size_t begin = 1, end = step ? 1 : bytes.len;
    d->value = (struct rdb_value){0};
    rdb_decoder_init(&d->decoder, type, &limits);
    enum rdb_result result;
    for (;;) {
        r.in = slice_from(bytes.data + begin, end - begin);
        r.last = end == bytes.len;
        r.budget = budget;
        result = rdb_decoder_step(&d->decoder, &r);
        begin = end - r.in.len;
        if (result == RDB_MORE)
            end = end + step < bytes.len ? end + step : bytes.len;
        else if (result != RDB_PAUSE)
            break;
    }
    if (result == RDB_DONE) {
        rdb_decoder_take(&d->decoder, &d->value);
        if (begin != bytes.len)
            result = RDB_INVALID;
    }
    return result;
}

static inline enum rdb_result decode(struct decoded *d, struct slice bytes, size_t step,
                                     int64_t budget)
{
    if (bytes.len > 0)
        return decode_as(d, bytes.data[0], bytes, step, budget);
    d->value = (struct rdb_value){0};
    return RDB_INVALID;
}

static inline void decoded_free(struct decoded *d)
{
    if (d->value.object)
        object_free(d->value.type, d->value.object);
    if (d->value.big)
        bigstr_put(d->value.big);
    rdb_decoder_fini(&d->decoder);
}

static inline void validate(const struct rdb_value *v)
{
    if (v->type == OBJ_LIST)
        quicklist_validate(&((struct list *)v->object)->elements);
    else if (v->type == OBJ_SET)
        set_validate(v->object);
    else if (v->type == OBJ_HASH)
        hash_validate(v->object);
    else if (v->type == OBJ_ZSET)
        zset_validate(v->object);
    else if (v->type == OBJ_STREAM)
        xstream_validate(v->object);
}

/* In all ways of cutting; the last result stays in d. */
static inline void decode_all_ways(struct decoded *d, struct slice bytes)
{
    static const size_t steps[] = {1, 7, 100, 10000, 0};
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        if (i > 0)
            decoded_free(d);
        assert_int_equal(decode(d, bytes, steps[i], i % 2 ? 1 : 1000), RDB_DONE);
        validate(&d->value);
    }
}

static inline void assert_invalid(struct bytes b)
{
    struct decoded d;
    assert_int_equal(decode(&d, slice_from(b.data, b.len), 0, 1000), RDB_INVALID);
    decoded_free(&d);
    assert_int_equal(decode(&d, slice_from(b.data, b.len), 3, 1000), RDB_INVALID);
    decoded_free(&d);
    free(b.data);
}

/* Cut at every byte and with every bit flipped: an error or a sound value, whatever the windows. */
static inline void damage(struct bytes b)
{
    struct decoded d;
    for (size_t len = 0; len < b.len; len++) {
        uint8_t *cut = malloc(len + 1); /* of its own, for the sanitizer */
        memcpy(cut, b.data, len);
        if (len > 0) {
            assert_int_equal(decode(&d, slice_from(cut, len), 0, 1000), RDB_INVALID);
            decoded_free(&d);
        }
        free(cut);
    }
    uint8_t *copy = malloc(b.len);
    for (size_t bit = 8; bit < 8 * b.len; bit++) {
        memcpy(copy, b.data, b.len);
        copy[bit / 8] ^= (uint8_t)(1 << bit % 8);
        enum rdb_result result = decode(&d, slice_from(copy, b.len), bit % 3 ? 0 : 11, 200);
        assert_true(result == RDB_INVALID || result == RDB_DONE);
        if (result == RDB_DONE)
            validate(&d.value);
        decoded_free(&d);
    }
    free(copy);
    free(b.data);
}
