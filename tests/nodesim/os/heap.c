/* A process's memory, at addresses that depend only on the run. The allocator detects double
 * frees and leaks, and keeps the shadow memory (shadow.c). Guard bytes and patterns reveal reads of
 * uninitialised memory, and invalid writes by libraries, which are not instrumented. */
#include <sys/mman.h>
#include <stdckdint.h>
#include "kernel.h"

#define FIRST_ADDRESS (1ull << 37)
#define RANGE_BYTES (1ull << 33) /* the first half is for blocks, the second for mappings */
#define MAPPING_MIN_BITS 16
#define CALLERS 4
#define FRAME_WORDS_MAX 4096
#define CLASSES 128
#define QUARANTINE 32    /* blocks of one class that stay free */
#define PATTERN_MAX 2048 /* bytes of a block that get a pattern */
#define BYTE_NEW 0xaa
#define BYTE_FREED 0xdd
#define BYTE_GUARD 0xe7
#define BLOCK_MAX_BYTES (1u << 30)

enum state { FREE = 0x7f3ee000, USED, REACHED };

struct block {
    struct block *next;     /* while it is free, or waits to be scanned */
    void *callers[CALLERS]; /* of its allocation, or of its free() */
    uint32_t bytes, state;
    uint16_t class, aligned;
    alignas(16) unsigned char data[];
};

struct heap {
    char *start, *blocks_end, *mappings_end;
    struct free_list {
        struct block *first, *last;
        size_t count;
    } free[2][CLASSES];
    struct text blocks;       /* struct block *, in ascending order */
    struct text unmapped[64]; /* void *, for each power of two */
    /* The size with which each mapping was requested, by its address. */
    uint32_t mapped_bytes[RANGE_BYTES >> MAPPING_MIN_BITS];
};

static void range_map(struct heap *h)
{
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED;
    h->start = mmap(h->start, RANGE_BYTES, PROT_READ | PROT_WRITE, flags, -1, 0);
    CHECK(h->start != MAP_FAILED);
}

struct heap *heap_new(unsigned slot)
{
    struct heap *h = calloc(1, sizeof(*h));
    h->start = h->blocks_end = (char *)(FIRST_ADDRESS + slot * RANGE_BYTES);
    h->mappings_end = h->start + RANGE_BYTES / 2;
    range_map(h);
    return h;
}

void heap_free(struct heap *h)
{
    range_map(h);
    shadow_reset(h->start, RANGE_BYTES);
    free(h->blocks.data);
    for (size_t i = 0; i < count_of(h->unmapped); i++)
        free(h->unmapped[i].data);
    free(h);
}

bool allocation_fails(void)
{
    struct allocation_schedule *s = &current->process->host->allocations;
    unsigned one_in = current->process->host->allocation_fails_one_in;
    uint64_t since = ++s->calls - s->first;
    bool scheduled = s->first > 0 && s->calls >= s->first &&
                     (s->period > 0 ? since % s->period : since) < s->run;
    bool fails = scheduled || (one_in > 0 && os_below(one_in) == 0);
    s->failures += fails;
    if (fails)
        errno = ENOMEM;
    return fails;
}

/* ---- mappings ---- */

static unsigned mapping_bits(size_t bytes)
{
    return 64 - (unsigned)__builtin_clzll((bytes - 1) | ((1 << MAPPING_MIN_BITS) - 1));
}

static void *mapping_take(struct heap *h, size_t bytes)
{
    struct text *unmapped = &h->unmapped[mapping_bits(bytes)];
    if (unmapped->len > 0)
        return *(void **)(unmapped->data + (unmapped->len -= sizeof(void *)));
    void *pages = h->mappings_end;
    h->mappings_end += 1ull << mapping_bits(bytes);
    CHECK(h->mappings_end <= h->start + RANGE_BYTES);
    return pages;
}

static uint32_t *mapped_bytes(struct heap *h, const char *pages)
{
    return &h->mapped_bytes[(pages - h->start) >> MAPPING_MIN_BITS];
}

void *heap_map(struct heap *h, size_t bytes)
{
    void *pages = mapping_take(h, bytes);
    *mapped_bytes(h, pages) = (uint32_t)bytes;
    return pages;
}

/* The node also trims a mapping to align it. Such a part is not used again. */
void heap_unmap(struct heap *h, void *pages, size_t bytes)
{
    CHECK(madvise(pages, bytes, MADV_DONTNEED) == 0);
    if (bytes == 1ull << mapping_bits(bytes) || bytes == *mapped_bytes(h, pages))
        text_append(&h->unmapped[mapping_bits(bytes)], (char *)&pages, sizeof(pages));
}

void *os_mmap(void *at, size_t bytes, int protection, int flags, int fd, off_t offset)
{
    CHECK(flags & MAP_ANONYMOUS && !(flags & MAP_FIXED));
    return allocation_fails() ? MAP_FAILED : heap_map(current->process->heap, bytes);
}

int os_munmap(void *pages, size_t bytes)
{
    heap_unmap(current->process->heap, pages, bytes);
    return 0;
}

int os_mprotect(void *pages, size_t bytes, int protection)
{
    return 0;
}

/* ---- blocks ---- */

/* Four classes for each power of two, with room for the guard byte. */
static unsigned class_of(size_t bytes, size_t *capacity)
{
    unsigned shift = 61 - (unsigned)__builtin_clzll(bytes | 64);
    size_t steps = (bytes >> shift) + 1;
    *capacity = steps << shift;
    return 4 * (shift - 4) + (unsigned)steps;
}

/* Follows the frame pointers, which Lua's library does not keep. */
static inline void callers_note(struct block *b)
{
    void **frame = __builtin_frame_address(0);
    for (unsigned i = 0; i < CALLERS; i++) {
        void **outer = frame[0];
        b->callers[i] = frame[1];
        if (outer > frame && outer < frame + FRAME_WORDS_MAX)
            frame = outer;
    }
}

static struct block *block_reuse(struct free_list *list)
{
    struct block *b = list->first;
    list->first = b->next;
    list->count--;
    size_t len = smaller(b->bytes, PATTERN_MAX);
    if (len > 0 && (b->data[0] != BYTE_FREED || memcmp(b->data, b->data + 1, len - 1) != 0)) {
        struct text place = {0};
        image_describe(current->process->image, &place, b->callers, CALLERS);
        fail("write to freed memory", "%s: %u bytes, freed by\n%s", current->process->name,
             b->bytes, place.data);
    }
    return b;
}

static void *allocate(size_t bytes, bool aligned, bool zeroed)
{
    struct heap *h = current->process->heap;
    size_t capacity;
    if (allocation_fails() || bytes > BLOCK_MAX_BYTES)
        return refuse(ENOMEM), NULL;
    unsigned class = class_of(bytes, &capacity);
    struct free_list *list = &h->free[aligned][class];
    bool reuses = list->count > (bytes <= PATTERN_MAX ? QUARANTINE : bytes <= 64 * PATTERN_MAX);
    size_t untouched = reuses ? 0 : bytes & ~7ul; /* their shadow needs no page yet */
    struct block *b;
    if (reuses) {
        b = block_reuse(list);
    } else {
        uintptr_t mask = aligned ? 2 * CACHE_LINE - 1 : 15;
        b = (struct block *)(((uintptr_t)h->blocks_end + sizeof(*b) + mask) & ~mask) - 1;
        shadow_forbid(h->blocks_end, (size_t)((char *)b->data - h->blocks_end));
        shadow_forbid(b->data + untouched, capacity - untouched);
        h->blocks_end = (char *)b->data + capacity;
        CHECK(h->blocks_end <= h->start + RANGE_BYTES / 2);
        text_append(&h->blocks, (char *)&b, sizeof(b));
    }
    *b = (struct block){NULL, {0}, (uint32_t)bytes, USED, (uint16_t) class, aligned};
    callers_note(b);
    if (!zeroed)
        memset(b->data, BYTE_NEW, smaller(bytes, PATTERN_MAX));
    else if (reuses)
        memset(b->data, 0, bytes);
    b->data[bytes] = BYTE_GUARD;
    shadow_allow(b->data + untouched, bytes - untouched);
    return b->data;
}

static bool is_inside(const struct heap *h, const void *memory)
{
    return (const char *)memory >= h->start && (const char *)memory < h->blocks_end;
}

static struct block *block_of(void *memory)
{
    struct block *b = (struct block *)memory - 1;
    if (b->state != USED)
        process_crash("invalid free");
    if (b->data[b->bytes] != BYTE_GUARD)
        process_crash("heap overflow");
    return b;
}

void os_free(void *memory)
{
    struct heap *h = current->process->heap;
    if (!is_inside(h, memory)) {
        free(memory); /* from libc, as by open_memstream() */
        return;
    }
    struct block *b = block_of(memory);
    struct free_list *list = &h->free[b->aligned][b->class];
    b->state = FREE;
    shadow_forbid(b->data, b->bytes);
    callers_note(b);
    memset(b->data, BYTE_FREED, smaller(b->bytes, PATTERN_MAX));
    *(list->count++ > 0 ? &list->last->next : &list->first) = b;
    list->last = b;
}

void *os_malloc(size_t bytes)
{
    return allocate(bytes, false, false);
}

void *os_calloc(size_t count, size_t size)
{
    size_t bytes = ckd_mul(&bytes, count, size) ? SIZE_MAX : bytes;
    return allocate(bytes, false, true);
}

void *os_aligned_alloc(size_t alignment, size_t bytes)
{
    CHECK(alignment <= 2 * CACHE_LINE);
    return allocate(bytes, true, false);
}

void *os_realloc(void *memory, size_t bytes)
{
    if (memory != NULL && !is_inside(current->process->heap, memory))
        return realloc(memory, bytes);
    void *moved = allocate(bytes, false, false);
    if (moved != NULL && memory != NULL) {
        memcpy(moved, memory, smaller(bytes, block_of(memory)->bytes));
        os_free(memory);
    }
    return moved;
}

char *os_strndup(const char *text, size_t max)
{
    size_t len = strnlen(text, max);
    char *copy = allocate(len + 1, false, true);
    return copy != NULL ? memcpy(copy, text, len) : NULL;
}

char *os_strdup(const char *text)
{
    return os_strndup(text, strlen(text));
}

size_t os_malloc_usable_size(void *memory)
{
    return block_of(memory)->bytes;
}

static struct block *block_around(const struct heap *h, const void *memory)
{
    struct block **blocks = (struct block **)h->blocks.data;
    size_t low = 0, high = h->blocks.len / sizeof(*blocks);
    while (high - low > 1)
        *((void *)blocks[(low + high) / 2] <= memory ? &low : &high) = (low + high) / 2;
    return blocks[low];
}

void heap_access_fail(const char *kind, const void *memory, size_t bytes)
{
    struct text details = {0};
    if (current == NULL || !is_inside(current->process->heap, memory))
        process_crash(kind);
    const struct block *b = block_around(current->process->heap, memory);
    text_printf(&details, "  %zu bytes at offset %td of a block of %u bytes, %s by\n", bytes,
                (const unsigned char *)memory - b->data, b->bytes,
                b->state == FREE ? "freed" : "allocated");
    image_describe(current->process->image, &details, b->callers, CALLERS);
    process_crash_with(kind, details.data);
}

/* ---- leaks ---- */

static void reach(const struct heap *h, const void *from, const void *to, struct block **pending)
{
    for (void *const *word = from; (const void *)(word + 1) <= to; word++) {
        if (!is_inside(h, *word))
            continue;
        struct block *b = block_around(h, *word);
        if (b->state == USED) {
            b->state = REACHED;
            b->next = *pending;
            *pending = b;
        }
    }
}

void heap_check_leaks(struct process *p)
{
    struct heap *h = p->heap;
    struct block *pending = NULL, **blocks = (struct block **)h->blocks.data;
    struct text place = {0};
    for (const struct thread *t = p->threads; t != NULL; t = t->next) {
        if (t == current)
            continue;
        if (strncmp(t->name, "tls-", 4) != 0) /* those threads never end */
            return;                           /* its work may be unfinished */
        reach(h, t->stack_pointer, (char *)t->stack + STACK_BYTES, &pending);
    }
    reach(h, p->image->data, p->image->data_end, &pending);
    for (struct block *b; (b = pending) != NULL;) {
        pending = b->next;
        reach(h, b->data, b->data + b->bytes, &pending);
    }
    for (size_t i = 0; i < h->blocks.len / sizeof(*blocks); i++) {
        if (blocks[i]->state == USED && place.len < 1000) {
            text_printf(&place, "  %u bytes from\n", blocks[i]->bytes);
            image_describe(p->image, &place, blocks[i]->callers, CALLERS);
        }
    }
    if (place.len > 0)
        fail("leak", "%s has exited with unreachable blocks:\n%s", p->name, place.data);
}
