/* NIC setup other than RSS, on mock NICs (test_nic.h): VLAN, multicast groups, rx_drop_en, and
 * restoring them after a reset. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include "check.h"
#include "port_open.h"
#include "test_nic.h"
#include "test_eal.h"

enum { LCORES = 3, FLOWS = 60, VLAN = 7 };

static const alignas(4) uint8_t key[RSS_KEY_SIZE] = {
    0x1c, 0x8a, 0x27, 0xf3, 0x90, 0x55, 0xe1, 0x0d, 0x6b, 0xc4, 0x3e, 0x72, 0xa9, 0x18,
    0xdf, 0x46, 0x83, 0x2f, 0xb5, 0x61, 0xec, 0x07, 0x9a, 0x34, 0xd8, 0x4b, 0x70, 0x15,
    0xfe, 0xa2, 0x39, 0x8d, 0x53, 0xc6, 0x0a, 0xb1, 0x7e, 0x24, 0x95, 0x6f};
static const uint8_t mac[6] = {0x02, 0, 0, 0x11, 0x22, 0x33};
static const struct test_nic plain = {.like = "plain", .key_size = 40, .reta_size = 128};

static struct port *port;

static struct port *port_new(const struct test_nic *nic, struct port_options options,
                             char err[PORT_ERROR_SIZE])
{
    options.nic = options.nic != NULL ? options.nic : TEST_NIC_NIC;
    options.fault = options.fault != NULL ? options.fault : "";
    options.mac = "02:00:00:11:22:33";
    options.rss_key = key;
    if (options.mtu == 0)
        options.mtu = 1500;
    test_nic_insert(nic);
    return port = port_open(&options, test_eal(LCORES, 4096), err);
}

static int port_end(void **state)
{
    port_close(port);
    port = NULL;
    test_nic_remove();
    return eal_buffers_used(test_eal(LCORES, 4096)) == 0 ? 0 : -1;
}

static struct rte_mbuf *frame_new(unsigned flow, const uint8_t *to)
{
    return test_frame_new(&(struct test_frame){.pool = test_eal(0, 0)->lcore[0].pool,
                                               .payload_len = 10,
                                               .port = (uint16_t)(1000 + flow),
                                               .to = to});
}

/* Injects a frame, tagged unless vlan is 0. */
static void arrives(unsigned flow, const uint8_t *to, uint16_t vlan)
{
    struct rte_mbuf *frame = frame_new(flow, to);
    frame->vlan_tci = vlan;
    if (vlan != 0)
        assert_int_equal(rte_vlan_insert(&frame), 0);
    test_nic_receive(frame);
}

/* Counts the received frames. Like the stack, skips those marked as another VLAN's. */
static unsigned received(int queue)
{
    struct port_queue *q = port_queue_get(port, queue);
    struct rte_mbuf *frame;
    unsigned count = 0;
    while (q->rx(q, &frame, 1) == 1) {
        const uint8_t *bytes = rte_pktmbuf_mtod(frame, const uint8_t *);
        if (!(frame->ol_flags & RTE_MBUF_F_RX_VLAN)) {
            assert_memory_equal(bytes + 12, "\x08\x00", 2);
            assert_int_equal(frame->hash.rss, test_nic_hash(frame, key));
            assert_int_equal(frame->hash.rss % q->info->rss_entries % LCORES, queue);
            count++;
        }
        rte_pktmbuf_free(frame);
    }
    return count;
}

static unsigned received_all(void)
{
    unsigned count = 0;
    for (int i = 0; i < LCORES; i++)
        count += received(i);
    return count;
}

/* A trunk reports each frame's VLAN, and sends each frame with the tag that the stack has chosen.
 */
static void test_trunk(void **state)
{
    static const uint16_t controls[] = {VLAN, 6 << 13 | 20, 6 << 13};
    struct port_options options = {.vlan = VLAN,
                                   .networks = {.count = 3, .network[1].vlan = 20, .trunk = true}};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(*state, options, err));
    for (size_t i = 0; i < count_of(controls); i++) {
        uint16_t id = controls[i] & 0xfff, count = 0;
        struct port_queue *q = NULL;
        struct rte_mbuf *frame, *bare = frame_new(1, mac);
        arrives(1, mac, id);
        for (int lcore = 0; lcore < LCORES && count == 0; lcore++) {
            q = port_queue_get(port, lcore);
            count = q->rx(q, &frame, 1);
        }
        assert_int_equal(count, 1);
        assert_int_equal(frame->vlan_tci, id);
        assert_int_equal(frame->pkt_len, bare->pkt_len);
        assert_false(frame->ol_flags & (RTE_MBUF_F_RX_VLAN | RTE_MBUF_F_RX_VLAN_STRIPPED));
        rte_pktmbuf_free(frame);
        bare->vlan_tci = controls[i];
        assert_int_equal(q->tx(q, &bare, 1), 1);
        frame = test_nic_sent();
        assert_int_equal(rte_vlan_strip(frame) == 0 ? frame->vlan_tci : 0, id ? controls[i] : 0);
        rte_pktmbuf_free(frame);
    }
}

static void test_vlan(void **state)
{
    const struct test_nic *nic = *state;
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(nic, (struct port_options){.vlan = VLAN}, err));
    for (unsigned flow = 0; flow < FLOWS; flow++) {
        arrives(flow, mac, VLAN);
        arrives(flow, mac, VLAN + 1);
        arrives(flow, mac, 0);
    }
    assert_int_equal(received_all(), FLOWS);
    struct port_queue *q = port_queue_get(port, 0);
    struct rte_mbuf *frame = frame_new(1, mac);
    uint32_t len = frame->pkt_len;
    assert_int_equal(q->tx(q, &frame, 1), 1);
    frame = test_nic_sent();
    assert_non_null(frame);
    assert_int_equal(frame->pkt_len, len + 4);
    assert_memory_equal(rte_pktmbuf_mtod(frame, uint8_t *) + 12, "\x81\x00\x00\x07\x08\x00", 6);
    rte_pktmbuf_free(frame);
}

/* Only the multicast groups that IPv6 neighbour discovery needs are joined. */
static void test_groups(void **state)
{
    static const struct test_nic nic = {
        .like = "an untrusted VF", .key_size = 40, .reta_size = 128, .untrusted = true};
    static const uint8_t groups[][6] = {
        {0x33, 0x33, 0xff, 0x11, 0x22, 0x33}, {0x33, 0x33, 0, 0, 0, 1},
        {0x33, 0x33, 0xff, 0x0a, 0x0b, 0x0c}, {0x33, 0x33, 0xff, 0x0a, 0x0b, 0x0d},
        {0x33, 0x33, 0xff, 0x0a, 0x0b, 0x0e}, {0x33, 0x33, 0xff, 0x0a, 0x0b, 0x0f}};
    static const struct {
        const char *floating_ip;
        const char *pass;
    } steps[] = {{NULL, "111100"},
                 {"10.7.7.7 fd77::a0a:b0e fd77::a0a:b0f", "111011"},
                 {"fd77::a0a:b0d", "111100"},
                 {"", "111000"}};
    const struct port_options options = {.ip6 = "fd77::1:a0a:b0c/64",
                                         .floating_ip = "10.7.7.7 fd77::a0a:b0d"};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, options, err));
    for (size_t step = 0; step < count_of(steps); step++) {
        if (steps[step].floating_ip != NULL)
            port_floating_follow(port, steps[step].floating_ip);
        for (size_t i = 0; i < count_of(groups); i++) {
            arrives(1, groups[i], 0);
            assert_int_equal(received_all(), steps[step].pass[i] - '0');
        }
    }
    /* Every CONFIG SET calls this, so it must not reprogram an unchanged list. */
    unsigned updates = test_nic_multicast_updates();
    port_floating_follow(port, "");
    port_floating_follow(port, "10.7.7.7");
    assert_int_equal(test_nic_multicast_updates(), updates);
}

static void test_full_queue_does_not_block_others(void **state)
{
    static const struct test_nic nic = {
        .like = "X520", .key_size = 40, .reta_size = 128, .queue_frames = 8};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){0}, err));
    for (unsigned flow = 0; flow < FLOWS; flow++)
        arrives(flow, mac, 0);
    for (int i = 0; i < LCORES; i++)
        assert_int_equal(received(i), nic.queue_frames);
}

static void test_reset(void **state)
{
    static const struct test_nic nic = {
        .like = "a VF", .key_size = 40, .reta_size = 128, .untrusted = true, .vlans = true};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){.vlan = VLAN}, err));
    for (int i = 0; i < 3; i++) {
        port_poll(port);
        arrives(1, mac, VLAN);
        assert_int_equal(received_all(), 1);
        test_nic_break();
        arrives(1, mac, VLAN);
        assert_int_equal(received_all(), 0);
    }
    port_poll(port);
    for (unsigned flow = 0; flow < FLOWS; flow++)
        arrives(flow, flow % 2 == 0 ? mac : (const uint8_t *)"\x33\x33\x00\x00\x00\x01", VLAN);
    assert_int_equal(received_all(), FLOWS);
}

static void xstat_count(void *count, const char *name, uint64_t value)
{
    ++*(unsigned *)count;
}

static void test_failed_reset(void **state)
{
    static const struct test_nic nic = {
        .like = "a VF", .key_size = 40, .reta_size = 128, .failing_resets = 2};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){0}, err));
    assert_true(port_link_get(port).up);
    test_nic_break();
    for (unsigned i = 0; i <= nic.failing_resets; i++) {
        unsigned xstats = 0;
        port_poll(port);
        port_xstats_each(port, xstat_count, &xstats);
        assert_int_equal(port_link_get(port).up, i == nic.failing_resets);
        assert_int_equal(xstats > 0, i == nic.failing_resets);
    }
    arrives(1, mac, 0);
    assert_int_equal(received_all(), 1);
}

static unsigned frames_of_a_large_one(void)
{
    struct port_queue *q = port_queue_get(port, 0);
    struct rte_mbuf *frame = test_frame_new(
        &(struct test_frame){.pool = test_eal(0, 0)->lcore[0].pool, .payload_len = 4000});
    frame->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
    frame->tso_segsz = 1000;
    assert_int_equal(q->tx(q, &frame, 1), 1);
    unsigned count = 0;
    for (; (frame = test_nic_sent()) != NULL; count++)
        rte_pktmbuf_free(frame);
    return count;
}

/* The host may have removed an offload from the VF; the stack must be able to keep using it. */
static void test_reset_that_removes_tso(void **state)
{
    static const struct test_nic nic = {
        .like = "a VF", .key_size = 40, .reta_size = 128, .tso_at_first = true};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){0}, err));
    assert_int_equal(frames_of_a_large_one(), 1);
    test_nic_break();
    port_poll(port);
    assert_int_equal(frames_of_a_large_one(), 4);
}

static void test_reset_that_changes_the_key(void **state)
{
    static const struct test_nic nic = {
        .like = "a VF", .key_size = 40, .reta_size = 128, .own_key_later = true};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){0}, err));
    for (unsigned flow = 0; flow < 10 * FLOWS; flow++)
        arrives(flow, mac, 0);
    assert_int_equal(received_all(), 10 * FLOWS);
    test_nic_break();
    port_poll(port);
    for (unsigned flow = 0; flow < FLOWS; flow++)
        arrives(flow, mac, 0);
    unsigned count = 0;
    for (int i = 0; i < LCORES; i++) {
        struct port_queue *q = port_queue_get(port, i);
        for (struct rte_mbuf *frame; q->rx(q, &frame, 1) == 1; count++) {
            assert_false(frame->ol_flags & RTE_MBUF_F_RX_RSS_HASH);
            rte_pktmbuf_free(frame);
        }
    }
    assert_int_equal(count, FLOWS);
    assert_false(port_info_get(port)->caps & (PORT_RX_HASH | PORT_RX_STEERED));
}

static void test_mtu(void **state)
{
    static const struct test_nic nic = {.like = "short frames", .key_size = 40, .mtu_max = 3498};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){.mtu = 9000}, err));
    assert_int_equal(port_info_get(port)->mtu, nic.mtu_max);
}

static void test_segments(void **state)
{
    static const struct test_nic nic = {
        .like = "Pensando", .key_size = 40, .reta_size = 128, .segments_max = 16};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){0}, err));
    assert_int_equal(port_info_get(port)->tx_segments, nic.segments_max);
}

static void test_lro_setup(void **state)
{
    static const struct {
        const char *nic, *fault;
        struct test_nic is;
        int64_t bytes;
    } cases[] = {
        {TEST_NIC_NIC, "", {.lro = true, .lro_bytes_max = 65280}, -1},
        {TEST_NIC_NIC, "", {.lro = true, .driver = "net_virtio"}, 0},
        {TEST_NIC_NIC, "", {.lro = false, .driver = "net_virtio"}, -1},
        {TEST_NIC_NIC, "loss=1%", {.lro = true, .driver = "net_virtio"}, -1},
        {TEST_NIC_NIC ",no-lro", "", {.lro = true, .driver = "net_virtio"}, -1},
        {TEST_NIC_NIC ",lro", "", {.lro = false}, -1},
        {TEST_NIC_NIC ",lro", "loss=1%", {.lro = true}, -1},
        {TEST_NIC_NIC ",lro", "", {.lro = true}, 0},
        {TEST_NIC_NIC ",lro", "", {.lro = true, .lro_bytes_max = 16384}, 16384},
        {TEST_NIC_NIC ",lro", "", {.lro = true, .lro_bytes_max = 1 << 20}, 65535},
        {TEST_NIC_NIC ",lro",
         "",
         {.lro = true, .lro_bytes_max = 65280, .driver = "mlx5_pci"},
         8000},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        char err[PORT_ERROR_SIZE] = "";
        const struct port_options options = {
            .nic = cases[i].nic, .fault = cases[i].fault, .large_segments = true};
        assert_non_null(port_new(&cases[i].is, options, err));
        assert_int_equal(test_nic_lro_bytes(), cases[i].bytes);
        assert_int_equal(port_end(state), 0);
    }
}

static void test_lro_limit_covers_a_jumbo_frame(void **state)
{
    static const struct test_nic nic = {.lro = true, .lro_bytes_max = 65280, .driver = "mlx5_pci"};
    const struct port_options options = {
        .nic = TEST_NIC_NIC ",lro", .mtu = 9000, .large_segments = true};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, options, err));
    assert_int_equal(test_nic_lro_bytes(), 9018);
}

static void test_lro_packets_arrive_after_a_reset(void **state)
{
    static const struct test_nic nic = {
        .like = "a VF", .key_size = 40, .reta_size = 128, .lro = true, .lro_bytes_max = 65280};
    const struct port_options options = {.nic = TEST_NIC_NIC ",lro", .large_segments = true};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, options, err));
    test_nic_break();
    port_poll(port);
    assert_int_equal(test_nic_lro_bytes(), nic.lro_bytes_max);
    assert_true(port_info_get(port)->caps & PORT_RX_SCATTER);
    test_nic_receive(test_frame_new(&(struct test_frame){
        .pool = test_eal(0, 0)->lcore[0].pool, .payload_len = 60000, .to = mac}));
    assert_int_equal(received_all(), 1);
}

/* Callbacks must be unregistered even if one is running, because the port is freed. */
static void test_closed_during_an_event(void **state)
{
    static const struct test_nic nic = {.like = "busy", .key_size = 40, .busy_events = 2};
    char err[PORT_ERROR_SIZE] = "";
    assert_non_null(port_new(&nic, (struct port_options){0}, err));
    assert_true(test_nic_callback_count() > 0);
    port_close(port);
    port = NULL;
    assert_int_equal(test_nic_callback_count(), 0);
}

static int set_up(void **state)
{
    return test_eal(LCORES, 4096)->lcore_count == LCORES ? 0 : -1;
}

int main(void)
{
    static const struct test_nic vlans = {
        .like = "VLANs in the NIC", .key_size = 40, .reta_size = 128, .vlans = true};
    const struct CMUnitTest tests[] = {
        {"VLANs in software", test_vlan, NULL, port_end, (void *)&plain},
        {"a trunk in software", test_trunk, NULL, port_end, (void *)&plain},
        {"a trunk in the NIC", test_trunk, NULL, port_end, (void *)&vlans},
        {"VLANs in the NIC", test_vlan, NULL, port_end, (void *)&vlans},
        cmocka_unit_test_teardown(test_groups, port_end),
        cmocka_unit_test_teardown(test_full_queue_does_not_block_others, port_end),
        cmocka_unit_test_teardown(test_reset, port_end),
        cmocka_unit_test_teardown(test_failed_reset, port_end),
        cmocka_unit_test_teardown(test_reset_that_removes_tso, port_end),
        cmocka_unit_test_teardown(test_reset_that_changes_the_key, port_end),
        cmocka_unit_test_teardown(test_mtu, port_end),
        cmocka_unit_test_teardown(test_segments, port_end),
        cmocka_unit_test_teardown(test_lro_setup, port_end),
        cmocka_unit_test_teardown(test_lro_limit_covers_a_jumbo_frame, port_end),
        cmocka_unit_test_teardown(test_lro_packets_arrive_after_a_reset, port_end),
        cmocka_unit_test_teardown(test_closed_during_an_event, port_end),
    };
    return cmocka_run_group_tests(tests, set_up, NULL);
}
