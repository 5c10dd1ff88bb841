/* Untrusted bytes as an RDB file, as full syncs bring them: they are taken or refused, and how they
 * were cut makes no difference. Nothing is stored; values have a fuzzer of their own
 * (types/testing/rdb_value_fuzz.c).
 *
 * Input: the file. */
#include <stdlib.h>
#include "check.h"
#include "rdb_load.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct rdb_load_options options = {.limits = {.hash_listpack_entries = 16,
                                                           .hash_listpack_value_bytes = 32,
                                                           .set_intset_entries = 16,
                                                           .list_listpack_size = 8,
                                                           .zset_listpack_entries = 16,
                                                           .zset_listpack_value_bytes = 32}};

static enum rdb_load_result load(struct slice file, size_t step, bool splits,
                                 struct rdb_load_info *info)
{
    static struct rdb_spans spans;
    struct rdb_load l, other;
    enum rdb_load_result result = RDB_LOAD_MORE;
    size_t begin = 0, end = 0;
    rdb_load_init(&l, &options);
    rdb_load_init(&other, &options);
    l.spans = splits ? &spans : NULL;
    while (result == RDB_LOAD_MORE) {
        end = file.len - end > step ? end + step : file.len;
        struct slice in = slice_from(file.data + begin, end - begin);
        result = rdb_load_step(&l, &in, end == file.len);
        CHECK(result != RDB_LOAD_MORE || in.len < (splits ? RDB_SPAN_RECORD_MAX : RDB_ATOM_MAX));
        if (!rdb_load_spans(&other, &spans))
            result = RDB_LOAD_FAILED;
        spans.count = 0;
        begin = end - in.len;
    }
    CHECK(result == RDB_LOAD_DONE || l.error[0] != '\0' || other.error[0] != '\0');
    *info = l.info;
    info->keys += other.info.keys;
    info->empty += other.info.empty;
    rdb_load_fini(&other);
    info->functions = NULL;
    rdb_load_fini(&l);
    return result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rdb_load_info whole, cut;
    struct slice file = slice_from(data, size);
    enum rdb_load_result result = load(file, size + 1, false, &whole);
    CHECK(load(file, size % 251 + 1, true, &cut) == result);
    CHECK(result != RDB_LOAD_DONE || (whole.keys == cut.keys && whole.empty == cut.empty));
    CHECK(load(file, size % 61 + 1, false, &cut) == result);
    CHECK(whole.keys == cut.keys && whole.empty == cut.empty);
    return 0;
}
