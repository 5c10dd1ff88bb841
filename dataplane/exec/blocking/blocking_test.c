/* Clients that wait for keys: on one lcore and on several. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "blocking.h"
#include "clock.h"
#include "metrics.h"
#include "qsbr.h"
#include "test_node.h"

#define LCORES 3
#define CLIENTS 4
#define ALONE 200 /* loops of one lcore: more than a transaction takes */

struct fixture {
    struct test_node *node;
    struct test_client *writer, *c[CLIENTS];
};

/* The writer lives on lcore 0, the others are spread over all. */
static int setup(void **state)
{
    static struct fixture f;
    f.node = test_node_new(LCORES);
    f.writer = test_connect(f.node, 0);
    for (unsigned i = 0; i < CLIENTS; i++)
        f.c[i] = test_connect(f.node, (i + 1) % LCORES);
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    test_node_free(f->node);
    return 0;
}

static void expect(struct test_client *c, const char *want)
{
    assert_string_equal(test_replies(c, NULL), want);
}

static void expect_blocked(struct fixture *f, unsigned count)
{
    assert_int_equal(blocking_clients(test_node_shared(f->node)), count);
}

static void test_served_by_push(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    assert_true(test_is_waiting(f->c[0]));
    expect_blocked(f, 1);
    TEST_SAYS(f->writer, "RPUSH k a b\r\nLLEN k\r\n", ":2\r\n:1\r\n");
    expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\na\r\n");
    expect_blocked(f, 0);
    TEST_SAYS(f->c[0], "BRPOP none k 0\r\nEXISTS k\r\n", "*2\r\n$1\r\nk\r\n$1\r\nb\r\n:0\r\n");
}

static void test_order_of_arrival(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < CLIENTS; i++)
        TEST_SAYS(f->c[i], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH k 1 2 3\r\nLLEN k\r\n", ":3\r\n:0\r\n");
    expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
    expect(f->c[1], "*2\r\n$1\r\nk\r\n$1\r\n2\r\n");
    expect(f->c[2], "*2\r\n$1\r\nk\r\n$1\r\n3\r\n");
    expect(f->c[3], "");
    TEST_SAYS(f->writer, "RPUSH k 4 5\r\n", ":2\r\n");
    expect(f->c[3], "*2\r\n$1\r\nk\r\n$1\r\n4\r\n");
    TEST_SAYS(f->writer, "LRANGE k 0 -1\r\n", "*1\r\n$1\r\n5\r\n");
}

/* Its keys lie in different slots, so that it is handed over. */
static void test_several_keys(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP a b c 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP b 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH b 1 2\r\nLLEN b\r\n", ":2\r\n:0\r\n");
    expect(f->c[0], "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
    expect(f->c[1], "*2\r\n$1\r\nb\r\n$1\r\n2\r\n");
    TEST_SAYS(f->writer, "RPUSH a 1\r\nRPUSH c 1\r\nLLEN a\r\n", ":1\r\n:1\r\n:1\r\n");
    expect(f->c[0], "");
}

static void test_first_named_key_after_exec(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP a b 0\r\n", "");
    TEST_SAYS(f->writer, "MULTI\r\nRPUSH b 1\r\nLLEN b\r\nRPUSH a 2\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n:1\r\n:1\r\n");
    expect(f->c[0], "*2\r\n$1\r\na\r\n$1\r\n2\r\n");
    TEST_SAYS(f->writer, "LLEN a\r\nLLEN b\r\n", ":0\r\n:1\r\n");
}

/* The writer's lcore goes on while the others, whose clients wait, are late. */
static void say_alone(struct fixture *f, const char *text)
{
    test_stream_push(f->writer->stream, text, strlen(text));
    for (unsigned i = 0; i < ALONE; i++)
        test_lcore_run(f->node, 0);
    test_node_run(f->node);
}

/* The first one's error leaves the elements to the second, who is handed over only then: behind the
 * first, but before the writer's next command, which waits already. */
static void test_handed_over_behind_another(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BRPOPLPUSH a x 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP a x 0\r\n", "");
    say_alone(f, "MULTI\r\nFLUSHALL\r\nRPUSH a 1 2\r\nZADD x 1 m\r\nEXEC\r\nLRANGE a 0 -1\r\n");
    expect(f->writer, "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n:2\r\n:1\r\n"
                      "*1\r\n$1\r\n2\r\n");
    expect(f->c[0], "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n");
    expect(f->c[1], "*2\r\n$1\r\na\r\n$1\r\n1\r\n");
}

/* They have a key in common: the second one's claim waits for the first one's, and what it is to
 * get is seen by nobody meanwhile. */
static void test_handed_over_at_once(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BZPOPMIN b x 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP a b 0\r\n", "");
    say_alone(f, "MULTI\r\nFLUSHALL\r\nZADD x 1 m\r\nRPUSH a 1 2\r\nEXEC\r\nLRANGE a 0 -1\r\n");
    expect(f->writer, "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n:1\r\n:2\r\n"
                      "*1\r\n$1\r\n2\r\n");
    expect(f->c[0], "*3\r\n$1\r\nx\r\n$1\r\nm\r\n$1\r\n1\r\n");
    expect(f->c[1], "*2\r\n$1\r\na\r\n$1\r\n1\r\n");
}

static struct fixture *overtaken; /* once */

/* Between an element's arrival and its service FLUSHALL gets its claim, on another lcore. */
static void overtake(void *arg, const struct key *key)
{
    struct fixture *f = overtaken;
    overtaken = NULL;
    for (int i = 0; f && i < ALONE; i++)
        test_lcore_run(f->node, 2);
}

/* The element is there for who waits; all else goes. */
static void overtake_by(struct fixture *f, const char *request, const char *reply)
{
    static const char *const waits[] = {"BLPOP k 0\r\n", "BLPOP other k 0\r\n"};
    struct ks *ks = test_worker(f->node, 0)->ks;
    void (*on_add)(void *arg, const struct key *key) = ks->on_add;
    for (size_t i = 0; i < count_of(waits); i++) {
        test_send(f->c[0], waits[i], strlen(waits[i]));
        expect_blocked(f, 1);
        test_stream_push(f->c[1]->stream, request, strlen(request));
        test_stream_push(f->writer->stream, "RPUSH k 1 2\r\n", strlen("RPUSH k 1 2\r\n"));
        overtaken = f;
        ks->on_add = overtake;
        test_lcore_run(f->node, 0);
        ks->on_add = on_add;
        assert_null(overtaken);
        test_node_run(f->node);
        expect(f->writer, ":2\r\n");
        expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
        expect(f->c[1], reply);
        TEST_SAYS(f->writer, "DBSIZE\r\n", ":0\r\n");
    }
}

static void test_overtaken_by_flushall(void **state)
{
    overtake_by(*state, "FLUSHALL\r\n", "+OK\r\n");
}

static void test_overtaken_by_flushall_in_exec(void **state)
{
    overtake_by(*state, "MULTI\r\nFLUSHALL\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

static void test_overtaken_by_flushall_in_script(void **state)
{
    overtake_by(*state, "EVAL \"return redis.call('FLUSHALL')\" 0\r\n", "+OK\r\n");
}

#define INVALIDATED(key) ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\n" key "\r\n"

/* As in Redis: the push is reported before the reply, the client's own change after it, and with
 * NOLOOP not at all. */
static void test_invalidation_follows_the_reply(void **state)
{
    static const char *const moves[] = {"BLMOVE s d LEFT LEFT 0\r\n", "BRPOPLPUSH s d 0\r\n"};
    static const char *const pushes[] = {"RPUSH s x\r\n",
                                         "MULTI\r\nRPUSH s x\r\nLLEN d\r\nEXEC\r\n"};
    struct fixture *f = *state;
    for (unsigned i = 0; i < 8 * LCORES; i++) {
        struct test_client *c = test_connect(f->node, i / 8);
        const char *move = moves[i % 2], *push = pushes[i / 2 % 2];
        bool noloop = i / 4 % 2;
        TEST_SEND(c, "DEL d\r\nHELLO 3\r\nCLIENT TRACKING ON\r\n");
        if (noloop)
            TEST_SEND(c, "CLIENT TRACKING ON NOLOOP\r\n");
        TEST_SEND(c, "EXISTS s d\r\n");
        test_replies(c, NULL);
        test_send(c, move, strlen(move));
        test_send(f->writer, push, strlen(push));
        expect(c, noloop ? INVALIDATED("s") "$1\r\nx\r\n"
                         : INVALIDATED("s") "$1\r\nx\r\n" INVALIDATED("d"));
        TEST_SEND(f->writer, "DEL d\r\n");
        expect(c, noloop ? INVALIDATED("d") : "");
        test_stream_reset(c->stream);
    }
}

/* With BCAST the client hears of the push and of its own pop. */
static void test_invalidation_follows_the_reply_of_a_pop(void **state)
{
    struct fixture *f = *state;
    TEST_SEND(f->c[0], "HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n");
    test_replies(f->c[0], NULL);
    TEST_SAYS(f->c[0], "BZPOPMIN z 0\r\n", "");
    TEST_SAYS(f->writer, "ZADD z 1 m\r\n", ":1\r\n");
    expect(f->c[0], INVALIDATED("z") "*3\r\n$1\r\nz\r\n$1\r\nm\r\n,1\r\n" INVALIDATED("z"));
}

struct holder {
    struct ks *ks;
    uint16_t slot;
    int64_t until_ms;
    atomic_bool holds;
};

static void *hold(void *arg)
{
    struct holder *h = arg;
    qsbr_register();
    metrics_attach(2);
    ks_lock(h->ks, h->slot);
    atomic_store(&h->holds, true);
    while (clock_wall_refresh_ms() <= h->until_ms)
        usleep(1000);
    ks_unlock(h->ks, h->slot);
    qsbr_unregister();
    return NULL;
}

/* Who had locked the key before may have found it expired: then it is for the one who waits, too.
 * With so many keys he is handed over to his own lcore. */
static void test_expired_while_another_had_it(void **state)
{
    struct fixture *f = *state;
    char text[128];
    pthread_t thread;
    TEST_SAYS(f->c[0], "BLPOP k 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 0\r\n", "");
    struct ks *ks = test_worker(f->node, 1)->ks;
    struct holder h = {.ks = test_worker(f->node, 2)->ks, .until_ms = clock_wall_refresh_ms() + 50};
    h.slot = key_in(ks->databases[0], slice_str("k")).slot;
    snprintf(text, sizeof(text), "MULTI\r\nRPUSH k v\r\nPEXPIREAT k %lld\r\nEXEC\r\n",
             (long long)h.until_ms);
    test_stream_push(f->writer->stream, text, strlen(text));
    for (int i = 0; i < ALONE; i++)
        test_lcore_run(f->node, 0);
    assert_int_equal(pthread_create(&thread, NULL, hold, &h), 0);
    while (!atomic_load(&h.holds))
        sched_yield();
    ks->follows_clock = true;
    test_lcore_run(f->node, 1);
    ks->follows_clock = false;
    qsbr_offline();
    pthread_join(thread, NULL);
    qsbr_online();
    expect(f->c[0], "");
    expect_blocked(f, 1);
}

/* It was run on the writer's lcore and found nothing: it waits on at once, not when its own lcore
 * hears of it. */
static void test_handed_over_for_nothing(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer, "XGROUP CREATE s g $ MKSTREAM\r\nXGROUP CREATE u g $ MKSTREAM\r\n",
              "+OK\r\n+OK\r\n");
    TEST_SAYS(f->c[0], "XREADGROUP GROUP g m BLOCK 0 STREAMS s u > >\r\n", "");
    say_alone(f, "MULTI\r\nDEL s\r\nXGROUP CREATE s g $ MKSTREAM\r\nEXEC\r\nXADD s 2-1 f v\r\n"
                 "XPENDING s g\r\n");
    expect(f->writer, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n+OK\r\n$3\r\n2-1\r\n"
                      "*4\r\n:1\r\n$3\r\n2-1\r\n$3\r\n2-1\r\n*1\r\n*2\r\n$1\r\nm\r\n$1\r\n1\r\n");
}

/* An lcore notices a change of the role only in its next periodic task. */
static void test_a_read_after_the_demotion_keeps_waiting(void **state)
{
    struct fixture *f = *state;
    struct worker *w = test_worker(f->node, 0);
    struct test_client *before = test_connect(f->node, 0), *after = test_connect(f->node, 0);
    TEST_SAYS(before, "XREAD BLOCK 0 STREAMS s $\r\n", "");
    atomic_store(&w->node->follows, true);
    TEST_SAYS(after, "XREAD BLOCK 0 STREAMS s $\r\n", "");
    blocking_follow_view(w);
    test_node_run(f->node);
    expect(before, "-" BLOCKING_ROLE_ERROR "\r\n");
    expect(after, "");
    struct test_client *later = test_connect(f->node, 0);
    TEST_SAYS(later, "XREAD BLOCK 0 STREAMS s $\r\n", "");
    atomic_store(&w->node->follows, false);
    expect_blocked(f, 2);
    /* The next demotion ends both waits. */
    blocking_follow_view(w);
    atomic_store(&w->node->follows, true);
    blocking_follow_view(w);
    test_node_run(f->node);
    expect(after, "-" BLOCKING_ROLE_ERROR "\r\n");
    expect(later, "-" BLOCKING_ROLE_ERROR "\r\n");
    atomic_store(&w->node->follows, false);
}

static void test_pushed_and_gone_in_exec(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->writer, "MULTI\r\nRPUSH k 1\r\nDEL k\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n");
    expect(f->c[0], "");
    TEST_SAYS(f->writer, "MULTI\r\nRPUSH k 1\r\nDEL k\r\nSET k x\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n:1\r\n+OK\r\n");
    expect(f->c[0], "");
    TEST_SAYS(f->writer, "DEL k\r\nRPUSH k 2\r\n", ":1\r\n:1\r\n");
    expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\n2\r\n");
}

/* FLUSHALL interrupts the transaction, so the later client is handed over for the flushed key. */
static void test_flushed_key_gives_no_priority(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP b c 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP a b 0\r\n", "");
    TEST_SAYS(f->writer, "MULTI\r\nRPUSH a 0\r\nFLUSHALL\r\nRPUSH b 1 2\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n+OK\r\n:2\r\n");
    expect(f->c[0], "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
    expect(f->c[1], "*2\r\n$1\r\nb\r\n$1\r\n2\r\n");
    expect_blocked(f, 0);
}

/* Runs the commands as a transaction that takes several time slices. */
static void transact(struct fixture *f, const char *commands)
{
    char text[512];
    int len = snprintf(text, sizeof(text), "MULTI\r\n%sEXEC\r\n", commands);
    test_node_job_budget(f->node, 0);
    test_send(f->writer, text, (size_t)len);
    test_node_run(f->node);
    test_replies(f->writer, NULL);
}

/* Clients are served after the transaction, in the order in which their keys became ready. */
static void test_time_slices_keep_the_order(void **state)
{
    static const char *const interruptions[] = {
        "FLUSHALL\r\n",
        "FLUSHDB\r\n",
        "DEL a\r\nCLIENT LIST\r\n",
        "DEL a\r\nEVAL \"for i = 1, 300000 do end\" 0\r\n",
    };
    struct fixture *f = *state;
    char commands[256];
    for (unsigned i = 0; i < count_of(interruptions); i++) {
        TEST_SAYS(f->c[0], "BLPOP b d 0\r\n", "");
        TEST_SAYS(f->c[1], "BLPOP c d 0\r\n", "");
        TEST_SAYS(f->c[2], "BLPOP a b c 0\r\n", "");
        snprintf(commands, sizeof(commands), "RPUSH a 0\r\n%sRPUSH b 1\r\nRPUSH c 2 3\r\n",
                 interruptions[i]);
        transact(f, commands);
        expect(f->c[0], "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
        expect(f->c[1], "*2\r\n$1\r\nc\r\n$1\r\n2\r\n");
        expect(f->c[2], "*2\r\n$1\r\nc\r\n$1\r\n3\r\n");

        TEST_SAYS(f->c[0], "BLPOP b d 0\r\n", "");
        TEST_SAYS(f->c[1], "BLPOP a b c 0\r\n", "");
        snprintf(commands, sizeof(commands), "RPUSH a 0\r\n%sRPUSH b 1\r\nRPUSH c 2\r\n",
                 interruptions[i]);
        transact(f, commands);
        expect(f->c[0], "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
        expect(f->c[1], "*2\r\n$1\r\nc\r\n$1\r\n2\r\n");
    }
}

/* The script starts under locks, and switches to time slices after its first push. */
static void test_long_script_keeps_the_order(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP b d 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP a b c 0\r\n", "");
    TEST_SAYS(f->writer,
              "EVAL \"redis.call('RPUSH', 'a', 0) for i = 1, 300000 do end redis.call('DEL', 'a') "
              "redis.call('RPUSH', 'b', 1) redis.call('RPUSH', 'c', 2)\" 3 a b c\r\n",
              "$-1\r\n");
    expect(f->c[0], "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
    expect(f->c[1], "*2\r\n$1\r\nc\r\n$1\r\n2\r\n");
}

/* Runs `concurrent` between the time slices of a transaction that ends with `last`. */
static void transact_concurrently(struct fixture *f, const char *last, const char *concurrent)
{
    TEST_SEND(f->writer, "EVAL \"for i = 1, 5000 do redis.call('SADD', 's', i) end\" 1 s\r\n"
                         "MULTI\r\nSMEMBERS s\r\n");
    test_send(f->writer, last, strlen(last));
    test_node_job_budget(f->node, 0);
    test_stream_push(f->writer->stream, "EXEC\r\n", 6);
    test_lcore_run(f->node, 0);
    assert_true(test_is_waiting(f->writer));
    test_send(f->c[3], concurrent, strlen(concurrent));
}

/* The write to z precedes the transaction, so the command that it wakes must not find the key b
 * filled, although it reads all its keys again. */
static void test_concurrent_write_gives_no_priority(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP b d 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP b z 0\r\n", "");
    transact_concurrently(f, "RPUSH b 1\r\n", "RPUSH z 2\r\n");
    expect(f->c[0], "*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
    expect(f->c[1], "*2\r\n$1\r\nz\r\n$1\r\n2\r\n");

    TEST_SEND(f->writer, "XGROUP CREATE b g $ MKSTREAM\r\nXGROUP CREATE d g $ MKSTREAM\r\n"
                         "XGROUP CREATE z g $ MKSTREAM\r\n");
    TEST_SAYS(f->c[0], "XREADGROUP GROUP g m BLOCK 0 STREAMS b d > >\r\n", "");
    TEST_SAYS(f->c[1], "XREADGROUP GROUP g n BLOCK 0 STREAMS b z > >\r\n", "");
    transact_concurrently(f, "XADD b 1-1 f v\r\n", "XADD z 2-2 f v\r\n");
    assert_non_null(strstr(test_replies(f->c[0], NULL), "1-1"));
    assert_non_null(strstr(test_replies(f->c[1], NULL), "2-2"));
}

/* The other lcores stall as soon as they have moved their blocked clients. */
static void test_swapdb_serves_before_the_next_command(void **state)
{
    static const char *const requests[] = {"SWAPDB 0 1\r\nLPOP k\r\n",
                                           "MULTI\r\nSWAPDB 0 1\r\nEXEC\r\nLPOP k\r\n"};
    struct fixture *f = *state;
    struct keyspace *keyspace = test_worker(f->node, 0)->ks->shared;
    for (unsigned i = 0; i < 2 * LCORES; i++) {
        uint32_t swaps = ks_swaps(keyspace);
        TEST_SAYS(f->c[i / 2], "BLPOP k 0\r\n", "");
        TEST_SEND(f->writer, "SELECT 1\r\nRPUSH k 1\r\nSELECT 0\r\n");
        test_stream_push(f->writer->stream, requests[i % 2], strlen(requests[i % 2]));
        for (unsigned turn = 0; ks_swaps(keyspace) == swaps; turn++)
            test_lcore_run(f->node, turn % LCORES);
        for (unsigned turn = 1; turn < ALONE; turn++)
            test_lcore_run(f->node, turn < LCORES ? turn : 0);
        test_node_run(f->node);
        expect(f->c[i / 2], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
    }
}

static void test_chain(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLMOVE a b LEFT RIGHT 0\r\n", "");
    TEST_SAYS(f->c[1], "BRPOPLPUSH b c 0\r\n", "");
    TEST_SAYS(f->c[2], "BLPOP c 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH a x\r\nEXISTS a b c\r\n", ":1\r\n:0\r\n");
    expect(f->c[0], "$1\r\nx\r\n");
    expect(f->c[1], "$1\r\nx\r\n");
    expect(f->c[2], "*2\r\n$1\r\nc\r\n$1\r\nx\r\n");
}

/* Redis is done with those who wait for a before it looks at b. */
static void test_whom_the_served_wake_comes_later(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLMOVE a b LEFT RIGHT 0\r\n", "");
    TEST_SAYS(f->c[1], "BLMPOP 0 1 b LEFT COUNT 10\r\n", "");
    TEST_SAYS(f->c[2], "BLMOVE a b LEFT RIGHT 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH a 1 2\r\nEXISTS a b\r\n", ":2\r\n:0\r\n");
    expect(f->c[0], "$1\r\n1\r\n");
    expect(f->c[2], "$1\r\n2\r\n");
    expect(f->c[1], "*2\r\n$1\r\nb\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
}

/* Redis is done with a key before it looks at the next, and at who waits there from the start. */
static void test_served_by_the_first_that_was_ready(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLMOVE c {t}x LEFT LEFT 0\r\n", "");
    TEST_SAYS(f->c[1], "BLMOVE c a LEFT RIGHT 0\r\n", "");
    TEST_SAYS(f->c[2], "BLPOP c {t}x c 0\r\n", "");
    TEST_SAYS(f->c[3], "BRPOPLPUSH {t}x {t}x 0\r\n", "");
    TEST_SAYS(f->writer, "MULTI\r\nRPUSH {t}z 0\r\nRPUSH c 1 2 3\r\nEXEC\r\nLLEN {t}x\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:3\r\n:1\r\n");
    expect(f->c[0], "$1\r\n1\r\n");
    expect(f->c[1], "$1\r\n2\r\n");
    expect(f->c[2], "*2\r\n$1\r\nc\r\n$1\r\n3\r\n");
    expect(f->c[3], "$1\r\n1\r\n");
}

static void test_who_came_first_to_the_next_key(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BRPOP z x 0\r\n", "");
    TEST_SAYS(f->c[1], "BRPOPLPUSH c z 0\r\n", "");
    TEST_SAYS(f->c[2], "BLPOP c z 0\r\n", "");
    TEST_SAYS(f->c[3], "BRPOP z 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH c 1 2 3\r\n", ":3\r\n");
    expect(f->c[0], "*2\r\n$1\r\nz\r\n$1\r\n3\r\n");
    expect(f->c[1], "$1\r\n3\r\n");
    expect(f->c[2], "*2\r\n$1\r\nc\r\n$1\r\n1\r\n");
    expect(f->c[3], "");
}

static void test_circle(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BRPOPLPUSH {t}a {t}b 0\r\n", "");
    TEST_SAYS(f->c[1], "BRPOPLPUSH {t}b {t}a 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH {t}a x\r\nLRANGE {t}a 0 -1\r\nEXISTS {t}b\r\n",
              ":1\r\n*1\r\n$1\r\nx\r\n:0\r\n");
    TEST_SAYS(f->c[2], "BRPOPLPUSH {t}s {t}s 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH {t}s x\r\nLLEN {t}s\r\n", ":1\r\n:1\r\n");
    expect(f->c[2], "$1\r\nx\r\n");
}

/* An error for it, and the element stays for the next. */
static void test_wrong_destination(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer, "SET s x\r\n", "+OK\r\n");
    TEST_SAYS(f->c[0], "BLMOVE a s LEFT LEFT 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP a 0\r\n", "");
    TEST_SAYS(f->writer, "RPUSH a 1\r\nEXISTS a\r\n", ":1\r\n:0\r\n");
    expect(f->c[0], "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n");
    expect(f->c[1], "*2\r\n$1\r\na\r\n$1\r\n1\r\n");
}

static void test_blmpop(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLMPOP 0 2 {t}x {t}y RIGHT COUNT 2\r\n", "");
    TEST_SAYS(f->writer, "RPUSH {t}y 1 2 3\r\nLLEN {t}y\r\n", ":3\r\n:1\r\n");
    expect(f->c[0], "*2\r\n$4\r\n{t}y\r\n*2\r\n$1\r\n3\r\n$1\r\n2\r\n");
}

static void push_many(struct test_client *c, unsigned count)
{
    char one[64];
    for (unsigned i = 0; i < count; i++) {
        int len = snprintf(one, sizeof(one), "RPUSH src %u\r\n", i);
        test_send(c, one, (size_t)len);
    }
    test_replies(c, NULL);
}

/* More than one go: its own lcore takes them, and the next comes after it. */
static void test_long_pop(void **state)
{
    struct fixture *f = *state;
    size_t len;
    push_many(f->writer, 3000);
    TEST_SAYS(f->c[0], "BLMPOP 0 1 k LEFT COUNT 2900\r\n", "");
    TEST_SAYS(f->c[1], "BLMPOP 0 1 k LEFT COUNT 1\r\n", "");
    TEST_SAYS(f->writer, "RENAME src k\r\nLLEN k\r\n", "+OK\r\n:99\r\n");
    assert_int_equal(strncmp(test_replies(f->c[0], &len), "*2\r\n$1\r\nk\r\n*2900\r\n", 18), 0);
    expect(f->c[1], "*2\r\n$1\r\nk\r\n*1\r\n$4\r\n2900\r\n");
}

static void test_ready_by_other_commands(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer, "RPUSH src a b\r\n", ":2\r\n");
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->writer, "COPY src k\r\n", ":1\r\n");
    expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\na\r\n");
    TEST_SAYS(f->writer, "DEL k\r\n", ":1\r\n");
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->writer, "RENAME src k\r\n", "+OK\r\n");
    expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\na\r\n");
}

/* Whatever stands where they wait when the list, or sorted set, comes. */
static void test_ready_in_the_place_of_another(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->c[1], "BZPOPMIN z 0\r\n", "");
    TEST_SAYS(f->writer, "SET k x\r\nSADD z x\r\nRPUSH l 2 1\r\nZADD s 1 m\r\n",
              "+OK\r\n:1\r\n:2\r\n:1\r\n");
    expect(f->c[0], "");
    TEST_SAYS(f->writer, "SORT l STORE k\r\nZRANGESTORE z s 0 -1\r\n", ":2\r\n:1\r\n");
    expect(f->c[0], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
    expect(f->c[1], "*3\r\n$1\r\nz\r\n$1\r\nm\r\n$1\r\n1\r\n");
}

static void test_timeouts(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP k 0.5\r\nPING\r\n", "");
    TEST_SAYS(f->c[1], "BLMOVE k l LEFT LEFT 0.2\r\n", "");
    TEST_SAYS(f->c[2], "BLPOP k 0\r\n", "");
    test_node_advance(f->node, 199);
    test_node_run(f->node);
    expect(f->c[1], "");
    test_node_advance(f->node, 1);
    test_node_run(f->node);
    expect(f->c[1], "*-1\r\n");
    expect(f->c[0], "");
    test_node_advance(f->node, 300);
    test_node_run(f->node);
    expect(f->c[0], "*-1\r\n+PONG\r\n");
    TEST_SAYS(f->writer, "RPUSH k 1\r\nEXISTS k\r\n", ":1\r\n:0\r\n");
    expect(f->c[2], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
}

/* Whichever lcores they are of. */
static void test_order_behind_swapdb(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < CLIENTS; i++)
        TEST_SAYS(f->c[i], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->writer, "SWAPDB 0 1\r\n", "+OK\r\n");
    for (unsigned i = 0; i < CLIENTS; i++) {
        TEST_SAYS(f->writer, "RPUSH k x\r\n", ":1\r\n");
        expect(f->c[i], "*2\r\n$1\r\nk\r\n$1\r\nx\r\n");
    }
}

/* Each hears of its own stream, which was there before. */
static void test_two_wait_behind_swapdb(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer, "XADD s 1-1 f v\r\nSELECT 1\r\nXADD s 2-1 f v\r\n",
              "$3\r\n1-1\r\n+OK\r\n$3\r\n2-1\r\n");
    TEST_SAYS(f->c[0], "SELECT 1\r\nXREAD BLOCK 0 STREAMS s 5-0\r\n", "+OK\r\n");
    TEST_SAYS(f->c[2], "XREAD BLOCK 0 STREAMS s 5-0\r\n", "");
    TEST_SAYS(f->writer, "SWAPDB 0 1\r\nXADD s 6-1 f v\r\n", "+OK\r\n$3\r\n6-1\r\n");
    expect(f->c[2], "");
    expect(f->c[0], "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n6-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n");
    TEST_SAYS(f->writer, "SELECT 0\r\nXADD s 7-1 f v\r\n", "+OK\r\n$3\r\n7-1\r\n");
    expect(f->c[2], "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n7-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n");
}

static void test_swapdb_with_one_lcore(void **state)
{
    struct test_node *node = test_node_new(1);
    struct test_client *writer = test_connect(node, 0), *c = test_connect(node, 0);
    TEST_SAYS(c, "SELECT 1\r\nWATCH w\r\nBLPOP k 0\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(writer, "SET w 1\r\nRPUSH k a\r\nSWAPDB 0 2\r\nGET w\r\n",
              "+OK\r\n:1\r\n+OK\r\n$-1\r\n");
    assert_true(test_is_waiting(c));
    TEST_SAYS(writer, "SWAPDB 1 2\r\nSELECT 1\r\nLLEN k\r\n", "+OK\r\n+OK\r\n:0\r\n");
    expect(c, "*2\r\n$1\r\nk\r\n$1\r\na\r\n");
    TEST_SAYS(c, "MULTI\r\nEXEC\r\n", "+OK\r\n*-1\r\n");
    test_node_free(node);
}

static void test_long_queue_of_consumers(void **state)
{
    static const char groups[] = "aaaabaaaaaabaaaa";
    struct fixture *f = *state;
    struct test_client *c[sizeof(groups) - 1];
    TEST_SAYS(f->writer, "XGROUP CREATE s a 0 MKSTREAM\r\nXGROUP CREATE s b 0\r\n",
              "+OK\r\n+OK\r\n");
    for (unsigned i = 0; i < count_of(c); i++) {
        char text[80];
        c[i] = test_connect(f->node, i % LCORES);
        snprintf(text, sizeof(text), "XREADGROUP GROUP %c c%u BLOCK 0 STREAMS s >\r\n", groups[i],
                 i);
        test_send(c[i], text, strlen(text));
    }
    TEST_SAYS(f->c[0], "XREAD BLOCK 0 STREAMS s 0\r\n", "");
    TEST_SAYS(f->writer, "XADD s 1 f v\r\nXADD s 2 f v\r\n", "$3\r\n1-0\r\n$3\r\n2-0\r\n");
    for (unsigned i = 0; i < count_of(c); i++)
        assert_int_equal(test_is_waiting(c[i]), i >= 2 && groups[i] == 'a');
    expect_blocked(f, 12);
    test_node_advance(f->node, 150);
    TEST_SEND(f->writer, "XADD s 3 f v\r\nXINFO CONSUMERS s a\r\n");
    assert_non_null(strstr(test_replies(f->writer, NULL),
                           "c15\r\n$7\r\npending\r\n:0\r\n$4\r\nidle\r\n:0\r\n"));
    expect_blocked(f, 11);
    TEST_SAYS(f->writer, "XGROUP DESTROY s a\r\n", ":1\r\n");
    expect_blocked(f, 0);
}

static void test_never_waits_in_exec(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer,
              "MULTI\r\nBLPOP k 0\r\nBLMOVE k l LEFT LEFT 0\r\nBRPOPLPUSH k l 0\r\n"
              "BLMPOP 0 1 k LEFT\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
              "*4\r\n*-1\r\n$-1\r\n$-1\r\n*-1\r\n");
}

static void test_errors(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer, "BLPOP k x\r\n", "-ERR timeout is not a float or out of range\r\n");
    TEST_SAYS(f->writer, "BLPOP k nan\r\n", "-ERR timeout is not a float or out of range\r\n");
    TEST_SAYS(f->writer, "BLPOP k -0.1\r\n", "-ERR timeout is negative\r\n");
    TEST_SAYS(f->writer, "BLPOP k 1e300\r\n", "-ERR timeout is out of range\r\n");
    TEST_SAYS(f->writer, "BLPOP k inf\r\n", "-ERR timeout is out of range\r\n");
    TEST_SAYS(f->writer, "BLMPOP x 0 k LEFT\r\n", "-ERR numkeys should be greater than 0\r\n");
    TEST_SAYS(f->writer, "SET s x\r\n", "+OK\r\n");
    TEST_SAYS(f->writer, "BLPOP k s 0\r\n",
              "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n");
}

static void test_gone_while_waiting(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP k x 0\r\n", "");
    TEST_SAYS(f->c[2], "BLPOP k 0\r\n", "");
    test_stream_reset(f->c[0]->stream);
    test_stream_eof(f->c[1]->stream);
    test_node_run(f->node);
    expect_blocked(f, 1);
    assert_true(f->c[1]->stream->closed); /* in order, not by a reset */
    TEST_SAYS(f->writer, "RPUSH k 1 2\r\nLLEN k\r\n", ":2\r\n:1\r\n");
    expect(f->c[2], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
}

/* The disconnect and the push arrive in the same loop iteration. */
static void test_gone_just_before_the_push(void **state)
{
    struct fixture *f = *state;
    for (int reset = 0; reset < 2; reset++) {
        struct test_client *c = test_connect(f->node, 0);
        TEST_SAYS(c, "BLPOP k 0\r\n", "");
        (reset ? test_stream_reset : test_stream_eof)(c->stream);
        TEST_SAYS(f->writer, "RPUSH k 1\r\n", ":1\r\n");
        TEST_SAYS(f->writer, "LPOP k\r\n", "$1\r\n1\r\n");
    }
}

static void test_gone_before_it_blocks(void **state)
{
    static const char *const commands[] = {"BLPOP k 0\r\n", "WAIT 1 0\r\n"};
    struct fixture *f = *state;
    for (size_t i = 0; i < count_of(commands); i++) {
        test_stream_push(f->c[i]->stream, commands[i], strlen(commands[i]));
        test_stream_eof(f->c[i]->stream);
        test_node_run(f->node);
        assert_true(test_is_closed(f->c[i]));
    }
}

/* A transport reports the end of the input only once it has been able to receive all of it. The
 * pipeline has long and short commands, and the first piece ends inside one. */
static void test_input_behind_it_is_read_and_runs_later(void **state)
{
    enum { COMMANDS = 300, SIZE = 4 << 20 };
    struct fixture *f = *state;
    struct test_client *c = f->c[0];
    char *request = malloc(SIZE), *want = malloc(SIZE);
    size_t len = (size_t)sprintf(request, "BLPOP k 0\r\n"), total = 0;
    size_t want_len = (size_t)sprintf(want, "*2\r\n$1\r\nk\r\n$1\r\n1\r\n");
    for (int i = 1; i <= COMMANDS; i++) {
        int size = i % 10 == 0 ? 300 * i : 20 + i;
        len += (size_t)sprintf(request + len, "*3\r\n$6\r\nAPPEND\r\n$1\r\ns\r\n$%d\r\n%0*d\r\n%s",
                               size, size, i, i == COMMANDS / 2 ? "BLPOP k 0\r\n" : "");
        total += (size_t)size;
        want_len += (size_t)sprintf(want + want_len, ":%zu\r\n%s", total,
                                    i == COMMANDS / 2 ? "*2\r\n$1\r\nk\r\n$1\r\n2\r\n" : "");
    }
    test_send(c, request, 40);
    test_send_pieces(c, request + 40, len - 50, 200000);
    assert_null(c->stream->first);
    TEST_SAYS(f->writer, "RPUSH k 1\r\n", ":1\r\n");
    expect_blocked(f, 1);
    test_stream_push(c->stream, request + len - 10, 10);
    TEST_SAYS(f->writer, "RPUSH k 2\r\n", ":1\r\n");
    expect(c, want);
    free(request);
    free(want);
}

static void test_input_behind_it_is_limited(void **state)
{
    static const char *const limits[] = {"maxmemory-clients", "client-query-buffer-limit"};
    static char input[600000];
    struct fixture *f = *state;
    memset(input, '\n', sizeof(input));
    for (size_t i = 0; i < count_of(limits); i++) {
        test_node_config(f->node, "maxmemory-clients", "0");
        test_node_config(f->node, limits[i], "1mb");
        TEST_SAYS(f->c[i], "BLPOP k 0\r\n", "");
        test_send(f->c[i], input, sizeof(input));
        TEST_SEND(f->writer, "CLIENT LIST\r\n");
        assert_non_null(strstr(test_replies(f->writer, NULL), " qbuf=600000 "));
        test_send(f->c[i], input, sizeof(input));
        assert_true(test_is_closed(f->c[i]));
        expect_blocked(f, 0);
    }
}

/* Any other paused command still runs, because its client may have closed only one direction. */
static void test_gone_while_paused(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->writer, "RPUSH k 1\r\nCLIENT PAUSE 100000 WRITE\r\n", ":1\r\n+OK\r\n");
    TEST_SAYS(f->c[0], "BLPOP k 0\r\nPING\r\n", "");
    TEST_SAYS(f->c[1], "BLPOP k 0\r\nPING\r\n", "");
    TEST_SAYS(f->c[2], "RPUSH l 1\r\n", "");
    assert_null(f->c[0]->stream->first);
    test_stream_eof(f->c[0]->stream);
    test_stream_eof(f->c[2]->stream);
    test_node_run(f->node);
    assert_true(test_is_closed(f->c[0]));
    TEST_SAYS(f->writer, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    expect(f->c[1], "*2\r\n$1\r\nk\r\n$1\r\n1\r\n+PONG\r\n");
    expect(f->c[2], ":1\r\n");
}

static void test_kill_and_unblock(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "CLIENT ID\r\nBLPOP k 0\r\n", ":2\r\n");
    TEST_SAYS(f->c[1], "BLMOVE k l LEFT LEFT 0\r\n", "");
    TEST_SAYS(f->c[2], "BLPOP k 0\r\n", "");
    TEST_SAYS(f->writer, "CLIENT UNBLOCK 2\r\nCLIENT UNBLOCK 2\r\nCLIENT UNBLOCK 77\r\n",
              ":1\r\n:0\r\n:0\r\n");
    expect(f->c[0], "*-1\r\n");
    TEST_SAYS(f->writer, "CLIENT UNBLOCK 3 ERROR\r\nCLIENT KILL ID 4\r\n", ":1\r\n:1\r\n");
    expect(f->c[1], "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
    assert_true(test_is_closed(f->c[2]));
    TEST_SAYS(f->writer, "RPUSH k 1\r\nLLEN k\r\n", ":1\r\n:1\r\n");
}

static void test_shown(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c[0], "BLPOP k 0\r\n", "");
    TEST_SEND(f->writer, "CLIENT LIST ID 2\r\n");
    assert_non_null(strstr(test_replies(f->writer, NULL), " flags=b "));
    TEST_SEND(f->writer, "INFO clients\r\n");
    assert_non_null(strstr(test_replies(f->writer, NULL), "blocked_clients:1\r\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_served_by_push, setup, teardown),
        cmocka_unit_test_setup_teardown(test_order_of_arrival, setup, teardown),
        cmocka_unit_test_setup_teardown(test_several_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_first_named_key_after_exec, setup, teardown),
        cmocka_unit_test_setup_teardown(test_handed_over_behind_another, setup, teardown),
        cmocka_unit_test_setup_teardown(test_handed_over_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_overtaken_by_flushall, setup, teardown),
        cmocka_unit_test_setup_teardown(test_overtaken_by_flushall_in_exec, setup, teardown),
        cmocka_unit_test_setup_teardown(test_overtaken_by_flushall_in_script, setup, teardown),
        cmocka_unit_test_setup_teardown(test_invalidation_follows_the_reply, setup, teardown),
        cmocka_unit_test_setup_teardown(test_invalidation_follows_the_reply_of_a_pop, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_expired_while_another_had_it, setup, teardown),
        cmocka_unit_test_setup_teardown(test_handed_over_for_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pushed_and_gone_in_exec, setup, teardown),
        cmocka_unit_test_setup_teardown(test_flushed_key_gives_no_priority, setup, teardown),
        cmocka_unit_test_setup_teardown(test_time_slices_keep_the_order, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_script_keeps_the_order, setup, teardown),
        cmocka_unit_test_setup_teardown(test_concurrent_write_gives_no_priority, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_read_after_the_demotion_keeps_waiting, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_swapdb_serves_before_the_next_command, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_chain, setup, teardown),
        cmocka_unit_test_setup_teardown(test_whom_the_served_wake_comes_later, setup, teardown),
        cmocka_unit_test_setup_teardown(test_served_by_the_first_that_was_ready, setup, teardown),
        cmocka_unit_test_setup_teardown(test_who_came_first_to_the_next_key, setup, teardown),
        cmocka_unit_test_setup_teardown(test_circle, setup, teardown),
        cmocka_unit_test_setup_teardown(test_wrong_destination, setup, teardown),
        cmocka_unit_test_setup_teardown(test_blmpop, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_pop, setup, teardown),
        cmocka_unit_test_setup_teardown(test_ready_by_other_commands, setup, teardown),
        cmocka_unit_test_setup_teardown(test_ready_in_the_place_of_another, setup, teardown),
        cmocka_unit_test_setup_teardown(test_timeouts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_order_behind_swapdb, setup, teardown),
        cmocka_unit_test_setup_teardown(test_two_wait_behind_swapdb, setup, teardown),
        cmocka_unit_test(test_swapdb_with_one_lcore),
        cmocka_unit_test_setup_teardown(test_long_queue_of_consumers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_never_waits_in_exec, setup, teardown),
        cmocka_unit_test_setup_teardown(test_errors, setup, teardown),
        cmocka_unit_test_setup_teardown(test_gone_while_waiting, setup, teardown),
        cmocka_unit_test_setup_teardown(test_gone_just_before_the_push, setup, teardown),
        cmocka_unit_test_setup_teardown(test_gone_before_it_blocks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_input_behind_it_is_read_and_runs_later, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_input_behind_it_is_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(test_gone_while_paused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_kill_and_unblock, setup, teardown),
        cmocka_unit_test_setup_teardown(test_shown, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
