/* Handles an lcore whose arena cannot grow (common/memory/reserve.h). The lcore sets
 * WRITES_NO_MEMORY, so that commands that add data get -OOM as they do at maxmemory, and serves all
 * other commands from the reserve arena. It returns to its own arena once that has free memory
 * again or keys were deleted. Both transitions are logged.
 *
 * Owner: the lcore. A zeroed struct means that memory is not low. */
#pragma once
#include "ks_memory.h"
#include "worker.h"

struct low_memory {
    uint32_t refusals;   /* ks_mem_refusals() as last seen */
    uint64_t used_bytes; /* of the keyspace, when memory became low */
    uint64_t due_us;     /* of the next attempt to return */
    uint64_t log_due_us; /* changes are not logged before this time */
    bool logged;         /* the low-memory state was logged, and the recovery not yet */
};

void low_memory_check(struct low_memory *m, struct worker *w);

/* Once per loop iteration, before commands run. */
static inline void low_memory_poll(struct low_memory *m, struct worker *w)
{
    if (likely_false(m->refusals != ks_mem_refusals() || w->write_limits & WRITES_NO_MEMORY))
        low_memory_check(m, w);
}
