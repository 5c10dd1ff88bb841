/* What a script says to others (keyspace events, PUBLISH) while it may still be undone: withheld
 * until its end, or for ever. A key that it has found expired is gone whatever becomes of it, so
 * that is told at once.
 *
 * Owner: the lcore of the script; it says so by withhold() while the script runs. */
#pragma once
#include <stdbool.h>
#include "command.h"
#include "exec_worker.h"
#include "keyspace.h"
#include "subscribe.h"

struct withheld {
    struct withheld_message *first, *last;
    /* It has changed the key, so whatever happens to that is undone with it. */
    bool (*has_changed)(void *arg, const struct key *key);
    void *arg;
};

void withheld_add(struct withheld *h, const struct publication *pub, bool own);
/* In their order; those that are not the node's own go to the cluster, too. */
void withheld_tell(struct worker *w, struct withheld *h);
void withheld_drop(struct withheld *h);

/* From here on, or (NULL) no longer. What WATCH hears waits, too: ks_watch_settle(). */
static inline void withhold(struct worker *w, struct withheld *h)
{
    w->exec->withheld = h;
    w->ks->withholds = h;
}

/* For PUBLISH: true: pub goes out when the script has ended. */
static inline bool call_withholds(const struct call *c, const struct publication *pub)
{
    struct withheld *h = c->worker->exec->withheld;
    if (h)
        withheld_add(h, pub, false);
    return h;
}
