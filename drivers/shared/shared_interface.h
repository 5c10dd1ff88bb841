/* The kernel objects of `nic af_xdp:IFACE,shared` (ADR 56): the XDP program, an AF_XDP socket for
 * each RX queue, and a packet socket for each lcore to transmit through.
 *
 * Only opening them needs capabilities. It does not need EAL, so the process can drop them before
 * it starts a thread. All objects are held by file descriptors, so none outlives the process.
 *
 * Owner: the main thread. The fields are constant while the interface is open. */
#pragma once
#include <net/if.h>
#include <stdbool.h>
#include "eal.h"
#include "shared_check.h"
#include "xdp_endpoints.h"
#include "xdp_program.h"

struct shared_interface {
    char name[IFNAMSIZ];
    unsigned ifindex;
    struct xdp_program program;
    int link_fd;                    /* the program's attachment */
    bool native;                    /* in the driver, not generic XDP */
    struct xdp_endpoints endpoints; /* zero until shared_port_open() */
    uint16_t metrics_port;          /* its listener opens after shared_port_open(); 0: none */
    unsigned queue_count;
    struct xdp_socket *queues[XDP_QUEUES_MAX];
    unsigned lcore_count;
    int senders[EAL_LCORES_MAX]; /* each frame needs a virtio-net header */
};

/* Attaches the program without any endpoint, so the kernel still receives all packets. Waits
 * briefly for the objects of a killed node. Returns NULL with the cause and its remedy in err. */
struct shared_interface *shared_interface_open(const char *name, unsigned lcore_count,
                                               uint16_t metrics_port, char err[SHARED_ERROR_SIZE]);
/* Accepts NULL. */
void shared_interface_close(struct shared_interface *s);
