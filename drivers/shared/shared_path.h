/* Attaches the XDP program of a shared interface in a mode that works, and decides whether new
 * connections bypass the kernel. Otherwise the kernel's listeners serve them. It follows the
 * interface in both directions, and needs no capabilities.
 *
 * Owner: the holder of host_watch's update lock. shared_path_get() is for any thread. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "host_netlink.h"

struct shared_interface;

/* Why new connections use kernel sockets. */
enum shared_obstacle {
    SHARED_NO_OBSTACLE,
    SHARED_STARTING,
    SHARED_QUEUES,   /* some RX queues have no socket; existing connections may continue */
    SHARED_DETACHED, /* the kernel refuses the program */
    SHARED_REMOVED,  /* final: the kernel has unbound the sockets */
};

struct shared_path_state {
    uint8_t obstacle; /* enum shared_obstacle */
    bool native;      /* the program is attached in the driver */
};

struct shared_path {
    _Atomic(struct shared_path_state) state; /* relaxed */
    int link_fd;                             /* the attachment, or -1 */
    bool native;
    bool refused_native; /* at the last attachment */
    uint32_t mtu;        /* when it was last followed */
    unsigned queue_count;
};

void shared_path_init(struct shared_path *path);
/* Attaches the program again if the interface needs that. link is NULL if the interface has been
 * removed. Logs each change. Returns the new obstacle. */
enum shared_obstacle shared_path_follow(struct shared_interface *s,
                                        const struct netlink_link *link);
/* Returns true if shared_path_follow() has work that no notification of the link announces. */
bool shared_path_is_stale(const struct shared_interface *s);
struct shared_path_state shared_path_get(const struct shared_interface *s);
const char *shared_obstacle_name(enum shared_obstacle obstacle);
void shared_path_fini(struct shared_path *path);
