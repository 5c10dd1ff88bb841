/* MIGRATE: the waits for the source's own replica. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "cluster_view.h"
#include "one_replica.h"

#define SLOT_A 15495
#define TARGET 2
#define MIGRATE "MIGRATE 10.0.0.2 7001 a 0 5000\r\n"
#define ASK "-ASK 15495 10.0.0.2:7001\r\n"
#define LATE "-NOREPLICAS The source's replicas did not respond in time"

static struct cluster_shared shared;
static struct cluster_view *view;
static struct test_stream *target;

static struct stream *connect_to_target(struct worker *w, const uint8_t address[16], uint16_t port,
                                        const struct stream_user_ops *user_ops, void *user)
{
    target = test_stream_new("target");
    target->stream.user_ops = user_ops;
    target->stream.user = user;
    return &target->stream;
}

static void acknowledge(void)
{
    char ack[64];
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu\r\n", (unsigned long long)repl_log_end(log_of()));
    ask(ack);
}

/* The node has the key "a", whose slot is leaving, and one replica, which is up to date. */
static int migrating_setup(void **state)
{
    char *text;
    setup(state);
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    TEST_SAYS(client, "SET a 1\r\n", OK);
    run();
    acknowledge();
    test_replies(replica, NULL);
    view = cluster_view_alloc(3, 1, 0, &text);
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    view->replicas = 1;
    view->slots[SLOT_A] = CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING;
    view->moves[0] = (struct cluster_view_move){SLOT_A, TARGET};
    view->nodes[TARGET].redirect = slice_str("10.0.0.2:7001");
    view->nodes[TARGET].confirms = true;
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = &shared;
    test_node_config(node, "migrate-replica-timeout", "1000");
    test_worker(node, 1)->connect = connect_to_target;
    target = NULL;
    return 0;
}

static int migrating_teardown(void **state)
{
    teardown(state);
    if (target)
        test_stream_free(target);
    free(view);
    return 0;
}

/* Grace periods pass in real time. */
static void step(void)
{
    usleep(100);
    test_node_advance(node, 1);
    run();
}

static void assert_receives(struct test_client *c, const char *part)
{
    const char *got = "";
    for (unsigned i = 0; i < 100000 && !got[0]; i++) {
        step();
        got = test_replies(c, NULL);
    }
    if (!strstr(got, part))
        fail_msg("got \"%s\", expected \"%s\"", got, part);
}

static void target_accepts(void)
{
    for (unsigned i = 0; i < 100000 && !target; i++)
        step();
    assert_non_null(target);
    target->stream.user_ops->connected(&target->stream);
    run();
    test_stream_push(target, OK OK OK, 3 * strlen(OK));
}

/* Runs MIGRATE until it waits for the replica to acknowledge the deletion. */
static void deletion_await(void)
{
    TEST_SEND(client, MIGRATE);
    assert_receives(replica, "GETACK");
    step();
    acknowledge();
    test_replies(replica, NULL);
    target_accepts();
    uint64_t end = repl_log_end(log_of());
    static const char del[] = "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n";
    for (unsigned i = 0; i < 100000 && repl_log_end(log_of()) <= end + strlen(del); i++)
        step();
    assert_non_null(strstr(test_replies(replica, NULL), del));
}

static void test_no_redirect_before_the_replica_has_the_deletion(void **state)
{
    struct test_client *writer = test_connect(node, 1);
    deletion_await();
    TEST_SAYS(writer, "SET a 2\r\n", "");
    for (unsigned i = 0; i < 100; i++)
        step();
    assert_true(test_is_waiting(client) && test_is_waiting(writer));
    acknowledge();
    assert_receives(client, OK);
    assert_receives(writer, ASK);
}

static void test_an_unconfirmed_deletion_is_reported(void **state)
{
    deletion_await();
    assert_receives(client, LATE ". The keys were moved, but");
    TEST_SAYS(client, "GET a\r\n", ASK);
}

static void test_nothing_moves_if_the_replica_is_silent(void **state)
{
    TEST_SEND(client, MIGRATE);
    assert_receives(client, LATE ", so the keys were not moved");
    view->replicas_failed = 1;
    TEST_SEND(client, MIGRATE);
    assert_receives(client, "-NOREPLICAS All replicas of the source have failed, so");
    assert_null(target);
    TEST_SAYS(client, "SET a 2 GET\r\n", "$1\r\n1\r\n");
}

static void test_the_wait_can_be_switched_off(void **state)
{
    test_node_config(node, "migrate-replica-timeout", "0");
    TEST_SEND(client, MIGRATE);
    target_accepts();
    assert_receives(client, OK);
}

#define MIGRATING(name) cmocka_unit_test_setup_teardown(name, migrating_setup, migrating_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        MIGRATING(test_no_redirect_before_the_replica_has_the_deletion),
        MIGRATING(test_an_unconfirmed_deletion_is_reported),
        MIGRATING(test_nothing_moves_if_the_replica_is_silent),
        MIGRATING(test_the_wait_can_be_switched_off),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
