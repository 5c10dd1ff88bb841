/* The condition of min-replicas-to-write for one link. Any thread. */
#pragma once
#include "replication_shared.h"

/* Returns true if the replica has loaded its data and has responded within max_lag_s, even if its
 * link is doubted. */
static inline bool repl_replica_is_good(struct repl_replica *r, uint64_t now_us, uint64_t max_lag_s)
{
    uint64_t ack_us = atomic_load_explicit(&r->ack_us, memory_order_relaxed);
    return repl_replica_has(r, 0) && (now_us <= ack_us || (now_us - ack_us) / 1000000 <= max_lag_s);
}
