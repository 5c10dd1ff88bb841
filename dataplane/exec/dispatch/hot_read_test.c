/* Reads of hot aggregates from an lcore's copy: they give the same replies as reads under the lock,
 * take no lock, and never miss a write. Also run under ThreadSanitizer. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "hot_read.h"
#include "ks_internal.h"
#include "qsbr.h"
#include "read_copy.h"
#include "test_node.h"
#include "test_size.h"

enum { LCORES = 3, WARM_READS = 12 };

static struct test_node *node;
static struct test_client *clients[LCORES];

/* The reply is valid until the next call. */
static const char *ask(unsigned lcore, const char *command)
{
    char line[8192];
    test_send(clients[lcore], line, (size_t)snprintf(line, sizeof(line), "%s\r\n", command));
    return test_replies(clients[lcore], NULL);
}

static bool is_served_by_copy(void)
{
    return read_copy_is_likely(&test_worker(node, 1)->ks->p->copies, key_hash(slice_str("k")));
}

/* Repeats a read on lcore 1, and compares it with the same read in a transaction, which locks. */
static void check_read(const char *command, bool by_copy)
{
    ask(0, "MULTI");
    ask(0, command);
    char *want = strdup(ask(0, "EXEC") + strlen("*1\r\n"));
    assert_non_null(want);
    for (unsigned i = 0; i < WARM_READS; i++)
        assert_string_equal(ask(1, command), want);
    assert_int_equal(is_served_by_copy(), by_copy);
    free(want);
}

static const char *const reads[] = {
    "hget k 1",
    "hmget k 1 9",
    "hlen k",
    "hstrlen k 1",
    "hexists k 1",
    "hgetall k",
    "hkeys k",
    "hvals k",
    "hrandfield k 0",
    "hscan k 0",
    "httl k fields 1 1",
    "hpttl k fields 1 1",
    "hexpiretime k fields 1 1",
    "hpexpiretime k fields 1 1",
    "scard k",
    "sismember k 1",
    "smismember k 1 9",
    "smembers k",
    "srandmember k 0",
    "sscan k 0",
    "zcard k",
    "zscore k 1",
    "zmscore k 1 9",
    "zrank k 3",
    "zrevrank k 3",
    "zcount k 0 9",
    "zlexcount k - +",
    "zrange k 0 -1 withscores",
    "zrevrange k 0 1",
    "zrangebyscore k 0 9",
    "zrevrangebyscore k 9 0",
    "zrangebylex k - +",
    "zrevrangebylex k + -",
    "zrandmember k 0",
    "zscan k 0",
    "geopos k 1",
    "geohash k 1",
    "geodist k 1 3",
    "georadius_ro k 0 0 9 km",
    "georadiusbymember_ro k 1 9 km",
    "geosearch k frommember 1 byradius 9 km",
    "llen k",
    "lindex k 1",
    "lrange k 0 -1",
    "lpos k 3",
};

static void test_every_such_command_is_tested(void **state)
{
    for (unsigned i = 0; i < command_count(); i++) {
        const char *name = command_at(i)->name;
        bool listed = false;
        for (unsigned n = 0; n < count_of(reads); n++)
            listed |= strncmp(reads[n], name, strlen(name)) == 0 && reads[n][strlen(name)] == ' ';
        if (listed != command_reads_aggregate(command_at(i)))
            fail_msg("%s", name);
    }
}

static void test_replies_equal_those_under_the_lock(void **state)
{
    static const char *const values[] = {
        "del k", "hset k 1 a 3 b", "sadd k 1 3", "sadd k 1 x", "zadd k 1 1 2 3", "rpush k 1 3",
    };
    for (unsigned i = 0; i < count_of(values); i++) {
        ask(0, "del k");
        ask(0, values[i]);
        for (unsigned n = 0; n < count_of(reads); n++)
            check_read(reads[n], true);
    }
}

static void test_only_small_values_are_copied(void **state)
{
    char command[64];
    for (unsigned i = 0; i < 128; i++) { /* too large to be embedded in its entry */
        snprintf(command, sizeof(command), "zadd k %u a-rather-long-member-%u", i, i);
        ask(0, command);
    }
    check_read("zrange k 0 9", true);
    ask(0, "zadd k 0 one-too-many");
    check_read("zrange k 0 9", false);
    ask(0, "set k string");
    check_read("hlen k", false);
}

static void test_every_change_is_seen(void **state)
{
    static const char *const changes[] = {
        "hset k a 2",
        "hincrby k a 1",
        "hdel k b",
        "rename other k",
        "del k",
        "flushall",
        "swapdb 0 1",
        "move k 2",
        "pexpire k 0",
        "hpexpire k 0 fields 1 a",
        "eval \"redis.call('hset', 'k', 'a', 3)\" 0",
    };
    for (unsigned i = 0; i < count_of(changes); i++) {
        ask(0, "flushall");
        ask(0, "hset k a 1 b 1");
        ask(0, "hset other c 1");
        check_read("hgetall k", true);
        char *before = strdup(ask(1, "hgetall k"));
        assert_true(before && ask(2, changes[i])[0] != '-');
        assert_string_not_equal(ask(1, "hgetall k"), before);
        check_read("hgetall k", true);
        free(before);
    }
}

static void test_keys_and_fields_expire(void **state)
{
    ask(0, "hset k a 1 b 1");
    ask(0, "hpexpire k 10 fields 1 a");
    check_read("hlen k", false);
    ask(0, "del k");
    ask(0, "hset k a 1");
    ask(0, "pexpire k 10");
    check_read("hlen k", true);
    test_worker(node, 1)->ks->now_ms += 11;
    struct key key = key_of(slice_str("k"));
    assert_int_not_equal(ks_copy_begin(test_worker(node, 1)->ks, &key), KS_COPY_SERVES);
}

static void test_a_copy_counts_as_a_use_and_is_freed(void **state)
{
    test_node_config(node, "maxmemory-policy", "allkeys-lfu");
    test_node_config(node, "lfu-log-factor", "0");
    ask(0, "hset k a 1");
    check_read("hget k a", true);
    long frequency = strtol(ask(0, "object freq k") + 1, NULL, 10);
    uint64_t hits = metric_sum(METRIC_keyspace_hits);
    ask(1, "hget k a");
    assert_true(is_served_by_copy());
    assert_int_equal(metric_sum(METRIC_keyspace_hits), hits + 1);
    assert_int_equal(strtol(ask(0, "object freq k") + 1, NULL, 10), frequency + 1);
    test_node_advance(node, 200);
    test_node_run(node);
    assert_int_equal(test_worker(node, 1)->ks->p->copies.count, 0);
}

/* ---- a thread per lcore ---- */

static atomic_uint acknowledged; /* the last value that the writer has a reply for */
static atomic_uint copied_reads, finished;

/* Returns the replies to text, which must consist of that many lines. The caller frees them. */
static char *ask_racing(unsigned lcore, const char *text, unsigned lines)
{
    char *all = calloc(1, 1024);
    CHECK(all);
    test_stream_push(clients[lcore]->stream, text, strlen(text));
    for (size_t len = 0, more; lines > 0; len += more) {
        test_lcore_run(node, lcore);
        char *piece = test_stream_take(clients[lcore]->stream, &more);
        CHECK(len + more < 1024);
        memcpy(all + len, piece, more);
        for (size_t i = 0; i < more; i++)
            lines -= piece[i] == '\n';
        free(piece);
    }
    return all;
}

/* The two fields are always equal. Their length varies, so the hash also moves. */
static void write_all(void)
{
    char text[256];
    for (unsigned n = 1; n <= test_size(400, 4000) || atomic_load(&copied_reads) < 100; n++) {
        int digits = 1 + (int)(n % 50);
        if (n % 4 == 0)
            snprintf(text, sizeof(text), "MULTI\r\nDEL k\r\nHSET k a %0*u b %0*u\r\nEXEC\r\n",
                     digits, n, digits, n);
        else
            snprintf(text, sizeof(text), "HSET k a %0*u b %0*u\r\n", digits, n, digits, n);
        free(ask_racing(0, text, n % 4 == 0 ? 6 : 1));
        atomic_store(&acknowledged, n);
        test_lcore_run(node, 0);
    }
}

static void read_while_written(unsigned lcore)
{
    const struct read_copies *copies = &test_worker(node, lcore)->ks->p->copies;
    for (unsigned long last = 0, reads_done = 0; atomic_load(&finished) == 0; reads_done++) {
        unsigned least = atomic_load(&acknowledged);
        char *reply = ask_racing(lcore, "HMGET k a b\r\n", 5), *pair = reply + strlen("*2\r\n");
        size_t half = strlen(pair) / 2;
        unsigned long value = strtoul(strchr(pair, '\n') + 1, NULL, 10);
        CHECK(memcmp(pair, pair + half, half) == 0 && value >= least && value >= last);
        last = value;
        free(reply);
        atomic_fetch_add(&copied_reads, read_copy_is_likely(copies, key_hash(slice_str("k"))));
        if (reads_done % 16 == 0)
            test_lcore_run(node, lcore); /* yields the CPU */
    }
}

static void *lcore_main(void *arg)
{
    unsigned lcore = ((struct test_client *)arg)->lcore;
    qsbr_register();
    metrics_attach((int)lcore);
    if (lcore == 0)
        write_all();
    else
        read_while_written(lcore);
    atomic_fetch_add(&finished, 1);
    qsbr_unregister();
    return NULL;
}

static void test_readers_against_a_writer(void **state)
{
    pthread_t threads[LCORES];
    ask(0, "hset k a 0 b 0");
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, lcore_main, clients[i]), 0);
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(threads[i], NULL);
    qsbr_online();
}

static int setup(void **state)
{
    node = test_node_new(LCORES);
    for (unsigned i = 0; i < LCORES; i++)
        clients[i] = test_connect(node, i);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_every_such_command_is_tested), TEST(test_replies_equal_those_under_the_lock),
        TEST(test_only_small_values_are_copied), TEST(test_every_change_is_seen),
        TEST(test_keys_and_fields_expire),       TEST(test_a_copy_counts_as_a_use_and_is_freed),
        TEST(test_readers_against_a_writer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
