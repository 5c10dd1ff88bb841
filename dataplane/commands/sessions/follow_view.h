/* What an lcore's clients are told when slots have gone to other nodes. Owner: the lcore. */
#pragma once
#include "worker.h"

/* Some times a second: subscribers of sharded channels whose slot this node's shard does not serve
 * any more get sunsubscribe. Walks all of the lcore's sharded channels, once per new view. */
void pubsub_follow_view(struct worker *w);
/* As often: clients that track keys of such a slot hear no more of them from here, so they are told
 * once that those are old. The first lcore does it for all, in bounded pieces. */
void tracking_follow_view(struct worker *w);
/* As often: clients that said CLIENT MAINT_NOTIFICATIONS ON get SMIGRATED for each failed primary
 * whose slots another node has now. Only the first lcore does something, for all of them, in
 * bounded pieces. */
void maint_notifications_follow_view(struct worker *w);
