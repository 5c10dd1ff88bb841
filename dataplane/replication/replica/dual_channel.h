/* The two connections of a dual-channel sync on the replica, presented to the follower as one
 * stream: first the payload from the RDB channel, then the replication stream from the main
 * channel. The main channel is read all the time, into a stream_buffer.h, until the follower has
 * caught up. The follower's output goes to the main channel.
 *
 * The loss of either connection fails the resync while the payload is incomplete. After that, the
 * buffered part of the stream is still applied, so that a partial resync can follow.
 *
 * Owner: the lcore of the link. The follower frees the stream by aborting it. The stream never
 * calls ended(): dual_channel_run() reports a failure, and eof() the end of the main channel. */
#pragma once
#include "stream.h"

struct dual_channel;

/* The take functions of the two links, called in this order. The second calls follower_take().
 * link: struct primary_link; worker: struct worker. */
void dual_channel_take_rdb(void *link, void *worker, struct stream *stream, struct slice unused);
void dual_channel_take_main(void *link, void *worker, struct stream *stream, struct slice unused);

/* Returns NULL if s is NULL or another kind of stream. */
struct dual_channel *dual_channel_of(struct stream *s);
/* Call in each loop iteration until the payload is loaded. Returns why the resync has failed, or
 * NULL. */
const char *dual_channel_run(struct dual_channel *d);
/* Closes the RDB channel, after the payload's last byte has been consumed. */
void dual_channel_payload_end(struct dual_channel *d);
/* Makes the replication stream readable, after the payload has been loaded. */
void dual_channel_stream_begin(struct dual_channel *d);
/* Returns true if received bytes wait for space in the buffer. No event announces that space. */
bool dual_channel_is_full(const struct dual_channel *d);
