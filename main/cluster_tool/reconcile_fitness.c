#include "reconcile_fitness.h"
#include <stdlib.h>
#include "tool_fitness.h"

/* ---- profiles ---- */

/* Returns the node's primary, or for a node without one any primary with slots. */
static uint32_t model_of(const struct layout *l, uint32_t index)
{
    uint32_t model = l->nodes[index].primary;
    for (uint32_t i = 0; i < l->count && model == DOMAIN_NONE; i++)
        if (l->nodes[i].slots > 0 && l->nodes[i].works)
            model = i;
    return model;
}

/* FUNCTION LOAD reaches one shard, so any primary may be the one that has the node's libraries. */
static bool would_lose_library(struct observation *o, struct member *m)
{
    for (uint32_t i = 0; i < o->layout.count; i++) {
        const struct layout_node *n = &o->layout.nodes[i];
        if (n->slots > 0 && n->works && !has_own_library(m, observed_member(o, i)))
            return false;
    }
    return true;
}

/* A node that replicates has proved that it can, and holds nothing of its own. */
static void newcomer_examine(struct observation *o, uint32_t index, struct text *problems)
{
    struct layout_node *n = &o->layout.nodes[index];
    struct member *m = observed_member(o, index);
    uint32_t model = model_of(&o->layout, index);
    if (!o->entries[index] || !n->works || n->arbiter || n->slots > 0 ||
        member_shows(m, "master_link_status", "up") || model == DOMAIN_NONE ||
        !o->layout.nodes[model].works || model == index)
        return;
    struct member *primary = observed_member(o, model);
    if (o->layout.replicas > 0 || o->layout.prune || n->is_replica) /* it may have to replicate */
        n->profile.cannot_replicate = !link_check(m, primary, PART_REPLICA, problems);
    n->profile.has_own_library = !n->is_replica && would_lose_library(o, m);
}

void layout_profiles_read(struct observation *o, struct text *problems)
{
    struct layout *l = &o->layout;
    profiles_read(&o->survey, problems);
    for (uint32_t i = 0; i < l->count; i++) {
        bool is_surveyed = i < o->survey.list.count;
        struct member *m = is_surveyed ? &o->survey.members[i] : observed_member(o, i);
        if (!is_surveyed)
            profile_read(m);
        else if (o->entries[i] && !m->profile.has_twin)
            m->profile.has_twin = twin_report(m, o->entries[i]->member, problems);
        l->nodes[i].profile = m->profile;
        l->is_complete &= !m->profile.has_twin;
        newcomer_examine(o, i, problems);
    }
}

static bool candidacy_check(struct observation *o, const struct candidacy *c, uint32_t node,
                            uint32_t model, struct text *problems)
{
    return fitness_check(c, observed_member(o, node), observed_member(o, model), problems);
}

void unfit_explain(struct observation *o, const struct step *step, struct text *problems)
{
    struct candidacy c = layout_candidacy(&o->layout, step->node, step->target, step->part);
    (void)candidacy_check(o, &c, step->node, step->target, problems);
}

void unfit_replicas_print(struct observation *o)
{
    for (uint32_t i = 0; i < o->layout.count; i++) {
        const struct layout_node *n = &o->layout.nodes[i];
        if (n->primary == DOMAIN_NONE || !n->works || !n->electable)
            continue;
        struct candidacy c = layout_candidacy(&o->layout, i, n->primary, PART_PRIMARY);
        struct text cause = {0};
        if (!candidacy_check(o, &c, i, n->primary, &cause))
            tool_print("Warning: %.*s", (int)cause.len - 1, cause.data);
        free(cause.data);
    }
}

/* ---- the slots that would move ---- */

struct sharing {
    struct slot_plan plan;
    struct plan_node nodes[LAYOUT_NODES_MAX];
};

/* Plans as rebalance does. Returns NULL if memory is exhausted. The caller frees the result. */
static struct sharing *sharing_plan(struct observation *o, const struct step *step)
{
    struct sharing *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    if (!o->has_sizes) {
        for (uint32_t i = 0; i < o->survey.list.count; i++)
            if (o->survey.list.nodes[i].slots > 0)
                (void)survey_sizes_read(&o->survey, i);
        o->has_sizes = true;
    }
    s->plan.nodes = s->nodes;
    s->plan.node_count = o->layout.count;
    for (uint32_t i = 0; i < o->layout.count; i++)
        s->nodes[i].weight = step->chosen[i];
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        s->plan.owners[slot] = o->owners[slot];
        s->plan.costs[slot] = 1;
    }
    plan_balance(&s->plan, 0);
    return s;
}

static bool receiver_is_fit(struct observation *o, const struct slot_plan *plan, uint32_t target,
                            struct text *problems)
{
    const struct layout *l = &o->layout;
    bool gives[LAYOUT_NODES_MAX] = {false}, receives = false;
    uint64_t incoming = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (plan->owners[slot] != target || o->owners[slot] == target)
            continue;
        receives = gives[o->owners[slot]] = true;
        incoming += o->survey.bytes[slot];
    }
    for (uint32_t i = 0; receives && i < l->count; i++) {
        bool follows = l->nodes[i].primary == target && l->nodes[i].standing == STANDING_LISTED;
        if (!gives[i] && !follows)
            continue;
        uint32_t node = follows ? i : target, model = follows ? target : i;
        struct candidacy c =
            layout_candidacy(l, node, model, follows ? PART_RECEIVER_REPLICA : PART_RECEIVER);
        c.bytes = incoming > 0 ? l->nodes[target].profile.used_bytes + incoming : 0;
        if (!candidacy_check(o, &c, node, model, problems) ||
            (gives[i] && !link_check(observed_member(o, i), observed_member(o, target),
                                     PART_RECEIVER, problems)))
            return false;
    }
    return true;
}

/* Returns a chosen primary whose shard is unfit for its slots, or DOMAIN_NONE. Without the memory
 * for a plan, the check before the migration remains. */
static uint32_t unfit_receiver_find(struct observation *o, const struct step *step,
                                    struct text *problems)
{
    struct sharing *s = sharing_plan(o, step);
    uint32_t unfit = DOMAIN_NONE;
    for (uint32_t i = 0; s && i < o->layout.count && unfit == DOMAIN_NONE; i++)
        if (step->chosen[i] && !receiver_is_fit(o, &s->plan, i, problems))
            unfit = i;
    free(s);
    return unfit;
}

/* ---- steps ---- */

/* The nodes that stay in the shard must be able to follow its new primary. */
static bool followers_are_accepted(struct observation *o, const struct step *step,
                                   struct text *problems)
{
    for (uint32_t i = 0; i < o->layout.count && !o->layout.waivers.mismatch; i++) {
        const struct layout_node *n = &o->layout.nodes[i];
        bool follows = i != step->node && (i == step->target || n->primary == step->target);
        if (follows && n->works && n->standing == STANDING_LISTED &&
            !link_check(observed_member(o, i), observed_member(o, step->node), PART_REPLICA,
                        problems))
            return false;
    }
    return true;
}

bool step_choose(struct observation *o, struct step *step, struct text *problems)
{
    struct layout *l = &o->layout;
    for (;;) { /* each further turn has excluded a node, or the dissolution of shards */
        reconcile_plan(l, step);
        if (step->kind == STEP_FAILOVER && !followers_are_accepted(o, step, problems))
            l->nodes[step->node].electable = false;
        else if (step->kind == STEP_BALANCE &&
                 unfit_receiver_find(o, step, problems) != DOMAIN_NONE)
            l->keeps_shards = true;
        else
            return true;
        if (!step->only_spreads)
            return false;
    }
}

void step_forecast(struct observation *o, const struct step *step)
{
    struct layout *l = &o->layout;
    struct sharing *s = step->kind == STEP_BALANCE ? sharing_plan(o, step) : NULL;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint16_t from = o->owners[slot], to = s ? s->plan.owners[slot] : from;
        if (step->kind == STEP_FAILOVER && from == step->target)
            o->owners[slot] = (uint16_t)step->node;
        if (to == from)
            continue;
        uint64_t bytes = o->survey.bytes[slot], *used = &l->nodes[from].profile.used_bytes;
        *used -= bytes < *used ? bytes : *used;
        l->nodes[to].profile.used_bytes += bytes;
        o->owners[slot] = to;
    }
    free(s);
    reconcile_forecast(l, step);
}
