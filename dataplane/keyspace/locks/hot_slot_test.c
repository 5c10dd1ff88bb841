/* Hot slots, their queues and runs. One thread plays all lcores, and passes the time. */
#include "hot_slot.h"
#include "claim.h"
#include "ks_test.h"
#include "section.h"

#define LCORES 6
#define SLOT 5

static struct ks *lcores[LCORES];

static uint64_t at_us(uint64_t us)
{
    return (1000000 + us) * clock_tsc_hz() / 1000000;
}

static void mark(struct ks *ks, uint16_t slot)
{
    ks_hot_note(ks, slot, at_us(0));
    ks_hot_note(ks, slot, at_us(1));
}

static int setup(void **state)
{
    clock_init();
    int result = ks_setup(state);
    lcores[0] = ((struct ks_fixture *)*state)->ks;
    for (unsigned i = 1; i < LCORES; i++)
        lcores[i] = ks_new(lcores[0]->shared, i, i);
    for (unsigned i = 0; i < LCORES; i++)
        mark(lcores[i], SLOT);
    return result;
}

static int teardown(void **state)
{
    for (unsigned i = 1; i < LCORES; i++)
        ks_free(lcores[i]);
    return ks_teardown(state);
}

static bool shift_begins(struct ks *ks, uint64_t us)
{
    return ks_shift_is_near(ks, 0, at_us(us)) && ks_shift_try(ks, 0, at_us(us));
}

static void test_only_repeated_collisions_mark_a_slot(void **state)
{
    struct ks *ks = lcores[0];
    ks_hot_note(ks, 7, at_us(0));
    ks_hot_note(ks, 8, at_us(1));
    ks_hot_note(ks, 8, at_us(5000));
    assert_int_equal(ks_hot_places(ks), 1);
    for (uint16_t slot = SLOT; slot < SLOT + 2 * HOT_PLACES; slot++)
        mark(ks, slot);
    for (uint16_t i = 0; i < HOT_PLACES; i++) {
        assert_int_equal(ks_hot_slot(ks, i), SLOT + i);
        assert_int_equal(ks_hot_place(ks, SLOT + i), i);
    }
    assert_int_equal(ks_hot_place(ks, SLOT + HOT_PLACES), HOT_NO_PLACE);
}

static void test_a_slot_cools_without_shifts_or_rivals(void **state)
{
    for (unsigned i = 0; i < 200; i++) {
        struct ks *ks = lcores[i % 2];
        assert_true(shift_begins(ks, 2));
        ks_shift_end(ks, 0, at_us(2));
        ks_hot_idle(ks, 0, at_us(2));
        assert_int_equal(ks_hot_places(ks), 1);
    }
    for (unsigned i = 0; i < 100; i++) {
        assert_true(shift_begins(lcores[0], 2));
        ks_shift_end(lcores[0], 0, at_us(2));
    }
    ks_hot_idle(lcores[0], 0, at_us(2));
    assert_int_equal(ks_hot_places(lcores[0]), 0);
    ks_hot_idle(lcores[1], 0, at_us(1000000));
    assert_int_equal(ks_hot_places(lcores[1]), 0);
}

static void test_the_queue_advances_with_each_ticket(void **state)
{
    assert_true(shift_begins(lcores[0], 2));
    for (unsigned i = 1; i < LCORES; i++)
        assert_int_equal(ks_shift_is_near(lcores[i], 0, at_us(2)), i <= 2);
    assert_false(ks_shift_try(lcores[1], 0, at_us(3)));
    ks_shift_end(lcores[0], 0, at_us(4));
    assert_true(ks_shift_try(lcores[1], 0, at_us(4)));
    assert_true(ks_shift_is_near(lcores[3], 0, at_us(5)));
    assert_false(ks_shift_is_near(lcores[4], 0, at_us(5)));
    ks_hot_idle(lcores[2], 0, at_us(6)); /* its clients have left */
    assert_true(ks_shift_is_near(lcores[4], 0, at_us(7)));
}

static void test_absent_lcores_are_passed(void **state)
{
    for (unsigned i = 0; i < LCORES; i++)
        (void)ks_shift_is_near(lcores[i], 0, at_us(2));
    assert_true(shift_begins(lcores[LCORES - 1], 3));
}

static void test_a_descheduled_holder_is_passed(void **state)
{
    assert_true(shift_begins(lcores[0], 2));
    for (unsigned i = 1; i < LCORES; i++)
        assert_false(shift_begins(lcores[i], 3));
    struct ks *last = lcores[LCORES - 1];
    assert_true(shift_begins(last, 4 + SHIFT_PATIENCE_US));
    ks_shift_end(last, 0, at_us(5 + SHIFT_PATIENCE_US));
    /* Only the first shift waits for it, and its late end does not end another's. */
    assert_true(shift_begins(last, 6 + SHIFT_PATIENCE_US));
    ks_shift_end(lcores[0], 0, at_us(7 + SHIFT_PATIENCE_US));
    assert_false(shift_begins(lcores[0], 8 + SHIFT_PATIENCE_US));
    ks_shift_end(last, 0, at_us(9 + SHIFT_PATIENCE_US));
    assert_false(slot_hot_queue(last->shared, SLOT)->busy_until);
}

static void test_the_first_ticket_is_not_passed_for_ever(void **state)
{
    assert_true(shift_begins(lcores[0], 2));
    uint64_t us = 3;
    for (; !shift_begins(lcores[1], us); us++) {
        assert_in_range(us, 0, 2 * SHIFT_PATIENCE_US);
        ks_shift_end(lcores[0], 0, at_us(us));
        assert_true(shift_begins(lcores[0], us));
    }
    assert_true(us > SHIFT_PATIENCE_US);
}

static void put(struct ks *ks, const struct key *key, const char *value)
{
    assert_false(ks_lock(ks, key->slot));
    ks_put(ks, key, ks_entry_string(ks, key, slice_str(value), EXPIRY_NONE));
    ks_unlock(ks, key->slot);
}

static void test_a_run_is_one_section_that_hides_nothing(void **state)
{
    struct ks *ks = lcores[0];
    struct key key = test_key_in(SLOT, "k");
    assert_true(ks_lock_run(ks, SLOT));
    put(ks, &key, "1");
    assert_false(section_try(lcores[1], SLOT));
    assert_true(test_is(lcores[1], key, "1"));
    put(ks, &key, "2");
    assert_int_equal(ks->shared->writes[SLOT].version, 1);
    ks_unlock_run(ks);
    assert_true(ks_holds_none(ks));
    assert_int_equal(ks->shared->writes[SLOT].version, 2);
    assert_int_equal(ks->shared->reads[SLOT].tx_seq, 0);
    test_set(lcores[1], key, "3", EXPIRY_NONE);
}

static void test_a_run_yields_to_waiters_and_claims(void **state)
{
    struct ks *ks = lcores[0];
    struct key key = test_key_in(SLOT, "k");
    struct hot_queue *q = slot_hot_queue(ks->shared, SLOT);
    assert_true(ks_lock_run(ks, SLOT));
    assert_true(ks_run_continues(ks));
    q->lock_waiters++;
    assert_false(ks_run_continues(ks));
    ks_unlock_run(ks);
    assert_false(ks_lock_run(ks, SLOT));
    q->lock_waiters--;

    struct claim *claim = claim_new(1);
    claim_add_key(claim, &key, true);
    assert_true(ks_lock_run(ks, SLOT));
    assert_true(ks_claim(lcores[1], claim, NULL, NULL));
    assert_false(ks_run_continues(ks));
    ks_unlock_run(ks);
    assert_false(ks_lock_run(ks, SLOT));
    assert_true(ks_holds_none(ks));
    ks_claim_release(lcores[1], claim);
    claim_free(claim);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_repeated_collisions_mark_a_slot),
        TEST(test_a_slot_cools_without_shifts_or_rivals),
        TEST(test_the_queue_advances_with_each_ticket),
        TEST(test_absent_lcores_are_passed),
        TEST(test_a_descheduled_holder_is_passed),
        TEST(test_the_first_ticket_is_not_passed_for_ever),
        TEST(test_a_run_is_one_section_that_hides_nothing),
        TEST(test_a_run_yields_to_waiters_and_claims),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
