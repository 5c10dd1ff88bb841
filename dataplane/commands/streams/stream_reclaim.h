/* XREADGROUP ... CLAIM: pending entries that have been idle long enough are delivered before new
 * entries, in ID order. */
#pragma once
#include "stream_args.h"

/* Returns true if an entry has been pending for idle_ms and is still in the stream, and stores the
 * lowest such ID in *first. Scans the pending entries only if one may have become idle enough since
 * the last scan. */
bool stream_reclaim_find(struct call *c, const struct xstream *s, struct xstream_group *g,
                         int64_t idle_ms, struct xstream_id *first);
/* Returns the cost of finding and claiming up to max entries (0: no limit), for call_is_long(). */
uint64_t stream_reclaim_cost(struct call *c, const struct xstream *s, const struct xstream_group *g,
                             int64_t idle_ms, uint64_t max);
/* stream_reclaim() claims up to max entries (0: no limit) for consumer, starting at first. It
 * replies with each entry, its idle time and its previous delivery count, and returns the number of
 * entries claimed. */
struct stream_reclaim {
    struct xstream_id first;
    int64_t idle_ms;
    uint64_t max;
};
uint64_t stream_reclaim(struct call *c, const struct aggregate *a, struct xstream_group *g,
                        struct xstream_consumer *consumer, const struct stream_reclaim *what);
