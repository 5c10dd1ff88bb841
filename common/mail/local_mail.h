/* The handover of an accepted kernel socket between threads.
 *
 * The control thread accepts the connection (controlplane/links/acceptor.h) and posts `open` to an
 * lcore, which then does all reads and writes (dataplane/lcore/local_stream.h). When the connection
 * has ended, the lcore posts `released` and does not use the object or the descriptor again. The
 * control thread closes the descriptor and frees the object, either on `released` or after all
 * lcores have stopped.
 *
 * Memory ordering: the control thread sets all fields before it posts `open`, and no thread changes
 * them afterwards. */
#pragma once
#include "mailbox.h"

#define LOCAL_NAME_SIZE 108 /* sun_path */

/* What a listener's connections speak. */
enum local_service { LOCAL_CLIENTS, LOCAL_TLS_CLIENTS, LOCAL_BUS, LOCAL_SERVICES };

struct local_socket {
    struct mail open;     /* control thread -> lcore */
    struct mail released; /* lcore -> control thread */
    struct mailbox *control;
    int fd; /* non-blocking */
    enum local_service service;
    bool loopback;              /* the peer's address is a loopback address */
    uint64_t accepted_us;       /* monotonic */
    char name[LOCAL_NAME_SIZE]; /* the Unix socket's path, or the local address and port */
    char peer[LOCAL_NAME_SIZE]; /* the peer's address and port; empty on the Unix socket */
};
