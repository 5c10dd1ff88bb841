/* Gives new subscriptions the messages that were published while their SUBSCRIBE waited in a queue
 * (ADR 35).
 *
 * Many client libraries do not wait for the reply to SUBSCRIBE. Their next request, on another
 * connection and possibly another lcore, may trigger the message that they expect, or report that
 * it is still to come (as with Celery's results). The publisher cannot see that subscription and
 * does not wait for it. Instead it keeps its recent messages (recent.h), and the subscriber's lcore
 * fetches those that are newer than its horizon (lag.h).
 *
 * The new subscriptions of a loop iteration catch up together, before any other message is
 * delivered on their lcore. A message may both be fetched and arrive by mail, so they remember the
 * last message that was fetched from each lcore. A client that subscribes again does not get what
 * its ended subscription has received (ended.h).
 *
 * Private to session/. Owner: the subscribers' lcore. */
#pragma once
#include <stdint.h>

struct publication;
struct worker;

/* Shared by the subscriptions that caught up together, and by the deliveries for them. */
struct catch_up {
    uint64_t references;
    uint64_t fetched[]; /* by lcore: the sequence number of the last message; 0: none */
};

/* Queues a delivery for each recent message that wants() accepts. Returns the record for the new
 * subscriptions, with one reference, or NULL if there was no such message. If a SUBSCRIBE was
 * postponed, postponed_us is the horizon from before that; otherwise it is UINT64_MAX. */
struct catch_up *catch_up_run(struct worker *w, uint64_t postponed_us,
                              bool (*wants)(const struct worker *w, const struct publication *pub));
/* Drops a reference. Accepts NULL. */
void catch_up_release(struct catch_up *c);
