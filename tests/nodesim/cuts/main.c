/* cutsim: checks that a cluster of whole nodes keeps its promises while cuts last. It forms each
 * cluster once, and runs each case in a fork of that process. */
#include <getopt.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "history.h"
#include "plan.h"
#include "steps.h"

#define CASE_CPU_MAX_S 60
#define ALL_KINDS ((1u << CUT_KINDS) - 1)
#define ACTION_HELP(name, nodes, meaning) "  " #name ": " meaning "\n"

static const char usage[] =
    "Usage: cutsim [option ...] [CASE ...]\n"
    "  --known         Run the cases that have found faults.\n"
    "  --cuts N        Enumerate each set of up to N cuts (0 to 2), with each event.\n"
    "  --sample COUNT  Run only this many of them for each layout, which the seed selects.\n"
    "  --random COUNT  Draw this many longer cases for each layout.\n"
    "  --kinds LIST    Use only these kinds of cuts, such as link,bus.\n"
    "  --layout NAME   Use only this layout.\n"
    "  --seed N        Also decides IDs, timeouts and latencies (default: $SLOTWIRE_SEED, or 1).\n"
    "  --keep-going    Continue after a failure, and print two lines for it.\n"
    "  --trace         Print every step and log line.\n"
    "  --list          Print the cases instead of running them.\n"
    "A case is a layout and steps, such as 'pairs/sync bus:A:a+link:B:C crash:A'. The cluster "
    "comes\n"
    "to rest after each step that no '+' follows. The layouts have the default, or else end in\n"
    "/sync (sync-replication yes), /async (no) or /epochs (no shard records). With those three,\n"
    "--sample and --random take a quarter of COUNT.\n"
    "  pairs: A B C a b c, where a is a replica of A\n"
    "  uneven: A B C a a2 b\n"
    "  site: A B a b b2 and the arbiter X, with the voters A, a and X\n"
    "Steps:\n" ACTIONS(ACTION_HELP);

static struct {
    uint64_t seed, sample, random, cuts_plus_one;
    unsigned kinds;
    const char *program, *layout;
    int known, keeps_going, traces, lists, help;
} options = {.seed = 1, .kinds = ALL_KINDS};

/* In memory that all processes share. */
static struct totals {
    struct outcome outcome;
    uint64_t cases, failed;
} *totals;

static struct text selected; /* struct cut_case, all of one layout */
#define selected_cases ((struct cut_case *)selected.data)
#define selected_count (selected.len / sizeof(struct cut_case))

static bool may_continue(void)
{
    return totals->failed == 0 || options.keeps_going;
}

/* Runs the function in a child process, and reports its failure as one of this case. */
static void child_run(void (*run)(const struct cut_case *c), const struct cut_case *c)
{
    struct text t = {0};
    int status;
    fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        run(c);
        fflush(stdout);
        _exit(EXIT_SUCCESS);
    }
    if (child > 0 && waitpid(child, &status, 0) == child && status == 0)
        return;
    totals->failed++;
    case_print(&t, c);
    printf("FAILED (%s): %s --seed %lu '%s'\n    %s\n",
           outcome->failure[0] != '\0' ? outcome->failure : "the simulator has failed",
           options.program, options.seed, t.data, outcome->details);
    memset(outcome, 0, sizeof(*outcome));
    free(t.data);
}

static void limited_run(const struct cut_case *c)
{
    setrlimit(RLIMIT_CPU, &(struct rlimit){CASE_CPU_MAX_S, CASE_CPU_MAX_S + 10});
    case_run(c);
}

static void scenario(void *arg)
{
    cluster_form(selected_cases->layout);
    for (size_t i = 0; i < selected_count && may_continue(); i++) {
        totals->cases++;
        child_run(limited_run, &selected_cases[i]);
    }
}

static void layout_run(const struct cut_case *first)
{
    uint64_t with = BIT(F_cluster) | BIT(F_aof) | BIT(F_always);
    plan_draw(&(struct plan_request){.seed = options.seed, .with = with, .without = ~with});
    plan.tuning.needs_acks = true; /* the time limits assume it */
    os_run(options.seed, &plan.tuning, scenario);
}

static uint64_t share_of(const struct layout *layout, uint64_t count)
{
    return layout->mode == MODE_AUTO ? count : (count + 3) / 4;
}

static void generated_select(const struct layout *layout)
{
    struct rng rng;
    struct cut_case c;
    uint64_t sample = share_of(layout, options.sample);
    rng_seed(&rng, options.seed * LAYOUTS + (uint64_t)(layout - layouts));
    if (options.cuts_plus_one > 0)
        cases_enumerate(&selected, layout, (unsigned)options.cuts_plus_one - 1, options.kinds);
    if (sample > 0 && sample < selected_count) {
        for (size_t i = 0; i < sample; i++) {
            struct cut_case *drawn = &selected_cases[i + rng_below(&rng, selected_count - i)];
            c = *drawn;
            *drawn = selected_cases[i];
            selected_cases[i] = c;
        }
        selected.len = sample * sizeof(c);
    }
    for (uint64_t i = 0; i < share_of(layout, options.random); i++) {
        case_draw(&c, layout, options.kinds, &rng);
        text_append(&selected, (char *)&c, sizeof(c));
    }
}

static void named_select(const struct layout *layout, const char *const *named)
{
    bool are_known = named == known_cases;
    for (struct cut_case c; *named != NULL; named++) {
        CHECK(case_parse(*named, &c));
        if (are_known && c.layout->mode == MODE_AUTO && layout->mode == MODE_EPOCHS &&
            c.layout->nodes == layout->nodes)
            c.layout = layout;
        if (c.layout == layout)
            text_append(&selected, (char *)&c, sizeof(c));
    }
}

static void cases_select(const struct layout *layout, const char *const *named)
{
    selected.len = 0;
    if (options.layout != NULL && strcmp(options.layout, layout->name) != 0)
        return;
    generated_select(layout);
    named_select(layout, named);
    if (options.known)
        named_select(layout, known_cases);
}

static void cases_list(void)
{
    struct text t = {0};
    for (size_t i = 0; i < selected_count; i++, t.len = 0) {
        case_print(&t, &selected_cases[i]);
        puts(t.data);
    }
    totals->cases += selected_count;
    free(t.data);
}

static bool kinds_parse(char *list)
{
    options.kinds = 0;
    for (char *name; (name = strsep(&list, ",")) != NULL;)
        options.kinds |= 1u << action_parse(name);
    return options.kinds <= ALL_KINDS;
}

static bool option_parse(int option, char *value)
{
    char *end = NULL;
    uint64_t number = value != NULL ? strtoull(value, &end, 10) : 0;
    switch (option) {
    case 0:
        return true;
    case 'k':
        return kinds_parse(value);
    case 'l':
        options.layout = value;
        return true;
    case 'c':
        options.cuts_plus_one = number + 1;
        return number <= 2 && end != NULL && *end == '\0';
    case 'n':
        options.sample = number;
        break;
    case 'r':
        options.random = number;
        break;
    case 's':
        options.seed = number;
        break;
    default:
        return false;
    }
    return end != value && *end == '\0';
}

static bool options_parse(int argc, char **argv)
{
    static const struct option table[] = {
        {"cuts", required_argument, NULL, 'c'},
        {"sample", required_argument, NULL, 'n'},
        {"random", required_argument, NULL, 'r'},
        {"kinds", required_argument, NULL, 'k'},
        {"layout", required_argument, NULL, 'l'},
        {"seed", required_argument, NULL, 's'},
        {"known", no_argument, &options.known, 1},
        {"keep-going", no_argument, &options.keeps_going, 1},
        {"trace", no_argument, &options.traces, 1},
        {"list", no_argument, &options.lists, 1},
        {"help", no_argument, &options.help, 1},
        {0},
    };
    char *seed = getenv("SLOTWIRE_SEED");
    if (seed != NULL && !option_parse('s', seed))
        random_secret(&options.seed, sizeof(uint32_t));
    for (int option; (option = getopt_long(argc, argv, "", table, NULL)) != -1;)
        if (!option_parse(option, optarg))
            return false;
    for (int i = optind; i < argc; i++) {
        if (!case_parse(argv[i], &(struct cut_case){0})) {
            fprintf(stderr, "'%s' is not a case.\n", argv[i]);
            return false;
        }
    }
    options.program = argv[0];
    return true;
}

int main(int argc, char **argv)
{
    struct text image = {0};
    if (!options_parse(argc, argv) || options.help) {
        fputs(usage, options.help ? stdout : stderr);
        return options.help ? 0 : 2;
    }
    const char *const *named = (const char *const *)argv + optind;
    totals = mmap(NULL, sizeof(*totals), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    outcome = &totals->outcome;
    verbosity = options.traces ? EVERYTHING : options.keeps_going ? SILENT : FAILURE_ONLY;
    text_printf(&image, "%s/node.so", dirname(realpath("/proc/self/exe", NULL)));
    os_load(image.data);
    for (unsigned i = 0; i < LAYOUTS && may_continue(); i++) {
        cases_select(&layouts[i], named);
        if (options.lists)
            cases_list();
        else if (selected_count > 0)
            child_run(layout_run, &(struct cut_case){.layout = &layouts[i]});
    }
    printf("%lu cases with seed %lu, %lu failed\n", totals->cases, options.seed, totals->failed);
    return totals->failed > 0 || totals->cases == 0;
}
