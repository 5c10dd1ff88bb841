/* Tests of the checker itself: the classic litmus tests, whose results under C11 are known. */
#include <stdlib.h>
#include "check.h"
#include "model.h"

#define RELAXED memory_order_relaxed
#define ACQUIRE memory_order_acquire
#define RELEASE memory_order_release
#define SEQ_CST memory_order_seq_cst

static _Atomic(int) x, y;
static int data, *block;
static int r[4]; /* what the threads have read */

/* ---- message passing ---- */

static void publish(void)
{
    atomic_store_explicit(&x, 1, RELAXED);
    atomic_store_explicit(&y, 1, RELEASE);
}

static void consume(void)
{
    if (atomic_load_explicit(&y, ACQUIRE) == 1)
        CHECK(atomic_load_explicit(&x, RELAXED) == 1);
}

static void publish_with_fence(void)
{
    data = 1;
    atomic_thread_fence(RELEASE);
    atomic_store_explicit(&y, 1, RELAXED);
}

static void consume_with_fence(void)
{
    int ready = atomic_load_explicit(&y, RELAXED);
    atomic_thread_fence(ACQUIRE);
    CHECK(!ready || data == 1);
}

static void increment(void)
{
    atomic_fetch_add_explicit(&y, 2, RELAXED);
}

static void overwrite(void)
{
    if (atomic_load_explicit(&y, RELAXED) == 1)
        atomic_store_explicit(&y, 3, RELAXED);
}

static void consume_three(void)
{
    if (atomic_load_explicit(&y, ACQUIRE) == 3)
        CHECK(atomic_load_explicit(&x, RELAXED) == 1);
}

static void both_incremented(void)
{
    CHECK(y == 4);
}

/* ---- store buffering ---- */

static void store_load(_Atomic(int) *own, _Atomic(int) *other, int *result)
{
    atomic_store_explicit(own, 1, SEQ_CST);
    *result = atomic_load_explicit(other, SEQ_CST);
}

static void store_fence_load(_Atomic(int) *own, _Atomic(int) *other, int *result)
{
    atomic_store_explicit(own, 1, RELAXED);
    atomic_thread_fence(SEQ_CST);
    *result = atomic_load_explicit(other, RELAXED);
}

static void sc_first(void)
{
    store_load(&x, &y, &r[0]);
}

static void sc_second(void)
{
    store_load(&y, &x, &r[1]);
}

static void fenced_first(void)
{
    store_fence_load(&x, &y, &r[0]);
}

static void fenced_second(void)
{
    store_fence_load(&y, &x, &r[1]);
}

/* A full barrier on x86, but not in C11. */
static void exchange_second(void)
{
    (void)atomic_exchange_explicit(&y, 1, SEQ_CST);
    r[1] = atomic_load_explicit(&x, ACQUIRE);
}

static void one_saw_the_other(void)
{
    CHECK(r[0] || r[1]);
}

static void first_ran_first(void)
{
    CHECK(r[1]);
}

/* ---- coherence and modification order ---- */

static void store_twice(void)
{
    atomic_store_explicit(&x, 1, RELAXED);
    atomic_store_explicit(&x, 2, RELAXED);
}

static void load_twice(void)
{
    int first = atomic_load_explicit(&x, RELAXED);
    CHECK(atomic_load_explicit(&x, RELAXED) >= first);
}

static void store_x_y(void)
{
    atomic_store_explicit(&x, 1, RELEASE);
    atomic_store_explicit(&y, 2, RELEASE);
}

static void store_y_x(void)
{
    atomic_store_explicit(&y, 1, RELEASE);
    atomic_store_explicit(&x, 2, RELEASE);
}

static void a_second_store_is_last(void)
{
    CHECK(x == 2 || y == 2);
}

/* ---- independent reads of independent writes ---- */

static memory_order reader_order = ACQUIRE;

static void use_seq_cst(void)
{
    reader_order = SEQ_CST;
}

static void store_x(void)
{
    atomic_store_explicit(&x, 1, SEQ_CST);
}

static void store_y(void)
{
    atomic_store_explicit(&y, 1, SEQ_CST);
}

static void load_x_y(void)
{
    r[0] = atomic_load_explicit(&x, reader_order);
    r[1] = atomic_load_explicit(&y, reader_order);
}

static void load_y_x(void)
{
    r[2] = atomic_load_explicit(&y, reader_order);
    r[3] = atomic_load_explicit(&x, reader_order);
}

static void readers_agree(void)
{
    CHECK(!(r[0] && !r[1] && r[2] && !r[3]));
}

/* ---- reference counts ---- */

static void block_share(void)
{
    block = calloc(1, sizeof(*block));
    atomic_init(&x, 2);
}

static void block_use(void)
{
    CHECK(*block == 0);
    if (atomic_fetch_sub_explicit(&x, 1, memory_order_acq_rel) == 1)
        free(block);
}

const struct model_scenario litmus_scenarios[] = {
    {"message_passing", .threads = {publish, consume},
     .mutants = {"publish store", "consume load"}},
    {"message_passing_reader_first", .threads = {consume, publish}, .mutants = {"consume load"}},
    {"message_passing_fences", .threads = {publish_with_fence, consume_with_fence},
     .mutants = {"publish_with_fence fence", "consume_with_fence fence"}},
    {"release_sequence", .threads = {consume_three, increment, publish},
     .mutants = {"publish store"}},
    {"release_sequence_ended", .threads = {consume_three, overwrite, publish}, .fails = true},
    {"atomicity", .threads = {increment, increment}, .finish = both_incremented},
    {"store_buffering", .threads = {sc_first, sc_second}, .finish = one_saw_the_other,
     .mutants = {"store_load store", "store_load load"}},
    {"store_buffering_fences", .threads = {fenced_first, fenced_second},
     .finish = one_saw_the_other, .mutants = {"store_fence_load fence"}},
    {"store_buffering_mixed", .threads = {fenced_first, sc_second}, .finish = one_saw_the_other,
     .mutants = {"store_fence_load fence", "store_load store", "store_load load"}},
    {"store_buffering_exchange", .threads = {fenced_first, exchange_second},
     .finish = one_saw_the_other, .fails = true},
    {"fences_in_either_order", .threads = {fenced_first, fenced_second}, .finish = first_ran_first,
     .fails = true},
    {"coherence", .threads = {load_twice, store_twice}},
    {"two_plus_two_writes", .threads = {store_x_y, store_y_x}, .finish = a_second_store_is_last,
     .fails = true},
    {"independent_reads_acquire", .threads = {store_x, store_y, load_x_y, load_y_x},
     .finish = readers_agree, .fails = true},
    {"independent_reads_seq_cst", use_seq_cst, .threads = {store_x, store_y, load_x_y, load_y_x},
     .finish = readers_agree, .mutants = {"store_x store", "load_x_y load"}},
    {"reference_count", block_share, .threads = {block_use, block_use},
     .mutants = {"block_use rmw"}},
    {NULL},
};
