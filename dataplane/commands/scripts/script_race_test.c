/* Scripts on several lcores transfer units between accounts. Some declare both accounts; others
 * access an undeclared one after debiting the first, which could deadlock. All must finish, and the
 * total must be constant at every instant. Also meant for ThreadSanitizer. */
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
#include "rng.h"
#include "test_race.h"

#define LCORES 3
#define ROUNDS 200
#define ACCOUNTS 4

/* Each number makes a new script, not yet known as clean. The last argument sets the run time, and
 * so whether the script is time-sliced. Two of the accounts are fields of large hashes. */
#define MOVE                                                                                   \
    "EVAL \"-- %u\\nlocal function add(key, by) if redis.call('TYPE', key).ok == 'hash' "      \
    "then redis.call('HINCRBY', key, 'n', by) else redis.call('INCRBY', key, by) end end "     \
    "add(KEYS[1], -1) for i = 1, ARGV[#ARGV] do end add(KEYS[2] or ARGV[1], 1) return 1\" %s " \
    "%u\r\n"

/* In the second set, most undeclared accounts are in the slot of the declared one. */
static const char *const apart[] = {"a0", "a1", "a2", "a3"};
static const char *const tagged[] = {"a0", "{t}1", "{t}2", "{t}3"};
static const char *const *accounts;

struct racer {
    unsigned lcore;
    struct test_client *client;
};

static void move(struct racer *r, struct rng *rng, unsigned script, bool declares_both)
{
    char text[512], keys[32];
    unsigned from = (unsigned)rng_below(rng, ACCOUNTS);
    unsigned to = (from + 1 + (unsigned)rng_below(rng, ACCOUNTS - 1)) % ACCOUNTS;
    unsigned steps = rng_below(rng, 4) ? 10 : 40000;
    snprintf(keys, sizeof(keys), declares_both ? "2 %s %s" : "1 %s %s", accounts[from],
             accounts[to]);
    snprintf(text, sizeof(text), MOVE, script, keys, steps);
    test_push(r->client, text);
    char *reply = test_await(r->client);
    if (strcmp(reply, ":1\r\n") != 0)
        fprintf(stderr, "%s%s", text, reply);
    CHECK(strcmp(reply, ":1\r\n") == 0);
    free(reply);
}

static void check_total(struct racer *r)
{
    char text[128];
    snprintf(text, sizeof(text), "MULTI\r\nMGET %s %s\r\nHGET %s n\r\nHGET %s n\r\nEXEC\r\n",
             accounts[0], accounts[1], accounts[2], accounts[3]);
    test_push(r->client, text);
    char *reply = test_await(r->client);
    long sum = 0;
    for (const char *at = reply; (at = strchr(at, '$'));) {
        at = strchr(at, '\n') + 1;
        sum += strtol(at, NULL, 10);
    }
    if (sum != 4000)
        fprintf(stderr, "%s", reply);
    CHECK(sum == 4000);
    free(reply);
}

static void racer_run(void *arg)
{
    struct racer *r = arg;
    struct rng rng;
    rng_seed(&rng, r->lcore + 1);
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < 4; i++)
            move(r, &rng, round / 2, true);
        check_total(r);
        if (round % 2)
            move(r, &rng, round / 2, false);
    }
}

static void race(const char *const *names)
{
    char text[256];
    accounts = names;
    struct test_node *node = test_node_new(LCORES);
    struct racer racers[LCORES] = {0};
    test_node_job_budget(node, 0);
    for (unsigned i = 0; i < LCORES; i++) {
        racers[i] = (struct racer){.lcore = i};
        racers[i].client = test_connect(node, i);
    }
    snprintf(text, sizeof(text),
             "MSET %s 1000 %s 1000\r\n"
             "EVAL \"for _, key in ipairs(KEYS) do redis.call('HSET', key, 'n', 1000) "
             "for i = 1, 400 do redis.call('HSET', key, i, 'some longer value') end end\" "
             "2 %s %s\r\n",
             names[0], names[1], names[2], names[3]);
    test_send(racers[0].client, text, strlen(text));
    assert_string_equal(test_replies(racers[0].client, NULL), "+OK\r\n$-1\r\n");
    test_race(node, LCORES, racer_run, racers, sizeof(racers[0]));
    check_total(&racers[0]);
    ks_claims_validate(test_worker(node, 0)->ks->shared);
    test_node_free(node);
}

static void the_total_is_constant(void **state)
{
    race(apart);
}

static void the_total_is_constant_within_a_hash_tag(void **state)
{
    race(tagged);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_total_is_constant),
        cmocka_unit_test(the_total_is_constant_within_a_hash_tag),
    };
    return cmocka_run_group_tests_name("script_race", tests, NULL, NULL);
}
