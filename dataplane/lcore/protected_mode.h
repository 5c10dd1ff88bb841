/* With protected-mode yes, a node without a password accepts only clients on this machine: on the
 * Unix socket, with a loopback address, or through a TAP port from one of the host's own addresses.
 * Any lcore. */
#pragma once
#include "config.h"
#include "stream.h"

/* Returns true if protected mode rejects the newly accepted stream. */
bool protected_mode_denies(const struct config *config, const struct stream *stream);
/* Returns true if a stream of the node's port comes from the host, through TAP. Also on the control
 * thread. */
bool protected_mode_trusts(const struct config *config, const struct stream *stream);
/* Sends the -DENIED error, as Redis does, and closes the stream. */
void protected_mode_refuse(struct stream *stream);
