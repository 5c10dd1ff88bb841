#include "small_blocks.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>
#include "rng.h"

struct block {
    uint8_t *memory;
    size_t bytes;
    uint8_t fill;
};

/* Checks the block's bytes and gives it a new size, which may be 0, as Lua's allocator does. */
static void change(struct small_blocks *b, struct block *k, size_t bytes, uint8_t fill)
{
    uint8_t want[2 * SMALL_BYTES_MAX];
    memset(want, k->fill, k->bytes);
    assert_true(k->bytes == 0 || memcmp(k->memory, want, k->bytes) == 0);
    if (bytes == 0) {
        if (!small_blocks_keep(b, k->memory))
            small_blocks_free(b, k->memory);
        *k = (struct block){0};
        return;
    }
    uint8_t *memory = k->memory ? small_blocks_resize(b, k->memory, k->bytes, bytes)
                                : small_blocks_alloc(b, bytes);
    assert_int_equal(memcmp(memory, want, bytes < k->bytes ? bytes : k->bytes), 0);
    *k = (struct block){memset(memory, fill, bytes), bytes, fill};
}

/* The blocks exceed the arena. The first ones precede it. */
static void blocks_keep_their_bytes(void **state)
{
    static struct small_blocks b;
    static struct block blocks[16000];
    struct rng rng;
    rng_seed(&rng, 80);
    for (int i = 0; i < 100000; i++) {
        if (i == 1000)
            small_blocks_init(&b);
        size_t bytes = rng_below(&rng, 4) ? rng_below(&rng, SMALL_BYTES_MAX + 20) : 0;
        change(&b, &blocks[rng_below(&rng, count_of(blocks))], bytes, (uint8_t)i);
    }
    assert_true(b.slabs[SMALL_SLABS - 1].all != 0);
    for (size_t i = 0; i < count_of(blocks); i++)
        change(&b, &blocks[i], 0, 0);
    small_blocks_fini(&b);
}

static void each_size_can_fill_the_arena_in_order(void **state)
{
    static struct small_blocks b;
    static void *blocks[64 * SMALL_SLABS + 1];
    small_blocks_init(&b);
    for (size_t bytes = SMALL_STEP; bytes <= SMALL_BYTES_MAX; bytes += SMALL_STEP) {
        size_t per_slab = SMALL_SLAB_BYTES / bytes, count = per_slab * SMALL_SLABS;
        for (size_t i = 0; i < count; i++) {
            blocks[i] = small_blocks_alloc(&b, bytes);
            assert_int_equal(small_offset_of(&b, blocks[i]),
                             i / per_slab * SMALL_SLAB_BYTES + i % per_slab * bytes);
        }
        blocks[count] = small_blocks_alloc(&b, bytes);
        assert_true(blocks[count] && small_offset_of(&b, blocks[count]) >= b.arena_bytes);
        small_blocks_free(&b, blocks[count / 2]);
        assert_ptr_equal(small_blocks_alloc(&b, bytes), blocks[count / 2]);
        for (size_t i = 0; i <= count; i++)
            change(&b, &(struct block){.memory = blocks[i]}, 0, 0);
    }
    small_blocks_fini(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(blocks_keep_their_bytes),
        cmocka_unit_test(each_size_can_fill_the_arena_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
