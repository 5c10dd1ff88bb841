/* The verdict on a slot's position, for each kind of evidence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include "feed_mail.h"
#include "site_proof.h"

#define A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define C "cccccccccccccccccccccccccccccccccccccccc"
#define D "dddddddddddddddddddddddddddddddddddddddd"

/* Unless a test changes it, the position is at offset 500 of A, at the time 50000. */
#define FORK(kind, time, limit, offset, id, parent) \
    kind "/" #time "/0/" #limit "/" #offset "/0-99/" id "/" parent ";"
#define ARRIVAL(kind, time) kind "/" #time "/0/0/0/0-49//;"
#define START_OF_A FORK("empty", 1000, 0, 0, A, "")
#define OTHER_SHARD "empty/1000/0/0/0/100-199/" C "/;"
#define MIGRATED START_OF_A OTHER_SHARD ARRIVAL("import", 60000)

static const struct site_position position = {.state = SITE_SLOT_FOLLOWS,
                                              .time_ms = 50000,
                                              .source = {.id = A, .offset = 500},
                                              .local = {.id = A, .offset = 500}};

static enum site_verdict judge_in(struct site_evidence e, const char *breaks,
                                  const struct site_position *at, unsigned slot)
{
    struct site_break b;
    for (struct slice rest = slice_str(breaks); rest.len > 0;)
        assert_true(site_break_take(&rest, &b) && site_evidence_add(&e, &b));
    enum site_verdict verdict = site_proof_judge(&e, at, slot);
    free(e.breaks);
    return verdict;
}

#define EXPECT_AT(verdict, owner, breaks, at, slot)                                            \
    assert_int_equal(                                                                          \
        judge_in((struct site_evidence){.replid = owner, .complete = true}, breaks, at, slot), \
        verdict)
#define EXPECT(verdict, owner, breaks) EXPECT_AT(verdict, owner, breaks, &position, 7)

static void ancestors_are_contained_up_to_their_forks(void **state)
{
    EXPECT(SITE_CONTAINED, A, "");
    EXPECT(SITE_CONTAINED, B, FORK("snapshot", 60000, 2000, 500, B, A));
    EXPECT(SITE_LOST, B, FORK("snapshot", 60000, 70000, 499, B, A));
    EXPECT(SITE_CONTAINED, D,
           FORK("snapshot", 80000, 0, 900, D, C) FORK("followed", 60000, 0, 600, B, A)
               FORK("failover", 70000, 0, 800, C, B));
    /* No clock takes part in it. */
    EXPECT(SITE_LOST, C, FORK("snapshot", 10, 0, 499, B, A) FORK("failover", 20, 0, 800, C, B));
}

static void a_tail_is_excused_up_to_its_limit(void **state)
{
    EXPECT(SITE_CONTAINED, B, FORK("failover", 60000, 50000, 499, B, A));
    EXPECT(SITE_LOST, B, FORK("failover", 60000, 49999, 499, B, A));
    EXPECT(SITE_CONTAINED, B, FORK("aof", 60000, 50000, 499, B, A));
    EXPECT(SITE_LOST, B, FORK("aof", 60000, 49999, 499, B, A));
    EXPECT(SITE_UNPROVED, B, FORK("aof", 60000, 0, 499, B, A));

    struct site_position undated = position;
    undated.seal = FEED_SEAL_UNDATED;
    EXPECT_AT(SITE_CONTAINED, B, FORK("aof", 60000, 50000, 500, B, A), &undated, 7);
    EXPECT_AT(SITE_UNPROVED, B, FORK("aof", 60000, 50000, 499, B, A), &undated, 7);
    EXPECT_AT(SITE_LOST, B, FORK("aof", 60000, 49999, 499, B, A), &undated, 7);
}

static void the_witness_of_a_fork_outranks_its_followers(void **state)
{
#define FOLLOWED FORK("followed", 61000, 0, 499, B, A)
#define WITNESSED FORK("snapshot", 60000, 0, 499, B, A)
    EXPECT(SITE_UNPROVED, B, FOLLOWED);
    EXPECT(SITE_LOST, B, FOLLOWED WITNESSED);
    EXPECT(SITE_LOST, B, WITNESSED FOLLOWED);
}

static void a_missing_link_proves_nothing(void **state)
{
    EXPECT(SITE_UNPROVED, B, "");
    EXPECT(SITE_UNPROVED, C, START_OF_A FORK("failover", 60000, 70000, 900, C, B));
    EXPECT(SITE_UNPROVED, B, FORK("failover", 1, 0, 0, B, C) FORK("failover", 2, 0, 0, C, B));
    /* The clock has gone back during an empty restart. */
    EXPECT(SITE_UNPROVED, B, START_OF_A FORK("empty", 40000, 0, 0, B, ""));
}

static void an_abandoned_history_is_lost_unless_it_has_no_writes(void **state)
{
    EXPECT(SITE_CONTAINED, C,
           FORK("snapshot", 40000, 30000, 500, A, B) FORK("snapshot", 60000, 30000, 500, C, B));
    EXPECT(SITE_LOST, C,
           FORK("snapshot", 40000, 30000, 400, A, B) FORK("snapshot", 60000, 30000, 400, C, B));
    EXPECT(SITE_LOST, C, FORK("aof", 60000, 30000, 400, C, B));
    EXPECT(SITE_EMPTIED, B, FORK("empty", 60000, 0, 0, B, ""));
}

static void an_arrival_concerns_only_its_slots_and_earlier_positions(void **state)
{
    EXPECT(SITE_EMPTIED, A, ARRIVAL("adoption", 60000));
    EXPECT_AT(SITE_CONTAINED, A, ARRIVAL("adoption", 60000), &position, 50);
    EXPECT(SITE_CONTAINED, A, ARRIVAL("adoption", 40000));
    EXPECT(SITE_UNPROVED, A, ARRIVAL("unknown", 60000));
}

static void a_moved_slot_is_never_contained(void **state)
{
    EXPECT(SITE_MOVED, C, MIGRATED);
    EXPECT(SITE_MOVED, C, START_OF_A OTHER_SHARD ARRIVAL("import", 49000));
    EXPECT(SITE_MOVED, C, START_OF_A OTHER_SHARD ARRIVAL("relayed", 50001));
    EXPECT(SITE_MOVED, C, OTHER_SHARD ARRIVAL("import", 60000));
    EXPECT(SITE_MOVED, A, MIGRATED); /* it has returned */
    EXPECT(SITE_MOVED, A, ARRIVAL("abort", 60000));
    EXPECT(SITE_CONTAINED, A, ARRIVAL("abort", 40000));
    assert_int_equal(judge_in((struct site_evidence){.replid = C}, MIGRATED, &position, 7),
                     SITE_UNPROVED);
    EXPECT(SITE_LOST, C, MIGRATED FORK("snapshot", 55000, 0, 499, B, A));
    EXPECT(SITE_LOST, B, FORK("snapshot", 55000, 0, 499, B, A) ARRIVAL("abort", 60000));
    EXPECT(SITE_MOVED, C, MIGRATED FORK("snapshot", 55000, 0, 500, B, A));
    EXPECT(SITE_MOVED, C, MIGRATED FORK("failover", 55000, 0, 500, B, A));
    /* This replica and these files may be from before the slot's arrival. */
    EXPECT(SITE_UNPROVED, D, MIGRATED FORK("failover", 70000, 0, 9, D, C));
    EXPECT(SITE_UNPROVED, D, MIGRATED FORK("snapshot", 70000, 55000, 9, D, C));
    EXPECT(SITE_UNPROVED, D, MIGRATED FORK("aof", 70000, 40000, 9, D, C));
}

static void positions_without_an_id_are_judged_by_time(void **state)
{
    const struct site_position stale = {.state = SITE_SLOT_STALE, .time_ms = 50000};
    const struct site_position sealed = {.state = SITE_SLOT_SEALED, .final_generation = 3};
    EXPECT_AT(SITE_MOVED, A, START_OF_A, &stale, 7);
    EXPECT_AT(SITE_LOST, B, START_OF_A FORK("snapshot", 60000, 49999, 9, B, A), &stale, 7);
    assert_int_equal(judge_in((struct site_evidence){.replid = A}, "", &stale, 7), SITE_UNPROVED);
    assert_int_equal(judge_in((struct site_evidence){.inherited = 3}, "", &sealed, 7),
                     SITE_CONTAINED);

    struct site_position at = stale;
    EXPECT_AT(SITE_MOVED, B, START_OF_A FORK("failover", 60000, 55000, 9, B, A), &at, 7);
    at.seal = FEED_SEAL_UNDATED;
    EXPECT_AT(SITE_UNPROVED, B, START_OF_A FORK("failover", 60000, 55000, 9, B, A), &at, 7);
    EXPECT_AT(SITE_MOVED, C, MIGRATED, &at, 7);
    at.local = position.local;
    EXPECT_AT(SITE_LOST, B, START_OF_A FORK("snapshot", 60000, 49999, 499, B, A), &at, 7);
    EXPECT_AT(SITE_UNPROVED, B, START_OF_A FORK("snapshot", 60000, 49999, 500, B, A), &at, 7);
}

static void a_loss_needs_a_missing_write(void **state)
{
#define SNAPSHOT START_OF_A FORK("snapshot", 60000, 30000, 400, B, A)
    struct site_position at = position;
    at.local.offset = 401;
    EXPECT_AT(SITE_LOST, B, SNAPSHOT, &at, 7);
    at.local.offset = 400;
    EXPECT_AT(SITE_UNPROVED, B, SNAPSHOT, &at, 7);
    at.local = (struct site_offset){0};
    EXPECT_AT(SITE_UNPROVED, B, SNAPSHOT, &at, 7);
    EXPECT_AT(SITE_LOST, B, SNAPSHOT ARRIVAL("import", 40000), &at, 7);
    EXPECT_AT(SITE_EMPTIED, B, FORK("empty", 60000, 0, 0, B, ""), &at, 7);
}

static void an_incomplete_copy_is_at_worst_unproved(void **state)
{
    struct site_position at = position;
    at.state = SITE_SLOT_NONE;
    EXPECT_AT(SITE_CONTAINED, B, FORK("snapshot", 60000, 0, 500, B, A), &at, 7);
    EXPECT_AT(SITE_UNPROVED, B, FORK("snapshot", 60000, 0, 499, B, A), &at, 7);
    EXPECT_AT(SITE_UNPROVED, B, FORK("empty", 60000, 0, 0, B, ""), &at, 7);
    at = (struct site_position){.state = SITE_SLOT_NONE}; /* its partial copy was interrupted */
    EXPECT_AT(SITE_MOVED, A, "", &at, 7);
}

static void breaks_survive_their_text(void **state)
{
    const char *line = FORK("aof", 60000, 50000, 499, B, A);
    struct slice rest = slice_str(line);
    struct site_break b;
    struct text text = {0};
    assert_true(site_break_take(&rest, &b));
    site_break_print(&text, &b);
    assert_string_equal(text.data, line);
    free(text.data);
    EXPECT(SITE_UNPROVED, A, "restart/60000/5/40000/499/0-99;"); /* version 0.4 */
    EXPECT(SITE_EMPTIED, A, "adoption/60000/0/0/0/0-99;");
    rest = slice_str(FORK("aof", 1, 2, 3, "short", A));
    assert_false(site_break_take(&rest, &b));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ancestors_are_contained_up_to_their_forks),
        cmocka_unit_test(a_tail_is_excused_up_to_its_limit),
        cmocka_unit_test(the_witness_of_a_fork_outranks_its_followers),
        cmocka_unit_test(a_missing_link_proves_nothing),
        cmocka_unit_test(an_abandoned_history_is_lost_unless_it_has_no_writes),
        cmocka_unit_test(an_arrival_concerns_only_its_slots_and_earlier_positions),
        cmocka_unit_test(a_moved_slot_is_never_contained),
        cmocka_unit_test(positions_without_an_id_are_judged_by_time),
        cmocka_unit_test(a_loss_needs_a_missing_write),
        cmocka_unit_test(an_incomplete_copy_is_at_worst_unproved),
        cmocka_unit_test(breaks_survive_their_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
