/* The socket of a port that goes over one (vhost, virtio-user, memif): what keeps a node from
 * making it, or from reaching who has made it. Any thread. */
#pragma once
#include <stdbool.h>
#include "doctor_files.h"

struct doctor_findings;

enum doctor_socket_state {
    DOCTOR_SOCKET_OK,
    DOCTOR_SOCKET_NO_DIR,
    DOCTOR_SOCKET_DIR_DENIED,   /* this user can make nothing in it */
    DOCTOR_SOCKET_NOT_A_SOCKET, /* but another kind of file */
    DOCTOR_SOCKET_USED,         /* by a process */
    DOCTOR_SOCKET_FOREIGN,      /* another user's: whether it is used, this one cannot see */
    DOCTOR_SOCKET_STUCK,        /* left by a dead one, and not this user's to remove */
    DOCTOR_SOCKET_MISSING,
    DOCTOR_SOCKET_DENIED, /* to this user */
    DOCTOR_SOCKET_DEAD,   /* nobody listens there */
};

struct doctor_socket {
    char path[DOCTOR_PATH_SIZE]; /* "": the port has none, or waits for it */
    bool makes;                  /* the node does; else it connects */
    const char *peer;            /* who makes it then: "vhost", "server" */
    enum doctor_socket_state state;
};

/* Sets its state, for the user that looks. Changes nothing, and does not connect: who listens there
 * may serve one only. */
void doctor_socket_probe(const struct doctor_files *files, struct doctor_socket *socket);
/* Whether a process has the socket of that path. False also where this user may not ask. */
bool doctor_socket_used(const char *path);
/* Pure. */
void doctor_check_socket(const struct doctor_socket *socket, struct doctor_findings *findings);
