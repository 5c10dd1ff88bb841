/* The cached head of the previous request does not change the result of parsing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "rng.h"
#include "short_command.h"

#define ARGV_MAX 8
#define REQUEST_MAX 512

static const char *const names[] = {"GET", "SET", "get", "HGETALL", "X", "PEXPIREAT"};

static size_t request_make(struct rng *rng, char *to)
{
    const char *name = names[rng_below(rng, 3 + rng_below(rng, 4))];
    unsigned argc = 1 + (unsigned)rng_below(rng, 4);
    int at = sprintf(to, "*%u\r\n$%zu\r\n%s\r\n", argc, strlen(name), name);
    for (unsigned i = 1; i < argc; i++) {
        int len = (int)(rng_below(rng, 3) ? 12 : rng_below(rng, 110));
        at += sprintf(to + at, "$%d\r\n%0*d\r\n", len, len, 7);
        if (len == 0) /* sprintf() has printed the digit anyway */
            at += sprintf(to + at - 3, "\r\n") - 3;
    }
    if (rng_below(rng, 4) == 0)
        to[rng_below(rng, (uint64_t)at)] = "\r\n$*019:x"[rng_below(rng, 9)];
    return (size_t)at;
}

static bool slices_same(const struct slice *a, const struct slice *b, uint32_t count)
{
    uint32_t same = 0;
    while (same < count && a[same].data == b[same].data && a[same].len == b[same].len)
        same++;
    return same == count;
}

static void the_cached_head_makes_no_difference(void **state)
{
    struct short_head head = {0};
    struct rng rng;
    unsigned whole = 0, known = 0, count_pairs = 0, count_triples = 0;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < 300000; i++) {
        char text[REQUEST_MAX];
        size_t len = request_make(&rng, text);
        /* An exact allocation, so that AddressSanitizer detects reads past the end. */
        len -= rng_below(&rng, 5) ? 0 : rng_below(&rng, len);
        char *bytes = malloc(len ? len : 1);
        memcpy(bytes, text, len);
        struct slice data = slice_from(bytes, len), mine[ARGV_MAX], others[ARGV_MAX], pairs[2];
        uint32_t capacity = 1 + (uint32_t)rng_below(&rng, ARGV_MAX), argc = 0, other_argc = 0;
        known += short_head_parse(&head, data.data, len, mine) > 0;
        struct short_pair pair = short_pair_of(&head, 2), triple = short_pair_of(&head, 3);
        bool is_pair =
            pair.len > 0 && len >= pair.len && short_pair_parse(&head, &pair, data.data, pairs);
        struct slice triples[3];
        size_t triple_len =
            triple.len > 0 ? short_triple_parse(&head, &triple, data.data, len, triples) : 0;
        size_t used = short_command_parse(data, &head, mine, capacity, &argc);
        assert_int_equal(used, short_command_parse(data, NULL, others, capacity, &other_argc));
        assert_int_equal(argc, other_argc);
        assert_true(used == 0 || slices_same(mine, others, argc));
        if (is_pair) {
            assert_int_equal(used, capacity > 1 ? pair.len : 0);
            assert_int_equal(short_command_parse(data, NULL, mine, ARGV_MAX, &argc), pair.len);
            assert_int_equal(argc, 2);
            assert_true(slices_same(pairs, mine, 2));
        }
        if (triple_len > 0) {
            assert_int_equal(short_command_parse(data, NULL, mine, ARGV_MAX, &argc), triple_len);
            assert_int_equal(argc, 3);
            assert_true(slices_same(triples, mine, 3));
        }
        count_triples += triple_len > 0;
        count_pairs += is_pair;
        whole += used > 0;
        free(bytes);
    }
    assert_in_range(whole, 100000, 250000);
    assert_in_range(known, 5000, whole);
    assert_in_range(count_pairs, 1000, known);
    assert_in_range(count_triples, 1000, known);
}

static void a_header_has_up_to_four_digits(void **state)
{
    char text[16];
    uint32_t value;
    for (uint32_t n = 10; n < 11000; n++) {
        size_t len = (size_t)sprintf(text, "$%u\r\nx", n) - 1;
        size_t used = short_header((uint8_t *)text, len + 1, '$', &value);
        assert_int_equal(used, n < 10000 ? len : 0);
        assert_true(used == 0 || value == n);
        assert_int_equal(short_header((uint8_t *)text, len - 1, '$', &value), 0);
    }
    static const char *const bad[] = {"$0123\r\n", "$123:\r\n", "$123/\r\n", "$1234\rx"};
    for (size_t i = 0; i < count_of(bad); i++)
        assert_int_equal(short_header((const uint8_t *)bad[i], 7, '$', &value), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_cached_head_makes_no_difference),
                                       cmocka_unit_test(a_header_has_up_to_four_digits)};
    return cmocka_run_group_tests_name("short_command", tests, NULL, NULL);
}
