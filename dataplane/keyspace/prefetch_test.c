/* What a burst sees of its keys beforehand was there in the order of its requests, whatever others
 * do between any two instructions of that look: the processor stops behind each of them. */
#include <signal.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>
#include "ks_test.h"
#include "prefetch.h"

#define TRAP_FLAG 0x100 /* in the processor's flags */
#ifdef SW_SANITIZE
#define APART 37 /* of many more instructions not each is tried */
#else
#define APART 1
#endif

static struct {
    struct ks *writer;
    struct key keys[2];
    struct entry *next; /* of the first */
    void (*change)(void);
    /* Instructions from the reader's first look at the first key's slot until that change. */
    volatile unsigned left;
    char *page; /* of the slot */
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

/* The first of two; the other one follows when the look is over. */
static void change_one_of_two(void)
{
    const uint16_t slots[2] = {other.keys[0].slot, other.keys[1].slot};
    ks_lock_many(other.writer, slots, 2, false);
    ks_put(other.writer, &other.keys[0], other.next);
}

/* Below what the compiler may keep under the stack's end. */
static void traps_end(void)
{
    __asm__ volatile("lea -128(%%rsp), %%rsp\n\tpushfq\n\tandq %0, (%%rsp)\n\tpopfq\n\t"
                     "lea 128(%%rsp), %%rsp"
                     :
                     : "i"(~TRAP_FLAG)
                     : "cc", "memory");
}

static bool is_seen(const struct ks_lookup *look, const char *value)
{
    return look->seen && slice_equal(entry_string(look->seen), slice_str(value));
}

/* False: the look was over before so many instructions. */
static bool change_behind(struct ks_fixture *f, struct ks *reader, unsigned instructions)
{
    struct ks_lookup looks[2];
    for (unsigned i = 0; i < 2; i++) {
        other.keys[i] = test_key(i ? "second" : "first");
        looks[i] =
            (struct ks_lookup){.key = other.keys[i], .in = KS_DATABASE_0, .use = LOOKUP_READ};
        test_set(f->ks, other.keys[i], "old", EXPIRY_NONE);
    }
    other.next = ks_entry_string(f->ks, &other.keys[0], slice_str("new"), EXPIRY_NONE);
    other.left = instructions;
    char *slot = (char *)&f->k->reads[other.keys[0].slot];
    other.page = slot - (uintptr_t)slot % other.size;
    assert_int_equal(mprotect(other.page, other.size, PROT_NONE), 0);
    ks_prefetch(reader, looks, 2, sizeof(looks[0]));
    traps_end();
    bool changed = other.left == 0;
    if (!changed)
        ks_entry_discard(f->ks, other.next);
    /* While only the first is changed nobody may know. */
    if (is_seen(&looks[0], "new") && (is_seen(&looks[1], "old") || ks_holds_many(f->ks)))
        fail_msg("a change behind instruction %u is seen in part", instructions);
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
    while (change_behind(f, reader, instructions))
        instructions += APART;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_flush_is_seen_from_then_on, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_transaction_is_seen_as_a_whole, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests_name("look", tests, NULL, NULL);
}
