#include "test_race.h"
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "metrics.h"
#include "qsbr.h"

struct race {
    struct test_node *node;
    unsigned lcores;
    void (*run)(void *racer);
    atomic_uint finished;
};

struct lane {
    pthread_t thread;
    struct race *race;
    unsigned lcore;
    void *racer;
};

static void *lane_run(void *arg)
{
    const struct lane *l = arg;
    struct race *race = l->race;
    qsbr_register();
    metrics_attach((int)l->lcore);
    race->run(l->racer);
    atomic_fetch_add(&race->finished, 1);
    while (atomic_load(&race->finished) < race->lcores || test_lcore_run(race->node, l->lcore))
        test_lcore_run(race->node, l->lcore);
    /* Other lcores may still grant claims by mail, so keep looping until all are idle. */
    atomic_fetch_add(&race->finished, 1);
    while (atomic_load(&race->finished) < 2 * race->lcores)
        test_lcore_run(race->node, l->lcore);
    qsbr_unregister();
    return NULL;
}

void test_race(struct test_node *n, unsigned lcores, void (*run)(void *racer), void *racers,
               size_t racer_size)
{
    struct race race = {.node = n, .lcores = lcores, .run = run};
    struct lane lanes[LCORES_MAX];
    qsbr_offline();
    for (unsigned i = 0; i < lcores; i++) {
        lanes[i] =
            (struct lane){.race = &race, .lcore = i, .racer = (uint8_t *)racers + i * racer_size};
        CHECK(pthread_create(&lanes[i].thread, NULL, lane_run, &lanes[i]) == 0);
    }
    for (unsigned i = 0; i < lcores; i++)
        pthread_join(lanes[i].thread, NULL);
    qsbr_online();
    test_node_run(n);
}

void test_push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

char *test_await(struct test_client *c)
{
    static const char end[] = "$4\r\nDONE\r\n";
    const size_t end_len = sizeof(end) - 1;
    char *all = calloc(1, 1);
    size_t len = 0;
    CHECK(all);
    test_push(c, "ECHO DONE\r\n");
    while (len < end_len || strcmp(all + len - end_len, end) != 0) {
        size_t more;
        test_lcore_run(c->node, c->lcore);
        char *chunk = test_stream_take(c->stream, &more);
        all = realloc(all, len + more + 1);
        CHECK(all);
        memcpy(all + len, chunk, more + 1);
        len += more;
        free(chunk);
    }
    all[len - end_len] = '\0';
    return all;
}
