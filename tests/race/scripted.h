/* Runs an operation's commands in a script instead of MULTI and EXEC. All scripts behave alike, but
 * each number gives a distinct one whose key usage the node has yet to learn. It first runs with
 * the whole keyspace, then with its declared keys, and restarts if it uses another key. */
#pragma once
#include "lane.h"

/* Queues the request for o, which must be a scripted operation. */
void scripted_send(struct lane *l, const struct operation *o);
/* Consumes the replies that precede o's own reply. */
void scripted_take(struct lane *l, const struct operation *o);
/* Loads the function library. Call it before any operation that uses FCALL. */
void scripted_load(struct lane *l);
