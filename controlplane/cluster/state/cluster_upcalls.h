/* The only calls from a lower layer of the cluster state machine to a higher one; cluster.c fills
 * in the table. Each runs synchronously, in the middle of its caller. Before adding one, consider
 * whether the higher layer can notice the change when cluster_step() advances it. */
#pragma once
#include <stdint.h>

struct cluster;
struct cluster_node;

struct cluster_upcalls {
    /* From core/. */
    void (*node_linked)(struct cluster *c, struct cluster_node *n); /* our link to it is up */
    void (*node_gone)(struct cluster *c, struct cluster_node *n);   /* it is about to be freed */
    void (*shard_changed)(struct cluster *c);                       /* this node's shard ID */
    void (*role_changed)(struct cluster *c);                        /* its role or its primary */
    void (*promoted)(struct cluster *c); /* it has its primary's slots; role_changed follows */
    void (*open_slot_changed)(struct cluster *c, bool opened);

    /* From sync/ to election/. */
    void (*term_won)(struct cluster *c);
    void (*failover_force)(struct cluster *c);   /* the primary is not in the in-sync set */
    void (*failover_abandon)(struct cluster *c); /* this replica is not in it */

    /* From migration/ to gossip/: a handover message has the header of a primary. */
    void (*claim)(struct cluster *c, struct cluster_node *claimant, uint64_t epoch,
                  const uint8_t *slots);
};
