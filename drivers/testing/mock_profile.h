/* The behaviour of a mock NIC (mock_nic.h), as data. mock_profile.c has one profile per NIC family.
 * Every setting can be overridden by name, which is how tests break a NIC. 0 means "no", "none" or
 * "no limit". */
#pragma once
#include <stdint.h>

/* Properties of a TX packet. An override joins their names with '+', as in "tso4+tso6". */
enum mock_kind {
    MOCK_TSO4 = 1 << 0,
    MOCK_TSO6 = 1 << 1,
    MOCK_CHECKSUM4 = 1 << 2,
    MOCK_CHECKSUM6 = 1 << 3,
    MOCK_VLAN = 1 << 4,
    MOCK_CHAIN = 1 << 5,
};

#define MOCK_SETTINGS(X)                                                                         \
    /* What the driver reports. */                                                               \
    X(rx_offloads)                                                                               \
    X(tx_offloads)                                                                               \
    X(fast_free)                                                                                 \
    X(key_size) /* 0: no RSS */                                                                  \
    X(reta_size)                                                                                 \
    X(max_mtu)                                                                                   \
    X(ring_min)                                                                                  \
    X(ring_max)                                                                                  \
    X(seg_max)                                                                                   \
    X(mtu_seg_max)                                                                               \
    /* Optional operations. */                                                                   \
    X(has_prepare)                                                                               \
    X(has_cleanup)                                                                               \
    X(has_reset)                                                                                 \
    X(has_stats)                                                                                 \
    X(has_filters)                                                                               \
    X(has_set_mtu)                                                                               \
    X(has_removal_event) /* raised only if intr_conf.rmv is set */                               \
    X(has_link_interrupt)                                                                        \
    X(has_burst_mode)                                                                            \
    X(has_pause_counter)                                                                         \
    X(counted_queues)    /* opackets covers only this many queues */                             \
    X(reset_frees_twice) /* after a failed reset, any call uses freed memory */                  \
    /* Transmit. */                                                                              \
    X(prepare_refuses)   /* enum mock_kind */                                                    \
    X(prepare_mss_min)   /* tx_prepare refuses TSO with a smaller MSS */                         \
    X(burst_refuses)     /* enum mock_kind: tx_burst returns as if the ring were full */         \
    X(burst_descriptors) /* the same for a packet that needs more descriptors */                 \
    X(burst_drops)       /* enum mock_kind: freed, and counted as sent and as an error */        \
    X(hangs_on)          /* enum mock_kind: sets `hung` */                                       \
    X(needs_seed)        /* the device completes the pseudo-header checksum in the packet */     \
    X(fifo_bytes)        /* packets are copied to a FIFO, where a refused TSO packet leaks */    \
    X(reclaim_at)        /* sent mbufs are freed only when this many descriptors are in use */   \
    X(recycles_raw)      /* fast free leaves `next` set */                                       \
    X(stop_frees_twice)  /* a stop frees mbufs that the driver no longer owns */                 \
    X(mbps)              /* the rate at which descriptors complete */                            \
    /* Receive and setup. */                                                                     \
    X(needs_set_mtu)      /* the device keeps an MTU of 1500 until rte_eth_dev_set_mtu() */      \
    X(shares_mtu)         /* with a kernel interface, which the wire represents */               \
    X(host_mtu)           /* the initial MTU of the wire; 0: the node's */                       \
    X(set_mtu_corrupts)   /* rte_eth_dev_set_mtu() uses freed memory */                          \
    X(scatters_unasked)   /* chains buffers even without the offload */                          \
    X(fixed_chains)       /* each frame reserves a power of two of descriptors for the MTU */    \
    X(interrupt_queues)   /* the number of queues that can be armed */                           \
    X(silent_queues)      /* a mask of queues whose interrupt can be armed, but never fires */   \
    X(usable_queues)      /* configuration fails with more queues, although they are reported */ \
    X(aggregation_ring)   /* scattered RX fills a second ring, this many times as large */       \
    X(configure_sets_mtu) /* on the kernel interface too */                                      \
    X(scalar_scatter)     /* scattered RX has no vector function */                              \
    X(uio)                /* the device is bound to uio_pci_generic instead of vfio-pci */       \
    X(start_refuses_interrupts)                                                                  \
    X(start_refuses_offloads)                                                                    \
    /* Faults. */                                                                                \
    X(lost_interrupts) /* every Nth interrupt is lost; 1: all */                                 \
    X(corrupt)     /* every Nth sent TCP payload of 256 bytes or more, under a valid checksum */ \
    X(drop_ip6)    /* in both directions */                                                      \
    X(wire_mtu)    /* longer frames are lost in both directions */                               \
    X(dead_queues) /* a mask of RX queues that lose all TCP segments */                          \
    X(burst)       /* received frames beyond this number in 10 ms count as missed */             \
    X(failing_starts) /* this many starts fail */                                                \
    X(failing_resets) /* this many resets fail */                                                \
    X(link_down)                                                                                 \
    X(paused)      /* the switch sends pause frames */                                           \
    X(hung)        /* nothing is sent until the device has been stopped this many times */       \
    X(blocked)     /* link and statistics queries do not return while this is set */             \
    X(migrated)    /* the hypervisor requests an announcement, once */                           \
    X(raise_event) /* raises this enum rte_eth_event_type once */

struct mock_profile {
    const char *name;
    const char *driver;
#define X(setting) uint64_t setting;
    MOCK_SETTINGS(X)
#undef X
};

/* Applies "key=value,...". The key `profile` loads a whole profile, and `wire` is ignored. Returns
 * false for an unknown key, profile or value. */
bool mock_profile_apply(struct mock_profile *profile, const char *text);
