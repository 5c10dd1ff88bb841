/* The whole-node simulator: runs each seed in a child process, and reports. */
#include <getopt.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include "history.h"
#include "plan.h"
#include "random_command.h"
#include "scenario.h"
#include "table.h"

#define EPISODE_CPU_MAX_S 20
#define FEATURE_HELP(name, meaning) "  " #name ": " meaning "\n"

static const char usage[] =
    "Usage: nodesim [option ...]\n"
    "  --seed N        The first seed (default: $SLOTWIRE_SEED, or 1).\n"
    "  --seeds COUNT   How many to run (default 1).\n"
    "  --minutes N     Run further seeds until this much CPU time is used.\n"
    "  --episodes N    For each seed (default 4).\n"
    "  --with LIST     Switch these features on; see below.\n"
    "  --without LIST  Switch these off. \"all\" is every one that --with does not name.\n"
    "  --replicas N    For each primary: up to 3, or 2 in a cluster (default: drawn).\n"
    "  --keep-going    Continue after a failure, and print one line for it.\n"
    "  --shrink        Switch off every feature that a failure does not need.\n"
    "  --trace         Print every step, log line, request and reply.\n"
    "  --export DIR    Write the nodes' files there after a failure.\n"
    "  --twice         Run each seed twice, and fail if the traces differ.\n"
    "  --list          Print a line for each seed, with the hash of its trace.\n"
    "  --coverage      Print the situations that were reached, and those that were not.\n"
    "Features:\n" FEATURES(FEATURE_HELP);

static struct {
    struct plan_request request;
    uint64_t seeds, minutes;
    int keeps_going, shrinks, traces, twice, lists, coverage, help;
} options = {.request = {.seed = 1, .episodes = 4}, .seeds = 1};

static struct outcome total;

static double cpu_seconds(void)
{
    struct rusage used;
    getrusage(RUSAGE_CHILDREN, &used);
    return (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
           (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
}

/* Fills *outcome and `plan`, and returns true if the run has passed. */
static bool run(const struct plan_request *request, enum verbosity level)
{
    int status;
    memset(outcome, 0, sizeof(*outcome));
    plan_draw(request);
    fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        rlim_t limit_s = (1 + request->episodes) * EPISODE_CPU_MAX_S;
        setrlimit(RLIMIT_CPU, &(struct rlimit){limit_s, limit_s + 10});
        verbosity = level;
        os_run(request->seed, &plan.tuning, scenario_run);
        fflush(stdout);
        _exit(EXIT_SUCCESS);
    }
    if (child < 0 || waitpid(child, &status, 0) < 0)
        status = -1;
    if (status != 0 && outcome->failure[0] == '\0')
        snprintf(outcome->failure, sizeof(outcome->failure), "%s",
                 WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "the simulator has failed");
    return status == 0;
}

/* Any change reshuffles the threads, so a failure that needs a rare interleaving shrinks little. */
static void shrink(struct plan_request *request)
{
    struct outcome first = *outcome;
    uint64_t features = plan.features;
    for (unsigned i = FEATURE_COUNT; i-- > F_sync;) {
        struct plan_request smaller = *request;
        smaller.without |= BIT(i);
        if (features & BIT(i) && !run(&smaller, SILENT) &&
            strcmp(outcome->failure, first.failure) == 0)
            *request = smaller;
    }
    run(request, FAILURE_ONLY);
}

static void failure_print(const char *program, const struct plan_request *request)
{
    struct text t = {0};
    text_printf(&t, "%s --seed %" PRIu64 " --episodes %u", program, request->seed,
                request->episodes);
    if (request->replicas_plus_one > 0)
        text_printf(&t, " --replicas %u", request->replicas_plus_one - 1);
    for (int off = 0; off < 2; off++) {
        uint64_t features = off ? request->without : request->with;
        if (off && (features | request->with) == BIT(FEATURE_COUNT) - 1) {
            text_printf(&t, " --without all");
            continue;
        }
        text_printf(&t, "%s", features == 0 ? "" : off ? " --without " : " --with ");
        features_print(&t, features);
    }
    printf("FAILED (%s): %s\n", outcome->failure, t.data);
    free(t.data);
}

static void seed_print(uint64_t seed)
{
    struct text t = {0};
    features_print(&t, plan.features);
    printf("seed %" PRIu64 ": trace %016" PRIx64 ", %u x %u nodes, %s\n", seed, outcome->trace_hash,
           plan.shards, 1 + plan.replicas, t.data);
    free(t.data);
}

static bool seed_run(const char *program, struct plan_request request)
{
    bool quiet = options.shrinks || options.keeps_going;
    bool passed = run(&request, options.traces ? EVERYTHING : quiet ? SILENT : FAILURE_ONLY);
    uint64_t hash = outcome->trace_hash;
    total.simulated_ns += outcome->simulated_ns;
    total.requests += outcome->requests;
    for (unsigned i = 0; i < SITUATIONS_MAX; i++)
        total.reached[i] += outcome->reached[i] > 0;
    for (unsigned i = 0; i < COMMANDS_MAX; i++)
        total.succeeded[i] += outcome->succeeded[i];
    if (passed && options.twice && (!run(&request, SILENT) || outcome->trace_hash != hash)) {
        strcpy(outcome->failure, "a second run has another trace");
        passed = false;
    } else if (!passed && options.shrinks) {
        shrink(&request);
    }
    if (options.lists || (!passed && !options.keeps_going))
        seed_print(request.seed);
    if (!passed)
        failure_print(program, &request);
    return passed;
}

static void coverage_print(void)
{
    for (unsigned i = 0; situation_name(i) != NULL; i++) {
        if (total.reached[i] > 0)
            printf("%6" PRIu64 " seeds: %s\n", total.reached[i], situation_name(i));
        else
            printf("       never: %s\n", situation_name(i));
    }
    const struct command *const *commands = data_commands();
    for (unsigned i = 0; commands[i] != NULL; i++)
        if (total.succeeded[i] == 0)
            printf("       never: a successful %s\n", commands[i]->full_name);
}

static bool features_parse(char *list, uint64_t *features)
{
    for (char *name; (name = strsep(&list, ",")) != NULL;) {
        unsigned i = 0;
        while (i < FEATURE_COUNT && strcmp(name, feature_names[i]) != 0)
            i++;
        if (i == FEATURE_COUNT && strcmp(name, "all") != 0) {
            fprintf(stderr, "Unknown feature '%s'.\n", name);
            return false;
        }
        *features |= i < FEATURE_COUNT ? BIT(i) : BIT(FEATURE_COUNT) - 1;
    }
    return true;
}

static bool option_parse(int option, char *value)
{
    char *end = NULL;
    uint64_t number = value != NULL ? strtoull(value, &end, 10) : 0;
    switch (option) {
    case 0:
        return true;
    case 'w':
    case 'o':
        return features_parse(value,
                              option == 'w' ? &options.request.with : &options.request.without);
    case 'x':
        export_directory = value;
        return true;
    case 's':
        options.request.seed = number;
        break;
    case 'n':
        options.seeds = number;
        break;
    case 'm':
        options.minutes = number;
        break;
    case 'e':
        options.request.episodes = (unsigned)number;
        break;
    case 'r':
        options.request.replicas_plus_one = (unsigned)number + 1;
        if (number > 3)
            return false;
        break;
    default:
        return false;
    }
    return end != value && *end == '\0';
}

static bool options_parse(int argc, char **argv)
{
    static const struct option table[] = {
        {"seed", required_argument, NULL, 's'},
        {"seeds", required_argument, NULL, 'n'},
        {"minutes", required_argument, NULL, 'm'},
        {"episodes", required_argument, NULL, 'e'},
        {"with", required_argument, NULL, 'w'},
        {"without", required_argument, NULL, 'o'},
        {"replicas", required_argument, NULL, 'r'},
        {"export", required_argument, NULL, 'x'},
        {"keep-going", no_argument, &options.keeps_going, 1},
        {"shrink", no_argument, &options.shrinks, 1},
        {"trace", no_argument, &options.traces, 1},
        {"twice", no_argument, &options.twice, 1},
        {"list", no_argument, &options.lists, 1},
        {"coverage", no_argument, &options.coverage, 1},
        {"help", no_argument, &options.help, 1},
        {0},
    };
    char *seed = getenv("SLOTWIRE_SEED");
    if (seed != NULL && !option_parse('s', seed))
        random_secret(&options.request.seed, sizeof(uint32_t));
    for (int option; (option = getopt_long(argc, argv, "", table, NULL)) != -1;)
        if (!option_parse(option, optarg))
            return false;
    options.request.without &= ~options.request.with;
    if (__builtin_popcountll(options.request.with & (BIT(F_sync) - 1)) > 1) {
        fprintf(stderr, "--with names several topologies.\n");
        return false;
    }
    return optind == argc;
}

int main(int argc, char **argv)
{
    struct text text = {0};
    if (!options_parse(argc, argv) || options.help) {
        fputs(usage, options.help ? stdout : stderr);
        return options.help ? 0 : 2;
    }
    outcome =
        mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    verbosity = FAILURE_ONLY;
    text_printf(&text, "%s/node.so", dirname(realpath("/proc/self/exe", NULL)));
    os_load(text.data);
    commands_init();
    uint64_t count = 0, failed = 0;
    while ((count < options.seeds || cpu_seconds() < 60.0 * (double)options.minutes) &&
           (failed == 0 || options.keeps_going)) {
        struct plan_request request = options.request;
        request.seed += count++;
        failed += !seed_run(argv[0], request);
    }
    if (options.coverage)
        coverage_print();
    printf("%" PRIu64 " seeds from %" PRIu64 ", %" PRIu64 " failed: %" PRIu64
           " requests in %.0f simulated seconds, with %.1f s of CPU time\n",
           count, options.request.seed, failed, total.requests,
           (double)total.simulated_ns / SECONDS, cpu_seconds());
    return failed > 0;
}
