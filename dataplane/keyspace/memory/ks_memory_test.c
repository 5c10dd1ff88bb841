#include "ks_memory.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "check.h"
#include "mover.h"

#ifdef SW_SANITIZE

int main(void)
{
    return 77; /* skipped: sanitizer builds use plain malloc() */
}

#else
#include <jemalloc/jemalloc.h>

#define SIZE 48
#define MANY 20000

/* Returns the total bytes that this thread has freed to jemalloc. */
static uint64_t freed_bytes(void)
{
    uint64_t bytes = 0;
    size_t size = sizeof(bytes);
    assert_int_equal(mallctl("thread.deallocated", &bytes, &size, NULL, 0), 0);
    return bytes;
}

static void test_free_lists_are_lifo(void **state)
{
    void *a = ks_mem_alloc(SIZE), *b = ks_mem_alloc(SIZE - 1);
    assert_non_null(a);
    assert_non_null(b);
    ks_mem_free(a, SIZE);
    ks_mem_free(b, SIZE - 1);
    assert_ptr_equal(ks_mem_alloc(SIZE), b);
    assert_ptr_equal(ks_mem_alloc(SIZE - 7), a);
    ks_mem_free(a, SIZE);
    ks_mem_free(b, SIZE);
}

static void test_index_segments_reuse_freed_blocks(void **state)
{
    static const char zeros[KS_MEM_SMALL_MAX];
    for (size_t size = CACHE_LINE; size <= KS_MEM_SMALL_MAX; size *= 2) {
        void *entry = ks_mem_alloc(size - 1);
        assert_non_null(entry);
        memset(entry, 1, size - 1);
        ks_mem_free(entry, size - 1);
        void *segment = ks_mem_alloc_lines(size);
        assert_ptr_equal(segment, entry);
        assert_int_equal((uintptr_t)segment % CACHE_LINE, 0);
        assert_memory_equal(segment, zeros, size);
        ks_mem_free(segment, size);
    }
}

static void test_blocks_do_not_overlap(void **state)
{
    static uint32_t *blocks[MANY];
    for (unsigned round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < MANY; i++) {
            size_t size = 1 + i % 600;
            blocks[i] = ks_mem_alloc(size < 4 ? 4 : size);
            assert_non_null(blocks[i]);
            *blocks[i] = i;
        }
        for (uint32_t i = 0; i < MANY; i++) {
            size_t size = 1 + i % 600;
            assert_int_equal(*blocks[i], i);
            ks_mem_free(blocks[i], size < 4 ? 4 : size);
        }
    }
}

/* Returns the most bytes that one step has freed. */
static uint64_t tidy_passes_run(void)
{
    uint64_t most = 0;
    for (unsigned passes = 0; passes < 100;) {
        uint64_t before = freed_bytes();
        passes += ks_mem_tidy();
        uint64_t freed = freed_bytes() - before;
        most = freed > most ? freed : most;
    }
    return most;
}

static void test_free_lists_decay_in_short_steps(void **state)
{
    enum { EACH = 200 };
    void *blocks[EACH];
    tidy_passes_run();
    for (size_t size = KS_MEM_SMALL_MAX; size >= 16; size /= 2) {
        for (unsigned i = 0; i < EACH; i++)
            blocks[i] = ks_mem_alloc(size);
        for (unsigned i = 0; i < EACH; i++)
            ks_mem_free(blocks[i], size);
    }
    assert_int_equal(tidy_passes_run(), KS_MEM_TIDY_BLOCKS * KS_MEM_SMALL_MAX);
}

/* Returns the number of blocks of this size that are in use or in a thread cache. */
static size_t blocks_outside_slabs(size_t size)
{
    uint64_t epoch = 1;
    size_t value, len = sizeof(value);
    char name[64];
    assert_int_equal(mallctl("epoch", NULL, NULL, &epoch, sizeof(epoch)), 0);
    for (unsigned bin = 0;; bin++) {
        snprintf(name, sizeof(name), "arenas.bin.%u.size", bin);
        assert_int_equal(mallctl(name, &value, &len, NULL, 0), 0);
        if (value < size)
            continue;
        snprintf(name, sizeof(name), "stats.arenas.%u.bins.%u.curregs", MALLCTL_ARENAS_ALL, bin);
        assert_int_equal(mallctl(name, &value, &len, NULL, 0), 0);
        return value;
    }
}

static void test_blocks_of_a_large_value_bypass_the_thread_cache(void **state)
{
    void *of_small = malloc(SIZE), *of_large = malloc(SIZE);
    size_t before = blocks_outside_slabs(SIZE);
    ks_mem_free_one_of(of_large, KS_MEM_CACHED_BLOCKS + 1);
    assert_int_equal(blocks_outside_slabs(SIZE), before - 1);
    ks_mem_free_one_of(of_small, KS_MEM_CACHED_BLOCKS);
    assert_int_equal(blocks_outside_slabs(SIZE), before - 1);
}

static void test_free_lists_are_bounded_and_decay(void **state)
{
    static void *blocks[MANY];
    for (unsigned i = 0; i < MANY; i++)
        blocks[i] = ks_mem_alloc(SIZE);
    tidy_passes_run();
    uint64_t before = freed_bytes();
    for (unsigned i = 0; i < MANY; i++)
        ks_mem_free(blocks[i], SIZE);
    assert_in_range(freed_bytes() - before, MANY * SIZE - (256 << 10), MANY * SIZE - 1);
    tidy_passes_run();
    assert_in_range(freed_bytes() - before, MANY * SIZE - 1024, MANY * SIZE + 1024);
}

/* Returns true if the mapping of the address has this flag in /proc/self/smaps. */
static bool has_flag(const void *address, const char *flag)
{
    char line[512];
    bool here = false, has = false;
    FILE *f = fopen("/proc/self/smaps", "re");
    assert_non_null(f);
    while (fgets(line, sizeof(line), f)) {
        uintptr_t first, end;
        if (sscanf(line, "%lx-%lx ", &first, &end) == 2)
            here = (uintptr_t)address >= first && (uintptr_t)address < end;
        else if (here && strncmp(line, "VmFlags:", 8) == 0)
            has = strstr(line + 8, flag) != NULL;
    }
    fclose(f);
    return has;
}

enum { COUNT = 64, BYTES = 1 << 20 };

static void blocks_fill(char *blocks[COUNT])
{
    for (unsigned i = 0; i < COUNT; i++) {
        blocks[i] = ks_mem_alloc(BYTES);
        assert_non_null(blocks[i]);
        memset(blocks[i], 1, BYTES);
    }
}

static unsigned blocks_with(char *const blocks[COUNT], const char *flag)
{
    unsigned count = 0;
    for (unsigned i = 0; i < COUNT; i++)
        count += has_flag(blocks[i], flag);
    return count;
}

/* Waits until at least half of the blocks have the flag; jemalloc's background thread may be
 * setting it. */
static void blocks_get(char *const blocks[COUNT], const char *flag)
{
    for (int tries = 0; tries < 1000 && blocks_with(blocks, flag) < COUNT / 2; tries++)
        usleep(10000);
    assert_in_range(blocks_with(blocks, flag), COUNT / 2, COUNT);
}

static void arena_purge(void)
{
    char name[64];
    unsigned arena = 0;
    size_t size = sizeof(arena);
    assert_int_equal(mallctl("thread.arena", &arena, &size, NULL, 0), 0);
    snprintf(name, sizeof(name), "arena.%u.purge", arena);
    assert_int_equal(mallctl(name, NULL, NULL, NULL, 0), 0);
}

static void blocks_free(char *blocks[COUNT], unsigned step)
{
    for (unsigned i = 0; i < COUNT; i += step)
        ks_mem_free(blocks[i], BYTES);
    arena_purge();
}

/* After every second megabyte is released, the kernel must not refill the range with huge pages. */
static void test_partly_released_ranges_get_no_huge_pages(void **state)
{
    char *blocks[COUNT];
    blocks_fill(blocks);
    assert_in_range(blocks_with(blocks, " hg"), COUNT / 2, COUNT);
    blocks_free(blocks, 2);
    blocks_get(blocks, " nh");
    for (unsigned i = 1; i < COUNT; i += 2) {
        assert_int_equal(blocks[i][BYTES - 1], 1);
        ks_mem_free(blocks[i], BYTES);
    }
}

static void test_fully_released_ranges_may_get_huge_pages(void **state)
{
    char *blocks[COUNT];
    arena_purge(); /* or jemalloc 5.4 reuses the previous test's blocks, which are not adjacent */
    blocks_fill(blocks);
    blocks_free(blocks, 1);
    blocks_get(blocks, " hg");
}

static unsigned arena_of(void *block)
{
    unsigned arena = 0;
    size_t size = sizeof(arena);
    assert_int_equal(mallctl("arenas.lookup", &arena, &size, &block, sizeof(block)), 0);
    return arena;
}

static void test_a_block_near_another_is_in_its_arena(void **state)
{
    ks_mem_attach(1);
    void *other = ks_mem_alloc(3000);
    ks_mem_attach(0);
    void *own = ks_mem_alloc(3000), *near = ks_mem_alloc_near(other, 3000);
    assert_int_not_equal(arena_of(own), arena_of(other));
    assert_int_equal(arena_of(near), arena_of(other));
    ks_mem_free(other, 3000);
    ks_mem_free(own, 3000);
    ks_mem_free(near, 3000);
}

/* jemalloc's default is 200 blocks, of which a full cache returns half or more. */
static void test_the_thread_cache_takes_a_batch_of_blocks(void **state)
{
    constexpr size_t BLOCK_BYTES = 8; /* too few bytes for jemalloc's garbage collection */
    void *blocks[KS_MEM_CACHED_BLOCKS / 2];
    for (size_t i = 0; i < count_of(blocks); i++)
        blocks[i] = mallocx(BLOCK_BYTES, MALLOCX_TCACHE_NONE);
    assert_int_equal(mallctl("thread.tcache.flush", nullptr, nullptr, nullptr, 0), 0);
    size_t before = blocks_outside_slabs(BLOCK_BYTES);
    for (size_t i = 0; i < count_of(blocks); i++)
        dallocx(blocks[i], 0);
    assert_int_equal(blocks_outside_slabs(BLOCK_BYTES), before);
}

/* Returns the number of blocks that one pass has moved. */
static uint64_t blocks_move(void **blocks, size_t count, size_t step)
{
    struct mover m = {};
    for (size_t i = 0; i < count; i += step)
        blocks[i] = mover_move(&m, blocks[i]);
    return m.hits;
}

static void test_moves_empty_sparse_slabs_and_then_end(void **state)
{
    constexpr size_t BLOCK_BYTES = 448;
    constexpr size_t SLAB_BLOCKS = 64;
    constexpr size_t SLABS = 100;
    constexpr size_t KEPT_ONE_IN = 5;
    static void *blocks[SLABS * SLAB_BLOCKS];
    assert_true(mover_is_supported());
    ks_mem_attach(2); /* an empty arena */
    for (size_t i = 0; i < count_of(blocks); i++)
        blocks[i] = mallocx(BLOCK_BYTES, MALLOCX_TCACHE_NONE);
    assert_int_equal(blocks_move(blocks, count_of(blocks), 1), 0);
    for (size_t i = 0; i < count_of(blocks); i++)
        if (i % KEPT_ONE_IN != 0)
            mover_release(blocks[i]);
    assert_true(blocks_move(blocks, count_of(blocks), KEPT_ONE_IN) > 0);
    (void)blocks_move(blocks, count_of(blocks), KEPT_ONE_IN);
    assert_int_equal(blocks_move(blocks, count_of(blocks), KEPT_ONE_IN), 0);
    size_t blocks_in_sparse_slabs = 0;
    for (size_t i = 0; i < count_of(blocks); i += KEPT_ONE_IN) {
        size_t use[3], size = sizeof(use); /* the free blocks come first */
        assert_int_equal(mallctl("experimental.utilization.batch_query", use, &size, &blocks[i],
                                 sizeof(blocks[i])),
                         0);
        blocks_in_sparse_slabs += use[0] >= SLAB_BLOCKS / 16;
    }
    assert_true(blocks_in_sparse_slabs < SLAB_BLOCKS);
    for (size_t i = 0; i < count_of(blocks); i += KEPT_ONE_IN)
        mover_release(blocks[i]);
    ks_mem_attach(0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_free_lists_are_lifo),
        cmocka_unit_test(test_index_segments_reuse_freed_blocks),
        cmocka_unit_test(test_blocks_do_not_overlap),
        cmocka_unit_test(test_free_lists_decay_in_short_steps),
        cmocka_unit_test(test_blocks_of_a_large_value_bypass_the_thread_cache),
        cmocka_unit_test(test_free_lists_are_bounded_and_decay),
        cmocka_unit_test(test_partly_released_ranges_get_no_huge_pages),
        cmocka_unit_test(test_fully_released_ranges_may_get_huge_pages),
        cmocka_unit_test(test_a_block_near_another_is_in_its_arena),
        cmocka_unit_test(test_the_thread_cache_takes_a_batch_of_blocks),
        cmocka_unit_test(test_moves_empty_sparse_slabs_and_then_end),
    };
    ks_mem_init();
    ks_mem_attach(0);
    return cmocka_run_group_tests_name("ks_memory", tests, NULL, NULL);
}
#endif
