/* The node's kernel sockets: unixsocket, and the loopback addresses listed in bind. Owner: the
 * control thread. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "loopback.h"
#include "acceptor.h"

struct local_listeners {
    struct acceptor_options options; /* common to all listeners */
    struct mailbox *const *lcores;
    unsigned lcore_count;
    struct acceptor *unix_socket; /* NULL: none */
    struct {
        char address[LOOPBACK_TEXT_SIZE];
        uint16_t port;             /* 0: disabled */
        bool tls;                  /* listens on tls-port */
        bool opened;               /* false: not listening, e.g. the port is busy */
        struct acceptor *acceptor; /* NULL: never opened */
    } loopbacks[2 * LOOPBACK_ADDRESSES_MAX];
    unsigned loopback_count;
    /* Deadline for retrying busy ports, which a killed node may still hold. 0: not set yet;
     * UINT64_MAX: retries have ended. */
    uint64_t port_until_us;
    int64_t maxclients; /* the value that the open file limit was last adjusted to */
};

/* Opens the listeners of the published configuration. `common` supplies epoll_fd, control and
 * lcore_run. A busy loopback port is not an error. Returns false, with the reason in err, if the
 * unix socket cannot be opened; the caller must still call local_listeners_free(). */
bool local_listeners_open(struct local_listeners *listeners, const struct acceptor_options *common,
                          char *err, size_t err_size);
/* Starts accepting clients and assigns them to these lcores round-robin. The array is borrowed. */
void local_listeners_start(struct local_listeners *listeners, struct mailbox *const *lcores,
                           unsigned lcore_count);
/* Called after CONFIG SET: moves the loopback listeners to the published ports and adjusts the open
 * file limit to maxclients. */
void local_listeners_follow(struct local_listeners *listeners);
/* Called several times per second. */
void local_listeners_tick(struct local_listeners *listeners, uint64_t now_us);
/* Stops accepting clients. */
void local_listeners_stop(struct local_listeners *listeners);
/* Call only after all lcores have stopped. */
void local_listeners_free(struct local_listeners *listeners);
