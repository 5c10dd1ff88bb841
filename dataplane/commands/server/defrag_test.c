/* Forced moves of all value types must be invisible to commands. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "hash.h"
#include "list.h"
#include "metrics.h"
#include "object_defrag.h"
#include "set.h"
#include "test_node.h"
#include "xstream.h"
#include "zset.h"

#define RANDOM_COMMANDS 20000
#define STEP_MOVES_MAX 24 /* a slice reads the clock after each step */
#define PAD "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789"

static struct test_node *node;
static struct test_client *client;
static struct ks *ks;
static struct ks_defrag pass;

static __attribute__((format(printf, 1, 2))) const char *run(const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text) - 2, format, args);
    va_end(args);
    memcpy(text + len, "\r\n", 2);
    test_send(client, text, (size_t)len + 2);
    const char *reply = test_replies(client, NULL);
    if (reply[0] == '-')
        fail_msg("%.*s: %s", len, text, reply);
    return reply;
}

static void pass_begin(void)
{
    pass = (struct ks_defrag){.ops = &object_defrag_ops, .mover.forced = true};
}

static int setup(void **state)
{
    node = test_node_new(1);
    test_node_config(node, "enable-debug-command", "yes");
    test_node_config(node, "list-max-listpack-size", "4");
    test_node_config(node, "list-compress-depth", "1");
    test_node_config(node, "stream-node-max-entries", "3");
    client = test_connect(node, 0);
    ks = test_worker(node, 0)->ks;
    pass_begin();
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void value_validate(void *arg, const struct entry *e)
{
    switch (entry_type(e)) {
    case OBJ_HASH:
        hash_validate(entry_object(e));
        break;
    case OBJ_LIST:
        list_validate(entry_object(e));
        break;
    case OBJ_SET:
        set_validate(entry_object(e));
        break;
    case OBJ_ZSET:
        zset_validate(entry_object(e));
        break;
    case OBJ_STREAM:
        xstream_validate(entry_object(e));
        break;
    default:
        break;
    }
}

struct outcome {
    char digest[64];
    uint64_t used_bytes, changes, replies_hash;
};

static void outcome_take(struct outcome *o)
{
    ks_scan(ks, KS_DATABASE_0, 0, UINT32_MAX, value_validate, NULL);
    snprintf(o->digest, sizeof(o->digest), "%s", run("DEBUG DIGEST"));
    o->used_bytes = ks_used_bytes(ks->shared);
    o->changes = ks_changes(ks->shared);
}

/* Runs a whole pass, which must change nothing. Returns its number of steps. */
static unsigned pass_run(uint64_t least_moves)
{
    struct outcome before = {0}, after = {0};
    uint64_t hits = metric_sum(METRIC_defrag_hits), misses = metric_sum(METRIC_defrag_misses);
    unsigned steps = 0;
    outcome_take(&before);
    for (pass_begin(); ks_defrag_step(ks, &pass); steps++) {
        assert_in_range(pass.mover.hits, 0, STEP_MOVES_MAX);
        test_node_run(node);
    }
    outcome_take(&after);
    assert_memory_equal(&before, &after, sizeof(before));
    assert_in_range(metric_sum(METRIC_defrag_hits) - hits, least_moves, UINT32_MAX);
    assert_int_equal(metric_sum(METRIC_defrag_misses), misses);
    return steps;
}

static void shared_nodes_check(uint64_t nodes)
{
    run("COPY k copy");
    uint64_t hits = metric_sum(METRIC_defrag_hits);
    pass_run(2);
    assert_in_range(metric_sum(METRIC_defrag_hits) - hits, 2, 20);
    run("DEL copy");
    pass_run(0); /* the copy is freed meanwhile */
    pass_run(nodes);
    run("DEL k");
}

static void test_filters_and_documents_move_unless_shared(void **state)
{
    for (unsigned i = 0; i < 500; i++)
        run("BF.INSERT k CAPACITY 300000 ITEMS %u", i);
    shared_nodes_check(100);
    run("JSON.SET k $ []");
    pass_run(1);
    for (unsigned i = 0; i < 5000; i++)
        run("JSON.ARRAPPEND k $ '[%u,\"" PAD "\"]'", i);
    shared_nodes_check(90);
}

/* Each format makes one element of the key k; a large value needs `blocks` blocks for each. */
static const struct {
    const char *format, *then;
    unsigned blocks;
    bool embedded; /* a small value is part of its entry */
} kinds[] = {
    {"HSET k f%u v" PAD PAD, NULL, 1, true},
    {"SADD k m%u" PAD PAD, NULL, 1, true},
    {"ZADD k 1 m%u" PAD PAD, NULL, 1, false},
    {"RPUSH k a b c %u", NULL, 2, true},
    {"XADD k %u-1 f v", "XREADGROUP GROUP g c%u STREAMS k >", 1, false},
    {"SETRANGE k %u0000 x", NULL, 0, false},
};

static void test_all_blocks_of_each_type_move(void **state)
{
    for (unsigned kind = 0; kind < count_of(kinds); kind++) {
        run("FLUSHALL");
        if (kinds[kind].format[0] == 'X')
            run("XGROUP CREATE k g 0 MKSTREAM");
        for (unsigned i = 1; i <= 1000; i++) {
            run(kinds[kind].format, i);
            if (kinds[kind].then)
                run(kinds[kind].then, kinds[kind].format[0] == 'X' ? i % 5 : i);
            if (i == 3)
                pass_run(kinds[kind].embedded ? 2 : 3);
        }
        assert_in_range(pass_run(600 + 400 * kinds[kind].blocks), 100, 10000);
    }
}

static void test_all_nodes_of_a_sorted_set_move(void **state)
{
    enum { KEY = 3, TREE = 1, LEAVES = 2048 / 32, INNER = 5, DIRECTORY = 4, INDEX = 17 };
    for (unsigned i = 1; i <= 2048; i++) {
        run("ZADD k %u m%u", i, i);
        if (i == 3)
            pass_run(2);
    }
    assert_in_range(pass_run(KEY + TREE + LEAVES + INNER + DIRECTORY + INDEX), 5, 10000);
}

static void test_all_buckets_of_a_table_move(void **state)
{
    enum { KEY = 3, DICT = 2, SEGMENTS = 5, BUCKETS = 125, EMPTY_MAX = 3 };
    static const char *const formats[] = {"HSETEX k EX 1000 FIELDS 1 f%u v", "HSET k f%u v",
                                          "SADD k %u", "SADD k m%u"};
    for (unsigned kind = 0; kind < count_of(formats); kind++) {
        run("FLUSHALL");
        for (unsigned i = 1; i <= 1000; i++) {
            run(formats[kind], i);
            if (i == 3)
                pass_run(2);
        }
        assert_in_range(pass_run(KEY + DICT + SEGMENTS + BUCKETS - EMPTY_MAX), 10, 10000);
    }
}

static void test_a_move_is_not_a_change(void **state)
{
    run("HELLO 3");
    run("CLIENT TRACKING ON");
    run("SELECT 3");
    run("SET s v EX 100");
    run("HSET h f v");
    run("GET s");
    run("HGET h f");
    test_node_advance(node, 5000);
    run("WATCH s h");
    uint64_t keys = metric_sum(METRIC_defrag_key_hits);
    pass_run(4);
    assert_int_equal(metric_sum(METRIC_defrag_key_hits) - keys, 2);
    assert_string_equal(run("OBJECT IDLETIME s"), ":5\r\n");
    assert_string_equal(run("MULTI\r\nTTL s\r\nEXEC"), "+OK\r\n+QUEUED\r\n*1\r\n:95\r\n");
}

/* Each takes one number. Those that create keys come first. */
static const char *const commands[] = {
    "XGROUP CREATE x g 0 MKSTREAM",
    "HSET h f%u " PAD,
    "HSET ht f%u v",
    "HEXPIRE ht 1000 FIELDS 1 f%u",
    "HSET {h}%u f v",
    "SADD s m%u",
    "SADD i %u",
    "ZINCRBY z 7 m%u",
    "LPUSH l %u a b",
    "RPUSH l %u",
    "XADD x * f %u",
    "XREADGROUP GROUP g c%u COUNT 1 STREAMS x >",
    "SETRANGE big %u000 " PAD,
    "SETBIT big %u001 1",
    "SET {k}%u " PAD " EX 1000",
    "HDEL h f%u",
    "HDEL ht f%u",
    "SREM s m%u",
    "ZREM z m%u",
    "ZRANK z m%u",
    "LINDEX l %u",
    "RPOP l 3",
    "XTRIM x MAXLEN 2%u",
    "XAUTOCLAIM x g c%u 0 0 COUNT 2 JUSTID",
    "DEL {k}%u",
};

static void random_run(struct outcome *o, bool moves)
{
    struct rng rng;
    rng_seed(&rng, 1);
    run("%s", commands[0]);
    for (unsigned i = 0; i < RANDOM_COMMANDS; i++) {
        const char *format = commands[1 + rng_below(&rng, count_of(commands) - 1)];
        unsigned number = (unsigned)rng_below(&rng, format[0] == 'X' ? 9 : 1500);
        o->replies_hash = 31 * o->replies_hash + key_hash(slice_str(run(format, number)));
        if (moves && !ks_defrag_step(ks, &pass))
            pass_begin();
    }
    outcome_take(o);
}

static void test_values_may_change_between_steps(void **state)
{
    struct outcome with = {0}, without = {0};
    uint64_t hits = metric_sum(METRIC_defrag_hits);
    random_run(&without, false);
    teardown(state);
    setup(state);
    random_run(&with, true);
    assert_in_range(metric_sum(METRIC_defrag_hits) - hits, RANDOM_COMMANDS, UINT32_MAX);
    assert_memory_equal(&with, &without, sizeof(with));
}

/* The cursor of one value is applied to a value of another type and size. */
static void test_a_key_may_be_replaced_between_steps(void **state)
{
    for (unsigned round = 0; round < count_of(kinds) * count_of(kinds); round++) {
        unsigned kind = round % 2 ? round / count_of(kinds) : round / 2 % count_of(kinds);
        run("DEL k");
        for (unsigned i = 1; i <= (round % 3 ? 200 : 2); i++)
            run(kinds[kind].format, i);
        for (unsigned i = 0; i < 1 + round % 40; i++)
            if (!ks_defrag_step(ks, &pass))
                pass_begin();
        ks_scan(ks, KS_DATABASE_0, 0, UINT32_MAX, value_validate, NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_filters_and_documents_move_unless_shared, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_all_blocks_of_each_type_move, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_nodes_of_a_sorted_set_move, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_buckets_of_a_table_move, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_move_is_not_a_change, setup, teardown),
        cmocka_unit_test_setup_teardown(test_values_may_change_between_steps, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_key_may_be_replaced_between_steps, setup, teardown),
    };
    return cmocka_run_group_tests_name("defrag", tests, NULL, NULL);
}
