/* Bytes that several queues (outbuf.h) send without a copy each.
 *
 * A queue's mem_bytes includes the reference, but not the bytes: their owner accounts for them
 * once. Shared bytes may be truncated and split at any place, like copied ones.
 *
 * Owner: the thread of the queues. */
#pragma once
#include "outbuf.h"

struct outbuf_shared {
    size_t references;
    void (*free)(struct outbuf_shared *shared); /* called when the last reference is released */
};

/* Queues bytes (at least one) that live as long as `shared`. If they directly follow the shared
 * bytes at the queue's tail, that reference grows and nothing is allocated. */
void outbuf_append_shared(struct outbuf *out, struct slice bytes, struct outbuf_shared *shared);
/* Returns true if the queue's last bytes belong to `shared`. */
bool outbuf_ends_with_shared(const struct outbuf *out, const struct outbuf_shared *shared);
/* Drops a reference. */
void outbuf_shared_release(struct outbuf_shared *shared);

/* Returns a lower bound of the shared bytes in a queue with this len and mem_bytes. Its sum with
 * mem_bytes is at most the memory that a queue with copies would need. */
static inline size_t outbuf_shared_bytes(size_t len, size_t mem_bytes)
{
    return len > mem_bytes ? len - mem_bytes : 0;
}
