#include "reclaim.h"
#include <stdlib.h>
#include <time.h>
#include "bigstr.h"
#include "bucket.h"
#include "embedded.h"
#include "hot.h"
#include "qsbr.h"

/* A batch goes at the end of a round: soon, so that what it frees is still in the cache when the
 * next round wants memory; but not for a few items, since all readers look at each grace period. */
#define BATCH_READY_BYTES (256u << 10)
#define BATCH_AGE_MAX_MS 2
#define TIDY_MS 100
#define LAZY_ELEMENTS 64 /* from which on Redis leaves a value to a thread */
#define SPARE_MOST 16
#define ELEMENT_BYTES_MIN 8 /* of an aggregate that is freed element by element */
#define CATCH_UP_MAX 16384
#define CALLS_US_MAX 40

static void *pointer_of(uint64_t bits)
{
    return (void *)(uintptr_t)bits; // NOLINT(performance-no-int-to-ptr)
}

/* The value leaves the entry, to be freed in pieces. */
static void value_detach(struct ks *ks, struct entry *e, bool counted)
{
    struct retire *retire = &ks->p->retire;
    uint32_t head = entry_head(e);
    retire->value_head = head & HEAD_FLAGS;
    retire->value = entry_big(e);
    if (!retire->value) {
        retire->value = entry_object(e);
        retire->value_left = ks->shared->ops[head_type(head)]->parts(retire->value);
        retire->value_bytes = entry_value_bytes(e) > 0 ? (size_t)entry_value_bytes(e) : 0;
        if (!counted && retire->value_left > LAZY_ELEMENTS)
            metric_inc(objects_freed_lazily);
        if (is_embedded(retire->value))
            retire->value = NULL;
    }
    entry_free(e);
}

/* Takes the share of so many freed elements out of the retired bytes. Otherwise writers would wait
 * until the last element of a huge aggregate is freed. */
static void elements_account(struct ks *ks, struct retire_batch *batch, size_t freed)
{
    struct retire *retire = &ks->p->retire;
    if (freed >= retire->value_left)
        return;
    size_t bytes = retire->value_bytes / retire->value_left * freed;
    retire->value_bytes -= bytes;
    if (bytes > batch->bytes) /* flushed values are not counted */
        bytes = batch->bytes;
    batch->bytes -= bytes;
    share_add(&ks->p->share->retired_bytes, -(int64_t)bytes);
}

static bool value_free_some(struct ks *ks, struct retire_batch *batch, uint32_t *budget)
{
    struct retire *retire = &ks->p->retire;
    unsigned type = head_type(retire->value_head);
    bool gone;
    if (type == OBJ_STRING) {
        gone = bigstr_put_some(retire->value, budget);
    } else {
        gone = ks->shared->ops[type]->free_some(retire->value, *budget);
        uint32_t freed =
            gone && retire->value_left < *budget ? (uint32_t)retire->value_left : *budget;
        elements_account(ks, batch, freed);
        retire->value_left -= freed;
        *budget -= freed;
    }
    if (gone)
        retire->value = NULL;
    return gone;
}

/* epoch: of the index. A FLUSHALL since then has counted its bytes as gone; those that FLUSHDB
 * detached count as used until now. */
static void flushed_freed(struct ks *ks, uint32_t epoch, int64_t bytes)
{
    ks_used_add(ks, -bytes);
    if (epoch != ks_epoch(ks->shared))
        atomic_fetch_sub_explicit(&ks->shared->stale_bytes, bytes, memory_order_relaxed);
}

struct flush_free {
    struct ks *ks;
    uint32_t entries;
    int64_t bytes;
};

static void flushed_entry_free(void *arg, struct entry *e)
{
    struct flush_free *f = arg;
    f->entries++;
    f->bytes += (int64_t)entry_mem_bytes(e) + entry_value_bytes(e);
    if (head_is_inline(entry_head(e)) || entry_is_embedded(e))
        entry_free(e);
    else
        retire_flushed(f->ks, RETIRE_ENTRY_VALUE, (uint64_t)(uintptr_t)e, 0);
}

static bool index_walk_some(struct ks *ks, uint32_t *budget)
{
    struct retire *retire = &ks->p->retire;
    struct index_walk walk = {retire->walk_root, retire->walk_next};
    struct flush_free f = {.ks = ks};
    size_t freed;
    index_free_some(&walk, flushed_entry_free, &f, &freed);
    flushed_freed(ks, retire->walk_epoch, f.bytes + (int64_t)freed);
    metric_add(objects_freed_lazily, f.entries);
    retire->walk_root = walk.root;
    retire->walk_next = walk.next;
    *budget -= f.entries < *budget ? f.entries : *budget;
    if (walk.root == 0 && retire->walk_used)
        atomic_fetch_sub_explicit(&ks->shared->dropped_parts, 1, memory_order_relaxed);
    if (walk.root == 0)
        flush_part_done(ks->shared);
    return walk.root == 0;
}

static void segment_free(struct bucket *segment, unsigned bits)
{
    for (unsigned i = 0; i < 1u << bits; i++) {
        struct bucket *b = bucket_next(segment + i);
        while (b) {
            struct bucket *next = bucket_next(b);
            ks_mem_free(b, sizeof(*b));
            b = next;
        }
    }
    ks_mem_free(segment, segment_bytes(bits));
}

static void item_free(struct ks *ks, enum retire_kind kind, const struct retired_item *item)
{
    struct retire *retire = &ks->p->retire;
    void (*destroy)(void *memory);
    switch (kind) {
    case RETIRE_ENTRY_VALUE: /* those of flushed databases come without a size */
        value_detach(ks, pointer_of(item->pointer), item->size == 0);
        break;
    case RETIRE_SEGMENT:
        segment_free(pointer_of(item->pointer), (unsigned)item->size);
        break;
    case RETIRE_ENTRY: /* its size is known: the line has gone cold and need not be fetched */
    case RETIRE_MEMORY:
        ks_mem_free(pointer_of(item->pointer), item->size);
        break;
    case RETIRE_CALL:
        memcpy(&destroy, &item->size, sizeof(destroy));
        destroy(pointer_of(item->pointer));
        break;
    case RETIRE_STEPS: /* steps_run() has freed it */
        break;
    case RETIRE_INDEX:
        retire->walk_root = item->pointer;
        retire->walk_epoch = (uint32_t)item->size;
        retire->walk_used = item->size >> 32;
        retire->walk_next = 0;
        break;
    }
}

/* Returns true if a run may start another destructor. The first one sets *until_tsc. A count does
 * not bound their time: defragmentation frees whole slabs, and each may wait for the arena's lock
 * while jemalloc's background thread purges. */
static bool call_is_in_time(uint64_t *until_tsc)
{
    uint64_t now = clock_tsc();
    if (*until_tsc == 0)
        *until_tsc = now + CALLS_US_MAX * clock_tsc_hz() / 1000000;
    return now <= *until_tsc;
}

/* Returns true if the item is gone. */
static bool steps_run(const struct retired_item *item, uint32_t budget)
{
    bool (*free_some)(void *memory, uint32_t budget);
    memcpy(&free_some, &item->size, sizeof(free_some));
    return free_some(pointer_of(item->pointer), budget);
}

/* Frees what the head of the FIFO holds; true when it is empty. */
static bool batch_free_some(struct ks *ks, struct retire_batch *batch, uint32_t *budget,
                            uint64_t *until_tsc)
{
    struct retire *retire = &ks->p->retire;
    while (*budget > 0) {
        if (retire->value) {
            if (!value_free_some(ks, batch, budget))
                return false;
            continue;
        }
        if (retire->walk_root) {
            index_walk_some(ks, budget);
            continue;
        }
        if (batch->done == batch->count)
            return true;
        if (likely_false(batch->kinds[batch->done] == RETIRE_CALL) && !call_is_in_time(until_tsc))
            return false;
        if (likely_false(batch->kinds[batch->done] == RETIRE_STEPS) &&
            !(call_is_in_time(until_tsc) && steps_run(&batch->items[batch->done], *budget)))
            return false;
        item_free(ks, batch->kinds[batch->done], &batch->items[batch->done]);
        batch->done++;
        --*budget;
    }
    return batch->done == batch->count && !retire->value && !retire->walk_root;
}

static void batch_finish(struct ks *ks)
{
    struct retire *retire = &ks->p->retire;
    struct retire_batch *batch = retire->first;
    share_add(&ks->p->share->retired_bytes, -(int64_t)batch->bytes);
    qsbr_grace_free(batch->grace);
    retire->first = batch->next;
    retire->batches_freed++;
    if (!retire->first)
        retire->last = NULL;
    if (retire->spare_count >= SPARE_MOST) {
        free(batch);
        return;
    }
    batch->next = retire->spare;
    retire->spare = batch;
    retire->spare_count++;
}

static void batches_hand_over(struct ks *ks, bool idle)
{
    struct retire *retire = &ks->p->retire;
    struct retire_batch *open = retire->open;
    if (open &&
        (idle || recycle_is_worth_grace(ks, open->count) || open->bytes >= BATCH_READY_BYTES ||
         (uint64_t)(ks->now_ms - open->opened_ms) >= BATCH_AGE_MAX_MS)) /* or set back */
        retire_batch_close(retire);
    for (; retire->fresh; retire->fresh = retire->fresh->next)
        retire->fresh->grace = qsbr_grace_begin();
}

enum ks_reclaimed retire_run(struct ks *ks, bool idle, uint32_t budget)
{
    struct retire *retire = &ks->p->retire;
    uint64_t until_tsc = budget == UINT32_MAX ? UINT64_MAX : 0;
    if (budget > 0 && budget < UINT32_MAX - retire->due)
        budget += retire->due;
    retire->due = 0;
    bool recycling = recycle_run(ks, &retire->recycle, idle);
    batches_hand_over(ks, idle);
    while (retire->first) {
        struct retire_batch *batch = retire->first;
        if (!batch->grace ||
            !(idle ? qsbr_grace_passed(batch->grace) : qsbr_grace_poll(batch->grace)))
            return KS_RECLAIM_WAITS;
        if (budget == 0 || !batch_free_some(ks, batch, &budget, &until_tsc))
            return KS_RECLAIM_MORE;
        batch_finish(ks);
    }
    return retire->open || recycling ? KS_RECLAIM_WAITS : KS_RECLAIM_DONE;
}

void retire_fini(struct ks *ks)
{
    struct retire *retire = &ks->p->retire;
    while (retire_run(ks, true, UINT32_MAX)) {
        qsbr_offline();
        nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
        qsbr_online();
    }
    recycle_fini(&retire->recycle);
    while (retire->spare) {
        struct retire_batch *batch = retire->spare;
        retire->spare = batch->next;
        free(batch);
    }
    retire->spare_count = 0;
}

/* Flushed data is subject to neither maxmemory nor the limit on retired bytes. To bound it under
 * repeated flushes, a run frees at least as many elements as were created since the last one. */
hot_noinline static enum ks_reclaimed run_after_flush(struct ks *ks, bool idle, uint32_t budget)
{
    struct retire *retire = &ks->p->retire;
    int64_t created = (flush_allocated_bytes(ks->shared) - retire->allocated) / ELEMENT_BYTES_MIN;
    if (created > 0 && budget > 0 && budget < UINT32_MAX - CATCH_UP_MAX)
        budget += created < CATCH_UP_MAX ? (uint32_t)created : CATCH_UP_MAX;
    enum ks_reclaimed reclaimed = retire_run(ks, idle, budget);
    retire->after_flush = retire->batches_freed < retire->flushed_batch;
    retire->allocated = flush_allocated_bytes(ks->shared);
    return reclaimed;
}

enum ks_reclaimed ks_reclaim(struct ks *ks, bool idle, uint32_t budget)
{
    bool flushing = flush_walk(ks, budget);
    enum ks_reclaimed retired = likely_false(ks->p->retire.after_flush)
                                    ? run_after_flush(ks, idle, budget)
                                    : retire_run(ks, idle, budget);
    if (likely_false((uint64_t)(ks->now_ms - ks->p->retire.tidied_ms) >= TIDY_MS)) {
        if (ks_mem_tidy())
            ks->p->retire.tidied_ms = ks->now_ms;
        else
            retired = KS_RECLAIM_MORE;
    }
    ks->crowded = retired_over(ks, RETIRED_HALF);
    if (!ks->crowded) /* without maxmemory, nothing else would end a past stall */
        ks->p->stall_since_ms = 0;
    ks->p->retired_quota = retired_quota(ks);
    return flushing ? KS_RECLAIM_MORE : retired;
}

void ks_reuse(struct ks *ks)
{
    recycle_end(ks, &ks->p->retire.recycle);
}

static void entry_free_now(void *arg, struct entry *e)
{
    const struct keyspace *k = arg;
    uint32_t head = entry_head(e);
    if (entry_big(e))
        bigstr_put(entry_big(e));
    else if (!head_is_inline(head))
        while (!k->ops[head_type(head)]->free_some(entry_object(e), UINT32_MAX)) {
        }
    entry_free(e);
}

void retire_index_now(struct keyspace *k, uint64_t root)
{
    struct index_walk walk = {.root = root};
    size_t freed;
    while (index_free_some(&walk, entry_free_now, k, &freed)) {
    }
}
