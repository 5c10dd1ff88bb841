/* Output that goes to many clients: pub/sub messages, MONITOR lines and BCAST invalidations.
 *
 * Sharing. A source, such as a channel, stores its messages one after the other in chunks, to which
 * the clients' queues refer. A client that is behind on one source needs one reference per chunk,
 * however small the messages are. A short message is copied where a reference would save nothing.
 * Output limits count shared bytes for each client, and maxmemory-clients counts them once.
 *
 * Pacing. Queueing a message is much faster than sending it. While the lcore's transports have
 * output that they could send, a producer may therefore add to long queues only half as many bytes
 * as the transports send. A connection whose peer does not read has nothing that could be sent, so
 * it makes no producer wait.
 *
 * Owner: the lcore of the clients. Bound: a chunk lives while a queue refers to it. It is twice as
 * large as the source's previous one, up to FANOUT_CHUNK_BYTES, or holds one message. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

struct fanout_chunk;
struct session;
struct worker;

#define FANOUT_CHUNK_BYTES (64 * 1024)
#define FANOUT_LONG_QUEUE_BYTES (16 * 1024)

struct fanouts; /* one per lcore */
/* Returns NULL when out of memory. */
struct fanouts *fanouts_new(void);
/* No source is left. Queues may still refer to chunks. */
void fanouts_free(struct fanouts *all);
/* Returns the memory of the lcore's chunks. */
size_t fanouts_mem_bytes(const struct worker *w);
/* For the end of a loop iteration after which the transports could send more. */
void fanouts_note_behind(struct worker *w);

/* A source of messages. A zeroed one is valid. It must not move before fanout_end(). */
struct fanout {
    struct fanout_chunk *chunk; /* the newest; NULL once no queue refers to it */
    bool stored;                /* the current message is the last one in that chunk */
};

/* Begins the source's next message. */
static inline void fanout_next(struct fanout *f)
{
    f->stored = false;
}

/* Queues the source's current message, which is not empty, for a client that has a stream. Call
 * session_flush_push() afterwards. */
void fanout_append(struct fanout *f, struct session *s, struct slice message);
/* Leaves the source's chunks to the queues. Later messages start a new chunk. */
void fanout_end(struct fanout *f);

/* Returns the bytes of the client's output that are in chunks, and not in its own memory. */
size_t fanout_shared_bytes(const struct session *s);

/* The pace of one producer. A zeroed one is valid. */
struct fanout_pace {
    size_t ahead_bytes;  /* added to long queues, and not yet matched by sent bytes */
    uint64_t round;      /* the loop iteration in which ahead_bytes was last reduced */
    uint64_t sent_bytes; /* by the lcore until then */
};

/* Counts bytes that the producer has just queued for the client. */
void fanout_pace_add(struct fanout_pace *pace, const struct session *s, size_t bytes);
/* Returns true if the producer must wait for the next loop iteration. Call it before each step. */
bool fanout_pace_waits(struct fanout_pace *pace, const struct worker *w);
