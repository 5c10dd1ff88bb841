/* Notifies clients when slots have moved to other nodes. Each lcore calls these functions several
 * times per second. Owner: the lcore. */
#pragma once
#include "worker.h"

/* Sends sunsubscribe to the subscribers of shard channels whose slot this shard no longer serves.
 * Scans all shard channels of the lcore, once per new cluster view. */
void pubsub_follow_view(struct worker *w);
/* Invalidates the tracked keys of those slots, because this node will not see their future changes.
 * The first lcore does this for all lcores, incrementally. */
void tracking_follow_view(struct worker *w);
/* Sends SMIGRATED to clients with CLIENT MAINT_NOTIFICATIONS ON, for each failed primary whose
 * slots another node has taken over. The first lcore does this for all lcores, incrementally. */
void maint_notifications_follow_view(struct worker *w);
