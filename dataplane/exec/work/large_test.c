/* Commands of many bytes: byte for byte what was sent, however it is cut; in pieces, between which
 * others are served; queued without a copy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "bigstr.h"
#include "check.h"
#include "metrics.h"
#include "rng.h"
#include "test_node.h"
#include "handler.h"

static struct test_node *node;
static struct test_client *a, *b;
static struct rng rng;

static int setup(void **state)
{
    node = test_node_new(1);
    a = test_connect(node, 0);
    b = test_connect(node, 0);
    rng_seed(&rng, 1);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

/* ---- requests ---- */

struct request {
    uint8_t *bytes;
    size_t len;
};

static void request_put(struct request *r, const void *data, size_t len)
{
    memcpy(r->bytes + r->len, data, len);
    r->len += len;
}

/* One more command; ends with an argument whose data is NULL. */
static void request_add(struct request *r, const struct slice *argv)
{
    char header[32];
    size_t more = 32;
    int argc = 0;
    for (; argv[argc].data; argc++)
        more += argv[argc].len + 32;
    r->bytes = realloc(r->bytes, r->len + more);
    assert_non_null(r->bytes);
    request_put(r, header, (size_t)snprintf(header, sizeof(header), "*%d\r\n", argc));
    for (int i = 0; i < argc; i++) {
        request_put(r, header, (size_t)snprintf(header, sizeof(header), "$%zu\r\n", argv[i].len));
        request_put(r, argv[i].data, argv[i].len);
        request_put(r, "\r\n", 2);
    }
}

#define ARG(text) slice_str(text)
#define REQUEST_ADD(r, ...) request_add(r, (const struct slice[]){__VA_ARGS__, {NULL, 0}})

/* In two parts, and what follows in parts of at most step. */
static void request_send(struct request *r, size_t first, size_t step)
{
    first = first < r->len ? first : r->len;
    test_send(a, r->bytes, first);
    test_send_pieces(a, r->bytes + first, r->len - first, step);
    free(r->bytes);
    *r = (struct request){0};
}

static void expect_text(const char *want)
{
    assert_string_equal(test_replies(a, NULL), want);
}

static void expect_bulk_of(struct test_client *c, struct slice want)
{
    char header[32];
    size_t len, header_len = (size_t)snprintf(header, sizeof(header), "$%zu\r\n", want.len);
    const char *got = test_replies(c, &len);
    assert_int_equal(len, header_len + want.len + 2);
    assert_memory_equal(got, header, header_len);
    assert_memory_equal(got + header_len, want.data, want.len);
}

static void expect_stored(const char *key, struct slice want)
{
    char text[64];
    test_send(a, text, (size_t)snprintf(text, sizeof(text), "GET %s\r\n", key));
    expect_bulk_of(a, want);
}

static uint8_t *random_bytes(size_t len)
{
    uint8_t *bytes = malloc(len + 1);
    assert_non_null(bytes);
    for (size_t i = 0; i < len; i++)
        bytes[i] = (uint8_t)rng_next(&rng);
    return bytes;
}

/* ---- every byte ---- */

static const size_t borders[] = {4096,
                                 BIGSTR_CHUNK,
                                 2 * BIGSTR_CHUNK,
                                 WORK_BYTES_MAX,
                                 4 * BIGSTR_CHUNK,
                                 256 * 1024 - 40,
                                 20 * BIGSTR_CHUNK};

static void store_every_way(struct slice value, size_t first, size_t step)
{
    struct request r = {0};
    struct slice half = slice_from(value.data, value.len / 2);
    struct slice rest = slice_from(value.data + half.len, value.len - half.len);
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), value);
    request_send(&r, first, step);
    expect_text("+OK\r\n");
    expect_stored("k", value);
    REQUEST_ADD(&r, ARG("GETSET"), ARG("k"), half);
    request_send(&r, first, step);
    expect_bulk_of(a, value);
    REQUEST_ADD(&r, ARG("APPEND"), ARG("k"), rest);
    request_send(&r, first, step);
    char text[64];
    snprintf(text, sizeof(text), ":%zu\r\n", value.len);
    expect_text(text);
    expect_stored("k", value);
    REQUEST_ADD(&r, ARG("SETRANGE"), ARG("k"), ARG("0"), rest);
    REQUEST_ADD(&r, ARG("SETRANGE"), ARG("k"), ARG("0"), half);
    REQUEST_ADD(&r, ARG("SETEX"), ARG("e"), ARG("100"), value);
    REQUEST_ADD(&r, ARG("SET"), ARG("e"), half, ARG("KEEPTTL"));
    REQUEST_ADD(&r, ARG("TTL"), ARG("e"));
    REQUEST_ADD(&r, ARG("MSET"), ARG("x"), value, ARG("y"), half, ARG("z"), rest);
    REQUEST_ADD(&r, ARG("MSETNX"), ARG("x"), half, ARG("n"), half);
    REQUEST_ADD(&r, ARG("SETNX"), ARG("x"), half);
    REQUEST_ADD(&r, ARG("SET"), ARG("x"), half, ARG("NX"));
    request_send(&r, first, step);
    char want[256];
    snprintf(want, sizeof(want), "%s%s+OK\r\n+OK\r\n:100\r\n+OK\r\n:0\r\n:0\r\n$-1\r\n", text,
             text);
    expect_text(want);
    expect_stored("e", half);
    expect_stored("x", value);
    expect_stored("y", half);
    expect_stored("z", rest);
}

static void values_are_what_was_sent(void **state)
{
    for (size_t i = 0; i < count_of(borders); i++) {
        for (size_t len = borders[i] - 1; len <= borders[i] + 1; len++) {
            uint8_t *bytes = random_bytes(len);
            store_every_way(slice_from(bytes, len), rng_below(&rng, len), 1 + len / 3);
            store_every_way(slice_from(bytes, len), SIZE_MAX, 1); /* in place */
            free(bytes);
        }
    }
}

static void a_cut_may_be_anywhere(void **state)
{
    size_t len = 5 * BIGSTR_CHUNK + 3, request_len = len + 33;
    uint8_t *bytes = random_bytes(len);
    for (unsigned round = 0; round < 120; round++) {
        struct request r = {0};
        size_t first = round < 40 ? round : rng_below(&rng, request_len);
        if (round >= 80)
            first = request_len - (round - 80);
        REQUEST_ADD(&r, ARG("SET"), ARG("k"), slice_from(bytes, len));
        REQUEST_ADD(&r, ARG("STRLEN"), ARG("k"));
        request_send(&r, first, 1 + rng_below(&rng, 3 * BIGSTR_CHUNK));
        expect_text("+OK\r\n:71603\r\n");
        expect_stored("k", slice_from(bytes, len));
        bytes[rng_below(&rng, len)]++;
    }
    free(bytes);
}

static void elements_are_what_was_sent(void **state)
{
    struct request r = {0};
    size_t len = 100000;
    uint8_t *bytes = random_bytes(3 * len);
    struct slice one = slice_from(bytes, len), two = slice_from(bytes + len, len),
                 three = slice_from(bytes + 2 * len, len);
    REQUEST_ADD(&r, ARG("RPUSH"), ARG("l"), one, two, three);
    REQUEST_ADD(&r, ARG("HSET"), ARG("h"), two, one, ARG("f"), three);
    request_send(&r, 1000, 30000);
    expect_text(":3\r\n:2\r\n");
    TEST_SEND(a, "LINDEX l 1\r\n");
    expect_bulk_of(a, two);
    REQUEST_ADD(&r, ARG("HGET"), ARG("h"), two);
    request_send(&r, 1000, 30000);
    expect_bulk_of(a, one);
    free(bytes);
}

/* ---- in pieces ---- */

/* Loops, in each of which b is served, until a has its answer. */
static unsigned loops_of_others(const char *ask, const char *want)
{
    unsigned loops = 0;
    do {
        test_stream_push(b->stream, ask, strlen(ask));
        test_lcore_run(node, 0);
        assert_string_equal(test_replies(b, NULL), want);
        loops++;
    } while (test_is_waiting(a));
    return loops;
}

static void feed(struct request *r)
{
    for (size_t at = 0; at < r->len; at += 16000)
        test_stream_push(a->stream, r->bytes + at, r->len - at < 16000 ? r->len - at : 16000);
    free(r->bytes);
    *r = (struct request){0};
    while (!test_is_waiting(a))
        test_lcore_run(node, 0);
}

static void others_are_served_meanwhile(void **state)
{
    struct request r = {0};
    size_t len = 4u << 20;
    uint8_t *bytes = random_bytes(len);
    struct slice value = slice_from(bytes, len);
    test_node_job_budget(node, 0);
    TEST_SAYS(a, "SET k old\r\n", "+OK\r\n");
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), value);
    feed(&r);
    /* Readers see the old value to the end: what is made is made aside. */
    assert_true(loops_of_others("STRLEN k\r\nPING\r\n", ":3\r\n+PONG\r\n") > 1);
    expect_text("+OK\r\n");
    REQUEST_ADD(&r, ARG("APPEND"), ARG("k"), value);
    feed(&r);
    assert_true(loops_of_others("STRLEN k\r\n", ":4194304\r\n") > 1);
    expect_text(":8388608\r\n");
    /* What is replied stays, although its key has another value meanwhile, or none. */
    test_stream_push(a->stream, "GETSET k new\r\n", 14);
    test_lcore_run(node, 0);
    assert_true(test_is_waiting(a));
    assert_true(loops_of_others("PING\r\n", "+PONG\r\n") > 2);
    size_t got_len;
    const char *got = test_replies(a, &got_len);
    assert_int_equal(got_len, 10 + 2 * len + 2);
    assert_memory_equal(got + 10, bytes, len);
    assert_memory_equal(got + 10 + len, bytes, len);
    expect_stored("k", slice_str("new"));
    /* Values that share their buffer are copied, which takes more pieces. */
    REQUEST_ADD(&r, ARG("MSET"), ARG("{k}1"), value, ARG("{k}2"), value);
    feed(&r);
    assert_true(loops_of_others("PING\r\n", "+PONG\r\n") > 2 * len / 300000);
    expect_text("+OK\r\n");
    free(bytes);
}

/* Each value keeps its query buffer, which also holds the start of the next command. */
static void medium_strings_need_no_claim(void **state)
{
    struct request r = {0};
    uint8_t *bytes = random_bytes(2 * WORK_BYTES_MAX);
    struct slice value = slice_from(bytes, 100000), other = slice_from(bytes + 1, 100000);
    metrics_attach(0);
    uint64_t claims = metric_sum(METRIC_long_commands);
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), value, ARG("EX"), ARG("100"));
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), other, ARG("NX"));
    REQUEST_ADD(&r, ARG("SET"), ARG("j"), other, ARG("NX"));
    REQUEST_ADD(&r, ARG("QUIT"));
    request_send(&r, 1000, 30000);
    expect_text("+OK\r\n$-1\r\n+OK\r\n+OK\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), claims);
    a = b;
    expect_stored("k", value);
    expect_stored("j", other);
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), slice_from(bytes, 2 * WORK_BYTES_MAX));
    request_send(&r, 1000, 30000);
    expect_text("+OK\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), claims + 1);
    free(bytes);
}

/* The SET meets the claim only after it has lent its query buffer to a new value. */
static void a_medium_string_waits_for_a_claim(void **state)
{
    struct request r = {0};
    struct test_client *first = a;
    uint8_t *bytes = calloc(1, 2u << 20), *later = random_bytes(100000);
    struct slice value = slice_from(bytes, 2u << 20);
    test_node_job_budget(node, 0);
    REQUEST_ADD(&r, ARG("MSET"), ARG("k"), value, ARG("{k}2"), value);
    feed(&r);
    a = b;
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), slice_from(later, 100000), ARG("XX"));
    REQUEST_ADD(&r, ARG("PING"));
    feed(&r);
    test_node_run(node);
    assert_string_equal(test_replies(first, NULL), "+OK\r\n");
    expect_text("+OK\r\n+PONG\r\n");
    expect_stored("k", slice_from(later, 100000));
    free(later);
    free(bytes);
}

static void long_replies_are_whole(void **state)
{
    static const char *const ask[] = {"GET k\r\n", "GETRANGE k 0 -1\r\n", "GETEX k EX 100\r\n",
                                      "SET k s KEEPTTL GET\r\n", "GETDEL k\r\n"};
    struct request r = {0};
    size_t len = 9u << 20;
    uint8_t *bytes = random_bytes(len);
    for (size_t i = 0; i < count_of(ask); i++) {
        REQUEST_ADD(&r, ARG("SET"), ARG("k"), slice_from(bytes, len), ARG("KEEPTTL"));
        request_send(&r, 100, 1 << 20);
        expect_text("+OK\r\n");
        test_send(a, ask[i], strlen(ask[i]));
        expect_bulk_of(a, slice_from(bytes, len));
    }
    TEST_SAYS(a, "EXISTS k\r\n", ":0\r\n");
    free(bytes);
}

/* ---- queued ---- */

static void large_commands_are_queued(void **state)
{
    size_t len = 300000;
    uint8_t *bytes = random_bytes(len);
    struct slice value = slice_from(bytes, len), other = slice_from(bytes + 1, len - 1);
    static const size_t steps[] = {16000, 70000, 290000, 400000, 2000000};
    for (size_t i = 0; i < count_of(steps); i++) {
        struct request r = {0};
        REQUEST_ADD(&r, ARG("MULTI"));
        REQUEST_ADD(&r, ARG("SET"), ARG("k"), value);
        REQUEST_ADD(&r, ARG("SET"), ARG("j"), other);
        REQUEST_ADD(&r, ARG("STRLEN"), ARG("k"));
        REQUEST_ADD(&r, ARG("EXEC"));
        REQUEST_ADD(&r, ARG("MULTI"));
        REQUEST_ADD(&r, ARG("SET"), ARG("k"), ARG("x"));
        REQUEST_ADD(&r, ARG("APPEND"), ARG("k"), value);
        REQUEST_ADD(&r, ARG("DISCARD"));
        REQUEST_ADD(&r, ARG("PING"));
        request_send(&r, 1 + rng_below(&rng, len), steps[i]);
        expect_text("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n:300000\r\n"
                    "+OK\r\n+QUEUED\r\n+QUEUED\r\n+OK\r\n+PONG\r\n");
        expect_stored("k", value);
        expect_stored("j", other);
        TEST_SAYS(a, "FLUSHALL\r\n", "+OK\r\n");
    }
    free(bytes);
}

static void clients_leave_large_queues_behind(void **state)
{
    size_t len = 300000;
    uint8_t *bytes = random_bytes(len);
    struct request r = {0};
    REQUEST_ADD(&r, ARG("MULTI"));
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), slice_from(bytes, len));
    REQUEST_ADD(&r, ARG("QUIT"));
    request_send(&r, 100, 400000);
    expect_text("+OK\r\n+QUEUED\r\n+OK\r\n");
    assert_true(test_is_closed(a));
    a = test_connect(node, 0);
    REQUEST_ADD(&r, ARG("WATCH"), ARG("k"));
    REQUEST_ADD(&r, ARG("MULTI"));
    REQUEST_ADD(&r, ARG("SET"), ARG("k"), slice_from(bytes, len));
    request_send(&r, 100, 400000);
    expect_text("+OK\r\n+OK\r\n+QUEUED\r\n");
    free(bytes); /* the node ends with it */
}

static void long_queues_end_in_any_way(void **state)
{
    static const char *const end[] = {"EXEC\r\n", "DISCARD\r\n", "RESET\r\n", ""};
    for (size_t i = 0; i < count_of(end); i++) {
        TEST_SAYS(a, "WATCH w\r\n", "+OK\r\n");
        TEST_SAYS(a, "MULTI\r\n", "+OK\r\n");
        for (int k = 0; k < 2000; k++) {
            TEST_SEND(a, "INCR n\r\n");
            test_replies(a, NULL);
        }
        test_send(a, end[i], strlen(end[i]));
        test_replies(a, NULL);
    }
    TEST_SAYS(b, "GET n\r\n", "$4\r\n2000\r\n");
    TEST_SAYS(b, "SET w 1\r\n", "+OK\r\n");
}

static void many_keys_are_watched(void **state)
{
    struct request r = {0};
    char text[32];
    uint8_t *all = malloc(3000 * 24);
    struct request body = {.bytes = all};
    request_put(&body, "*3001\r\n$5\r\nWATCH\r\n", 18);
    for (int i = 0; i < 3000; i++)
        request_put(&body, text, (size_t)snprintf(text, sizeof(text), "$8\r\nkey:%04d\r\n", i));
    for (int round = 0; round < 2; round++) {
        test_send(a, body.bytes, body.len);
        expect_text("+OK\r\n");
        TEST_SAYS(b, "SET key:2999 x\r\n", "+OK\r\n");
        if (round == 0)
            TEST_SAYS(a, "UNWATCH\r\n", "+OK\r\n");
        REQUEST_ADD(&r, ARG("MULTI"));
        REQUEST_ADD(&r, ARG("PING"));
        REQUEST_ADD(&r, ARG("EXEC"));
        request_send(&r, 10, 100);
        expect_text(round == 0 ? "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n" : "+OK\r\n+QUEUED\r\n*-1\r\n");
    }
    free(all);
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(values_are_what_was_sent),
        WITH_NODE(a_cut_may_be_anywhere),
        WITH_NODE(elements_are_what_was_sent),
        WITH_NODE(others_are_served_meanwhile),
        WITH_NODE(medium_strings_need_no_claim),
        WITH_NODE(a_medium_string_waits_for_a_claim),
        WITH_NODE(long_replies_are_whole),
        WITH_NODE(large_commands_are_queued),
        WITH_NODE(clients_leave_large_queues_behind),
        WITH_NODE(long_queues_end_in_any_way),
        WITH_NODE(many_keys_are_watched),
    };
    return cmocka_run_group_tests_name("large", tests, NULL, NULL);
}
