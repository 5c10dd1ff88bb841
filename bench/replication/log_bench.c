/* What the replication log costs: TSC cycles per GET and SET of 32 bytes, from the parsed command
 * to its reply, with the log off and on; merging is part of it. Prints the median burst of each, on
 * one lcore and on two that write at once. In process, without network. */
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include "clock.h"
#include "command_prefetch.h"
#include "command.h"
#include "dispatch.h"
#include "qsbr.h"
#include "rng.h"
#include "test_log.h"

#define KEYS 100000
#define BURST 32
#define BURSTS 40000
#define VALUE "0123456789abcdef0123456789abcdef"

struct lcore {
    struct session *session;
    double get, set; /* cycles */
    uint64_t cycles[BURSTS];
};
static struct lcore lcores[2];

struct request {
    char key[16];
    struct slice argv[3];
};

static void request_make(struct request *r, const char *name, uint64_t number)
{
    int len = snprintf(r->key, sizeof(r->key), "key:%llu", (unsigned long long)number);
    r->argv[0] = slice_str(name);
    r->argv[1] = slice_from(r->key, (size_t)len);
    r->argv[2] = slice_str(VALUE);
}

static uint64_t burst(struct session *s, struct request *r, uint32_t argc)
{
    struct worker *w = s->worker;
    struct command_hint hints[BURST];
    uint64_t start = clock_tsc();
    for (unsigned i = 0; i < BURST; i++)
        hints[i] = (struct command_hint){.session = s, .argv = r[i].argv, .argc = argc};
    command_prefetch(hints, BURST);
    for (unsigned i = 0; i < BURST; i++)
        command_execute(s, r[i].argv, argc, &hints[i]);
    repl_feed_run(w);
    return clock_tsc() - start;
}

static int ascending(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* While the other lcore does not get its CPU, as the node does; it is not measured. */
static void held_wait(struct worker *w)
{
    while (repl_feed_holds(w)) {
        qsbr_quiescent();
        sched_yield();
        repl_feed_run(w);
    }
}

static double median_of(struct lcore *l, const char *name, uint32_t argc)
{
    struct session *s = l->session;
    struct request requests[BURST];
    struct rng rng;
    rng_seed(&rng, s->worker->id);
    for (unsigned b = 0; b < BURSTS; b++) {
        for (unsigned i = 0; i < BURST; i++)
            request_make(&requests[i], name, rng_below(&rng, KEYS));
        held_wait(s->worker);
        l->cycles[b] = burst(s, requests, argc);
        outbuf_clear(s->reply.out);
        ks_reclaim(s->worker->ks, false, 1000);
        qsbr_quiescent();
    }
    qsort(l->cycles, BURSTS, sizeof(l->cycles[0]), ascending);
    return (double)l->cycles[BURSTS / 2] / BURST;
}

static void *lcore_main(void *arg)
{
    struct lcore *l = arg;
    qsbr_register();
    l->get = median_of(l, "GET", 2);
    l->set = median_of(l, "SET", 3);
    qsbr_unregister();
    return NULL;
}

/* The first count of them, each on a thread of its own. */
static void lcores_run(unsigned count)
{
    pthread_t threads[count_of(lcores)];
    qsbr_offline();
    for (unsigned i = 0; i < count; i++)
        CHECK(pthread_create(&threads[i], NULL, lcore_main, &lcores[i]) == 0);
    for (unsigned i = 0; i < count; i++)
        CHECK(pthread_join(threads[i], NULL) == 0);
    qsbr_online();
}

int main(void)
{
    struct test_node *n = test_node_new(count_of(lcores));
    struct repl_log *log = test_node_shared(n)->repl_log;
    for (unsigned i = 0; i < count_of(lcores); i++)
        lcores[i].session = test_connect(n, i)->stream->stream.user;
    lcores_run(1);
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned count = 1; count <= count_of(lcores); count++) {
            for (unsigned on = 0; on < 2; on++) {
                repl_log_switch(log, on);
                lcores_run(count);
                printf("%u lcore(s), log %s: GET %.0f, SET %.0f cycles\n", count,
                       on ? "on " : "off", lcores[0].get, lcores[0].set);
            }
        }
    }
    repl_log_switch(log, false);
    test_node_free(n);
    return 0;
}
