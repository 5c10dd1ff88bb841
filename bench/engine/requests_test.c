#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "requests.h"

#define KEYS 1000

static struct requests r;

static void begin(const struct requests_plan *plan)
{
    assert_true(requests_init(&r, KEYS, 32, 1));
    assert_true(requests_plan(&r, plan));
}

/* Decodes a key's eight letters, which must be followed by CRLF. */
static uint32_t key_read(const uint8_t *letters)
{
    uint32_t number = 0;
    for (int i = 7; i >= 0; i--)
        number = number << 4 | (uint32_t)(letters[i] - 'a');
    assert_memory_equal(letters + 8, "\r\n", 2);
    return number;
}

static void requests_are_whole(void **state)
{
    struct requests_plan plan = {.kind = REQUEST_GET, .pipeline = 3};
    uint8_t to[REQUESTS_SEGMENT_BYTES];
    begin(&plan);
    struct requests_written w = requests_write(&r, to, 3);
    assert_int_equal(w.bytes, 3 * (sizeof("*2\r\n$3\r\nGET\r\n$12\r\nkey:aaaaaaaa\r\n") - 1));
    assert_int_equal(w.reply_bytes, 3 * (sizeof("$32\r\n\r\n") - 1 + 32));
    for (unsigned i = 0; i < 3; i++) {
        const uint8_t *at = to + i * w.bytes / 3;
        assert_memory_equal(at, "*2\r\n$3\r\nGET\r\n$12\r\nkey:", 22);
        assert_in_range(key_read(at + 22), 0, KEYS - 1);
    }
}

static void requests_without_key_stay_as_they_are(void **state)
{
    struct requests_plan plan = {.kind = REQUEST_PING, .pipeline = 2};
    uint8_t to[REQUESTS_SEGMENT_BYTES];
    begin(&plan);
    struct requests_written w = requests_write(&r, to, 2);
    assert_int_equal(w.bytes, 28);
    assert_memory_equal(to, "*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nPING\r\n", 28);
    assert_int_equal(w.reply_bytes, 14);
}

static void mixes_have_their_share_of_sets(void **state)
{
    struct requests_plan plan = {.kind = REQUEST_GET, .sets_percent = 10, .pipeline = 10};
    uint8_t to[REQUESTS_SEGMENT_BYTES];
    unsigned sets = 0;
    begin(&plan);
    for (unsigned i = 0; i < 10000; i++) {
        struct requests_written w = requests_write(&r, to, 10);
        uint32_t ok = 0, values = 0;
        for (uint32_t at = 0; at < w.bytes;) {
            bool set = to[at + 8] == 'S';
            ok += set;
            values += !set;
            at += set ? r.set.len : r.request.len;
        }
        assert_int_equal(ok + values, 10);
        assert_int_equal(w.reply_bytes, ok * 5 + values * 39);
        sets += ok;
    }
    assert_in_range(sets, 9500, 10500);
}

static void sharers_set_all_keys(void **state)
{
    static bool seen[KEYS];
    for (uint32_t first = 0; first < 3; first++) {
        struct requests_plan plan = {.kind = REQUEST_SET,
                                     .order = KEYS_ALL,
                                     .first_key = first,
                                     .key_step = 3,
                                     .pipeline = 1};
        begin(&plan);
        for (unsigned i = 0; i < KEYS / 3 + 1; i++)
            seen[requests_next_key(&r)] = true;
    }
    for (unsigned i = 0; i < KEYS; i++)
        assert_true(seen[i]);
}

static int falling(const void *a, const void *b)
{
    return *(const int *)b - *(const int *)a;
}

/* With 1,000 keys, the most popular gets 1 / 7.7 of the requests, and the n-th 1 / n^0.99 of
 * that. */
static void zipf_has_the_expected_frequencies(void **state)
{
    struct requests_plan plan = {.kind = REQUEST_GET, .order = KEYS_ZIPF, .pipeline = 1};
    static int counts[KEYS];
    begin(&plan);
    for (unsigned i = 0; i < 1000000; i++)
        counts[requests_next_key(&r)]++;
    qsort(counts, KEYS, sizeof(*counts), falling);
    assert_in_range(counts[0], 128000, 132000);
    assert_in_range(counts[1], 64000, 67000);
    assert_in_range(counts[9], 12900, 13700);
    assert_in_range(counts[99], 1280, 1460);
    assert_in_range(counts[899], 100, 200);
}

static void oversized_requests_are_rejected(void **state)
{
    struct requests_plan plan = {.kind = REQUEST_SET, .pipeline = 1};
    assert_false(requests_init(&r, KEYS, 1440, 1));
    assert_false(requests_init(&r, KEYS, 100000, 1));
    assert_true(requests_init(&r, KEYS, 1400, 1));
    assert_true(requests_plan(&r, &plan));
    assert_int_equal(r.per_segment, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_are_whole),
        cmocka_unit_test(requests_without_key_stay_as_they_are),
        cmocka_unit_test(mixes_have_their_share_of_sets),
        cmocka_unit_test(sharers_set_all_keys),
        cmocka_unit_test(zipf_has_the_expected_frequencies),
        cmocka_unit_test(oversized_requests_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
