/* Scripts increment a counter on several lcores while other clients kill them, flush the cache,
 * reload functions and change the configuration. Exactly the scripts that reply with success must
 * have incremented it. Also meant for ThreadSanitizer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include <time.h>
#include "check.h"
#include "claim.h"
#include "config.h"
#include "metrics.h"
#include "qsbr.h"
#include "rng.h"
#include "test_node.h"

#define LCORES 3
#define ROUNDS 200
#define LOOP_US 100 /* simulated time per loop iteration */

/* Runs long enough for a kill to arrive before or after the increment. */
#define BODY                                                                      \
    "for i = 1, 30000 do end redis.call('INCR', KEYS[1]) for i = 1, 9000 do end " \
    "return redis.call('EXISTS', KEYS[1])"

#define KNOWN "redis.call('INCR', KEYS[1]) return 1"
#define KNOWN_SHA "457d9670d3389153872a900a82dfc423413e060f"

/* %u makes the script a new one. */
static const char *const counting[] = {
    "EVAL \"-- %u\\n" BODY "\" 1 count\r\n",
    "EVAL \"-- %u\\nredis.call('INCR', 'count') return 1\" 0\r\n",
    "EVALSHA " KNOWN_SHA " 1 count\r\n",
    "FCALL f 1 count\r\n",
};
static const char *const disturbing[] = {
    "SCRIPT KILL\r\n",
    "SCRIPT KILL\r\n",
    "FUNCTION KILL\r\n",
    "SCRIPT FLUSH\r\n",
    "SCRIPT LOAD \"" KNOWN "\"\r\n",
    "FUNCTION STATS\r\n",
    "INFO memory\r\n",
    "FUNCTION LOAD REPLACE \"#!lua name=lib\\n-- %u\\n"
    "redis.register_function('f', function(KEYS) " BODY " end)\"\r\n",
};

struct racer {
    pthread_t thread;
    struct test_node *node;
    unsigned lcore;
    struct rng rng;
    struct test_client *client, *other;
    bool pending; /* the client `other` is waiting for a reply */
    unsigned counted, killed;
    atomic_uint *finished, *number;
};

static void send_random(struct racer *r, struct test_client *c, const char *const *texts,
                        size_t count)
{
    char text[512];
    unsigned number = atomic_fetch_add(r->number, 1) / 16;
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    int len = snprintf(text, sizeof(text), texts[rng_below(&r->rng, count)], number);
#pragma GCC diagnostic pop
    test_stream_push(c->stream, text, (size_t)len);
}

/* Returns one command's reply, which the caller frees, or NULL if there is none yet. */
static char *take(struct test_client *c)
{
    size_t len;
    char *reply = test_stream_take(c->stream, &len);
    if (len > 0)
        return reply;
    free(reply);
    return NULL;
}

static void note(struct racer *r, char *reply)
{
    bool counted = strcmp(reply, ":1\r\n") == 0;
    bool killed = strncmp(reply, "-ERR Script killed by user", 26) == 0;
    bool refused = strncmp(reply, "-BUSY", 5) == 0 || strncmp(reply, "-NOSCRIPT", 9) == 0;
    if (!counted && !killed && !refused)
        fprintf(stderr, "%s", reply);
    CHECK(counted || killed || refused);
    r->counted += counted;
    r->killed += killed;
    free(reply);
}

static bool run_once(struct racer *r)
{
    struct worker *w = test_worker(r->node, r->lcore);
    w->config = config_get();
    w->now_us += LOOP_US;
    return test_lcore_run(r->node, r->lcore);
}

static void disturb(struct racer *r)
{
    char *reply;
    if (!r->pending && rng_below(&r->rng, 4) == 0) {
        send_random(r, r->other, disturbing, count_of(disturbing));
        r->pending = true;
    }
    run_once(r);
    if (r->pending && (reply = take(r->other))) {
        free(reply);
        r->pending = false;
    }
}

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    qsbr_register();
    metrics_attach((int)r->lcore);
    for (unsigned round = 0; round < ROUNDS; round++) {
        char *reply;
        send_random(r, r->client, counting, count_of(counting));
        while (!(reply = take(r->client)))
            disturb(r);
        note(r, reply);
    }
    while (test_is_waiting(r->other))
        run_once(r);
    atomic_fetch_add(r->finished, 1);
    while (atomic_load(r->finished) < LCORES || run_once(r))
        run_once(r);
    /* Other lcores may still grant claims by mail, so keep running until all are idle. */
    atomic_fetch_add(r->finished, 1);
    while (atomic_load(r->finished) < 2 * LCORES)
        run_once(r);
    qsbr_unregister();
    return NULL;
}

/* Publishes configurations, like the control thread, until all lcores have finished. */
static void change_configuration(atomic_uint *finished)
{
    char error[CONFIG_ERROR_SIZE];
    const char *const values[] = {"1", "5", "0", "5000"};
    for (unsigned i = 0; atomic_load(finished) < 2 * LCORES; i++) {
        struct config *config = config_copy(config_get());
        struct slice value = slice_str(values[i % count_of(values)]);
        CHECK(config_set(config, slice_str("busy-reply-threshold"), &value, 1, true, error));
        config_publish(config);
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
}

static void only_successful_scripts_increment(void **state)
{
    struct test_node *node = test_node_new(LCORES);
    struct racer racers[LCORES] = {0};
    atomic_uint finished = 0, number = 0;
    unsigned counted = 0, killed = 0;
    char want[64];
    test_node_job_budget(node, 0);
    for (unsigned i = 0; i < LCORES; i++) {
        racers[i] =
            (struct racer){.node = node, .lcore = i, .finished = &finished, .number = &number};
        rng_seed(&racers[i].rng, i + 1);
        racers[i].client = test_connect(node, i);
        racers[i].other = test_connect(node, i);
    }
    send_random(&racers[0], racers[0].client, &disturbing[count_of(disturbing) - 1], 1);
    test_node_run(node);
    assert_string_equal(test_replies(racers[0].client, NULL), "$3\r\nlib\r\n");
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_run, &racers[i]), 0);
    change_configuration(&finished);
    for (unsigned i = 0; i < LCORES; i++) {
        pthread_join(racers[i].thread, NULL);
        counted += racers[i].counted;
        killed += racers[i].killed;
    }
    qsbr_online();
    test_node_config(node, "busy-reply-threshold", "5000");
    test_node_run(node);
    printf("%u counted, %u killed\n", counted, killed);
    snprintf(want, sizeof(want), "$%d\r\n%u\r\n", snprintf(NULL, 0, "%u", counted), counted);
    test_replies(racers[0].client, NULL);
    TEST_SAYS(racers[0].client, "GET count\r\n", want);
    ks_claims_validate(test_worker(node, 0)->ks->shared);
    test_node_free(node);
}

/* ---- SCRIPT KILL as early as possible ---- */

#define KILL "SCRIPT KILL\r\n"
#define KILLS 300
#define ROUNDS_TO_END 100000

/* finished holds the turn: the runner makes it odd when it starts a script, and this thread makes
 * it even when the kill has succeeded. */
static void *killer_run(void *arg)
{
    struct racer *r = arg;
    qsbr_register();
    metrics_attach((int)r->lcore);
    for (unsigned turn = 1; turn < 2 * KILLS; turn += 2) {
        while (atomic_load(r->finished) != turn)
            run_once(r);
        for (bool killed = false; !killed;) {
            char *reply;
            test_stream_push(r->other->stream, KILL, sizeof(KILL) - 1);
            while (!(reply = take(r->other)))
                run_once(r);
            killed = strcmp(reply, "+OK\r\n") == 0;
            free(reply);
        }
        atomic_store(r->finished, turn + 1);
    }
    while (atomic_load(r->finished) <= 2 * KILLS)
        run_once(r);
    qsbr_unregister();
    return NULL;
}

/* Each script is new, so the kill may arrive while it is being compiled. */
static void run_until_killed(struct racer *r, unsigned turn)
{
    char text[64], *reply;
    int len = snprintf(text, sizeof(text), "EVAL \"-- %u\\nwhile true do end\" 0\r\n", turn);
    test_stream_push(r->client->stream, text, (size_t)len);
    atomic_store(r->finished, turn);
    for (unsigned rounds = 0; !(reply = take(r->client)); run_once(r))
        if (atomic_load(r->finished) == turn + 1)
            CHECK(++rounds < ROUNDS_TO_END);
    CHECK(strncmp(reply, "-ERR Script killed by user", 26) == 0);
    free(reply);
    while (atomic_load(r->finished) == turn)
        run_once(r);
}

static void no_script_survives_its_kill(void **state)
{
    struct test_node *node = test_node_new(2);
    atomic_uint turn = 0;
    struct racer runner = {.node = node, .finished = &turn}, killer = runner;
    killer.lcore = 1;
    test_node_job_budget(node, 0);
    runner.client = test_connect(node, 0);
    killer.other = test_connect(node, 1);
    assert_int_equal(pthread_create(&killer.thread, NULL, killer_run, &killer), 0);
    for (unsigned i = 1; i < 2 * KILLS; i += 2)
        run_until_killed(&runner, i);
    atomic_store(&turn, 2 * KILLS + 1);
    qsbr_offline();
    pthread_join(killer.thread, NULL);
    qsbr_online();
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_successful_scripts_increment),
        cmocka_unit_test(no_script_survives_its_kill),
    };
    return cmocka_run_group_tests_name("script_end_race", tests, NULL, NULL);
}
