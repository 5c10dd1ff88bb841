/* A hash of everything that a reply about the topology shows, for the cache of those replies
 * (shell/reply_cache.h). It is computed from the state, so the code that changes the state need not
 * invalidate anything. A field that is added to one of the replies must be added here.
 *
 * Thread: that of cluster_step(), between steps. */
#pragma once
#include <stdint.h>

struct cluster;

enum cluster_listing { CLUSTER_LISTING_SLOTS, CLUSTER_LISTING_SHARDS, CLUSTER_LISTING_NODES };

struct cluster_fingerprint {
    uint64_t low, high;
};

/* While the result stays the same, so does the reply for each protocol and kind of client. The
 * exception is the rounding of the times in CLUSTER NODES. Takes time linear in the nodes. */
struct cluster_fingerprint cluster_fingerprint(const struct cluster *c,
                                               enum cluster_listing listing);

static inline bool cluster_fingerprint_equal(struct cluster_fingerprint one,
                                             struct cluster_fingerprint other)
{
    return one.low == other.low && one.high == other.high;
}
