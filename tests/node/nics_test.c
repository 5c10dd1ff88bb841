/* Runs complete lcores on simulated NICs of each kind (drivers/testing/test_nic.h). Every lcore
 * must receive the frames of its flows, including those of connections that it opened. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <rte_mbuf.h>
#include "check.h"
#include "metrics.h"
#include "node_fixture.h"
#include "port_open.h"
#include "test_nic.h"
#include "test_eal.h"

enum { BUFFERS = 8192, CLIENTS = 48 };

static const struct nic_model {
    struct test_nic is;
    unsigned spreads; /* most lcores for which RSS needs no software steering */
} models[] = {
    {{.like = "X520", .key_size = 40, .reta_size = 128}, NODE_LCORES_MAX},
    {{.like = "XL710, E810", .key_size = 52, .reta_size = 512}, NODE_LCORES_MAX},
    {{.like = "their VFs", .key_size = 52, .reta_size = 64}, NODE_LCORES_MAX},
    {{.like = "vmxnet3", .reta_size = 64, .reta_late = true}, NODE_LCORES_MAX},
    {{.like = "virtio", .key_size = 40, .reta_size = 128, .no_hash_in_frames = true},
     NODE_LCORES_MAX},
    {{.like = "X520 VF", .key_size = 40, .own_key = true}, 1},
    {{.like = "ENA", .key_size = 40, .reta_size = 128, .own_key = true}, 1},
    {{.like = "a table of 96", .key_size = 40, .reta_size = 96}, 2},
    {{.like = "refuses",
      .key_size = 52,
      .rss = TEST_NIC_RSS_REFUSED_LATE,
      .hashes_without_rss = true},
     1},
};

static struct port *port;

static void carry(struct port_queue *wire)
{
    struct rte_mbuf *frames[32], *frame;
    uint16_t count = wire->rx(wire, frames, 32);
    for (uint16_t i = 0; i < count; i++)
        test_nic_receive(frames[i]);
    while ((frame = test_nic_sent()) != NULL) {
        frame->ol_flags = 0;
        if (wire->tx(wire, &frame, 1) == 0)
            rte_pktmbuf_free(frame);
    }
}

static struct node_fixture *node_new(const struct nic_model *nic_model, unsigned lcores)
{
    char err[PORT_ERROR_SIZE] = "";
    struct eal few = *test_eal(NODE_LCORES_MAX, BUFFERS);
    struct port_options options = {.nic = TEST_NIC_NIC,
                                   .fault = "",
                                   .mac = "02:00:00:00:09:01", /* the fixture's node */
                                   .mtu = 1500,
                                   .rss_key = node_rss_key};
    struct node_port attached = {.lcore_count = lcores, .carry = carry};
    void *node = NULL;
    few.lcore_count = (int)lcores;
    test_nic_insert(&nic_model->is);
    port = port_open(&options, &few, err);
    if (port == NULL)
        fail_msg("%s: %s", nic_model->is.like, err);
    for (unsigned i = 0; i < lcores; i++)
        attached.queue[i] = port_queue_get(port, (int)i);
    assert_int_equal(node_setup_behind(&node, &attached), 0);
    return node;
}

static void node_end(struct node_fixture *node, struct peer **clients)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        peer_close(clients[i]);
    void *state = node;
    node_teardown(&state);
    port_close(port);
    test_nic_remove();
}

static void model_check(const struct nic_model *nic_model, unsigned lcores)
{
    struct node_fixture *node = node_new(nic_model, lcores);
    struct peer *clients[CLIENTS];
    uint64_t steered = metric_sum(METRIC_rx_steered);
    for (unsigned i = 0; i < lcores; i++)
        assert_true(node_connects(node, i));
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = peer_open(node);
    for (unsigned i = 0; i < CLIENTS; i++)
        PEER_SAYS(clients[i], "PING\r\n", "+PONG\r\n");
    for (unsigned i = 0; i < lcores; i++) {
        assert_true(node_accepted(node, i) > 0);
        assert_true(node_connects(node, i));
    }
    steered = metric_sum(METRIC_rx_steered) - steered;
    assert_int_equal(steered == 0, lcores <= nic_model->spreads);
    node_end(node, clients);
}

/* Requests sent to a failed device are answered after the device is reset. */
static void test_reset(void **state)
{
    static const struct nic_model nic_model = {{.like = "a VF", .key_size = 40, .reta_size = 64},
                                               0};
    struct node_fixture *node = node_new(&nic_model, NODE_LCORES_MAX);
    struct peer *clients[CLIENTS];
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = peer_open(node);
    test_nic_break();
    for (unsigned i = 0; i < CLIENTS; i++)
        peer_send(clients[i], "PING\r\n", 6);
    peer_rounds(clients[0], 10);
    assert_int_equal(peer_received(clients[0]), 0);
    port_poll(port);
    for (unsigned i = 0; i < CLIENTS; i++)
        peer_expect(clients[i], "+PONG\r\n");
    node_end(node, clients);
}

static void test_nic(void **state)
{
    for (unsigned lcores = 1; lcores <= NODE_LCORES_MAX; lcores++)
        model_check(*state, lcores);
}

int main(void)
{
    struct CMUnitTest tests[count_of(models) + 1] = {[count_of(models)] =
                                                         cmocka_unit_test(test_reset)};
    for (unsigned i = 0; i < count_of(models); i++)
        tests[i] = (struct CMUnitTest){
            .name = models[i].is.like, .test_func = test_nic, .initial_state = (void *)&models[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
