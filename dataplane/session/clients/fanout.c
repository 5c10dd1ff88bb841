#include "fanout.h"
#include <stdlib.h>
#include "metrics.h"
#include "outbuf_shared.h"
#include "session_private.h"

/* The shortest run of bytes that is worth a block of its own in a queue. */
#define REFERENCE_MIN_BYTES 1024
#define SHORT_CHUNK_MIN_BYTES 2048 /* of a chunk for shorter messages */
/* A producer may be this far ahead, and gains this much per iteration even if a port is stuck. */
#define PACE_STEP_BYTES 1024

struct fanouts {
    size_t mem_bytes;
    uint64_t behind_until_round; /* the transports are behind in the iterations before this one */
    bool ended;                  /* the last chunk frees this struct */
};

struct fanout_chunk {
    struct outbuf_shared shared;
    struct fanouts *all;
    struct fanout *source; /* NULL: no message is added any more */
    size_t used, size;
    uint8_t bytes[];
};

struct fanouts *fanouts_new(void)
{
    return worker_part_new(sizeof(struct fanouts));
}

void fanouts_free(struct fanouts *all)
{
    all->ended = true;
    if (all->mem_bytes == 0)
        free(all);
}

size_t fanouts_mem_bytes(const struct worker *w)
{
    return w->sessions->fanouts->mem_bytes;
}

/* ---- sharing ---- */

void fanout_end(struct fanout *f)
{
    if (f->chunk)
        f->chunk->source = NULL;
    *f = (struct fanout){0};
}

static void chunk_free(struct outbuf_shared *shared)
{
    struct fanout_chunk *chunk = container_from(shared, struct fanout_chunk, shared);
    struct fanouts *all = chunk->all;
    if (chunk->source)
        fanout_end(chunk->source);
    all->mem_bytes -= sizeof(*chunk) + chunk->size;
    free(chunk);
    if (all->ended)
        fanouts_free(all);
}

/* Gives the source a new chunk, without references, that has room for len bytes. Returns false if
 * there is no memory. */
static bool chunk_add(struct fanout *f, struct fanouts *all, size_t len)
{
    size_t size = f->chunk ? 2 * f->chunk->used : 0;
    if (len < REFERENCE_MIN_BYTES && size < SHORT_CHUNK_MIN_BYTES)
        size = SHORT_CHUNK_MIN_BYTES;
    if (size > FANOUT_CHUNK_BYTES - sizeof(struct fanout_chunk))
        size = FANOUT_CHUNK_BYTES - sizeof(struct fanout_chunk);
    size = size > len ? size - size % len : len; /* further messages are likely to be as long */
    struct fanout_chunk *chunk = malloc(sizeof(*chunk) + size);
    if (!chunk)
        return false;
    *chunk =
        (struct fanout_chunk){.shared.free = chunk_free, .all = all, .source = f, .size = size};
    all->mem_bytes += sizeof(*chunk) + size;
    fanout_end(f);
    f->chunk = chunk;
    return true;
}

/* Returns false if there is no memory. */
static bool message_store(struct fanout *f, struct fanouts *all, struct slice message)
{
    if (f->stored)
        return true;
    bool fits = f->chunk && f->chunk->size - f->chunk->used >= message.len;
    if (!fits && !chunk_add(f, all, message.len))
        return false;
    memcpy(f->chunk->bytes + f->chunk->used, message.data, message.len);
    f->chunk->used += message.len;
    f->stored = true;
    return true;
}

/* A short message gets a new reference only after a long block that is full. If the client's next
 * output is from another source, it is copied again, so queues do not fill up with tiny blocks. */
static bool is_worth_sharing(const struct fanout *f, const struct outbuf *out, size_t len)
{
    if (len >= REFERENCE_MIN_BYTES)
        return true;
    if (!out->tail || outbuf_tail_room(out) >= len)
        return false;
    return out->tail->len >= REFERENCE_MIN_BYTES ||
           (f->chunk && outbuf_ends_with_shared(out, &f->chunk->shared));
}

void fanout_append(struct fanout *f, struct session *s, struct slice message)
{
    struct outbuf *out = session_out(s);
    if (is_worth_sharing(f, out, message.len) &&
        message_store(f, s->worker->sessions->fanouts, message)) {
        struct fanout_chunk *chunk = f->chunk;
        chunk->shared.references++; /* frees a new chunk if the queue fails */
        outbuf_append_shared(out, slice_from(chunk->bytes + chunk->used - message.len, message.len),
                             &chunk->shared);
        outbuf_shared_release(&chunk->shared);
    } else {
        outbuf_append(out, message.data, message.len);
    }
}

size_t fanout_shared_bytes(const struct session *s)
{
    size_t bytes = 0;
    if (s->stream)
        bytes = outbuf_shared_bytes(s->stream->out.len, s->stream->out.mem_bytes);
    if (session_is_gated(s)) {
        const struct held_replies *h = held_replies_of(s);
        bytes += outbuf_shared_bytes(h->sealed_len + h->open.len, held_replies_bytes(h));
    }
    return bytes;
}

/* ---- pacing ---- */

/* `rounds` advances in the middle of an iteration, so the note holds for two of its values. */
void fanouts_note_behind(struct worker *w)
{
    w->sessions->fanouts->behind_until_round = w->sessions->rounds + 2;
}

void fanout_pace_add(struct fanout_pace *pace, const struct session *s, size_t bytes)
{
    const struct stream *stream = s->stream;
    if (!stream)
        return;
    size_t queued = stream->out.len;
    if (stream->tls && stream->ops->held_bytes) /* includes the records that are not sent yet */
        queued += stream->ops->held_bytes(stream);
    if (queued > FANOUT_LONG_QUEUE_BYTES)
        pace->ahead_bytes += bytes;
}

bool fanout_pace_waits(struct fanout_pace *pace, const struct worker *w)
{
    const struct session_list *l = w->sessions;
    bool behind = l->rounds < l->fanouts->behind_until_round;
    if (pace->round != l->rounds) {
        uint64_t sent_bytes =
            atomic_load_explicit(&metrics_mine->net_output_bytes, memory_order_relaxed);
        uint64_t gained = PACE_STEP_BYTES + (sent_bytes - pace->sent_bytes) / 2;
        bool still_ahead = behind && pace->ahead_bytes > gained;
        pace->ahead_bytes = still_ahead ? pace->ahead_bytes - gained : 0;
        pace->round = l->rounds;
        pace->sent_bytes = sent_bytes;
    }
    return behind && pace->ahead_bytes > PACE_STEP_BYTES;
}
