/* A keyspace of one's own that is filled from bytes, for tests and the fuzzer. Tests only. */
#pragma once
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "digest.h"
#include "object.h"
#include "rdb_load.h"

#define TEST_NOW_MS 1700000000000

static const struct type_limits test_limits = {
    .hash_listpack_entries = 128,
    .hash_listpack_value_bytes = 64,
    .set_intset_entries = 128,
    .list_listpack_size = -2,
    .zset_listpack_entries = 128,
    .zset_listpack_value_bytes = 64,
};

/* Makes test_load_bytes() pass the spans to a second loader, as the threads of a load do. */
static bool test_load_splits;

struct test_load {
    struct keyspace *keyspace;
    struct ks *ks;
    struct rdb_load load;
    size_t used; /* bytes up to the file's end */
    uint64_t spanned_keys;
};

static inline void test_load_begin(struct test_load *t, bool replica)
{
    *t = (struct test_load){.keyspace = keyspace_new(object_ops, 16)};
    t->ks = ks_new(t->keyspace, 0, 1);
    t->ks->now_ms = TEST_NOW_MS;
    struct rdb_load_options options = {
        .ks = t->ks, .limits = test_limits, .keep_expired = replica, .followed = replica};
    rdb_load_init(&t->load, &options);
}

static inline bool test_load_spans(struct test_load *t, const struct rdb_spans *spans)
{
    struct rdb_load other;
    rdb_load_init(&other, &t->load.options);
    bool good = rdb_load_spans(&other, spans);
    t->load.info.keys += other.info.keys;
    t->load.info.expired += other.info.expired;
    t->load.info.empty += other.info.empty;
    t->spanned_keys += other.info.keys;
    if (!good)
        memcpy(t->load.error, other.error, sizeof(other.error));
    rdb_load_fini(&other);
    return good;
}

/* Pieces of step bytes, each in memory of its own, so that sanitizers see what is read beyond. */
static inline enum rdb_load_result test_load_bytes(struct test_load *t, struct slice bytes,
                                                   size_t step)
{
    static struct rdb_spans spans;
    size_t begin = 0, end = 0;
    enum rdb_load_result result = RDB_LOAD_MORE;
    while (result == RDB_LOAD_MORE) {
        end = bytes.len - end > step ? end + step : bytes.len;
        uint8_t *window = malloc(end - begin + 1);
        CHECK(window);
        memcpy(window, bytes.data + begin, end - begin);
        struct slice in = slice_from(window, end - begin);
        spans.count = 0;
        t->load.spans = test_load_splits ? &spans : NULL;
        result = rdb_load_step(&t->load, &in, end == bytes.len);
        size_t left_max = test_load_splits ? RDB_SPAN_RECORD_MAX : RDB_ATOM_MAX;
        CHECK(result != RDB_LOAD_MORE || (in.len < left_max && end < bytes.len));
        if (spans.count > 0 && !test_load_spans(t, &spans))
            result = RDB_LOAD_FAILED;
        begin = end - in.len;
        free(window);
    }
    t->used = begin;
    return result;
}

static inline void test_load_end(struct test_load *t)
{
    rdb_load_fini(&t->load);
    ks_free(t->ks);
    keyspace_free(t->keyspace);
}
