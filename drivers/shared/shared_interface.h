/* The kernel objects of `nic af_xdp:IFACE,shared` (ADR 56): the XDP program, an AF_XDP socket for
 * each RX queue, and a packet socket for each lcore to transmit through.
 *
 * Only opening them needs capabilities. It does not need EAL, so the process can drop them before
 * it starts a thread. All objects are held by file descriptors, so none outlives the process.
 *
 * Owner: the main thread. The fields are constant while the interface is open, except for path and
 * bound_count, which belong to the owner of shared_path.h. */
#pragma once
#include <net/if.h>
#include "config.h"
#include "eal.h"
#include "shared_check.h"
#include "shared_path.h"
#include "xdp_endpoints.h"
#include "xdp_gate.h"
#include "xdp_program.h"

struct shared_interface {
    char name[IFNAMSIZ];
    unsigned ifindex;
    struct xdp_program program;
    struct xdp_gate *gate; /* lcore 0 receives from it */
    int observer_fd;       /* xdp_observer.h, or -1 */
    int mode;              /* XDP_MODE_AUTO and so on */
    bool multi_buffer;     /* the program and the sockets accept packets in several buffers */
    struct shared_path path;
    struct xdp_endpoints endpoints; /* zero until shared_port_open() */
    uint16_t metrics_port;          /* its listener opens after shared_port_open(); 0: none */
    unsigned queue_count;           /* including those that the attachment will add */
    unsigned bound_count;           /* the first sockets, whose queues exist */
    struct xdp_socket *queues[XDP_QUEUES_MAX];
    unsigned lcore_count;
    int senders[EAL_LCORES_MAX]; /* each frame needs a virtio-net header */
};

struct shared_options {
    const char *name;
    unsigned lcore_count;
    uint32_t connections_max; /* of all lcores */
    uint16_t metrics_port;
    int mode;
};

/* Attaches nothing to the interface, because some drivers restart the link for that. Waits briefly
 * for the objects of a killed node. Returns NULL with the cause and its remedy in err. */
struct shared_interface *shared_interface_open(const struct shared_options *options,
                                               char err[SHARED_ERROR_SIZE]);
/* Binds the next socket to its queue. Returns false if there is none, or with errno set. */
bool shared_interface_bind_next(struct shared_interface *s);
/* Accepts NULL. */
void shared_interface_close(struct shared_interface *s);
