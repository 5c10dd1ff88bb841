#include "replicas_worker.h"
#include <stdlib.h>
#include "replica_link.h"
#include "replica_spool.h"
#include "spill.h"

bool replicas_node_new(struct node *node)
{
    node->replicas = worker_part_new(sizeof(*node->replicas));
    if (node->replicas)
        replica_links_init(node);
    return node->replicas != NULL;
}

void replicas_node_free(struct node *node)
{
    if (!node->replicas)
        return;
    replica_spools_stop(node);
    free(node->replicas);
}

bool replicas_worker_new(struct worker *w)
{
    w->replicas = worker_part_new(sizeof(*w->replicas));
    return w->replicas != NULL;
}

void replicas_worker_free(struct worker *w)
{
    if (w->replicas)
        spills_stop(w);
    free(w->replicas);
}
