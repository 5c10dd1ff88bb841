/* slotwire-loadgen: the phases of a run. Each lcore connects, waits for the others, warms up and
 * measures. The main thread announces the phases, follows the link and writes the results. */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>
#include "clock.h"
#include "eal.h"
#include "log.h"
#include "metrics.h"
#include "qsbr.h"
#include "transport.h"

#define LINK_POLL_MS 100
#define SILENT_RUN_MIN_NS 1000000000 /* a shorter measurement may fall into a pause of the host */

struct generator {
    struct load load;
    struct load_connections connections; /* when connecting ended */
    struct results results;              /* when the measurement ended */
};

/* The atomics are relaxed, except that `connected` publishes `connections`. The main thread reads
 * the generators only after it has joined the lcores. */
static struct {
    struct loadgen_options options;
    const struct transport *transport;
    struct generator *generators[EAL_LCORES_MAX];
    unsigned count;
    FILE *json, *hdr;
    FILE *progress;                                      /* stderr if a result file is stdout */
    atomic_uint connected, measuring, finished, drained; /* lcores */
    atomic_uint connections;
    atomic_uint stop;     /* after a signal, or a failure on any lcore */
    atomic_uint released; /* the main thread has read the counters of the sockets */
} run;

static unsigned counter_get(atomic_uint *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

static void counter_add(atomic_uint *counter, unsigned n)
{
    atomic_fetch_add_explicit(counter, n, memory_order_relaxed);
}

static void stop_all(int signo)
{
    counter_add(&run.stop, 1);
}

uint64_t loadgen_now_ns(void)
{
    static uint64_t origin_ns;
    uint64_t now_ns = system_clock_ns(CLOCK_MONOTONIC);
    if (origin_ns == 0)
        origin_ns = now_ns - 1000000000;
    return now_ns - origin_ns;
}

/* ---- The lcores ---- */

static uint64_t iterate(struct load *l)
{
    qsbr_quiescent();
    return run.transport->iterate(l);
}

static bool interrupted(const struct load *l)
{
    return l->failed || counter_get(&run.stop) > 0;
}

/* Returns true when all lcores have all their connections. */
static bool connect_all(struct generator *g)
{
    struct load *l = &g->load;
    uint64_t until_ns = l->now_ns + l->plan.timeout_s * UINT64_C(1000000000);
    bool counted = false;
    while (counter_get(&run.connected) < run.count) {
        if (l->now_ns > until_ns || interrupted(l))
            return false;
        iterate(l);
        g->connections = load_connections(l);
        if (!counted && g->connections.ready == g->connections.wanted) {
            counted = true;
            counter_add(&run.connections, g->connections.ready);
            /* Release: the main thread prints the sum when it has seen all lcores here. */
            atomic_fetch_add_explicit(&run.connected, 1, memory_order_release);
        }
    }
    return true;
}

/* Returns the idle time. */
static uint64_t iterate_until(struct load *l, uint64_t end_ns)
{
    uint64_t idle_ns = 0;
    while (l->now_ns < end_ns && !interrupted(l) && !load_filled(l))
        idle_ns += iterate(l);
    return idle_ns;
}

static void measure(struct generator *g)
{
    const struct loadgen_options *o = &run.options;
    struct load *l = &g->load;
    struct results *r = &g->results;
    if (!o->hold)
        load_start(l);
    iterate_until(l, l->now_ns + (uint64_t)(o->warmup_s * 1e9));
    if (o->warmup_s > 0 && !o->hold && interrupted(l))
        load_fail(l, "the warm-up was interrupted");
    if (o->warmup_s > 0)
        memset(&l->results, 0, sizeof(l->results));
    counter_add(&run.measuring, 1);
    struct losses losses = run.transport->lcore_losses(l->host.lcore);
    uint64_t start_ns = l->now_ns, cpu_ns = system_clock_ns(CLOCK_THREAD_CPUTIME_ID);
    uint64_t idle_ns =
        iterate_until(l, o->plan.mix.fill ? UINT64_MAX : start_ns + (uint64_t)(o->seconds * 1e9));
    if (o->await_replies) {
        load_finish(l);
        idle_ns += iterate_until(l, UINT64_MAX);
    }
    cpu_ns = system_clock_ns(CLOCK_THREAD_CPUTIME_ID) - cpu_ns;
    if (o->plan.mix.fill && !o->hold && !l->failed && !load_filled(l)) {
        fputs("loadgen: the fill was interrupted\n", stderr);
        l->failed = true;
    }
    load_stop(l);
    *r = l->results;
    r->start_ns = start_ns;
    r->stop_ns = l->now_ns;
    r->utilisation =
        r->stop_ns > start_ns ? 1 - (double)idle_ns / (double)(r->stop_ns - start_ns) : 0;
    /* An lcore that polls uses its CPU while it is idle, too. */
    r->cpu_ns = o->kernel ? cpu_ns : (uint64_t)((double)cpu_ns * r->utilisation);
    results_losses_add(r, losses, run.transport->lcore_losses(l->host.lcore));
}

static int generator_run(void *arg)
{
    struct generator *g = arg;
    struct load *l = &g->load;
    qsbr_register();
    metrics_attach((int)l->host.lcore);
    load_time_set(l, loadgen_now_ns());
    bool connected = connect_all(g);
    if (connected)
        measure(g);
    else
        load_stop(l);
    if (!connected || l->failed)
        stop_all(0);
    counter_add(&run.finished, 1);
    /* Only the last replies distinguish a slow server from one that has hung during the run. */
    while (!l->failed && !load_drained(l))
        iterate(l);
    counter_add(&run.drained, 1);
    while (counter_get(&run.released) == 0) /* the others' frames may arrive on this queue */
        iterate(l);
    load_disconnect(l);
    run.transport->leave(l->host.lcore);
    load_fini(l);
    qsbr_unregister();
    return 0;
}

/* ---- The main thread ---- */

static bool generators_build(void)
{
    for (unsigned i = 0; i < run.count; i++) {
        struct load_host host = {.lcore = i,
                                 .lcores = run.count,
                                 .connect = run.transport->connect,
                                 .clock_ns = run.options.kernel ? loadgen_now_ns : NULL};
        struct generator *g = aligned_alloc(alignof(struct generator), sizeof(*g));
        const char *failure = "out of memory";
        if (g != NULL) {
            run.generators[i] = memset(g, 0, sizeof(*g));
            failure = load_init(&g->load, &run.options.plan, &host);
        }
        if (failure != NULL) {
            fprintf(stderr, "loadgen: cannot set up the clients: %s\n", failure);
            return false;
        }
    }
    return true;
}

/* Waits until all lcores have reached a phase. Returns false if they have ended without it. */
static bool phase_wait(atomic_uint *lcores)
{
    for (unsigned ms = 1; counter_get(lcores) < run.count && counter_get(&run.drained) < run.count;
         ms++) {
        usleep(1000);
        if (ms % LINK_POLL_MS == 0)
            run.transport->link_poll();
    }
    return atomic_load_explicit(lcores, memory_order_acquire) == run.count;
}

static void progress_print(const char *phase, unsigned count, const char *unit)
{
    fprintf(run.progress, "loadgen %s %u %s\n", phase, count, unit);
    fflush(run.progress);
}

static void phases_follow(struct results *sum)
{
    if (phase_wait(&run.connected))
        progress_print("connected", counter_get(&run.connections), "connections");
    if (!phase_wait(&run.measuring))
        return;
    if (run.json != NULL)
        progress_print("measuring", run.count, "lcores");
    struct losses before = run.transport->shared_losses();
    phase_wait(&run.finished);
    if (run.json != NULL)
        progress_print("measured", run.count, "lcores");
    results_losses_add(sum, before, run.transport->shared_losses());
}

/* Exits if the file cannot be created, so that no run is wasted. */
static FILE *output_open(const char *path)
{
    FILE *file = path == NULL ? NULL : strcmp(path, "-") == 0 ? stdout : fopen(path, "we");
    if (path != NULL && file == NULL) {
        fprintf(stderr, "slotwire-loadgen: cannot create %s: %s\n", path, strerror(errno));
        exit(2);
    }
    return file;
}

static bool output_write(FILE *file, const char *path, const struct results *sum,
                         void (*print)(const struct results *, FILE *))
{
    if (file == NULL)
        return true;
    print(sum, file);
    if (fflush(file) == 0 && !ferror(file))
        return true;
    fprintf(stderr, "loadgen: cannot write %s: %s\n", path, strerror(errno));
    return false;
}

/* Adds up and writes the results. Returns false if the run has failed. */
static bool results_write(struct results *sum, bool link_up)
{
    const struct loadgen_options *o = &run.options;
    unsigned wanted = 0, opened = 0, ready = 0;
    bool ok = true, may_block = run.generators[0]->load.may_block;
    for (unsigned i = 0; i < run.count; i++) {
        const struct generator *g = run.generators[i];
        results_add(sum, &g->results);
        wanted += g->connections.wanted;
        opened += g->connections.opened;
        ready += g->connections.ready;
        ok &= !g->load.failed && !g->load.had_errors;
    }
    if (counter_get(&run.measuring) < run.count) {
        const char *hint = !link_up          ? ": the link is down"
                           : opened > 0      ? ""
                           : o->plan.cluster ? ": the seed or the next hop does not answer"
                                             : ": the next hop does not answer";
        fprintf(stderr, "loadgen: established only %u of %u connections%s\n", ready, wanted,
                ok ? hint : "");
        return false;
    }
    if (sum->replies == 0 && sum->retries + sum->redirects > 0) {
        fputs("loadgen: the cluster has served no request\n", stderr);
        ok = false;
    }
    if (ok && sum->replies == 0 && sum->unanswered > 0) {
        fputs("loadgen: no request was answered during the measurement\n", stderr);
        ok = may_block || sum->stop_ns - sum->start_ns < SILENT_RUN_MIN_NS;
    }
    sum->offered_rate = o->plan.rate;
    if (!o->hold && run.progress == stdout)
        ok &= output_write(stdout, "the results", sum, results_print_text);
    ok &= output_write(run.json, o->json, sum, results_print_json);
    return output_write(run.hdr, o->hdr, sum, results_print_hdr) && ok;
}

/* Writes the requests of the templates instead of sending them. Returns the exit code. */
static int requests_print(const struct load_plan *plan)
{
    struct cycle *cycle;
    struct cycle_share all = {.count = plan->connections, .total = plan->connections};
    const char *failure = cycle_new(&cycle, &plan->cycle, all, plan->seed);
    if (failure == NULL && !cycle_print(cycle, stdout))
        failure = strerror(errno);
    if (failure != NULL)
        fprintf(stderr, "loadgen: cannot print the requests: %s\n", failure);
    cycle_free(cycle);
    return failure != NULL;
}

int main(int argc, char **argv)
{
    static struct results sum;
    struct loadgen_options *o = &run.options;
    loadgen_options_parse(argc, argv, o);
    if (o->print)
        return requests_print(&o->plan);
    run.count = o->lcore_count;
    run.transport = o->kernel ? &transport_kernel : &transport_dpdk;
    run.json = output_open(o->json);
    run.hdr = output_open(o->hdr);
    run.progress = run.json == stdout || run.hdr == stdout ? stderr : stdout;
    clock_init();
    (void)loadgen_now_ns();
    (void)log_open(run.progress == stderr ? "/dev/stderr" : NULL, LOG_LEVEL_WARNING);
    config_publish(config_new());
    if (!run.transport->open(o, run.count) || !generators_build())
        return 1;
    /* The first signal ends the run in order, so that the server's connections are reset. */
    struct sigaction stop = {.sa_handler = stop_all, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &stop, NULL);
    sigaction(SIGTERM, &stop, NULL);
    for (unsigned i = 0; i < run.count; i++) {
        if (!run.transport->launch(i, generator_run, run.generators[i]))
            _exit(1); /* exit handlers would race with the other lcores */
    }
    phases_follow(&sum);
    phase_wait(&run.drained);
    sum.hugepages = run.transport->has_hugepages != NULL && run.transport->has_hugepages();
    bool link_up = run.transport->link_poll();
    counter_add(&run.released, 1);
    run.transport->close();
    bool ok = results_write(&sum, link_up);
    for (unsigned i = 0; i < run.count; i++)
        free(run.generators[i]);
    return !ok;
}
