#include "record_queue.h"
#include <string.h>
#include "ks_memory.h"

#define CHUNK_RECORDS 127

struct record_chunk {
    struct record_chunk *next;
    uint64_t records[CHUNK_RECORDS];
};

bool record_queue_push(struct record_queue *q, uint64_t record)
{
    if (likely_false(!q->last || q->filled == CHUNK_RECORDS)) {
        struct record_chunk *chunk = ks_mem_alloc(sizeof(*chunk));
        if (!chunk)
            return false;
        chunk->next = NULL;
        *(q->last ? &q->last->next : &q->first) = chunk;
        q->last = chunk;
        q->filled = 0;
        q->bytes += sizeof(*chunk);
    }
    q->last->records[q->filled++] = record;
    q->count++;
    return true;
}

static unsigned first_chunk_count(const struct record_queue *q)
{
    return (q->first == q->last ? q->filled : CHUNK_RECORDS) - q->taken;
}

bool record_queue_drop_chunk(struct record_queue *q)
{
    struct record_chunk *chunk = q->first;
    if (!chunk)
        return false;
    q->count -= first_chunk_count(q);
    q->bytes -= sizeof(*chunk);
    q->taken = 0;
    q->first = chunk->next;
    if (!q->first)
        q->last = NULL;
    ks_mem_free(chunk, sizeof(*chunk));
    return true;
}

unsigned record_queue_take(struct record_queue *q, uint64_t *out, unsigned most)
{
    if (!q->first)
        return 0;
    unsigned left = first_chunk_count(q), n = left < most ? left : most;
    memcpy(out, q->first->records + q->taken, n * sizeof(*out));
    q->taken += n;
    q->count -= n;
    if (n == left)
        record_queue_drop_chunk(q);
    else if (left - n > most) /* the next call's records */
        __builtin_prefetch(q->first->records + q->taken + most);
    return n;
}
