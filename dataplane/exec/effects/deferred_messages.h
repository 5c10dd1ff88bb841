/* What a script says to others (keyspace events, PUBLISH) while it may still be undone: withheld
 * until its end, or for ever. A key that it has found expired is gone whatever becomes of it, so
 * that is told at once.
 *
 * Owner: the lcore of the script; it says so by defer_messages() while the script runs. */
#pragma once
#include <stdbool.h>
#include "command.h"
#include "exec_worker.h"
#include "keyspace.h"
#include "subscribe.h"

struct deferred_messages {
    struct deferred_message *first, *last;
    /* It has changed the key, so whatever happens to that is undone with it. */
    bool (*has_changed)(void *arg, const struct key *key);
    void *arg;
};

void deferred_messages_add(struct deferred_messages *h, const struct publication *pub, bool own);
/* In their order; those that are not the node's own go to the cluster, too. */
void deferred_messages_publish(struct worker *w, struct deferred_messages *h);
void deferred_messages_drop(struct deferred_messages *h);

/* From here on, or (NULL) no longer. What WATCH hears waits, too: ks_watch_settle(). */
static inline void defer_messages(struct worker *w, struct deferred_messages *h)
{
    w->exec->deferred = h;
    w->ks->withholds = h;
}

/* For PUBLISH: true: pub goes out when the script has ended. */
static inline bool call_defers_publish(const struct call *c, const struct publication *pub)
{
    struct deferred_messages *h = c->worker->exec->deferred;
    if (h)
        deferred_messages_add(h, pub, false);
    return h;
}
