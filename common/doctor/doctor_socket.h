/* Checks whether the node can create, or connect to, the Unix socket of a vhost, virtio-user or
 * memif port. Any thread. */
#pragma once
#include "doctor_files.h"

struct doctor_findings;

enum doctor_socket_state {
    DOCTOR_SOCKET_OK,
    DOCTOR_SOCKET_NO_DIR,
    DOCTOR_SOCKET_DIR_DENIED,   /* this user cannot create files in the directory */
    DOCTOR_SOCKET_NOT_A_SOCKET, /* the path is another kind of file */
    DOCTOR_SOCKET_USED,         /* another process has bound it */
    /* owned by another user, so this user cannot check whether it is in use */
    DOCTOR_SOCKET_FOREIGN,
    DOCTOR_SOCKET_STUCK, /* stale, and this user cannot remove it */
    DOCTOR_SOCKET_MISSING,
    DOCTOR_SOCKET_DENIED, /* this user may not connect */
    DOCTOR_SOCKET_DEAD,   /* no process listens on it */
};

struct doctor_socket {
    char path[DOCTOR_PATH_SIZE]; /* "" if the port has no socket, or waits for it to appear */
    bool makes;                  /* the node creates the socket; otherwise it connects */
    const char *peer; /* the side that creates it if the node connects: "vhost", "server" */
    enum doctor_socket_state state;
};

/* Sets socket->state for the current user. Changes nothing and establishes no connection, because
 * the listener may accept only one peer. */
void doctor_socket_probe(const struct doctor_files *files, struct doctor_socket *socket);
/* Returns true if a process has bound the socket at path. Returns false if none has, or if this
 * user has no permission to check. */
bool doctor_socket_used(const char *path);
/* Adds a finding for socket->state, unless it is OK. Pure. */
void doctor_check_socket(const struct doctor_socket *socket, struct doctor_findings *findings);
