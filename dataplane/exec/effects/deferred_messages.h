/* Messages (keyspace notifications, PUBLISH) from a script that may still be rolled back. They are
 * published when the script ends, or dropped on rollback. The expiry of a key that the script has
 * not modified is not rolled back, so its notification is published immediately.
 *
 * Owner: the lcore of the script, which calls defer_messages() while the script runs. */
#pragma once
#include "command.h"
#include "exec_worker.h"
#include "keyspace.h"
#include "subscribe.h"

struct deferred_messages {
    struct deferred_message *first, *last;
    /* Returns true if the script has modified the key, so that a rollback also undoes its
     * expiry. */
    bool (*has_changed)(void *arg, const struct key *key);
    void *arg;
};

void deferred_messages_add(struct deferred_messages *h, const struct publication *pub, bool own);
/* Publishes the messages in order. Those added with own == false also go to the cluster. */
void deferred_messages_publish(struct worker *w, struct deferred_messages *h);
void deferred_messages_drop(struct deferred_messages *h);

/* Defers messages to h from now on; NULL ends that. WATCH notifications are deferred too, until
 * ks_watch_settle(). */
static inline void defer_messages(struct worker *w, struct deferred_messages *h)
{
    w->exec->deferred = h;
    w->ks->withholds = h;
}

/* For PUBLISH: returns true if pub was deferred until the script ends. */
static inline bool call_defers_publish(const struct call *c, const struct publication *pub)
{
    struct deferred_messages *h = c->worker->exec->deferred;
    if (h)
        deferred_messages_add(h, pub, false);
    return h;
}
