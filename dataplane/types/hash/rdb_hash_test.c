/* Hashes with field TTLs, in the RDB formats of Redis and Valkey. */
#include "rdb_format.h"
#include "test_rdb.h"

#define FIRST_MS 2797971434292
#define FIRST "\x34\xeb\x17\x74\x8b\x02\x00\x00"

struct form {
    unsigned type;
    struct slice bytes; /* starts with a placeholder type byte */
};

/* Fields: a = 1, expires at FIRST_MS + 6; bb = xyz, expires at FIRST_MS; c = 3, no TTL. Redis 7.4.1
 * writes the first two formats, Valkey 9.1 the last. */
static const struct form forms[] = {
    {RDB_HASH_LISTPACK_TTL, CONSTANT("?" FIRST "\x30\x30\x00\x00\x00\x09\x00\x82"
                                     "bb\x03\x83xyz\x04\xf4" FIRST "\x09\x81"
                                     "a\x02\x01\x01\xf4\x3a\xeb\x17\x74\x8b\x02\x00\x00\x09\x81"
                                     "c\x02\x03\x01\x00\x01\xff")},
    {RDB_HASH_TTL, CONSTANT("?" FIRST "\x03\x01\x02"
                            "bb\x03xyz\x00\x01"
                            "c\xc0\x03\x07\x01"
                            "a\xc0\x01")},
    {RDB_HASH_LISTPACK_TTL_EARLY,
     CONSTANT("?\x30\x30\x00\x00\x00\x09\x00\x82"
              "bb\x03\x83xyz\x04\xf4" FIRST "\x09\x81"
              "a\x02\x01\x01\xf4\x3a\xeb\x17\x74\x8b\x02\x00\x00\x09\x81"
              "c\x02\x03\x01\x00\x01\xff")},
    {RDB_HASH_TTL_EARLY, CONSTANT("?\x03\x81\x00\x00\x02\x8b\x74\x17\xeb\x34\x02"
                                  "bb\x03xyz\x00\x01"
                                  "c\xc0\x03\x81\x00\x00\x02\x8b\x74\x17\xeb\x3a\x01"
                                  "a\xc0\x01")},
    {RDB_VALKEY_HASH_TTL, CONSTANT("?\x03\x01"
                                   "a\xc0\x01\x3a\xeb\x17\x74\x8b\x02\x00\x00\x02"
                                   "bb\x03xyz" FIRST "\x01"
                                   "c\xc0\x03\xff\xff\xff\xff\xff\xff\xff\xff")},
};

static void test_forms_of_others(void **state)
{
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++)
        for (size_t step = 0; step < 12; step++) {
            struct decoded d;
            struct slice value;
            char text[NUMBER_TEXT_SIZE];
            assert_int_equal(decode_as(&d, forms[i].type, forms[i].bytes, step, 200), RDB_DONE);
            const struct hash *h = d.value.object;
            validate(&d.value);
            assert_int_equal(hash_count(h), 3);
            assert_int_equal(hash_time(h, slice_str("a")), FIRST_MS + 6);
            assert_int_equal(hash_time(h, slice_str("bb")), FIRST_MS);
            assert_int_equal(hash_time(h, slice_str("c")), EXPIRY_NONE);
            assert_true(hash_get(h, slice_str("bb"), &value, text));
            assert_true(slice_equal(value, slice_str("xyz")));
            decoded_free(&d);
        }
}

static void refuses(unsigned type, struct slice bytes, bool empty)
{
    for (size_t step = 0; step < 3; step++) {
        struct decoded d;
        assert_int_equal(decode_as(&d, type, bytes, step, 200), RDB_INVALID);
        assert_int_equal(d.decoder.empty, empty);
        decoded_free(&d);
    }
}

static void test_corrupt_input_is_rejected(void **state)
{
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++)
        for (size_t len = 1; len < forms[i].bytes.len; len++)
            refuses(forms[i].type, slice_from(forms[i].bytes.data, len), false);
    refuses(RDB_HASH_TTL, LITERAL("?" FIRST "\x00"), true);
    /* A duplicate field. */
    refuses(RDB_HASH_TTL,
            LITERAL("?" FIRST "\x02\x01\x01"
                    "a\x01x\x00\x01"
                    "a\x01x"),
            false);
    /* The base time is invalid, or base plus offset overflows. */
    refuses(RDB_HASH_TTL,
            LITERAL("?\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00\x01"
                    "a\x01x"),
            false);
    refuses(RDB_HASH_TTL,
            LITERAL("?\xff\xff\xff\xff\xff\xff\xff\x7f\x01\x02\x01"
                    "a\x01x"),
            false);
    refuses(RDB_VALKEY_HASH_TTL,
            LITERAL("?\x01\x01"
                    "a\x01x\xfe\xff\xff\xff\xff\xff\xff\xff"),
            false);
    /* A listpack with a non-numeric expiry time, and one that lacks the last expiry time. */
    refuses(RDB_HASH_LISTPACK_TTL,
            LITERAL("?" FIRST "\x10\x10\x00\x00\x00\x03\x00\x81"
                    "a\x02\x81x\x02\x81y\x02\xff"),
            false);
    refuses(RDB_HASH_LISTPACK_TTL,
            LITERAL("?" FIRST "\x0d\x0d\x00\x00\x00\x02\x00\x81"
                    "a\x02\x81x\x02\xff"),
            false);
}

/* Valkey allows later expiry times than this node does. */
static void test_times_are_clamped(void **state)
{
    struct decoded d;
    assert_int_equal(decode_as(&d, RDB_VALKEY_HASH_TTL,
                               LITERAL("?\x01\x01"
                                       "a\x01x\xff\xff\xff\xff\xff\xff\xff\x7f"),
                               0, 200),
                     RDB_DONE);
    assert_int_equal(hash_time(d.value.object, slice_str("a")), HASH_TIME_MAX);
    decoded_free(&d);
}

static void test_only_hashes_with_times_need_a_newer_version(void **state)
{
    struct hash *h = hash_new();
    struct rdb_value v = {.type = OBJ_HASH, .object = h};
    hash_set(h, slice_str("a"), slice_str("1"), &limits);
    assert_int_equal(rdb_value_version(&v), RDB_VERSION_WRITTEN);
    assert_true(hash_expire(h, slice_str("a"), FIRST_MS) == HASH_UPDATED);
    assert_int_equal(rdb_value_version(&v), RDB_VERSION_TTL);
    struct bytes b = encode(&v, false, 100);
    assert_int_equal(b.len, 15);
    assert_memory_equal(b.data,
                        "\x18" FIRST "\x01\x01\x01"
                        "a\xc0\x01",
                        14);
    free(b.data);
    hash_free(h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_forms_of_others),
        cmocka_unit_test(test_corrupt_input_is_rejected),
        cmocka_unit_test(test_times_are_clamped),
        cmocka_unit_test(test_only_hashes_with_times_need_a_newer_version),
    };
    return cmocka_run_group_tests_name("rdb_hash", tests, NULL, NULL);
}
