/* Proves the cluster secret to another node that connects to a client port, such as a replica. That
 * node starts with the handshake of cluster_secret.h, whose first byte starts no command. Its
 * session then continues on the encrypted stream, and still needs AUTH.
 *
 * Owner: the lcore. */
#pragma once
#include "session.h"

/* Call it for a new session. If a secret is configured, it inspects the session's first byte. */
void member_client_watch(struct session *s);
