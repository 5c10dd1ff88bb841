/* Listening on the kernel's loopback addresses that bind lists. Health checks and local programs
 * reach the node there, whatever kind of NIC it uses. Control thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define LOOPBACK_ADDRESSES_MAX 2 /* one IPv4, one IPv6 */
#define LOOPBACK_TEXT_SIZE 46

/* Extracts the loopback addresses from a bind value such as "127.0.0.1 -::1" and returns their
 * count. The wildcards "*", "0.0.0.0" and "::" include loopback; other addresses are ignored. */
unsigned loopback_addresses(const char *bind, char addresses[][LOOPBACK_TEXT_SIZE]);

/* Returns a non-blocking listening socket, or -1 with errno set. */
int loopback_listen(const char *address, uint16_t port);
/* Formats the peer address of fd, e.g. "127.0.0.1:4711" or "[::1]:80". */
void loopback_name_peer(int fd, char *text, size_t size);
