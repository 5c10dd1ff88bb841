/* A client that grows and shrinks a sorted set, a hash and a set for each tag, so that their nodes
 * split and merge during snapshots, migrations and rollbacks. One script changes all three alike,
 * so they have the same members whatever writes a fault loses. */
#pragma once
#include "world.h"

/* Starts the client. It runs while *active is true, and counts itself in *running. */
void churn_start(const bool *active, unsigned *running);
/* Any thread may call these. The first cancels the pauses for a moment. The second directs the
 * next requests to the tag in that slot, which is about to migrate. */
void churn_rush(void);
void churn_follow(unsigned slot);
