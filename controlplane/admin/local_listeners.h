/* The node's listening kernel sockets for clients and for the cluster bus: unixsocket, and the
 * addresses of bind (bind_list.h). Owner: the control thread.
 *
 * With `nic kernel` they are the only way into the node, so a port that cannot be opened fails the
 * start or the CONFIG SET. With a DPDK port they serve only local programs, and such a port is
 * retried and then logged. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "acceptor.h"
#include "bind_list.h"
#include "config.h"

struct local_listener {
    struct bind_address address;
    uint16_t port;             /* 0: disabled */
    bool pending;              /* it should listen, but does not, e.g. because the port is busy */
    struct acceptor *acceptor; /* NULL: never opened. It outlives its port, for its clients. */
};

struct local_listeners {
    struct acceptor_options options; /* common to all listeners */
    struct mailbox *const *lcores;
    unsigned lcore_count;
    struct acceptor *unix_socket; /* NULL: none */
    char *bind;                   /* the directive at startup */
    struct bind_list addresses;   /* of that; the bus and metrics-port keep them */
    uint16_t bus_port;            /* 0: the bus does not use the kernel */
    struct local_listener tcp[LOCAL_SERVICES * BIND_ADDRESSES_MAX]; /* by service, then address */
    /* Deadline for retrying busy ports, which a killed node may still hold. 0: not set yet;
     * UINT64_MAX: retries have ended. */
    uint64_t port_until_us;
    int64_t maxclients; /* the value that the open file limit was last adjusted to */
    /* The last work_dir_changes() that was handled. */
    uint64_t dir_changes;
    bool stopped;
};

/* Opens the listeners of the published configuration. `common` supplies epoll_fd, control and
 * lcore_run. bus_port is 0 without a cluster. Returns false with the reason in err; the caller must
 * still call local_listeners_free(). */
bool local_listeners_open(struct local_listeners *listeners, const struct acceptor_options *common,
                          uint16_t bus_port, char *err, size_t err_size);
/* Starts accepting connections and assigns them to these lcores round-robin. The array is borrowed.
 */
void local_listeners_start(struct local_listeners *listeners, struct mailbox *const *lcores,
                           unsigned lcore_count);
/* Called before CONFIG SET publishes `next`. With `nic kernel`, moves the listeners to its
 * addresses and ports, and returns false if that fails. *culprit is then the directive at fault, or
 * NULL if that is not known. */
bool local_listeners_try(struct local_listeners *listeners, const struct config *next,
                         const char **culprit, char reason[CONFIG_ERROR_SIZE]);
/* Called after CONFIG SET, whether it has succeeded or not: moves the listeners to the published
 * addresses and ports, and adjusts the open file limit to maxclients. */
void local_listeners_follow(struct local_listeners *listeners);
/* Calls each() for every open TCP listener, with its numeric address and its socket. */
void local_listeners_each(const struct local_listeners *listeners,
                          void (*each)(void *arg, const char *address, uint16_t port, int fd),
                          void *arg);
/* Called several times per second. */
void local_listeners_tick(struct local_listeners *listeners, uint64_t now_us);
/* Stops accepting connections. */
void local_listeners_stop(struct local_listeners *listeners);
/* Call only after all lcores have stopped. Also accepts a zeroed structure. */
void local_listeners_free(struct local_listeners *listeners);
