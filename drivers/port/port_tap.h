/* Reads and writes the queues of a TAP interface directly. DPDK's driver still creates the queues
 * and manages the interface, but in 22.11 it has no virtio-net header, and therefore no offloads,
 * and it refuses frames above 1500 bytes (ADR 21).
 *
 * With the header, the kernel accepts and delivers TCP segments of up to 64 KB whose checksums
 * nobody has to compute. Owner: a queue belongs to its lcore; the control thread sets it up. */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct rte_mbuf;
struct rte_mempool;
struct tap_buffer;

/* A large TCP segment is received into one of these buffers of 64 KB, and passed on as a single
 * mbuf with an external buffer, which any lcore may free. The last buffer is never passed on: while
 * all others are in use, segments are copied from it into chains of ordinary mbufs. */
#define TAP_RX_BUFFERS 17
/* A receive burst ends at this size, which takes some 30 us to read. */
#define TAP_RX_BURST_BYTES (128u << 10)
#define TAP_PREFIX_BYTES_MAX 14

struct tap_counters {
    uint64_t packets;
    uint64_t bytes;
    uint64_t errors;
};

struct tap_queue {
    int fd;      /* non-blocking; owned by the driver */
    bool header; /* frames have the virtio-net header, so the driver cannot read or write them */
    struct tap_counters rx; /* errors: frames that were too long, or found no mbufs */
    struct tap_counters tx; /* errors: frames that the kernel refused, as when the link is down */
    uint64_t rx_no_buffer;
    struct rte_mbuf *ready; /* for the next frame; may be NULL */
    struct tap_buffer *buffers[TAP_RX_BUFFERS];
};

/* Opens a detached queue, which receives nothing; creates the interface if necessary. The first
 * queue of an interface decides whether all of them have the virtio-net header. Returns the
 * descriptor, or -1 with errno set. name has IFNAMSIZ bytes. */
int tap_open_detached(const char *name, bool header);
/* Returns the number of bytes that precede each frame on this queue. */
size_t tap_prefix_bytes(int fd);
/* Lets the kernel deliver large segments and partial checksums on all queues, or forbids it. The
 * setting outlives the process if the interface is persistent. May block. */
bool tap_receive_offloads_set(int fd, bool on);

/* Takes over a queue of the driver. Returns false, with errno set, on failure. */
bool tap_queue_init(struct tap_queue *tap, int fd);
/* Releases the receive buffers; one that an mbuf still uses is freed with that mbuf. Accepts a
 * zeroed queue. */
void tap_queue_fini(struct tap_queue *tap);
/* Reads at most n frames into mbufs of pool and returns their number. Requires tap->header. */
uint16_t tap_rx_burst(struct tap_queue *tap, struct rte_mempool *pool, struct rte_mbuf **frames,
                      uint16_t n);
/* Returns how many frames were taken and freed; fewer than n if the kernel has no memory now. TCP
 * checksum and segmentation flags require tap->header. */
uint16_t tap_tx_burst(struct tap_queue *tap, struct rte_mbuf **frames, uint16_t n);
