/* XREADGROUP ... CLAIM: pending entries that have been idle long enough are delivered before new
 * entries, in ID order. */
#pragma once
#include "stream_args.h"

/* All three skip the parts of the pending list that earlier calls have found too young, and update
 * that knowledge, so they need the key's write lock. */

/* Returns true if an entry has been pending for idle_ms and is still in the stream. */
bool stream_reclaim_any(struct call *c, const struct xstream *s, struct xstream_group *g,
                        int64_t idle_ms);
/* Returns the cost of finding and claiming up to max entries (0: no limit), for call_is_long(). */
uint64_t stream_reclaim_cost(struct call *c, const struct xstream *s, struct xstream_group *g,
                             int64_t idle_ms, uint64_t max);
/* stream_reclaim() claims up to max entries (0: no limit) for consumer. It replies with each entry,
 * its idle time and its previous delivery count, and returns the number of entries claimed. */
struct stream_reclaim {
    int64_t idle_ms;
    uint64_t max;
};
uint64_t stream_reclaim(struct call *c, const struct aggregate *a, struct xstream_group *g,
                        struct xstream_consumer *consumer, const struct stream_reclaim *what);
