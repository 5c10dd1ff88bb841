#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "site_slots.h"

#define ROUNDS 64
#define READERS 2

struct race {
    struct site_slots table;
    unsigned data[ROUNDS];         /* of each slot; only the table orders its accesses */
    _Atomic(unsigned) seen, wrong; /* relaxed, so that they add no ordering */
};

static void *reader_main(void *arg)
{
    struct race *race = arg;
    for (unsigned slot = 0; slot < ROUNDS; slot++) {
        int64_t time_ms;
        while ((time_ms = site_slot_time_ms(&race->table, slot)) == 0)
            sched_yield();
        if (time_ms != 1000 + slot || race->data[slot] != slot + 1)
            atomic_fetch_add_explicit(&race->wrong, 1, memory_order_relaxed);
        atomic_fetch_add_explicit(&race->seen, 1, memory_order_relaxed);
    }
    return NULL;
}

/* An even slot becomes readable through its record, and an odd one through a new epoch. The first
 * record also allocates the table. */
static void test_a_readable_slot_has_its_data(void **state)
{
    static struct race race;
    pthread_t readers[READERS];
    site_slots_init(&race.table);
    site_slots_set_epoch(&race.table, 1);
    for (unsigned i = 0; i < READERS; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, reader_main, &race), 0);
    for (unsigned slot = 0; slot < ROUNDS; slot++) {
        const uint64_t slots[SLOTS / 64] = {UINT64_C(1) << slot};
        struct site_position position = {.state = SITE_SLOT_FOLLOWS, .epoch = UINT64_MAX};
        site_slots_put(&race.table, &position, slots); /* of another epoch, and so unreadable */
        race.data[slot] = slot + 1;
        position.epoch = 1 + (slot + 1) / 2;
        position.time_ms = 1000 + slot;
        site_slots_put(&race.table, &position, slots);
        site_slots_set_epoch(&race.table, position.epoch);
        while (atomic_load_explicit(&race.seen, memory_order_relaxed) < READERS * (slot + 1))
            sched_yield();
    }
    for (unsigned i = 0; i < READERS; i++)
        pthread_join(readers[i], NULL);
    assert_int_equal(race.wrong, 0);
    assert_int_equal(site_slot_time_ms(&race.table, 0), 0);
    site_slots_fini(&race.table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_readable_slot_has_its_data)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
