/* The way into a port for another process, which speaks there when this one has died: on TAP a
 * queue of its own, which also keeps the interface; on a kernel interface a packet socket. Until it
 * is taken the way gets no frames and costs the node nothing.
 *
 * The node opens it and hands the descriptor over; whoever has died leaves no other trace. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "port_spec.h"

/* After the port is open; -1: ports of this kind let nobody else in, or the kernel refuses. */
int port_standby_open(const struct port_spec *spec);
/* Before that: the queues of a TAP that this process has. When it dies the kernel closes them only
 * after it has taken its memory apart, and until then they get a share of the frames. How many. */
int port_standby_node_queues(const struct port_spec *spec, int fds[PORT_TAP_QUEUES_MAX]);

/* ---- the other process ---- */

struct port_standby {
    int fd;
    bool is_tap;
    uint16_t vlan; /* the node's, set by the caller; 0: none. Frames have no tag here. */
};

/* The dead node's queues get no frames any more. */
void port_standby_silence(const int *fds, int count);
/* Frames come from now on. False: the port is gone. */
bool port_standby_take(struct port_standby *heir, int fd);
void port_standby_send(const struct port_standby *heir, const uint8_t *frame, size_t len);
/* The length of the next frame of that VLAN, which is cut to size; 0: none waits. */
size_t port_standby_receive(const struct port_standby *heir, uint8_t *frame, size_t size);
/* False: the interface has been taken away. */
bool port_standby_exists(const struct port_standby *heir);

/* Where the next node asks for the port: readable when it does; -1: it cannot. */
int port_standby_listen(const struct port_spec *spec);
/* Whether the one who asks may: the same user, or root. */
bool port_standby_accept(int listener);

/* ---- the next node ---- */

/* Has the port let go by the process that speaks there for a dead node, if there is one. */
void port_standby_dismiss(const struct port_spec *spec);
