/* Hash field TTLs, with the replies and error texts of Redis 7.4 and 8. The test clock starts at
 * 1700000000000 ms. */
#include "one_client.h"
#include "exec_worker.h"
#include "due.h"
#include "field_expiry.h"
#include "metrics.h"
#include "repl_feed.h"
#include "test_log.h"

static void ttls_are_set_and_returned(void **state)
{
    SAYS("hset h a 1 b 2 c 3", ":3\r\n");
    SAYS("hexpire h 100 FIELDS 3 a x b", "*3\r\n:1\r\n:-2\r\n:1\r\n");
    SAYS("hpexpire h 1500 FIELDS 1 b", "*1\r\n:1\r\n");
    SAYS("httl h FIELDS 4 a b c x", "*4\r\n:100\r\n:2\r\n:-1\r\n:-2\r\n");
    SAYS("hpttl h FIELDS 2 a b", "*2\r\n:100000\r\n:1500\r\n");
    SAYS("hexpiretime h FIELDS 2 a b", "*2\r\n:1700000100\r\n:1700000002\r\n");
    SAYS("hpexpiretime h FIELDS 1 b", "*1\r\n:1700000001500\r\n");
    SAYS("hexpireat h 1700000009 FIELDS 1 c", "*1\r\n:1\r\n");
    SAYS("hpexpireat h 1700000009001 FIELDS 1 a", "*1\r\n:1\r\n");
    SAYS("hpttl h FIELDS 2 a c", "*2\r\n:9001\r\n:9000\r\n");
    SAYS("hpersist h FIELDS 3 a a x", "*3\r\n:1\r\n:-1\r\n:-2\r\n");
    SAYS("httl h FIELDS 1 a", "*1\r\n:-1\r\n");
    SAYS("httl none FIELDS 2 a b", "*2\r\n:-2\r\n:-2\r\n");
    SAYS("hexpire none 5 FIELDS 2 a b", "*2\r\n:-2\r\n:-2\r\n");
    SAYS("hpersist none FIELDS 1 a", "*1\r\n:-2\r\n");
    SAYS("exists none", ":0\r\n");
}

static void conditions_are_those_of_expire(void **state)
{
    SAYS("hset h a 1 b 2", ":2\r\n");
    SAYS("hexpire h 100 XX FIELDS 1 a", "*1\r\n:0\r\n");
    SAYS("hexpire h 100 GT FIELDS 1 a", "*1\r\n:0\r\n");
    SAYS("hexpire h 100 LT FIELDS 1 a", "*1\r\n:1\r\n");
    SAYS("hexpire h 200 NX FIELDS 2 a b", "*2\r\n:0\r\n:1\r\n");
    SAYS("hexpire h 150 GT FIELDS 2 a b", "*2\r\n:1\r\n:0\r\n");
    SAYS("hexpire h 10 FIELDS 1 a GT", "*1\r\n:0\r\n");
    SAYS("httl h FIELDS 2 a b", "*2\r\n:150\r\n:200\r\n");
}

static void a_past_time_deletes(void **state)
{
    SAYS("hset h a 1 b 2 c 3", ":3\r\n");
    SAYS("hexpire h 0 FIELDS 3 a a x", "*3\r\n:2\r\n:-2\r\n:-2\r\n");
    SAYS("hpexpireat h 1 FIELDS 1 b", "*1\r\n:2\r\n");
    SAYS("hgetall h", "*2\r\n$1\r\nc\r\n$1\r\n3\r\n");
    SAYS("hgetex h PXAT 1 FIELDS 2 c x", "*2\r\n$1\r\n3\r\n$-1\r\n");
    SAYS("exists h", ":0\r\n");
    SAYS("hsetex h EX 0 FIELDS 1 a 1", ":1\r\n");
    SAYS("exists h", ":0\r\n");
}

static void other_writes_keep_or_clear_the_ttl(void **state)
{
    SAYS("hset h a 1", ":1\r\n");
    SAYS("hexpire h 100 FIELDS 1 a", "*1\r\n:1\r\n");
    SAYS("object encoding h", "$10\r\nlistpackex\r\n");
    SAYS("hincrby h a 1", ":2\r\n");
    SAYS("hincrbyfloat h a 0.5", "$3\r\n2.5\r\n");
    SAYS("httl h FIELDS 1 a", "*1\r\n:100\r\n");
    SAYS("copy h h2", ":1\r\n");
    SAYS("rename h2 h3", "+OK\r\n");
    SAYS("httl h3 FIELDS 1 a", "*1\r\n:100\r\n");
    SAYS("hset h a 3", ":0\r\n");
    SAYS("httl h FIELDS 1 a", "*1\r\n:-1\r\n");
    SAYS("object encoding h", "$8\r\nlistpack\r\n");
}

static void hgetex_hsetex_and_hgetdel(void **state)
{
    SAYS("hsetex h EX 100 FIELDS 2 a 1 b 2", ":1\r\n");
    SAYS("hsetex h FNX FIELDS 2 b 5 c 5", ":0\r\n");
    SAYS("hsetex h FXX KEEPTTL FIELDS 1 a 3", ":1\r\n");
    SAYS("hsetex h FXX FIELDS 2 a 5 c 5", ":0\r\n");
    SAYS("hsetex none FXX FIELDS 1 a 5", ":0\r\n");
    SAYS("exists none", ":0\r\n");
    SAYS("httl h FIELDS 2 a b", "*2\r\n:100\r\n:100\r\n");
    SAYS("hgetex h FIELDS 2 a x", "*2\r\n$1\r\n3\r\n$-1\r\n");
    SAYS("hgetex h PERSIST FIELDS 1 a", "*1\r\n$1\r\n3\r\n");
    SAYS("hgetex h PX 50 FIELDS 1 b", "*1\r\n$1\r\n2\r\n");
    SAYS("hpttl h FIELDS 2 a b", "*2\r\n:-1\r\n:50\r\n");
    SAYS("hsetex h FIELDS 1 b 7 FXX", ":1\r\n");
    SAYS("httl h FIELDS 1 b", "*1\r\n:-1\r\n");
    SAYS("hgetdel h FIELDS 3 b b x", "*3\r\n$1\r\n7\r\n$-1\r\n$-1\r\n");
    SAYS("hgetdel h FIELDS 1 a", "*1\r\n$1\r\n3\r\n");
    SAYS("exists h", ":0\r\n");
    SAYS("hgetdel h FIELDS 2 a b", "*2\r\n$-1\r\n$-1\r\n");
    SAYS("hgetex h FIELDS 1 a", "*1\r\n$-1\r\n");
}

static void errors_match_redis(void **state)
{
    SAYS("set s x", "+OK\r\n");
    SAYS("hset h a 1", ":1\r\n");
    SAYS("hexpire s x FIELDS 1 a", WRONG_TYPE);
    SAYS("hexpire h x FIELDS 1 a", "-ERR value is not an integer or out of range\r\n");
    SAYS("hexpire h -1 FIELDS 1 a", "-ERR invalid expire time, must be >= 0\r\n");
    SAYS("hpexpireat h 70368744177664 FIELDS 1 a",
         "-ERR invalid expire time in 'hpexpireat' command\r\n");
    SAYS("hexpire h 9223372036854775807 FIELDS 1 a",
         "-ERR invalid expire time in 'hexpire' command\r\n");
    SAYS("hexpire h 1 ZZ FIELDS 1 a",
         "-ERR Mandatory argument FIELDS is missing or not at the right position\r\n");
    SAYS("hexpire none 1 XX GT FIELDS 1 a", "*1\r\n:-2\r\n");
    SAYS("hexpire h 1 NX XX FIELDS 1 a",
         "-ERR Mandatory argument FIELDS is missing or not at the right position\r\n");
    SAYS("hexpire h 1 FIELDS 0 a", "-ERR Parameter `numFields` should be greater than 0\r\n");
    SAYS("hexpire h 1 FIELDS 2 a",
         "-ERR The `numfields` parameter must match the number of arguments\r\n");
    SAYS("hexpire h 1 FIELDS 1 a FIELDS 1 a",
         "-ERR The `numfields` parameter must match the number of arguments\r\n");
    SAYS("hexpire h 1 nx nx nx",
         "-ERR Mandatory argument FIELDS is missing or not at the right position\r\n");
    SAYS("httl h FIELD 1 a",
         "-ERR Mandatory argument FIELDS is missing or not at the right position\r\n");
    SAYS("hpersist h FIELDS 0 a", "-ERR Number of fields must be a positive integer\r\n");
    SAYS("hgetdel h FIELDS 2 a",
         "-ERR The `numfields` parameter must match the number of arguments\r\n");
    SAYS("hgetex h EX 1 PERSIST FIELDS 1 a",
         "-ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified\r\n");
    SAYS("hgetex h FIELDS x a", "-ERR invalid number of fields\r\n");
    SAYS("hgetex h FIELDS 1 a EX", "-ERR missing expire time\r\n");
    SAYS("hsetex h EX 1 KEEPTTL FIELDS 1 a 1",
         "-ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified\r\n");
    SAYS("hsetex h FNX FXX FIELDS 1 a 1",
         "-ERR Only one of FXX or FNX arguments can be specified\r\n");
    SAYS("hsetex h FIELDS 2 a 1 b", "-ERR wrong number of arguments\r\n");
    SAYS("hsetex s FIELDS 1 a 1", WRONG_TYPE);
}

/* An expired field is invisible even before it is deleted. */
static void a_field_is_gone_when_its_time_has_passed(void **state)
{
    SAYS("hset h a 1 b 2 c 3", ":3\r\n");
    SAYS("hpexpire h 100 FIELDS 2 a b", "*2\r\n:1\r\n:1\r\n");
    test_node_advance(node, 100);
    SAYS("hlen h", ":3\r\n");
    test_node_advance(node, 1);
    SAYS("hget h a", "$-1\r\n");
    SAYS("hmget h a c", "*2\r\n$-1\r\n$1\r\n3\r\n");
    SAYS("hlen h", ":1\r\n");
    SAYS("hexists h a", ":0\r\n");
    SAYS("hstrlen h a", ":0\r\n");
    SAYS("hgetall h", "*2\r\n$1\r\nc\r\n$1\r\n3\r\n");
    SAYS("hkeys h", "*1\r\n$1\r\nc\r\n");
    SAYS("hscan h 0", "*2\r\n$1\r\n0\r\n*2\r\n$1\r\nc\r\n$1\r\n3\r\n");
    SAYS("hrandfield h", "$1\r\nc\r\n");
    SAYS("hrandfield h 5", "*1\r\n$1\r\nc\r\n");
    SAYS("hrandfield h -2", "*2\r\n$1\r\nc\r\n$1\r\nc\r\n");
    SAYS("httl h FIELDS 1 a", "*1\r\n:-2\r\n");
    SAYS("lpush l h", ":1\r\n");
    SAYS("sort l by nosort get *->a get *->c", "*2\r\n$-1\r\n$1\r\n3\r\n");
    SAYS("hsetnx h a 5", ":1\r\n");
    SAYS("hdel h b", ":0\r\n");
    SAYS("hincrby h b 1", ":1\r\n");
    SAYS("hgetall h", "*6\r\n$1\r\nc\r\n$1\r\n3\r\n$1\r\na\r\n$1\r\n5\r\n$1\r\nb\r\n$1\r\n1\r\n");
}

/* The key's own TTL is removed with it: a new hash of the same name does not inherit it. */
static void a_hash_is_gone_with_its_last_field(void **state)
{
    SAYS("hset h a 1", ":1\r\n");
    SAYS("expire h 1000", ":1\r\n");
    SAYS("hpexpire h 100 FIELDS 1 a", "*1\r\n:1\r\n");
    test_node_advance(node, 200);
    SAYS("hrandfield h", "$-1\r\n");
    SAYS("hrandfield h -3", "*0\r\n");
    SAYS("hgetall h", "*0\r\n");
    SAYS("hset h b 1", ":1\r\n");
    SAYS("ttl h", ":-1\r\n");
    SAYS("hpexpire h 100 FIELDS 1 b", "*1\r\n:1\r\n");
    test_node_advance(node, 200);
    SAYS("exists h", ":1\r\n");
    assert_int_equal(field_expiry_cycle(test_worker(node, 0), 100), 1);
    SAYS("exists h", ":0\r\n");
    assert_int_equal(field_expiry_cycle(test_worker(node, 0), 100), 0);
}

/* Several hashes have many fields with different TTLs. Each expiry cycle is bounded, and no field
 * is missed. */
static void active_expiry_is_incremental(void **state)
{
    char text[128];
    for (unsigned key = 0; key < 20; key++)
        for (unsigned i = 0; i < 100; i++) {
            test_send(client, text,
                      (size_t)snprintf(text, sizeof(text), "hsetex h%u px %u fields 1 f%u v\r\n",
                                       key, 1 + 100 * (i % 3), i));
            assert_string_equal(test_replies(client, NULL), ":1\r\n");
        }
    struct worker *w = test_worker(node, 0);
    assert_int_equal(field_expiry_cycle(w, 1000), 0);
    const unsigned left[] = {66, 33, 0};
    for (unsigned step = 0; step < 3; step++) {
        test_node_advance(node, step ? 100 : 2);
        uint32_t deleted = 0, cycles = 0;
        for (uint32_t n; (n = field_expiry_cycle(w, 50)) > 0; cycles++) {
            assert_true(n <= 64);
            deleted += n;
        }
        assert_int_equal(deleted, 20 * (step ? 33 : 34));
        assert_true(cycles > 10);
        test_send(client, text, (size_t)snprintf(text, sizeof(text), "hlen h7\r\n"));
        snprintf(text, sizeof(text), ":%u\r\n", left[step]);
        assert_string_equal(test_replies(client, NULL), text);
    }
    SAYS("dbsize", ":0\r\n");
}

/* Active expiry returns to a large hash without visiting the other keys of its slot. */
static void active_expiry_drains_a_large_hash(void **state)
{
    char text[128];
    for (unsigned i = 0; i < 3000; i++) {
        test_send(client, text,
                  (size_t)snprintf(text, sizeof(text),
                                   "set {h}%u v\r\nhsetex {h} px 1 fields 1 f%u v\r\n", i, i));
        assert_string_equal(test_replies(client, NULL), "+OK\r\n:1\r\n");
    }
    test_node_advance(node, 2);
    struct worker *w = test_worker(node, 0);
    uint32_t deleted = 0, cycles = 0;
    while (deleted == 0 && cycles++ < 100)
        deleted = field_expiry_cycle(w, 192);
    for (uint32_t n = deleted; n > 0; deleted += n)
        n = field_expiry_cycle(w, 192);
    assert_int_equal(deleted, 3000);
    SAYS("exists {h}", ":0\r\n");
}

static void a_large_hash_delays_no_key(void **state)
{
    struct worker *w = test_worker(node, 0);
    SAYS("eval \"for i = 1, 3000 do redis.call('hsetex', 'h', 'px', 1, 'fields', 1, i, 1) end\" 0",
         "$-1\r\n");
    SAYS("msetex 6 a 1 b 1 c 1 {h}a 1 {h}b 1 {h}c 1 px 10", ":1\r\n");
    test_node_advance(node, 2);
    uint32_t deleted = field_expiry_cycle(w, 192);
    test_node_advance(node, 20);
    for (unsigned i = 0; i < 2; i++)
        deleted += field_expiry_cycle(w, 192);
    assert_int_equal(ks_count(w->ks->shared), 1);
    while (ks_due_is_behind(w->ks))
        deleted += field_expiry_cycle(w, 192);
    assert_int_equal(deleted, 3006);
}

/* The flag is cleared regardless of how long the removed TTLs were. */
static void ttl_flag_clears_after_the_last_ttl(void **state)
{
    struct worker *w = test_worker(node, 0);
    assert_false(ks_may_have_times(w->ks->shared));
    SAYS("hsetex h px 100 fields 1 a 1", ":1\r\n");
    SAYS("hsetex h ex 100000 fields 1 b 1", ":1\r\n");
    test_node_advance(node, 700000);
    assert_int_equal(field_expiry_cycle(w, 100), 1);
    assert_true(ks_may_have_times(w->ks->shared));
    SAYS("hpersist h fields 1 b", "*1\r\n:1\r\n");
    assert_true(ks_may_have_times(w->ks->shared));
    test_node_advance(node, 700000);
    assert_int_equal(field_expiry_cycle(w, 100), 0);
    assert_false(ks_may_have_times(w->ks->shared));
}

/* A replica does not expire fields itself, but notices when its primary has deleted them. */
static void ttl_flag_clears_on_a_replica(void **state)
{
    struct worker *w = test_worker(node, 0);
    SAYS("hsetex h px 100 fields 1 a 1", ":1\r\n");
    SAYS("hset h b 1", ":1\r\n");
    ks_follow(w->ks->shared, true);
    test_node_advance(node, 700000);
    assert_int_equal(field_expiry_cycle(w, 100), 0);
    assert_true(ks_may_have_times(w->ks->shared));
    ks_follow(w->ks->shared, false);
    SAYS("hdel h a", ":0\r\n"); /* simulates the primary's HDEL */
    ks_follow(w->ks->shared, true);
    test_node_advance(node, 700000);
    assert_int_equal(field_expiry_cycle(w, 100), 0);
    assert_false(ks_may_have_times(w->ks->shared));
    ks_follow(w->ks->shared, false);
}

/* The scan also advances when a bucket has more hashes than one step examines. */
static void a_replica_gets_past_a_crowded_bucket(void **state)
{
    struct worker *w = test_worker(node, 0);
    char name[32], text[64];
    for (unsigned i = 0, found = 0; found < 40; i++) {
        snprintf(name, sizeof(name), "{h}%u", i);
        if (key_hash(slice_str(name)) >> 56 != 0)
            continue;
        found++;
        test_send(client, text,
                  (size_t)snprintf(text, sizeof(text), "hsetex %s px 1 fields 1 a 1\r\n", name));
        assert_string_equal(test_replies(client, NULL), ":1\r\n");
    }
    ks_follow(w->ks->shared, true);
    test_node_advance(node, 2);
    assert_int_equal(field_expiry_cycle(w, 1000), 0);
    test_node_advance(node, 200);
    assert_int_equal(field_expiry_cycle(w, 1000), 0);
    assert_false(ks_due_is_behind(w->ks));
    ks_follow(w->ks->shared, false);
    assert_int_equal(field_expiry_cycle(w, 1000), 40);
}

static void active_expiry_skips_later_fields(void **state)
{
    char text[64];
    for (unsigned i = 0; i < 5000; i++) {
        test_send(client, text,
                  (size_t)snprintf(text, sizeof(text), "hsetex {h}%u px %u fields 1 a 1\r\n", i,
                                   i % 1000 ? 100000000u : 1u));
        assert_string_equal(test_replies(client, NULL), ":1\r\n");
    }
    test_node_advance(node, 700000);
    struct worker *w = test_worker(node, 0);
    assert_int_equal(field_expiry_cycle(w, 192), 5);
    assert_false(ks_due_is_behind(w->ks));
}

static void propagation_suits_redis_74(void **state)
{
    struct test_log *log = test_log_new(node);
#define LOGS(text, want)                               \
    do {                                               \
        TEST_SEND(client, text "\r\n");                \
        test_replies(client, NULL);                    \
        assert_string_equal(test_log_take(log), want); \
    } while (0)
    LOGS("hset h a 1 b 2 c 3 d 4", "SELECT 0\nhset h a 1 b 2 c 3 d 4\n");
    LOGS("hexpire h 100 FIELDS 3 a x b", "HPEXPIREAT h 1700000100000 FIELDS 2 a b\n");
    LOGS("hexpire h 100 NX FIELDS 2 a b", "");
    LOGS("hpexpireat h 5 FIELDS 2 a x", "HDEL h a\n");
    LOGS("hpersist h FIELDS 2 b c", "HPERSIST h FIELDS 1 b\n");
    LOGS("hgetex h PX 5 FIELDS 2 b c", "HPEXPIREAT h 1700000000005 FIELDS 2 b c\n");
    LOGS("hincrbyfloat h b 1", "MULTI\nHSET h b 3\nHPEXPIREAT h 1700000000005 FIELDS 1 b\nEXEC\n");
    LOGS("hgetdel h FIELDS 2 c x", "HDEL h c\n");
    LOGS("hsetex h FIELDS 1 e 5", "HSET h e 5\n");
    LOGS("hsetex h EX 1 FIELDS 1 e 5",
         "MULTI\nHSET h e 5\nHPEXPIREAT h 1700000001000 FIELDS 1 e\nEXEC\n");
    LOGS("hsetex h KEEPTTL FIELDS 2 d 5 e 6",
         "MULTI\nHSET h d 5 e 6\nHPEXPIREAT h 1700000001000 FIELDS 1 e\nEXEC\n");
    test_node_advance(node, 6);
    LOGS("hget h b", "");
    LOGS("hincrby h d x", "");
    LOGS("hsetnx h d 9", "HDEL h b\n");
    test_node_advance(node, 1000);
    assert_int_equal(field_expiry_cycle(test_worker(node, 0), 100), 1);
    repl_feed_run(test_worker(node, 0));
    assert_string_equal(test_log_take(log), "HDEL h e\n");
    test_log_free(log);
}

static void events_are_those_of_redis(void **state)
{
    struct test_client *listener = test_connect(node, 0);
    test_node_config(node, "notify-keyspace-events", "KEA");
    TEST_SEND(listener, "subscribe __keyspace@0__:h\r\n");
    test_replies(listener, NULL);
    TEST_SEND(client, "hsetex h px 100 fields 1 a 1\r\nhexpire h 0 fields 1 a\r\n");
#define EVENT(name, len) \
    "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:h\r\n$" len "\r\n" name "\r\n"
    assert_string_equal(test_replies(listener, NULL), EVENT("hset", "4") EVENT("hexpire", "7")
                                                          EVENT("hdel", "4") EVENT("del", "3"));
    TEST_SEND(client, "hsetex h px 100 fields 1 a 1\r\nhpersist h fields 1 a\r\n"
                      "hgetex h px 100 fields 1 a\r\n");
    assert_string_equal(test_replies(listener, NULL),
                        EVENT("hset", "4") EVENT("hexpire", "7") EVENT("hpersist", "8")
                            EVENT("hexpire", "7"));
    test_node_advance(node, 200);
    field_expiry_cycle(test_worker(node, 0), 100);
    test_node_run(node);
    assert_string_equal(test_replies(listener, NULL), EVENT("hexpired", "8") EVENT("del", "3"));
}

static void assert_queued_hlen(const char *count, bool sliced)
{
    char want[64];
    uint64_t before = metric_sum(METRIC_long_commands);
    snprintf(want, sizeof(want), "+OK\r\n+QUEUED\r\n*1\r\n:%s\r\n", count);
    TEST_SEND(client, "multi\r\nhlen h\r\nexec\r\n");
    assert_string_equal(test_replies(client, NULL), want);
    assert_int_equal(metric_sum(METRIC_long_commands) - before, sliced);
}

/* Every other field expires, so that they are counted in time slices. The numbers of the logged
 * fields have five digits. */
static void a_large_hash_hides_and_logs_what_has_expired(void **state)
{
    enum { FIELDS = 5000 };
    char text[400];
    for (unsigned i = 10000; i < 10000 + FIELDS; i++) {
        int len = snprintf(text, sizeof(text), "hsetex h px %d fields 1 %u %s\r\n",
                           i % 2 ? 1000 : 100000, i, i % 2 ? "gone" : "kept");
        test_send(client, text, (size_t)len);
        assert_string_equal(test_replies(client, NULL), ":1\r\n");
    }
    struct test_log *log = test_log_new(node);
    assert_queued_hlen("5000", false);
    test_node_advance(node, 2000);
    SAYS("hlen h", ":2500\r\n");
    assert_queued_hlen("2500", true);
    TEST_SEND(client, "hrandfield h 100 withvalues\r\nhrandfield h -99 withvalues\r\nhvals h\r\n"
                      "hscan h 0 count 100\r\n");
    const char *replies = test_replies(client, NULL);
    assert_true(strstr(replies, "*200\r\n") && strstr(replies, "*2500\r\n"));
    assert_null(strstr(replies, "gone"));
    assert_string_equal(test_log_take(log), "");
    SAYS("hdel h none", ":0\r\n");
    uint8_t logged[FIELDS] = {0};
    for (const char *at = test_log_take(log); (at = strstr(at, " 1")); at++)
        logged[atoi(at) - 10000]++;
    for (unsigned i = 0; i < FIELDS; i++)
        assert_int_equal(logged[i], i % 2);
    test_log_free(log);
}

static void assert_keyspace(const char *lines)
{
    char text[256];
    TEST_SEND(client, "INFO keyspace\r\n");
    const char *info = strstr(test_replies(client, NULL), "# Keyspace\r\n");
    assert_non_null(info);
    snprintf(text, sizeof(text), "# Keyspace\r\n%s\r\n", lines);
    assert_string_equal(info, text);
}

#define DB(number, keys, expires, timed) \
    "db" number ":keys=" keys ",expires=" expires ",avg_ttl=0,subexpiry=" timed "\r\n"

/* subexpiry counts the hashes with field TTLs. */
static void info_counts_hashes_with_ttls(void **state)
{
    SAYS("mset s 1 t 2", "+OK\r\n");
    SAYS("hset h a 1 b 2", ":2\r\n");
    assert_keyspace(DB("0", "3", "0", "0"));
    SAYS("hexpire h 100 FIELDS 2 a b", "*2\r\n:1\r\n:1\r\n");
    assert_keyspace(DB("0", "3", "0", "1"));
    SAYS("copy h h2", ":1\r\n");
    SAYS("copy h h3", ":1\r\n");
    SAYS("copy h h4 db 1", ":1\r\n");
    SAYS("move h3 1", ":1\r\n");
    SAYS("rename h2 h5", "+OK\r\n");
    assert_keyspace(DB("0", "4", "0", "2") DB("1", "2", "0", "2"));
    SAYS("hpersist h FIELDS 1 a", "*1\r\n:1\r\n");
    SAYS("hdel h5 a", ":1\r\n");
    assert_keyspace(DB("0", "4", "0", "2") DB("1", "2", "0", "2"));
    SAYS("hset h b 3", ":0\r\n");
    SAYS("rename s h5", "+OK\r\n"); /* overwrites a hash with field TTLs */
    assert_keyspace(DB("0", "3", "0", "0") DB("1", "2", "0", "2"));
    SAYS("swapdb 0 1", "+OK\r\n");
    assert_keyspace(DB("0", "2", "0", "2") DB("1", "3", "0", "0"));
    SAYS("del h3", ":1\r\n");
    SAYS("persist h4", ":0\r\n");
    SAYS("set h5 v", "+OK\r\n");
    assert_keyspace(DB("0", "2", "0", "1") DB("1", "3", "0", "0"));
    SAYS("flushdb", "+OK\r\n");
    SAYS("hset h a 1", ":1\r\n");
    assert_keyspace(DB("0", "1", "0", "0") DB("1", "3", "0", "0"));
    SAYS("hexpire h 100 FIELDS 1 a", "*1\r\n:1\r\n");
    TEST_SAYS(client, "FLUSHALL\r\nSET s 1\r\n", "+OK\r\n+OK\r\n");
    assert_keyspace(DB("0", "1", "0", "0"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(ttls_are_set_and_returned),
        TEST(conditions_are_those_of_expire),
        TEST(a_past_time_deletes),
        TEST(other_writes_keep_or_clear_the_ttl),
        TEST(hgetex_hsetex_and_hgetdel),
        TEST(errors_match_redis),
        TEST(a_field_is_gone_when_its_time_has_passed),
        TEST(a_hash_is_gone_with_its_last_field),
        TEST(active_expiry_is_incremental),
        TEST(active_expiry_skips_later_fields),
        TEST(active_expiry_drains_a_large_hash),
        TEST(a_large_hash_delays_no_key),
        TEST(ttl_flag_clears_after_the_last_ttl),
        TEST(ttl_flag_clears_on_a_replica),
        TEST(a_replica_gets_past_a_crowded_bucket),
        TEST(propagation_suits_redis_74),
        TEST(events_are_those_of_redis),
        TEST(a_large_hash_hides_and_logs_what_has_expired),
        TEST(info_counts_hashes_with_ttls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
