/* The course of the engine benchmark on its lcores: all keys are set, then piece follows piece. An
 * lcore that has measured its requests goes on sending until all have, and nobody begins the next
 * piece before that: what is measured ran beside the others. One line for each piece:
 *
 *   engine MIX PIPELINE REQUESTS CYCLES PORT_CYCLES TSC_MHZ [STAGE=CYCLES...]
 *
 * with CYCLES per request of the lcores' CPU time, at the TSC's rate, and those of them that the
 * ports took; the mix ends in _zipf when the keys are asked for so. Stages are told by a build that
 * counts them (engine_stages.h), with the port's cycles in "receive" and "transmit".
 *
 * Owner: a seat belongs to its lcore; what they share are the barrier and the counters. */
#pragma once
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include "engine_options.h"
#include "engine_port.h"
#include "engine_stages.h"

enum engine_stage {
    ENGINE_STAGE_NEW,
    ENGINE_STAGE_FILLED,
    ENGINE_STAGE_READY,
    ENGINE_STAGE_SETTLED,
    ENGINE_STAGE_MEASURING,
    ENGINE_STAGE_TRAILING, /* has measured, others have not */
};

struct engine_cost {
    uint64_t requests, cpu_ns, port_cycles;
    uint64_t stages[ENGINE_STAGES];
};

struct engine_lcore {
    struct engine_samples *all;
    unsigned lcore;
    struct engine_port *port;
    enum engine_stage stage;
    unsigned sample; /* request_kinds_count() of them make a round */
    struct engine_cost cost;
} __attribute__((aligned(128)));

struct engine_samples {
    const struct engine_options *options;
    struct engine_lcore *lcores;
    pthread_barrier_t barrier;
    _Atomic(unsigned) measured; /* lcores, of all pieces */
    bool ended;                 /* written by lcore 0 between two barriers */
    sem_t done;                 /* posted by each lcore */
};

/* False: no memory. The seats' ports are the caller's to set. */
bool engine_samples_init(struct engine_samples *p, const struct engine_options *options);
/* Called when the clients of a seat rest. */
void engine_lcore_idle(void *seat);
