/* A mock NIC: a ring-based DPDK port that advertises, accepts and rejects settings as the drivers
 * of DPDK 22.11 do, and applies RSS to received frames. It wraps rte_ethdev functions, so
 * executables that use it are linked with test_nic_link_args.
 *
 * Only one exists at a time, opened as TEST_NIC_NIC. Not thread-safe. */
#pragma once
#include <stdint.h>
#include "port.h"

struct rte_mbuf;

#define TEST_NIC_NIC "pci:0000:c4:0d.0"
#define TEST_NIC_QUEUES_MAX 16

enum test_nic_rss {
    TEST_NIC_RSS_TAKES,
    TEST_NIC_RSS_REFUSED_EARLY, /* by rte_eth_dev_configure, although RSS is advertised */
    TEST_NIC_RSS_REFUSED_LATE,  /* by rte_eth_dev_start */
};

struct test_nic {
    const char *like; /* the NIC that this imitates, for messages */
    uint8_t key_size; /* reported key size; 0: not reported, reads 40 bytes */
    uint16_t reta_size;
    bool reta_late;          /* reports reta_size only after the start */
    bool reta_refused;       /* rejects RETA updates */
    bool own_key;            /* accepts our key but hashes with another */
    bool own_key_later;      /* like own_key, after a reset */
    bool hashes_without_rss; /* hashes with its own key even with RSS off */
    bool no_hash_in_frames;  /* steers by RSS but delivers no hash */
    bool hash_promised;      /* advertises the RSS hash offload anyway */
    bool ip4_only;           /* no RSS for IPv6 */
    bool vlans;              /* has VLAN insert, strip and filter offloads */
    bool tso_at_first;       /* has TSO until the first reset */
    bool untrusted;          /* accepts only the listed multicast groups */
    bool lro;                /* has LRO, RX checksum offload and scattered RX */
    uint32_t lro_bytes_max;  /* 0: not reported */
    const char *driver;      /* NULL: that of the ring port */
    unsigned queue_frames;   /* queue capacity; a full one blocks all without rx_drop_en */
    uint16_t mtu_max;        /* 0: not reported */
    uint16_t segments_max;   /* mbufs per TX packet; 0: unlimited */
    unsigned busy_events;    /* number of callback unregistrations that fail with -EAGAIN */
    unsigned failing_resets; /* number of resets that fail and leave the link status up */
    enum test_nic_rss rss;
};

/* Inserts the NIC. Call test_nic_remove() after closing the port. */
void test_nic_insert(const struct test_nic *nic);
void test_nic_remove(void); /* does nothing if no NIC is inserted */
/* Receives a frame from the wire: filters, hashes and enqueues it. Takes ownership. */
void test_nic_receive(struct rte_mbuf *frame);
/* Stops receiving and requests a reset. */
void test_nic_break(void);
/* Returns the number of registered event callbacks. */
unsigned test_nic_callback_count(void);
/* Returns how often the multicast list was set. */
unsigned test_nic_multicast_updates(void);
/* Returns the configured max_lro_pkt_size, or -1 if LRO is off. */
int64_t test_nic_lro_bytes(void);
/* Returns the oldest sent frame, which the caller then owns, or NULL. */
struct rte_mbuf *test_nic_sent(void);
/* Returns the RSS hash of a TCP frame without IP options or extension headers. key must be 4-byte
 * aligned. */
uint32_t test_nic_hash(const struct rte_mbuf *frame, const uint8_t key[RSS_KEY_SIZE]);
