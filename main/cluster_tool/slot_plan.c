#include "slot_plan.h"
#include <stdlib.h>
#include <string.h>

/* A slot is heavy if it costs more than this many average slots. */
#define HEAVY_FACTOR 16
/* A node keeps its light slots if together they are less than this fraction of its share: moving
 * thousands of them would not help. */
#define LIGHT_SHARE_MIN 0.02
/* Every pass improves the balance, and a few passes suffice. This only bounds the time. */
#define PASSES_MAX 256
/* Goals are fractions: a move must gain more than their rounding error. */
#define GAIN_MIN 1e-6

/* Sets each node's cost and slot count, and returns the total cost. */
static uint64_t tally(struct slot_plan *plan)
{
    uint64_t total = 0;
    for (unsigned i = 0; i < plan->node_count; i++) {
        plan->nodes[i].cost = 0;
        plan->nodes[i].slots = 0;
    }
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        plan->nodes[plan->owners[slot]].cost += plan->costs[slot];
        plan->nodes[plan->owners[slot]].slots++;
        total += plan->costs[slot];
    }
    return total;
}

static void move(struct slot_plan *plan, unsigned slot, struct plan_node *to)
{
    struct plan_node *from = &plan->nodes[plan->owners[slot]];
    from->cost -= plan->costs[slot];
    from->slots--;
    to->cost += plan->costs[slot];
    to->slots++;
    plan->owners[slot] = (uint16_t)(to - plan->nodes);
}

static double excess(const struct plan_node *node)
{
    return (double)node->cost - node->goal;
}

static struct plan_node *neediest(struct slot_plan *plan)
{
    struct plan_node *best = NULL;
    for (struct plan_node *n = plan->nodes; n < plan->nodes + plan->node_count; n++)
        if (n->weight > 0 && (!best || excess(n) < excess(best)))
            best = n;
    return best;
}

static int heavier_first(const void *a, const void *b, void *costs)
{
    unsigned slot_a = *(const uint16_t *)a, slot_b = *(const uint16_t *)b;
    uint64_t of_a = ((const uint64_t *)costs)[slot_a], of_b = ((const uint64_t *)costs)[slot_b];
    return of_a != of_b ? (of_a < of_b ? 1 : -1) : (int)slot_b - (int)slot_a;
}

/* Heavy slots come first, so that the light ones can correct the error that they leave. The light
 * ones follow in slot order, which yields ranges. Returns the number of heavy slots. */
static unsigned slots_order(struct slot_plan *plan, uint64_t total, uint16_t order[SLOTS])
{
    uint64_t light_max = total * HEAVY_FACTOR / SLOTS;
    unsigned heavy = 0, light = SLOTS;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        order[plan->costs[slot] > light_max ? heavy++ : --light] = (uint16_t)slot;
    qsort_r(order, heavy, sizeof(*order), heavier_first, plan->costs);
    return heavy;
}

/* Returns true if it has moved a slot. */
static bool balance_pass(struct slot_plan *plan, const uint16_t order[SLOTS], unsigned heavy)
{
    struct plan_node *to = NULL;
    bool moved = false;
    for (unsigned i = 0; i < plan->node_count; i++)
        plan->nodes[i].light_cost = 0;
    for (unsigned i = heavy; i < SLOTS; i++)
        plan->nodes[plan->owners[order[i]]].light_cost += plan->costs[order[i]];
    for (unsigned i = 0; i < SLOTS; i++) {
        const struct plan_node *from = &plan->nodes[plan->owners[order[i]]];
        double cost = (double)plan->costs[order[i]];
        bool drains = from->weight <= 0;
        bool is_futile = i >= heavy && (double)from->light_cost < from->goal * LIGHT_SHARE_MIN;
        if (!drains && (excess(from) <= 0 || from->slots == 1 || is_futile))
            continue;
        /* Alternating between receivers would fragment the slot map. */
        if (!to || i < heavy || excess(to) + cost > 0)
            to = neediest(plan);
        if (drains || cost + GAIN_MIN < excess(from) - excess(to)) {
            move(plan, order[i], to);
            moved = true;
        }
    }
    return moved;
}

void plan_balance(struct slot_plan *plan, double tolerance)
{
    uint16_t order[SLOTS];
    uint64_t total = tally(plan);
    double weights = 0;
    bool balanced = true;
    for (unsigned i = 0; i < plan->node_count; i++)
        weights += plan->nodes[i].weight;
    for (struct plan_node *n = plan->nodes; n < plan->nodes + plan->node_count; n++) {
        n->goal = (double)total * n->weight / weights;
        balanced &= excess(n) <= n->goal * tolerance && -excess(n) <= n->goal * tolerance;
    }
    if (balanced)
        return;
    unsigned heavy = slots_order(plan, total, order);
    for (unsigned pass = 0; pass < PASSES_MAX; pass++)
        if (!balance_pass(plan, order, heavy))
            break;
}

bool plan_fill(struct slot_plan *plan, unsigned target, unsigned total)
{
    struct plan_node *to = &plan->nodes[target];
    (void)tally(plan);
    for (unsigned i = 0; i < plan->node_count; i++)
        plan->nodes[i].goal = plan->nodes[i].slots;
    for (unsigned count = to->slots; count < total; count++) {
        struct plan_node *most = NULL;
        for (struct plan_node *n = plan->nodes; n < plan->nodes + plan->node_count; n++)
            if (n != to && n->gives && n->goal > (most ? most->goal : 0))
                most = n;
        if (!most)
            return false;
        most->goal--;
    }
    for (unsigned slot = SLOTS; slot-- > 0;) {
        const struct plan_node *from = &plan->nodes[plan->owners[slot]];
        if (from != to && from->slots > from->goal)
            move(plan, slot, to);
    }
    return true;
}

unsigned plan_next_batch(const struct slot_plan *plan, const uint16_t owners[SLOTS], unsigned max,
                         uint16_t batch[SLOTS])
{
    uint16_t spare[NODE_LIST_MAX] = {0};
    bool stays[NODE_LIST_MAX] = {false};
    unsigned first = SLOTS;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        spare[owners[slot]]++;
        stays[plan->owners[slot]] = true;
    }
    /* From the top, as in planning, so that the plan of a later run continues the same range. */
    for (unsigned slot = SLOTS; slot-- > 0 && SLOTS - first < max;) {
        unsigned from = owners[slot], to = plan->owners[slot];
        if (from == to || (stays[from] && spare[from] == 1))
            continue;
        if (first < SLOTS && (from != owners[batch[first]] || to != plan->owners[batch[first]]))
            continue;
        batch[--first] = (uint16_t)slot;
        spare[from]--;
    }
    memmove(batch, batch + first, (SLOTS - first) * sizeof(*batch));
    return SLOTS - first;
}
