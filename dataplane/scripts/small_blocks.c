#include "small_blocks.h"
#include <stdlib.h>
#include <string.h>
#include "reserve.h"

static_assert(2 * SMALL_BYTES_MAX <= SMALL_SLAB_BYTES, "slab_class() needs a second block");

static size_t slab_class(const struct small_slab *slab)
{
    return (size_t)__builtin_ctzll(slab->all - 1);
}

static void slab_prefetch(const char *slab)
{
    for (size_t at = 0; at < SMALL_SLAB_BYTES; at += 64)
        __builtin_prefetch(slab + at);
}

void small_blocks_init(struct small_blocks *b)
{
    const size_t bytes = SMALL_SLABS * SMALL_SLAB_BYTES;
    b->arena = reserve_can_map(RESERVE_DATA_HEADROOM + bytes) ? malloc(bytes) : NULL;
    if (!b->arena)
        return;
    b->arena_bytes = bytes;
    memset(b->usable[0], 0xff, sizeof(b->usable[0]));
    b->usable_words[0] = UINT32_MAX;
}

static void usable_add(struct small_blocks *b, size_t size_class, size_t index)
{
    b->usable[size_class][index / 64] |= UINT64_C(1) << index % 64;
    b->usable_words[size_class] |= 1u << index / 64;
}

static void usable_remove(struct small_blocks *b, size_t size_class, size_t index)
{
    b->usable[size_class][index / 64] &= ~(UINT64_C(1) << index % 64);
    if (b->usable[size_class][index / 64] == 0)
        b->usable_words[size_class] &= ~(1u << index / 64);
}

static uint64_t all_blocks_of(size_t size_class)
{
    uint64_t all = 1;
    for (size_t shift = size_class; shift < 64; shift *= 2)
        all |= all << shift;
    return all & UINT64_MAX >> (size_class - 1); /* the last block must end within the slab */
}

/* Gives a class the free blocks of the first slab that it can use, if there is one. */
static void class_refill(struct small_blocks *b, size_t size_class)
{
    uint32_t words = b->usable_words[size_class] | b->usable_words[0];
    if (words == 0)
        return;
    size_t word = (size_t)__builtin_ctz(words);
    size_t index =
        64 * word + (size_t)__builtin_ctzll(b->usable[size_class][word] | b->usable[0][word]);
    struct small_slab *slab = &b->slabs[index];
    bool empty = slab->free == slab->all;
    usable_remove(b, empty ? 0 : size_class, index);
    if (empty)
        slab->free = slab->all = all_blocks_of(size_class);
    b->classes[size_class] = (struct small_class){b->arena + index * SMALL_SLAB_BYTES, slab->free};
    slab->free = 0;
    if (empty)
        slab_prefetch(b->classes[size_class].slab);
}

void *small_blocks_alloc(struct small_blocks *b, size_t bytes)
{
    if (bytes > SMALL_BYTES_MAX)
        return malloc(bytes);
    if (b->classes[small_class_of(bytes)].free == 0)
        class_refill(b, small_class_of(bytes));
    void *memory = small_blocks_take(b, bytes);
    return memory ? memory : malloc(bytes);
}

void small_blocks_free(struct small_blocks *b, void *memory)
{
    size_t at = small_offset_of(b, memory), index = at / SMALL_SLAB_BYTES;
    if (at >= b->arena_bytes) {
        free(memory);
        return;
    }
    struct small_slab *slab = &b->slabs[index];
    if (slab->free == 0) {
        usable_add(b, slab_class(slab), index);
        slab_prefetch(b->arena + index * SMALL_SLAB_BYTES); /* the sweep visits the others next */
    }
    slab->free |= UINT64_C(1) << at / SMALL_STEP % 64;
    if (slab->free == slab->all) {
        usable_remove(b, slab_class(slab), index);
        usable_add(b, 0, index);
    }
}

void *small_blocks_resize(struct small_blocks *b, void *old, size_t old_bytes, size_t bytes)
{
    if (small_offset_of(b, old) >= b->arena_bytes)
        return realloc(old, bytes);
    void *memory = small_blocks_alloc(b, bytes);
    if (!memory)
        return NULL;
    memcpy(memory, old, old_bytes < bytes ? old_bytes : bytes);
    small_blocks_free(b, old);
    return memory;
}

void small_blocks_fini(struct small_blocks *b)
{
    free(b->arena);
}
