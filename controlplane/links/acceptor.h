/* Accepts connections on one listening kernel socket: the Unix socket or a TCP port. Each one is
 * handed to an lcore (common/mail/local_mail.h), and closed when that releases it.
 *
 * Owner: the control thread. The lcores enforce maxclients. The acceptor itself refuses a client,
 * with the same error, if it has LOCAL_CLIENTS_EXTRA more than maxclients or if fewer than
 * LOCAL_FILES_RESERVED file descriptors would remain. With `nic kernel` in a cluster, clients leave
 * a further eighth of the descriptors, at most LOCAL_FILES_OF_BUS_MAX, to the links between nodes.
 * Under both limits, priority-subnets have maxclients-reserved more connections than other peers.
 *
 * The kernel resets a bus connection if the process dies, and only then (bus_port.h). */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "local_mail.h"

#define LOCAL_CLIENTS_EXTRA 1024 /* connections without a session: new ones and closing ones */
#define LOCAL_FILES_RESERVED 64  /* for files (kernel_socket.h) and outgoing connections */
#define LOCAL_FILES_OF_BUS_MAX 512
#define UNIX_BACKLOG 65535 /* the kernel lowers it to net.core.somaxconn */

/* Something in the control thread's epoll set: the event's data.ptr. */
struct control_source {
    void (*ready)(struct control_source *source, uint32_t events);
};

struct acceptor;

struct acceptor_options {
    const char *path;     /* NULL: TCP at the numeric address and port */
    unsigned permissions; /* 0: as the umask has it */
    const char *group;    /* of the socket file; NULL or empty: that of the process */
    const char *address;
    uint16_t port;
    enum local_service service;
    int epoll_fd;
    struct mailbox *control;
    /* Runs on the lcore for the `open` mail of a struct local_socket. */
    void (*lcore_run)(struct mail *open, void *worker);
};

/* Opens the listening socket, replacing a socket file that is not in use. Returns NULL with the
 * cause in err; errno is EADDRINUSE if the TCP port is taken. */
struct acceptor *acceptor_new(const struct acceptor_options *options, char *err, size_t err_size);
/* From now on clients are accepted, for these lcores in turn; the array is borrowed. */
void acceptor_start(struct acceptor *p, struct mailbox *const *lcores, unsigned lcore_count);
/* Of one with TCP: its new clients come by another address or port; the others stay. False: err as
 * above, and no new ones come. */
bool acceptor_move(struct acceptor *p, const struct acceptor_options *options, char *err,
                   size_t err_size);
/* For a unix socket: listens again if its file is missing. Returns false, with the reason in err,
 * if that fails. */
bool acceptor_restore(struct acceptor *p, const struct acceptor_options *options, char *err,
                      size_t err_size);
/* No new clients, the socket file is gone. */
void acceptor_stop(struct acceptor *p);
/* Some times per second. */
void acceptor_tick(struct acceptor *p, uint64_t now_us);
unsigned acceptor_clients(const struct acceptor *p);
/* Returns the listening socket, or -1 if there is none. */
int acceptor_fd(const struct acceptor *p);
/* Closes the listener and all clients, and drops pending mail. All lcores must have stopped. */
void acceptor_free(struct acceptor *p);

/* unix_listen.c: the listening socket of path, as a stream socket that does not block; -1: err. */
int unix_listen(const char *path, unsigned permissions, const char *group, char *err,
                size_t err_size);
/* Deletes path if it is the socket that unix_listen() has created last. For a process that exits
 * without acceptor_free(). Any thread. */
void unix_listen_abandon(const char *path);
/* Whether path can name a socket: what stands there now is one, or nothing. False: err, as above.
 */
bool unix_listen_test(const char *path, char *err, size_t err_size);
