/* Changes of the policy, refusals, and connections that end while their replies are held. */
#include "pipeline.h"
#include "gate_loop.h"
#include "park.h"
#include "gated_node.h"

#define ONE "$1\r\n1\r\n"
#define TOO_FEW "NOSYNCREPLICAS Fewer replicas are in sync than min-sync-replicas requires"

static void expect_error(struct test_client *c, const char *request, const char *part)
{
    send_text(c, request);
    const char *reply = test_replies(c, NULL);
    if (reply[0] != '-' || !strstr(reply, part))
        fail_msg("%s: %s", request, reply);
}

static void too_few_replicas(void)
{
    *policy = (struct sync_policy){
        .holds = true, .refusal = SYNC_REFUSAL_FEW_REPLICAS, .tenure = policy->tenure + 1};
}

/* ---- tenures ---- */

static void test_new_tenure(void **state)
{
    struct test_client *idle = test_connect(node, 0);
    expect_committed("SET b 1\r\n");
    TEST_SAYS(client, "SET a 1\r\n", "");
    TEST_SAYS(other, "GET b\r\nGET a\r\n", ONE);
    policy->tenure++;
    expect_abandoned(client);
    expect_abandoned(other);
    /* The new tenure answers nothing until its replicas have the whole log. */
    expect_held(idle, "GET b\r\n", ONE);
}

static void test_acknowledgement_of_a_live_link_carries_over(void **state)
{
    uint64_t offset = 0;
    expect_committed("SET a 1\r\n");
    policy->tenure++;
    assert_false(sync_acks_get(&shared.sync_acks, 2, INCARNATION, &offset));
    TEST_SAYS(client, "GET a\r\n", ONE);
    assert_true(sync_acks_get(&shared.sync_acks, 2, INCARNATION, &offset));
    assert_int_equal(offset, log_end());
    test_stream_reset(replica->stream);
    TEST_SAYS(client, "GET a\r\n", ONE);
    policy->tenure++;
    TEST_SAYS(client, "GET a\r\n", "");
}

static void test_demotion_closes_blocked_clients(void **state)
{
    TEST_SAYS(client, "BLPOP a 0\r\n", "");
    policy->tenure++;
    run();
    assert_false(test_is_closed(client));
    *policy = (struct sync_policy){.tenure = 3};
    expect_abandoned(client);
}

static void test_switching_off_and_on(void **state)
{
    TEST_SAYS(client, "SET a 1\r\nBLPOP b 0\r\n", "");
    policy->holds = false;
    run();
    REPLIES(client, OK);
    TEST_SAYS(other, "SET a 2\r\n", OK);
    policy->holds = true;
    run();
    TEST_SAYS(other, "RPUSH b 1\r\n", "");
    REPLIES(client, "");
    commit();
    REPLIES(client, "*2\r\n$1\r\nb\r\n" ONE);
}

static void test_switching_on_during_a_long_write(void **state)
{
    static const char script[] =
        "EVAL \"redis.call('SET', KEYS[1], 1) for i = 1, 3000000 do end return 1\" 1 a\r\n";
    policy->holds = false;
    test_node_job_budget(node, 0);
    test_stream_push(client->stream, script, sizeof(script) - 1);
    test_lcore_run(node, 1);
    assert_true(test_is_waiting(client));
    policy->holds = true;
    test_lcore_run(node, 0);
    test_node_job_budget(node, 1000);
    TEST_SAYS(other, "GET a\r\n", "");
    REPLIES(client, "");
    commit();
    REPLIES(other, ONE);
    REPLIES(client, ":1\r\n");
}

/* ---- the log ---- */

static void test_gap_releases_nothing(void **state)
{
    TEST_SAYS(client, "SET a 1\r\n", "");
    repl_log_submit_gap(log_of(), repl_log_take(log_of()), 10);
    run();
    commit();
    TEST_SAYS(other, "GET b\r\n", "");
    REPLIES(client, "");
}

static void test_restart_releases_nothing(void **state)
{
    uint64_t offset;
    expect_committed("SET b 1111111111111111111111111111111111111111111111111111111111111111\r\n");
    repl_log_restart(log_of(), 0, 0);
    TEST_SAYS(client, "SET a 1\r\n", "");
    commit();
    REPLIES(client, "");
    assert_false(sync_acks_get(&shared.sync_acks, 1, INCARNATION, &offset));
}

static void test_log_off_releases_nothing(void **state)
{
    repl_log_switch(log_of(), false);
    TEST_SAYS(client, "SET a 1\r\n", "");
    repl_log_switch(log_of(), true);
    run();
    REPLIES(client, "");
}

/* As during DEBUG RELOAD. No bundle is opened meanwhile. */
static void test_commit_resumes_at_the_same_bundle(void **state)
{
    expect_committed("SET a 1\r\n");
    atomic_store(&test_node_shared(node)->follows, true);
    TEST_SAYS(client, "GET a\r\n", "");
    atomic_store(&test_node_shared(node)->follows, false);
    run();
    REPLIES(client, ONE);
}

/* A replica that joins is compared with the log's end, which must cover every answered write. */
static void test_without_replicas_the_record_must_be_merged(void **state)
{
    policy->replica_count = 0;
    TEST_SAYS(client, "SET a 1\r\n", OK);
    uint64_t older = repl_log_take(log_of());
    test_stream_push(client->stream, "SET a 2\r\n", 9);
    for (int i = 0; i < 10; i++)
        test_lcore_run(node, 1);
    REPLIES(client, "");
    repl_log_submit_gap(log_of(), older, 0);
    run();
    REPLIES(client, OK);
}

/* ---- refusals ---- */

static void test_too_few_replicas(void **state)
{
    expect_committed("SET a 1\r\n");
    too_few_replicas();
    TEST_SAYS(client, "GET a\r\nSET a 2\r\nGET a\r\n", ONE "-" TOO_FEW "\r\n" ONE);
    expect_error(client, "EVAL \"redis.call('SET', KEYS[1], 2)\" 1 a\r\n", TOO_FEW);
    expect_error(client, "EVAL \"#!lua\\nreturn 1\" 1 a\r\n", TOO_FEW);
    expect_error(client, "FLUSHALL\r\n", TOO_FEW);
    TEST_SAYS(client, "EVAL \"return redis.call('GET', KEYS[1])\" 1 a\r\n", ONE);
    TEST_SAYS(client, "MULTI\r\nGET a\r\nEXEC\r\n", OK "+QUEUED\r\n*1\r\n" ONE);
    policy->refusal = SYNC_REFUSAL_NONE;
    TEST_SAYS(client, "MULTI\r\nSET a 2\r\n", OK "+QUEUED\r\n");
    policy->refusal = SYNC_REFUSAL_FEW_VOTERS;
    expect_error(client, "EXEC\r\n", "EXECABORT Transaction discarded because of: NOSYNCREPLICAS");
    policy->holds = false;
    expect_error(client, "SET a 2\r\n", "three slotwire primaries");
    TEST_SAYS(client, "GET a\r\n", ONE);
}

static void test_no_term(void **state)
{
    expect_committed("SET a 1\r\n");
    policy->refusal = SYNC_REFUSAL_NO_TERM;
    expect_error(client, "GET a\r\n", "CLUSTERDOWN The voting primaries");
    expect_error(client, "SET a 2\r\n", "CLUSTERDOWN The voting primaries");
    expect_error(client, "SCAN 0\r\n", "CLUSTERDOWN The voting primaries");
    policy->refusal = SYNC_REFUSAL_NOT_MEMBER;
    expect_error(client, "EVAL \"return 1\" 0\r\n", "CLUSTERDOWN This node is not in");
    TEST_SAYS(client, "PING\r\n", "+PONG\r\n");
    policy->refusal = SYNC_REFUSAL_NONE;
    TEST_SAYS(client, "GET a\r\n", ONE);
}

static void test_postponed_refusal(void **state)
{
    struct test_client *both[] = {client, other};
    expect_committed("SET a 1\r\n");
    /* The cron would also resume the clients, but only some times per second. */
    for (unsigned i = 0; i < count_of(both); i++) {
        struct worker *w = test_worker(node, both[i]->lcore);
        struct session *s = both[i]->stream->stream.user;
        struct command_hint hint = {s, (struct slice[]){slice_str("GET"), slice_str("a")},
                                    .argc = 2};
        policy->refusal = SYNC_REFUSAL_NO_TERM;
        policy->postpones = true;
        command_prefetch(&hint, 1);
        command_burst_begin(w);
        pipeline_run(hint.session->worker, &hint, 1);
        command_burst_end(w);
        (void)gate_run(w);
        assert_true(session_is_postponed(s));
        REPLIES(both[i], "");
        policy->postpones = false;
        policy->refusal = i == 0 ? SYNC_REFUSAL_NO_TERM : SYNC_REFUSAL_NONE;
        (void)gate_run(w);
        assert_false(session_is_postponed(s));
    }
    TEST_SAYS(client, "GET a\r\n", ONE);
}

static void test_held_write_meets_a_refusal(void **state)
{
    TEST_SAYS(client, "SET a 1\r\n", "");
    policy->refusal = SYNC_REFUSAL_FEW_REPLICAS; /* even without a new tenure */
    policy->replica_count = 0;
    expect_abandoned(client);
}

static uint64_t clock_that_publishes(void)
{
    if (!policy->refusal)
        too_few_replicas();
    return 0;
}

/* The refusal at its end equals that at its start, but it has written in between. */
static void test_script_writes_between_two_refusals(void **state)
{
    too_few_replicas();
    run();
    uint64_t before = log_end();
    test_node_job_budget(node, 0);
    push_text(client, "EVAL \"for i = 1, 3000000 do end redis.call('SET', KEYS[1], 1) "
                      "for i = 1, 3000000 do end return 1\" 1 a\r\n");
    test_lcore_run(node, 1);
    assert_true(test_is_waiting(client));
    policy->refusal = SYNC_REFUSAL_NONE;
    uint64_t keys = ks_count(test_worker(node, 1)->ks->shared);
    while (test_is_waiting(client) && ks_count(test_worker(node, 1)->ks->shared) == keys)
        test_lcore_run(node, 1);
    assert_true(test_is_waiting(client));
    too_few_replicas();
    test_node_job_budget(node, 1000);
    expect_abandoned(client);
    assert_true(log_end() > before);
}

static void test_refusal_between_a_write_and_its_reply(void **state)
{
    gate_clock_set(test_worker(node, 1), clock_that_publishes);
    TEST_SAYS(client, "PING\r\nSET a 1\r\n", "+PONG\r\n");
    expect_abandoned(client);
    TEST_SAYS(other, "GET a\r\n", ONE);
}

static void test_refusal_during_a_long_write(void **state)
{
    static const char script[] =
        "EVAL \"redis.call('SET', KEYS[1], 1) for i = 1, 3000000 do end return 1\" 1 a\r\n";
    test_node_job_budget(node, 0);
    test_stream_push(client->stream, script, sizeof(script) - 1);
    test_lcore_run(node, 1);
    assert_true(test_is_waiting(client));
    too_few_replicas();
    test_node_job_budget(node, 1000);
    expect_abandoned(client);
}

static void test_set_repl(void **state)
{
    TEST_SAYS(client, "EVAL \"redis.set_repl(redis.REPL_AOF) return 1\" 0\r\n", ":1\r\n");
    policy->strict = true;
    expect_error(client, "EVAL \"redis.set_repl(redis.REPL_AOF)\" 0\r\n",
                 "must include the replicas");
    TEST_SAYS(client, "EVAL \"redis.set_repl(redis.REPL_REPLICA) return 1\" 0\r\n", ":1\r\n");
}

/* ---- connections that end ---- */

static void test_quit_and_protocol_error(void **state)
{
    TEST_SAYS(client, "SET a 1\r\nQUIT\r\n", "");
    TEST_SAYS(other, "GET a\r\n*x\r\n", "");
    assert_false(test_is_closed(client) || test_is_closed(other));
    commit();
    assert_true(client->stream->closed && other->stream->closed);
    REPLIES(client, OK OK);
    REPLIES(other, ONE "-ERR Protocol error: invalid multibulk length\r\n");
}

static void test_quit_and_new_tenure(void **state)
{
    TEST_SAYS(client, "SET a 1\r\nQUIT\r\n", "");
    policy->tenure++;
    expect_abandoned(client);
}

static void test_half_close(void **state)
{
    TEST_SAYS(client, "SET a 1\r\nBLPOP b 0\r\n", "");
    test_stream_eof(client->stream);
    run();
    assert_false(test_is_closed(client));
    TEST_SAYS(other, "RPUSH b 1\r\nLLEN b\r\n", "");
    commit();
    assert_true(client->stream->closed);
    REPLIES(client, OK);
    REPLIES(other, ":1\r\n:1\r\n");
}

static void test_kill(void **state)
{
    TEST_SAYS(client, "SET a 1\r\n", "");
    TEST_SAYS(other, "CLIENT KILL TYPE normal\r\n", ":1\r\n");
    expect_abandoned(client);
}

static void test_shutdown(void **state)
{
    TEST_SAYS(client, "SET a 1\r\nQUIT\r\n", "");
    gate_stop(test_worker(node, 1));
    expect_abandoned(client);
}

static void test_reset_by_the_peer(void **state)
{
    TEST_SAYS(client, "SET a 1\r\n", "");
    test_stream_reset(client->stream);
    run();
    assert_int_equal(gate_status_get(test_node_shared(node)).held_clients, 0);
    expect_held(other, "GET a\r\n", ONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GATED_TEST(test_new_tenure),
        GATED_TEST(test_acknowledgement_of_a_live_link_carries_over),
        GATED_TEST(test_demotion_closes_blocked_clients),
        GATED_TEST(test_switching_off_and_on),
        GATED_TEST(test_switching_on_during_a_long_write),
        GATED_TEST(test_gap_releases_nothing),
        GATED_TEST(test_restart_releases_nothing),
        GATED_TEST(test_log_off_releases_nothing),
        GATED_TEST(test_commit_resumes_at_the_same_bundle),
        GATED_TEST(test_without_replicas_the_record_must_be_merged),
        GATED_TEST(test_too_few_replicas),
        GATED_TEST(test_no_term),
        GATED_TEST(test_postponed_refusal),
        GATED_TEST(test_held_write_meets_a_refusal),
        GATED_TEST(test_refusal_between_a_write_and_its_reply),
        GATED_TEST(test_script_writes_between_two_refusals),
        GATED_TEST(test_refusal_during_a_long_write),
        GATED_TEST(test_set_repl),
        GATED_TEST(test_quit_and_protocol_error),
        GATED_TEST(test_quit_and_new_tenure),
        GATED_TEST(test_half_close),
        GATED_TEST(test_kill),
        GATED_TEST(test_shutdown),
        GATED_TEST(test_reset_by_the_peer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
