/* Chooses the slots to move. Pure functions: the same input gives the same plan.
 *
 * A plan is the slot map after the moves. Each function plans no move when it is applied to its own
 * result, which is why the tool needs no saved state to continue after an interruption. */
#pragma once
#include <stdint.h>
#include "node_list.h"

#define PLAN_COST_MAX (UINT64_C(1) << 38) /* keeps every sum exact in a double */

struct plan_node {
    double weight; /* in: its relative share of the total cost. 0 takes all its slots away */
    bool gives;    /* in: plan_fill() may take its slots */
    double goal;   /* the other fields are working space */
    uint64_t cost, light_cost;
    unsigned slots;
};

struct slot_plan {
    struct plan_node *nodes;
    unsigned node_count;
    uint16_t owners[SLOTS]; /* in and out: indexes into nodes */
    uint64_t costs[SLOTS];  /* in: 1 to PLAN_COST_MAX */
};

/* Moves slots from nodes above their share of the cost to nodes below it, in long ranges, until no
 * such move reduces the sum of the squared deviations. A node with a weight keeps at least one
 * slot. Moves nothing if every node is within tolerance (a fraction) of its share. At least one
 * weight must be positive. */
void plan_balance(struct slot_plan *plan, double tolerance);

/* Moves slots to the target until it has total slots, each from the giving node that has the most.
 * Returns false if the giving nodes have too few. */
bool plan_fill(struct slot_plan *plan, unsigned target, unsigned total);

/* Chooses the next slots to move, given the current owners: at most max, with one source and one
 * target, in ascending order. A node that the plan leaves with slots is never emptied on the way,
 * because it would become a replica. Returns the count, which is 0 if no such move is left. */
unsigned plan_next_batch(const struct slot_plan *plan, const uint16_t owners[SLOTS], unsigned max,
                         uint16_t batch[SLOTS]);
