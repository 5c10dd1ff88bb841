#include "ghost.h"
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include "numa_policy.h"

#define WAYS 16
#define PAGE_BYTES 4096u
#define TOUCH_PAGES 1 /* a page fault can take 20 us in a virtual machine */
#define UNMAP_PAGES 16
#define CAPACITY_MIN 768 /* one page */
/* A time stamp wraps after 32 to 64 times the capacity, long after its cell has been reused. */
#define STAMPS_PER_CAPACITY 2048
/* Another lcore's eviction count may be so far ahead. Its keys then have the age 0. */
#define STAMPS_AHEAD 1024u

/* A cell: fingerprint 15 | from the main queue 1 | time stamp 16. It is 0 if empty. */
#define CELL_STAMP 0xffffu
#define CELL_MAIN 0x10000u
#define CELL_FINGERPRINT 0xfffe0000u
#define CELL_UNSAMPLED 0xe0000000u /* these fingerprint bits are all 0 only for sampled keys */
#define SAMPLE_AGING_SHIFT 3

struct ghost_set {
    _Atomic(uint32_t) cells[WAYS];
};

/* The compiler does not vectorize atomic loads. Each aligned cell is still read as a whole. */
static inline void set_read(const struct ghost_set *set, uint32_t cells[WAYS])
{
#ifdef SW_SANITIZE
    for (unsigned i = 0; i < WAYS; i++)
        cells[i] = atomic_load_explicit(&set->cells[i], memory_order_relaxed);
#else
    memcpy(cells, (const void *)set, sizeof(*set));
#endif
}

static inline uint32_t cell_age(uint32_t cell, uint32_t now)
{
    uint32_t age = (now + STAMPS_AHEAD - cell) & CELL_STAMP;
    return (age > STAMPS_AHEAD ? age : STAMPS_AHEAD) - STAMPS_AHEAD;
}

bool ghost_map(struct ghost *g, uint64_t keys)
{
    uint64_t capacity = keys > CAPACITY_MIN ? keys : CAPACITY_MIN;
    size_t bytes = (capacity * 4 / 3 * sizeof(uint32_t) + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    void *sets = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (sets == MAP_FAILED)
        return false;
    numa_policy_apply(sets, bytes);
    /* Clearing a huge page would take longer than a time slice. */
    (void)madvise(sets, bytes, MADV_NOHUGEPAGE);
    *g = (struct ghost){.sets = sets, .bytes = bytes, .capacity = capacity};
    while (capacity >> g->stamp_shift > STAMPS_PER_CAPACITY)
        g->stamp_shift++;
    return true;
}

bool ghost_touch_some(struct ghost *g)
{
    for (unsigned i = 0; i < TOUCH_PAGES && g->touched_bytes < g->bytes; i++) {
        ((volatile char *)g->sets)[g->touched_bytes] = 0;
        g->touched_bytes += PAGE_BYTES;
    }
    return g->touched_bytes == g->bytes;
}

bool ghost_unmap_some(struct ghost *g)
{
    size_t bytes = g->bytes < UNMAP_PAGES * PAGE_BYTES ? g->bytes : UNMAP_PAGES * PAGE_BYTES;
    g->bytes -= bytes;
    if (bytes > 0)
        munmap((char *)g->sets + g->bytes, bytes);
    if (g->bytes > 0)
        return false;
    *g = (struct ghost){0};
    return true;
}

bool ghost_suits(const struct ghost *g, uint64_t keys)
{
    return keys > 0 && keys <= g->capacity + g->capacity / 4 &&
           (keys >= g->capacity / 2 || g->capacity == CAPACITY_MIN);
}

static uint64_t id_mix(uint64_t id)
{
    return id * UINT64_C(0x9e3779b97f4a7c15);
}

static struct ghost_set *set_of(const struct ghost *g, uint64_t id)
{
    return &g->sets[(id_mix(id) >> 32) * (g->bytes / sizeof(struct ghost_set)) >> 32];
}

static uint32_t fingerprint_of(uint64_t id)
{
    uint32_t fingerprint = ((uint32_t)id_mix(id) ^ (uint32_t)(id >> 32) << 17) & CELL_FINGERPRINT;
    if ((id >> 48) % GHOST_SAMPLE_EVERY != 0)
        return fingerprint & CELL_UNSAMPLED ? fingerprint : fingerprint | CELL_UNSAMPLED;
    fingerprint &= ~CELL_UNSAMPLED;
    return fingerprint ? fingerprint : CELL_FINGERPRINT & ~CELL_UNSAMPLED;
}

static uint32_t stamp_now(const struct ghost *g, bool from_main)
{
    return (uint32_t)(g->evictions[from_main] >> g->stamp_shift) & CELL_STAMP;
}

void ghost_prefetch(const struct ghost *g, uint64_t id)
{
    __builtin_prefetch(set_of(g, id), 1);
}

/* The loops over a set are reductions without branches, which the compiler vectorizes. GCC does so
 * only if it has not unrolled them first. */
void ghost_add(struct ghost *g, uint64_t id, bool from_main)
{
    struct ghost_set *set = set_of(g, id);
    g->evictions[from_main]++;
    uint32_t small_now = stamp_now(g, false), main_now = stamp_now(g, true), oldest = 0;
    uint32_t cells[WAYS];
    set_read(set, cells);
#pragma GCC unroll 1
    for (uint32_t i = 0; i < WAYS; i++) {
        uint32_t cell = cells[i];
        uint32_t small_age = cell_age(cell, small_now);
        small_age = cell & CELL_UNSAMPLED ? small_age : small_age >> SAMPLE_AGING_SHIFT;
        uint32_t main_age = cell_age(cell, main_now) * GHOST_MAIN_AGING;
        uint32_t age = (cell & CELL_MAIN ? main_age : small_age) | (uint32_t)(cell == 0) << 24;
        uint32_t rank = age * WAYS + i;
        oldest = rank > oldest ? rank : oldest;
    }
    uint32_t cell = fingerprint_of(id) | (from_main ? CELL_MAIN | main_now : small_now);
    atomic_store_explicit(&set->cells[oldest % WAYS], cell, memory_order_relaxed);
}

bool ghost_take(struct ghost *g, uint64_t id, struct ghost_hit *hit)
{
    struct ghost_set *set = set_of(g, id);
    uint32_t fingerprint = fingerprint_of(id), found = 0, cells[WAYS];
    set_read(set, cells);
#pragma GCC unroll 1
    for (uint32_t i = 0; i < WAYS; i++) {
        uint32_t way = (i + 1) * ((cells[i] & CELL_FINGERPRINT) == fingerprint);
        found = way > found ? way : found;
    }
    if (found == 0)
        return false;
    uint32_t cell = cells[found - 1];
    atomic_store_explicit(&set->cells[found - 1], 0, memory_order_relaxed);
    hit->from_main = cell & CELL_MAIN;
    hit->sampled = !(cell & (CELL_UNSAMPLED | CELL_MAIN));
    hit->age = (uint64_t)cell_age(cell, stamp_now(g, hit->from_main)) << g->stamp_shift;
    return true;
}
