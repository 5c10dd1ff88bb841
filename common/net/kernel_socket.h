/* TCP sockets of the kernel: creating them, naming their ends and setting their options. All are
 * non-blocking, close on exec, and have TCP_NODELAY. Any thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "ip_addr.h"

/* Descriptors that no connection may take: they are for the AOF, RDB files, nodes.conf and name
 * lookups. */
#define KERNEL_SOCKET_FILES_RESERVED 32

/* Publishes how many descriptors clients cannot have, because they are reserved or in other use. */
void kernel_socket_unavailable_set(uint64_t files);
/* Returns maxclients, or the lower number of clients that the open file limit allows. */
int64_t kernel_socket_clients_max(int64_t maxclients);

/* A link-local IPv6 address travels to kernel_socket_connect() with its interface index in bytes 4
 * to 7, which are otherwise zero (RFC 4291, 2.5.6). The first function stores the index, and the
 * second removes and returns it. Both leave other addresses unchanged. */
void kernel_socket_scope_put(uint8_t address[16], uint32_t scope);
uint32_t kernel_socket_scope_take(uint8_t address[16]);

/* Listens on a numeric address. An IPv6 socket does not accept IPv4. Returns -1 with errno set on
 * failure. */
int kernel_socket_listen(const char *address, uint16_t port);
/* Starts to connect; the socket becomes writable when that has ended. A source address of the other
 * family, or NULL, lets the kernel choose. Returns -1 with errno set on failure, which is EMFILE if
 * only the reserved descriptors are left. */
int kernel_socket_connect(const struct ip_addr *address, uint16_t port,
                          const struct ip_addr *source);

/* Format an end as "10.0.0.1:4711" or "[::1]:80". Both return false, and write "?:0", if the socket
 * has none. */
bool kernel_socket_name_local(int fd, char *text, size_t size);
bool kernel_socket_name_peer(int fd, char *text, size_t size);
/* Returns true if the peer's address is in 127.0.0.0/8 or is ::1. The kernel drops packets from the
 * network that have such a source. */
bool kernel_socket_peer_is_loopback(int fd);
/* Returns true if the kernel has this address, and uses it as a source. Sends nothing and does not
 * block. Returns false if it cannot find out, as for a link-local address. */
bool kernel_socket_is_own_address(const struct ip_addr *address);

/* For a connection that has sent no data: returns the time since its handshake, to a tick of the
 * kernel's timer, or 0 if it is unknown. */
uint32_t kernel_socket_age_ms(int fd);

/* Probes an idle connection after idle_s seconds, and ends it after as many more. 0 does nothing.
 */
void kernel_socket_keepalive(int fd, unsigned idle_s);
void kernel_socket_dscp(int fd, unsigned dscp);
/* Selects the congestion control. Returns false with errno set if the kernel refuses it. */
bool kernel_socket_congestion(int fd, const char *name);
/* The kernel stops taking bytes while it holds this many that it has not sent yet. */
void kernel_socket_limit_unsent(int fd, int bytes);
/* While this is on, closing the socket sends an RST instead of a FIN, also if the process dies. */
void kernel_socket_reset_on_close(int fd, bool on);
