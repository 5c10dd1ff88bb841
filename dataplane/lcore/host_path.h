/* Chooses between the node's own stack and a kernel socket for the connections of a shared
 * interface (ADR 56). It counts and logs those that go through the interface by a kernel socket.
 *
 * The host's firewall cannot filter the connections that the stack opens, so outgoing ones use it
 * only with xdp-bypass-outgoing. Their kernel sockets are not counted otherwise.
 *
 * While the node starts, it makes and accepts no connection through the interface, because that
 * would stay on its kernel socket. The peers and the callers retry.
 *
 * Owner: the lcore, which must have a shared interface. */
#pragma once
#include "lcore.h"

/* Returns false if the caller must open a kernel socket. Otherwise *opened is the result, as of
 * tcp_connect_to(). Sets the source address in `to`. */
bool host_path_connect(struct lcore *l, struct tcp_target *to,
                       const struct stream_user_ops *user_ops, void *user, struct stream **opened);
/* Returns false if a connection that the kernel has accepted must be closed. */
bool host_path_admits(struct lcore *l, const struct local_socket *socket);
