#include "byte_chain.h"
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "copy_cold.h"
#include "cpu.h"
#include "hot.h"

#define PREFETCH_BYTES 512 /* ahead of a short append */
#define SPARES_MAX 32
#define COLD_BYTES (32 * 1024) /* a longer copy prefetches its destination */

/* Outlives the chain. */
struct chain_shared {
    _Atomic(uint64_t) alive; /* blocks of the chain, and the chain; the last frees it */
    _Atomic(uint64_t) read;  /* where the block begins that the first of the readers stands in */
    _Atomic(uint64_t) full;  /* where the last block begins; w: writer, r: any; a hint */
};

struct chain_block {
    struct chain_shared *shared;
    _Atomic(uint32_t) refs;             /* the last to let go releases next, and one hold */
    _Atomic(uint32_t) holds;            /* on the bytes alone; the last to let go frees */
    _Atomic(uint32_t) len;              /* w: writer (release), r: readers (acquire) */
    _Atomic(struct chain_block *) next; /* the same; holds a reference */
    uint64_t offset;                    /* of its first byte */
    uint32_t size;                      /* of data */
    uint8_t data[];
};

struct byte_chain {
    /* The fields up to `head` share a cache line, because the log's writer often changes cores. */
    _Alignas(CACHE_LINE) uint32_t block_bytes;
    struct chain_block *tail; /* has the end; w: writer */
    struct chain_block *last; /* has the end of the reserved bytes; w: writer */
    uint64_t last_offset;     /* last->offset, without a miss on that block; w: writer */
    uint64_t reserved_end;    /* w: writer */
    _Atomic(uint64_t) end;    /* w: writer (release), r: any (acquire) */
    _Atomic(uint64_t) start;  /* w: writer, under lock; r: any */
    struct chain_block *head; /* under lock; holds the chain's reference */
    atomic_flag lock;
    struct chain_shared *shared;
    /* Memory for the next blocks; w: writer. */
    size_t spare_count, spares_wanted;
    struct chain_block *spares[SPARES_MAX];
};

static void chain_lock(struct byte_chain *c)
{
    while (atomic_flag_test_and_set_explicit(&c->lock, memory_order_acquire))
        cpu_relax();
}

static void chain_unlock(struct byte_chain *c)
{
    atomic_flag_clear_explicit(&c->lock, memory_order_release);
}

static struct chain_block *block_new(struct byte_chain *c, uint64_t offset)
{
    struct chain_block *b =
        c->spare_count > 0 ? c->spares[--c->spare_count] : malloc(sizeof(*b) + c->block_bytes);
    if (b == NULL)
        return NULL;
    b->shared = c->shared;
    atomic_fetch_add_explicit(&b->shared->alive, 1, memory_order_relaxed);
    atomic_init(&b->refs, 1);
    atomic_init(&b->holds, 1);
    atomic_init(&b->len, 0);
    atomic_init(&b->next, NULL);
    b->offset = offset;
    b->size = c->block_bytes;
    return b;
}

static void alive_drop(struct chain_shared *shared)
{
    if (atomic_fetch_sub_explicit(&shared->alive, 1, memory_order_acq_rel) == 1)
        free(shared);
}

static void block_get(struct chain_block *b)
{
    atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
}

static void block_release(void *block)
{
    struct chain_block *b = block;
    if (atomic_fetch_sub_explicit(&b->holds, 1, memory_order_acq_rel) != 1)
        return;
    alive_drop(b->shared);
    free(b);
}

/* Acquire and release: what others did with the block comes before it is freed. */
static void block_put(struct chain_block *b)
{
    while (b != NULL && atomic_fetch_sub_explicit(&b->refs, 1, memory_order_acq_rel) == 1) {
        struct chain_block *next = atomic_load_explicit(&b->next, memory_order_relaxed);
        block_release(b);
        b = next;
    }
}

struct byte_chain *byte_chain_new(uint64_t offset, uint32_t block_bytes)
{
    struct byte_chain *c = aligned_alloc(_Alignof(struct byte_chain), sizeof(*c));
    if (c == NULL)
        return NULL;
    memset(c, 0, sizeof(*c));
    c->block_bytes = block_bytes;
    c->shared = calloc(1, sizeof(*c->shared));
    if (c->shared != NULL) {
        atomic_init(&c->shared->alive, 1);
        atomic_init(&c->shared->read, offset);
        atomic_init(&c->shared->full, offset);
        c->head = c->tail = c->last = block_new(c, offset);
    }
    if (c->head == NULL) {
        free(c->shared);
        free(c);
        return NULL;
    }
    atomic_init(&c->start, offset);
    atomic_init(&c->end, offset);
    c->reserved_end = c->last_offset = offset;
    atomic_flag_clear(&c->lock);
    return c;
}

static void spares_free(struct byte_chain *c)
{
    while (c->spare_count > 0)
        free(c->spares[--c->spare_count]);
}

void byte_chain_free(struct byte_chain *c)
{
    if (c == NULL)
        return;
    block_put(c->head);
    alive_drop(c->shared);
    spares_free(c);
    free(c);
}

uint64_t byte_chain_held(const struct byte_chain *c)
{
    return (atomic_load_explicit(&c->shared->alive, memory_order_relaxed) - 1) * c->block_bytes;
}

uint64_t byte_chain_unread(const struct byte_chain *c)
{
    return byte_chain_end(c) - atomic_load_explicit(&c->shared->read, memory_order_relaxed);
}

uint64_t byte_chain_start(const struct byte_chain *c)
{
    return atomic_load_explicit(&c->start, memory_order_acquire);
}

uint64_t byte_chain_end(const struct byte_chain *c)
{
    return atomic_load_explicit(&c->end, memory_order_acquire);
}

/* A row of blocks for len bytes behind the tail's room; NULL: out of memory. */
static struct chain_block *blocks_for(struct byte_chain *c, size_t len, uint64_t offset)
{
    struct chain_block *first = NULL, *last = NULL;
    size_t twice = 2 * len / c->block_bytes;
    c->spares_wanted = twice < SPARES_MAX ? twice + 1 : SPARES_MAX;
    for (size_t done = 0; done < len; done += c->block_bytes) {
        struct chain_block *b = block_new(c, offset + done);
        if (b == NULL) {
            block_put(first);
            return NULL;
        }
        if (last == NULL)
            first = b;
        else
            atomic_store_explicit(&last->next, b, memory_order_relaxed);
        last = b;
    }
    return first;
}

bool byte_chain_reserve(struct byte_chain *c, size_t len, struct chain_space *space)
{
    uint32_t used = (uint32_t)(c->reserved_end - c->last_offset);
    size_t room = c->block_bytes - used;
    *space = (struct chain_space){.block = c->last, .at = used};
    if (len > room) {
        struct chain_block *more = blocks_for(c, len - room, c->reserved_end + room);
        if (more == NULL)
            return false;
        atomic_store_explicit(&c->last->next, more, memory_order_release);
        for (; more != NULL; more = atomic_load_explicit(&more->next, memory_order_relaxed))
            c->last = more;
        c->last_offset = c->last->offset;
    }
    c->reserved_end += len;
    return true;
}

uint64_t byte_chain_reserved_end(const struct byte_chain *c)
{
    return c->reserved_end;
}

/* The blocks need no reference, because the chain keeps every block from its tail on. */
void chain_space_fill(struct chain_space *space, const void *data, size_t len)
{
    const bool large = len >= COLD_BYTES;
    for (const uint8_t *from = data; len > 0;) {
        if (space->at == space->block->size)
            *space = (struct chain_space){
                .block = atomic_load_explicit(&space->block->next, memory_order_relaxed)};
        size_t room = space->block->size - space->at, part = len < room ? len : room;
        if (likely_false(large))
            copy_cold(space->block->data + space->at, from, part, part);
        else
            memcpy(space->block->data + space->at, from, part);
        space->at += (uint32_t)part;
        from += part;
        len -= part;
    }
}

void byte_chain_publish(struct byte_chain *c, uint64_t end)
{
    for (;;) {
        struct chain_block *b = c->tail;
        uint64_t len = end - b->offset;
        atomic_store_explicit(&b->len, len < b->size ? (uint32_t)len : b->size,
                              memory_order_release);
        if (len <= b->size)
            break;
        c->tail = atomic_load_explicit(&b->next, memory_order_relaxed);
        atomic_store_explicit(&c->shared->full, c->tail->offset, memory_order_relaxed);
    }
    atomic_store_explicit(&c->end, end, memory_order_release);
}

hot_noinline static bool append_across_blocks(struct byte_chain *c, const void *data, size_t len)
{
    struct chain_space space;
    if (!byte_chain_reserve(c, len, &space))
        return false;
    chain_space_fill(&space, data, len);
    byte_chain_publish(c, c->reserved_end);
    return true;
}

bool byte_chain_append(struct byte_chain *c, const void *data, size_t len)
{
    struct chain_block *b = c->tail;
    uint32_t used = atomic_load_explicit(&b->len, memory_order_relaxed);
    if (likely_false(len > b->size - used))
        return append_across_blocks(c, data, len);
    uint64_t end = atomic_load_explicit(&c->end, memory_order_relaxed);
    if (len + PREFETCH_BYTES < b->size - used)
        __builtin_prefetch(b->data + used + len + PREFETCH_BYTES, 1);
    if (len > 0)
        memcpy(b->data + used, data, len);
    atomic_store_explicit(&b->len, used + (uint32_t)len, memory_order_release);
    atomic_store_explicit(&c->end, end + len, memory_order_release);
    c->reserved_end = end + len;
    return true;
}

/* Takes a block that the chain has just forgotten as a spare. Returns false if a reader or a
 * queue still uses it. Acquire: their last accesses come before its reuse. `refs` is loaded first,
 * because only a reader can add a hold. */
static bool spare_take(struct byte_chain *c, struct chain_block *b)
{
    if (c->spare_count >= c->spares_wanted ||
        atomic_load_explicit(&b->refs, memory_order_acquire) > 1 ||
        atomic_load_explicit(&b->holds, memory_order_acquire) > 1)
        return false;
    block_put(atomic_load_explicit(&b->next, memory_order_relaxed));
    alive_drop(c->shared);
    c->spares[c->spare_count++] = b;
    return true;
}

static void trim(struct byte_chain *c, uint64_t offset, bool recycle)
{
    while (atomic_load_explicit(&c->start, memory_order_relaxed) + c->block_bytes <= offset &&
           c->head != c->tail) {
        struct chain_block *b = c->head;
        struct chain_block *next = atomic_load_explicit(&b->next, memory_order_relaxed);
        chain_lock(c);
        block_get(next);
        c->head = next;
        atomic_store_explicit(&c->start, next->offset, memory_order_release);
        chain_unlock(c);
        if (!recycle || !spare_take(c, b))
            block_put(b);
    }
}

void byte_chain_trim(struct byte_chain *c, uint64_t offset)
{
    trim(c, offset, false);
    spares_free(c);
}

void byte_chain_recycle(struct byte_chain *c, uint64_t offset)
{
    trim(c, offset, true);
}

/* ---- readers ---- */

bool chain_reader_open(struct chain_reader *r, struct byte_chain *c, uint64_t offset)
{
    r->block = NULL;
    r->offset = offset;
    if (offset > byte_chain_end(c))
        return false;
    chain_lock(c);
    struct chain_block *b = c->head;
    bool kept = offset >= b->offset;
    if (kept)
        block_get(b);
    chain_unlock(c);
    if (!kept)
        return false;
    while (offset - b->offset >= c->block_bytes) {
        struct chain_block *next = atomic_load_explicit(&b->next, memory_order_acquire);
        if (next == NULL)
            break; /* at the very end of a full block */
        block_get(next);
        block_put(b);
        b = next;
    }
    r->block = b;
    return true;
}

void chain_reader_copy(struct chain_reader *r, const struct chain_reader *from)
{
    *r = *from;
    block_get(r->block);
}

void chain_reader_close(struct chain_reader *r)
{
    block_put(r->block);
    r->block = NULL;
}

bool chain_reader_is_in(const struct chain_reader *r, const struct byte_chain *c)
{
    return r->block->shared == c->shared;
}

uint64_t chain_reader_known_end(const struct chain_reader *r)
{
    return atomic_load_explicit(&r->block->shared->full, memory_order_relaxed);
}

/* Two that do so at once may leave the smaller offset; the next block makes it good. */
static void read_tell(const struct chain_block *b)
{
    if (b->offset > atomic_load_explicit(&b->shared->read, memory_order_relaxed))
        atomic_store_explicit(&b->shared->read, b->offset, memory_order_relaxed);
}

/* Blocks are linked before they are filled: only a full one is left. */
struct slice chain_reader_peek(struct chain_reader *r)
{
    struct chain_block *b = r->block;
    size_t at = (size_t)(r->offset - b->offset);
    struct chain_block *next =
        at == b->size ? atomic_load_explicit(&b->next, memory_order_acquire) : NULL;
    if (next != NULL) {
        block_get(next);
        block_put(b);
        r->block = b = next;
        at = 0;
        read_tell(b);
    }
    return slice_from(b->data + at, atomic_load_explicit(&b->len, memory_order_acquire) - at);
}

void chain_reader_skip(struct chain_reader *r, size_t len)
{
    r->offset += len;
}

size_t chain_reader_queue(struct chain_reader *r, struct outbuf *out, size_t max)
{
    size_t queued = 0;
    while (queued < max) {
        struct slice part = chain_reader_peek(r);
        if (part.len == 0)
            break;
        if (part.len > max - queued)
            part.len = max - queued;
        atomic_fetch_add_explicit(&r->block->holds, 1, memory_order_relaxed);
        outbuf_append_ref(out, part.data, part.len, block_release, r->block);
        r->offset += part.len;
        queued += part.len;
    }
    return queued;
}
