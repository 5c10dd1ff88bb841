/* The directives priority-subnets and maxclients-reserved, and metrics-allow, which is a list of
 * the same kind. Pure; any thread. */
#pragma once
#include "config.h"

#define PRIORITY_SUBNETS_MAX 64 /* the list is parsed for each new connection */

/* Returns false, with the reason in err, unless list is a valid value of priority-subnets. */
bool priority_subnets_validate(const char *list, char err[CONFIG_ERROR_SIZE]);
/* The same for metrics-allow, which cannot name the Unix socket. */
bool metrics_allow_validate(const char *list, char err[CONFIG_ERROR_SIZE]);
/* Returns true if the list includes the peer: "10.0.0.1:4711", "[::1]:80", or NULL for a client on
 * the Unix socket. An IPv6 subnet includes no IPv4 address. */
bool priority_subnets_include(const char *list, const char *peer);

/* Returns the number of connections that ordinary clients must leave, at most maxclients. */
static inline int64_t priority_reserved(const struct config *config)
{
    if (config->priority_subnets[0] == '\0')
        return 0;
    return config->maxclients_reserved < config->maxclients ? config->maxclients_reserved
                                                            : config->maxclients;
}
