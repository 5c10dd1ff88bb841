/* The fixture for tests of the reply gate: one_replica.h's node as the primary of all slots, with
 * synchronous replication on and its replica in sync. The test publishes policies and acknowledges.
 * Include it once, from the test file. */
#pragma once
#include <stdlib.h>
#include <string.h>
#include "gate.h"
#include "one_replica.h"

#define INCARNATION UINT64_C(0xfedcba9876543210) /* above INT64_MAX */
#define GATED_TEST(name) cmocka_unit_test_setup_teardown(name, gated_setup, gated_teardown)
#define REPLIES(who, want) assert_string_equal(test_replies(who, NULL), want)

static struct cluster_shared shared;
static struct sync_policy *policy; /* in the published view; lcores run only inside run() */
static struct test_client
    *other; /* on the first lcore, with the replica; client is on the second */

/* Loop iterations of both lcores, for a node that does not become idle or must not finish. */
static inline void run_loops(unsigned count)
{
    for (unsigned i = 0; i < 2 * count; i++)
        test_lcore_run(node, i % 2);
}

static inline void push_text(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

static inline void lease_set(uint64_t until_us)
{
    atomic_store(&shared.sync_lease_until_us, until_us);
    run();
}

static inline void acknowledge_as(uint64_t incarnation, uint64_t offset)
{
    char text[96];
    snprintf(text, sizeof(text), "REPLCONF ACK %llu SYNC %llu\r\n", (unsigned long long)offset,
             (unsigned long long)incarnation);
    test_replies(replica, NULL);
    ask(text);
}

static inline uint64_t log_end(void)
{
    return repl_log_end(log_of());
}

static inline void commit(void)
{
    acknowledge_as(INCARNATION, log_end());
}

static inline void send_text(struct test_client *c, const char *text)
{
    test_send(c, text, strlen(text));
}

/* The reply comes with the acknowledgement of the log's last byte, and not before. */
static inline void expect_held(struct test_client *c, const char *request, const char *reply)
{
    send_text(c, request);
    REPLIES(c, "");
    acknowledge_as(INCARNATION, log_end() - 1);
    REPLIES(c, "");
    commit();
    REPLIES(c, reply);
}

static inline void expect_committed(const char *request)
{
    send_text(client, request);
    commit();
    assert_true(test_replies(client, NULL)[0] != '\0');
}

/* The connection is closed in order, and has received nothing more. */
static inline void expect_abandoned(struct test_client *c)
{
    run();
    assert_true(c->stream->closed);
    REPLIES(c, "");
}

static int gated_setup(void **state)
{
    char *text;
    struct cluster_view *view = cluster_view_alloc(2, 0, 0, &text);
    setup(state);
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    policy = &view->sync;
    *policy = (struct sync_policy){
        .holds = true, .tenure = 1, .replica_count = 1, .replicas = {INCARNATION}};
    shared = (struct cluster_shared){
        .view = view, .lease_until_us = UINT64_MAX, .sync_lease_until_us = UINT64_MAX};
    test_node_shared(node)->cluster = &shared;
    other = test_connect(node, 0);
    ask("REPLCONF capa field-ttl\r\nPSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, log_end());
    commit();
    return 0;
}

static int gated_teardown(void **state)
{
    test_node_disconnect(node);
    struct gate_status status = gate_status_get(test_node_shared(node));
    assert_int_equal(status.held_clients, 0);
    assert_int_equal(status.held_bytes, 0);
    teardown(state);
    free(atomic_load(&shared.view));
    return 0;
}
