/* Timeouts: a binary heap of waits, each of which knows its place. */
#include <stdlib.h>
#include "block_wait.h"
#include "blocking.h"
#include "exec_worker.h"
#include "reserve.h"

static void place(struct blocking *b, uint32_t at, struct block_wait *wait)
{
    b->heap[at] = wait;
    wait->deadline_at = at + 1;
}

static void sift_up(struct blocking *b, uint32_t at, struct block_wait *wait)
{
    while (at > 0 && b->heap[(at - 1) / 2]->deadline_us > wait->deadline_us) {
        place(b, at, b->heap[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    place(b, at, wait);
}

static void sift_down(struct blocking *b, uint32_t at, struct block_wait *wait)
{
    for (uint32_t child; (child = 2 * at + 1) < b->heap_count; at = child) {
        if (child + 1 < b->heap_count &&
            b->heap[child + 1]->deadline_us < b->heap[child]->deadline_us)
            child++;
        if (wait->deadline_us <= b->heap[child]->deadline_us)
            break;
        place(b, at, b->heap[child]);
    }
    place(b, at, wait);
}

#define HEAP_SIZE_FIRST 16

void block_deadline_add(struct blocking *b, struct block_wait *wait)
{
    if (wait->deadline_us == 0 || wait->deadline_at != 0)
        return;
    if (b->heap_count == b->heap_size) {
        b->heap_size = b->heap_size ? b->heap_size * 2 : HEAP_SIZE_FIRST;
        b->heap = must_realloc(b->heap, b->heap_size * sizeof(struct block_wait *));
    }
    sift_up(b, b->heap_count++, wait);
}

void block_deadline_remove(struct blocking *b, struct block_wait *wait)
{
    if (wait->deadline_at == 0)
        return;
    uint32_t at = wait->deadline_at - 1;
    wait->deadline_at = 0;
    struct block_wait *last = b->heap[--b->heap_count];
    if (last == wait)
        return;
    if (at > 0 && b->heap[(at - 1) / 2]->deadline_us > last->deadline_us)
        sift_up(b, at, last);
    else
        sift_down(b, at, last);
}

uint64_t blocking_next_us(const struct worker *w)
{
    const struct blocking *b = w->exec->blocking;
    if (likely_false(blocking_has_ready(b)))
        return w->now_us;
    return b->heap_count > 0 ? b->heap[0]->deadline_us : UINT64_MAX;
}
