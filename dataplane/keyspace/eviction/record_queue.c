#include "record_queue.h"
#include <string.h>

struct record_chunk {
    struct record_link link;
    unsigned count;
    uint64_t records[];
};

static size_t chunk_bytes(unsigned count)
{
    return sizeof(struct record_chunk) + count * sizeof(uint64_t);
}

static struct record_chunk *chunk_of(struct record_link *link)
{
    return (struct record_chunk *)link;
}

void record_queue_init(struct record_queue *q)
{
    atomic_init(&q->head, &q->start);
    atomic_init(&q->tail, &q->start);
}

void record_queue_fini(struct record_queue *q)
{
    struct record_link *link = atomic_load_explicit(&q->head, memory_order_relaxed);
    while (link) {
        struct record_link *next = atomic_load_explicit(&link->next, memory_order_relaxed);
        if (link != &q->start)
            ks_mem_free(link, chunk_bytes(chunk_of(link)->count));
        link = next;
    }
}

bool record_queue_push(struct ks *ks, struct record_queue *q, const uint64_t *records,
                       unsigned count)
{
    struct record_chunk *chunk = ks_mem_alloc(chunk_bytes(count));
    if (!chunk)
        return false;
    atomic_init(&chunk->link.next, NULL);
    chunk->count = count;
    memcpy(chunk->records, records, count * sizeof(*records));
    ks_account(ks, (int64_t)ks_mem_usable(chunk_bytes(count)));
    atomic_fetch_add_explicit(&q->pushed, count, memory_order_relaxed);
    struct record_link *last =
        atomic_exchange_explicit(&q->tail, &chunk->link, memory_order_acq_rel);
    atomic_store_explicit(&last->next, &chunk->link, memory_order_release);
    return true;
}

unsigned record_queue_take(struct ks *ks, struct record_queue *q, uint64_t out[RECORD_CHUNK_MAX])
{
    struct record_link *head = atomic_load_explicit(&q->head, memory_order_acquire), *next;
    do {
        next = atomic_load_explicit(&head->next, memory_order_acquire);
        if (!next)
            return 0;
    } while (!atomic_compare_exchange_weak_explicit(&q->head, &head, next, memory_order_acq_rel,
                                                    memory_order_acquire));
    unsigned count = chunk_of(next)->count;
    atomic_fetch_add_explicit(&q->taken, count, memory_order_relaxed);
    memcpy(out, chunk_of(next)->records, count * sizeof(*out));
    ks_account(ks, -(int64_t)ks_mem_usable(chunk_bytes(count)));
    if (head != &q->start)
        retire_item(ks, RETIRE_MEMORY, (uintptr_t)head, chunk_bytes(chunk_of(head)->count), 0);
    return count;
}
