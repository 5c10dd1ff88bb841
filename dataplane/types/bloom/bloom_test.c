#include <math.h>
#include "bloom_chunks.h"
#include "testing/test_rdb.h"

/* What RedisBloom 8.8.0 has returned for these items: DUMP of a filter for two items at 1%, and the
 * bits of one with the 32-bit hash and the sizes of its first versions. */
static const char *const items[] = {"a", "", "12345678", "a longer item of 25 bytes"};
static const char dumped[] =
    "07813016e5a289bef80402040202020502020202047b14ae47e17a743f020804e9862fb2350e264002404002000508"
    "0a4402890050213002020204047b14ae47e17a643f0209044af7d49edef02840024040020005081514111151411111"
    "020200";
static const char *const early_bits[] = {"0910000391403110", "105404260151c008"};
/* The latter while it is empty, in version 1 of the encoding. */
static const char early_empty[] = "07813016e5a289bef801020002010202047b14ae47e17a843f0207"
                                  "0488168ac58c2b2340024040020605080000000000000000020000";

static struct bytes unhex(const char *text)
{
    struct bytes b = {malloc(strlen(text) / 2), strlen(text) / 2};
    for (size_t i = 0; i < b.len; i++)
        b.data[i] = (uint8_t)strtoul((char[]){text[2 * i], text[2 * i + 1], '\0'}, NULL, 16);
    return b;
}

static void assert_same_bytes(struct bytes a, struct bytes b)
{
    assert_int_equal(a.len, b.len);
    assert_memory_equal(a.data, b.data, a.len);
    free(a.data);
    free(b.data);
}

static struct bytes encoded(struct bloom *b, bool compress)
{
    return encode(&(struct rdb_value){.type = OBJ_BLOOM, .object = b}, compress, 100);
}

static struct bloom *filter(uint64_t capacity, double error, unsigned expansion)
{
    struct bloom *b = bloom_new();
    unsigned scaling = expansion ? 0 : BLOOM_NONSCALING;
    assert_true(bloom_configure(b, BLOOM_EXACT_SIZE | BLOOM_HASH_64 | scaling, expansion));
    assert_int_equal(bloom_start(b, capacity, error), BLOOM_DONE);
    return b;
}

static void items_add(struct bloom *b)
{
    for (size_t i = 0; i < count_of(items); i++)
        assert_int_equal(bloom_add(b, bloom_hash(b, slice_str(items[i]), NULL), NULL), BLOOM_DONE);
}

static struct bloom_hash numbered(const struct bloom *b, uint64_t number)
{
    char text[NUMBER_TEXT_SIZE];
    return bloom_hash(b, slice_from(text, format_u64(text, number)), NULL);
}

static void test_the_encoding_equals_redisblooms(void **state)
{
    struct bloom *b = filter(2, 0.01, 2);
    items_add(b);
    assert_same_bytes(encoded(b, true), unhex(dumped));
    object_free(OBJ_BLOOM, b);
}

static void test_an_early_filter_keeps_its_hash_and_sizes(void **state)
{
    struct decoded d;
    struct bytes empty = unhex(early_empty);
    decode_all_ways(&d, slice_from(empty.data, empty.len));
    struct bloom *b = d.value.object;
    items_add(b);
    assert_int_equal(b->parts[1].capacity, 5);
    for (unsigned i = 0; i < 2; i++) {
        struct bytes want = unhex(early_bits[i]);
        assert_memory_equal(page_tree_peek(&b->parts[i].bits, 0).data, want.data, want.len);
        free(want.data);
    }
    decoded_free(&d);
    free(empty.data);
}

static void test_round_trips(void **state)
{
    static const uint64_t capacities[] = {1, 2960, 2970, 100000};
    for (size_t i = 0; i < 2 * count_of(capacities); i++) {
        struct decoded d;
        struct bloom *b = filter(capacities[i / 2], 0.01, 2);
        items_add(b);
        /* RDB encodes these bits of the smallest filter as an integer. */
        assert_true(page_tree_write(&b->parts[0].bits, 0, LITERAL("12345678"), NULL));
        struct bytes bytes = encoded(b, i % 2);
        decode_all_ways(&d, slice_from(bytes.data, bytes.len));
        assert_same_bytes(encoded(d.value.object, i % 2), bytes);
        decoded_free(&d);
        object_free(OBJ_BLOOM, b);
    }
}

static void test_damaged_values(void **state)
{
    struct decoded d;
    struct bytes b = unhex(dumped);
    for (size_t len = 1; len < b.len; len++) {
        assert_int_equal(decode(&d, slice_from(b.data, len), 3, 1000), RDB_INVALID);
        decoded_free(&d);
    }
    for (size_t bit = 8; bit < 8 * b.len; bit++) {
        b.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        if (decode(&d, slice_from(b.data, b.len), bit % 3, 200) == RDB_DONE) {
            struct bloom *loaded = d.value.object;
            bloom_add(loaded, numbered(loaded, 1), NULL);
            assert_int_equal(loaded->parts[0].bits.len, 8);
        }
        decoded_free(&d);
        b.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    free(b.data);
}

static void test_other_modules_are_refused_by_name(void **state)
{
    static const char *const cases[][2] = {
        {"07813016e5a289bef805", "a module value (MBbloom--) of version 5"},
        {"07813016e5a289821404", "a module value (MBbloomCF) of version 4"},
        {"07816e5a2899f96dac01", "a valkey-bloom filter (bloomfltr) with its own hash function"}};
    for (size_t i = 0; i < count_of(cases); i++) {
        struct decoded d;
        struct bytes b = unhex(cases[i][0]);
        assert_int_equal(decode(&d, slice_from(b.data, b.len), 1, 1000), RDB_UNSUPPORTED);
        assert_string_equal(rdb_decoder_what(&d.decoder), cases[i][1]);
        decoded_free(&d);
        free(b.data);
    }
}

/* Each filter is filled to its capacity, which is the worst case. */
static void false_positives_check(double error, unsigned expansion, uint64_t capacity)
{
    const uint64_t added = 31000, probes = 30000;
    struct bloom *b = filter(capacity, error, expansion);
    uint64_t found = 0;
    for (uint64_t i = 0; i < added; i++)
        assert_true(bloom_add(b, numbered(b, i), NULL) <= BLOOM_PRESENT);
    for (uint64_t i = 0; i < added; i++)
        assert_true(bloom_contains(b, numbered(b, i)));
    for (uint64_t i = 0; i < probes; i++)
        found += bloom_contains(b, numbered(b, added + i));
    double expected = error * (double)probes;
    assert_in_range(found, (uint64_t)(expected / 2), (uint64_t)(expected + 4 * sqrt(expected)));
    object_free(OBJ_BLOOM, b);
}

static void test_false_positive_rates(void **state)
{
    static const double errors[] = {0.1, 0.01, 0.001};
    for (size_t i = 0; i < count_of(errors); i++) {
        false_positives_check(errors[i], 0, 31000);
        false_positives_check(errors[i], 2, 1000);
    }
}

static void test_growth_ends_with_the_smallest_error_rate(void **state)
{
    struct bloom *b = filter(1, 1e-320, 1);
    uint64_t i = 0;
    while (bloom_add(b, numbered(b, i), NULL) != BLOOM_INVALID)
        assert_true(++i < 20);
    assert_int_equal(b->count, b->items);
    assert_false(bloom_contains(b, numbered(b, i)));
    object_free(OBJ_BLOOM, b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_encoding_equals_redisblooms),
        cmocka_unit_test(test_an_early_filter_keeps_its_hash_and_sizes),
        cmocka_unit_test(test_round_trips),
        cmocka_unit_test(test_damaged_values),
        cmocka_unit_test(test_other_modules_are_refused_by_name),
        cmocka_unit_test(test_false_positive_rates),
        cmocka_unit_test(test_growth_ends_with_the_smallest_error_rate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
