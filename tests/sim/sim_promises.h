/* Checks the promises for a partly broken network (docs/internals/cluster-rules.md, 11) while its
 * faults last. The checks use only the simulated network and the nodes' roles, never a node's own
 * opinion of which nodes it reaches. They assume that all nodes are of this version. */
#pragma once
#include "sim.h"

struct sim_promises {
    struct sim *sim;
    uint64_t changed_us; /* the last change of a fault, a role or a node's own config epoch */
    uint64_t fault_us;   /* the last change of a fault */
    uint64_t epoch;      /* the greatest current epoch */
    uint64_t roles[SIM_FAULTY_MAX];
    uint64_t reached_us[SIM_FAULTY_MAX][SIM_FAULTY_MAX]; /* since when; 0: the link is cut */
    uint32_t hands_over; /* bit i: an operator has asked for the failover of shard i */
    bool one_way;        /* some link drops the packets of only one direction */
    struct sim_shard_watch {
        unsigned owner;
        uint64_t epoch;
        /* Since when the owner reaches a majority, and since when it is replaceable; 0: it is not.
         */
        uint64_t majority_us, replaceable_us;
        uint64_t holding_us; /* since when its replies wait for the lease; 0: they do not */
    } shards[SIM_FAULTY_MAX];
};

/* The cluster must be healthy, with node i as the primary of shard i. */
void sim_promises_begin(struct sim_promises *p, struct sim *sim);
/* Notes that a cut or an event has begun or ended just now. */
void sim_promises_disturb(struct sim_promises *p);
/* Runs the simulation, and ends the process by sim_fail() if a promise is broken. */
void sim_promises_run(struct sim_promises *p, uint64_t us);
/* Returns how long the faults must last for every promise to be checked. */
uint64_t sim_promises_span_us(const struct sim *sim);
