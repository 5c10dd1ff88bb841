/* Runs the scenarios of one table, each once unchanged and once for each of its mutants. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include "model_private.h"

#define NAME_SIZE 160
#define SITES_MAX 128

static const struct table {
    const char *name;
    const struct model_scenario *scenarios;
} tables[] = {{"litmus", litmus_scenarios},
              {"keyspace", keyspace_scenarios},
              {"mailbox", mailbox_scenarios},
              {"log", log_scenarios},
              {"qsbr", qsbr_scenarios}};

static struct {
    char function[NAME_SIZE], operation[NAME_SIZE], text[NAME_SIZE];
    bool matched;
} mutant;

/* With --survey: the operations stronger than relaxed that the scenario has executed. */
static bool surveying;
static char sites[SITES_MAX][NAME_SIZE];
static unsigned site_count;

static void site_note(const struct model_site *site, const char *operation)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof(name), "%s %s %s", site->function, operation, site->text);
    for (unsigned i = 0; i < site_count; i++)
        if (strcmp(sites[i], name) == 0)
            return;
    search_require(site_count < SITES_MAX, "too many atomic operations to survey");
    memcpy(sites[site_count++], name, sizeof(name));
}

memory_order mutant_order(const struct model_site *site, const char *operation)
{
    if (site->order == memory_order_relaxed)
        return site->order;
    if (surveying && !mutant.function[0])
        site_note(site, operation);
    if (strcmp(site->function, mutant.function) != 0 || strcmp(operation, mutant.operation) != 0 ||
        !strstr(site->text, mutant.text))
        return site->order;
    mutant.matched = true;
    return memory_order_relaxed;
}

/* Runs a check in a child process, because setup() changes global state. Returns its result. */
static bool in_child(bool (*check)(const struct model_scenario *, const char *),
                     const struct model_scenario *s, const char *name)
{
    fflush(stdout);
    pid_t child = fork();
    if (child == 0)
        exit(check(s, name) ? EXIT_SUCCESS : EXIT_FAILURE);
    int status;
    search_require(child > 0 && waitpid(child, &status, 0) == child, "cannot run a child process");
    if (WIFSIGNALED(status))
        printf("FAIL %s %s: %s\n", s->name, name, strsignal(WTERMSIG(status)));
    return WIFEXITED(status) && WEXITSTATUS(status) == EXIT_SUCCESS;
}

static bool check_mutant(const struct model_scenario *s, const char *name)
{
    uint64_t executions;
    sscanf(name, "%159s %159s %159[^\n]", mutant.function, mutant.operation, mutant.text);
    bool detected = search_run(s, &executions) == VERDICT_FAILED && mutant.matched;
    if (detected)
        printf("ok     relaxed \"%s\": %s\n", name, search_failure());
    else if (surveying)
        printf("       relaxed \"%s\": no failure\n", name);
    else
        printf("FAIL   relaxed \"%s\": %s\n", name,
               mutant.matched ? "the scenario does not fail" : "no such operation is executed");
    return detected;
}

static bool check_unchanged(const struct model_scenario *s, const char *unused)
{
    uint64_t executions;
    bool failed = search_run(s, &executions) == VERDICT_FAILED;
    printf("%s %s: ", failed == s->fails ? "ok  " : "FAIL", s->name);
    if (failed)
        printf("%s\n", search_failure());
    else
        printf("%llu executions\n", (unsigned long long)executions);
    if (failed && !s->fails)
        memory_print_trace();
    return failed == s->fails;
}

/* Passes the sites that the unchanged scenario executes from the child to the parent. */
static int survey_pipe[2];

static bool list_sites(const struct model_scenario *s, const char *unused)
{
    bool passed = check_unchanged(s, unused);
    size_t bytes = site_count * sizeof(sites[0]);
    return write(survey_pipe[1], sites, bytes) == (ssize_t)bytes && passed;
}

/* Relaxes each operation of the scenario in turn, and prints whether the scenario notices. */
static bool survey(const struct model_scenario *s)
{
    char name[NAME_SIZE];
    search_require(pipe(survey_pipe) == 0, "cannot create a pipe");
    bool passed = in_child(list_sites, s, "");
    close(survey_pipe[1]);
    while (passed && !s->fails && read(survey_pipe[0], name, sizeof(name)) == sizeof(name))
        (void)in_child(check_mutant, s, name);
    close(survey_pipe[0]);
    return passed;
}

static bool check(const struct model_scenario *s)
{
    if (!in_child(check_unchanged, s, ""))
        return false;
    bool passed = true;
    for (unsigned i = 0; i < MODEL_MUTANTS_MAX && s->mutants[i]; i++)
        passed &= in_child(check_mutant, s, s->mutants[i]);
    return passed;
}

int main(int argc, char **argv)
{
    surveying = argc > 1 && strcmp(argv[1], "--survey") == 0;
    char **words = argv + 1 + surveying;
    unsigned run = 0, failed = 0;
    for (size_t i = 0; words[0] && i < sizeof(tables) / sizeof(tables[0]); i++) {
        for (const struct model_scenario *s = tables[i].scenarios; s->name; s++) {
            if (strcmp(words[0], tables[i].name) != 0 && strcmp(words[0], s->name) != 0)
                continue;
            run++;
            failed += !(surveying ? survey(s) : check(s));
        }
    }
    if (run == 0)
        fprintf(stderr, "usage: %s [--survey] litmus|keyspace|mailbox|log|qsbr|SCENARIO\n",
                argv[0]);
    return run > 0 && failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
