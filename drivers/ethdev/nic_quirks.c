#include "nic_quirks.h"
#include <fnmatch.h>
#include <rte_ethdev.h>
#include "check.h"
#include "offload.h"

/* RTE_ETHDEV_QUEUE_STAT_CNTRS, which is private to the drivers from DPDK 25.11 on. */
constexpr uint16_t BNXT_COUNTED_QUEUES = 16;

static const struct {
    const char *driver; /* a glob pattern */
    struct nic_quirks quirks;
} table[] = {
    {"mlx5*", {.fixed_rx_chains = true, .scalar_scatter = true}},
    /* All queues of a BCM575xx share one interrupt, and the driver does not reveal the chip. */
    {"net_bnxt*", {.unreliable_interrupts = true, .counted_queues = BNXT_COUNTED_QUEUES}},
    {"net_bnxt*", {.aggregation_ring = 4, .scalar_scatter = true}},
    /* One interrupt serves RX, link changes and everything else. */
    {"net_e1000_em*", {.unreliable_interrupts = true}},
    /* It advertises an offload that the device has for either IP family. */
    {"net_ena*", {.refused = OFFLOAD_TSO6 | OFFLOAD_CHECKSUM6}},
    /* In the QPL format, a TSO packet that does not fit leaks FIFO space. In the RDA format, the
     * first mbuf of a chain is sent with the wrong length. The driver does not reveal its format.
     * Its TX ring keeps pointers to mbufs that it has refused or freed, and a stop frees them. */
    {"net_gve*",
     {.broken_tx_offloads = RTE_ETH_TX_OFFLOAD_TCP_TSO | RTE_ETH_TX_OFFLOAD_MULTI_SEGS,
      .unsafe_stop = true}},
    /* Queues may share an interrupt, so disabling it for one disables it for all. While it is
     * disabled, the device may also hold back a frame until three more arrive. */
    {"net_i40e*", {.unreliable_interrupts = true}},
    {"net_iavf*", {.unreliable_interrupts = true}},
    {"net_ice*", {.unreliable_interrupts = true}},
    {"net_ixgbe*", {.interrupt_queues = 16}},
    /* Their rx_queue_intr_enable and _disable touch only that queue. DPDK does not promise this:
     * ixgbe and igb read, modify and write a mask of all queues. */
    {"mlx5*", {.independent_interrupts = true}},
    {"net_ena*", {.independent_interrupts = true}},
    {"net_enic", {.independent_interrupts = true}},
    {"net_mlx4", {.independent_interrupts = true}},
    {"net_sfc_efx", {.independent_interrupts = true}},
    {"net_virtio", {.independent_interrupts = true}},
    {"net_vmxnet3", {.independent_interrupts = true}},
    /* A packet may span 32 pages. The driver needs one of them, and an mbuf may span two. */
    {"net_netvsc*", {.tx_segments = 15, .unsafe_set_mtu = true}},
    /* A reset closes the device and initializes it again. If that fails, the next close frees the
     * same memory. Virtual functions are not listed: they must retry until their PF is back. */
    {"net_i40e", {.fatal_reset = true}},
    {"net_ice", {.fatal_reset = true}},
    {"net_ixgbe", {.fatal_reset = true}},
    /* It reports 256 queues, whether or not the host supports large VFs. */
    {"net_iavf*", {.assured_queues = 16}},
};

static uint16_t stricter(uint16_t a, uint16_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

void nic_quirks_add(struct nic_quirks *quirks, const char *driver)
{
    for (size_t i = 0; i < count_of(table); i++) {
        const struct nic_quirks *more = &table[i].quirks;
        if (fnmatch(table[i].driver, driver, 0) != 0)
            continue;
        quirks->broken_tx_offloads |= more->broken_tx_offloads;
        quirks->refused |= more->refused;
        quirks->assured_queues = stricter(quirks->assured_queues, more->assured_queues);
        if (more->aggregation_ring > quirks->aggregation_ring)
            quirks->aggregation_ring = more->aggregation_ring;
        quirks->tx_segments = stricter(quirks->tx_segments, more->tx_segments);
        quirks->interrupt_queues = stricter(quirks->interrupt_queues, more->interrupt_queues);
        quirks->counted_queues = stricter(quirks->counted_queues, more->counted_queues);
        quirks->unreliable_interrupts |= more->unreliable_interrupts;
        quirks->independent_interrupts |= more->independent_interrupts;
        quirks->unsafe_stop |= more->unsafe_stop;
        quirks->unsafe_set_mtu |= more->unsafe_set_mtu;
        quirks->fatal_reset |= more->fatal_reset;
        quirks->scalar_scatter |= more->scalar_scatter;
        quirks->fixed_rx_chains |= more->fixed_rx_chains;
    }
}
