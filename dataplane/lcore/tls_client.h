/* Accepts a client on tls-port, and authenticates it by its certificate if tls-auth-clients-user is
 * set. Cluster bus links and outgoing connections do not pass through here.
 *
 * Owner: the lcore. */
#pragma once
#include "stream.h"
#include "worker.h"

/* Returns the stream for session_new(), or NULL if TLS cannot be set up; below is then still the
 * caller's. */
struct stream *tls_client_accept(struct worker *w, struct stream *below);
