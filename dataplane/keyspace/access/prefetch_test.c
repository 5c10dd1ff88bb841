/* A prefetch sees its keys in request order, even if a write happens between any two of its
 * instructions. The test single-steps the CPU and tries every position. */
#include <signal.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>
#include "ks_test.h"
#include "prefetch.h"

#ifndef __x86_64__
int main(void)
{
    return 77; /* skipped: only x86-64 lets a process single-step itself */
}
#else
#define TRAP_FLAG 0x100 /* in RFLAGS */
#ifdef SW_SANITIZE
#define STRIDE 37 /* sanitizer builds run many more instructions, so only some are tried */
#else
#define STRIDE 1
#endif

static struct {
    struct ks *writer;
    struct key keys[2];
    struct entry *next; /* the new entry of the first key */
    void (*change)(void);
    /* Instructions from the reader's first access to the first key's slot until the write. */
    volatile unsigned left;
    char *page; /* the page of that slot */
    size_t size;
} other;

static void slot_is_reached(int signal, siginfo_t *info, void *context)
{
    ucontext_t *interrupted = context;
    assert_int_equal(mprotect(other.page, other.size, PROT_READ | PROT_WRITE), 0);
    interrupted->uc_mcontext.gregs[REG_EFL] |= TRAP_FLAG;
}

static void instruction_ends(int signal, siginfo_t *info, void *context)
{
    ucontext_t *interrupted = context;
    other.left--;
    if (other.left > 0)
        return;
    interrupted->uc_mcontext.gregs[REG_EFL] &= ~TRAP_FLAG;
    other.change();
}

static void flush_and_set(void)
{
    ks_flush_all(other.writer);
    ks_lock(other.writer, other.keys[0].slot);
    ks_put(other.writer, &other.keys[0], other.next);
    ks_unlock(other.writer, other.keys[0].slot);
}

/* Starts a two-key write and stores only the first key. It is unlocked after the prefetch. */
static void change_one_of_two(void)
{
    const uint16_t slots[2] = {other.keys[0].slot, other.keys[1].slot};
    ks_lock_many(other.writer, slots, 2, false);
    ks_put(other.writer, &other.keys[0], other.next);
}

/* Clears the trap flag without overwriting the red zone below the stack pointer. */
static void traps_end(void)
{
    __asm__ volatile("lea -128(%%rsp), %%rsp\n\tpushfq\n\tandq %0, (%%rsp)\n\tpopfq\n\t"
                     "lea 128(%%rsp), %%rsp"
                     :
                     : "i"(~TRAP_FLAG)
                     : "cc", "memory");
}

static bool is_seen(const struct ks_lookup *lookup, const char *value)
{
    return lookup->seen && slice_equal(entry_string(lookup->seen), slice_str(value));
}

/* Injects the write after the given number of instructions. Returns false if the prefetch finished
 * earlier. */
static bool change_after(struct ks_fixture *f, struct ks *reader, unsigned instructions)
{
    struct ks_lookup lookups[2];
    for (unsigned i = 0; i < 2; i++) {
        other.keys[i] = test_key(i ? "second" : "first");
        lookups[i] =
            (struct ks_lookup){.key = other.keys[i], .in = KS_DATABASE_0, .use = LOOKUP_READ};
        test_set(f->ks, other.keys[i], "old", EXPIRY_NONE);
    }
    other.next = ks_entry_string(f->ks, &other.keys[0], slice_str("new"), EXPIRY_NONE);
    other.left = instructions;
    char *slot = (char *)&f->k->reads[other.keys[0].slot];
    other.page = slot - (uintptr_t)slot % other.size;
    assert_int_equal(mprotect(other.page, other.size, PROT_NONE), 0);
    ks_prefetch(reader, lookups, 2, sizeof(lookups[0]));
    traps_end();
    bool changed = other.left == 0;
    if (!changed)
        ks_entry_discard(f->ks, other.next);
    /* The new first key must not be seen with the old second key, or during an unfinished write. */
    if (is_seen(&lookups[0], "new") && (is_seen(&lookups[1], "old") || ks_holds_many(f->ks)))
        fail_msg("a write after instruction %u is partly visible", instructions);
    if (ks_holds_many(f->ks))
        ks_unlock_many(f->ks);
    return changed;
}

static void is_never_seen_in_part(void **state, void (*change)(void))
{
    struct ks_fixture *f = *state;
    struct ks *reader = ks_new(f->k, 1, 1);
    struct sigaction reached = {.sa_sigaction = slot_is_reached, .sa_flags = SA_SIGINFO};
    struct sigaction ends = {.sa_sigaction = instruction_ends, .sa_flags = SA_SIGINFO};
    struct sigaction before[2];
    reader->now_ms = f->ks->now_ms;
    other.writer = f->ks;
    other.change = change;
    other.size = (size_t)sysconf(_SC_PAGESIZE);
    assert_int_equal(sigaction(SIGSEGV, &reached, &before[0]), 0);
    assert_int_equal(sigaction(SIGTRAP, &ends, &before[1]), 0);
    unsigned instructions = 1;
    while (change_after(f, reader, instructions))
        instructions += STRIDE;
    assert_int_equal(sigaction(SIGSEGV, &before[0], NULL), 0);
    assert_int_equal(sigaction(SIGTRAP, &before[1], NULL), 0);
    assert_in_range(instructions, 50, 5000);
    test_drain(f->ks);
    ks_free(reader);
}

static void a_flush_is_seen_from_then_on(void **state)
{
    is_never_seen_in_part(state, flush_and_set);
}

static void a_transaction_is_seen_as_a_whole(void **state)
{
    is_never_seen_in_part(state, change_one_of_two);
}

/* Callers do not initialise the outputs, and a later lookup branches on the position. */
static void a_missing_key_has_no_position(void **state)
{
    struct ks_fixture *f = *state;
    struct ks_lookup lookup = {.key = {.name = slice_str("missing"), .seen_at = 3},
                               .in = KS_DATABASE_0,
                               .use = LOOKUP_WRITE};
    ks_prefetch(f->ks, &lookup, 1, sizeof(lookup));
    assert_null(lookup.seen);
    assert_int_equal(lookup.key.seen_at, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_flush_is_seen_from_then_on, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_transaction_is_seen_as_a_whole, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_missing_key_has_no_position, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests_name("prefetch", tests, NULL, NULL);
}
#endif
