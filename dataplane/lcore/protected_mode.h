/* protected-mode yes: a node without a password serves only who is near. That is its own networks,
 * the nodes of its cluster, its primary and replicas; and this machine, which comes through the
 * kernel and is never asked here. Any lcore. */
#pragma once
#include <stdbool.h>
#include "netif.h"
#include "stream.h"
#include "worker.h"

/* Of an accepted stream. */
bool protected_mode_denies(const struct worker *w, const struct netif_config *net,
                           const struct stream *stream);
/* Says why and what to do, as Redis does, and closes. */
void protected_mode_refuse(struct stream *stream);
