/* The addresses of cluster nodes that announce a host name. A name is resolved again, at most once
 * a second, while a bus link to it is being opened. The last addresses stay in use if that fails,
 * so an outage of the name server does not partition the cluster.
 *
 * Owner: the control thread. Bound: PEER_NAMES_MAX names; an unused one is dropped after a minute.
 */
#pragma once
#include <stdint.h>

#define PEER_NAMES_MAX 8192

struct peer_name;

/* Returns a reference to the entry, or NULL if host is not a name or no entry can be made. */
struct peer_name *peer_name_get(const char *host);
/* Releases the reference. After a failed connection, the name's next address is used. */
void peer_name_put(struct peer_name *name, bool failed);
/* Requests a new lookup. Returns false if the last answer lacks this address. */
bool peer_name_confirm(struct peer_name *name, const uint8_t address[16]);

/* Converts an IP address, or a name that has been resolved. Returns false for anything else. */
bool peer_names_address(const char *host, uint8_t address[16]);
/* Starts lookups and takes their answers. Returns false if there are no names. */
bool peer_names_tick(uint64_t now_us);
/* Frees all entries. No reference may remain. */
void peer_names_free(void);
