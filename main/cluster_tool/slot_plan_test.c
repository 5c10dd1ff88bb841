#include "slot_plan.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <cmocka.h>
#include "rng.h"

#define NODES_MAX 12
#define SEEDS 150

static struct plan_node nodes[NODES_MAX];
static struct slot_plan plan = {.nodes = nodes};
static uint16_t before[SLOTS];

/* The first `owning` nodes have equal ranges. All weights and costs are 1. */
static void cluster_make(unsigned count, unsigned owning)
{
    plan.node_count = count;
    for (unsigned i = 0; i < count; i++)
        nodes[i] = (struct plan_node){.weight = 1, .gives = true};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        before[slot] = plan.owners[slot] = (uint16_t)(slot * owning / SLOTS);
        plan.costs[slot] = 1;
    }
}

static void cluster_make_random(struct rng *rng)
{
    unsigned count = 2 + (unsigned)rng_below(rng, NODES_MAX - 1), owner = 0;
    cluster_make(count, 1);
    for (unsigned i = 1; i < count; i++)
        nodes[i].weight = (double)rng_below(rng, 4);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (rng_below(rng, 1500) == 0)
            owner = (unsigned)rng_below(rng, count);
        before[slot] = plan.owners[slot] = (uint16_t)owner;
    }
}

static double cost_of(const uint16_t *owners, unsigned node)
{
    uint64_t cost = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        cost += owners[slot] == node ? plan.costs[slot] : 0;
    return (double)cost;
}

static unsigned moved(void)
{
    unsigned count = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        count += plan.owners[slot] != before[slot];
    return count;
}

static unsigned ranges(const uint16_t *owners)
{
    unsigned count = 1;
    for (unsigned slot = 1; slot < SLOTS; slot++)
        count += owners[slot] != owners[slot - 1];
    return count;
}

/* Every node is closer to its share than the heaviest slot, and a second plan is empty. Returns the
 * cost by which the nodes were above their shares before. */
static double expect_balanced(uint64_t heaviest)
{
    static uint16_t first[SLOTS];
    double weights = 0, total = 0, surplus = 0;
    for (unsigned i = 0; i < plan.node_count; i++) {
        weights += nodes[i].weight;
        total += cost_of(before, i);
    }
    for (unsigned i = 0; i < plan.node_count; i++) {
        double goal = total * nodes[i].weight / weights, cost = cost_of(plan.owners, i);
        assert_true(cost - goal <= (double)heaviest && goal - cost <= (double)heaviest);
        assert_true(nodes[i].weight > 0 || cost == 0);
        surplus += cost_of(before, i) > goal ? cost_of(before, i) - goal : 0;
    }
    memcpy(first, plan.owners, sizeof(first));
    plan_balance(&plan, 0);
    assert_memory_equal(first, plan.owners, sizeof(first));
    return surplus;
}

static void new_primary_gets_one_range_from_each(void **state)
{
    cluster_make(4, 3);
    plan_balance(&plan, 0.02);
    assert_int_equal(moved(), 4096);
    assert_int_equal(ranges(plan.owners), 6);
    (void)expect_balanced(0);
}

static void tolerance_prevents_small_moves_but_not_draining(void **state)
{
    cluster_make(3, 2);
    nodes[2].weight = 0;
    memset(plan.owners + SLOTS / 2, 0, 100 * sizeof(*plan.owners));
    memcpy(before, plan.owners, sizeof(before));
    plan_balance(&plan, 0.02);
    assert_int_equal(moved(), 0);
    plan_balance(&plan, 0.01);
    assert_int_equal(moved(), 100);
    plan.owners[7] = 2;
    plan_balance(&plan, 0.5);
    assert_int_not_equal(plan.owners[7], 2);
}

static void hot_slots_are_separated(void **state)
{
    cluster_make(4, 4);
    for (unsigned slot = 0; slot < 4; slot++)
        plan.costs[slot] = PLAN_COST_MAX;
    plan_balance(&plan, 0);
    (void)expect_balanced(4);
    assert_int_equal(moved(), 3);
}

static void slots_without_effect_stay(void **state)
{
    cluster_make(3, 3);
    for (unsigned slot = 0; slot < 61; slot++)
        plan.costs[slot] = 1000000;
    plan_balance(&plan, 0);
    assert_int_equal(moved(), 40);
}

static void batches_never_empty_a_node_that_stays(void **state)
{
    static uint16_t batch[SLOTS];
    unsigned count, batches = 0;
    cluster_make(3, 3);
    for (unsigned slot = 0; slot < SLOTS; slot++)
        plan.owners[slot] = before[slot] == 0 ? 2 : 0; /* 0 and 2 swap, and 1 is drained */
    while ((count = plan_next_batch(&plan, before, 6000, batch)) > 0) {
        unsigned from = before[batch[0]], to = plan.owners[batch[0]];
        for (unsigned i = 0; i < count; i++) {
            assert_true(before[batch[i]] == from && plan.owners[batch[i]] == to);
            assert_true(i == 0 || batch[i - 1] < batch[i]);
            before[batch[i]] = (uint16_t)to;
        }
        assert_true(cost_of(before, 0) > 0 && cost_of(before, 2) > 0);
        batches++;
    }
    assert_int_equal(moved(), 0);
    assert_int_equal(batches, 4);
    cluster_make(3, 2);
    plan_balance(&plan, 0);
    assert_int_equal(plan_next_batch(&plan, before, 10, batch), 10);
    assert_int_equal(batch[9], SLOTS - 1);
}

static void weighted_node_keeps_a_slot(void **state)
{
    cluster_make(2, 2);
    nodes[0].weight = 1e-6;
    plan_balance(&plan, 0);
    assert_true(cost_of(plan.owners, 0) == 1);
}

static void slot_counts_balance_with_few_moves(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        cluster_make_random(&rng);
        plan_balance(&plan, 0);
        assert_true(moved() <= expect_balanced(1) + plan.node_count);
        assert_true(ranges(plan.owners) <= ranges(before) + 4 * plan.node_count);

        /* After an interruption at any slot, the next plan moves no more than the remainder. */
        unsigned reached = (unsigned)rng_below(&rng, SLOTS);
        memcpy(before + reached, plan.owners + reached, (SLOTS - reached) * sizeof(*before));
        unsigned remainder = moved();
        memcpy(plan.owners, before, sizeof(before));
        plan_balance(&plan, 0);
        assert_true(moved() <= remainder + plan.node_count);
        (void)expect_balanced(1);
    }
}

static void skewed_costs_balance(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        cluster_make_random(&rng);
        uint64_t heaviest = UINT64_C(1) << rng_below(&rng, 30);
        for (unsigned slot = 0; slot < SLOTS; slot++)
            plan.costs[slot] = 1 + (heaviest - 1) / (1 + rng_below(&rng, 1 + seed * seed));
        plan_balance(&plan, 0);
        (void)expect_balanced(heaviest);
    }
}

static void fill_takes_from_the_largest_sources(void **state)
{
    cluster_make(4, 3);
    nodes[1].gives = false;
    assert_true(plan_fill(&plan, 3, 1001));
    assert_true(cost_of(plan.owners, 0) == 4961 && cost_of(plan.owners, 2) == 4961);
    assert_int_equal(ranges(plan.owners), 5);
    assert_true(plan_fill(&plan, 3, 1001) && plan_fill(&plan, 3, 5));
    assert_false(plan_fill(&plan, 3, SLOTS - 5461 + 1));
    assert_int_equal(moved(), 1001);
    assert_true(plan_fill(&plan, 3, SLOTS - 5461));
    assert_int_equal(ranges(plan.owners), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_primary_gets_one_range_from_each),
        cmocka_unit_test(tolerance_prevents_small_moves_but_not_draining),
        cmocka_unit_test(hot_slots_are_separated),
        cmocka_unit_test(slots_without_effect_stay),
        cmocka_unit_test(batches_never_empty_a_node_that_stays),
        cmocka_unit_test(weighted_node_keeps_a_slot),
        cmocka_unit_test(slot_counts_balance_with_few_moves),
        cmocka_unit_test(skewed_costs_balance),
        cmocka_unit_test(fill_takes_from_the_largest_sources),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
