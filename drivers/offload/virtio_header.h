/* Translates a frame's offload flags into the virtio-net header with which a TAP queue or a packet
 * socket passes them to the kernel. Any thread. */
#pragma once
#include <linux/virtio_net.h>

struct rte_mbuf;

/* Fills in the header, in host byte order, and writes the frame's partial TCP checksum. */
void virtio_header_fill(struct virtio_net_hdr *net, struct rte_mbuf *frame);
