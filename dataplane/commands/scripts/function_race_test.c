/* Several lcores call functions while they all reload the library. Every call must find its
 * function and increment once, whether or not it declares its key. Also meant for
 * ThreadSanitizer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "claim.h"
#include "test_race.h"

#define LCORES 3
#define ROUNDS 100

/* f increments a declared key, g an undeclared one. The number makes each library distinct. */
#define LOAD                                                                               \
    "FUNCTION LOAD REPLACE \"#!lua name=lib\\nlocal version = %u "                         \
    "redis.register_function('f', function(keys) return redis.call('INCR', keys[1]) end) " \
    "redis.register_function('g', function() return redis.call('INCR', 'known') end)\"\r\n"

struct racer {
    unsigned lcore;
    struct test_client *client;
};

static void expect(struct racer *r, const char *text, char kind)
{
    test_push(r->client, text);
    char *reply = test_await(r->client);
    if (reply[0] != kind)
        fprintf(stderr, "%s%s", text, reply);
    CHECK(reply[0] == kind);
    free(reply);
}

static void racer_run(void *arg)
{
    struct racer *r = arg;
    char load[512];
    for (unsigned round = 0; round < ROUNDS; round++) {
        snprintf(load, sizeof(load), LOAD, round * LCORES + r->lcore);
        if (round % 4 == r->lcore)
            expect(r, load, '$');
        expect(r, "FCALL f 1 given\r\n", ':');
        expect(r, "FCALL g 0\r\n", ':');
        expect(r, "FUNCTION STATS\r\n", '*');
    }
}

static void each_call_counts_once(void **state)
{
    struct test_node *node = test_node_new(LCORES);
    struct racer racers[LCORES] = {0};
    char load[512], want[64];
    test_node_job_budget(node, 0);
    for (unsigned i = 0; i < LCORES; i++) {
        racers[i] = (struct racer){.lcore = i};
        racers[i].client = test_connect(node, i);
    }
    snprintf(load, sizeof(load), LOAD, 0U);
    test_send(racers[0].client, load, strlen(load));
    assert_string_equal(test_replies(racers[0].client, NULL), "$3\r\nlib\r\n");
    test_race(node, LCORES, racer_run, racers, sizeof(racers[0]));
    snprintf(want, sizeof(want), "$3\r\n%d\r\n$3\r\n%d\r\n", LCORES * ROUNDS, LCORES * ROUNDS);
    TEST_SAYS(racers[0].client, "GET given\r\nGET known\r\n", want);
    ks_claims_validate(test_worker(node, 0)->ks->shared);
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_call_counts_once)};
    return cmocka_run_group_tests_name("function_race", tests, NULL, NULL);
}
