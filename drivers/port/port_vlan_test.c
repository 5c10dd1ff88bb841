/* VLAN tagging with and without the port's offloads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include <rte_mbuf.h>
#include "check.h"
#include "port_vlan.h"
#include "test_eal.h"

#define ID 100
#define RX_FLAGS (RTE_MBUF_F_RX_VLAN | RTE_MBUF_F_RX_VLAN_STRIPPED)

static const struct port_vlan in_software = {.id = ID}, in_port = {.id = ID, .inserts = true};

static struct rte_mbuf *frame_new(void)
{
    return test_frame_new(
        &(struct test_frame){.pool = test_eal(1, 1024)->lcore[0].pool, .payload_len = 10});
}

static const uint8_t *bytes_of(const struct rte_mbuf *frame)
{
    return rte_pktmbuf_mtod(frame, const uint8_t *);
}

static void test_software(void **state)
{
    struct rte_mbuf *frame = frame_new(), *as_it_was = frame_new();
    uint32_t len = frame->pkt_len;
    uint64_t l2_len = frame->l2_len;
    port_vlan_insert(&in_software, &frame, 1);
    assert_int_equal(frame->pkt_len, len + 4);
    assert_int_equal(frame->l2_len, l2_len == 0 ? 0 : l2_len + 4);
    assert_memory_equal(bytes_of(frame), bytes_of(as_it_was), 12);
    assert_memory_equal(bytes_of(frame) + 12, "\x81\x00\x00\x64", 4);
    assert_memory_equal(bytes_of(frame) + 16, bytes_of(as_it_was) + 12, len - 12);
    port_vlan_undo_insert(&in_software, &frame, 1);
    assert_int_equal(frame->pkt_len, len);
    assert_int_equal(frame->l2_len, l2_len);
    assert_memory_equal(bytes_of(frame), bytes_of(as_it_was), len);
    port_vlan_insert(&in_software, &frame, 1);
    rte_pktmbuf_mtod(frame, uint8_t *)[14] |= 0xe0; /* priority 7 */
    frame->ol_flags |= RTE_MBUF_F_RX_VLAN;          /* reported, but not stripped */
    port_vlan_strip(&in_software, &frame, 1);
    assert_int_equal(frame->ol_flags & RX_FLAGS, 0);
    assert_int_equal(frame->pkt_len, len);
    assert_memory_equal(bytes_of(frame), bytes_of(as_it_was), len);
    rte_pktmbuf_free(frame);
    rte_pktmbuf_free(as_it_was);
}

static void test_port(void **state)
{
    struct rte_mbuf *frame = frame_new();
    uint64_t flags = frame->ol_flags;
    uint32_t len = frame->pkt_len;
    port_vlan_insert(&in_port, &frame, 1);
    assert_int_equal(frame->ol_flags, flags | RTE_MBUF_F_TX_VLAN);
    assert_int_equal(frame->vlan_tci, ID);
    port_vlan_undo_insert(&in_port, &frame, 1);
    assert_int_equal(frame->ol_flags, flags);
    frame->ol_flags |= RX_FLAGS;
    frame->vlan_tci = 0x6000 | ID;
    port_vlan_strip(&in_port, &frame, 1);
    assert_int_equal(frame->ol_flags, flags);
    assert_int_equal(frame->pkt_len, len);
    rte_pktmbuf_free(frame);
}

/* Asserts that the frame is marked with a nonzero VLAN, which makes the stack drop it. */
static void foreign(struct rte_mbuf *frame)
{
    port_vlan_strip(&in_software, &frame, 1);
    assert_int_equal(frame->ol_flags & RX_FLAGS, RX_FLAGS);
    assert_int_not_equal(frame->vlan_tci & 0xfff, 0);
    rte_pktmbuf_free(frame);
}

static void test_foreign(void **state)
{
    static const uint16_t others[] = {0, 1, ID + 1, 4095};
    foreign(frame_new()); /* untagged */
    for (size_t i = 0; i < count_of(others); i++) {
        struct rte_mbuf *frame = frame_new();
        port_vlan_insert(&(struct port_vlan){.id = others[i]}, &frame, 1);
        foreign(frame);
        frame = frame_new();
        frame->ol_flags |= RX_FLAGS;
        frame->vlan_tci = others[i];
        foreign(frame);
    }
    struct rte_mbuf *cut = frame_new();
    port_vlan_insert(&in_software, &cut, 1);
    cut->data_len = 17;
    cut->pkt_len = 17;
    foreign(cut);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_software),
        cmocka_unit_test(test_port),
        cmocka_unit_test(test_foreign),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
