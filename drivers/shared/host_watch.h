/* The thread that follows the kernel's configuration of a shared interface, and implements
 * common/net/host_net.h. It makes the netlink calls that can wait for the RTNL lock. While nothing
 * changes, it only checks the attachment and the RX queues once a second.
 *
 * The functions belong to the control thread, except where noted. A mutex protects the published
 * state; it is never held during a system call. Another one, the update lock, serialises the
 * thread with host_watch_attach(). */
#pragma once
#include "host_net.h"

struct host_watch;
struct shared_interface;

/* Reads the current configuration. Borrows the interface. Returns NULL with errno set. */
struct host_watch *host_watch_new(struct shared_interface *interface);
/* Starts the thread, which calls changed() after each change of the link, the routes or a
 * neighbour. Returns false if no thread can be created. */
bool host_watch_start(struct host_watch *w, void (*changed)(void *arg), void *arg);
/* Attaches the XDP program, which the thread then maintains (shared_path.h). */
void host_watch_attach(struct host_watch *w);
/* Waits for the thread to exit, if it has been started. The lcores must have stopped. */
void host_watch_stop(struct host_watch *w);
/* Stops the thread too. Accepts NULL. */
void host_watch_free(struct host_watch *w);

struct host_net *host_watch_net(struct host_watch *w, unsigned lcore);
/* Returns true if the interface is up and has a carrier. After its removal, any interface of the
 * same name counts, through which the kernel's sockets then serve the clients. Any thread. */
bool host_watch_link_is_up(struct host_watch *w);
