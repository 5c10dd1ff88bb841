#include "engine_samples.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include "check.h"
#include "clock.h"
#include "engine_replica.h"
#include "engine_writer.h"
#include "qsbr.h"
#include "repl_log.h"

#define SETTLE_REQUESTS 4000
#define TRAIL_REQUESTS 500

uint64_t engine_cpu_ns(void)
{
    struct timespec t;
    CHECK(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) == 0);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* Marks the start and the end of a sample for a profiler. */
void engine_mark(void);
__attribute__((noinline)) void engine_mark(void)
{
    __asm__ volatile("" ::: "memory");
}

static struct engine_cost cost_now(const struct engine_lcore *s)
{
    struct engine_cost cost = {.requests = clients_answered(engine_port_clients(s->port)),
                               .cpu_ns = engine_cpu_ns(),
                               .port_cycles = engine_port_cycles(s->port)};
    engine_stages_now(cost.stages);
    return cost;
}

static void sample_begin(struct engine_lcore *s)
{
    engine_mark();
    s->cost = cost_now(s);
}

static void sample_end(struct engine_lcore *s)
{
    struct engine_cost now = cost_now(s);
    engine_mark();
    s->cost.requests = now.requests - s->cost.requests;
    s->cost.cpu_ns = now.cpu_ns - s->cost.cpu_ns;
    s->cost.port_cycles = now.port_cycles - s->cost.port_cycles;
    for (unsigned i = 0; i < ENGINE_STAGES; i++)
        s->cost.stages[i] = now.stages[i] - s->cost.stages[i];
    atomic_fetch_add(&s->all->measured, 1);
}

static void barrier_wait(struct engine_lcore *s)
{
    qsbr_offline();
    pthread_barrier_wait(&s->all->barrier);
    qsbr_online();
}

/* Returns true once all lcores are idle. Until then this one must stay in its loop instead of
 * blocking at the barrier, because the others' commands may wait for it. */
static bool all_are_idle(struct engine_lcore *s)
{
    if (!s->waits) {
        s->meetings++;
        atomic_fetch_add(&s->all->arrived, 1);
    }
    s->waits = atomic_load(&s->all->arrived) < s->meetings * s->all->options->lcores;
    return !s->waits;
}

/* ---- lcore 0, while the others wait ---- */

/* Returns true once the replica has the whole log. Until then the lcore must stay in its loop. */
static bool replica_is_served(struct engine_lcore *s)
{
    if (s->sends_since_ns == 0)
        s->sends_since_ns = engine_cpu_ns();
    if (!engine_replica_catch_up())
        return false;
    s->all->sender_ns += engine_cpu_ns() - s->sends_since_ns;
    s->sends_since_ns = 0;
    return true;
}

static struct engine_serial serial_now(const struct engine_samples *p)
{
    struct engine_serial now = {.bytes = repl_log_end(p->log),
                                .sender_ns = p->sender_ns,
                                .writer_ns = p->options->aof ? engine_writer_catch_up() : 0};
#if __has_include("repl_bundle.h") /* --against also builds this file in older trees */
    struct repl_sequencer_stats stats = repl_log_sequencer_stats(p->log);
    now.commands = stats.commands;
    now.sequencer_cycles = stats.cycles;
#endif
    return now;
}

static void serial_print(struct engine_samples *p)
{
    struct engine_serial before = p->serial, now = p->serial = serial_now(p);
    double commands = (double)(now.commands - before.commands), ghz = (double)clock_tsc_hz() / 1e9;
    if (commands == 0)
        return;
    printf(" log_bytes=%.1f log_sequencer=%.1f", (double)(now.bytes - before.bytes) / commands,
           (double)(now.sequencer_cycles - before.sequencer_cycles) / commands);
    if (p->options->replica)
        printf(" log_sender=%.1f", (double)(now.sender_ns - before.sender_ns) * ghz / commands);
    if (p->options->aof != NULL)
        printf(" log_writer=%.1f log_writer_kernel=%.0f",
               (double)(now.writer_ns - before.writer_ns) * ghz / commands,
               engine_writer_kernel_percent());
}

static void sample_print(struct engine_samples *p, unsigned sample)
{
    const struct request_kinds *kinds = &p->options->kinds;
    unsigned kind = sample % request_kinds_count(kinds);
    char name[REQUEST_KIND_NAME_SIZE];
    struct engine_cost sum = {0};
    for (unsigned i = 0; i < p->options->lcores; i++) {
        sum.requests += p->lcores[i].cost.requests;
        sum.cpu_ns += p->lcores[i].cost.cpu_ns;
        sum.port_cycles += p->lcores[i].cost.port_cycles;
        for (unsigned j = 0; j < ENGINE_STAGES; j++)
            sum.stages[j] += p->lcores[i].cost.stages[j];
    }
    request_kinds_name(kinds, kind, name);
    printf("engine %s %u %lu %.1f %.1f %lu", name, request_kinds_plan(kinds, kind).pipeline,
           sum.requests, (double)sum.cpu_ns * (double)clock_tsc_hz() / 1e9 / (double)sum.requests,
           (double)sum.port_cycles / (double)sum.requests, clock_tsc_hz() / 1000000);
    serial_print(p);
    for (unsigned i = 0; i < ENGINE_STAGES && engine_batch_cycles.last > 0; i++)
        printf(" %s=%.1f", engine_stage_name(i), (double)sum.stages[i] / (double)sum.requests);
    putchar('\n');
    fflush(stdout);
}

/* Waits for a line on standard input. Returns false at end of file. */
static bool line_wait(void)
{
    int c;
    qsbr_offline();
    do {
        c = getchar();
    } while (c != '\n' && c != EOF);
    qsbr_online();
    return c != EOF;
}

static void between_samples(struct engine_samples *p, unsigned sample)
{
    const struct engine_options *o = p->options;
    if (sample > 0)
        sample_print(p, sample - 1);
    else
        p->serial = serial_now(p);
    p->ended = sample == request_kinds_count(&o->kinds) * o->rounds || (o->step && !line_wait());
}

/* ---- every lcore ---- */

static void plan_start(const struct engine_lcore *s, const struct requests_plan *plan,
                       uint64_t requests)
{
    CHECK(clients_plan(engine_port_clients(s->port), plan, requests));
}

/* Sets this lcore's share of the keys, with at least one turn per client. */
static void plan_fill(const struct engine_lcore *s)
{
    const struct engine_options *o = s->all->options;
    if (o->workload.name != NULL) {
        clients_workload_fill(engine_port_clients(s->port));
        return;
    }
    struct requests_plan plan = {.kind = REQUEST_SET,
                                 .order = KEYS_ALL,
                                 .first_key = s->lcore,
                                 .key_step = o->lcores,
                                 .pipeline = 16};
    uint64_t keys = o->keys / o->lcores + 1, turns = (uint64_t)o->connections * plan.pipeline;
    plan_start(s, &plan, keys > turns ? keys : turns);
}

static void plan_script(const struct engine_lcore *s)
{
    bool limiter = s->all->options->script == REQUEST_LIMITER;
    struct requests_plan plan = {.kind = limiter ? REQUEST_LIMITER_LOAD : REQUEST_EVALSHA_LOAD,
                                 .pipeline = 1};
    plan_start(s, &plan, 1);
}

static void plan_sample(const struct engine_lcore *s, uint64_t requests)
{
    const struct request_kinds *kinds = &s->all->options->kinds;
    struct requests_plan plan = request_kinds_plan(kinds, s->sample % request_kinds_count(kinds));
    if (s->all->options->workload.name != NULL)
        clients_workload_run(engine_port_clients(s->port), requests);
    else
        plan_start(s, &plan, requests);
}

/* Starts the warm-up of the next sample, or disconnects the clients after the last one. */
static void next_sample(struct engine_lcore *s)
{
    if (s->sends_since_ns == 0 && !all_are_idle(s))
        return;
    if (s->lcore == 0 && s->all->options->replica && !replica_is_served(s))
        return;
    barrier_wait(s);
    if (s->lcore == 0)
        between_samples(s->all, s->sample);
    barrier_wait(s);
    if (s->all->ended) {
        engine_port_disconnect(s->port);
        sem_post(&s->all->done);
        return;
    }
    s->stage = ENGINE_STAGE_SETTLED;
    plan_sample(s, SETTLE_REQUESTS);
}

void engine_lcore_idle(void *arg)
{
    struct engine_lcore *s = arg;
    const struct engine_options *o = s->all->options;
    switch (s->stage) {
    case ENGINE_STAGE_NEW:
        s->stage = o->script == REQUEST_GET ? ENGINE_STAGE_READY : ENGINE_STAGE_FILLED;
        plan_fill(s);
        break;
    case ENGINE_STAGE_FILLED:
        s->stage = ENGINE_STAGE_READY;
        plan_script(s);
        break;
    case ENGINE_STAGE_READY:
        next_sample(s);
        break;
    case ENGINE_STAGE_SETTLED:
        if (!all_are_idle(s))
            break;
        s->stage = ENGINE_STAGE_MEASURING;
        plan_sample(s, o->requests);
        barrier_wait(s);
        sample_begin(s);
        break;
    case ENGINE_STAGE_MEASURING:
        sample_end(s);
        s->sample++;
        s->stage = ENGINE_STAGE_TRAILING;
        /* fall through */
    case ENGINE_STAGE_TRAILING:
        if (atomic_load(&s->all->measured) < s->sample * o->lcores)
            clients_continue(engine_port_clients(s->port), TRAIL_REQUESTS);
        else
            next_sample(s);
        break;
    }
}

bool engine_samples_init(struct engine_samples *p, const struct engine_options *options)
{
    p->options = options;
    p->lcores =
        aligned_alloc(alignof(struct engine_lcore), options->lcores * sizeof(struct engine_lcore));
    if (p->lcores == NULL)
        return false;
    for (unsigned i = 0; i < options->lcores; i++)
        p->lcores[i] = (struct engine_lcore){.all = p, .lcore = i};
    return pthread_barrier_init(&p->barrier, NULL, options->lcores) == 0 &&
           sem_init(&p->done, 0, 0) == 0;
}
