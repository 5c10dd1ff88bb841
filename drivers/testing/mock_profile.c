/* Citations are lines of DPDK 22.11.11, under drivers/net/FAMILY/. "Chosen" marks a value that the
 * source leaves to the device or its firmware. */
#include "mock_profile.h"
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <rte_ethdev.h>
#include "check.h"

#define RX_CHECKSUMS (RTE_ETH_RX_OFFLOAD_IPV4_CKSUM | RTE_ETH_RX_OFFLOAD_TCP_CKSUM)
#define RX_BASIC (RX_CHECKSUMS | RTE_ETH_RX_OFFLOAD_RSS_HASH | RTE_ETH_RX_OFFLOAD_SCATTER)
#define RX_ALL (RX_BASIC | RTE_ETH_RX_OFFLOAD_VLAN_STRIP | RTE_ETH_RX_OFFLOAD_VLAN_FILTER)
#define TX_TCP \
    (RTE_ETH_TX_OFFLOAD_MULTI_SEGS | RTE_ETH_TX_OFFLOAD_TCP_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_TSO)
#define TX_BASIC (TX_TCP | RTE_ETH_TX_OFFLOAD_IPV4_CKSUM)
#define TX_ALL (TX_BASIC | RTE_ETH_TX_OFFLOAD_VLAN_INSERT)
#define ALL_QUEUES UINT16_MAX
#define WHOLE_RING UINT16_MAX

/* Intel's drivers share their structure. Each profile cites the lines for these settings too. */
#define INTEL                                                                            \
    .rx_offloads = RX_ALL, .tx_offloads = TX_ALL, .ring_min = 64, .ring_max = 4096,      \
    .has_prepare = 1, .needs_seed = 1, .has_cleanup = 1, .has_reset = 1, .has_stats = 1, \
    .has_filters = 1, .has_set_mtu = 1, .scatters_unasked = 1, .reclaim_at = WHOLE_RING

/* Offloads: bnxt_rxq.c:27, bnxt_txq.c:24, bnxt_ethdev.c:991. Rings, and no segment limit:
 * bnxt_ethdev.c:1021. MTU: bnxt.h:77, bnxt_ethdev.c:1198. 32 descriptors per packet:
 * bnxt_txr.c:173. Freeing: bnxt_txr.c:389,487. Vector RX keeps `next`: bnxt_rxtx_vec_common.h:42.
 * Statistics: bnxt_stats.c:584. Aggregation ring: bnxt_rxr.c:1269,1341. Burst functions:
 * bnxt_ethdev.c:1236,4070. */
#define BNXT                                                                             \
    .driver = "net_bnxt", .rx_offloads = RX_ALL, .tx_offloads = TX_ALL, .fast_free = 1,  \
    .key_size = 40, .max_mtu = 9574, .ring_min = 16, .ring_max = 4096, .has_stats = 1,   \
    .has_filters = 1, .has_set_mtu = 1, .has_pause_counter = 1, .burst_descriptors = 32, \
    .counted_queues = 16, .reclaim_at = 64, .recycles_raw = 1, .scatters_unasked = 1,    \
    .interrupt_queues = ALL_QUEUES, .aggregation_ring = 4, .has_burst_mode = 1,          \
    .scalar_scatter = 1

static const struct mock_profile profiles[] = {
    /* BCM574xx. RETA: bnxt_ethdev.c:198. */
    {.name = "bnxt", BNXT, .reta_size = 128},
    /* BCM575xx. All queues feed one notification queue: bnxt_ring.c:411. */
    {.name = "bnxt_p5", BNXT, .reta_size = 64, .silent_queues = ALL_QUEUES},
    {.name = "ena",
     .driver = "net_ena",
     .rx_offloads = RX_BASIC, /* ena_ethdev.c:2393 */
     .tx_offloads = TX_BASIC, /* ena_ethdev.c:2413; chosen: a device that has IPv4 TSO */
     .fast_free = 1,
     .key_size = 40, /* ena_ethdev.h:32,63 */
     .reta_size = 128,
     .max_mtu = 9216, /* chosen */
     .ring_min = 128,
     .ring_max = 1024, /* chosen */
     .seg_max = 17,    /* ena_ethdev.c:2497 */
     .mtu_seg_max = 17,
     .has_prepare = 1, /* operations: ena_ethdev.c:277 */
     .has_cleanup = 1,
     .has_reset = 1,
     .has_stats = 1,
     .has_set_mtu = 1,
     .prepare_refuses = MOCK_TSO6 | MOCK_CHECKSUM6, /* ena_ethdev.c:2836; chosen: no IPv6 sums */
     .reclaim_at = 128,                             /* ena_ethdev.c:1489 */
     .needs_set_mtu = 1,                            /* ena_ethdev.c:1156 */
     .scatters_unasked = 1,                         /* ena_ethdev.c:2344 */
     .interrupt_queues = ALL_QUEUES},               /* ena_ethdev.c:3605 */
    /* The GQI-QPL queue format. No RX offloads and no RSS: gve_ethdev.c:368. No chains on RX:
     * gve_rx.c:97. */
    {.name = "gve",
     .driver = "net_gve",
     .tx_offloads = TX_TCP, /* gve_ethdev.c:377 */
     .max_mtu = 8896,       /* chosen */
     .ring_min = 1024,      /* gve_ethdev.c:399: one size, here chosen */
     .ring_max = 1024,
     .has_set_mtu = 1,   /* operations: gve_ethdev.c:442 */
     .needs_set_mtu = 1, /* gve_ethdev.c:416 */
     .needs_seed = 1,
     .fifo_bytes = 256 << 10, /* gve_tx.c:310; chosen small and slow, so that 1 MB fills it */
     .mbps = 100,
     .stop_frees_twice = 1, /* gve_tx.c:508, after a refusal (:303) or any cleanup (:19-31) */
     .reclaim_at = 768},    /* gve_tx.c:271 */
    /* Offloads and limits: i40e_ethdev.c:3687. Operations: i40e_ethdev.c:452. tx_prepare:
     * i40e_rxtx.c:1595. Freeing: i40e_rxtx.c:1207. MTU: i40e_rxtx.c:2934. */
    {.name = "i40e",
     .driver = "net_i40e",
     INTEL,
     .reset_frees_twice = 1, /* eth_i40e_dev_init() clears adapter_closed before it can fail */
     .fast_free = 1,
     .key_size = 52,
     .reta_size = 512,
     .max_mtu = 9702,
     .seg_max = 255,
     .mtu_seg_max = 8,
     .has_burst_mode = 1,
     .has_pause_counter = 1,
     .prepare_mss_min = 256,
     .interrupt_queues = ALL_QUEUES,
     .silent_queues = ALL_QUEUES - 1}, /* a shared vector: i40e_ethdev.c:11108 */
    /* Offloads and limits: iavf_ethdev.c:1103. Reset: iavf_ethdev.c:2866. tx_prepare:
     * iavf_rxtx.c:2990. Freeing: iavf_rxtx.c:2874. MTU: iavf_ethdev.c:706. */
    {.name = "iavf",
     .driver = "net_iavf",
     INTEL,
     .usable_queues = 16, /* iavf_ethdev.c:648; chosen: a host without large VFs */
     .fast_free = 1,
     .key_size = 52,
     .reta_size = 64,
     .max_mtu = 9702,
     .seg_max = 4096,
     .mtu_seg_max = 8,
     .prepare_mss_min = 256,
     .interrupt_queues = ALL_QUEUES,
     .silent_queues = ALL_QUEUES - 1}, /* a shared vector: iavf_ethdev.c:852 */
    /* Offloads and limits: ice_ethdev.c:3827. Operations: ice_ethdev.c:219. tx_prepare:
     * ice_rxtx.c:3672. Freeing: ice_rxtx.c:3052. MTU: ice_rxtx.c:257. */
    {.name = "ice",
     .driver = "net_ice",
     INTEL,
     .reset_frees_twice = 1, /* ice_dev_reset() always runs ice_dev_close() */
     .fast_free = 1,
     .key_size = 52,
     .reta_size = 2048,
     .max_mtu = 9702,
     .seg_max = 4096,
     .mtu_seg_max = 8,
     .has_pause_counter = 1,
     .has_burst_mode = 1,
     .prepare_mss_min = 64,
     .interrupt_queues = ALL_QUEUES}, /* ice_ethdev.c:4944 */
    /* Offloads: ixgbe_rxtx.c:2583,3023. Limits: ixgbe_ethdev.c:483,3952. Operations:
     * ixgbe_ethdev.c:494. tx_prepare: ixgbe_rxtx.c:962. Freeing: ixgbe_rxtx.c:856. MTU:
     * ixgbe_rxtx.c:5043. */
    {.name = "ixgbe",
     .driver = "net_ixgbe",
     INTEL,
     .reset_frees_twice = 1, /* ixgbe_fdir_filter_uninit() keeps the pointers that it frees */
     .key_size = 40,
     .reta_size = 128,
     .max_mtu = 15854,
     .seg_max = 40,
     .mtu_seg_max = 40,
     .has_pause_counter = 1,
     .interrupt_queues = ALL_QUEUES,
     .silent_queues = ~0xffffull}, /* ixgbe_ethdev.c:5998 */
    {.name = "mlx5",
     .driver = "mlx5_eth",
     .rx_offloads = RX_ALL, /* mlx5_rxq.c:360 */
     .tx_offloads = TX_ALL, /* mlx5_txq.c:100 */
     .fast_free = 1,
     .key_size = 40, /* mlx5_ethdev.c:77 */
     .reta_size = 512,
     .max_mtu = 9978, /* chosen */
     .ring_min = 64,
     .ring_max = 32768, /* chosen */
     .seg_max = 40,     /* mlx5_ethdev.c:289 */
     .mtu_seg_max = 40,
     .has_stats = 1,
     .has_filters = 1,
     .has_set_mtu = 1,
     .configure_sets_mtu = 1,         /* mlx5_ethdev.c:149; needs_set_mtu before 22.11.6 */
     .shares_mtu = 1,                 /* mlx5_dev_set_mtu() */
     .has_removal_event = 1,          /* linux/mlx5_ethdev_os.c:791 */
     .burst_descriptors = 55,         /* mlx5_tx.h:1793,3547 */
     .reclaim_at = 32,                /* mlx5_tx.h:730 */
     .has_burst_mode = 1,             /* mlx5.c:2260 */
     .scalar_scatter = 1,             /* mlx5_rxtx_vec.c:559 */
     .fixed_chains = 1,               /* mlx5_rxq.c:1894 */
     .interrupt_queues = ALL_QUEUES}, /* mlx5_rxq.c:1237 */
    /* Offloads, without scatter: hn_rndis.c:911. Operations: hn_ethdev.c:1066. */
    {.name = "netvsc",
     .driver = "net_netvsc",
     .rx_offloads = RX_CHECKSUMS | RTE_ETH_RX_OFFLOAD_RSS_HASH | RTE_ETH_RX_OFFLOAD_VLAN_STRIP,
     .tx_offloads = TX_ALL,
     .key_size = 40, /* hn_ethdev.c:267 */
     .reta_size = 128,
     .max_mtu = 9978, /* that of its VF: hn_vf.c:392; longer frames are dropped: hn_rxtx.c:641 */
     .ring_min = 1,
     .ring_max = 4096,
     .seg_max = 40, /* that of its VF: hn_vf.c:355 */
     .mtu_seg_max = 40,
     .burst_descriptors = 16, /* chosen: 32 pages, if each mbuf spans two: hn_rxtx.c:1440 */
     .set_mtu_corrupts = 1,   /* hn_dev_mtu_set() of DPDK 24.11 */
     .has_cleanup = 1,
     .has_stats = 1,
     .has_filters = 1,
     .needs_seed = 1,
     .reclaim_at = 32}, /* hn_rxtx.c:1549 */
    {.name = "sfc",
     .driver = "net_sfc_efx",
     .rx_offloads = RX_BASIC, /* sfc_ef10_rx.c:826 */
     .tx_offloads = TX_BASIC, /* sfc_ef10_tx.c:1133 */
     .key_size = 40,          /* common/sfc_efx/base/efx.h:650,2808 */
     .reta_size = 128,
     .max_mtu = 9202,
     .ring_min = 512, /* common/sfc_efx/base/ef10_impl.h:17 */
     .ring_max = 4096,
     .has_prepare = 1, /* sfc_dp_tx.h:293 */
     .has_stats = 1,
     .has_filters = 1,
     .has_set_mtu = 1,
     .reclaim_at = WHOLE_RING,        /* sfc_ef10_tx.c:635 */
     .interrupt_queues = ALL_QUEUES}, /* sfc_intr.c:168 */
    /* Only its interrupts follow the driver: virtio_dev_start(), virtio_interrupt_handler(). */
    {.name = "virtio",
     .driver = "net_virtio",
     .max_mtu = 1500, /* chosen, like the ring */
     .ring_min = 256,
     .ring_max = 256,
     .has_stats = 1,
     .has_filters = 1,
     .has_link_interrupt = 1,
     .reclaim_at = 32,
     .interrupt_queues = ALL_QUEUES},
};

static const struct {
    const char *name;
    size_t offset;
} settings[] = {
#define X(setting) {#setting, offsetof(struct mock_profile, setting)},
    MOCK_SETTINGS(X)
#undef X
};

static bool value_parse(char *text, uint64_t *value)
{
    static const char *const kinds[] = {"tso4", "tso6", "checksum4", "checksum6", "vlan", "chain"};
    char *end;
    *value = strtoull(text, &end, 0);
    if (end != text)
        return *end == '\0';
    for (const char *word; (word = strsep(&text, "+")) != NULL;) {
        size_t i = 0;
        while (i < count_of(kinds) && strcmp(word, kinds[i]) != 0)
            i++;
        if (i == count_of(kinds))
            return false;
        *value |= 1ull << i;
    }
    return true;
}

static bool setting_apply(struct mock_profile *profile, const char *key, char *value)
{
    for (size_t i = 0; i < count_of(profiles); i++) {
        if (strcmp(key, "profile") == 0 && strcmp(value, profiles[i].name) == 0) {
            *profile = profiles[i];
            return true;
        }
    }
    for (size_t i = 0; i < count_of(settings); i++)
        if (strcmp(key, settings[i].name) == 0)
            return value_parse(value, (uint64_t *)(void *)((char *)profile + settings[i].offset));
    return strcmp(key, "wire") == 0;
}

bool mock_profile_apply(struct mock_profile *profile, const char *text)
{
    char copy[256], *rest = copy;
    snprintf(copy, sizeof(copy), "%s", text);
    for (char *value; (value = strsep(&rest, ",")) != NULL;) {
        const char *key = strsep(&value, "=");
        if (value == NULL || !setting_apply(profile, key, value))
            return false;
    }
    return true;
}
