/* The unix socket, and the loopback of bind: clients that come through the kernel. The control
 * thread pumps their bytes to and from sessions on the lcores (common/mail/unix_mail.h), so
 * redis-cli -s works when the NIC does not. One pump for each socket that listens.
 *
 * Owner: the control thread. The lcores enforce maxclients. The pump itself refuses a client, with
 * the same error, if it has UNIX_CLIENTS_EXTRA more than maxclients or if fewer than
 * UNIX_FILES_RESERVED file descriptors would remain. One buffer each way per client. A client that
 * does not take the rest of its replies after its session has ended is closed UNIX_LINGER_US after
 * the last byte it took. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "unix_mail.h"

#define UNIX_CLIENTS_EXTRA 1024 /* connections without a session: new ones and closing ones */
#define UNIX_FILES_RESERVED 64  /* for the AOF, RDB files, nodes.conf and name lookups */
#define UNIX_BACKLOG 65535      /* the kernel lowers it to net.core.somaxconn */
#define UNIX_LINGER_US 5000000

/* Something in the control thread's epoll set: the event's data.ptr. */
struct control_source {
    void (*ready)(struct control_source *source, uint32_t events);
};

struct unix_pump;

struct unix_pump_options {
    const char *path;     /* NULL: TCP at address and port (loopback.h) */
    unsigned permissions; /* 0: as the umask has it */
    const char *address;
    uint16_t port;
    bool tls; /* its clients speak TLS */
    int epoll_fd;
    struct mailbox *control;
    /* struct unix_link's: what mails run on the lcore. */
    void (*lcore_run)(struct unix_link *link, struct unix_mail *mail, void *worker);
};

/* Listens on path. A socket file that nobody listens on is replaced. NULL: err says why. With TCP
 * NULL tells by errno EADDRINUSE that somebody has the port. */
struct unix_pump *unix_pump_new(const struct unix_pump_options *options, char *err,
                                size_t err_size);
/* From now on clients are accepted, for these lcores in turn; the array is borrowed. */
void unix_pump_start(struct unix_pump *p, struct mailbox *const *lcores, unsigned lcore_count);
/* Of one with TCP: its new clients come by another port; the others stay. False: err as above, and
 * no new ones come. */
bool unix_pump_move(struct unix_pump *p, const struct unix_pump_options *options, char *err,
                    size_t err_size);
/* No new clients, the socket file is gone. */
void unix_pump_stop(struct unix_pump *p);
/* Some times per second. */
void unix_pump_tick(struct unix_pump *p, uint64_t now_us);
/* After a batch of epoll events and mail: frees clients that have ended. */
void unix_pump_reap(struct unix_pump *p);
unsigned unix_pump_clients(const struct unix_pump *p);
/* When no lcore runs any more: closes everything; what was under way is dropped. */
void unix_pump_free(struct unix_pump *p);

/* unix_listen.c: the listening socket of path, as a stream socket that does not block; -1: err. */
int unix_listen(const char *path, unsigned permissions, char *err, size_t err_size);
/* Whether path can name a socket: what stands there now is one, or nothing. False: err, as above.
 */
bool unix_listen_test(const char *path, char *err, size_t err_size);
