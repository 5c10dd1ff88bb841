/* Builds and frees the state of all layers of exec/ (exec_worker.h). */
#pragma once
#include "worker.h"

/* The constructors return false when out of memory; the destructors also free a partly built state.
 * Create the node's state first. */
bool exec_node_new(struct node *node);
void exec_node_free(struct node *node);
bool exec_worker_new(struct worker *w);
void exec_worker_free(struct worker *w);
