#include "retire.h"
#include "hot.h"
#include "ks_internal.h"
#include "reserve.h"
#include "retire_steps.h"

/* What a run frees beyond its budget: as much as came since the last one, so that many commands in
 * a round leave no heap of garbage behind; large values count as if they were not. */
#define DUE_BYTES 2048
#define DUE_MAX 16u
#define DUE_BYTES_MAX (DUE_MAX * DUE_BYTES)

bool retire_init(struct retire *retire)
{
    *retire = (struct retire){0};
    return recycle_init(&retire->recycle);
}

hot_noinline bool retire_refill(struct retire *retire)
{
    while (retire->spare_count < RETIRE_SPARE_KEPT) {
        struct retire_batch *batch = reserve_malloc(sizeof(*batch));
        if (!batch)
            break;
        batch->next = retire->spare;
        retire->spare = batch;
        retire->spare_count++;
    }
    return retire->spare_count > 0;
}

static struct retire_batch *batch_open(struct retire *retire, int64_t now_ms)
{
    if (!retire->spare && !retire_refill(retire))
        return NULL;
    struct retire_batch *batch = retire->spare;
    retire->spare = batch->next;
    retire->spare_count--;
    batch->next = NULL;
    batch->grace = NULL;
    batch->count = batch->done = 0;
    batch->bytes = 0;
    batch->opened_ms = now_ms;
    return batch;
}

void retire_batch_close(struct retire *retire)
{
    if (retire->last)
        retire->last->next = retire->open;
    else
        retire->first = retire->open;
    retire->last = retire->open;
    retire->batches_closed++;
    if (!retire->fresh)
        retire->fresh = retire->open;
    retire->open = NULL;
}

static inline void batch_add(struct ks *ks, enum retire_kind kind, uint64_t pointer, uint64_t size,
                             size_t bytes)
{
    struct retire *retire = &ks->p->retire;
    if (likely_false(!retire->open))
        retire->open = batch_open(retire, ks->now_ms);
    struct retire_batch *batch = retire->open;
    if (likely_false(!batch)) {
        /* Without memory to remember it by, the item is lost; readers may still be in it. */
        metric_inc(retire_limit_hits);
        return;
    }
    share_add(&ks->p->share->retired_bytes, (int64_t)bytes);
    batch->kinds[batch->count] = (uint8_t)kind;
    batch->items[batch->count] = (struct retired_item){pointer, size};
    batch->bytes += bytes;
    retire->due += 2 + (bytes < DUE_BYTES_MAX ? (uint32_t)(bytes / DUE_BYTES) : DUE_MAX);
    if (likely_false(++batch->count == RETIRE_BATCH_ITEMS))
        retire_batch_close(retire);
}

void retire_item(struct ks *ks, enum retire_kind kind, uint64_t pointer, uint64_t size,
                 size_t bytes)
{
    ks_used_add(ks, -(int64_t)bytes);
    batch_add(ks, kind, pointer, size, bytes);
}

void retire_replaced_slowly(struct ks *ks, struct entry *e, size_t size)
{
    batch_add(ks, RETIRE_ENTRY, (uint64_t)(uintptr_t)e, size, ks_mem_usable(size));
}

void retire_flushed(struct ks *ks, enum retire_kind kind, uint64_t pointer, uint64_t size)
{
    struct retire *retire = &ks->p->retire;
    if (!retire->after_flush)
        retire->allocated = flush_allocated_bytes(ks->shared);
    retire->after_flush = true;
    retire->flushed_batch = retire->batches_closed + 1;
    batch_add(ks, kind, pointer, size, 0);
}

void retire_index(struct ks *ks, uint64_t root, uint32_t epoch)
{
    bool used = epoch == ks_epoch(ks->shared);
    if (used)
        atomic_fetch_add_explicit(&ks->shared->dropped_parts, 1, memory_order_relaxed);
    retire_flushed(ks, RETIRE_INDEX, root, (uint64_t)used << 32 | epoch);
}

void ks_retire(struct ks *ks, void *memory, void (*destroy)(void *memory))
{
    uint64_t call = 0;
    static_assert(sizeof(destroy) == sizeof(call), "a function pointer fits");
    memcpy(&call, &destroy, sizeof(call));
    retire_item(ks, RETIRE_CALL, (uint64_t)(uintptr_t)memory, call, 0);
}

void ks_retire_steps(struct ks *ks, void *memory, bool (*free_some)(void *memory, uint32_t budget))
{
    uint64_t call = 0;
    memcpy(&call, &free_some, sizeof(call));
    retire_item(ks, RETIRE_STEPS, (uint64_t)(uintptr_t)memory, call, 0);
}
