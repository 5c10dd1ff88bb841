#include "outbuf.h"
#include <stdlib.h>
#include "cpu.h"
#include "hot.h"
#include "outbuf_shared.h"
#include "reserve.h"

#define BLOCK_FIRST_SIZE 512
#define BLOCK_SECOND_SIZE 4096
#define BLOCK_LATER_SIZE 16384
/* A queue that may fail uses the reserve up to this size: enough for errors and INFO. */
#define RESERVE_QUEUE_MAX 32768

_Static_assert(BLOCK_LATER_SIZE - sizeof(struct outbuf_block) >= OUTBUF_EXACT_MAX,
               "reserve_exact must fit into one block");

/* A block whose bytes belong to somebody else. The two kinds are told apart by where data points.
 */
struct outbuf_ref {
    struct outbuf_block block;
    void (*release)(void *arg); /* NULL: a later piece of the same reference releases it, or done */
    void *arg;
    size_t earlier_bytes; /* of freed references to the same memory, which this one still holds */
    bool shared;          /* outbuf_shared.h */
};

static bool block_is_ref(const struct outbuf_block *block)
{
    return block->data != (const uint8_t *)(block + 1);
}

static bool block_is_shared(const struct outbuf_block *block)
{
    return block_is_ref(block) && ((const struct outbuf_ref *)block)->shared;
}

static size_t ref_held_bytes(const struct outbuf_ref *ref)
{
    return ref->block.len + ref->earlier_bytes;
}

static size_t block_mem_bytes(const struct outbuf_block *block)
{
    if (block_is_shared(block))
        return sizeof(struct outbuf_ref);
    if (block_is_ref(block))
        return sizeof(struct outbuf_ref) + ref_held_bytes((const struct outbuf_ref *)block);
    return sizeof(*block) + block->capacity;
}

/* Small queues stay small; a queue that grows, or one large reply, gets large blocks. Between two
 * references there is often no more than a header. */
static size_t block_size_for(const struct outbuf *out, size_t want)
{
    const struct outbuf_block *tail = out->tail;
    size_t need = want + sizeof(struct outbuf_block);
    if ((!tail || block_is_ref(tail)) && need <= BLOCK_FIRST_SIZE)
        return BLOCK_FIRST_SIZE;
    if ((out->block_count <= 1 || block_is_ref(tail) || tail->capacity < BLOCK_FIRST_SIZE) &&
        need <= BLOCK_SECOND_SIZE)
        return BLOCK_SECOND_SIZE;
    return BLOCK_LATER_SIZE;
}

static void block_link(struct outbuf *out, struct outbuf_block *block)
{
    block->next = NULL;
    block->prev = out->tail;
    if (out->tail)
        out->tail->next = block;
    else
        out->head = block;
    out->tail = block;
    out->block_count++;
    out->mem_bytes += block_mem_bytes(block);
}

static void ref_release(struct outbuf_block *block)
{
    struct outbuf_ref *ref = container_from(block, struct outbuf_ref, block);
    void (*release)(void *) = ref->release;
    ref->release = NULL;
    if (release)
        release(ref->arg);
}

/* Adjacent references with one owner are parts of one value, which stays allocated until the last
 * of them is released. So the next one is charged for the part that leaves. */
static void ref_pass_charge(struct outbuf *out, const struct outbuf_ref *ref)
{
    if (!ref->block.next || !block_is_ref(ref->block.next) || ref->shared)
        return;
    struct outbuf_ref *next = container_from(ref->block.next, struct outbuf_ref, block);
    if (next->arg != ref->arg || !next->release)
        return;
    next->earlier_bytes = ref_held_bytes(ref);
    out->mem_bytes += next->earlier_bytes;
}

/* Unlinks and frees; a reference is released first. */
static void block_free(struct outbuf *out, struct outbuf_block *block)
{
    if (block->prev)
        block->prev->next = block->next;
    else
        out->head = block->next;
    if (block->next)
        block->next->prev = block->prev;
    else
        out->tail = block->prev;
    out->block_count--;
    out->mem_bytes -= block_mem_bytes(block);
    if (block_is_ref(block)) {
        struct outbuf_ref *ref = container_from(block, struct outbuf_ref, block);
        ref_pass_charge(out, ref);
        ref_release(block);
        free(ref);
    } else {
        free(block);
    }
}

void outbuf_init(struct outbuf *out)
{
    *out = (struct outbuf){0};
}

void outbuf_clear(struct outbuf *out)
{
    while (out->head)
        block_free(out, out->head);
    out->head_skip = 0;
    out->len = 0;
}

/* The tail loses its room, so that the inline functions need not test the flag. */
void outbuf_fail(struct outbuf *out)
{
    out->failed = true;
    if (!out->tail)
        return;
    out->mem_bytes -= outbuf_tail_room(out);
    out->tail->capacity = out->tail->len;
}

/* Returns NULL if the queue has failed, now or earlier. */
static void *block_alloc(struct outbuf *out, size_t size)
{
    if (likely_false(out->failed))
        return NULL;
    if (!out->may_fail)
        return must_malloc(size);
    void *block = out->mem_bytes < RESERVE_QUEUE_MAX ? reserve_malloc(size) : malloc(size);
    if (likely_false(!block))
        outbuf_fail(out);
    return block;
}

void outbuf_reuse(struct outbuf *out)
{
    struct outbuf_block *kept = out->failed ? NULL : out->tail;
    while (kept && (block_is_ref(kept) || kept->capacity > OUTBUF_KEPT_MAX))
        kept = kept->prev;
    while (out->tail != kept)
        block_free(out, out->tail);
    while (out->head != kept)
        block_free(out, out->head);
    if (kept)
        kept->len = 0;
    out->head_skip = 0;
    out->len = 0;
}

uint8_t *outbuf_grow(struct outbuf *out, size_t want)
{
    CHECK(want <= OUTBUF_EXACT_MAX);
    size_t size = block_size_for(out, want);
    struct outbuf_block *block = block_alloc(out, size);
    if (!block)
        return NULL;
    block->data = (uint8_t *)(block + 1);
    block->len = 0;
    block->capacity = (uint32_t)(size - sizeof(*block));
    block_link(out, block);
    return block->data;
}

uint8_t *outbuf_reserve(struct outbuf *out, size_t want, size_t *got)
{
    CHECK(want > 0);
    *got = 0;
    if (outbuf_tail_room(out) == 0 &&
        !outbuf_grow(out, want < OUTBUF_EXACT_MAX ? want : OUTBUF_EXACT_MAX))
        return NULL;
    size_t room = outbuf_tail_room(out);
    *got = want < room ? want : room;
    return out->tail->data + out->tail->len;
}

void outbuf_append_slow(struct outbuf *out, const uint8_t *data, size_t len)
{
    while (len > 0) {
        size_t got;
        uint8_t *dst = outbuf_reserve(out, len, &got);
        if (!dst)
            return;
        memcpy(dst, data, got);
        outbuf_commit(out, got);
        data += got;
        len -= got;
    }
}

void outbuf_append_ref(struct outbuf *out, const uint8_t *data, size_t len,
                       void (*release)(void *arg), void *arg)
{
    /* Offsets inside a block have 32 bits; blocks leave in order, so the last piece releases. */
    while (len > 0) {
        size_t piece = len < UINT32_MAX ? len : UINT32_MAX;
        struct outbuf_ref *ref = block_alloc(out, sizeof(*ref));
        if (!ref)
            break;
        ref->block.data = (uint8_t *)(uintptr_t)data;
        ref->block.len = (uint32_t)piece;
        ref->block.capacity = (uint32_t)piece;
        ref->release = piece == len ? release : NULL;
        ref->arg = arg;
        ref->earlier_bytes = 0;
        ref->shared = false;
        block_link(out, &ref->block);
        out->len += piece;
        data += piece;
        len -= piece;
        if (len == 0)
            return;
    }
    if (release)
        release(arg);
}

void outbuf_shared_release(struct outbuf_shared *shared)
{
    if (--shared->references == 0)
        shared->free(shared);
}

static void shared_release(void *shared)
{
    outbuf_shared_release(shared);
}

bool outbuf_ends_with_shared(const struct outbuf *out, const struct outbuf_shared *shared)
{
    return out->tail && block_is_shared(out->tail) &&
           ((const struct outbuf_ref *)out->tail)->arg == shared;
}

void outbuf_append_shared(struct outbuf *out, struct slice bytes, struct outbuf_shared *shared)
{
    while (bytes.len > 0 && !out->failed) {
        struct outbuf_block *tail = out->tail;
        bool continues = outbuf_ends_with_shared(out, shared) &&
                         tail->data + tail->len == bytes.data && tail->len < UINT32_MAX;
        if (!continues) {
            struct outbuf_ref *ref = block_alloc(out, sizeof(*ref));
            if (!ref)
                return;
            *ref = (struct outbuf_ref){.block.data = (uint8_t *)(uintptr_t)bytes.data,
                                       .release = shared_release,
                                       .arg = shared,
                                       .shared = true};
            shared->references++;
            tail = &ref->block;
            block_link(out, tail);
        }
        uint32_t room = UINT32_MAX - tail->len;
        uint32_t len = bytes.len < room ? (uint32_t)bytes.len : room;
        tail->len += len;
        tail->capacity = tail->len;
        out->len += len;
        bytes = slice_from(bytes.data + len, bytes.len - len);
    }
}

void outbuf_splice(struct outbuf *out, struct outbuf *from)
{
    CHECK(from->head_skip == 0);
    if (likely_false(from->failed || out->failed)) {
        outbuf_clear(from);
        outbuf_fail(out);
    }
    if (!from->head)
        return;
    from->head->prev = out->tail;
    if (out->tail)
        out->tail->next = from->head;
    else
        out->head = from->head;
    out->tail = from->tail;
    out->block_count += from->block_count;
    out->len += from->len;
    out->mem_bytes += from->mem_bytes;
    *from = (struct outbuf){.may_fail = from->may_fail};
}

void outbuf_truncate(struct outbuf *out, size_t len)
{
    CHECK(len <= out->len);
    out->len -= len;
    if (out->len == 0) {
        outbuf_clear(out);
        return;
    }
    while (len > 0 && out->tail->len <= len) {
        len -= out->tail->len;
        block_free(out, out->tail);
    }
    if (len > 0) {
        struct outbuf_block *block = out->tail;
        CHECK(!block_is_ref(block) || block_is_shared(block));
        block->len -= (uint32_t)len;
        if (block_is_shared(block))
            block->capacity = block->len;
    }
    if (likely_false(out->failed))
        outbuf_fail(out);
}

void outbuf_split(struct outbuf *out, size_t len, struct outbuf *to)
{
    CHECK(len <= out->len && !to->head);
    struct outbuf whole = {0};
    /* The head block stays if bytes were dropped from it: a cursor may stand in it. */
    while (len > 0 && out->tail->len <= len && (out->tail != out->head || out->head_skip == 0)) {
        struct outbuf_block *block = out->tail;
        size_t mem_bytes = block_mem_bytes(block);
        out->tail = block->prev;
        *(out->tail ? &out->tail->next : &out->head) = NULL;
        out->block_count--;
        out->mem_bytes -= mem_bytes;
        out->len -= block->len;
        len -= block->len;
        block->prev = NULL;
        block->next = whole.head;
        *(whole.head ? &whole.head->prev : &whole.tail) = block;
        whole.head = block;
        whole.block_count++;
        whole.mem_bytes += mem_bytes;
        whole.len += block->len;
    }
    if (len > 0)
        outbuf_append(to, out->tail->data + out->tail->len - len, len);
    outbuf_truncate(out, len);
    outbuf_splice(to, &whole);
}

void outbuf_cursor_reset(const struct outbuf *out, struct outbuf_cursor *cursor)
{
    cursor->block = out->head;
    cursor->block_offset = out->head_skip;
}

/* A cursor that was reset on an empty queue starts at the head that came since. */
static struct outbuf_cursor cursor_resolve(const struct outbuf *out,
                                           const struct outbuf_cursor *cursor)
{
    struct outbuf_cursor place = *cursor;
    if (!place.block)
        outbuf_cursor_reset(out, &place);
    return place;
}

/* TCP copies a long block one segment at a time, and the CPU's prefetcher stops at each page
 * boundary. The blocks of the replication log were also written by other cores. */
static hot_inline void next_page_prefetch(const struct outbuf_block *block, size_t offset,
                                          size_t len)
{
    enum { PAGE_BYTES = 4096 };
    if (likely_true(offset + PAGE_BYTES + len > block->len) || len > PAGE_BYTES)
        return;
    for (size_t at = 0; at < len; at += CACHE_LINE)
        cpu_prefetch_l2(block->data + offset + PAGE_BYTES + at);
}

void outbuf_copy(const struct outbuf *out, struct outbuf_cursor *cursor, uint8_t *dst, size_t len)
{
    *cursor = cursor_resolve(out, cursor);
    while (len > 0) {
        struct outbuf_block *block = cursor->block;
        CHECK(block);
        size_t piece = block->len - cursor->block_offset;
        if (piece == 0) {
            cursor->block = block->next;
            cursor->block_offset = 0;
            continue;
        }
        if (piece > len)
            piece = len;
        next_page_prefetch(block, cursor->block_offset, piece);
        memcpy(dst, block->data + cursor->block_offset, piece);
        cursor->block_offset += (uint32_t)piece;
        dst += piece;
        len -= piece;
    }
}

void outbuf_skip(const struct outbuf *out, struct outbuf_cursor *cursor, size_t len)
{
    *cursor = cursor_resolve(out, cursor);
    while (cursor->block->len == cursor->block_offset) {
        cursor->block = cursor->block->next;
        cursor->block_offset = 0;
    }
    CHECK(len <= cursor->block->len - cursor->block_offset);
    cursor->block_offset += (uint32_t)len;
}

struct slice outbuf_peek(const struct outbuf *out, const struct outbuf_cursor *cursor)
{
    struct outbuf_cursor place = cursor_resolve(out, cursor);
    while (place.block && place.block->len == place.block_offset) {
        place.block = place.block->next;
        place.block_offset = 0;
    }
    if (!place.block)
        return slice_from(NULL, 0);
    return slice_from(place.block->data + place.block_offset,
                      place.block->len - place.block_offset);
}

void outbuf_seek(const struct outbuf *out, struct outbuf_cursor *cursor, size_t offset)
{
    CHECK(offset <= out->len);
    outbuf_cursor_reset(out, cursor);
    while (offset > 0) {
        size_t left = cursor->block->len - cursor->block_offset;
        if (offset <= left) {
            cursor->block_offset += (uint32_t)offset;
            return;
        }
        offset -= left;
        cursor->block = cursor->block->next;
        cursor->block_offset = 0;
    }
}

void outbuf_drop(struct outbuf *out, size_t len)
{
    CHECK(len <= out->len);
    if (len == 0)
        return;
    out->len -= len;
    if (out->len == 0) {
        outbuf_clear(out);
        return;
    }
    while (len > 0) {
        struct outbuf_block *block = out->head;
        size_t left = block->len - out->head_skip;
        if (len <= left) {
            out->head_skip += (uint32_t)len;
            break;
        }
        len -= left;
        block_free(out, block);
        out->head_skip = 0;
    }
    if (out->head_skip == out->head->len && block_is_ref(out->head))
        ref_release(out->head);
}

size_t outbuf_take(struct outbuf *out, uint8_t *dst, size_t max)
{
    struct outbuf_cursor cursor;
    size_t len = out->len < max ? out->len : max;
    outbuf_cursor_reset(out, &cursor);
    outbuf_copy(out, &cursor, dst, len);
    outbuf_drop(out, len);
    return len;
}
