/* The expected effect of a step, for dry runs. */
#include "keyhash.h"
#include "reconcile_plan.h"

static void replicas_redirect(struct layout *l, uint32_t from, uint32_t to)
{
    for (uint32_t i = 0; i < l->count; i++)
        if (l->nodes[i].primary == from)
            l->nodes[i].primary = to;
}

static void role_set(struct layout_node *n, uint32_t primary)
{
    n->primary = primary;
    n->is_replica = primary != DOMAIN_NONE;
    n->slots = 0;
    n->is_deposed = false;
}

/* A shard that gives up its last slot follows the primary that has received it. */
static void slots_share(struct layout *l, const bool *chosen)
{
    unsigned shares = 0, share = 0;
    uint32_t last = DOMAIN_NONE;
    for (uint32_t i = 0; i < l->count; i++)
        shares += chosen[i];
    for (uint32_t i = 0; i < l->count; i++) {
        if (!chosen[i])
            continue;
        l->nodes[i].slots = SLOTS * (share + 1) / shares - SLOTS * share / shares;
        share++;
        last = i;
    }
    for (uint32_t i = 0; i < l->count; i++) {
        if (chosen[i] || l->nodes[i].slots == 0)
            continue;
        replicas_redirect(l, i, last);
        role_set(&l->nodes[i], last);
    }
}

void reconcile_forecast(struct layout *l, const struct step *step)
{
    if (step->kind == STEP_REPLICATE || step->kind == STEP_DETACH)
        role_set(&l->nodes[step->node], step->target);
    if (step->kind == STEP_DETACH)
        l->nodes[step->node].profile.used_bytes = 0;
    if (step->kind == STEP_FAILOVER) {
        l->nodes[step->node].profile.used_bytes = l->nodes[step->target].profile.used_bytes;
        replicas_redirect(l, step->target, step->node);
        role_set(&l->nodes[step->node], DOMAIN_NONE);
        l->nodes[step->node].slots = l->nodes[step->target].slots;
        role_set(&l->nodes[step->target], step->node);
    }
    if (step->kind == STEP_BALANCE)
        slots_share(l, step->chosen);
    l->explicit_voters |= step->kind == STEP_VOTERS;
    for (uint32_t i = 0; i < l->count; i++) {
        struct layout_node *n = &l->nodes[i];
        n->synced = n->works;
        n->witness = false;
        if (n->is_replica && (i == step->node || step->kind == STEP_BALANCE))
            n->profile.used_bytes = 0; /* its primary's size is the better estimate */
        if (step->kind == STEP_VOTERS)
            n->voter = step->chosen[i];
        if (step->kind == STEP_JOIN && step->chosen[i])
            n->joins = false;
        if (step->kind == STEP_FORGET && step->chosen[i])
            *n = (struct layout_node){.standing = STANDING_UNLISTED,
                                      .primary = DOMAIN_NONE,
                                      .joins = true,
                                      .failed = true};
    }
}
