#include "lz4_stream.h"
#include <lz4.h>
#include <stdlib.h>
#include "log.h"

#define HEADER_BYTES 2
#define PACKED_MAX LZ4_COMPRESSBOUND(LZ4_STREAM_BLOCK_BYTES)
#define RING_BYTES LZ4_DECODER_RING_BUFFER_SIZE(LZ4_STREAM_BLOCK_BYTES)
/* Bounds the time of one call for data that compresses to almost nothing. */
#define FLUSH_BLOCKS_MAX 64
/* LZ4 is slowest on data that hardly compresses. After such a block, the next ones are only skimmed
 * for matches, unless the link is the bottleneck. */
#define SAMPLE_MIN_BYTES 4096
#define SKIMMED_BLOCKS 31
#define SKIM_ACCELERATION 1024
#define BACKLOG_BYTES (2 * LZ4_STREAM_AHEAD_BYTES)

struct lz4_stream {
    struct stream stream;
    struct stream *below;
    bool sends, invalid;
    bool ended; /* during the user's ended(), in which close() and abort() have no effect */
    uint64_t wire_bytes;
    unsigned skims_left;
    union {
        LZ4_stream_t encoder;
        LZ4_streamDecode_t decoder;
    };
    size_t ring_at, ring_end; /* the unconsumed part of the newest block */
    size_t packed_len;        /* received bytes of the next block, with its header */
    uint8_t ring[RING_BYTES]; /* the history that blocks refer to */
    uint8_t packed[HEADER_BYTES + PACKED_MAX];
};

static struct lz4_stream *lz4_of(struct stream *s)
{
    return container_from(s, struct lz4_stream, stream);
}

static struct stream *below_of(const struct stream *s)
{
    return ((const struct lz4_stream *)s)->below;
}

static void layer_free(struct lz4_stream *z)
{
    outbuf_clear(&z->stream.out);
    free(z);
}

/* Returns the place for the data of the next block. */
static char *ring_next(struct lz4_stream *z)
{
    if (RING_BYTES - z->ring_end < LZ4_STREAM_BLOCK_BYTES)
        z->ring_end = 0;
    z->ring_at = z->ring_end;
    return (char *)z->ring + z->ring_end;
}

/* ---- output ---- */

static void block_send(struct lz4_stream *z, bool backlogged)
{
    char *data = ring_next(z);
    size_t len = outbuf_take(&z->stream.out, (uint8_t *)data, LZ4_STREAM_BLOCK_BYTES);
    int acceleration = z->skims_left > 0 && !backlogged ? SKIM_ACCELERATION : 1;
    int packed = LZ4_compress_fast_continue(&z->encoder, data, (char *)z->packed + HEADER_BYTES,
                                            (int)len, PACKED_MAX, acceleration);
    CHECK(packed > 0);
    if (z->skims_left > 0)
        z->skims_left--;
    else if (len >= SAMPLE_MIN_BYTES && (size_t)packed > len - len / 5)
        z->skims_left = SKIMMED_BLOCKS;
    z->ring_end += len;
    z->packed[0] = (uint8_t)packed;
    z->packed[1] = (uint8_t)(packed >> 8);
    outbuf_append(&z->below->out, z->packed, HEADER_BYTES + (size_t)packed);
    z->wire_bytes += HEADER_BYTES + (size_t)packed;
}

static void on_kick(struct stream *s)
{
    struct lz4_stream *z = lz4_of(s);
    bool backlogged = s->out.len > BACKLOG_BYTES;
    if (!z->sends)
        outbuf_splice(&z->below->out, &s->out);
    for (unsigned i = 0; i < FLUSH_BLOCKS_MAX && s->out.len > 0 &&
                         stream_unsent_bytes(z->below) < LZ4_STREAM_AHEAD_BYTES;
         i++)
        block_send(z, backlogged);
    if (z->below->out.failed)
        outbuf_fail(&s->out);
    z->below->ops->kick(z->below);
}

/* ---- input ---- */

/* Returns true when the first `want` bytes of the next block have arrived. */
static bool packed_fill(struct lz4_stream *z, size_t want)
{
    struct slice chunk;
    while (z->packed_len < want && (chunk = z->below->ops->peek(z->below)).len > 0) {
        size_t len = chunk.len < want - z->packed_len ? chunk.len : want - z->packed_len;
        memcpy(z->packed + z->packed_len, chunk.data, len);
        z->below->ops->consume(z->below, len);
        z->packed_len += len;
        z->wire_bytes += len;
    }
    return z->packed_len >= want;
}

/* Decompresses the next block if it is complete. Returns false if it is invalid. */
static bool block_receive(struct lz4_stream *z)
{
    if (!packed_fill(z, HEADER_BYTES))
        return true;
    int packed = z->packed[0] | z->packed[1] << 8;
    if (packed > PACKED_MAX)
        return false;
    if (!packed_fill(z, HEADER_BYTES + (size_t)packed))
        return true;
    int len = LZ4_decompress_safe_continue(&z->decoder, (char *)z->packed + HEADER_BYTES,
                                           ring_next(z), packed, LZ4_STREAM_BLOCK_BYTES);
    z->packed_len = 0;
    z->ring_end += len > 0 ? (size_t)len : 0;
    return len > 0;
}

static struct slice on_peek(struct stream *s)
{
    struct lz4_stream *z = lz4_of(s);
    struct slice chunk;
    if (z->sends)
        return z->below->ops->peek(z->below);
    if (z->ring_at == z->ring_end && !z->invalid)
        z->invalid = !block_receive(z);
    /* Below reports further input only after this has been consumed. */
    while (z->invalid && (chunk = z->below->ops->peek(z->below)).len > 0)
        z->below->ops->consume(z->below, chunk.len);
    return slice_from(z->ring + z->ring_at, z->ring_end - z->ring_at);
}

static void on_consume(struct stream *s, size_t len)
{
    struct lz4_stream *z = lz4_of(s);
    if (z->sends)
        z->below->ops->consume(z->below, len);
    else
        z->ring_at += len;
    CHECK(z->ring_at <= z->ring_end);
}

/* ---- other operations ---- */

static void on_close(struct stream *s)
{
    struct lz4_stream *z = lz4_of(s);
    if (z->ended)
        return;
    while (z->sends && s->out.len > 0)
        block_send(z, true);
    on_kick(s);
    z->below->ops->close(z->below);
    layer_free(z);
}

static void on_abort(struct stream *s)
{
    if (lz4_of(s)->ended)
        return;
    below_of(s)->ops->abort(below_of(s));
    layer_free(lz4_of(s));
}

static void on_name_peer(const struct stream *s, char *buf)
{
    below_of(s)->ops->name_peer(below_of(s), buf);
}

static void on_name_local(const struct stream *s, char *buf)
{
    below_of(s)->ops->name_local(below_of(s), buf);
}

static size_t on_unsent(const struct stream *s)
{
    return s->out.len + stream_unsent_bytes(below_of(s));
}

static size_t on_held_bytes(const struct stream *s)
{
    const struct stream *below = below_of(s);
    return below->out.len + (below->ops->held_bytes ? below->ops->held_bytes(below) : 0);
}

static void on_throttle(struct stream *s, bool throttled)
{
    stream_throttle(below_of(s), throttled);
}

static const struct stream_ops lz4_stream_ops = {
    .kick = on_kick,
    .peek = on_peek,
    .consume = on_consume,
    .close = on_close,
    .abort = on_abort,
    .name_peer = on_name_peer,
    .name_local = on_name_local,
    .unsent = on_unsent,
    .held_bytes = on_held_bytes,
    .throttle = on_throttle,
};

/* ---- callbacks from below; the user may free the layer in each but ended() ---- */

static void below_ended(struct stream *below, enum stream_end why)
{
    struct lz4_stream *z = below->user;
    z->ended = true;
    z->stream.user_ops->ended(&z->stream, why);
    layer_free(z);
}

static void below_readable(struct stream *below)
{
    struct lz4_stream *z = below->user;
    char peer[STREAM_NAME_SIZE];
    if (on_peek(&z->stream).len > 0) {
        z->stream.user_ops->readable(&z->stream);
    } else if (z->invalid) {
        below->ops->name_peer(below, peer);
        log_warning("Closing the connection with %s: it has sent an invalid LZ4 block", peer);
        below_ended(below, STREAM_END_ABORTED);
        below->ops->abort(below);
    }
}

static void below_drained(struct stream *below)
{
    struct stream *s = &((struct lz4_stream *)below->user)->stream;
    if (s->out.len > 0)
        on_kick(s);
    if (s->user_ops->drained)
        s->user_ops->drained(s);
}

static void below_eof(struct stream *below)
{
    struct stream *s = &((struct lz4_stream *)below->user)->stream;
    if (s->user_ops->eof)
        s->user_ops->eof(s);
}

static const struct stream_user_ops below_user_ops = {
    .readable = below_readable,
    .drained = below_drained,
    .eof = below_eof,
    .ended = below_ended,
};

struct stream *lz4_stream_new(struct stream *below, enum lz4_direction direction)
{
    struct lz4_stream *z = calloc(1, sizeof(*z));
    if (!z)
        return NULL;
    z->stream = (struct stream){.ops = &lz4_stream_ops,
                                .user_ops = below->user_ops,
                                .user = below->user,
                                .out.may_fail = true,
                                .kind = below->kind,
                                .tls = below->tls};
    z->below = below;
    z->sends = direction == LZ4_STREAM_SENDS;
    if (z->sends)
        LZ4_initStream(&z->encoder, sizeof(z->encoder));
    below->out.may_fail = true;
    below->user = z;
    below->user_ops = &below_user_ops;
    return &z->stream;
}

uint64_t lz4_stream_wire_bytes(const struct stream *s)
{
    return ((const struct lz4_stream *)s)->wire_bytes;
}
