/* The text of the nic directive, and the table of port kinds. Pure, except that pci:env:NAME reads
 * the environment. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "doctor_socket.h"

enum port_kind {
    PORT_KIND_TAP,
    PORT_KIND_AF_PACKET,
    PORT_KIND_AF_XDP,
    PORT_KIND_VIRTIO_USER,
    PORT_KIND_VHOST,
    PORT_KIND_MEMIF,
    PORT_KIND_PCI,
    PORT_KIND_VMBUS,
    PORT_KIND_COUNT
};

enum port_wake_kind {
    PORT_WAKE_NONE,   /* a timer of at most 500 us */
    PORT_WAKE_FD,     /* the queue's file descriptor, readable while frames wait */
    PORT_WAKE_SOCKET, /* the same by the queue's packet socket, which the driver keeps to itself */
    PORT_WAKE_INTERRUPT, /* armed by rte_eth_dev_rx_intr_enable, one edge on the queue's descriptor
                          */
};

/* What DPDK 22.11 does not tell through rte_eth_dev_info, per kind. */
struct port_kind_info {
    const char *word;   /* in the specification */
    const char *vdev;   /* DPDK's device name, without its number; NULL: a device of the machine */
    const char *target; /* what follows the colon, for messages */
    enum port_wake_kind wake;
    bool scatters;    /* receives a frame in several buffers when it must */
    bool own_mac;     /* no hardware address worth keeping: one of our own */
    bool netdev;      /* sits on a kernel interface that stays as it is: MTU, promiscuity */
    bool software_tx; /* its checksums and TSO are software inside the driver; ours instead */
    bool extbuf;      /* copies what it sends inside this process */
    uint32_t caps;    /* further bits of enum port_caps */
};

#define PORT_SPEC_TARGET_SIZE 108
#define PORT_SPEC_ARGS_SIZE 256
#define PORT_SPEC_ERROR_SIZE 256

/* The TAP driver says more, but its message to secondary processes has room for eight descriptors,
 * two per queue, and is written past its end by the fifth. */
#define PORT_TAP_QUEUES_MAX 4

enum port_bond_mode { PORT_BOND_NONE, PORT_BOND_ACTIVE_BACKUP, PORT_BOND_LACP };

#define PORT_BOND_MEMBERS 2

/* The members of a bond have the same kind. `target` and `args` are those of the first member. */
struct port_spec {
    enum port_kind kind;
    char target[PORT_SPEC_TARGET_SIZE]; /* interface, socket path, PCI address or UUID */
    char args[PORT_SPEC_ARGS_SIZE];     /* key=value,... for the driver of a device, or "" */
    bool server;                        /* makes the socket instead of connecting to it */
    bool persist;                       /* tap only: the interface outlives the node */
    bool shared;                        /* af_xdp only: the host keeps using the interface */
    bool lro;                           /* pci and vmbus only: request LRO */
    bool no_lro;                        /* pci and vmbus only: no LRO by default */
    uint32_t id;                        /* memif only */
    enum port_bond_mode bond;
    char second_target[PORT_SPEC_TARGET_SIZE], second_args[PORT_SPEC_ARGS_SIZE]; /* bond only */
};

const struct port_kind_info *port_kind_get(enum port_kind kind);
/* False: a sentence in err. */
bool port_spec_parse(const char *text, struct port_spec *spec, char err[PORT_SPEC_ERROR_SIZE]);
/* Returns the number of devices behind the port: PORT_BOND_MEMBERS for a bond, otherwise 1. */
int port_spec_member_count(const struct port_spec *spec);
/* Returns one of these devices as a port of its own. */
struct port_spec port_spec_member(const struct port_spec *spec, int index);
/* Returns the mode as the nic directive spells it. */
const char *port_bond_mode_name(enum port_bond_mode mode);
/* "02:1a:..." into six bytes; only unicast, and not all zero. */
bool port_mac_parse(const char *text, uint8_t mac[6]);
/* A locally administered unicast address that is the same for the same text. */
void port_mac_derive(const char *text, uint8_t mac[6]);
/* Bytes of one frame slot in af_packet's rings for that MTU: a received frame is never longer. */
uint32_t port_spec_ring_frame_bytes(uint16_t mtu);

struct port_device {
    const uint8_t *mac; /* the stack's, for kinds with own_mac */
    int queue_count;
    uint16_t mtu;
    bool large_segments; /* vhost offers TSO to its peer */
};
/* Memory that its rings lock (`ulimit -l`). */
size_t port_spec_locked_bytes(const struct port_spec *spec, const struct port_device *device);
/* Its socket; without a path where it has none, or waits for it. */
struct doctor_socket port_spec_socket(const struct port_spec *spec);
/* The arguments of DPDK's virtual device; false: they do not fit. */
bool port_spec_devargs(const struct port_spec *spec, const struct port_device *device, char *out,
                       size_t size);
