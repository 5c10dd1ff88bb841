/* Memory on its way out (docs/internals/dataplane-rules.md, 15): unlinked, waiting until no reader
 * can look at it, then freed in pieces by the lcore that unlinked it. Inside keyspace/ only.
 *
 * Items collect in a batch. A full batch, or on idle a partial one, gets a grace period of its own
 * (common/memory/qsbr.h) and joins a FIFO; batches whose period has passed are freed item by item.
 * Nothing here is shared between lcores but the sum of bytes. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "recycle.h"

struct ks;
struct entry;
struct qsbr_grace;

/* Empty batches at hand before a lock is taken. */
#define RETIRE_SPARE_KEPT 2

enum retire_kind {
    RETIRE_ENTRY,       /* size: bytes; an entry alone */
    RETIRE_ENTRY_VALUE, /* with its object or large string */
    RETIRE_SEGMENT,     /* size: segment bits; with chained buckets */
    RETIRE_MEMORY,      /* size: bytes */
    RETIRE_CALL,        /* size: the function that destroys it */
    RETIRE_STEPS,       /* size: the function that frees a part of it */
    RETIRE_INDEX,       /* retire_index()'s */
};

#define RETIRE_BATCH_ITEMS 512

struct retired_item {
    uint64_t pointer;
    uint64_t size;
};

struct retire_batch {
    struct retire_batch *next;
    struct qsbr_grace *grace; /* NULL: not handed over */
    uint32_t count;
    uint32_t done; /* items freed */
    size_t bytes;
    int64_t opened_ms;
    uint8_t kinds[RETIRE_BATCH_ITEMS];
    struct retired_item items[RETIRE_BATCH_ITEMS];
};

struct retire {
    struct recycle recycle;            /* small entries that others have replaced */
    struct retire_batch *open;         /* collecting */
    struct retire_batch *first, *last; /* full or handed over, oldest first */
    struct retire_batch *fresh;        /* the first that is not handed over */
    struct retire_batch *spare;        /* empty ones */
    uint32_t spare_count;
    int64_t tidied_ms;             /* ks_mem_tidy() */
    uint32_t due;                  /* elements that came since the last retire_run(), about */
    void *value;                   /* being freed in pieces: a detached value … */
    size_t value_left;             /* … elements of an aggregate … */
    size_t value_bytes;            /* … their share of the retired bytes … */
    uint32_t value_head;           /* … type and encoding of its entry */
    uint64_t walk_root, walk_next; /* … or an index … */
    uint32_t walk_epoch;           /* … its epoch … */
    bool walk_used;                /* … and whether it is among k->dropped_parts */
    bool after_flush;              /* flushed data may be waiting to be freed */
    int64_t allocated;             /* flush_allocated_bytes() after the last run, if after_flush */
    uint64_t batches_closed, batches_freed;
    uint64_t flushed_batch; /* the last batch with flushed data, counted from 1 */
};

/* False: out of memory. */
bool retire_init(struct retire *retire);
/* Keeps an empty batch ready; false: out of memory. Outside locks. */
bool retire_refill(struct retire *retire);

/* bytes: what leaves the used bytes for the retired ones. */
void retire_item(struct ks *ks, enum retire_kind kind, uint64_t pointer, uint64_t size,
                 size_t bytes);
/* The same for an entry alone that another one has replaced; the caller sees to the used bytes. */
void retire_replaced_slowly(struct ks *ks, struct entry *e, size_t size);
static inline void retire_replaced(struct ks *ks, struct retire *retire, struct entry *e,
                                   size_t size)
{
    if (likely_false(size > KS_MEM_SMALL_MAX ||
                     !recycle_put(&retire->recycle, e, ks_mem_class(size))))
        retire_replaced_slowly(ks, e, size);
}
/* An index of a slot that had this epoch, with its entries. Their bytes count as used until they
 * are freed, unless FLUSHALL has counted them as gone. */
void retire_index(struct ks *ks, uint64_t root, uint32_t epoch);

/* The same for a part of flushed data, whose bytes are not counted. */
void retire_flushed(struct ks *ks, enum retire_kind kind, uint64_t pointer, uint64_t size);
/* Appends the open batch to the FIFO. */
void retire_batch_close(struct retire *retire);
