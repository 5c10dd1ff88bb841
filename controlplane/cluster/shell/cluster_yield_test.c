/* Which replicas a primary waits for after it has started without data. */
#include "cluster_yield.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "nodes_conf_words.h"

#define US 1000000u
#define SELF "a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1"
#define OTHER "b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2b2"
#define FIRST "c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3"
#define SECOND "d4d4d4d4d4d4d4d4d4d4d4d4d4d4d4d4d4d4d4d4"
#define VARS "vars currentEpoch 3 lastVoteEpoch 0\n"
#define OTHER_LINE OTHER " 10.0.0.2:1@10001 master - 0 0 2 connected 100-16383\n"
#define REPLICA(id, flags, of) id " 10.0.0.3:1@10001 " flags " " of " 0 0 1 connected\n"

static struct cluster_yield yield;

static bool begin_with(const char *text, uint64_t offset, bool persists)
{
    char err[NODES_CONF_ERROR_SIZE];
    struct nodes_conf *conf = nodes_conf_parse(slice_str(text), err);
    if (conf == NULL)
        fail_msg("%s", err);
    cluster_yield_init(&yield, conf);
    nodes_conf_free(conf);
    const struct cluster_yield_start start = {1000, offset, persists};
    return cluster_yield_begin(&yield, 0, &start);
}

static bool begin(const char *text)
{
    return begin_with(text, 0, true);
}

static void receive_as(const char *id, uint64_t offset, uint64_t now_us, const char *primary,
                       uint16_t flags)
{
    const struct bus_header h = {.sender = (const uint8_t *)id,
                                 .replica_of = (const uint8_t *)primary,
                                 .flags = flags,
                                 .offset = offset};
    cluster_yield_received(&yield, &h, now_us);
}

static void receive(const char *id, uint64_t offset, uint64_t now_us)
{
    receive_as(id, offset, now_us, SELF, 0);
}

/* Asserts that this replica is queried next, and supplies its answer. */
static void answers(const char *id, enum cluster_yield_answer answer, uint64_t now_us)
{
    struct cluster_yield_replica *r = cluster_yield_to_query(&yield, now_us);
    assert_non_null(r);
    assert_string_equal(r->id, id);
    cluster_yield_answered(&yield, r, answer, now_us);
}

static const char *promoted(uint64_t now_us)
{
    const struct cluster_yield_replica *r = cluster_yield_to_promote(&yield, now_us);
    return r != NULL ? r->id : "";
}

#define OWNER SELF " 10.0.0.1:1@10001 myself,master - 0 0 1 connected 0-99\n" OTHER_LINE

#define ONE OWNER REPLICA(FIRST, "slave", SELF) VARS
#define TWO OWNER REPLICA(FIRST, "slave", SELF) REPLICA(SECOND, "slave", SELF) VARS

static void test_no_replica_to_wait_for(void **state)
{
    assert_false(begin(OWNER REPLICA(FIRST, "slave", OTHER) VARS));
    assert_false(
        begin(SELF " 10.0.0.1:1@10001 myself,master - 0 0 1 connected\n" OTHER_LINE REPLICA(
            FIRST, "slave", SELF) VARS));
}

#define HEIR SELF " 10.0.0.1:1@10001 myself,master - 0 0 3 connected\n" OTHER_LINE
#define HANDOVER(state) "vars slot-handover " state ":" SECOND ":" OTHER ":100-199\n"

/* Without the wait, this node would claim the slots, and the source would delete their keys. */
static void test_inherited_commit_counts_as_slots(void **state)
{
    assert_false(begin(HEIR REPLICA(FIRST, "slave", SELF) HANDOVER("prepared") VARS));
    assert_true(begin(HEIR REPLICA(FIRST, "slave", SELF) HANDOVER("committed") VARS));
    receive(FIRST, 7, 0);
    assert_false(cluster_yield_nothing_lost(&yield));
    receive(FIRST, 7, 4 * US);
    assert_string_equal(promoted(4 * US), FIRST);
}

static void test_data_elsewhere(void **state)
{
    assert_true(begin(TWO));
    receive(FIRST, 0, 0);
    answers(FIRST, YIELD_NO_KEYS, 0);
    receive_as(OTHER, 7, 0, NULL, 0);
    assert_false(cluster_yield_nothing_lost(&yield));
    receive(SECOND, 7, 1 * US);
    assert_false(cluster_yield_nothing_lost(&yield));
    assert_null(cluster_yield_to_query(&yield, 2 * US));
    /* The ordinary election comes first. */
    assert_string_equal(promoted(1 * US), "");
    receive(SECOND, 7, 4 * US);
    assert_string_equal(promoted(4 * US), SECOND);
}

static void test_failed_replica_is_waited_for(void **state)
{
    assert_true(begin(OWNER REPLICA(FIRST, "slave,fail", SELF) VARS));
    assert_false(cluster_yield_alarm(&yield, 29 * US));
    assert_true(cluster_yield_alarm(&yield, 30 * US));
    assert_false(cluster_yield_alarm(&yield, 31 * US));
    assert_false(cluster_yield_nothing_lost(&yield));
}

static void test_offset_0_is_verified(void **state)
{
    assert_true(begin(ONE));
    assert_null(cluster_yield_to_query(&yield, 0));
    receive(FIRST, 0, 0);
    answers(FIRST, YIELD_LOADING, 0);
    assert_null(cluster_yield_to_query(&yield, US - 1));
    answers(FIRST, YIELD_QUERY_FAILED, 1 * US);
    assert_false(cluster_yield_nothing_lost(&yield));
    answers(FIRST, YIELD_HAS_KEYS, 2 * US);
    assert_false(cluster_yield_nothing_lost(&yield));
    answers(FIRST, YIELD_NO_KEYS, 3 * US);
    assert_true(cluster_yield_nothing_lost(&yield));
}

/* A cache whose replication user may not run INFO still starts. */
static void test_without_files_offset_0_is_believed(void **state)
{
    assert_true(begin_with(ONE, 0, false));
    receive(FIRST, 0, 0);
    answers(FIRST, YIELD_LOADING, 0);
    assert_false(cluster_yield_nothing_lost(&yield));
    answers(FIRST, YIELD_QUERY_FAILED, 1 * US);
    assert_true(cluster_yield_nothing_lost(&yield));
}

/* The primary loaded an RDB file without keys that was saved at offset 100. */
static void test_empty_file(void **state)
{
    assert_true(begin_with(ONE, 100, true));
    receive(FIRST, 100, 0);
    assert_true(cluster_yield_nothing_lost(&yield));
    assert_true(begin_with(ONE, 100, true));
    receive(FIRST, 101, 0);
    assert_false(cluster_yield_nothing_lost(&yield));
    /* Keys of unknown age are kept, but not made the shard's data. */
    assert_true(begin_with(ONE, 100, true));
    receive(FIRST, 0, 0);
    answers(FIRST, YIELD_HAS_KEYS, 0);
    assert_false(cluster_yield_nothing_lost(&yield));
    assert_string_equal(promoted(0), "");
}

static void test_only_copy_is_promoted(void **state)
{
    assert_true(begin(TWO));
    receive(FIRST, 0, 0);
    answers(FIRST, YIELD_HAS_KEYS, 0);
    assert_string_equal(promoted(0), ""); /* the other one may have more */
    receive(SECOND, 0, 0);
    answers(SECOND, YIELD_HAS_KEYS, 0);
    assert_string_equal(promoted(0), "");
    answers(FIRST, YIELD_NO_KEYS, 2 * US);
    assert_string_equal(promoted(2 * US), ""); /* its header is too old */
    receive_as(SECOND, 0, 2 * US, OTHER, 0);
    assert_string_equal(promoted(2 * US), "");
    receive_as(SECOND, 0, 2 * US, SELF, BUS_NODE_NOFAILOVER);
    assert_string_equal(promoted(2 * US), "");
    receive(SECOND, 0, 2 * US);
    assert_string_equal(promoted(2 * US), SECOND);
    assert_string_equal(promoted(2 * US), "");
    receive(SECOND, 0, 8 * US);
    assert_string_equal(promoted(8 * US), SECOND);
}

static void test_replica_missing_from_nodes_conf(void **state)
{
    assert_true(begin(ONE));
    receive(SECOND, 7, 0);
    receive(FIRST, 0, 0);
    answers(FIRST, YIELD_NO_KEYS, 0);
    assert_false(cluster_yield_nothing_lost(&yield));
}

#define SHARD(id, shard) "vars " NODES_CONF_SHARD_VAR id " " shard "\n"
#define REPLACED OWNER FIRST " 10.0.0.3:1@10001 master,fail - 0 0 0 connected\n" SHARD(SELF, SELF)

/* This node was elected, and lost its files before the old primary came back as its replica. */
static void test_replaced_primary_is_waited_for(void **state)
{
    assert_false(begin(REPLACED VARS));
    assert_false(begin(REPLACED SHARD(FIRST, OTHER) VARS));
    assert_true(begin(REPLACED SHARD(FIRST, SELF) VARS));
    assert_false(cluster_yield_nothing_lost(&yield));
    receive_as(FIRST, 0, US, NULL, 0);
    answers(FIRST, YIELD_HAS_KEYS, US);
    assert_string_equal(promoted(US), "");
    receive(FIRST, 0, 2 * US);
    assert_string_equal(promoted(2 * US), FIRST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_replica_to_wait_for),
        cmocka_unit_test(test_inherited_commit_counts_as_slots),
        cmocka_unit_test(test_data_elsewhere),
        cmocka_unit_test(test_failed_replica_is_waited_for),
        cmocka_unit_test(test_offset_0_is_verified),
        cmocka_unit_test(test_without_files_offset_0_is_believed),
        cmocka_unit_test(test_empty_file),
        cmocka_unit_test(test_only_copy_is_promoted),
        cmocka_unit_test(test_replica_missing_from_nodes_conf),
        cmocka_unit_test(test_replaced_primary_is_waited_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
