/* What this room keeps of an lcore (worker->keys).
 *
 * Owner: the lcore, but where a field says otherwise. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "worker.h"

struct migrate_link;
struct migrate_names;
struct migrate_target;

struct keys_worker {
    struct migrate_link *migrate_links;   /* migrate_link.h: the idle ones, the newest first */
    _Atomic(uint32_t) migrate_links_idle; /* how many; w: the lcore, r: any */
    struct migrate_names *migrate_names;  /* migrate_names.h; NULL: none was named yet */
    /* migrate_budget.h: the targets of running commands, and the bytes queued for all of them. */
    struct migrate_target *migrate_targets;
    size_t migrate_queued_bytes;
};

/* False: out of memory. */
bool keys_worker_new(struct worker *w);
void keys_worker_free(struct worker *w);
