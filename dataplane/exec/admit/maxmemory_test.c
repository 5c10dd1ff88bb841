/* Writers when maxmemory is lowered, or begins to evict, while grace periods lag behind. */
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "metrics.h"
#include "park.h"
#include "qsbr.h"
#include "test_node.h"

#define LCORES 2
#define WRITERS 3
#define VALUE_BYTES 10000
#define KEYS 4000
#define WRITES 200

static struct test_node *node;
static struct test_client *writers[WRITERS + 1]; /* and one more that a test may connect */

/* Another lcore that is in the middle of something, as far as grace periods are concerned. */
struct reader {
    pthread_t thread;
    sem_t online, leave;
};

static void *reader_main(void *arg)
{
    struct reader *r = arg;
    qsbr_register();
    sem_post(&r->online);
    sem_wait(&r->leave);
    qsbr_unregister();
    return NULL;
}

static void reader_begin(struct reader *r)
{
    sem_init(&r->online, 0, 0);
    sem_init(&r->leave, 0, 0);
    assert_int_equal(pthread_create(&r->thread, NULL, reader_main, r), 0);
    sem_wait(&r->online);
}

static void reader_end(struct reader *r)
{
    sem_post(&r->leave);
    pthread_join(r->thread, NULL);
}

static int setup(void **state)
{
    node = test_node_new(LCORES);
    for (unsigned i = 0; i < WRITERS; i++)
        writers[i] = test_connect(node, i % LCORES);
    writers[WRITERS] = NULL;
    metrics_reset();
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void push_set(struct test_client *c, const char *prefix, unsigned i)
{
    static char value[VALUE_BYTES + 1];
    char text[VALUE_BYTES + 100], key[32];
    memset(value, 'v', VALUE_BYTES);
    int key_len = snprintf(key, sizeof(key), "%s%u", prefix, i);
    int len = snprintf(text, sizeof(text), "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", key_len,
                       key, VALUE_BYTES, value);
    test_stream_push(c->stream, text, (size_t)len);
}

static void fill(void)
{
    for (unsigned i = 0; i < KEYS; i++) {
        push_set(writers[i % WRITERS], "k", i);
        test_node_run(node);
    }
    for (unsigned i = 0; i < WRITERS; i++)
        test_replies(writers[i], NULL);
}

static void all_write(void)
{
    for (unsigned i = 0; i < WRITES; i++)
        push_set(writers[i % WRITERS], "new", i);
}

static void rounds(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        for (unsigned lcore = 0; lcore < LCORES; lcore++)
            test_lcore_run(node, lcore);
}

static bool somebody_waits(void)
{
    bool waits = false;
    for (unsigned i = 0; i <= WRITERS; i++) {
        const struct test_client *c = writers[i];
        const struct session *s = c ? c->stream->stream.user : NULL;
        if (s && !test_is_closed(c))
            waits |= session_input_pending(s) || session_is_postponed(s);
    }
    return waits;
}

/* Grace periods take what the machine lets them. */
static void all_go_on(void)
{
    for (unsigned i = 0; i < 60000 && somebody_waits(); i++) {
        rounds(20);
        usleep(1000);
    }
    test_node_run(node);
}

/* Everything was written, nothing refused. */
static void all_written(void)
{
    unsigned ok = 0;
    for (unsigned i = 0; i < WRITERS; i++) {
        const char *at = test_replies(writers[i], NULL);
        for (; strncmp(at, "+OK\r\n", 5) == 0; at += 5)
            ok++;
        assert_string_equal(at, "");
    }
    assert_int_equal(ok, WRITES);
    assert_int_equal(metric_sum(METRIC_retire_limit_hits), 0);
    assert_true(metric_sum(METRIC_writes_held) > 0);
}

static void write_behind_a_reader(void)
{
    struct reader reader;
    struct ks *ks = test_worker(node, 0)->ks;
    uint64_t before = ks_used_bytes(ks->shared);
    reader_begin(&reader);
    all_write();
    rounds(300);
    /* Half of 16 MB, and each lcore's share of the half besides. */
    assert_true(ks_retired_bytes(ks->shared) <= 13 << 20);
    assert_true(ks_used_bytes(ks->shared) + ks_retired_bytes(ks->shared) < before + (1 << 20));
    reader_end(&reader);
    all_go_on();
    all_written();
    test_node_config(node, "maxmemory", "0");
}

static void a_lower_limit_refuses_nobody(void **state)
{
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    fill();
    test_node_config(node, "maxmemory", "3mb");
    write_behind_a_reader();
}

static void a_policy_that_evicts_refuses_nobody(void **state)
{
    fill();
    test_node_config(node, "maxmemory", "3mb");
    TEST_SAYS(writers[0], "SET a b\r\n",
              "-OOM command not allowed when used memory > 'maxmemory'.\r\n");
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    write_behind_a_reader();
}

/* Nobody writes: the data is below the limit all the same, after a number of rounds. */
static void a_lower_limit_is_reached_without_writes(void **state)
{
    struct ks *ks = test_worker(node, 0)->ks;
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    fill();
    test_node_config(node, "maxmemory", "3mb");
    rounds(1);
    assert_true(ks_used_bytes(ks->shared) > 30 << 20);
    for (unsigned i = 0; i < 60000 && ks_used_bytes(ks->shared) > 3 << 20; i++) {
        rounds(20);
        usleep(1000);
    }
    assert_true(ks_used_bytes(ks->shared) <= 3 << 20);
    assert_int_equal(metric_sum(METRIC_retire_limit_hits), 0);
    assert_int_equal(metric_sum(METRIC_writes_held), 0);
}

/* A client that ends while its command is held back. */
static void held_clients_may_leave(void **state)
{
    struct reader reader;
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    fill();
    test_node_config(node, "maxmemory", "3mb");
    reader_begin(&reader);
    all_write();
    rounds(100);
    test_stream_reset(writers[0]->stream);
    test_stream_eof(writers[1]->stream);
    rounds(3);
    reader_end(&reader);
    all_go_on();
    assert_true(test_is_closed(writers[0]));
    struct test_client *next = writers[WRITERS] = test_connect(node, 0);
    static const char text[] = "SET a b\r\nGET a\r\n";
    test_stream_push(next->stream, text, sizeof(text) - 1);
    all_go_on();
    assert_string_equal(test_replies(next, NULL), "+OK\r\n$1\r\nb\r\n");
}

/* Commands that only replace or delete wait too, rather than being refused. */
static void commands_that_do_not_grow_wait_too(void **state)
{
    struct reader reader;
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    fill();
    test_node_config(node, "maxmemory", "3mb");
    reader_begin(&reader);
    all_write();
    rounds(100);
    struct test_client *c = writers[WRITERS] = test_connect(node, 0);
    static const char text[] = "EXPIRE k1 100\r\nGET nosuch\r\n";
    test_stream_push(c->stream, text, sizeof(text) - 1);
    rounds(3);
    assert_string_equal(test_replies(c, NULL), "");
    reader_end(&reader);
    all_go_on();
    const char *said = test_replies(c, NULL);
    assert_true(said[0] == ':');
    assert_non_null(strstr(said, "$-1\r\n"));
}

/* Redis has freed it when it answers: what comes next finds room, and evicts no other key. */
static void what_was_flushed_makes_room(void **state)
{
    static const char *const flush[] = {"FLUSHALL\r\n", "FLUSHDB\r\n", "FLUSHDB ASYNC\r\n"};
    static const char *const policies[] = {"noeviction", "allkeys-lru"};
    struct test_client *c = writers[0];
    for (unsigned i = 0; i < 6; i++) {
        test_node_config(node, "maxmemory", "0");
        fill();
        TEST_SAYS(c, "SELECT 1\r\nSET other v\r\nSELECT 0\r\n", "+OK\r\n+OK\r\n+OK\r\n");
        test_stream_push(c->stream, flush[i / 2], strlen(flush[i / 2]));
        while (test_replies(c, NULL)[0] == 0)
            rounds(1);
        test_node_config(node, "maxmemory-policy", policies[i % 2]);
        test_node_config(node, "maxmemory", "1mb");
        TEST_SAYS(c, "SET k v\r\n", "+OK\r\n");
        TEST_SAYS(c, "DBSIZE\r\nSELECT 1\r\n", ":1\r\n+OK\r\n");
        TEST_SAYS(c, "DBSIZE\r\nSELECT 0\r\n", i < 2 ? ":0\r\n+OK\r\n" : ":1\r\n+OK\r\n");
    }
}

/* ---- scripts in a full cache ---- */

#define CACHE_BYTES (4u << 20)
#define SET_100_KEYS                                         \
    "local n = ARGV[1] local value = string.rep('v', 1000) " \
    "for i = 1, 100 do redis.call('SET', n .. ':' .. i, value) end return 1"

/* Pipelines 150 requests that add 100 KB each, formatted with their number. All succeed, and the
 * data stays near the limit although the arguments say nothing about the growth. */
static void fill_by(const char *format, const char *reply)
{
    enum { REQUESTS = 150 };
    struct keyspace *keyspace = test_worker(node, 0)->ks->shared;
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    test_node_config(node, "maxmemory", "4mb");
    for (unsigned i = 0; i < REQUESTS; i++) {
        char text[512];
        int len = snprintf(text, sizeof(text), format, i);
        test_stream_push(writers[0]->stream, text, (size_t)len);
    }
    while (somebody_waits() || test_is_waiting(writers[0])) {
        rounds(1);
        assert_in_range(ks_used_bytes(keyspace), 0, CACHE_BYTES + CACHE_BYTES / 2);
    }
    const char *at = test_replies(writers[0], NULL);
    for (unsigned i = 0; i < REQUESTS; i++, at += strlen(reply))
        if (strncmp(at, reply, strlen(reply)) != 0)
            fail_msg("request %u: %.100s", i, at);
}

static void scripts_evict(void **state)
{
    fill_by("EVAL \"" SET_100_KEYS "\" 0 a%u\r\n", ":1\r\n");
    fill_by("EVAL \"#!lua\\n" SET_100_KEYS "\" 0 b%u\r\n", ":1\r\n");
}

static void scripts_in_transactions_evict(void **state)
{
    fill_by("MULTI\r\nEVAL \"" SET_100_KEYS "\" 0 %u\r\nEXEC\r\n",
            "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
}

static void functions_evict(void **state)
{
    TEST_SAYS(writers[0],
              "FUNCTION LOAD \"#!lua name=lib\\n"
              "redis.register_function('f', function(_, ARGV) " SET_100_KEYS " end)\"\r\n",
              "$3\r\nlib\r\n");
    fill_by("FCALL f 0 %u\r\n", ":1\r\n");
}

static void scripts_are_refused_if_no_key_can_be_evicted(void **state)
{
    static const char *const policies[] = {"noeviction", "volatile-lru"};
    TEST_SAYS(writers[0], "SETRANGE large 2000000 x\r\n", ":2000001\r\n");
    test_node_config(node, "maxmemory", "1");
    for (size_t i = 0; i < count_of(policies); i++) {
        test_node_config(node, "maxmemory-policy", policies[i]);
        TEST_SEND(writers[0], "EVAL \"redis.call('SET', 'k', 1)\" 0\r\n");
        assert_memory_equal(test_replies(writers[0], NULL), "-OOM", 4);
    }
}

/* ---- retired memory ---- */

#define OVERWRITE_30_MB                          \
    "EVAL \"local v = string.rep('v', 1000000) " \
    "for i = 1, 30 do redis.call('SET', 'k', v) end return 1\" 0\r\n"
#define SHORT_SCRIPT "EVAL \"return redis.call('SET', 'a', 1)\" 0\r\n"

static const char *reply_after_rounds(struct test_client *c, const char *request)
{
    const char *reply = "";
    test_stream_push(c->stream, request, strlen(request));
    for (unsigned i = 0; i < 2000 && reply[0] == '\0'; i++) {
        rounds(1);
        reply = test_replies(c, NULL);
    }
    return reply;
}

static void retired_memory_holds_a_script_but_never_stops_one(void **state)
{
    struct reader reader;
    test_node_config(node, "maxmemory", "4mb");
    reader_begin(&reader);
    assert_string_equal(reply_after_rounds(writers[0], OVERWRITE_30_MB), ":1\r\n");
    assert_string_equal(reply_after_rounds(writers[0], SHORT_SCRIPT), "");
    reader_end(&reader);
    all_go_on();
    assert_string_equal(test_replies(writers[0], NULL), "+OK\r\n");
    assert_int_equal(metric_sum(METRIC_retire_limit_hits), 0);
}

static void a_stalled_reader_refuses_writes_at_the_bound(void **state)
{
    struct reader reader;
    test_node_config(node, "maxmemory", "4mb");
    reader_begin(&reader);
    assert_string_equal(reply_after_rounds(writers[0], OVERWRITE_30_MB), ":1\r\n");
    assert_string_equal(reply_after_rounds(writers[0], "SET a 1\r\n"), "");
    test_node_advance(node, RETIRED_STALL_MS + 1);
    assert_memory_equal(reply_after_rounds(writers[0], ""), "-OOM", 4);
    assert_memory_equal(reply_after_rounds(writers[0], SHORT_SCRIPT), "-OOM", 4);
    assert_int_equal(metric_sum(METRIC_retire_limit_hits), 2);
    reader_end(&reader);
}

static void a_large_hash_leaves_the_retired_bytes_gradually(void **state)
{
    const struct keyspace *keyspace = test_worker(node, 0)->ks->shared;
    TEST_SAYS(writers[0], "EVAL \"for i = 1, 20000 do redis.call('HSET', 'h', i, i) end\" 0\r\n",
              "$-1\r\n");
    uint64_t bytes = ks_used_bytes(keyspace);
    test_stream_push(writers[0]->stream, "DEL h\r\n", 7);
    do
        rounds(1);
    while (ks_retired_bytes(keyspace) > bytes / 2);
    assert_in_range(ks_retired_bytes(keyspace), bytes / 4, bytes / 2);
}

static void maxmemory_does_not_stop_a_restore_in_a_script(void **state)
{
    test_node_config(node, "maxmemory", "10000");
    TEST_SAYS(writers[0],
              "EVAL \"redis.call('SET', 'a', string.rep('v', 100000)) "
              "return redis.call('RESTORE', 'b', 0, redis.call('DUMP', 'a'))\" 0\r\n",
              "+OK\r\n");
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(a_lower_limit_refuses_nobody),
        WITH_NODE(a_policy_that_evicts_refuses_nobody),
        WITH_NODE(a_lower_limit_is_reached_without_writes),
        WITH_NODE(held_clients_may_leave),
        WITH_NODE(commands_that_do_not_grow_wait_too),
        WITH_NODE(what_was_flushed_makes_room),
        WITH_NODE(scripts_evict),
        WITH_NODE(scripts_in_transactions_evict),
        WITH_NODE(functions_evict),
        WITH_NODE(scripts_are_refused_if_no_key_can_be_evicted),
        WITH_NODE(retired_memory_holds_a_script_but_never_stops_one),
        WITH_NODE(a_stalled_reader_refuses_writes_at_the_bound),
        WITH_NODE(a_large_hash_leaves_the_retired_bytes_gradually),
        WITH_NODE(maxmemory_does_not_stop_a_restore_in_a_script),
    };
    return cmocka_run_group_tests_name("maxmemory", tests, NULL, NULL);
}
