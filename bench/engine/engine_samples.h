/* Runs the engine benchmark on its lcores: sets all keys, then takes one sample after another. An
 * lcore that has finished its sample keeps sending until all have, so every measurement runs under
 * the load of the other lcores. Prints one line per sample:
 *
 *   engine MIX PIPELINE REQUESTS CYCLES PORT_CYCLES TSC_MHZ [log_NAME=VALUE...] [STAGE=CYCLES...]
 *
 * CYCLES is the lcores' CPU time per request in TSC cycles, and PORT_CYCLES the part of it spent in
 * the ports. MIX ends in _zipf for the Zipf distribution. Only a build that counts stages
 * (engine_stages.h) prints them; "receive" and "transmit" include the port's cycles. The log_
 * fields are per logged command: log_bytes, and the cycles of the serial stages log_sequencer,
 * log_sender (with --replica) and log_writer (with --aof). log_writer_kernel is the kernel's
 * percentage of the writer's time so far.
 *
 * Owner: each struct engine_lcore belongs to its lcore; the barrier and the counters are shared. */
#pragma once
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include "engine_options.h"
#include "engine_port.h"
#include "engine_stages.h"

struct repl_log;

enum engine_stage {
    ENGINE_STAGE_NEW,
    ENGINE_STAGE_FILLED,
    ENGINE_STAGE_READY,
    ENGINE_STAGE_SETTLED,
    ENGINE_STAGE_MEASURING,
    ENGINE_STAGE_TRAILING, /* finished measuring; other lcores have not */
};

struct engine_cost {
    uint64_t requests, cpu_ns, port_cycles;
    uint64_t stages[ENGINE_STAGES];
};

/* Totals of the replication log and its serial stages. */
struct engine_serial {
    uint64_t commands, bytes, sequencer_cycles, sender_ns, writer_ns;
};

struct engine_lcore {
    struct engine_samples *all;
    unsigned lcore;
    struct engine_port *port;
    enum engine_stage stage;
    unsigned sample;         /* request_kinds_count() of them make a round */
    unsigned meetings;       /* barriers that this lcore has announced in `arrived` */
    bool waits;              /* for the other lcores to reach that barrier */
    uint64_t sends_since_ns; /* CPU time when the replica began to catch up; 0: it is paused */
    struct engine_cost cost;
} __attribute__((aligned(128)));

struct engine_samples {
    const struct engine_options *options;
    struct engine_lcore *lcores;
    const struct repl_log *log;  /* set by the caller */
    uint64_t sender_ns;          /* lcore 0's CPU time while the replica caught up */
    struct engine_serial serial; /* at the end of the last sample */
    pthread_barrier_t barrier;
    _Atomic(unsigned) measured; /* finished samples, summed over the lcores */
    _Atomic(unsigned) arrived;  /* meetings, summed over the lcores */
    bool ended;                 /* written by lcore 0 between two barriers */
    sem_t done;                 /* posted by each lcore */
};

/* Returns the CPU time of the calling thread. */
uint64_t engine_cpu_ns(void);
/* Returns false if out of memory. The caller sets the port of each lcore. */
bool engine_samples_init(struct engine_samples *p, const struct engine_options *options);
/* The on_idle callback of an lcore's port; the argument is its struct engine_lcore. */
void engine_lcore_idle(void *arg);
