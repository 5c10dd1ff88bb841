/* An lcore's client listeners, which follow the port and tls-port directives. Established
 * connections survive a change of port. Owner: the lcore. */
#pragma once
#include "config.h"
#include "lcore.h"

/* Opens the listeners. Returns false if a port is already in use or the listener table is full. */
bool listeners_begin(struct lcore *l);
/* Stops accepting clients permanently, regardless of the configuration. */
void listeners_end(struct lcore *l);
void listeners_change(struct lcore *l);
/* Runs the `open` mail of a struct local_socket, which the control thread has accepted. worker is
 * the one in a struct lcore. */
void listeners_accept_socket(struct mail *open, void *worker);

/* Call this after each config_get() and before receiving packets, so that a client that has learned
 * the new port can connect to it. */
static inline void listeners_follow(struct lcore *l)
{
    const struct config *config = l->worker.config;
    if (likely_false(config->port != l->port || config->tls_port != l->tls_port))
        listeners_change(l);
}
