/* The ways into the node through the kernel: unixsocket, and the loopback addresses that bind
 * names. Owner: the control thread. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "loopback.h"
#include "unix_pump.h"

struct local_listeners {
    struct unix_pump_options options; /* what all have in common */
    struct mailbox *const *lcores;
    unsigned lcore_count;
    struct unix_pump *unix_socket; /* NULL: none */
    struct {
        char address[LOOPBACK_TEXT_SIZE];
        uint16_t port;          /* 0: none is wanted */
        bool tls;               /* tls-port */
        bool opened;            /* else the port is taken */
        struct unix_pump *pump; /* NULL: it was never opened */
    } loopbacks[2 * LOOPBACK_ADDRESSES_MAX];
    unsigned loopback_count;
    uint64_t port_until_us; /* a port that is taken may be a killed node's; UINT64_MAX: no more */
    int64_t maxclients;     /* the value that the open file limit was last adjusted to */
};

/* common: epoll_fd, control, lcore_run. Opens what the published configuration names. False: err;
 * free it. A port that is taken is no reason not to start. */
bool local_listeners_open(struct local_listeners *ways, const struct unix_pump_options *common,
                          char *err, size_t err_size);
/* From now on clients are accepted, for these lcores in turn; the array is borrowed. */
void local_listeners_start(struct local_listeners *ways, struct mailbox *const *lcores,
                           unsigned lcore_count);
/* After CONFIG SET: the loopback has the ports that are published now, and the open file limit
 * follows maxclients. */
void local_listeners_follow(struct local_listeners *ways);
/* Some times per second. */
void local_listeners_tick(struct local_listeners *ways, uint64_t now_us);
/* After a batch of epoll events and mail. */
void local_listeners_reap(struct local_listeners *ways);
/* No new clients. */
void local_listeners_stop(struct local_listeners *ways);
/* When no lcore runs any more. */
void local_listeners_free(struct local_listeners *ways);
