/* A made-up network card: a DPDK port with rings for queues that says, takes and refuses what the
 * drivers of DPDK 22.11 do, and that hashes and spreads what arrives as a card does. It stands
 * between the product and rte_ethdev: executables that use it are linked with test_nic_link_args.
 *
 * One at a time, opened as TEST_NIC_NIC; one thread. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "port.h"

struct rte_mbuf;

#define TEST_NIC_NIC "pci:0000:c4:0d.0"
#define TEST_NIC_QUEUES_MAX 16

enum test_nic_rss {
    TEST_NIC_RSS_TAKES,
    TEST_NIC_RSS_REFUSED_EARLY, /* by rte_eth_dev_configure, although the device says it can */
    TEST_NIC_RSS_REFUSED_LATE,  /* by rte_eth_dev_start */
};

struct test_nic {
    const char *like; /* for messages: a card that is so */
    uint8_t key_size; /* as it says; 0: it does not, and reads 40 bytes */
    uint16_t reta_size;
    bool reta_late;          /* says reta_size only after it has started */
    bool reta_refused;       /* its table is another's */
    bool own_key;            /* takes our key and hashes under another one */
    bool own_key_later;      /* the same, once it has been reset */
    bool hashes_without_rss; /* also without RSS, under its own key */
    bool no_hash_in_frames;  /* spreads, and does not tell by what */
    bool hash_promised;      /* says that it does tell */
    bool ip4_only;           /* hashes and spreads no IPv6 */
    bool vlans;              /* puts tags in and takes them out; passes those that it was told */
    bool tso_at_first;       /* cuts large TCP frames, until it has been reset */
    bool untrusted;          /* passes no multicast but the groups that it was told */
    unsigned queue_frames;   /* a queue that has so many holds the others up, unless told to drop */
    uint16_t mtu_max;        /* 0: says none */
    uint16_t segments_max;   /* of a frame that is sent; 0: any number */
    unsigned busy_events;    /* so often an event is under way when nobody wants to hear of any */
    enum test_nic_rss rss;
};

/* Plugs the card in; it stays until test_nic_remove(), after the port was closed. */
void test_nic_insert(const struct test_nic *card);
void test_nic_remove(void); /* does nothing without one */
/* A frame from the wire: hashed, and put on its queue, unless the card drops it. Takes ownership.
 */
void test_nic_receive(struct rte_mbuf *frame);
/* Carries nothing any more, and asks for a reset. */
void test_nic_break(void);
/* How many hear of its events. */
unsigned test_nic_callback_count(void);
/* How often it was told its groups. */
unsigned test_nic_multicast_updates(void);
/* The oldest frame that was sent, now the caller's; NULL: none. */
struct rte_mbuf *test_nic_sent(void);
/* What RSS makes of a TCP frame under that key, which is aligned to 4 bytes; the frame has no
 * options before TCP. */
uint32_t test_nic_hash(const struct rte_mbuf *frame, const uint8_t key[RSS_KEY_SIZE]);
