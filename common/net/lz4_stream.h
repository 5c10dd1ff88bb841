/* LZ4 compression of one direction of a stream (stream.h), as a layer on another stream, called
 * below. The other direction passes through unchanged.
 *
 * Format: blocks of 1 to LZ4_STREAM_BLOCK_BYTES of data. Each has its compressed length (16 bits,
 * little endian) and an LZ4 block, which may refer to the previous 64 KB of data.
 *
 * Owner: the thread of below. Memory: about 115 KB.
 *
 * Output: kick() compresses immediately and ends a block, so call it once per loop iteration, not
 * per command. Data stays in `out` while below has LZ4_STREAM_AHEAD_BYTES unsent. unsent() includes
 * below's, and held_bytes() is below's queue. Without memory, `out.failed` is set. close() first
 * compresses all of `out`, so abort a stream that has a long queue.
 *
 * Input: after an invalid block, peek() returns nothing, and the stream ends with
 * STREAM_END_ABORTED when further input arrives. */
#pragma once
#include "stream.h"

#define LZ4_STREAM_BLOCK_BYTES 16384
#define LZ4_STREAM_AHEAD_BYTES 131072

enum lz4_direction { LZ4_STREAM_SENDS, LZ4_STREAM_RECEIVES };

/* Adds the layer to an open stream, also from inside one of its callbacks. The result takes over
 * the user and user_ops of below. Bytes that are already queued in below are sent uncompressed. Its
 * unconsumed input belongs to the layer, and gets no new readable() call. Returns NULL, and changes
 * nothing, if there is no memory. Set the traffic class and the congestion control before. */
struct stream *lz4_stream_new(struct stream *below, enum lz4_direction direction);
/* Returns the compressed bytes that the layer has sent or received. */
uint64_t lz4_stream_wire_bytes(const struct stream *s);
