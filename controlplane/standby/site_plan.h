/* Which feeds a standby primary needs. Pure. */
#pragma once
#include "site_remote.h"

/* Returns the index in source->list of the primary of a slot, or NODE_NONE. A standalone source has
 * the index 0. */
unsigned site_plan_owner(const struct site_remote *source, unsigned slot);
/* Stores those of the own slots that this primary has. Returns false if there are none. */
bool site_plan_slots(const struct site_remote *source, unsigned primary,
                     const uint64_t own[SLOTS / 64], uint64_t slots[SLOTS / 64]);
/* Returns the primary whose slots the node at this address can supply, or NODE_NONE. */
unsigned site_plan_shard_at(const struct site_remote *source, const struct site_address *address);
/* Selects the node that supplies a primary's slots. Redis forks for a feed and counts it as a
 * replica, so its working replicas come first; `attempt` counts the failures so far. */
struct site_address site_plan_supplier(const struct site_remote *source, unsigned primary,
                                       unsigned attempt);
