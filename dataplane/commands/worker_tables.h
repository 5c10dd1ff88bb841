/* Creates and frees the per-module parts of a worker (session/worker.h) in dependency order. */
#pragma once
#include "worker.h"

/* The worker's other fields must be set and commands_init() must have been called. Returns false
 * when out of memory. Not thread-safe. */
bool worker_tables_new(struct worker *w);
void worker_tables_free(struct worker *w);
