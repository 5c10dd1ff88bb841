/* Per-lcore state of this module (worker->keys).
 *
 * Owner: the lcore, unless a field's comment states otherwise. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "worker.h"

struct migrate_link;
struct migrate_names;
struct migrate_target;

struct keys_worker {
    struct migrate_link *migrate_links;   /* idle links, newest first (migrate_link.h) */
    _Atomic(uint32_t) migrate_links_idle; /* their count; w: the lcore, r: any thread */
    struct migrate_names *migrate_names;  /* DNS cache (migrate_names.h); NULL until first use */
    /* migrate_budget.h: the targets of running commands, and the bytes queued for all of them. */
    struct migrate_target *migrate_targets;
    size_t migrate_queued_bytes;
};

/* Returns false when out of memory. */
bool keys_worker_new(struct worker *w);
void keys_worker_free(struct worker *w);
