/* Runs a workload of the engine benchmark on simulated cores, and counts cache line transfers. It
 * takes the options of engine-bench, of which --workload is required; --requests is the number to
 * count on each lcore. "--rate MILLIONS" may come first, and offers that many requests per second
 * to the node (offered.h). Prints these lines, then the counts of lines.h:
 *
 *   requests COUNT NANOSECONDS
 *   load BATCHES GRACE_PERIODS WAITED_NANOSECONDS
 *   log BUNDLES UNMERGED_NANOSECONDS      (the second is summed over the bundles) */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/personality.h>
#include <unistd.h>
#include <jemalloc/jemalloc.h>
#include "cores.h"
#include "engine_node.h"
#include "lines.h"
#include "metrics.h"
#include "offered.h"
#include "qsbr.h"
#include "repl_log.h"
#include "rng.h"
#include "thread_pointer.h"

#define PACKET_BUFFERS 2048
#define RATE_MIN 1e5 /* idle iterations take as long to simulate as busy ones */
#define RATE_MAX 1e9
#define START_TICKS (UINT64_C(100000000000) * TICKS_PER_NS)
#define POLL_NS 10000      /* of the control thread */
#define STAGGER_NS 100000  /* the lcores' clients start within this time, not in lockstep */
#define STALL_NS 100000000 /* without a command, the run has failed */
#define WARM_NS 1200000    /* until the caches are in a steady state */
#define WARM_REQUESTS 1024 /* for each lcore */
/* A script's first runs on each lcore claim the whole keyspace, and more lcores queue for longer.
 */
#define WARM_REQUESTS_ABOVE_32_LCORES 3072
#define REQUEST_NS_MAX \
    2500 /* limits a phase if the lcores mostly wait, which is slow to simulate */
#define REPORTED_ONE_IN 2000 /* a line is reported from one transfer in this many requests */

struct lcore_clients {
    enum { CLIENTS_NEW, CLIENTS_FILLING, CLIENTS_FILLED, CLIENTS_RUNNING } stage;
    struct clients *clients;
    uint64_t start; /* ticks */
    void *thread_pointer;
};

static struct engine_options options;
static struct engine_node node;
static struct lcore_clients lcores[EAL_LCORES_MAX];
static unsigned filled;
static sem_t lent;
static double rate; /* requests per second for the node; 0: as many as it takes */
static uint64_t grace_periods, unmerged_ns;

struct qsbr_grace *__real_qsbr_grace_begin(void);
struct qsbr_grace *__wrap_qsbr_grace_begin(void);

struct qsbr_grace *__wrap_qsbr_grace_begin(void)
{
    grace_periods++;
    return __real_qsbr_grace_begin();
}

static void clients_idle(void *arg)
{
    struct lcore_clients *l = arg;
    if (l->stage == CLIENTS_NEW) {
        l->stage = CLIENTS_FILLING;
        clients_workload_fill(l->clients);
    } else if (l->stage == CLIENTS_FILLING) {
        l->stage = CLIENTS_FILLED;
        filled++;
    } else if (l->stage == CLIENTS_FILLED && core_self->now >= l->start) {
        l->stage = CLIENTS_RUNNING;
        offered_start(node.ports[l - lcores], rate / options.lcores);
    }
}

/* Runs on an lcore's own thread, which only provides its thread-local variables. */
static int thread_lend(void *arg)
{
    ((struct lcore_clients *)arg)->thread_pointer = thread_pointer_get();
    sem_post(&lent);
    for (;;)
        pause();
    return 0;
}

static void lcores_start(void)
{
    bool off = false; /* they would take the arenas' locks in real time */
    (void)mallctl("background_thread", NULL, NULL, &off, sizeof(off));
    CHECK(sem_init(&lent, 0, 0) == 0);
    for (unsigned i = 0; i < options.lcores; i++) {
        lcores[i].clients = engine_port_clients(node.ports[i]);
        lcores[i].start = UINT64_MAX;
        offered_attach(node.ports[i]);
        eal_lcore_launch(&node.eal, (int)i, thread_lend, &lcores[i]);
        while (sem_wait(&lent) != 0)
            continue;
    }
    /* EAL has waited for real threads, which took a varying amount of virtual time. */
    core_self->now += START_TICKS - core_self->now % START_TICKS;
    for (unsigned i = 0; i < options.lcores; i++)
        core_add(lcores[i].thread_pointer, lcore_run, node.lcores[i]);
}

static uint64_t now_ns(void)
{
    return core_self->now / TICKS_PER_NS;
}

/* Replies would be too coarse a measure: a whole iteration's are sent together. metric_sum() is
 * not used, because its reads would be transfers. */
static uint64_t requests_executed(void)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < options.lcores; i++)
        sum += atomic_load_explicit(&metrics_lcore[i].commands_processed, memory_order_relaxed);
    return sum;
}

/* Reads the log's fields directly, because instrumented functions would count as transfers. */
static void unmerged_book(void)
{
    static uint64_t booked_ns;
    const struct repl_log *log = node.node.repl_log;
    unmerged_ns += (repl_log_taken(log) - atomic_load(&log->merged)) * (now_ns() - booked_ns);
    booked_ns = now_ns();
}

/* One iteration of the control thread. */
static void control_step(void)
{
    static uint64_t requests, progress_ns;
    if (!engine_node_read_mail(&node))
        core_wait_ns(core_self, POLL_NS);
    unmerged_book();
    if (progress_ns == 0 || requests != requests_executed())
        progress_ns = now_ns();
    requests = requests_executed();
    if (now_ns() - progress_ns > STALL_NS) {
        fputs("contention-model: the node has stopped executing commands\n", stderr);
        _exit(EXIT_FAILURE);
    }
}

/* Runs until the lcores have executed `each` requests on average, and for at least least_ns. */
static void phase_run(uint64_t each, uint64_t least_ns)
{
    uint64_t first = requests_executed(), start_ns = now_ns();
    for (;;) {
        control_step();
        uint64_t done = requests_executed() - first, took_ns = now_ns() - start_ns;
        bool enough = done >= each * options.lcores || took_ns >= each * REQUEST_NS_MAX;
        if (enough && done >= each && took_ns >= least_ns)
            return;
    }
}

/* jemalloc derives offsets from addresses, so random addresses would vary the counts by a few
 * percent. Returns if they are fixed already, or if the system does not allow that. */
static void addresses_fix(char **argv)
{
    int persona = personality(0xffffffff);
    if (persona != -1 && !(persona & ADDR_NO_RANDOMIZE) &&
        personality(persona | ADDR_NO_RANDOMIZE) != -1 &&
        personality(0xffffffff) & ADDR_NO_RANDOMIZE)
        execv(argv[0], argv);
}

static void counted_phase_run(void)
{
    uint64_t first = requests_executed(), start_ns = now_ns();
    struct offered_counts before = offered_counts();
    uint64_t bundles = repl_log_taken(node.node.repl_log);
    grace_periods = unmerged_ns = 0;
    lines_count();
    phase_run(options.requests, 0);
    uint64_t requests = requests_executed() - first;
    struct offered_counts after = offered_counts();
    printf("requests %lu %lu\n", requests, now_ns() - start_ns);
    printf("load %lu %lu %lu\n", after.batches - before.batches, grace_periods,
           after.waited_ns - before.waited_ns);
    printf("log %lu %lu\n", repl_log_taken(node.node.repl_log) - bundles, unmerged_ns);
    lines_print((uint32_t)(requests / REPORTED_ONE_IN));
}

/* Takes "--rate MILLIONS" from the front of the arguments. Returns false, with a message, if an
 * option is invalid. */
static bool options_parse(int argc, char **argv)
{
    if (argc > 2 && strcmp(argv[1], "--rate") == 0) {
        char *end;
        rate = strtod(argv[2], &end) * 1e6;
        if (*end != '\0' || !(rate >= RATE_MIN && rate <= RATE_MAX)) {
            fputs("contention-model: --rate must be between 0.1 and 1000\n", stderr);
            return false;
        }
        argv[2] = argv[0];
        argc -= 2;
        argv += 2;
    }
    return engine_options_parse(argc, argv, &options);
}

int main(int argc, char **argv)
{
    struct rng rng;
    addresses_fix(argv);
    if (!options_parse(argc, argv))
        return EXIT_FAILURE;
    if (options.workload.name == NULL) {
        fputs("contention-model: --workload is required\n", stderr);
        return EXIT_FAILURE;
    }
    options.busy = true;
    node.options = &options;
    node.packet_buffers = PACKET_BUFFERS;
    node.on_idle = clients_idle;
    for (unsigned i = 0; i < EAL_LCORES_MAX; i++)
        node.idle_args[i] = &lcores[i];
    cores_begin();
    if (!engine_node_build(&node))
        return EXIT_FAILURE;
    lcores_start();
    while (filled < options.lcores)
        control_step();

    rng_seed(&rng, 1);
    for (unsigned i = 0; i < options.lcores; i++)
        lcores[i].start = core_self->now + rng_next(&rng) % (STAGGER_NS * TICKS_PER_NS);
    lines_track();
    phase_run(options.lcores > 32 ? WARM_REQUESTS_ABOVE_32_LCORES : WARM_REQUESTS, WARM_NS);
    counted_phase_run();
    /* The lcores' threads never return, so the node cannot be stopped. */
    eal_abandon();
    _exit(fflush(stdout) == 0 ? EXIT_SUCCESS : EXIT_FAILURE);
}
