/* Keyspace events: who is told what, in which order. */
#include "claim.h"
#include "metrics.h"
#include "one_client.h"

static struct test_client *listener;

static int setup_listening(void **state)
{
    (void)setup(state);
    listener = test_connect(node, 0);
    test_node_config(node, "notify-keyspace-events", "KEAnm");
    TEST_SEND(listener, "PSUBSCRIBE __keyevent@0__:*\r\n");
    test_replies(listener, NULL);
    return 0;
}

/* "event key" of what was heard, joined by commas. */
static const char *heard(void)
{
    static char text[4096];
    size_t len;
    char *at = strdup(test_replies(listener, &len)), *line, *rest = at;
    text[0] = '\0';
    for (unsigned n = 0; (line = strtok_r(rest, "\n", &rest));) {
        if (*line == '*')
            n = 0;
        if (*line == '$' || *line == '*')
            continue;
        line[strcspn(line, "\r")] = '\0';
        n++;
        if (n == 3)
            strcat(strcat(text, text[0] ? "," : ""), line + strlen("__keyevent@0__:"));
        if (n == 4)
            strcat(strcat(text, " "), line);
    }
    free(at);
    return text;
}

#define HEARD(text, want)                   \
    do {                                    \
        TEST_SEND(client, text "\r\n");     \
        assert_string_equal(heard(), want); \
    } while (0)

static void events_of_lists(void **state)
{
    HEARD("rpush l 1 2 3", "new l,rpush l");
    HEARD("lpush l 0", "lpush l");
    HEARD("lset l 0 x", "lset l");
    HEARD("linsert l before x y", "linsert l");
    HEARD("linsert l before none y", "");
    HEARD("lrem l 1 y", "lrem l");
    HEARD("lrem l 1 y", "");
    HEARD("lmove l m left right", "new m,rpush m,lpop l");
    HEARD("lmove m m left right", "rpush m,lpop m");
    HEARD("lpop m", "lpop m,del m");
    HEARD("ltrim l 1 0", "ltrim l,del l");
    HEARD("llen l", "keymiss l");
    HEARD("lpushx l 1", "");
}

static void events_of_fields_set_in_the_past(void **state)
{
    HEARD("hsetex h PXAT 1 FIELDS 1 a 1", "new h,hset h,hdel h,del h");
    HEARD("hset h a 1 b 2", "new h,hset h");
    HEARD("hsetex h PXAT 1 FIELDS 1 c 3", "hset h,hdel h");
    HEARD("hsetex h PXAT 1 FIELDS 1 a 1", "hset h,hdel h");
    HEARD("hsetex h PXAT 1 FIELDS 2 b 2 c 3", "hset h,hdel h,del h");
}

static void events_of_who_waited(void **state)
{
    struct test_client *waits = test_connect(node, 0);
    TEST_SAYS(waits, "BLMOVE a b LEFT RIGHT 0\r\n", "");
    HEARD("rpush a 1", "new a,rpush a,new b,rpush b,lpop a,del a");
    assert_string_equal(test_replies(waits, NULL), "$1\r\n1\r\n");
}

static void events_of_strings(void **state)
{
    HEARD("set k 1", "new k,set k");
    HEARD("set k 1 nx", "");
    HEARD("setnx k 1", "");
    HEARD("incr k", "incrby k");
    HEARD("decrby k 3", "incrby k");
    HEARD("incrbyfloat k 1.5", "incrbyfloat k");
    HEARD("append k x", "append k");
    HEARD("incr k", "");
    HEARD("setrange k 1 abc", "setrange k");
    HEARD("setrange k 1 \"\"", "");
    HEARD("setbit k 1 1", "setbit k");
    HEARD("bitop not n k", "new n,set n");
    HEARD("bitop not n none", "keymiss none,del n");
    HEARD("pfadd p a", "new p,pfadd p");
    HEARD("pfadd p a", "");
    HEARD("setex k 100 v", "set k,expire k");
    HEARD("getex k persist", "persist k");
    HEARD("getex k persist", "");
    HEARD("getex k ex 10", "expire k");
    HEARD("getset k v", "set k");
    HEARD("mset k 1 l 2", "set k,new l,set l");
    HEARD("msetnx k 1 m 2", "");
    HEARD("getdel k", "del k");
    HEARD("getdel k", "keymiss k");
}

static void events_of_keys(void **state)
{
    HEARD("mset a 1 b 2 c 3", "new a,set a,new b,set b,new c,set c");
    HEARD("rename a b", "new b,rename_from a,rename_to b");
    HEARD("rename b b", "");
    HEARD("renamenx b c", "");
    HEARD("copy b c", "");
    HEARD("copy b c replace", "new c,copy_to c");
    HEARD("expire b 100", "expire b");
    HEARD("persist b", "persist b");
    HEARD("persist b", "");
    HEARD("expire b -1", "del b");
    HEARD("del b c none", "del c");
    HEARD("set u 1", "new u,set u");
    HEARD("unlink u", "del u");
    HEARD("multi\r\nset x 1\r\ndel x\r\nexec", "new x,set x,del x");
}

static void events_of_hashes_and_sets(void **state)
{
    HEARD("hset h a 1 b 2", "new h,hset h");
    HEARD("hsetnx h a 1", "");
    HEARD("hmset h a 1", "hset h");
    HEARD("hincrby h a 1", "hincrby h");
    HEARD("hincrbyfloat h a 1", "hincrbyfloat h");
    HEARD("hdel h x", "");
    HEARD("hdel h a b", "hdel h,del h");
    HEARD("sadd s 1 2 3", "new s,sadd s");
    HEARD("sadd s 1", "");
    HEARD("sadd t 2", "new t,sadd t");
    HEARD("srem s 1", "srem s");
    HEARD("smove s t 2", "srem s");
    HEARD("smove s t 3", "srem s,del s,sadd t");
    HEARD("sunionstore d t none", "keymiss none,new d,sunionstore d");
    HEARD("sinterstore d t none", "keymiss none,del d");
    HEARD("sdiffstore d none", "keymiss none");
    HEARD("spop t 1", "spop t");
    HEARD("spop t 9", "spop t,del t");
}

static void events_of_expiry(void **state)
{
    HEARD("set k v px 10", "new k,set k,expire k");
    test_node_advance(node, 20);
    HEARD("get k", "expired k,keymiss k");
    HEARD("set k v px 10", "new k,set k,expire k");
    test_node_advance(node, 20);
    HEARD("set k w px 10", "expired k,new k,set k,expire k");
    test_node_advance(node, 20);
    HEARD("set k w", "expired k,new k,set k");
}

struct repeated_case {
    const char *request, *events;
    unsigned hits, misses;
};

/* Runs the request, while the key `claimed` is claimed at first unless it is NULL. */
static void expect_once(const struct repeated_case *c, const char *claimed)
{
    struct ks *ks = test_worker(node, 0)->ks;
    struct claim *claim = claim_new(1);
    uint64_t hits = metric_sum(METRIC_keyspace_hits), misses = metric_sum(METRIC_keyspace_misses);
    uint64_t repetitions = metric_sum(METRIC_long_commands);
    if (claimed) {
        struct key key = key_of(slice_str(claimed));
        claim_add_key(claim, &key, true);
        claim_show(claim);
        assert_true(ks_claim(ks, claim, NULL, NULL));
        ks_claim_enter(ks, claim, ks->now_ms);
        assert_true(ks_claim_open(ks, claim, SLOTS));
        ks_claim_leave(ks);
    }
    test_send(client, c->request, strlen(c->request));
    if (claimed) {
        ks_claim_enter(ks, claim, ks->now_ms);
        assert_true(ks_claim_close(ks, claim, SLOTS));
        ks_claim_leave(ks);
        ks_claim_release(ks, claim);
    }
    claim_free(claim);
    test_node_run(node);
    test_replies(client, NULL);
    char found[512], wanted[512];
    snprintf(found, sizeof(found), "%s%s, %d hits, %d misses, repeated %d", c->request, heard(),
             (int)(metric_sum(METRIC_keyspace_hits) - hits),
             (int)(metric_sum(METRIC_keyspace_misses) - misses),
             metric_sum(METRIC_long_commands) > repetitions);
    snprintf(wanted, sizeof(wanted), "%s%s, %u hits, %u misses, repeated 1", c->request, c->events,
             c->hits, c->misses);
    assert_string_equal(found, wanted);
}

static void long_command_counts_once(void **state)
{
    static const struct repeated_case cases[] = {
        {"sunion none s none\r\n", "keymiss none,keymiss none", 1, 2},
        {"sunionstore d none s\r\n", "keymiss none", 1, 1},
        {"zunion 2 none s\r\n", "keymiss none", 1, 1},
        {"smembers s\r\n", "", 1, 0},
        {"sort s limit 0 1 get w_*\r\n", "keymiss w_1", 1, 1},
        {"bitop or d none big\r\n", "keymiss none", 1, 1},
        {"get big\r\n", "", 1, 0},
        {"getex big\r\n", "", 1, 0},
        {"mget none big\r\n", "keymiss none", 1, 1},
        {"eval \"return #redis.call('sunion', 'none', 's')\" 2 none s\r\n", "keymiss none", 1, 1},
    };
    test_node_config(node, "notify-keyspace-events", "Em");
    HEARD("eval \"for i = 1, 2000 do redis.call('sadd', 's', i) end\" 1 s", "");
    HEARD("setrange big 30000000 x", "");
    for (size_t i = 0; i < count_of(cases); i++) {
        expect_once(&cases[i], NULL);
        HEARD("get none", "keymiss none");
    }
    /* A rollback drops the events, so the second run must publish them. */
    HEARD("eval \"redis.call('sunion', 'none', 's') redis.call('get', 'other')\" 2 none s",
          "keymiss none,keymiss other");
}

/* Returns the events of a blocked read that so many entries wake. */
static const char *woken_read_events(const char *entries)
{
    char script[128];
    struct test_client *reader = test_connect(node, 0);
    TEST_SEND(reader, "xread block 0 streams none x $ $\r\n");
    (void)heard();
    int len = snprintf(script, sizeof(script),
                       "eval \"for i = 1, %s do redis.call('xadd', 'x', '*', 'f', i) end\" 1 x\r\n",
                       entries);
    test_send(client, script, (size_t)len);
    return heard();
}

static void long_woken_command_counts_once(void **state)
{
    test_node_config(node, "notify-keyspace-events", "Em");
    char *of_short_read = strdup(woken_read_events("1"));
    assert_non_null(strstr(of_short_read, "keymiss none"));
    assert_string_equal(woken_read_events("2000"), of_short_read);
    free(of_short_read);
}

static void command_that_meets_a_claim_counts_once(void **state)
{
    static const struct repeated_case cases[] = {
        {"sort l by w_*\r\n", "keymiss w_1,keymiss w_3", 2, 2},
        {"sort l get w_* store d\r\n", "keymiss w_1,keymiss w_3", 2, 2},
        {"get w_2\r\n", "", 1, 0},
        {"strlen w_2\r\n", "", 1, 0},
        {"getex w_2\r\n", "", 1, 0},
        {"getset w_2 5\r\n", "", 1, 0},
        {"hlen w_2\r\n", "", 1, 0},
        {"object encoding w_2\r\n", "", 1, 0},
        {"mget w_1 w_2\r\n", "keymiss w_1", 1, 1},
        {"exists w_1 w_2\r\n", "keymiss w_1", 1, 1},
    };
    test_node_config(node, "notify-keyspace-events", "Em");
    HEARD("rpush l 1 2 3", "");
    HEARD("set w_2 5", "");
    for (size_t i = 0; i < count_of(cases); i++)
        expect_once(&cases[i], "w_2");
}

static void classes_choose(void **state)
{
    test_node_config(node, "notify-keyspace-events", "El");
    HEARD("rpush l 1", "rpush l");
    HEARD("lpop l", "lpop l");
    test_node_config(node, "notify-keyspace-events", "KA");
    HEARD("rpush l 1", "");
    TEST_SEND(listener, "SUBSCRIBE __keyspace@0__:l\r\n");
    test_replies(listener, NULL);
    TEST_SEND(client, "lpop l\r\n");
    assert_string_equal(test_replies(listener, NULL),
                        "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:l\r\n$4\r\nlpop\r\n"
                        "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:l\r\n$3\r\ndel\r\n");
    test_node_config(node, "notify-keyspace-events", "");
    HEARD("rpush l 1", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(events_of_lists, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(events_of_fields_set_in_the_past, setup_listening,
                                        teardown),
        cmocka_unit_test_setup_teardown(events_of_who_waited, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(events_of_strings, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(events_of_keys, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(events_of_hashes_and_sets, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(events_of_expiry, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(long_command_counts_once, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(command_that_meets_a_claim_counts_once, setup_listening,
                                        teardown),
        cmocka_unit_test_setup_teardown(long_woken_command_counts_once, setup_listening, teardown),
        cmocka_unit_test_setup_teardown(classes_choose, setup_listening, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
