/* A Redis or Valkey node as the source of a feed: a stream layer that speaks PSYNC below and
 * feed_wire.h above.
 *
 * Each slot mirrors the keys that the source *node* has in it, even while the slot migrates. A
 * position from another shard is in another replication history, so a slot that has moved is copied
 * again. The layer acknowledges only offset 0, so that WAIT on the source never counts it.
 *
 * Owner: the feed's lcore. All work is done in peek(), one time slice per call, so the user must
 * poll. Bounds: one command of the source, or one decoded value. */
#pragma once
#include "feed_mail.h"

/* For feed_job.open. */
struct stream *psync_open(struct feed_job *job, struct worker *w,
                          const struct stream_user_ops *user_ops, void *user);
