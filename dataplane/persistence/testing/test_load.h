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

struct test_load {
    struct keyspace *keyspace;
    struct ks *ks;
    struct rdb_load load;
    size_t used; /* bytes up to the file's end */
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

/* Pieces of step bytes, each in memory of its own, so that sanitizers see what is read beyond. */
static inline enum rdb_load_result test_load_bytes(struct test_load *t, struct slice bytes,
                                                   size_t step)
{
    size_t begin = 0, end = 0;
    enum rdb_load_result result = RDB_LOAD_MORE;
    while (result == RDB_LOAD_MORE) {
        end = bytes.len - end > step ? end + step : bytes.len;
        uint8_t *window = malloc(end - begin + 1);
        CHECK(window);
        memcpy(window, bytes.data + begin, end - begin);
        struct slice in = slice_from(window, end - begin);
        result = rdb_load_step(&t->load, &in, end == bytes.len);
        CHECK(result != RDB_LOAD_MORE || (in.len < RDB_ATOM_MAX && end < bytes.len));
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
