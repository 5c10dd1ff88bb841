/* Shadow memory: detects data races and uses after free, and undoes an execution's writes. */
#include <malloc.h>
#include <string.h>
#include "model_private.h"

#define WORDS_MAX 32768
#define TABLE_SIZE (2 * WORDS_MAX)
#define ACCESSES_MAX (4 * WORDS_MAX)
#define HEAP_BYTES (1024 * 1024)
#define HEAP_ALIGNMENT 64

/* A thread's latest access of one kind to some bytes of a word. */
struct access {
    struct access *next;
    uint16_t time;
    uint8_t thread, kind, mask;
};

/* An aligned word of 8 bytes that the execution has accessed. */
struct word {
    uint8_t *address;
    struct word **table_slot;
    struct access *accesses;
    struct location *locations[8]; /* by offset */
    uint8_t original[8];
    uint8_t written; /* mask of the bytes that are saved in original */
};

struct range {
    uintptr_t start;
    size_t bytes;
};

static struct word words[WORDS_MAX];
static struct word *table[TABLE_SIZE];
static struct access accesses[ACCESSES_MAX];
static unsigned word_count, access_count;
static struct range ignored[4];
static unsigned ignored_count;
static alignas(HEAP_ALIGNMENT) uint8_t heaps[THREADS][HEAP_BYTES];
static size_t heap_used[THREADS];

void model_ignore(const void *start, size_t bytes)
{
    search_require(ignored_count < sizeof(ignored) / sizeof(ignored[0]), "too many ignored ranges");
    ignored[ignored_count++] = (struct range){(uintptr_t)start, bytes};
}

bool shadow_tracks(const void *address)
{
    for (unsigned i = 0; i < ignored_count; i++)
        if ((uintptr_t)address - ignored[i].start < ignored[i].bytes)
            return false;
    return search_thread != NO_THREAD;
}

static struct word *word_of(uintptr_t address)
{
    uint8_t *aligned = (uint8_t *)(address & ~(uintptr_t)7);
    size_t i = (address >> 3) * UINT64_C(0x9e3779b97f4a7c15) >> 40;
    while (table[i % TABLE_SIZE] && table[i % TABLE_SIZE]->address != aligned)
        i++;
    struct word **slot = &table[i % TABLE_SIZE];
    if (!*slot) {
        search_require(word_count < WORDS_MAX, "an execution accesses too much memory");
        *slot = &words[word_count++];
        **slot = (struct word){.address = aligned, .table_slot = slot};
    }
    return *slot;
}

static const char *kind_name(unsigned kind)
{
    static const char *const names[] = {"read", "write", "atomic load", "atomic write"};
    return kind & ACCESS_FREE ? "free" : names[kind];
}

static void word_access(struct word *w, uint8_t mask, unsigned kind)
{
    const struct vector_clock *clock = memory_clock();
    struct access *own = NULL;
    for (struct access *a = w->accesses; a; a = a->next) {
        bool conflicts = (a->kind | kind) & ACCESS_WRITE && !(a->kind & kind & ACCESS_ATOMIC);
        bool unordered = a->time > clock->time[a->thread];
        if (a->mask & mask && (a->kind & ACCESS_FREE || (conflicts && unordered)))
            search_fail("%s at %p: %s by thread %d, %s by thread %d",
                        (a->kind | kind) & ACCESS_FREE ? "use after free" : "data race",
                        (void *)w->address, kind_name(a->kind), a->thread, kind_name(kind),
                        search_thread);
        if (a->thread == search_thread && a->kind == kind && a->mask == mask)
            own = a;
    }
    if (!own) {
        search_require(access_count < ACCESSES_MAX, "an execution makes too many accesses");
        own = &accesses[access_count++];
        *own = (struct access){w->accesses, 0, (uint8_t)search_thread, (uint8_t)kind, mask};
        w->accesses = own;
    }
    own->time = clock->time[search_thread];
}

static void word_save(struct word *w, uint8_t mask, unsigned kind)
{
    for (unsigned i = 0; i < 8; i++) {
        if ((mask & ~w->written) >> i & 1)
            w->original[i] = w->address[i];
        if (mask >> i & 1 && !(kind & ACCESS_ATOMIC))
            w->locations[i] = NULL;
    }
    w->written |= mask;
}

void shadow_access(const void *address, size_t bytes, unsigned kind)
{
    if (!shadow_tracks(address))
        return;
    for (uintptr_t at = (uintptr_t)address, end = at + bytes; at < end; at = (at | 7) + 1) {
        size_t count = end - at < 8 ? end - at : 8;
        uint8_t mask = (uint8_t)(((1u << count) - 1) << at % 8);
        struct word *w = word_of(at);
        word_access(w, mask, kind);
        if (kind & ACCESS_WRITE)
            word_save(w, mask, kind);
    }
}

struct location **shadow_location(const void *address)
{
    return &word_of((uintptr_t)address)->locations[(uintptr_t)address % 8];
}

void shadow_roll_back(void)
{
    for (const struct word *w = words; w < words + word_count; w++) {
        for (unsigned i = 0; w->written >> i; i++)
            if (w->written >> i & 1)
                w->address[i] = w->original[i];
        *w->table_slot = NULL;
    }
    word_count = access_count = 0;
    memset(heap_used, 0, sizeof(heap_used));
}

/* ---- the heap ---- */

/* A block's size is stored directly before it. Blocks are not reused within an execution. */
void *shadow_allocate(size_t bytes)
{
    size_t start = (heap_used[search_thread] / HEAP_ALIGNMENT + 2) * HEAP_ALIGNMENT;
    search_require(start + bytes <= HEAP_BYTES, "a thread allocates too much memory");
    heap_used[search_thread] = start + bytes;
    uint8_t *block = &heaps[search_thread][start];
    memcpy(block - sizeof(bytes), &bytes, sizeof(bytes));
    return block;
}

size_t shadow_size(void *memory)
{
    size_t bytes;
    if ((uintptr_t)memory - (uintptr_t)heaps >= sizeof(heaps))
        return malloc_usable_size(memory); /* allocated by setup() */
    memcpy(&bytes, (uint8_t *)memory - sizeof(bytes), sizeof(bytes));
    return bytes;
}

void shadow_free(void *memory)
{
    if (memory)
        shadow_access(memory, shadow_size(memory), ACCESS_WRITE | ACCESS_FREE);
}
