#include "ks_memory.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "hot.h"
#include "huge_pages.h"
#include "metrics.h"
#include "numa_policy.h"
#include "prefault.h"
#include "reserve.h"

#define STEPS (KS_MEM_SMALL_MAX / 8 + 1)

/* Asked once, since each write wants to know it twice. */
struct ks_mem_step ks_mem_steps[STEPS];
static uint16_t class_bytes[KS_MEM_CLASSES];
thread_local struct ks_mem_shelf *ks_mem_shelves;
alignas(CACHE_LINE) _Atomic(uint32_t) ks_mem_refused;

/* usable(): what the heap gives for a size. For the first keyspace: others are made while lcores
 * run. */
static void steps_fill(size_t (*usable)(size_t size))
{
    for (size_t i = 1, class = 0; i < STEPS; i++) {
        ks_mem_steps[i].usable = (uint16_t)usable(i * 8);
        class += ks_mem_steps[i].usable != ks_mem_steps[i - 1].usable;
        CHECK(class < KS_MEM_CLASSES);
        ks_mem_steps[i].class = (uint8_t)class;
        class_bytes[class] = ks_mem_steps[i].usable;
    }
}

size_t ks_mem_class_bytes(unsigned class)
{
    return class_bytes[class];
}

#ifdef SW_SANITIZE

/* Like jemalloc, it has four small classes for each doubling. */
static size_t usable(size_t size)
{
    size_t step = size <= 128 ? 16 : CACHE_LINE;
    if (size > 128 && size <= KS_MEM_SMALL_MAX)
        step = ((size_t)1 << (63 - __builtin_clzll(size - 1))) / 4;
    return (size + step - 1) & ~(step - 1);
}

void ks_mem_init(void)
{
    if (ks_mem_steps[1].usable == 0)
        steps_fill(usable);
}

void ks_mem_attach(unsigned index)
{
    CHECK(index < LCORES_MAX);
}

void ks_mem_attach_bulk(unsigned turn)
{
}

bool ks_mem_has_room(unsigned index, size_t bytes)
{
    return true;
}

void ks_mem_attach_reserve(void)
{
}

void *ks_mem_alloc(size_t size)
{
    return malloc(size);
}

void *ks_mem_alloc_lines(size_t size)
{
    void *memory = aligned_alloc(CACHE_LINE, (size + CACHE_LINE - 1) & ~(size_t)(CACHE_LINE - 1));
    if (memory)
        memset(memory, 0, size);
    return memory;
}

void ks_mem_free(void *memory, size_t size)
{
    free(memory);
}

void ks_mem_free_many(void *const *pieces, uint32_t count, unsigned class)
{
    for (uint32_t i = 0; i < count; i++)
        free(pieces[i]);
}

bool ks_mem_tidy(void)
{
    return true;
}

void *ks_mem_alloc_near(const void *block, size_t size)
{
    return size % CACHE_LINE == 0 ? aligned_alloc(CACHE_LINE, size) : malloc(size);
}

struct ks_mem_shelf *ks_mem_uncached_begin(void)
{
    return NULL;
}

void ks_mem_uncached_end(struct ks_mem_shelf *shelves)
{
}

void ks_mem_free_one_of(void *block, size_t count)
{
    free(block);
}

void ks_mem_purge_soon(bool soon)
{
}

bool ks_mem_malloc_is_jemalloc(void)
{
    return false;
}

size_t ks_mem_usable(size_t size)
{
    return usable(size);
}

#else
#include <jemalloc/jemalloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/types.h>

/* How long freed pages are kept: long, since what is evicted or overwritten now is allocated again
 * soon, and giving pages back costs system calls and page faults. */
#define DECAY_MS 30000
#define DECAY_SOON_MS 1000 /* ks_mem_purge_soon() */

/* Read by jemalloc when the process starts.
 *
 * What is freed in a row grows together to pieces of some MB, of which by default small allocations
 * take none (more than 64 times too large): they would fault in fresh pages instead, hundreds of MB
 * while large values are replaced.
 *
 * Objects that a round has replaced are freed together, and the next round wants as many. So a
 * thread keeps up to 1,024 free pieces of each small size at hand; by default 200, beyond which
 * they go back to the arena one by one. It also keeps a batch's worth of each large size, such as
 * the blocks of long replies. jemalloc 5.4 ignores these three options, and 5.3.0 rejects their
 * replacement, so thread_cache_size() repeats them.
 *
 * By default, a slab of 1 to 8 KB blocks has only one to four of them if their size is a power of
 * two, and the thread cache is small in proportion. These get slabs like the neighbouring sizes. */
extern const char *malloc_conf;
__attribute__((used, visibility("default"))) const char *malloc_conf =
    "lg_extent_max_active_fit:30,tcache_nslots_small_max:1024,lg_tcache_nslots_mul:3,"
    "tcache_nslots_large:64,slab_sizes:1024-1024:4|2048-2048:4|4096-4096:8|8192-8192:8";

/* malloc() is jemalloc's, and much quicker than mallocx(); unless another one was preloaded, whose
 * memory ks_mem_free() could not free. */
static bool malloc_is_ours;
static thread_local int free_flags; /* of sdallocx() in ks_mem_free() */

#define SHELF_BYTES_MAX (256u << 10)
#define PREFETCH_BYTES_MAX 1280 /* beyond this, the CPU's own prefetcher follows the copy */
#define TIDY_STEPS 8            /* for each class, in a pass of ks_mem_tidy() */

static bool malloc_counts(void)
{
    uint64_t before = 0, after = 0;
    size_t size = sizeof(before);
    (void)mallctl("thread.allocated", &before, &size, NULL, 0);
    void *volatile memory = malloc(KS_MEM_SMALL_MAX); /* else the compiler leaves both out */
    (void)mallctl("thread.allocated", &after, &size, NULL, 0);
    free(memory);
    return after > before;
}

static size_t usable(size_t size)
{
    return nallocx(size, 0);
}

static void jemalloc_look_at(void)
{
    if (ks_mem_steps[1].usable > 0)
        return;
    malloc_is_ours = malloc_counts();
    steps_fill(usable);
}

void ks_mem_init(void)
{
    jemalloc_look_at();
    /* Pages go back on jemalloc's own threads, never on an lcore. Where that is not to be had,
     * lcores do it: slower, not wrong. */
    bool on = true;
    (void)mallctl("background_thread", NULL, NULL, &on, sizeof(on));
}

bool ks_mem_malloc_is_jemalloc(void)
{
    return malloc_is_ours;
}

static void arena_decay_set(unsigned arena, ssize_t decay_ms)
{
    char name[64];
    snprintf(name, sizeof(name), "arena.%u.dirty_decay_ms", arena);
    (void)mallctl(name, NULL, NULL, &decay_ms, sizeof(decay_ms));
}

static void arena_pages_keep(unsigned arena)
{
    char name[64];
    arena_decay_set(arena, DECAY_MS);
    /* Else whoever frees the last of 8 MB in a row gives the pages back himself, at once: 0.5 ms
     * of an lcore, 35 ms for 512 MB. */
    size_t never = SIZE_MAX;
    snprintf(name, sizeof(name), "arena.%u.oversize_threshold", arena);
    (void)mallctl(name, NULL, NULL, &never, sizeof(never));
}

/* ---- arenas of lcores ---- */

#define RESERVE_INDEX PREFAULT_NO_LCORE

static struct {
    pthread_mutex_t lock;
    bool hooked;
    extent_hooks_t *plain;
    extent_hooks_t hooks[RESERVE_INDEX + 1]; /* a copy for each arena, by which a hook knows it */
    /* 0 and NULL: none yet; they outlive their lcore, the next takes them up. */
    unsigned made[LCORES_MAX];
    bool keeps_none[LCORES_MAX]; /* arena_pages_keep_none() was called */
    _Atomic(unsigned) reserve;   /* shared by the lcores whose own arena is exhausted */
    struct ks_mem_shelf *shelves[LCORES_MAX];
    _Atomic(unsigned) lcores; /* one above the highest index */
} arenas = {.lock = PTHREAD_MUTEX_INITIALIZER};

static thread_local bool in_bulk;
static _Atomic(bool) purges_soon; /* ks_mem_purge_soon() */

/* The address ranges of the lcores' arenas, which jemalloc never unmaps. Its own lookup takes a
 * lock that the control thread holds while it samples statistics. Append only: a range is published
 * by the release store of its size. */
#define RANGES_MAX 1024
static struct range {
    uintptr_t start;
    _Atomic(size_t) size;
    unsigned arena;
} ranges[RANGES_MAX];
static _Atomic(size_t) range_count; /* relaxed; may exceed RANGES_MAX */

static void range_add(const void *start, size_t size, unsigned arena)
{
    size_t i = atomic_fetch_add_explicit(&range_count, 1, memory_order_relaxed);
    if (i >= RANGES_MAX)
        return;
    ranges[i].start = (uintptr_t)start;
    ranges[i].arena = arena;
    atomic_store_explicit(&ranges[i].size, size, memory_order_release);
}

static const struct range *range_of(const void *block)
{
    size_t i = atomic_load_explicit(&range_count, memory_order_relaxed);
    for (i = i < RANGES_MAX ? i : RANGES_MAX; i-- > 0;) { /* the latest are the largest */
        size_t bytes = atomic_load_explicit(&ranges[i].size, memory_order_acquire);
        if (bytes > 0 && (uintptr_t)block - ranges[i].start < bytes)
            return &ranges[i];
    }
    return NULL;
}

void *ks_mem_alloc_near(const void *block, size_t size)
{
    const struct range *range = range_of(block);
    return mallocx(size, MALLOCX_TCACHE_NONE | (range ? MALLOCX_ARENA(range->arena) : 0));
}

size_t ks_mem_mapped_after(const void *address)
{
    const struct range *range = range_of(address);
    return range ? range->start + range->size - (uintptr_t)address : 0;
}

/* Returns the lcore's index, or RESERVE_INDEX. */
static unsigned hooks_index(const extent_hooks_t *hooks)
{
    return (unsigned)(hooks - arenas.hooks);
}

/* Where data does not fit the TLB, a look at an entry or a bucket begins with a walk through page
 * tables that are not in the cache either, and a prefetch waits for that as well. In huge pages
 * there is as good as none. An arena asks for them once it has grown; a thread that fills a whole
 * keyspace, from its first byte on. */

static void *extent_alloc(extent_hooks_t *hooks, void *address, size_t size, size_t alignment,
                          bool *zero, bool *commit, unsigned arena)
{
    bool grown = size > HUGE_PAGE; /* only the first ones are not */
    if (grown && !address && alignment < HUGE_PAGE)
        alignment = HUGE_PAGE;
    bool reserve = arena == atomic_load_explicit(&arenas.reserve, memory_order_relaxed);
    bool is_metadata = *zero && *commit; /* jemalloc requests data with neither */
    if (!reserve_can_map(size + (reserve ? RESERVE_LAST_HEADROOM : RESERVE_DATA_HEADROOM))) {
        atomic_fetch_add_explicit(&ks_mem_refused, 1, memory_order_relaxed);
        return NULL;
    }
    void *extent = arenas.plain->alloc(hooks, address, size, alignment, zero, commit, arena);
    if (extent)
        numa_policy_apply(extent, size);
    if (extent && (in_bulk || (grown && address)))
        (void)madvise(extent, size, MADV_HUGEPAGE);
    else if (extent && grown)
        huge_pages_request(extent, size);
    if (extent && !reserve)
        range_add(extent, size, arena);
    if (extent && is_metadata)
        prefault_note_metadata(hooks_index(hooks), extent, size);
    return extent;
}

/* jemalloc calls it for nearly every slab and large block, to take it from a run of free pages. */
static bool extent_split(extent_hooks_t *hooks, void *extent, size_t size, size_t size_a,
                         size_t size_b, bool committed, unsigned arena)
{
    prefault_note_allocation(hooks_index(hooks), size_a);
    return arenas.plain->split(hooks, extent, size, size_a, size_b, committed, arena);
}

static bool extent_purge(extent_hooks_t *hooks, void *extent, size_t size, size_t offset,
                         size_t length, unsigned arena)
{
    char *start = (char *)extent + offset;
    if (!purges_soon && huge_pages_spare(start, length)) {
        memset(start, 0, length); /* jemalloc relies on purged pages being zero */
        return false;
    }
    bool kept = arenas.plain->purge_forced(hooks, extent, size, offset, length, arena);
    if (!kept)
        huge_pages_note_purge(start, length);
    prefault_note_purge(hooks_index(hooks));
    return kept;
}

/* Without them there are small pages only. */
static void hooks_prepare(void)
{
    size_t size = sizeof(arenas.plain);
    if (arenas.hooked || mallctl("arena.0.extent_hooks", &arenas.plain, &size, NULL, 0) != 0)
        return;
    for (unsigned i = 0; i <= RESERVE_INDEX; i++) {
        arenas.hooks[i] = *arenas.plain;
        arenas.hooks[i].alloc = extent_alloc;
        arenas.hooks[i].split = extent_split;
        arenas.hooks[i].purge_forced = extent_purge;
    }
    arenas.hooked = true;
}

static unsigned arena_make(unsigned index)
{
    unsigned arena;
    size_t size = sizeof(arena);
    extent_hooks_t *hooks = &arenas.hooks[index];
    hooks_prepare();
    if (mallctl("arenas.create", &arena, &size, arenas.hooked ? &hooks : NULL,
                arenas.hooked ? sizeof(hooks) : 0) != 0)
        return 0; /* the arenas that jemalloc hands out itself do as well */
    arena_pages_keep(arena);
    if (index != RESERVE_INDEX)
        prefault_arena_add(index, arena);
    return arena;
}

/* Sets the limits of malloc_conf for the calling thread's cache, with a control of jemalloc 5.3.1
 * and later. */
static void thread_cache_size(void)
{
    constexpr unsigned CACHED_SLABS = 8;
    constexpr unsigned CACHED_LARGE_BLOCKS = 64;
    constexpr size_t TEXT_BYTES_MAX = 1000; /* jemalloc's limit */
    constexpr size_t SETTING_BYTES_MAX = 32;
    char text[TEXT_BYTES_MAX], name[64], *setting = text;
    size_t len = 0, bytes = 0, bytes_size = sizeof(bytes);
    unsigned bins = 0, blocks = 0;
    size_t count_size = sizeof(bins);
    (void)mallctl("arenas.nbins", &bins, &count_size, nullptr, 0);
    for (unsigned bin = 0; bin < bins && len < sizeof(text) - 2 * SETTING_BYTES_MAX; bin++) {
        snprintf(name, sizeof(name), "arenas.bin.%u.nregs", bin);
        (void)mallctl(name, &blocks, &count_size, nullptr, 0);
        snprintf(name, sizeof(name), "arenas.bin.%u.size", bin);
        (void)mallctl(name, &bytes, &bytes_size, nullptr, 0);
        blocks *= CACHED_SLABS;
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%zu-%zu:%u|", bytes, bytes,
                                blocks < KS_MEM_CACHED_BLOCKS ? blocks : KS_MEM_CACHED_BLOCKS);
    }
    snprintf(text + len, sizeof(text) - len, "%zu-%d:%u", bytes + 1, INT32_MAX,
             CACHED_LARGE_BLOCKS);
    (void)mallctl("thread.tcache.ncached_max.write", nullptr, nullptr, &setting, sizeof(setting));
}

static void arena_take(unsigned index)
{
    thread_cache_size();
    pthread_mutex_lock(&arenas.lock);
    if (arenas.made[index] == 0)
        arenas.made[index] = arena_make(index);
    if (arenas.reserve == 0) /* now, since an arena needs memory itself */
        arenas.reserve = arena_make(RESERVE_INDEX);
    unsigned arena = arenas.made[index];
    pthread_mutex_unlock(&arenas.lock);
    if (arena != 0)
        (void)mallctl("thread.arena", NULL, NULL, &arena, sizeof(arena));
    prefault_thread_attach(index);
}

void ks_mem_attach(unsigned index)
{
    CHECK(index < LCORES_MAX);
    arena_take(index);
    /* Blocks of the reserve that the thread has cached must not end up in the data set. */
    (void)mallctl("thread.tcache.flush", NULL, NULL, NULL, 0);
    if (malloc_is_ours && !arenas.shelves[index])
        arenas.shelves[index] = calloc(KS_MEM_CLASSES, sizeof(struct ks_mem_shelf));
    ks_mem_shelves = arenas.shelves[index];
    unsigned lcores = atomic_load_explicit(&arenas.lcores, memory_order_relaxed);
    while (lcores <= index &&
           !atomic_compare_exchange_weak_explicit(&arenas.lcores, &lcores, index + 1,
                                                  memory_order_relaxed, memory_order_relaxed)) {
    }
}

void ks_mem_attach_bulk(unsigned turn)
{
    unsigned lcores = atomic_load_explicit(&arenas.lcores, memory_order_relaxed);
    in_bulk = true;
    arena_take(lcores > 0 ? turn % lcores : 0);
}

#define PROBE_BYTES ((size_t)64 << 10)

/* In blocks, since a few live objects can leave an almost empty arena without one large hole. */
static bool arena_has_room(unsigned arena, size_t bytes)
{
    int flags = MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE;
    void **taken = NULL, **block;
    size_t found = 0;
    for (; found < bytes && (block = mallocx(PROBE_BYTES, flags)); found += PROBE_BYTES) {
        *block = taken;
        taken = block;
    }
    while ((block = taken)) {
        taken = *block;
        dallocx(block, flags);
    }
    return found >= bytes;
}

/* jemalloc merges the free pages of small objects only when it purges them, and an arena that
 * cannot grow has no other source of large blocks. So it purges at each free from now on. */
static void arena_pages_keep_none(unsigned index)
{
    pthread_mutex_lock(&arenas.lock);
    arenas.keeps_none[index] = true;
    prefault_arena_suspend(index, true);
    pthread_mutex_unlock(&arenas.lock);
    arena_decay_set(arenas.made[index], 0);
    arena_decay_set(arenas.reserve, 0);
}

void ks_mem_purge_soon(bool soon)
{
    bool was_soon = atomic_exchange(&purges_soon, soon);
    if (!soon && !was_soon)
        return;
    pthread_mutex_lock(&arenas.lock);
    for (unsigned i = 0; i < LCORES_MAX; i++) {
        char name[64];
        if (arenas.made[i] == 0 || arenas.keeps_none[i])
            continue;
        if (soon != was_soon) {
            arena_decay_set(arenas.made[i], soon ? DECAY_SOON_MS : DECAY_MS);
            prefault_arena_suspend(i, soon);
        }
        /* Wakes the background thread, which may have planned its sleep for the longer time. */
        snprintf(name, sizeof(name), "arena.%u.decay", arenas.made[i]);
        (void)mallctl(name, NULL, NULL, NULL, 0);
    }
    pthread_mutex_unlock(&arenas.lock);
}

bool ks_mem_has_room(unsigned index, size_t bytes)
{
    if (arena_has_room(arenas.made[index], bytes))
        return true;
    (void)mallctl("thread.tcache.flush", NULL, NULL, NULL, 0);
    arena_pages_keep_none(index);
    return arena_has_room(arenas.made[index], bytes);
}

void ks_mem_attach_reserve(void)
{
    unsigned arena = arenas.reserve;
    (void)mallctl("thread.arena", NULL, NULL, &arena, sizeof(arena));
    ks_mem_shelves = NULL; /* what is freed goes back to the arena, where the probe sees it */
}

static void shelf_fill(struct ks_mem_shelf *s, size_t bytes)
{
    void *memory;
    while (s->count < 2 * KS_MEM_SHELF_AHEAD && (memory = malloc(bytes))) {
        __builtin_prefetch(memory, 1);
        s->pieces[s->count++] = memory;
    }
    s->least = 0;
}

static hot_noinline void *shelf_take_last(struct ks_mem_shelf *s, size_t bytes)
{
    shelf_fill(s, bytes);
    return s->count > 0 ? s->pieces[--s->count] : NULL;
}

/* Before something is put there: it is the least since the last time. */
static inline uint32_t shelf_count(struct ks_mem_shelf *s)
{
    if (s->count < s->least)
        s->least = s->count;
    return s->count;
}

/* All sizes of a class are the same to jemalloc: ks_mem_free() may name any of them. */
void *ks_mem_alloc(size_t size)
{
    if (likely_true(ks_mem_shelves && size - 1 < KS_MEM_SMALL_MAX)) {
        struct ks_mem_step step = ks_mem_steps[(size + 7) / 8];
        struct ks_mem_shelf *s = &ks_mem_shelves[step.class];
        if (likely_false(s->count <= KS_MEM_SHELF_AHEAD))
            return shelf_take_last(s, step.usable);
        /* ks_mem_alloc_small() prefetches only the two ends of this block. */
        const char *later = s->pieces[s->count - 1 - KS_MEM_SHELF_AHEAD];
        for (size_t at = CACHE_LINE; at < size && at < PREFETCH_BYTES_MAX; at += CACHE_LINE)
            __builtin_prefetch(later + at, 1);
        return ks_mem_alloc_small(size, step.class);
    }
    return malloc_is_ours ? malloc(size) : mallocx(size, 0);
}

/* ks_mem_free() puts small index segments on the shelves, so they must be allocated from there too.
 * jemalloc aligns every block of a size class that is a multiple of the cache line. */
void *ks_mem_alloc_lines(size_t size)
{
    if (!ks_mem_shelves || size > KS_MEM_SMALL_MAX || size % CACHE_LINE != 0)
        return mallocx(size, MALLOCX_ALIGN(CACHE_LINE) | MALLOCX_ZERO);
    void *memory = ks_mem_alloc(size);
    return memory ? memset(memory, 0, size) : NULL;
}

/* Lines are whole powers of two, so that their class is the same with and without alignment. */
void ks_mem_free(void *memory, size_t size)
{
    if (!memory)
        return;
    if (likely_true(ks_mem_shelves && size - 1 < KS_MEM_SMALL_MAX)) {
        unsigned class = ks_mem_class(size);
        struct ks_mem_shelf *s = &ks_mem_shelves[class];
        uint32_t count = shelf_count(s);
        if (likely_true(count < KS_MEM_SHELF_MAX && count * class_bytes[class] < SHELF_BYTES_MAX)) {
            s->pieces[s->count++] = memory;
            return;
        }
    }
    sdallocx(memory, size, free_flags);
}

struct ks_mem_shelf *ks_mem_uncached_begin(void)
{
    struct ks_mem_shelf *shelves = ks_mem_shelves;
    ks_mem_shelves = NULL;
    free_flags = MALLOCX_TCACHE_NONE;
    return shelves;
}

void ks_mem_uncached_end(struct ks_mem_shelf *shelves)
{
    ks_mem_shelves = shelves;
    free_flags = 0;
}

void ks_mem_free_one_of(void *block, size_t count)
{
    if (count > KS_MEM_CACHED_BLOCKS && malloc_is_ours)
        dallocx(block, MALLOCX_TCACHE_NONE);
    else
        free(block);
}

void ks_mem_free_many(void *const *pieces, uint32_t count, unsigned class)
{
    uint32_t kept = 0;
    if (likely_true(ks_mem_shelves != NULL)) {
        struct ks_mem_shelf *s = &ks_mem_shelves[class];
        uint32_t had = shelf_count(s), most = SHELF_BYTES_MAX / class_bytes[class];
        most = most < KS_MEM_SHELF_MAX ? most : KS_MEM_SHELF_MAX;
        uint32_t room = had < most ? most - had : 0;
        kept = count < room ? count : room;
        memcpy(s->pieces + had, pieces, kept * sizeof(*pieces));
        s->count = had + kept;
    }
    for (; kept < count; kept++)
        sdallocx(pieces[kept], class_bytes[class], 0);
}

/* These blocks have left the CPU's caches, and each may be the last one of its slab. They bypass
 * jemalloc's thread cache, which would later return hundreds of them in one step. */
static void shelf_release_oldest(struct ks_mem_shelf *s, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        dallocx(s->pieces[i], MALLOCX_TCACHE_NONE);
    s->count -= count;
    s->least -= count;
    memmove(s->pieces, s->pieces + count, s->count * sizeof(*s->pieces));
}

bool ks_mem_tidy(void)
{
    static thread_local unsigned step;
    while (ks_mem_shelves && step < KS_MEM_CLASSES * TIDY_STEPS) {
        struct ks_mem_shelf *s = &ks_mem_shelves[step / TIDY_STEPS];
        shelf_count(s);
        uint32_t unused = s->least < KS_MEM_TIDY_BLOCKS ? s->least : KS_MEM_TIDY_BLOCKS;
        if (unused > 0)
            shelf_release_oldest(s, unused);
        if (++step % TIDY_STEPS == 0)
            s->least = s->count;
        if (unused > 0)
            return false;
    }
    step = 0;
    return true;
}

size_t ks_mem_usable(size_t size)
{
    size_t bytes = likely_true(size <= KS_MEM_SMALL_MAX) ? ks_mem_steps[(size + 7) / 8].usable : 0;
    return likely_true(bytes > 0) ? bytes : nallocx(size, 0);
}

#endif
