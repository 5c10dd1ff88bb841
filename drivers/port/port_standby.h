/* Standby access to a port for the guard process, which sends and receives there after the node has
 * died. On TAP this is an extra queue, which also keeps the interface alive; on a kernel interface
 * it is a packet socket. Until the guard activates it, it receives no frames and costs the node
 * nothing.
 *
 * The node opens the descriptor and passes it to the guard; a dead node leaves nothing else on the
 * port. Other ports cannot be shared, so the guard reopens them through a relay (port_relay.h). */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "port_spec.h"

/* Call after the port is open. Returns the descriptor, or -1 if the port type cannot be shared or a
 * system call fails. */
int port_standby_open(const struct port_spec *spec);
/* Stores the descriptors of this process's TAP queues and returns their number. Call before
 * port_standby_open(). When a process dies, the kernel closes its descriptors only after tearing
 * down its memory; until then these queues still receive a share of the frames. */
int port_standby_node_queues(const struct port_spec *spec, int fds[PORT_TAP_QUEUES_MAX]);

/* ---- the guard process ---- */

struct port_relay;

struct port_standby {
    int fd;
    struct port_relay *relay; /* set by the caller, with fd, instead of port_standby_take() */
    bool is_tap;
    size_t prefix_bytes; /* before each frame */
    uint16_t vlan;       /* the node's VLAN or 0; set by the caller, whose frames are untagged */
};

/* Detaches the dead node's queues, so that they receive no more frames. */
void port_standby_silence(const int *fds, int count);
/* Starts receiving on fd. Returns false if the port no longer exists. */
bool port_standby_take(struct port_standby *standby, int fd);
void port_standby_send(const struct port_standby *standby, const uint8_t *frame, size_t len);
/* Reads the next frame of the VLAN, truncated to size. Returns its length, or 0 if none is
 * pending. */
size_t port_standby_receive(const struct port_standby *standby, uint8_t *frame, size_t size);
/* The same for a node with several VLANs: the caller chooses each frame's tag, where VLAN 0 means
 * untagged, and receives the frames of all VLANs. */
void port_standby_send_tagged(const struct port_standby *standby, const uint8_t *frame, size_t len,
                              uint16_t control);
size_t port_standby_receive_any(const struct port_standby *standby, uint8_t *frame, size_t size,
                                uint16_t *vlan);
/* Returns false if the interface has been deleted, or the relay no longer works. */
bool port_standby_exists(const struct port_standby *standby);

/* Returns a listening socket that becomes readable when a new node requests the port, or -1 on
 * failure. */
int port_standby_listen(const struct port_spec *spec);
/* Accepts such a request. Returns true if it comes from the same user or from root. */
bool port_standby_accept(int listener);

/* ---- the next node ---- */

/* Requests the port from a dead node's guard, if there is one, and waits up to a second for it to
 * exit. */
void port_standby_dismiss(const struct port_spec *spec);
