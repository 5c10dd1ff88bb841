/* Chooses the next step of "slotwire cluster reconcile". Pure and deterministic.
 *
 * The step follows from the present layout alone, so another run continues an interrupted one, and
 * concurrent runs choose the same step. No step takes a copy from a slot that has replicas + 1 or
 * fewer, and a finite number of steps leads to a layout that needs none. No node joins, follows or
 * replaces a primary unless it is fit for that. The caller checks the receivers of slots. */
#pragma once
#include "create_plan.h"
#include "node_fitness.h"

#define LAYOUT_NODES_MAX CREATE_NODES_MAX

enum standing {
    STANDING_LISTED,
    STANDING_UNLISTED,
    STANDING_REPLACED, /* the former identity of a member that has returned empty */
};

struct layout_node {
    enum standing standing;
    uint32_t domain;  /* below the number of nodes */
    uint32_t primary; /* a replica's primary, if the cluster knows it; otherwise DOMAIN_NONE */
    unsigned slots;
    struct node_profile profile;
    bool is_replica, arbiter;
    bool joins; /* listed, but not a member of the cluster yet */
    bool works;
    bool failed; /* it does not work, and the cluster has confirmed that */
    bool synced; /* it has the data of its role: the primary's, its slots', or none without slots */
    bool electable;
    bool is_deposed; /* a primary that is not in its shard's in-sync set */
    bool is_old;     /* its version cannot stop replicating with CLUSTER REPLICATE NO ONE */
    bool voter;      /* in the explicit set */
    bool witness;    /* of a shard's record */
};

struct layout {
    struct layout_node nodes[LAYOUT_NODES_MAX];
    uint32_t count;
    unsigned replicas, threshold_percent;
    struct waivers waivers;
    bool keeps_shards; /* no shard may give up its slots for a better spread */
    bool prune;
    bool prune_only;  /* it adds no shards, which a run with an older list might undo meanwhile */
    bool is_down;     /* for another reason than an owner of slots that does not work */
    bool is_complete; /* every listed member answers and agrees, and no slot is moving */
    bool strict;      /* a shard has sync-replication yes */
    bool supports_voters, explicit_voters;
};

enum step_kind {
    STEP_NONE, /* the cluster matches the list */

    /* No step is possible now. */
    STEP_DOWN,
    STEP_INCOMPLETE,
    STEP_AWAIT_NODE,    /* the node is not synced, has not failed yet, or is still a witness */
    STEP_UNLISTED,      /* the cluster needs changes, but the node is not listed */
    STEP_NO_SUCCESSOR,  /* the node must leave its shard, but no replica could be elected */
    STEP_UNFIT,         /* the node is needed for a part in the target's shard */
    STEP_TOO_FEW_NODES, /* for one shard, or for the copies of the present ones */
    STEP_TOO_OLD,       /* the node's version cannot become the primary of a new shard */

    STEP_JOIN,      /* the chosen nodes */
    STEP_REPLICATE, /* the node becomes a replica of the target */
    STEP_DETACH,    /* the node, a replica, becomes an empty primary */
    STEP_FAILOVER,  /* the node replaces the target, its primary */
    STEP_VOTERS,    /* the chosen nodes become the voters */
    STEP_BALANCE,   /* the chosen primaries get equal shares of all slots */
    STEP_FORGET,    /* the chosen nodes */
};

struct step {
    enum step_kind kind;
    uint32_t node, target;
    enum part part;    /* of STEP_UNFIT */
    bool only_spreads; /* its only purpose is a better spread over the failure domains */
    bool chosen[LAYOUT_NODES_MAX];
};

static inline bool step_is_action(const struct step *step)
{
    return step->kind >= STEP_JOIN;
}

/* Describes the node as a candidate for a part, with the data that the model has now. */
static inline struct candidacy layout_candidacy(const struct layout *l, uint32_t node,
                                                uint32_t model, enum part part)
{
    const struct node_profile *primary = &l->nodes[model].profile;
    return (struct candidacy){part, &l->nodes[node].profile, primary, primary->used_bytes,
                              l->waivers};
}

void reconcile_plan(const struct layout *layout, struct step *step);
/* In reconcile_forecast.c: changes the layout as the step and the resyncs that it causes would.
 * A forgotten node stays in the array as a failed node for which layout_is_forgotten() is true. */
void reconcile_forecast(struct layout *layout, const struct step *step);

static inline bool layout_is_forgotten(const struct layout_node *n)
{
    return n->joins && n->standing != STANDING_LISTED;
}
