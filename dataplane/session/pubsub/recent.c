#include "recent.h"
#include <stdlib.h>
#include <string.h>
#include "subscribe.h"
#include "worker.h"

#define BLOCK_BYTES 32000
/* Trimming reads a cache line of every lcore, so it is done once for this many bytes. */
#define TRIM_BYTES (256u << 10)

struct recent_block {
    _Atomic(struct recent_block *) next;
    _Atomic(size_t) used;
    _Atomic(uint64_t) newest_us;
    struct recent_block *unlinked_next;
    size_t size;
    alignas(struct recent_message) uint8_t bytes[];
};

static size_t message_size(size_t channel_len, size_t message_len)
{
    const size_t align = alignof(struct recent_message);
    return (sizeof(struct recent_message) + channel_len + message_len + align - 1) / align * align;
}

/* ---- freeing ---- */

static struct recent_block *first_of(const struct recent *r)
{
    return atomic_load_explicit(&r->first, memory_order_relaxed);
}

static uint64_t newest_in(const struct recent_block *b)
{
    return atomic_load_explicit(&b->newest_us, memory_order_relaxed);
}

static void first_unlink(struct recent *r)
{
    struct recent_block *b = first_of(r);
    atomic_store(&r->first, atomic_load_explicit(&b->next, memory_order_relaxed));
    if (b == r->last)
        r->last = NULL;
    b->unlinked_next = r->unlinked;
    r->unlinked = b;
    r->bytes -= b->size;
    r->unlinked_bytes += b->size;
}

static void unlinked_free(struct recent *r)
{
    if (!r->unlinked || atomic_load(&r->readers) > 0)
        return;
    for (struct recent_block *b; (b = r->unlinked) != NULL;) {
        r->unlinked = b->unlinked_next;
        free(b);
    }
    r->unlinked_bytes = 0;
}

static uint64_t earliest_horizon_us(const struct node *node)
{
    uint64_t earliest_us = UINT64_MAX;
    for (unsigned i = 0; i < node->lcore_count; i++) {
        uint64_t us = atomic_load_explicit(&node->workers[i]->lag.horizon_us, memory_order_acquire);
        if (us < earliest_us)
            earliest_us = us;
    }
    return earliest_us;
}

/* An lcore may have forwarded a SUBSCRIBE and moved its horizon on. A horizon therefore takes
 * effect only when all lcores have served the input that they had when it was noted. */
void recent_trim(struct worker *w)
{
    struct recent *r = &w->recent;
    r->added_bytes = 0;
    uint64_t horizon_us = first_of(r) ? earliest_horizon_us(w->node) : 0;
    if (horizon_us > r->noted_us) {
        while (first_of(r) && newest_in(first_of(r)) <= r->noted_horizon_us)
            first_unlink(r);
        r->noted_horizon_us = horizon_us;
        r->noted_us = r->clock();
    }
    unlinked_free(r);
}

void recent_free(struct recent *r)
{
    while (first_of(r))
        first_unlink(r);
    unlinked_free(r);
}

/* ---- adding ---- */

static void missing_note(struct recent *r, uint64_t at_us)
{
    if (at_us > atomic_load_explicit(&r->missing_us, memory_order_relaxed))
        atomic_store_explicit(&r->missing_us, at_us, memory_order_relaxed);
}

/* Appends a block with room for size bytes. Returns false if there is no memory for it. */
static bool block_add(struct worker *w, size_t size)
{
    struct recent *r = &w->recent;
    size = size > BLOCK_BYTES ? size : BLOCK_BYTES;
    r->added_bytes += size;
    if (r->added_bytes >= TRIM_BYTES)
        recent_trim(w);
    while (first_of(r) && r->bytes + size > RECENT_BYTES_MAX) {
        missing_note(r, newest_in(first_of(r)));
        first_unlink(r);
    }
    unlinked_free(r);
    struct recent_block *b =
        r->unlinked_bytes > RECENT_BYTES_MAX ? NULL : malloc(sizeof(*b) + size);
    if (!b)
        return false;
    *b = (struct recent_block){.size = size};
    atomic_store_explicit(r->last ? &r->last->next : &r->first, b, memory_order_release);
    r->last = b;
    r->bytes += size;
    return true;
}

static size_t used_of(const struct recent_block *b)
{
    return atomic_load_explicit(&b->used, memory_order_acquire);
}

void recent_add(struct worker *w, struct publication *pub)
{
    struct recent *r = &w->recent;
    if (!r->clock)
        return;
    size_t size = message_size(pub->channel.len, pub->message.len);
    if ((!r->last || r->last->size - used_of(r->last) < size) && !block_add(w, size)) {
        missing_note(r, r->clock());
        return;
    }
    struct recent_block *b = r->last;
    struct recent_message *m = (void *)(b->bytes + used_of(b));
    *m = (struct recent_message){.sequence = ++r->sequence,
                                 .at_us = r->clock(),
                                 .publisher = w->publisher,
                                 .channel_len = pub->channel.len,
                                 .message_len = pub->message.len,
                                 .sharded = pub->sharded,
                                 .lost = pub->lost};
    if (m->channel_len > 0)
        memcpy(m->bytes, pub->channel.data, m->channel_len);
    if (m->message_len > 0)
        memcpy(m->bytes + m->channel_len, pub->message.data, m->message_len);
    pub->origin = (uint8_t)w->id;
    pub->sequence = m->sequence;
    w->lag.unprobed = true;
    atomic_store_explicit(&b->newest_us, m->at_us, memory_order_relaxed);
    atomic_store_explicit(&b->used, used_of(b) + size, memory_order_release);
    atomic_store_explicit(&r->newest_us, m->at_us, memory_order_release);
    atomic_thread_fence(memory_order_seq_cst);
}

/* ---- reading ---- */

static const struct recent_block *next_of(const struct recent_block *b)
{
    return atomic_load_explicit(&b->next, memory_order_acquire);
}

const struct recent_message *recent_open(struct recent_reader *reader, struct recent *of,
                                         uint64_t since_us)
{
    atomic_fetch_add(&of->readers, 1);
    const struct recent_block *b = atomic_load(&of->first);
    while (b && next_of(b) && newest_in(b) <= since_us)
        b = next_of(b);
    *reader = (struct recent_reader){.of = of, .block = b};
    const struct recent_message *m;
    do
        m = recent_next(reader);
    while (m && m->at_us <= since_us);
    return m;
}

const struct recent_message *recent_next(struct recent_reader *reader)
{
    while (reader->block) {
        /* In this order: a block that has a successor does not grow any more. */
        const struct recent_block *next = next_of(reader->block);
        if (reader->at < used_of(reader->block)) {
            const struct recent_message *m = (const void *)(reader->block->bytes + reader->at);
            reader->at += message_size(m->channel_len, m->message_len);
            return m;
        }
        reader->block = next;
        reader->at = 0;
    }
    return NULL;
}

void recent_close(struct recent_reader *reader)
{
    atomic_fetch_sub_explicit(&reader->of->readers, 1, memory_order_release);
}
