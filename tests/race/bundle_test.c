/* Many lcores write to the replication log at the same time. Each increments its own counter, reads
 * another lcore's, and increments its own again, all in one burst. In the log, that second
 * increment must follow the value that was read. One more lcore may be stopped meanwhile. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include <pthread.h>
#include "pipeline.h"
#include "dispatch.h"
#include "disturb.h"
#include "qsbr.h"
#include "test_log.h"

#define WRITERS_MAX 16
#define ROUNDS_MAX 20000
#define ROUNDS_PER_BURST 4

/* Not inline commands, each of which ends a burst. */
#define INCR "*2\r\n$4\r\nINCR\r\n$3\r\nn%02u\r\n"
#define GET "*2\r\n$3\r\nGET\r\n$3\r\nn%02u\r\n"

struct writer {
    pthread_t thread;
    struct test_client *client;
    struct disturb disturb;
    struct rng rng;
    unsigned logged; /* increments found in the log so far */
    struct {
        unsigned writer, value;
    } reads[ROUNDS_MAX];
};

static struct test_node *node;
static struct test_log *logged;
static struct writer writers[WRITERS_MAX];
static unsigned writer_count, rounds;
static bool disturbs;

/* Returns the first number in the line, and advances to the next line. */
static unsigned line_take(const char **at)
{
    unsigned number = (unsigned)atoi(*at + 1);
    *at = strchr(*at, '\n') + 1;
    return number;
}

static void burst_run(struct writer *wr, unsigned first_round)
{
    char text[96 * ROUNDS_PER_BURST];
    size_t len = 0;
    unsigned self = wr->client->lcore;
    for (unsigned round = first_round; round < first_round + ROUNDS_PER_BURST; round++) {
        wr->reads[round].writer = (unsigned)rng_below(&wr->rng, writer_count);
        len += (size_t)snprintf(text + len, sizeof(text) - len, INCR GET INCR, self,
                                wr->reads[round].writer, self);
    }
    test_stream_push(wr->client->stream, text, len);
    if (disturbs && rng_below(&wr->rng, 4) == 0)
        disturb_soon(&wr->disturb, &wr->rng, 10);
    do
        test_lcore_run(node, self);
    while (test_is_waiting(wr->client));
    char *replies = test_stream_take(wr->client->stream, &len);
    const char *at = replies;
    for (unsigned round = first_round; round < first_round + ROUNDS_PER_BURST; round++) {
        CHECK(line_take(&at) == 2 * round + 1);
        (void)line_take(&at);
        wr->reads[round].value = (unsigned)atoi(at);
        (void)line_take(&at);
        CHECK(line_take(&at) == 2 * round + 2);
    }
    free(replies);
}

static void *writer_main(void *arg)
{
    struct writer *wr = arg;
    qsbr_register();
    disturb_pin(wr->client->lcore);
    disturb_begin(&wr->disturb);
    for (unsigned round = 0; round < rounds; round += ROUNDS_PER_BURST)
        burst_run(wr, round);
    disturb_end(&wr->disturb);
    while (test_lcore_run(node, wr->client->lcore))
        continue;
    qsbr_unregister();
    return NULL;
}

/* The node has one more lcore than writers. */
static void node_begin(unsigned count, unsigned round_count)
{
    char text[32];
    writer_count = count;
    rounds = round_count;
    node = test_node_new(count + 1);
    for (unsigned i = 0; i < count; i++) {
        struct writer *wr = &writers[i];
        wr->client = test_connect(node, i);
        wr->disturb = (struct disturb){.ks = test_worker(node, i)->ks};
        wr->logged = 0;
        rng_seed(&wr->rng, 1 + i);
        rng_seed(&wr->disturb.rng, 100 + i);
        test_send(wr->client, text, (size_t)snprintf(text, sizeof(text), "SET n%02u 0\r\n", i));
        assert_string_equal(test_replies(wr->client, NULL), "+OK\r\n");
    }
    logged = test_log_new(node);
}

/* The calling thread stays online for RCU, like an lcore that is descheduled. */
static void writers_run(void)
{
    for (unsigned i = 0; i < writer_count; i++)
        assert_int_equal(pthread_create(&writers[i].thread, NULL, writer_main, &writers[i]), 0);
    for (unsigned i = 0; i < writer_count; i++)
        pthread_join(writers[i].thread, NULL);
}

static void log_check(const char *start)
{
    const char *at = test_log_take(logged);
    assert_true(strlen(at) > strlen(start));
    assert_memory_equal(at, start, strlen(start));
    for (at += strlen(start); *at; at = strchr(at, '\n') + 1) {
        assert_memory_equal(at, "INCR n", 6);
        struct writer *wr = &writers[atoi(at + 6)];
        if (wr->logged % 2 == 1) {
            unsigned round = wr->logged / 2;
            assert_true(writers[wr->reads[round].writer].logged >= wr->reads[round].value);
        }
        wr->logged++;
    }
    for (unsigned i = 0; i < writer_count; i++)
        assert_int_equal(writers[i].logged, 2 * rounds);
}

static int teardown(void **state)
{
    test_log_free(logged);
    test_node_free(node);
    disturbs = false;
    return 0;
}

static void test_16_lcores(void **state)
{
    node_begin(16, 1200);
    disturbs = true;
    writers_run();
    test_node_run(node);
    log_check("SELECT 0\n");
}

/* Starts a burst on the last lcore, and leaves it after one command. */
static struct session *burst_interrupt(const char *name)
{
    static struct slice argv[2]; /* the burst's statistics refer to it */
    struct session *s = test_connect(node, writer_count)->stream->stream.user;
    argv[0] = slice_str(name);
    argv[1] = slice_str("stopped");
    command_burst_begin(s->worker);
    command_execute(s, argv, 2, NULL);
    return s;
}

static void test_an_lcore_stops_while_it_reads(void **state)
{
    node_begin(2, ROUNDS_MAX);
    struct session *s = burst_interrupt("GET");
    writers_run();
    log_check("SELECT 0\n");
    command_burst_end(s->worker);
}

/* The others' writes are answered, and enter the stream when it continues. */
static void test_an_lcore_stops_after_a_write(void **state)
{
    node_begin(2, ROUNDS_MAX);
    struct session *s = burst_interrupt("INCR");
    writers_run();
    assert_int_equal(repl_log_end(s->worker->node->repl_log), 0);
    command_burst_end(s->worker);
    test_node_run(node);
    log_check("SELECT 0\nINCR stopped\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_16_lcores, teardown),
        cmocka_unit_test_teardown(test_an_lcore_stops_while_it_reads, teardown),
        cmocka_unit_test_teardown(test_an_lcore_stops_after_a_write, teardown),
    };
    disturb_init();
    return cmocka_run_group_tests_name("bundle", tests, NULL, NULL);
}
