/* A SUBSCRIBE that waits in an lcore's queue gets the messages that are published meanwhile, once
 * and in order, and publishers do not wait for it. Also meant for ThreadSanitizer. */
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "subscribe.h"
#include "test_race.h"

enum { LCORES = 3, LATE = 2 };

#define CONFIRMED(channel, count) "*3\r\n$9\r\nsubscribe\r\n$1\r\n" channel "\r\n:" count "\r\n"
#define ENDED(channel, count) "*3\r\n$11\r\nunsubscribe\r\n$1\r\n" channel "\r\n:" count "\r\n"
#define MESSAGE(channel, text) "*3\r\n$7\r\nmessage\r\n$1\r\n" channel "\r\n$1\r\n" text "\r\n"

static struct test_node *node;
static struct test_client *first, *second, *late;
static _Atomic(uint64_t) ticks;

static uint64_t tick(void)
{
    return atomic_fetch_add_explicit(&ticks, 1, memory_order_relaxed) + 1;
}

/* An iteration, with the calls that the real loop adds to the test node's. */
static void turn(unsigned lcore)
{
    struct worker *w = test_worker(node, lcore);
    uint64_t now_us = tick();
    lag_received(&w->lag, now_us, true);
    lag_turn_begin(&w->lag, now_us);
    test_lcore_run(node, lcore);
    subscriptions_catch_up(w);
    lag_turn_end(&w->lag, now_us, false);
}

static void settle(void)
{
    for (unsigned i = 0; i < 4 * LCORES; i++)
        turn(i % LCORES);
}

static int setup(void **state)
{
    node = test_node_new(LCORES);
    for (unsigned i = 0; i < LCORES; i++)
        test_worker(node, i)->recent.clock = tick;
    first = test_connect(node, 0);
    second = test_connect(node, 1);
    late = test_connect(node, LATE);
    settle();
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

/* Only the client's lcore runs, and only once. */
static void says(struct test_client *c, const char *request, const char *reply)
{
    test_push(c, request);
    turn(c->lcore);
    assert_string_equal(test_replies(c, NULL), reply);
}

static void has_received(struct test_client *c, const char *text)
{
    settle();
    assert_string_equal(test_replies(c, NULL), text);
}

static void messages_of_all_publishers_arrive_in_order(void **state)
{
    says(first, "PUBLISH x 0\r\n", ":0\r\n");
    turn(LATE);
    test_push(late, "SUBSCRIBE x y\r\n");
    says(second, "PUBLISH y 1\r\nPUBLISH z -\r\nSPUBLISH x -\r\n", ":0\r\n:0\r\n:0\r\n");
    says(first, "MULTI\r\nPUBLISH x 2\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n");
    for (int i = 0; i < 2; i++) /* under a claim, then under locks */
        says(second, "EVAL \"return redis.call('PUBLISH', 'x', 3)\" 0\r\n", ":0\r\n");
    turn(LATE);
    says(first, "PUBLISH x 4\r\n", ":1\r\n");
    has_received(late, CONFIRMED("x", "1") CONFIRMED("y", "2") MESSAGE("y", "1") MESSAGE("x", "2")
                           MESSAGE("x", "3") MESSAGE("x", "3") MESSAGE("x", "4"));
}

static void patterns_shard_channels_and_events_catch_up(void **state)
{
    test_node_config(node, "notify-keyspace-events", "E$");
    test_push(late, "PSUBSCRIBE __key*\r\nSSUBSCRIBE s\r\n");
    says(first, "SET k v\r\nSPUBLISH s m\r\nPUBLISH s -\r\n", "+OK\r\n:0\r\n:0\r\n");
    has_received(late,
                 "*3\r\n$10\r\npsubscribe\r\n$6\r\n__key*\r\n:1\r\n"
                 "*3\r\n$10\r\nssubscribe\r\n$1\r\ns\r\n:1\r\n"
                 "*4\r\n$8\r\npmessage\r\n$6\r\n__key*\r\n$18\r\n__keyevent@0__:set\r\n$1\r\nk\r\n"
                 "*3\r\n$8\r\nsmessage\r\n$1\r\ns\r\n$1\r\nm\r\n");
}

static void a_message_that_is_also_mailed_arrives_once(void **state)
{
    struct test_client *old = test_connect(node, LATE);
    says(old, "SUBSCRIBE x\r\n", CONFIRMED("x", "1"));
    test_push(late, "SUBSCRIBE x\r\n");
    says(first, "PUBLISH x 1\r\n", ":1\r\n");
    has_received(late, CONFIRMED("x", "1") MESSAGE("x", "1"));
    has_received(old, MESSAGE("x", "1"));

    /* This time the mail comes after the SUBSCRIBE. */
    struct session *s = test_connect(node, LATE)->stream->stream.user;
    says(first, "PUBLISH x 2\r\n", ":2\r\n");
    assert_true(subscriptions_add(s, CHANNEL_NAME, slice_str("x")));
    settle();
    assert_int_equal(s->reply.out->len, sizeof(MESSAGE("x", "2")) - 1);
}

static void only_forwarded_requests_catch_up_with_their_own_lcore(void **state)
{
    struct test_client *neighbour = test_connect(node, LATE);
    uint64_t since_us = tick();
    says(neighbour, "PUBLISH x 1\r\nPUBLISH y 2\r\n", ":0\r\n:0\r\n");
    says(late, "SUBSCRIBE x\r\n", CONFIRMED("x", "1"));
    lag_forwarded(&test_worker(node, LATE)->lag, tick(), since_us);
    test_push(late, "SUBSCRIBE y\r\n");
    has_received(late, CONFIRMED("y", "2") MESSAGE("y", "2"));
}

static void a_publish_may_overtake_a_subscribe_on_their_lcore(void **state)
{
    struct worker *w = test_worker(node, LATE);
    struct test_client *neighbour = test_connect(node, LATE);
    uint64_t since_us = tick();
    lag_forwarded(&w->lag, tick(), since_us);
    says(neighbour, "PUBLISH x 1\r\n", ":0\r\n");
    test_push(late, "SUBSCRIBE x\r\n");
    has_received(late, CONFIRMED("x", "1") MESSAGE("x", "1"));

    /* Neither is forwarded, but they are in the same iteration. */
    w->now_us = tick();
    test_push(neighbour, "PUBLISH y 2\r\n");
    test_push(late, "SUBSCRIBE y\r\n");
    has_received(late, CONFIRMED("y", "2") MESSAGE("y", "2"));
}

static void a_client_gets_only_its_own_later_messages(void **state)
{
    TEST_SEND(late, "HELLO 3\r\n");
    test_replies(late, NULL);
    uint64_t since_us = tick();
    lag_forwarded(&test_worker(node, LATE)->lag, tick(), since_us);
    test_push(late, "PUBLISH x 1\r\nSUBSCRIBE x\r\nPUBLISH x 2\r\n");
    has_received(late, ":0\r\n>3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n:1\r\n"
                       ">3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$1\r\n2\r\n");
}

static void a_subscription_catches_up_before_it_ends(void **state)
{
    test_push(late, "SUBSCRIBE x y\r\nUNSUBSCRIBE y\r\n");
    says(first, "PUBLISH y 1\r\nPUBLISH x 2\r\n", ":0\r\n:0\r\n");
    has_received(late, CONFIRMED("x", "1") CONFIRMED("y", "2") MESSAGE("y", "1") MESSAGE("x", "2")
                           ENDED("y", "1"));
    test_push(late, "SUBSCRIBE z\r\nRESET\r\n");
    says(first, "PUBLISH z 3\r\n", ":0\r\n");
    has_received(late, CONFIRMED("z", "2") MESSAGE("z", "3") "+RESET\r\n");
}

static void a_subscribe_behind_a_postponed_command_catches_up(void **state)
{
    test_push(late, "SUBSCRIBE x\r\nUNSUBSCRIBE x\r\nSUBSCRIBE x y\r\n");
    says(first, "PUBLISH y 1\r\nPUBLISH x 2\r\n", ":0\r\n:0\r\n");
    has_received(late, CONFIRMED("x", "1") MESSAGE("x", "2") ENDED("x", "0") CONFIRMED("x", "1")
                           CONFIRMED("y", "2") MESSAGE("y", "1"));
}

static void a_resubscribe_gets_each_message_once(void **state)
{
    struct test_client *neighbour = test_connect(node, LATE);
    says(late, "SUBSCRIBE x\r\n", CONFIRMED("x", "1"));
    test_push(late, "UNSUBSCRIBE x\r\nSUBSCRIBE x y\r\n");
    test_push(neighbour, "SUBSCRIBE x\r\n");
    says(first, "PUBLISH y 1\r\nPUBLISH x 2\r\n", ":0\r\n:1\r\n");
    has_received(late, MESSAGE("x", "2") ENDED("x", "0") CONFIRMED("x", "1") CONFIRMED("y", "2")
                           MESSAGE("y", "1"));
    has_received(neighbour, CONFIRMED("x", "1") MESSAGE("x", "2"));

    /* This time the mail comes after the commands. */
    struct session *s = late->stream->stream.user;
    says(first, "PUBLISH x 3\r\n", ":2\r\n");
    assert_true(subscriptions_remove(s, CHANNEL_NAME, slice_str("x")));
    assert_true(subscriptions_add(s, CHANNEL_NAME, slice_str("x")));
    has_received(late, MESSAGE("x", "3"));
}

static void kept_messages_are_bounded_and_freed(void **state)
{
    static const uint8_t megabyte[1 << 20];
    const struct publication large = {.channel = slice_str("z"),
                                      .message = slice_from(megabyte, sizeof(megabyte))};
    struct worker *w = test_worker(node, 0);
    uint64_t gaps = metric_sum(METRIC_pubsub_catch_up_gaps);
    test_push(late, "SUBSCRIBE x\r\n");
    says(first, "PUBLISH x 1\r\n", ":0\r\n");
    for (int i = 0; i < 20; i++)
        publish_own(w, &large);
    assert_in_range(w->recent.bytes, RECENT_BYTES_MAX / 2, RECENT_BYTES_MAX);
    says(first, "PUBLISH x 2\r\n", ":0\r\n");
    has_received(late, CONFIRMED("x", "1") MESSAGE("x", "2"));
    assert_int_equal(metric_sum(METRIC_pubsub_catch_up_gaps), gaps + 1);
    recent_trim(w);
    recent_trim(w);
    assert_true(w->recent.bytes > 0); /* for a SUBSCRIBE that was forwarded meanwhile */
    settle();
    recent_trim(w);
    assert_int_equal(w->recent.bytes + w->recent.unlinked_bytes, 0);
}

/* ---- threads ---- */

#define SUBSCRIPTIONS 300

static _Atomic(unsigned) started[LATE]; /* the number of each publisher's latest message */
static _Atomic(bool) finished;

static void publish_until_finished(struct test_client *c)
{
    char text[1100];
    for (unsigned n = 1; !atomic_load(&finished); n++) {
        atomic_store(&started[c->lcore], n);
        snprintf(text, sizeof(text), "PUBLISH x #%u,%01000u\r\n", c->lcore, n);
        test_push(c, text);
        free(test_await(c));
        turn(c->lcore);
        recent_trim(test_worker(node, c->lcore));
    }
}

/* Each subscription must get an unbroken series from each publisher, from the first message that
 * was started after its SUBSCRIBE had arrived. */
static void subscribe_once(struct test_client *c)
{
    unsigned due[LATE], last[LATE] = {0};
    uint64_t gaps = metric_sum(METRIC_pubsub_catch_up_gaps);
    test_push(c, "SUBSCRIBE x\r\n");
    for (unsigned i = 0; i < LATE; i++)
        due[i] = atomic_load(&started[i]) + 1;
    for (unsigned i = 0; i < 3 && atomic_load(&started[0]) <= due[0]; i++)
        sched_yield();
    while (last[0] < due[0] || last[1] < due[1]) {
        turn(LATE);
        char *text = test_stream_take(c->stream, NULL);
        for (char *at = text; (at = strchr(at, '#')) != NULL; at += 3) {
            unsigned from = (unsigned)(at[1] - '0'), n = (unsigned)strtoul(at + 3, NULL, 10);
            bool gap = metric_sum(METRIC_pubsub_catch_up_gaps) != gaps;
            CHECK(n > last[from] && (n <= due[from] || n == last[from] + 1 || gap));
            last[from] = n;
        }
        free(text);
    }
    test_push(c, "UNSUBSCRIBE\r\n");
    const struct session *s = c->stream->stream.user;
    while (s->flags & SESSION_PUBSUB)
        turn(LATE);
    free(test_stream_take(c->stream, NULL));
}

static void racer_run(void *arg)
{
    struct test_client *c = *(struct test_client **)arg;
    if (c->lcore != LATE) {
        publish_until_finished(c);
        return;
    }
    for (unsigned i = 0; i < SUBSCRIPTIONS; i++)
        subscribe_once(c);
    atomic_store(&finished, true);
}

static void subscribers_race_with_publishers(void **state)
{
    struct test_client *racers[LCORES] = {first, second, late};
    test_race(node, LCORES, racer_run, racers, sizeof(racers[0]));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(messages_of_all_publishers_arrive_in_order),
        TEST(patterns_shard_channels_and_events_catch_up),
        TEST(a_message_that_is_also_mailed_arrives_once),
        TEST(only_forwarded_requests_catch_up_with_their_own_lcore),
        TEST(a_publish_may_overtake_a_subscribe_on_their_lcore),
        TEST(a_client_gets_only_its_own_later_messages),
        TEST(a_subscription_catches_up_before_it_ends),
        TEST(a_subscribe_behind_a_postponed_command_catches_up),
        TEST(a_resubscribe_gets_each_message_once),
        TEST(kept_messages_are_bounded_and_freed),
        TEST(subscribers_race_with_publishers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
