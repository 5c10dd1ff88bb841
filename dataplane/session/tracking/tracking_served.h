/* Client-side caching (tracking.h) for a blocked client, whose command runs on the lcore that has
 * made its key ready. Its reply reaches its own lcore by mail, and the invalidations that the
 * command causes must not arrive there before it.
 *
 * Owner: the lcore that runs the command. */
#pragma once
#include <stdint.h>
#include "worker.h"

struct invalidation;

struct served_changes {
    struct worker *owner;              /* the client's lcore; NULL: the client does not track */
    uint64_t spared;                   /* the client's id if it has NOLOOP, else 0 */
    struct invalidation *first, *last; /* held invalidations */
};

/* Until tracking_served_end(), changes by w are attributed to that client, and invalidations for
 * its lcore are held in changes. tracking_served_begin() returns the state that
 * tracking_served_end() restores. */
struct changer {
    uint64_t spared, keeps_tracked;
};
struct changer tracking_served_begin(struct worker *w, struct served_changes *changes);
void tracking_served_end(struct worker *w, struct changer before);
/* Posts the held invalidations. */
void tracking_served_post(struct served_changes *changes);
