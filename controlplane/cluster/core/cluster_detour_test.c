/* Messages between node 0 and its replica 3, relayed by a third node. */
#include <stdlib.h>
#include "testing/cluster_test_sync.h"

static uint32_t cut_from_3; /* a bit for each node that has no bus link with node 3 */
static unsigned forwards, deliveries;

static bool frame_count(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    forwards += m->header.type == BUS_MODULE && m->module.type == DETOUR_FORWARD;
    deliveries += m->header.type == BUS_MODULE && m->module.type == DETOUR_DELIVER;
    return !(from == 3 && cut_from_3 >> to & 1) && !(to == 3 && cut_from_3 >> from & 1);
}

static int start(void **state)
{
    begin(3, 6);
    cut_from_3 = forwards = deliveries = 0;
    test_net_watch(net, frame_count, nullptr);
    return 0;
}

static void a_working_link_needs_no_detour(void **state)
{
    test_net_run(net, 10000);
    assert_int_equal(forwards, 0);
}

static void the_replica_stays_in_sync_across_a_cut_bus_link(void **state)
{
    cut_from_3 = 1 << 0;
    HOLDS(10000, members(0) == 2 && answers(0, 0));
    assert_true(deliveries > 0);
    assert_true(test_net_flags(net, 0, 3) & BUS_NODE_PFAIL); /* a detour is no sign of life */
    cut_from_3 = 0;
    test_net_run(net, 3000);
    forwards = 0;
    test_net_run(net, 3000);
    assert_int_equal(forwards, 0);
}

static void a_replica_that_no_node_reaches_is_removed(void **state)
{
    cut_from_3 = UINT32_MAX;
    AWAIT(600, members(0) == 1 && answers(0, 0));
}

static void inject(unsigned from, unsigned to, enum cluster_message type, struct slice payload)
{
    struct cluster_frame *frame = cluster_build_module(test_net_node(net, from), type, payload);
    assert_true(test_net_inject(net, from, to, slice_from(frame->bytes, frame->len)));
    cluster_frame_put(frame);
    test_net_run(net, 5);
}

/* Asks node 1 to relay the bytes to the node with this ID. */
static void forward(const char *receiver, struct slice bytes)
{
    struct text text = {0};
    cluster_payload_append(&text, receiver, BUS_NAME_SIZE);
    cluster_payload_append(&text, bytes.data, bytes.len);
    inject(0, 1, DETOUR_FORWARD, slice_from(text.data, text.len));
    free(text.data);
}

static void a_relay_needs_a_message_and_a_known_receiver(void **state)
{
    inject(0, 1, DETOUR_FORWARD, slice_str(""));
    inject(0, 1, DETOUR_FORWARD, slice_from(id(3), BUS_NAME_SIZE - 1));
    inject(0, 1, DETOUR_FORWARD, slice_str(id(3)));
    forward("0123456789012345678901234567890123456789", slice_str("x"));
    forward(id(1), slice_str("x"));
    assert_int_equal(deliveries, 0);
    forward(id(3), slice_str("x"));
    assert_int_equal(deliveries, 1);
}

/* Returns true if node 3 refuses the first `len` bytes of the frame, or all with 0. Frees the
 * frame. */
static bool is_refused(struct cluster_frame *frame, size_t len)
{
    uint64_t before = cluster_counts_get(test_net_node(net, 3))->frames_refused;
    inject(1, 3, DETOUR_DELIVER, slice_from(frame->bytes, len != 0 ? len : frame->len));
    cluster_frame_put(frame);
    return cluster_counts_get(test_net_node(net, 3))->frames_refused == before + 1;
}

static struct cluster_frame *module_of(unsigned sender, enum cluster_message type)
{
    return cluster_build_module(test_net_node(net, sender), type, slice_str("0 0 1 0"));
}

static void only_whole_messages_of_the_relayed_types_are_taken(void **state)
{
    static const size_t lengths[] = {1, 8, 100, BUS_HEADER_SIZE, BUS_HEADER_SIZE + 15};
    assert_false(is_refused(module_of(0, HANDOVER_ACK), 0));
    for (size_t i = 0; i < count_of(lengths); i++)
        assert_true(is_refused(module_of(0, HANDOVER_ACK), lengths[i]));
    assert_true(is_refused(module_of(0, SYNC_LEASE), 0)); /* its payload is invalid */
    assert_true(is_refused(module_of(0, SYNC_SEIZE), 0));
    assert_true(is_refused(module_of(0, DETOUR_FORWARD), 0));
    assert_true(is_refused(module_of(3, HANDOVER_ACK), 0));
    assert_true(is_refused(
        cluster_build_ping(test_net_node(net, 0), BUS_PING, CLUSTER_DIALECT_RECORDS, 0), 0));
    struct cluster_frame *strange = module_of(0, HANDOVER_ACK);
    memset(strange->bytes + BUS_AT_SENDER, 'a', BUS_NAME_SIZE);
    assert_true(is_refused(strange, 0));
    inject(1, 3, DETOUR_DELIVER, slice_str(""));
    assert_true(members(0) == 2 && answers(0, 0));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)
    const struct CMUnitTest tests[] = {
        TEST(a_working_link_needs_no_detour),
        TEST(the_replica_stays_in_sync_across_a_cut_bus_link),
        TEST(a_replica_that_no_node_reaches_is_removed),
        TEST(a_relay_needs_a_message_and_a_known_receiver),
        TEST(only_whole_messages_of_the_relayed_types_are_taken),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
