#include "persistence_worker.h"
#include <stdlib.h>
#include "aof_commit.h"
#include "rdb_save.h"

bool persistence_node_new(struct node *node)
{
    node->persistence = calloc(1, sizeof(*node->persistence));
    if (!node->persistence)
        return false;
    pthread_mutex_init(&node->persistence->functions_lock, NULL);
    site_slots_init(&node->persistence->site);
    slot_moves_init(&node->persistence->moves);
    node->persistence->rdb_saves = rdb_saves_new();
    node->persistence->aof = aof_new();
    return node->persistence->rdb_saves && node->persistence->aof;
}

void persistence_node_free(struct node *node)
{
    if (!node->persistence)
        return;
    aof_free(node->persistence->aof);
    function_set_clear(&node->persistence->functions);
    rdb_saves_free(node->persistence->rdb_saves);
    pthread_mutex_destroy(&node->persistence->functions_lock);
    site_slots_fini(&node->persistence->site);
    free(atomic_load_explicit(&node->persistence->feed_watch, memory_order_relaxed));
    slot_moves_fini(&node->persistence->moves);
    free(node->persistence);
}

bool persistence_worker_new(struct worker *w)
{
    w->persistence = worker_part_new(sizeof(*w->persistence));
    return w->persistence != NULL;
}

void persistence_worker_free(struct worker *w)
{
    if (w->persistence)
        aof_listener_remove(w);
    free(w->persistence);
}
