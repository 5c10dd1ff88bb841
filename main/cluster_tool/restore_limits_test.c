/* Compares the memory that a restore predicts with what the same keys take in a keyspace. */
#include "ks_test.h"
#include "restore_limits.h"

enum { KEYS = 60000, VALUE_BYTES_MAX = 300, UPKEEP_STEPS_MAX = 10000 };

static void upkeep_run(struct ks *ks)
{
    for (unsigned step = 0; ks_evict(ks); step++)
        assert_true(step < UPKEEP_STEPS_MAX);
    test_drain(ks);
}

static void bounds_check(struct ks_fixture *f, const char *policy, uint64_t policy_key_bytes)
{
    struct restore_need need = {0};
    test_config("maxmemory-policy", policy);
    upkeep_run(f->ks);
    uint64_t before = ks_used_bytes(f->k);
    for (unsigned i = 0; i < KEYS; i++) {
        char text[VALUE_BYTES_MAX] = "";
        struct key key = test_key("{tag}%u", i);
        bool has_ttl = i % 7 == 0;
        memset(text, 'x', i % VALUE_BYTES_MAX);
        test_set(f->ks, key, text, has_ttl ? f->ks->now_ms + 3600000 : EXPIRY_NONE);
        restore_need_add(&need, key.name, &(struct rdb_value){.text = slice_str(text)}, has_ttl,
                         NULL);
    }
    upkeep_run(f->ks);
    assert_in_range(ks_used_bytes(f->k) - before, need.last_bytes,
                    need.bytes + KEYS * (RESTORE_INDEX_SPARE_KEY_BYTES + policy_key_bytes));
}

static void the_bounds_enclose_the_used_memory(void **state)
{
    bounds_check(*state, "noeviction", 0);
}

static void the_bounds_include_the_queues_of_s3fifo(void **state)
{
    test_config("maxmemory", "1gb");
    bounds_check(*state, "allkeys-s3fifo", RESTORE_S3FIFO_KEY_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_bounds_enclose_the_used_memory, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(the_bounds_include_the_queues_of_s3fifo, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
