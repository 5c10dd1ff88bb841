/* When the verdicts on a shard's slots add up to a loss that halts the site. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "config.h"
#include "standby_private.h"

#define OLD_ID "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define OWNER_ID "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define EPOCH 7
#define POSITION_MS 50000
#define KEYS_PER_SLOT 100

/* Slot 0 has a position in the owner's history, and has migrated since. Slot 1 has an unrelated
 * position. */
enum { MOVED_SLOT, UNPROVED_SLOT };
#define BREAKS "import/60000/0/0/0/0-0//;"

static struct standby standby;
static struct site_slots positions;
static uint64_t slots[SLOTS / 64];
static unsigned halts;
static struct site_loss loss; /* of the last halt */

static struct site_slots *positions_get(void *arg)
{
    return &positions;
}

static uint64_t slot_key_count(void *arg, unsigned slot)
{
    return KEYS_PER_SLOT;
}

static uint64_t library_count(void *arg)
{
    return 0;
}

static void step(void *arg, const struct site_event *event)
{
    assert_int_equal(event->proposal->role, SITE_HALTED);
    halts++;
    loss = *event->loss;
}

static int setup(void **state)
{
    standby = (struct standby){.host = {.positions = positions_get,
                                        .slot_key_count = slot_key_count,
                                        .library_count = library_count},
                               .cluster = {.step = step},
                               .record = {.role = SITE_STANDBY, .epoch = EPOCH},
                               .now_us = 1};
    site_slots_init(&positions);
    site_slots_set_epoch(&positions, EPOCH);
    slots[0] = halts = 0;
    return 0;
}

static int teardown(void **state)
{
    site_slots_fini(&positions);
    return 0;
}

static void slot_add(unsigned slot, enum site_slot_state state)
{
    struct site_position at = {
        .state = state, .epoch = EPOCH, .time_ms = POSITION_MS, .source.offset = 500};
    strcpy(at.source.id, slot == MOVED_SLOT ? OWNER_ID : OLD_ID);
    const uint64_t only[SLOTS / 64] = {UINT64_C(1) << slot};
    site_slots_put(&positions, &at, only);
    slots[0] |= only[0];
}

/* Checks twice, because a loss halts the site only after the time that a failover may take. */
static enum guard_result check(uint64_t source_keys)
{
    const struct site_remote owner = {.breaks = slice_str(BREAKS),
                                      .breaks_replid = OWNER_ID,
                                      .replid = OWNER_ID,
                                      .keys = source_keys};
    struct standby_guard guard = {0};
    enum guard_result first = standby_guard_check(&standby, &guard, &owner, slots, true);
    standby_guard_forget(&guard);
    assert_int_equal(halts, 0);
    standby.now_us += standby_guard_grace_us();
    assert_int_equal(standby_guard_check(&standby, &guard, &owner, slots, true), first);
    standby_guard_forget(&guard);
    assert_int_equal(halts, first == GUARD_HOLDS);
    return first;
}

static void an_incomplete_slot_that_has_moved_is_no_loss(void **state)
{
    slot_add(MOVED_SLOT, SITE_SLOT_NONE);
    assert_int_equal(check(KEYS_PER_SLOT), GUARD_PASSES);
}

static void an_incomplete_slot_that_has_moved_hides_no_loss(void **state)
{
    slot_add(MOVED_SLOT, SITE_SLOT_NONE);
    slot_add(UNPROVED_SLOT, SITE_SLOT_FOLLOWS);
    assert_int_equal(check(0), GUARD_HOLDS);
    assert_int_equal(loss.slots[0], 1 << UNPROVED_SLOT);
}

static void an_unproved_slot_is_no_loss_while_the_source_has_keys(void **state)
{
    slot_add(UNPROVED_SLOT, SITE_SLOT_FOLLOWS);
    assert_int_equal(check(KEYS_PER_SLOT / 10), GUARD_PASSES);
}

static void an_incomplete_slot_cannot_be_lost(void **state)
{
    slot_add(UNPROVED_SLOT, SITE_SLOT_NONE);
    assert_int_equal(check(0), GUARD_PASSES);
}

/* The owner's AOF ends at offset 400, within the tolerated tail. It knows of no migration. */
static void a_tail_excuses_no_slot_that_was_reconciled_in_it(void **state)
{
    const struct site_remote owner = {
        .breaks = slice_str("aof/60000/0/51000/400/0-2/" OWNER_ID "/" OLD_ID ";"),
        .breaks_replid = OWNER_ID,
        .keys = KEYS_PER_SLOT};
    struct site_position record = {
        .state = SITE_SLOT_FOLLOWS, .epoch = SITE_EPOCH_MOVE, .source.id = OLD_ID};
    struct standby_guard guard = {};
    for (unsigned slot = 1; slot <= 2; slot++) {
        const uint64_t only[SLOTS / 64] = {UINT64_C(1) << slot};
        slot_add(slot, SITE_SLOT_FOLLOWS);
        record.source.offset = 399 + slot;
        site_slots_put(&positions, &record, only);
    }
    assert_int_equal(standby_guard_check(&standby, &guard, &owner, slots, true), GUARD_PASSES);
    assert_int_equal(guard.unproved[0], 1 << 2);
    assert_false(site_slot_move_get(&positions, 2, &record));
    standby_guard_forget(&guard);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_incomplete_slot_that_has_moved_is_no_loss),
        TEST(an_incomplete_slot_that_has_moved_hides_no_loss),
        TEST(an_unproved_slot_is_no_loss_while_the_source_has_keys),
        TEST(an_incomplete_slot_cannot_be_lost),
        TEST(a_tail_excuses_no_slot_that_was_reconciled_in_it),
    };
    config_publish(config_new());
    return cmocka_run_group_tests(tests, NULL, NULL);
}
