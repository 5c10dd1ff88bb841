#include <math.h>
#include <stdio.h>
#include "check.h"
#include "keyhash.h"
#include "listpack.h"
#include "rdb_format.h"
#include "rdb_old_forms.h"
#include "test_rdb.h"
#include "test_size.h"
#include "test_values.h"

static struct zset *zset_of(const struct slice *pairs, size_t n, bool table)
{
    struct zset *z = zset_new();
    assert_true(!table || zset_convert(z));
    for (size_t i = 0; i < n; i += 2) {
        struct zset_change change = {0};
        assert_true(parse_double(pairs[i + 1], &change.score));
        assert_int_equal(zset_add(z, pairs[i], &change, &limits), ZSET_ADDED);
    }
    return z;
}

static void assert_same(const struct zset *a, const struct zset *b)
{
    struct zset_iter x, y;
    struct zset_item of_a, of_b;
    assert_int_equal(zset_count(a), zset_count(b));
    zset_iter_init(&x, a, 0, false);
    zset_iter_init(&y, b, 0, false);
    while (zset_iter_next(&x, &of_a)) {
        assert_true(zset_iter_next(&y, &of_b));
        assert_true(slice_equal(of_a.member, of_b.member));
        assert_true(of_a.score == of_b.score);
    }
}

/* Members with scores, the lowest first. */
static const struct slice pairs[] = {
    CONSTANT("low"),    CONSTANT("-inf"),  CONSTANT("d"), CONSTANT("-3"),
    CONSTANT("e"),      CONSTANT("0.1"),   CONSTANT("7"), CONSTANT("1"),
    CONSTANT("b"),      CONSTANT("2.5"),   CONSTANT(""),  CONSTANT("70000"),
    CONSTANT("longer"), CONSTANT("1e300"), CONSTANT("c"), CONSTANT("inf"),
};

/* What Redis 7.0.15 writes. */
static void bytes_are_those_of_redis(void **state)
{
    static const struct slice some[] = {CONSTANT("a"),   CONSTANT("1"),  CONSTANT("b"),
                                        CONSTANT("2.5"), CONSTANT("c"),  CONSTANT("inf"),
                                        CONSTANT("d"),   CONSTANT("-3"), CONSTANT("e"),
                                        CONSTANT("0.1"), CONSTANT("f"),  CONSTANT("70000")};
    static const uint8_t compact[] = {
        0x11, 0xc3, 0x39, 0x40, 0x42, 0x13, 0x42, 0x00, 0x00, 0x00, 0x0c, 0x00, 0x81,
        0x64, 0x02, 0xdf, 0xfd, 0x02, 0x81, 0x65, 0x02, 0x93, 0x30, 0x2e, 0x31, 0x30,
        0xe0, 0x05, 0x00, 0x1f, 0x31, 0x14, 0x81, 0x61, 0x02, 0x01, 0x01, 0x81, 0x62,
        0x02, 0x83, 0x32, 0x2e, 0x35, 0x04, 0x81, 0x66, 0x02, 0xf2, 0x70, 0x11, 0x01,
        0x04, 0x81, 0x63, 0x02, 0x83, 0x69, 0x6e, 0x66, 0x04, 0xff};
    static const uint8_t table[] = {
        0x05, 0x06, 0x01, 0x63, 0,    0,    0,    0,    0,    0,    0xf0, 0x7f, 0x01,
        0x66, 0,    0,    0,    0,    0,    0x17, 0xf1, 0x40, 0x01, 0x62, 0,    0,
        0,    0,    0,    0,    0x04, 0x40, 0x01, 0x61, 0,    0,    0,    0,    0,
        0,    0xf0, 0x3f, 0x01, 0x65, 0x9a, 0x99, 0x99, 0x99, 0x99, 0x99, 0xb9, 0x3f,
        0x01, 0x64, 0,    0,    0,    0,    0,    0,    0x08, 0xc0};
    for (unsigned i = 0; i < 2; i++) {
        struct zset *z = zset_of(some, count_of(some), i == 1);
        struct slice want =
            i == 0 ? slice_from(compact, sizeof(compact)) : slice_from(table, sizeof(table));
        struct bytes b = encode(&(struct rdb_value){.type = OBJ_ZSET, .object = z}, true, 10);
        assert_true(slice_equal(slice_from(b.data, b.len), want));
        free(b.data);
        zset_free(z);
    }
}

static void there_and_back(struct zset *z)
{
    for (unsigned i = 0; i < 2; i++) {
        struct decoded d;
        struct bytes b =
            encode(&(struct rdb_value){.type = OBJ_ZSET, .object = z}, i == 0, i == 0 ? 1 : 100000);
        decode_all_ways(&d, slice_from(b.data, b.len));
        assert_same(z, d.value.object);
        bool fits = zset_count(z) <= (uint64_t)limits.zset_listpack_entries;
        assert_true(fits || zset_encoding(d.value.object) == ENC_SKIPLIST);
        decoded_free(&d);
        free(b.data);
    }
    zset_free(z);
}

static void random_sets_come_back(void **state)
{
    static struct test_value member;
    struct rng rng;
    rng_seed(&rng, 80);
    for (unsigned round = 0; round < test_size(12, 40); round++) {
        struct zset *z = zset_new();
        size_t count = 1 + rng_below(&rng, round % 3 ? 20 : 400);
        for (size_t i = 0; i < count; i++) {
            test_value_random(&member, &rng, round % 10 == 0 ? TEST_VALUE_MAX : 60);
            double score = (double)(int64_t)rng_next(&rng) / (double)(1 + rng_below(&rng, 1000));
            struct zset_change change = {0, rng_below(&rng, 2) ? score : (double)(i % 50)};
            zset_add(z, test_slice(&member), &change, &limits);
        }
        there_and_back(z);
    }
}

/* A small set that was large, and one with a long member: the count or the length decides anew. */
static void encodings_are_decided_anew(void **state)
{
    struct decoded d;
    static uint8_t text[200];
    for (unsigned i = 0; i < 2; i++) {
        struct slice some[] = {LITERAL("a"), LITERAL("1"), slice_from(text, i ? 65 : 64),
                               LITERAL("2")};
        struct zset *z = zset_of(some, 4, true);
        struct bytes b = encode(&(struct rdb_value){.type = OBJ_ZSET, .object = z}, false, 1000);
        decode_all_ways(&d, slice_from(b.data, b.len));
        assert_int_equal(zset_encoding(d.value.object), i ? ENC_SKIPLIST : ENC_LISTPACK);
        decoded_free(&d);
        free(b.data);
        zset_free(z);
    }
}

static struct bytes listpack_bytes_of(uint8_t type, const struct slice *strings, size_t n)
{
    static struct old_form f;
    uint8_t *lp = listpack_new();
    ziplist_begin(&f);
    for (size_t i = 0; i < n; i++) {
        assert_true(listpack_append(&lp, strings[i]));
        ziplist_add(&f, strings[i]);
    }
    ziplist_finish(&f);
    struct bytes b = type == RDB_ZSET_ZIPLIST ? COMPOSE(type, old_slice(&f))
                                              : COMPOSE(type, slice_from(lp, listpack_bytes(lp)));
    free(lp);
    return b;
}

static void compact_forms_are_read(void **state)
{
    struct decoded d;
    struct zset *want = zset_of(pairs, count_of(pairs), false);
    for (unsigned i = 0; i < 2; i++) {
        struct bytes b =
            listpack_bytes_of(i ? RDB_ZSET_ZIPLIST : RDB_ZSET_LISTPACK, pairs, count_of(pairs));
        decode_all_ways(&d, slice_from(b.data, b.len));
        assert_same(want, d.value.object);
        assert_int_equal(zset_encoding(d.value.object), ENC_LISTPACK);
        decoded_free(&d);
        free(b.data);
    }
    zset_free(want);
}

/* The length of members does not matter there, their number does; the order need not be right. */
static void compact_forms_of_others(void **state)
{
    static uint8_t text[200];
    struct decoded d;
    struct slice two[] = {LITERAL("b"), LITERAL("2"), slice_from(text, 200), LITERAL("1")};
    struct bytes b = listpack_bytes_of(RDB_ZSET_LISTPACK, two, 4);
    decode_all_ways(&d, slice_from(b.data, b.len));
    assert_int_equal(zset_encoding(d.value.object), ENC_LISTPACK);
    decoded_free(&d);
    free(b.data);
    struct slice many[2 * 129];
    char names[129][8];
    for (unsigned i = 0; i < 129; i++) {
        many[2 * i] = slice_from(names[i], (size_t)snprintf(names[i], 8, "m%u", i));
        many[2 * i + 1] = LITERAL("0.5");
    }
    for (unsigned count = 128; count <= 129; count++) {
        b = listpack_bytes_of(RDB_ZSET_ZIPLIST, many, 2 * count);
        decode_all_ways(&d, slice_from(b.data, b.len));
        assert_int_equal(zset_count(d.value.object), count);
        assert_int_equal(zset_encoding(d.value.object), count == 128 ? ENC_LISTPACK : ENC_SKIPLIST);
        decoded_free(&d);
        free(b.data);
    }
}

/* Redis before 7 wrote it so. */
static void negative_zero_stays(void **state)
{
    const struct slice scores[] = {LITERAL("a"), LITERAL("-0"), LITERAL("b"), LITERAL("0")};
    const uint8_t types[] = {RDB_ZSET_ZIPLIST, RDB_ZSET_LISTPACK};
    for (unsigned i = 0; i < 2; i++) {
        struct decoded d;
        double a, b;
        struct bytes bytes = listpack_bytes_of(types[i], scores, 4);
        decode_all_ways(&d, slice_from(bytes.data, bytes.len));
        assert_true(zset_score(d.value.object, slice_str("a"), &a) && a == 0 && signbit(a));
        assert_true(zset_score(d.value.object, slice_str("b"), &b) && b == 0 && !signbit(b));
        decoded_free(&d);
        free(bytes.data);
    }
}

/* Read from numbers, -0 stays where the set becomes a table, whatever comes first, and is 0 in a
 * small one: as in Redis 7.0, which builds a table and packs it. */
static void negative_zero_of_a_table(void **state)
{
    static uint8_t text[70];
    const struct slice shorter[] = {LITERAL("b"), LITERAL("3"), LITERAL("a"), LITERAL("-0")};
    const struct slice above[] = {slice_from(text, 70), LITERAL("3"), LITERAL("a"), LITERAL("-0")};
    const struct slice below[] = {LITERAL("a"), LITERAL("-0"), slice_from(text, 70), LITERAL("-3")};
    const struct slice *sets[] = {shorter, above, below};
    for (unsigned i = 0; i < count_of(sets); i++) {
        struct zset *z = zset_of(sets[i], 4, true);
        struct decoded d;
        double a;
        struct bytes b = encode(&(struct rdb_value){.type = OBJ_ZSET, .object = z}, true, 10);
        decode_all_ways(&d, slice_from(b.data, b.len));
        assert_int_equal(zset_encoding(d.value.object), i == 0 ? ENC_LISTPACK : ENC_SKIPLIST);
        assert_true(zset_score(d.value.object, slice_str("a"), &a) && a == 0);
        assert_int_equal(signbit(a) != 0, i != 0);
        decoded_free(&d);
        free(b.data);
        zset_free(z);
    }
}

/* Scores as text behind their length, as Redis wrote them before 4.0. */
static void scores_as_text(void **state)
{
    struct decoded d;
    double score;
    struct slice bytes = LITERAL("\x03\x04\x01"
                                 "a\x03"
                                 "2.5\x01"
                                 "b\xfe\x01"
                                 "c\xff\x01"
                                 "d\x02-1");
    decode_all_ways(&d, bytes);
    assert_int_equal(zset_count(d.value.object), 4);
    assert_true(zset_score(d.value.object, slice_str("a"), &score) && score == 2.5);
    assert_true(zset_score(d.value.object, slice_str("b"), &score) && score == INFINITY);
    assert_true(zset_score(d.value.object, slice_str("c"), &score) && score == -INFINITY);
    decoded_free(&d);
}

static struct bytes copy_of(struct slice bytes)
{
    struct bytes b = {malloc(bytes.len), bytes.len};
    memcpy(b.data, bytes.data, bytes.len);
    return b;
}

/* No server wrote so many digits, and a reader's window need not hold them. */
static void scores_as_text_are_short(void **state)
{
    struct decoded d;
    uint8_t bytes[40] = {3, 1, 1, 'a', 0};
    memset(bytes + 5, '1', 35);
    for (uint8_t len = 1; len < 35; len++) {
        bytes[4] = len;
        enum rdb_result want = len + 1 < RDB_ATOM_MAX ? RDB_DONE : RDB_INVALID;
        assert_int_equal(decode(&d, slice_from(bytes, 5u + len), 1, 100), want);
        decoded_free(&d);
    }
}

static void what_is_wrong_is_refused(void **state)
{
    static const struct slice invalid[] = {
        CONSTANT("\x05\x00"), /* empty */
        CONSTANT("\x05\x01\x01"
                 "a\0\0\0\0\0\0\xf8\x7f"), /* NaN */
        CONSTANT("\x05\x01\x01"
                 "a\0\0\0\0\0\0\xf0"), /* cut */
        CONSTANT("\x03\x01\x01"
                 "a\xfd"), /* NaN */
        CONSTANT("\x03\x01\x01"
                 "a\x03"
                 "abc"), /* no number */
        CONSTANT("\x03\x02\x01"
                 "a\x01"
                 "1\x01"
                 "a\x01"
                 "2"), /* twice the same */
        CONSTANT("\x05\x81\xff\xff\xff\xff\xff\xff\xff\xff\x01"
                 "a\0\0\0\0\0\0\0\0"),
    };
    for (unsigned i = 0; i < count_of(invalid); i++)
        assert_invalid(copy_of(invalid[i]));
    static const struct slice compact[][4] = {
        {CONSTANT("a"), CONSTANT("nan"), CONSTANT("b"), CONSTANT("1")},
        {CONSTANT("a"), CONSTANT(""), CONSTANT("b"), CONSTANT("1")},
        {CONSTANT("a"), CONSTANT("1x"), CONSTANT("b"), CONSTANT("1")},
        {CONSTANT("a"), CONSTANT("1"), CONSTANT("a"), CONSTANT("2")},
        {CONSTANT("a"), CONSTANT("1"), CONSTANT("a"), CONSTANT("1")},
    };
    for (unsigned i = 0; i < count_of(compact); i++) {
        assert_invalid(listpack_bytes_of(RDB_ZSET_LISTPACK, compact[i], 4));
        assert_invalid(listpack_bytes_of(RDB_ZSET_ZIPLIST, compact[i], 4));
        assert_invalid(listpack_bytes_of(RDB_ZSET_LISTPACK, compact[i], 3));
    }
    assert_invalid(listpack_bytes_of(RDB_ZSET_LISTPACK, NULL, 0));
    assert_invalid(listpack_bytes_of(RDB_ZSET_ZIPLIST, NULL, 0));
}

static void every_damage_is_survived(void **state)
{
    for (unsigned i = 0; i < 2; i++) {
        struct zset *z = zset_of(pairs, count_of(pairs), i == 1);
        damage(encode(&(struct rdb_value){.type = OBJ_ZSET, .object = z}, false, 1000));
        damage(encode(&(struct rdb_value){.type = OBJ_ZSET, .object = z}, true, 1000));
        zset_free(z);
    }
    damage(listpack_bytes_of(RDB_ZSET_ZIPLIST, pairs, count_of(pairs)));
}

int main(void)
{
    key_hash_seed_set(43);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_are_those_of_redis),   cmocka_unit_test(random_sets_come_back),
        cmocka_unit_test(encodings_are_decided_anew), cmocka_unit_test(compact_forms_are_read),
        cmocka_unit_test(compact_forms_of_others),    cmocka_unit_test(scores_as_text),
        cmocka_unit_test(negative_zero_stays),        cmocka_unit_test(negative_zero_of_a_table),
        cmocka_unit_test(scores_as_text_are_short),   cmocka_unit_test(what_is_wrong_is_refused),
        cmocka_unit_test(every_damage_is_survived),
    };
    return cmocka_run_group_tests_name("rdb_zset", tests, NULL, NULL);
}
