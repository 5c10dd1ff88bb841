#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "workload.h"

/* Requests are text, so they are kept as a string. */
static char turn[WORKLOAD_PIPELINE_MAX * WORKLOAD_MESSAGE_MAX + 1];

static struct workload *running(const char *name, uint32_t pipeline, uint64_t seed)
{
    struct workload *w = workload_new(&(struct workload_options){
        .name = name, .connections = 1, .pipeline = pipeline, .cluster = true, .seed = seed});
    assert_non_null(w);
    workload_set_phase(w, WORKLOAD_RUN);
    return w;
}

static size_t write_turn(struct workload *w)
{
    size_t len = workload_write(w, 0, (uint8_t *)turn);
    turn[len] = '\0';
    return len;
}

static size_t reply(struct workload *w, const char *text, size_t len)
{
    return workload_read(w, 0, (const uint8_t *)text, len);
}

static void reply_fully(struct workload *w, const char *text)
{
    assert_int_equal(reply(w, text, strlen(text)), strlen(text));
    assert_null(workload_error(w));
}

static unsigned occurrences(const char *word)
{
    unsigned count = 0;
    for (const char *at = turn; (at = strstr(at, word)) != NULL; at++)
        count++;
    return count;
}

static unsigned first_key(void)
{
    return (unsigned)atoi(strstr(turn, "key:") + 4);
}

static void test_the_seed_determines_the_requests(void **state)
{
    for (unsigned i = 0; workload_name(i) != NULL; i++) {
        char *turns[3];
        for (unsigned k = 0; k < 3; k++) {
            struct workload *w = running(workload_name(i), 32, k / 2);
            assert_true(write_turn(w) > 0);
            assert_int_equal(occurrences("*"), 32);
            assert_int_equal(workload_outstanding(w, 0), 32);
            turns[k] = strdup(turn);
            workload_free(w);
        }
        assert_string_equal(turns[0], turns[1]);
        assert_string_not_equal(turns[0], turns[2]);
        for (unsigned k = 0; k < 3; k++)
            free(turns[k]);
    }
}

static void test_invalid_options_are_rejected(void **state)
{
    assert_null(workload_new(&(struct workload_options){"other", 1, 1, .keys = 0}));
    assert_null(workload_new(&(struct workload_options){"get", 0, 1, .keys = 0}));
    assert_null(workload_new(&(struct workload_options){"get", 1, 65, .keys = 0}));
    assert_null(workload_new(&(struct workload_options){"mget", 1, 1, .keys = 99}));
}

static void test_the_fill_writes_each_key_once(void **state)
{
    enum { KEYS = 1000, CONNECTIONS = 3 };
    unsigned writes[KEYS] = {0};
    struct workload *w =
        workload_new(&(struct workload_options){"get", CONNECTIONS, 1, .keys = KEYS});
    for (uint32_t c = 0; c < CONNECTIONS; c++) {
        while (workload_write(w, c, (uint8_t *)turn) > 0) {
            assert_in_range(first_key(), 0, KEYS - 1);
            writes[first_key()]++;
            assert_int_equal(workload_read(w, c, (const uint8_t *)"+OK\r\n", 5), 5);
        }
    }
    for (unsigned key = 0; key < KEYS; key++)
        assert_int_equal(writes[key], 1);
    workload_free(w);
}

static void test_parts_fill_different_keys_and_agree_on_values(void **state)
{
    enum { KEYS = 100, PARTS = 2 };
    static char values[KEYS][64];
    struct workload *parts[PARTS];
    for (uint32_t i = 0; i < PARTS; i++) {
        parts[i] = workload_new(
            &(struct workload_options){"get", 1, 1, .keys = KEYS, .part = i, .parts = PARTS});
        while (write_turn(parts[i]) > 0) {
            assert_int_equal(first_key() % PARTS, i);
            strcpy(values[first_key()], strstr(turn, "$32"));
            reply_fully(parts[i], "+OK\r\n");
        }
        workload_set_phase(parts[i], WORKLOAD_RUN);
    }
    unsigned equal = 0, keys[PARTS];
    for (unsigned n = 0; n < KEYS; n++) {
        for (uint32_t i = 0; i < PARTS; i++) {
            write_turn(parts[i]);
            keys[i] = first_key();
            reply_fully(parts[i], values[keys[i]]);
            assert_int_equal(workload_outstanding(parts[i], 0), 0);
        }
        equal += keys[0] == keys[1];
    }
    assert_true(equal < KEYS / 10);
    for (uint32_t i = 0; i < PARTS; i++)
        workload_free(parts[i]);
}

/* Also delivers each hit in two parts, and checks the distributions of keys and sizes. */
static void test_cache_aside_stores_after_a_miss(void **state)
{
    enum { GETS = 20000 };
    static char value_of_0[WORKLOAD_MESSAGE_MAX];
    unsigned hits = 0, small = 0, top_1000 = 0;
    struct workload *w = running("cache-aside", 1, 1);
    for (unsigned i = 0; i < GETS; i++) {
        write_turn(w);
        assert_int_equal(occurrences("GET"), 1);
        unsigned key = first_key();
        top_1000 += key < 1000;
        if (key == 0 && value_of_0[0] != '\0') {
            assert_int_equal(reply(w, value_of_0, hits++ % strlen(value_of_0)), 0);
            reply_fully(w, value_of_0);
            continue;
        }
        reply_fully(w, "$-1\r\n");
        write_turn(w);
        assert_int_equal(occurrences("SET"), 1);
        assert_int_equal(first_key(), key);
        const char *value = strchr(strstr(turn, "key:"), '$'), *ttl = strstr(turn, "$2\r\nEX\r\n");
        assert_non_null(ttl);
        small += atoi(value + 1) < 200;
        if (key == 0)
            memcpy(value_of_0, value, (size_t)(ttl - value));
        reply_fully(w, "+OK\r\n");
    }
    /* Zipf 0.9 over 5 million keys gives the first key 2.68%, and the first 1,000 keys 28.2%. */
    assert_in_range(hits, GETS * 0.023, GETS * 0.031);
    assert_in_range(top_1000, GETS * 0.27, GETS * 0.295);
    assert_in_range(small, (GETS - hits) * 0.45, (GETS - hits) * 0.55);
    assert_int_equal(workload_counts(w).hits, hits);
    assert_int_equal(workload_counts(w).misses, GETS - hits);
    assert_int_equal(workload_counts(w).replies, 2 * GETS - hits);
    workload_free(w);
}

static void test_mget_uses_one_hash_tag_in_a_cluster(void **state)
{
    char tag[9];
    struct workload *w = running("mget", 1, 1);
    write_turn(w);
    snprintf(tag, sizeof(tag), "%.8s", strchr(turn, '{'));
    assert_int_equal(tag[7], '}');
    assert_int_equal(occurrences(tag), 10);
    workload_free(w);
}

static void test_wrong_replies_are_errors(void **state)
{
    static const char *const cases[][2] = {
        {"get", "$-1\r\n"},
        {"get", "$32\r\n0123456789abcdef0123456789abcdef\r\n"},
        {"set", "-OOM command not allowed\r\n"},
        {"set", "+OK\r\n+OK\r\n"},
        {"incr", ":\r\n"},
        {"sessions", ":7\r\n"},
        {"mget", "*10\r\n$-1\r\n"},
        {"cache-aside", "-MOVED 1 10.0.0.1:6379\r\n"},
        {"ycsb-b", "*0\r\n"},
        {"script", "-NOSCRIPT No matching script\r\n"},
        {"hot-zscore", "$1\r\n9\r\n"},
        {"hot-zrange", "*0\r\n"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct workload *w = running(cases[i][0], 1, 1);
        write_turn(w);
        assert_true(reply(w, cases[i][1], strlen(cases[i][1])) < strlen(cases[i][1]));
        assert_non_null(workload_error(w));
        workload_free(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_seed_determines_the_requests),
        cmocka_unit_test(test_invalid_options_are_rejected),
        cmocka_unit_test(test_the_fill_writes_each_key_once),
        cmocka_unit_test(test_parts_fill_different_keys_and_agree_on_values),
        cmocka_unit_test(test_cache_aside_stores_after_a_miss),
        cmocka_unit_test(test_mget_uses_one_hash_tag_in_a_cluster),
        cmocka_unit_test(test_wrong_replies_are_errors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
