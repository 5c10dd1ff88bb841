/* Runs with lasting cuts, which sim_promises.h judges. A run that fails ends the process. */
#pragma once
#include "sim.h"

struct sim_cuts_run {
    uint64_t number; /* a case, or a seed */
    unsigned mutant;
    enum sim_mode mode;
    bool trace;
};

/* The cases are those of three shards with one replica each: no cut, every cut and every pair of
 * cuts, with every event in the first shard. */
uint64_t sim_cuts_case_count(void);
/* Returns false without a run if exchanging the other two shards gives an earlier case. */
bool sim_cuts_case_run(const struct sim_cuts_run *run);
/* Runs several phases of random cuts and events in a cluster of random shape. */
void sim_cuts_random_run(const struct sim_cuts_run *run);
