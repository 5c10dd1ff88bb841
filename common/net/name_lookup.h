/* Asynchronous hostname resolution with the system resolver (/etc/hosts and DNS, as configured in
 * /etc). Queries use the kernel's network stack, not the node's port.
 *
 * The resolver can block indefinitely, so each lookup has its own thread. Owner of a lookup: the
 * thread that started it, which polls for the answer and is never blocked or woken. Bound: the
 * caller's max, which counts all lookups in flight, including abandoned ones. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define HOST_NAME_MAX_LEN 255
#define NAME_ADDRESSES_MAX 8

struct name_answer {
    unsigned count;                            /* 0: resolution failed */
    uint8_t addresses[NAME_ADDRESSES_MAX][16]; /* IPv4 as ::ffff:a.b.c.d; preferred first */
    uint32_t scopes[NAME_ADDRESSES_MAX];       /* the interface of a link-local address, or 0 */
    const char *why;                           /* if count is 0: the resolver's error text */
};

struct name_lookup;

/* Returns true if name has the length and characters of a hostname or IP address. */
bool host_name_valid(struct slice name);

/* Starts a lookup. family is AF_INET, AF_INET6 or AF_UNSPEC. Returns NULL if name is invalid, max
 * lookups are in flight, or no memory or thread is available. */
struct name_lookup *name_lookup_begin(struct slice name, int family, unsigned max);
/* Returns the answer, which is valid until name_lookup_end(), or NULL if it is still pending. */
const struct name_answer *name_lookup_answer(struct name_lookup *l);
/* Releases the lookup, even if it is still running. Accepts NULL. */
void name_lookup_end(struct name_lookup *l);
