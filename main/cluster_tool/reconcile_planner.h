/* Shared by the rules of reconcile_plan.c and reconcile_voters.c. */
#pragma once
#include "reconcile_plan.h"

#define NONE DOMAIN_NONE

struct planner {
    const struct layout *layout;
    const struct layout_node *nodes;
    uint32_t count;
    struct step *step;
    unsigned size;                   /* the nodes that a shard should have */
    unsigned shards, wanted_shards;  /* with slots */
    uint32_t unlisted, dead;         /* one such member that works, and one that does not */
    uint32_t next[LAYOUT_NODES_MAX]; /* the list of a shard's nodes, which starts at its primary */
    uint32_t old;                    /* a node whose version has prevented shard_dissolve() */
    bool is_new_shard[LAYOUT_NODES_MAX];
    unsigned primaries[LAYOUT_NODES_MAX]; /* with slots, by domain */
};

#define each_node(p, i) for (uint32_t i = 0; i < (p)->count; i++)
#define each_copy(p, shard, i) for (uint32_t i = (shard); i != NONE; i = (p)->next[i])

static inline bool decide(struct planner *p, enum step_kind kind, uint32_t node, uint32_t target)
{
    p->step->kind = kind;
    p->step->node = node;
    p->step->target = target;
    return true;
}

static inline bool stays(const struct planner *p, uint32_t i)
{
    return p->nodes[i].standing == STANDING_LISTED && p->nodes[i].works && !p->nodes[i].joins;
}

static inline bool has_slots(const struct planner *p, uint32_t i)
{
    return p->nodes[i].slots > 0;
}

/* ---- reconcile_voters.c ---- */

/* Chooses that many voters, or else an odd number, because an even one tolerates no more failures.
 * Returns true if no domain has half of the votes. */
bool voters_choose(struct planner *p, unsigned size, bool keeps);
unsigned voter_count(const struct planner *p);
/* As in create, the primaries remain the voters where that many of them are enough. The change
 * needs an answer from every member. */
bool voters_introduce(struct planner *p, unsigned shards);
bool voters_spread(struct planner *p);
