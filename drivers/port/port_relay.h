/* Gives the guard a dead node's port that two processes cannot share. A child process, the relay,
 * starts EAL, opens the port with port_open(), and copies frames between it and a socket. The guard
 * thus never runs a driver, which may hang or crash, and needs no privileges to parse frames. The
 * kernel kills the relay when the guard exits.
 *
 * For the guard process, which must have one thread and must not have started EAL. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "port_open.h"

struct port_relay_options {
    const struct config *config; /* the dead node's */
    struct port_spec spec;       /* its nic directive */
    uint8_t mac[6];
    int lcore_count; /* the dead node's */
    int cpu;         /* of its first lcore, whose NUMA node has the hugepages */
    bool hugepages;
    int node_claim; /* the dead node's claim (port_claim.h) */
};

struct port_relay {
    int fd;                      /* readable when port_relay_receive() has work */
    bool opened;                 /* the port has been opened */
    bool ended;                  /* the relay has exited */
    bool link_up;                /* for LACP: a member is aggregated */
    bool stalled;                /* the last frame was not accepted in time */
    uint64_t link_seen_us;       /* when the relay started, or last reported a link */
    char error[PORT_ERROR_SIZE]; /* why it has exited, if it has said so */
};

/* Returns true if the guard needs a relay for this port. */
bool port_relay_is_needed(const struct port_spec *spec);
/* Starts the relay, which waits until the device is free. If that fails, it counts as ended. */
void port_relay_start(struct port_relay *relay, const struct port_relay_options *options);
/* Sends an untagged frame with the VLAN tag `control`, where VLAN 0 means none. Waits briefly for
 * room, unless the relay is stalled, and otherwise drops the frame. */
void port_relay_send(struct port_relay *relay, const uint8_t *frame, size_t len, uint16_t control);
/* Updates the relay's state, and reads the next frame without its tag, truncated to size. Returns
 * its length, or 0 if none is pending. */
size_t port_relay_receive(struct port_relay *relay, uint8_t *frame, size_t size, uint16_t *vlan);
/* Returns false if the relay has exited, or has not reported a link for a minute. */
bool port_relay_works(const struct port_relay *relay);
