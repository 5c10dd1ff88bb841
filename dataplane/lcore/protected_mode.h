/* With protected-mode yes, a node without a password accepts only clients on the Unix socket or
 * with a loopback address. A node with a DPDK port also accepts its own subnets, the nodes of its
 * cluster, its primary and its replicas. Any lcore. */
#pragma once
#include "netif.h"
#include "stream.h"
#include "worker.h"

/* Returns true if protected mode rejects the newly accepted stream. */
bool protected_mode_denies(const struct worker *w, const struct netif_config *net,
                           const struct stream *stream);
/* Returns true if the stream's peer is in one of the further groups. Also on the control thread. */
bool protected_mode_trusts(struct node *node, const struct netif_config *net,
                           const struct stream *stream);
/* Sends the -DENIED error, as Redis does, and closes the stream. */
void protected_mode_refuse(const struct worker *w, struct stream *stream);
