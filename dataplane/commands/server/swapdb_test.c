/* SWAPDB and FLUSHDB with concurrent clients on another lcore. The two loops alternate, one time
 * slice each. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "blocking.h"
#include "claim.h"
#include "command_prefetch.h"
#include "command.h"
#include "dispatch.h"
#include "list.h"
#include "metrics.h"
#include "park.h"
#include "test_node.h"

#define LOOPS_MAX 10000

static struct test_node *node;
static struct test_client *changes, *reads; /* on lcore 0 and 1 */

static int setup(void **state)
{
    node = test_node_new(2);
    test_node_job_budget(node, 0);
    changes = test_connect(node, 0);
    reads = test_connect(node, 1);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

/* Queues more commands than fit in one time slice. */
static void push_some(struct test_client *c, const char *prefix)
{
    char text[64];
    for (unsigned i = 0; i < 600; i++) {
        snprintf(text, sizeof(text), "SET %s:%u x\r\n", prefix, i);
        push(c, text);
    }
}

/* Runs the commands queued on changes, and sends question between all time slices. The reply must
 * switch from before to after exactly once, with no intermediate state. */
static void assert_atomic(const char *question, const char *before, const char *after)
{
    bool changed = false, done = false;
    for (unsigned i = 0; !done; i++) {
        assert_true(i < LOOPS_MAX);
        done = !test_lcore_run(node, 0) && i > 0 && !test_is_waiting(changes);
        push(reads, question);
        test_lcore_run(node, 1);
        const char *seen = test_replies(reads, NULL);
        if (*seen == 0) { /* the reader is blocked */
            test_node_run(node);
            seen = test_replies(reads, NULL);
            assert_string_equal(seen, after);
        }
        changed |= strcmp(seen, before) != 0;
        assert_string_equal(seen, changed ? after : before);
    }
    assert_true(changed || strcmp(before, after) == 0);
}

static void a_transaction_is_seen_as_a_whole(void **state)
{
    TEST_SAYS(changes, "SET a old\r\n", "+OK\r\n");
    push(changes, "MULTI\r\nSWAPDB 0 1\r\nSET a new\r\n");
    push_some(changes, "k");
    push(changes, "SET b new\r\nEXEC\r\n");
    assert_atomic("MGET a b\r\n", "*2\r\n$3\r\nold\r\n$-1\r\n", "*2\r\n$3\r\nnew\r\n$3\r\nnew\r\n");
}

static void there_and_back_is_never_seen(void **state)
{
    TEST_SAYS(changes, "SET a old\r\n", "+OK\r\n");
    push(changes, "MULTI\r\nSWAPDB 0 1\r\n");
    push_some(changes, "k");
    push(changes, "SWAPDB 1 0\r\nEXEC\r\n");
    assert_atomic("GET a\r\n", "$3\r\nold\r\n", "$3\r\nold\r\n");
}

/* Blocked clients are rechecked once in total, not each time one of them is moved. */
static void blocked_clients_are_rechecked_once(void **state)
{
    enum { WAITERS = 400 };
    struct test_client *waits[WAITERS];
    for (unsigned i = 0; i < WAITERS; i++) {
        waits[i] = test_connect(node, i % 2);
        push(waits[i], "XREAD BLOCK 0 STREAMS s 5\r\n");
    }
    TEST_SAYS(changes, "SELECT 1\r\nXADD s 1 f v\r\n", "+OK\r\n$3\r\n1-0\r\n");
    uint64_t before = metric_sum(METRIC_keyspace_hits);
    TEST_SAYS(changes, "SWAPDB 0 1\r\n", "+OK\r\n");
    assert_in_range(metric_sum(METRIC_keyspace_hits) - before, WAITERS, 5 * WAITERS);
    TEST_SAYS(changes, "SELECT 0\r\nXADD s 6 f v\r\n", "+OK\r\n$3\r\n6-0\r\n");
    for (unsigned i = 0; i < WAITERS; i++)
        assert_non_null(strstr(test_replies(waits[i], NULL), "6-0"));
}

/* The keys of a burst are hashed before its first command runs. SWAPDB must not complete in
 * between. */
static void a_key_hashed_before_is_no_longer_used(void **state)
{
    struct session *s = reads->stream->stream.user;
    const struct slice get[] = {slice_str("GET"), slice_str("k")};
    struct command_hint hint = {.session = s, .argv = get, .argc = 2};
    TEST_SAYS(changes, "SET k old\r\nSELECT 1\r\nSET k new\r\n", "+OK\r\n+OK\r\n+OK\r\n");
    push(changes, "SWAPDB 0 1\r\n");
    while (!(test_node_shared(node)->holds & HOLD_ALL))
        test_lcore_run(node, 0);
    test_lcore_run(node, 1);
    push(reads, "GET k\r\n");
    command_prefetch(&hint, 1);
    for (unsigned i = 0; i < 100; i++)
        test_lcore_run(node, 0);
    command_execute(s, get, 2, &hint);
    assert_true(session_is_postponed(s)); /* the command will be retried */
    test_node_run(node);
    assert_string_equal(test_replies(changes, NULL), "+OK\r\n");
    assert_string_equal(test_replies(reads, NULL), "$3\r\nnew\r\n");
}

/* Clients resume immediately, not at the next cron run as after CLIENT PAUSE. */
static void clients_resume_immediately(void **state)
{
    enum { OTHERS = 1000 };
    for (unsigned i = 0; i < OTHERS; i++)
        (void)test_connect(node, 1);
    struct test_client *last = test_connect(node, 1);
    push(changes, "SWAPDB 0 1\r\n");
    while (!(test_node_shared(node)->holds & HOLD_ALL))
        test_lcore_run(node, 0);
    push(last, "PING\r\n");
    while (test_node_shared(node)->holds & HOLD_ALL) {
        test_lcore_run(node, 1);
        assert_string_equal(test_replies(last, NULL), "");
        test_lcore_run(node, 0);
    }
    test_lcore_run(node, 1);
    test_lcore_run(node, 1);
    assert_string_equal(test_replies(last, NULL), "+PONG\r\n");
}

/* A writer has locked a slot of another, empty database and is about to write. FLUSHDB waits for it
 * and does not delete its key. */
static void flushdb_leaves_a_writer_elsewhere_alone(void **state)
{
    struct ks *ks = test_worker(node, 1)->ks;
    struct key key = key_in(ks->databases[1], slice_str("k"));
    TEST_SAYS(changes, "SET a 1\r\n", "+OK\r\n");
    ks_lock(ks, key.slot);
    push(changes, "FLUSHDB\r\n");
    for (unsigned i = 0; i < 100; i++)
        test_lcore_run(node, 0);
    assert_string_equal(test_replies(changes, NULL), "");
    ks_put(ks, &key, ks_entry_string(ks, &key, slice_str("v"), EXPIRY_NONE));
    ks_unlock(ks, key.slot);
    test_node_run(node);
    assert_string_equal(test_replies(changes, NULL), "+OK\r\n");
    TEST_SAYS(reads, "EXISTS a\r\nSELECT 1\r\nGET k\r\n", ":0\r\n+OK\r\n$1\r\nv\r\n");
}

static void flushdb_in_a_transaction_is_atomic(void **state)
{
    TEST_SAYS(changes, "MSET a 1 b 2 c 3 d 4\r\n", "+OK\r\n");
    push_some(changes, "k");
    test_node_run(node);
    (void)test_replies(changes, NULL);
    push(changes, "MULTI\r\nFLUSHDB\r\nPING\r\nEXEC\r\n");
    assert_atomic("MGET a b c d\r\n", "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n4\r\n",
                  "*4\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n");
}

/* Leaves SWAPDB with its claim granted, but with another job scheduled before it. */
static void swap_is_about_to_run(void)
{
    test_node_config(node, "enable-debug-command", "yes");
    push(test_connect(node, 0), "DEBUG SLEEP 100\r\n");
    test_lcore_run(node, 0);
    push(changes, "SWAPDB 0 1\r\n");
    test_lcore_run(node, 0);
    assert_false(test_node_shared(node)->holds & HOLD_ALL);
}

static void on_granted(void *arg)
{
    *(bool *)arg = true;
}

/* Claims k in database 1, which has become database 0 when the claim is granted. The client reads
 * must receive answer only after that claim is released. */
static void assert_waits_for_claim(const char *answer)
{
    struct ks *ks = test_worker(node, 0)->ks;
    struct key key = key_in(ks->databases[1], slice_str("k"));
    struct claim *claim = claim_new(1);
    bool granted = false;
    claim_add_key(claim, &key, true);
    assert_false(ks_claim(ks, claim, on_granted, &granted));
    test_node_run(node);
    assert_string_equal(test_replies(changes, NULL), "+OK\r\n");
    assert_true(granted);
    assert_string_equal(test_replies(reads, NULL), "");
    ks_claim_release(ks, claim);
    claim_free(claim);
    test_node_run(node);
    assert_non_null(strstr(test_replies(reads, NULL), answer));
}

/* A key becomes ready just as SWAPDB starts, before lcore 1 has noticed the swap. The claim of the
 * blocked client is queued after that of SWAPDB. */
static void a_served_client_claims_again(void **state)
{
    struct ks *ks = test_worker(node, 1)->ks;
    struct key key = key_of(slice_str("k"));
    TEST_SAYS(changes, "SELECT 1\r\nRPUSH k new\r\n", "+OK\r\n:1\r\n");
    TEST_SEND(reads, "BLPOP k 0\r\n");
    swap_is_about_to_run();
    while (!(test_node_shared(node)->holds & HOLD_ALL))
        test_lcore_run(node, 0);
    ks_lock(ks, key.slot);
    ks_put(ks, &key, ks_entry_object(ks, &key, OBJ_LIST, ENC_QUICKLIST, list_new(), EXPIRY_NONE));
    test_node_shared(node)->holds ^= HOLD_ALL;
    blocking_serve(test_worker(node, 1));
    test_node_shared(node)->holds ^= HOLD_ALL;
    ks_unlock(ks, key.slot);
    assert_waits_for_claim("*2\r\n$1\r\nk\r\n$3\r\nnew\r\n");
}

static void an_undeclared_key_is_claimed_again(void **state)
{
    TEST_SAYS(changes, "SET k old\r\nSELECT 1\r\nRPUSH k new\r\n", "+OK\r\n+OK\r\n:1\r\n");
    swap_is_about_to_run();
    push(reads, "DEBUG OBJECT k\r\n");
    test_lcore_run(node, 1);
    assert_waits_for_claim("encoding:listpack");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_transaction_is_seen_as_a_whole, setup, teardown),
        cmocka_unit_test_setup_teardown(there_and_back_is_never_seen, setup, teardown),
        cmocka_unit_test_setup_teardown(blocked_clients_are_rechecked_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_key_hashed_before_is_no_longer_used, setup, teardown),
        cmocka_unit_test_setup_teardown(clients_resume_immediately, setup, teardown),
        cmocka_unit_test_setup_teardown(flushdb_leaves_a_writer_elsewhere_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(flushdb_in_a_transaction_is_atomic, setup, teardown),
        cmocka_unit_test_setup_teardown(a_served_client_claims_again, setup, teardown),
        cmocka_unit_test_setup_teardown(an_undeclared_key_is_claimed_again, setup, teardown),
    };
    return cmocka_run_group_tests_name("swapdb", tests, NULL, NULL);
}
