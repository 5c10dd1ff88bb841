/* The thread that follows the kernel's configuration of a shared interface, and implements
 * common/net/host_net.h. It makes the netlink calls that can wait for the RTNL lock, and sleeps
 * while nothing changes.
 *
 * The functions belong to the control thread, except where noted. A mutex protects the published
 * state; it is never held during a system call. */
#pragma once
#include <stdbool.h>
#include "host_net.h"

struct host_watch;
struct xdp_endpoints;

struct host_watch_options {
    const char *interface;
    unsigned ifindex;
    unsigned lcore_count;
    int native_link_fd; /* the BPF link of a program in the driver; -1 with generic XDP */
    struct xdp_endpoints *endpoints; /* receives each new address before the lcores do */
};

/* Reads the current configuration. Returns NULL with errno set. */
struct host_watch *host_watch_new(const struct host_watch_options *options);
/* Starts the thread, which calls changed() after each change of the link, the routes or a
 * neighbour. Returns false if no thread can be created. */
bool host_watch_start(struct host_watch *w, void (*changed)(void *arg), void *arg);
/* Waits for the thread to exit, if it has been started. The lcores must have stopped. */
void host_watch_stop(struct host_watch *w);
/* Stops the thread too. Accepts NULL. */
void host_watch_free(struct host_watch *w);

struct host_net *host_watch_net(struct host_watch *w, unsigned lcore);
/* Returns true if the interface is up and has a carrier. After its removal, any interface of the
 * same name counts, through which the kernel's sockets then serve the clients. Any thread. */
bool host_watch_link_is_up(struct host_watch *w);
