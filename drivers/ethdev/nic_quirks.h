/* Limits and defects of DPDK's NIC drivers that rte_eth_dev_info does not report. The mock NIC has
 * the citations (testing/mock_profile.c). Pure. */
#pragma once
#include <stdint.h>

struct nic_quirks {
    uint64_t broken_tx_offloads; /* RTE_ETH_TX_OFFLOAD_*: advertised, but never to be enabled */
    uint32_t refused;            /* enum offload_kind: enabled, but to be done in software */
    uint16_t assured_queues;     /* the host may refuse more queues; 0: as reported */
    uint16_t aggregation_ring;   /* scattered RX fills a second ring, so many times as large */
    uint16_t tx_segments;        /* most mbufs per TX packet; 0: as reported */
    uint16_t interrupt_queues;   /* only so many queues can be armed; 0: all */
    uint16_t counted_queues;     /* the statistics cover only so many queues; 0: all */
    bool unreliable_interrupts;
    /* Queues may be armed concurrently. For a bond, only each member's own value is valid. */
    bool independent_interrupts;
    bool unsafe_stop;     /* stopping the device corrupts the mbuf pool */
    bool unsafe_set_mtu;  /* setting the MTU uses freed memory */
    bool fatal_reset;     /* after a failed reset, any call may use freed memory */
    bool scalar_scatter;  /* scattered RX has no vector function */
    bool fixed_rx_chains; /* each RX packet reserves the descriptors of the largest one */
};

/* Adds the quirks of the driver with this name. A bond has those of both members. */
void nic_quirks_add(struct nic_quirks *quirks, const char *driver);
