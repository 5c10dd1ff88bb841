/* One thread per lcore. Each has a client that swaps databases, reads, writes and watches keys, and
 * a client blocked in BLPOP. Transactions must be atomic, and no increment or element may be lost.
 * Also runs under ThreadSanitizer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include "check.h"
#include "metrics.h"
#include "qsbr.h"
#include "rng.h"
#include "test_node.h"
#include "test_size.h"

#define LCORES 3
#define ROUNDS ((int)test_size(300, 1000))
#define DONE "$4\r\nDONE\r\n"
#define ELEMENT "*2\r\n$1\r\nq\r\n$1\r\nx\r\n"

struct racer {
    pthread_t thread;
    struct test_node *node;
    unsigned lcore;
    struct test_client *asks, *waits;
    uint64_t increments, pushed, popped;
    atomic_uint *finished;
};

static void push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

/* If the blocked client has received an element, counts it and blocks the client again. */
static void waiter_turn(struct racer *r)
{
    char *got = test_stream_take(r->waits->stream, NULL);
    if (strstr(got, ELEMENT)) {
        CHECK(strcmp(strstr(got, ELEMENT), ELEMENT) == 0);
        r->popped++;
        push(r->waits, "BLPOP q 0\r\n");
    }
    free(got);
}

/* Sends text and runs the lcore until all replies have arrived. The caller frees the result. */
static char *ask(struct racer *r, const char *text)
{
    char *all = calloc(1, 1);
    size_t len = 0;
    push(r->asks, text);
    push(r->asks, "ECHO DONE\r\n");
    while (len < strlen(DONE) || strcmp(all + len - strlen(DONE), DONE) != 0) {
        size_t more;
        test_lcore_run(r->node, r->lcore);
        waiter_turn(r);
        char *chunk = test_stream_take(r->asks->stream, &more);
        all = realloc(all, len + more + 1);
        CHECK(all);
        memcpy(all + len, chunk, more + 1);
        len += more;
        free(chunk);
    }
    return all;
}

/* Runs one random command. Invariant: in each database, a and b are always equal. */
static void turn(struct racer *r, struct rng *rng)
{
    static const char *const words[] = {
        "MGET a b\r\n",
        "MGET a b\r\n",
        "SWAPDB 0 1\r\n",
        "INCR n\r\n",
        "MULTI\r\nSWAPDB 0 1\r\nINCR n\r\nSWAPDB 1 0\r\nEXEC\r\n",
        "MULTI\r\nINCR a\r\nSWAPDB 0 1\r\nSELECT 1\r\nINCR b\r\nSELECT 0\r\nINCR n\r\nEXEC\r\n",
        "RPUSH q x\r\n",
        "WATCH a q\r\nMULTI\r\nMGET a b\r\nEXEC\r\n",
    };
    const char *text = words[rng_below(rng, sizeof(words) / sizeof(words[0]))];
    char *got = ask(r, text), *pair = strstr(text, "MGET") ? strstr(got, "*2\r\n") : NULL;
    r->increments += strstr(text, "INCR n") != NULL;
    r->pushed += strstr(text, "RPUSH") != NULL;
    if (pair) {
        size_t half = (strlen(pair) - strlen("*2\r\n" DONE)) / 2;
        CHECK(memcmp(pair + 4, pair + 4 + half, half) == 0);
    }
    free(got);
}

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    struct rng rng;
    rng_seed(&rng, 90 + r->lcore);
    qsbr_register();
    metrics_attach((int)r->lcore);
    push(r->waits, r->lcore % 2 ? "SELECT 1\r\nBLPOP q 0\r\n" : "BLPOP q 0\r\n");
    for (int round = 0; round < ROUNDS; round++)
        turn(r, &rng);
    atomic_fetch_add(r->finished, 1);
    for (unsigned idle = 0; idle < 1000 || atomic_load(r->finished) < LCORES;) {
        idle = test_lcore_run(r->node, r->lcore) ? 0 : idle + 1;
        waiter_turn(r);
    }
    qsbr_unregister();
    return NULL;
}

static uint64_t number_at(struct test_client *c, const char *question)
{
    test_send(c, question, strlen(question));
    const char *got = test_replies(c, NULL), *last = got + strlen(got) - 2;
    while (last > got && last[-1] >= '0' && last[-1] <= '9')
        last--;
    return strtoull(last, NULL, 10);
}

static void databases_are_swapped_safely(void **state)
{
    struct test_node *node = test_node_new(LCORES);
    struct racer racers[LCORES] = {0};
    atomic_uint finished = 0;
    for (unsigned i = 0; i < LCORES; i++)
        racers[i] = (struct racer){.node = node,
                                   .lcore = i,
                                   .finished = &finished,
                                   .asks = test_connect(node, i),
                                   .waits = test_connect(node, i)};
    struct test_client *c = test_connect(node, 0);
    TEST_SAYS(c, "MSET a 0 b 0\r\nSELECT 1\r\nMSET a 7 b 7\r\n", "+OK\r\n+OK\r\n+OK\r\n");
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_run, &racers[i]), 0);
    uint64_t increments = 0, elements = 0;
    for (unsigned i = 0; i < LCORES; i++) {
        pthread_join(racers[i].thread, NULL);
        increments += racers[i].increments;
        elements += racers[i].pushed - racers[i].popped;
    }
    qsbr_online();
    assert_int_equal(number_at(c, "INCRBY n 0\r\n") + number_at(c, "SELECT 0\r\nINCRBY n 0\r\n"),
                     increments);
    assert_int_equal(number_at(c, "LLEN q\r\n") + number_at(c, "SELECT 1\r\nLLEN q\r\n"), elements);
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(databases_are_swapped_safely)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
