/* Scripts that build key names within the hash tag of a declared key hold only that slot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "claim.h"
#include "test_node.h"

/* Increments KEYS[1] .. ':a', runs for ARGV[1] steps, and increments KEYS[1] .. ':b' and ARGV[2].
 */
#define QUEUE                                                           \
    "EVAL \"redis.call('INCR', KEYS[1] .. ':a') for i = 1, ARGV[1] do " \
    "end local n = redis.call('INCR', KEYS[1] .. ':b') "                \
    "if ARGV[2] then redis.call('INCR', ARGV[2]) end return n\" 1 "
#define LONG "200000"

static struct test_node *node;
static struct test_client *runner, *other;

static int setup(void **state)
{
    node = test_node_new(2);
    runner = test_connect(node, 0);
    other = test_connect(node, 1);
    TEST_SAYS(runner, QUEUE "{first} 0\r\n", ":1\r\n");
    TEST_SAYS(other, QUEUE "{first} 0\r\n", ":2\r\n");
    test_node_job_budget(node, 0);
    return 0;
}

static int teardown(void **state)
{
    ks_claims_validate(test_worker(node, 0)->ks->shared);
    test_node_free(node);
    return 0;
}

/* Runs only the client's lcore, for one iteration. */
static void start(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
    test_lcore_run(node, c->lcore);
}

static struct claim *claim_key(const char *name)
{
    struct key key = key_of(slice_str(name));
    struct claim *claim = claim_new(1);
    claim_add_key(claim, &key, true);
    assert_true(ks_claim(test_worker(node, 1)->ks, claim, NULL, NULL));
    return claim;
}

static void release(struct claim *claim)
{
    ks_claim_release(test_worker(node, 1)->ks, claim);
    claim_free(claim);
    test_node_run(node);
}

static void a_short_run_needs_no_claim(void **state)
{
    struct claim *elsewhere = claim_key("elsewhere"), *unused = claim_key("{q}:unused");
    TEST_SAYS(runner, QUEUE "{q} 0\r\n", ":1\r\n");
    release(elsewhere);
    release(unused);
}

static void a_long_run_claims_its_slot(void **state)
{
    start(runner, QUEUE "{q} " LONG "\r\n");
    assert_true(test_is_waiting(runner));
    struct ks *ks = test_worker(node, 1)->ks;
    uint16_t slot = key_of(slice_str("{r}")).slot;
    assert_false(ks_lock(ks, slot)); /* so a command there skips the lock of the claims */
    ks_unlock(ks, slot);
    start(other, QUEUE "{r} 0\r\n");
    assert_string_equal(test_replies(other, NULL), ":1\r\n");
    start(other, "MGET {q}:a {q}:b\r\n");
    assert_true(test_is_waiting(other));
    test_node_run(node);
    assert_string_equal(test_replies(other, NULL), "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    assert_string_equal(test_replies(runner, NULL), ":1\r\n");
}

static void a_claimed_key_makes_it_wait_for_the_slot_only(void **state)
{
    struct claim *elsewhere = claim_key("elsewhere"), *second = claim_key("{q}:b");
    TEST_SAYS(runner, QUEUE "{q} 0\r\n", "");
    TEST_SAYS(other, "GET {q}:a\r\n", "$-1\r\n");
    release(second);
    assert_string_equal(test_replies(runner, NULL), ":1\r\n");
    TEST_SAYS(other, "GET {q}:a\r\n", "$1\r\n1\r\n");
    release(elsewhere);
}

/* Each holds one slot and then needs the other's. */
static void crossing_runs_do_not_deadlock(void **state)
{
    start(runner, QUEUE "{q} " LONG " {r}:a\r\n");
    start(other, QUEUE "{r} " LONG " {q}:a\r\n");
    test_node_run(node);
    assert_string_equal(test_replies(runner, NULL), ":1\r\n");
    assert_string_equal(test_replies(other, NULL), ":1\r\n");
    TEST_SAYS(other, "MGET {q}:a {r}:a\r\n", "*2\r\n$1\r\n2\r\n$1\r\n2\r\n");
}

/* Snapshots and role changes use such a claim, and migrations one on the slot. */
static void shared_claims_see_none_or_all_of_a_run(void **state)
{
    for (int whole = 0; whole < 2; whole++) {
        struct claim *barrier = claim_new(1);
        struct ks *ks = test_worker(node, 1)->ks;
        if (whole)
            claim_add_all(barrier, false);
        else
            claim_add_slot(barrier, key_of(slice_str("{q}")).slot, false);
        start(runner, QUEUE "{q} " LONG "\r\n");
        assert_false(ks_claim(ks, barrier, NULL, NULL));
        assert_true(ks_claim_cancel(ks, barrier));
        test_node_run(node);
        assert_true(ks_claim(ks, barrier, NULL, NULL));
        assert_string_equal(test_replies(runner, NULL), whole ? ":3\r\n" : ":1\r\n");
        TEST_SAYS(runner, QUEUE "{q} 0\r\n", "");
        release(barrier);
        assert_string_equal(test_replies(runner, NULL), whole ? ":4\r\n" : ":2\r\n");
    }
}

static void a_client_blocked_on_a_built_key_is_served(void **state)
{
#define PUSH "EVAL \"redis.call('RPUSH', KEYS[1] .. ':l', 'j') for i = 1, ARGV[1] do end\" 1 {q} "
    const char *const runs[] = {PUSH "0\r\n", PUSH "0\r\n", PUSH LONG "\r\n"};
    for (size_t i = 0; i < count_of(runs); i++) {
        TEST_SAYS(other, "BLMOVE {q}:l active LEFT LEFT 0\r\n", "");
        test_send(runner, runs[i], strlen(runs[i]));
        assert_string_equal(test_replies(other, NULL), "$1\r\nj\r\n");
    }
}

/* More keys than a run can save for a rollback. */
static void very_many_keys_change_once(void **state)
{
#define MANY "EVAL \"for i = 1, ARGV[1] do redis.call('INCR', KEYS[1] .. i) end\" 1 {q} "
    TEST_SAYS(runner, MANY "1\r\n" MANY "3000\r\n", "$-1\r\n$-1\r\n");
    TEST_SAYS(other, "MGET {q}1 {q}2 {q}3000\r\n", "*3\r\n$1\r\n2\r\n$1\r\n1\r\n$1\r\n1\r\n");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_short_run_needs_no_claim),
        TEST(a_long_run_claims_its_slot),
        TEST(a_claimed_key_makes_it_wait_for_the_slot_only),
        TEST(crossing_runs_do_not_deadlock),
        TEST(shared_claims_see_none_or_all_of_a_run),
        TEST(a_client_blocked_on_a_built_key_is_served),
        TEST(very_many_keys_change_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
