/* Deferred huge pages. The test checks what is requested, since the kernel may have none to give.
 */
#include "huge_pages.h"
#include <string.h>
#include <sys/mman.h>
#include "ks_test.h"

#define SKIPPED 77

/* Returns true if the mapping of the address is marked with MADV_HUGEPAGE. */
static bool wants_huge_pages(const void *address)
{
    char line[512];
    bool here = false, wants = false;
    FILE *f = fopen("/proc/self/smaps", "re");
    assert_non_null(f);
    while (fgets(line, sizeof(line), f)) {
        unsigned long first, end;
        if (sscanf(line, "%lx-%lx ", &first, &end) == 2)
            here = (uintptr_t)address >= first && (uintptr_t)address < end;
        else if (here && strncmp(line, "VmFlags:", 8) == 0)
            wants = strstr(line, " hg") != NULL;
    }
    fclose(f);
    return wants;
}

static char *blocks_request(size_t count)
{
    char *start = mmap(NULL, (count + 1) * HUGE_PAGE, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(start, MAP_FAILED);
    start += -(uintptr_t)start & (HUGE_PAGE - 1);
    huge_pages_request(start, count * HUGE_PAGE);
    return start;
}

static void test_a_small_data_set_gets_only_full_huge_pages(void **state)
{
    struct ks_fixture *f = *state;
    assert_true(wants_huge_pages(blocks_request(1)));
    ks_huge_pages_defer(f->k);
    char *blocks = blocks_request(4);
    memset(blocks, 1, 3 * HUGE_PAGE + HUGE_PAGE / 2);
    assert_false(wants_huge_pages(blocks));
    huge_pages_watch(ks_used_bytes(f->k));
    assert_true(wants_huge_pages(blocks + HUGE_PAGE));
    assert_false(wants_huge_pages(blocks + 2 * HUGE_PAGE));
    huge_pages_watch(ks_used_bytes(f->k));
    assert_true(wants_huge_pages(blocks + 2 * HUGE_PAGE));
    assert_false(wants_huge_pages(blocks + 3 * HUGE_PAGE));
    assert_false(wants_huge_pages(f->k->reads));

    /* A sixteenth is untouched: first at the end of the block, then as a hole. */
    memset(blocks + 3 * HUGE_PAGE, 1, HUGE_PAGE - HUGE_PAGE / 16);
    huge_pages_watch(ks_used_bytes(f->k));
    assert_false(wants_huge_pages(blocks + 3 * HUGE_PAGE));
    blocks[4 * HUGE_PAGE - 1] = 1;
    huge_pages_watch(ks_used_bytes(f->k));
    assert_true(wants_huge_pages(blocks + 3 * HUGE_PAGE));

    assert_false(wants_huge_pages(blocks_request(28)));
    assert_true(wants_huge_pages(blocks_request(1)));
    ks_account(f->ks, 64 << 20);
    huge_pages_watch(ks_used_bytes(f->k));
    ks_account(f->ks, -(64 << 20));
    assert_true(wants_huge_pages(f->k->reads));
}

static void test_small_holes_are_spared_within_a_bound(void **state)
{
    enum { HOLE = 8 << 10, LARGE_DATA_SET = 64 << 20 };
    struct ks_fixture *f = *state;
    ks_huge_pages_defer(f->k);
    char *block = blocks_request(40), *next = block + HUGE_PAGE;
    huge_pages_watch(LARGE_DATA_SET - 1);
    assert_false(huge_pages_spare(block, HOLE));
    huge_pages_watch(LARGE_DATA_SET);
    assert_false(huge_pages_spare(block, 32 << 10));
    size_t spared = 0;
    while (spared < HUGE_PAGE && huge_pages_spare(block + 2 * spared, HOLE))
        spared += HOLE;
    assert_int_equal(spared, HUGE_PAGE / 32);

    /* A split block has nothing to lose, until it is given back as a whole. */
    huge_pages_note_purge(next + HOLE, HOLE);
    assert_false(wants_huge_pages(next));
    assert_false(huge_pages_spare(next, HOLE));
    huge_pages_note_purge(block, 2 * HUGE_PAGE);
    assert_true(wants_huge_pages(next));
    assert_true(huge_pages_spare(block, HOLE));
    assert_true(huge_pages_spare(next, HOLE));
}

static bool kernel_has_huge_pages(void)
{
    char setting[64] = "";
    FILE *f = fopen("/sys/kernel/mm/transparent_hugepage/enabled", "re");
    bool has = f && fgets(setting, sizeof(setting), f) && !strstr(setting, "[never]");
    if (f)
        fclose(f);
    return has;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_small_data_set_gets_only_full_huge_pages, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(test_small_holes_are_spared_within_a_bound, ks_setup,
                                        ks_teardown),
    };
    return kernel_has_huge_pages() ? cmocka_run_group_tests(tests, NULL, NULL) : SKIPPED;
}
