/* A strict mock NIC for the program slotwire-mock, which is the node linked with these files:
 *
 *     nic pci:0000:ff:00.0,wire=sw1,profile=bnxt[,SETTING=VALUE...]
 *
 * The node sets it up and drives it like any PCI NIC. Its wire is a TAP interface, so the peer is
 * the kernel's TCP. The mock has its own checksums, TSO and RSS, and aborts the process when the
 * node violates the ethdev contract.
 *
 * Debian does not ship DPDK's driver headers. The ethdev is therefore a ring port whose burst
 * functions are replaced, and whose control functions are wrapped at link time.
 *
 * A frame with the EtherType MOCK_CONTROL_TYPE and the text "SETTING=VALUE,..." changes the
 * settings of a running NIC (mock_profile.h).
 *
 * Any thread; mock_lock protects all state. */
#pragma once
#include <pthread.h>
#include <rte_ethdev.h>
#include "mock_profile.h"
#include "port_spec.h"

#define MOCK_CONTROL_TYPE 0x88b5 /* IEEE 802 local experimental */
#define MOCK_QUEUES_MAX 64
#define MOCK_RING_PORT_QUEUES 16 /* DPDK sees only these */
#define MOCK_RING_MAX 8192
#define MOCK_RETA_MAX 2048
#define MOCK_FRAME_MAX 16384

struct mock_packet {
    struct rte_mbuf *mbuf;
    uint32_t descriptors, fifo_bytes;
    uint64_t done_us;
};

/* An RX and a TX queue. Ring positions only grow, and are used modulo MOCK_RING_MAX. */
struct mock_queue {
    struct mock_nic *nic;
    uint16_t id;

    struct rte_mempool *pool;
    uint32_t rx_size, rx_frames_max;
    struct rte_mbuf *posted[MOCK_RING_MAX]; /* empty buffers */
    uint32_t posted_count;
    struct rte_mbuf *received[MOCK_RING_MAX];
    uint32_t rx_head, rx_tail, rx_buffers; /* rx_buffers: the mbufs in `received` */
    int interrupt_fd;
    bool armed;

    uint32_t tx_size, tx_used, fifo_used;
    struct mock_packet packet[MOCK_RING_MAX];
    uint32_t tx_freed, tx_completed, tx_sent, tx_tail;
};

struct mock_nic {
    struct mock_profile is;
    char address[PORT_SPEC_TARGET_SIZE];
    uint16_t port_id;
    int wire_fd;
    unsigned wire_index;
    bool reset_failed;
    struct rte_eth_conf conf;
    bool configured, started, promiscuous, all_multicast;
    uint16_t mtu; /* of the device, which may differ from the configured one */
    uint16_t queue_count;
    struct rte_ether_addr mac;
    uint8_t key[UINT8_MAX];
    uint16_t reta[MOCK_RETA_MAX];
    bool vlan[4096];
    struct rte_eth_stats stats;
    uint64_t pause_frames, starts, interrupts, payloads, wire_free_us;
    uint64_t burst_start_us, burst_frames;
    void *queue_data[MOCK_QUEUES_MAX];
    struct mock_queue queue[MOCK_QUEUES_MAX];
};

/* The headers of a frame. Offsets that do not apply are 0. */
struct mock_headers {
    bool ip4, ip6;
    uint32_t l3, tcp, payload;
    uint32_t end; /* of the IP packet */
};

extern pthread_mutex_t mock_lock;

/* ---- mock_device.c ---- */

/* Returns the NIC behind a port, or NULL for another kind of port. */
struct mock_nic *mock_nic_find(uint16_t port_id);
[[noreturn]] __attribute__((format(printf, 2, 3))) void mock_violation(const struct mock_nic *nic,
                                                                       const char *format, ...);
#define MOCK_REQUIRE(nic, condition, ...) ((condition) ? (void)0 : mock_violation(nic, __VA_ARGS__))
bool mock_wire_mtu_set(const struct mock_nic *nic, uint16_t mtu);
bool mock_lcores_run(void);
static inline bool mock_has_interrupts(const struct mock_nic *nic)
{
    return nic->conf.intr_conf.lsc || nic->conf.intr_conf.rxq;
}
/* Requires a started device and, while the lcores run, the queue's own lcore. */
void mock_queue_check(const struct mock_queue *q, const char *call);
/* Requires, while the lcores run, a thread that is neither an lcore nor the control thread. */
void mock_control_check(const struct mock_nic *nic, const char *call);

/* ---- mock_control.c ---- */

int mock_link_get(uint16_t port_id, struct rte_eth_link *link);

/* ---- mock_frame.c ---- */

struct mock_headers mock_headers_parse(const uint8_t *frame, uint32_t len);
/* Adds bytes to a one's complement sum, and returns the folded sum in host order. */
uint16_t mock_sum(const uint8_t *bytes, uint32_t len, uint32_t sum);
/* Returns the sum of the TCP pseudo-header without the length. */
uint16_t mock_pseudo_sum(const uint8_t *frame, const struct mock_headers *h);
uint32_t mock_toeplitz(const uint8_t *frame, const struct mock_headers *h, const uint8_t *key);
/* Returns true if a fault of the link loses this frame. */
bool mock_wire_loses(const struct mock_nic *nic, const uint8_t *frame, uint32_t len);

static inline uint16_t mock_get16(const uint8_t *at)
{
    return (uint16_t)(at[0] << 8 | at[1]);
}

static inline void mock_put16(uint8_t *at, uint32_t value)
{
    at[0] = (uint8_t)(value >> 8);
    at[1] = (uint8_t)value;
}

/* ---- mock_rx.c and mock_tx.c. The burst functions take the lock, and the others need it. ---- */

uint16_t mock_rx_burst(void *queue, struct rte_mbuf **mbufs, uint16_t count);
void mock_rx_frame(struct mock_nic *nic, uint8_t *frame, uint32_t len);
void mock_rx_refill(struct mock_queue *q);
void mock_rx_release(struct mock_queue *q);

uint16_t mock_tx_prepare(void *queue, struct rte_mbuf **mbufs, uint16_t count);
uint16_t mock_tx_burst(void *queue, struct rte_mbuf **mbufs, uint16_t count);
/* Puts the queued packets on the wire, unless a fault prevents it. */
void mock_tx_run(struct mock_queue *q);
/* Frees the mbufs of completed packets. */
void mock_tx_reclaim(struct mock_queue *q);
void mock_tx_release(struct mock_queue *q);
