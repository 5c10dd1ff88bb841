/* The simulator's command line. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "sim_cuts.h"
#include "sim_mutant.h"
#include "sim_probe.h"
#include "sim_random.h"
#include "sim_scenario.h"
#include "test_size.h"

#define SECONDS_USUAL 60
#define SECONDS_LONG 600
#define SEEDS_USUAL 300
#define SEEDS_LONG 2000
#define MUTANT_SEEDS 1000 /* the rarest is found after some hundred */
#define SAME_SEEDS 6
#define JOBS_MAX 64

static const char usage_text[] =
    "sim [--seeds N] [--first N] [--seconds N] [--long] [--jobs N]   random runs\n"
    "sim --seed N [--seconds N] [--mutant WORD] [--trace]            one of them\n"
    "sim --same                     the same seed twice gives the same run\n"
    "sim --scenario NAME|all [--seed N] [--trace]\n"
    "sim --cuts cases [--every N] [--jobs N]   lasting cuts in six nodes: every Nth case\n"
    "sim --cuts random [--seeds N] [--first N] [--jobs N]            more cuts and nodes\n"
    "sim --cuts cases|random --seed N [--mutant WORD] [--trace]      one of them\n"
    "sim --mutants [--mutant WORD]  each defect that is put in is found\n"
    "--mode auto|no|epochs          for random runs and cuts; by default, the seed selects it\n";

struct arguments {
    uint64_t seed, first, seconds;
    uint64_t seeds; /* 0: the default for the kind of run */
    unsigned jobs;
    unsigned mutant;
    enum sim_mode mode;
    uint64_t every;
    const char *scenario, *cuts;
    bool one, same, mutants, trace, probes;
};

/* ---- random runs ---- */

/* Returns false if the case only mirrors another one. */
static bool cuts_run(const struct arguments *a, uint64_t number)
{
    const struct sim_cuts_run run = {
        .number = number, .mutant = a->mutant, .mode = a->mode, .trace = a->trace};
    if (strcmp(a->cuts, "cases") == 0)
        return sim_cuts_case_run(&run);
    sim_cuts_random_run(&run);
    return true;
}

/* After the probes, each job counts its runs with cuts. */
static void runs_do(const struct arguments *a, unsigned job, uint32_t *probes)
{
    for (uint64_t i = job; i < a->seeds; i += a->jobs) {
        if (a->cuts) {
            probes[PROBE_COUNT + job] += cuts_run(a, a->first + i * a->every);
            continue;
        }
        struct sim_run run = {.seed = a->first + i,
                              .seconds = a->seconds,
                              .mutant = a->mutant,
                              .mode = a->mode,
                              .probes = probes};
        sim_random_run(&run);
    }
}

/* Waits for all; false: one has failed, the others were ended. */
static bool jobs_wait(pid_t *pids, unsigned count)
{
    bool ok = true;
    for (unsigned left = count; left > 0; left--) {
        int status;
        pid_t pid = wait(&status);
        for (unsigned i = 0; i < count; i++)
            if (pids[i] == pid)
                pids[i] = 0;
        if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
            continue;
        if (WIFSIGNALED(status) && ok)
            printf("a run ended by signal %d\n", WTERMSIG(status));
        for (unsigned i = 0; i < count; i++)
            if (pids[i] > 0 && ok)
                kill(pids[i], SIGTERM);
        ok = false;
    }
    return ok;
}

static bool probes_report(const struct arguments *a, const uint32_t *probes)
{
    bool all = true;
    for (unsigned i = 0; i < PROBE_COUNT; i++) {
        if (a->probes)
            printf("%10u  %s\n", probes[i], sim_probe_text(i));
        if (probes[i] > 0)
            continue;
        all = false;
        printf("never: %s\n", sim_probe_text(i));
    }
    return all;
}

static int runs(const struct arguments *a)
{
    pid_t pids[JOBS_MAX];
    size_t size = (PROBE_COUNT + JOBS_MAX) * sizeof(uint32_t);
    uint32_t *probes = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(probes != MAP_FAILED);
    fflush(stdout);
    for (unsigned job = 0; job < a->jobs; job++) {
        pids[job] = fork();
        CHECK(pids[job] >= 0);
        if (pids[job] == 0) {
            runs_do(a, job, probes);
            fflush(stdout);
            _exit(0);
        }
    }
    if (!jobs_wait(pids, a->jobs))
        return 1;
    if (a->cuts) {
        uint32_t count = 0;
        for (unsigned job = 0; job < a->jobs; job++)
            count += probes[PROBE_COUNT + job];
        printf("%u runs with lasting cuts: every promise and invariant held\n", count);
        return count > 0 ? 0 : 1;
    }
    printf("%llu seeds of %llu s: every invariant held\n", (unsigned long long)a->seeds,
           (unsigned long long)a->seconds);
    bool all = probes_report(a, probes);
    munmap(probes, size);
    return all || a->seeds < SEEDS_USUAL || a->mode != SIM_MODE_DRAWN ? 0 : 1;
}

static int one(const struct arguments *a)
{
    struct sim_run run = {.seed = a->seed,
                          .seconds = a->seconds,
                          .mutant = a->mutant,
                          .mode = a->mode,
                          .trace = a->trace};
    sim_random_run(&run);
    printf("seed %llu: %llu steps, %llu writes, hash %016llx\n", (unsigned long long)run.seed,
           (unsigned long long)run.steps, (unsigned long long)run.writes,
           (unsigned long long)run.hash);
    return 0;
}

static int same(const struct arguments *a)
{
    uint64_t hashes[SAME_SEEDS];
    for (unsigned round = 0; round < 2; round++)
        for (unsigned i = 0; i < SAME_SEEDS; i++) {
            struct sim_run run = {
                .seed = a->first + i, .seconds = SECONDS_USUAL / 2, .mode = a->mode};
            sim_random_run(&run);
            if (round == 1 && hashes[i] != run.hash) {
                printf("FAILED: seed %llu is not the same twice\n", (unsigned long long)run.seed);
                return 1;
            }
            hashes[i] = run.hash;
        }
    for (unsigned i = 1; i < SAME_SEEDS; i++)
        CHECK(hashes[i] != hashes[0]);
    printf("%u seeds, twice the same\n", SAME_SEEDS);
    return 0;
}

/* ---- mutants ---- */

/* Prints what was found. */
static void verdict_print(FILE *from)
{
    char line[512];
    rewind(from);
    while (fgets(line, sizeof(line), from))
        if (strncmp(line, "FAILED", 6) == 0)
            printf("    %s", line);
}

static bool mutant_found(const struct arguments *a, unsigned mutant)
{
    FILE *said = tmpfile();
    int status;
    CHECK(said);
    fflush(stdout);
    pid_t pid = fork();
    CHECK(pid >= 0);
    if (pid == 0) {
        dup2(fileno(said), STDOUT_FILENO);
        dup2(fileno(said), STDERR_FILENO);
        bool needs_records = mutant >= MUTANT_FIRST_OF_RECORDS && mutant < MUTANT_FIRST_OF_LIVENESS;
        enum sim_mode mode = needs_records ? SIM_MODE_AUTO : SIM_MODE_EPOCHS;
        for (uint64_t i = 0; i < MUTANT_SEEDS; i++) {
            struct sim_run run = {
                .seed = a->first + i, .seconds = SECONDS_USUAL, .mutant = mutant, .mode = mode};
            if (mutant >= MUTANT_FIRST_OF_LIVENESS)
                sim_cuts_random_run(
                    &(struct sim_cuts_run){.number = run.seed, .mutant = mutant, .mode = mode});
            else
                sim_random_run(&run);
        }
        _exit(0);
    }
    CHECK(waitpid(pid, &status, 0) == pid);
    bool found = WIFEXITED(status) && WEXITSTATUS(status) == 1;
    printf("%-16s %s: %s\n", sim_mutant_rows[mutant].word, found ? "found" : "NOT FOUND",
           sim_mutant_rows[mutant].text);
    if (found)
        verdict_print(said);
    fclose(said);
    return found;
}

static int mutants(const struct arguments *a)
{
    bool all = true;
    for (unsigned i = MUTANT_NONE + 1; i < MUTANT_COUNT; i++)
        if (a->mutant == MUTANT_NONE || a->mutant == i)
            all &= mutant_found(a, i);
    return all ? 0 : 1;
}

/* ---- arguments ---- */

static unsigned mutant_named(const char *word)
{
    for (unsigned i = 0; i < MUTANT_COUNT; i++)
        if (strcmp(sim_mutant_rows[i].word, word) == 0)
            return i;
    printf("no such mutant: %s\n", word);
    exit(2);
}

static bool mode_take(struct arguments *a, const char *word)
{
    for (a->mode = 0; a->mode < SIM_MODE_DRAWN; a->mode++)
        if (strcmp(sim_mode_words[a->mode], word) == 0)
            return true;
    return false;
}

static bool flag_take(struct arguments *a, const char *word)
{
    if (strcmp(word, "--trace") == 0)
        a->trace = true;
    else if (strcmp(word, "--same") == 0)
        a->same = true;
    else if (strcmp(word, "--mutants") == 0)
        a->mutants = true;
    else if (strcmp(word, "--probes") == 0)
        a->probes = true;
    else if (strcmp(word, "--long") == 0)
        a->seconds = SECONDS_LONG;
    else
        return false;
    return true;
}

static bool value_take(struct arguments *a, const char *word, const char *value)
{
    if (strcmp(word, "--seed") == 0) {
        a->seed = strtoull(value, NULL, 10);
        a->one = true;
    } else if (strcmp(word, "--seeds") == 0) {
        a->seeds = strtoull(value, NULL, 10);
    } else if (strcmp(word, "--first") == 0) {
        a->first = strtoull(value, NULL, 10);
    } else if (strcmp(word, "--seconds") == 0) {
        a->seconds = strtoull(value, NULL, 10);
    } else if (strcmp(word, "--jobs") == 0) {
        a->jobs = (unsigned)strtoul(value, NULL, 10);
    } else if (strcmp(word, "--mutant") == 0) {
        a->mutant = mutant_named(value);
    } else if (strcmp(word, "--mode") == 0) {
        return mode_take(a, value);
    } else if (strcmp(word, "--scenario") == 0) {
        a->scenario = value;
    } else if (strcmp(word, "--cuts") == 0) {
        a->cuts = value;
        return strcmp(value, "cases") == 0 || strcmp(value, "random") == 0;
    } else if (strcmp(word, "--every") == 0) {
        a->every = strtoull(value, NULL, 10);
    } else {
        return false;
    }
    return true;
}

int main(int argc, char **argv)
{
    struct arguments a = {.first = 1, .jobs = 1, .every = 1, .mode = SIM_MODE_DRAWN};
    a.seconds = test_size(SECONDS_USUAL, SECONDS_LONG);
    for (int i = 1; i < argc; i++) {
        if (flag_take(&a, argv[i]))
            continue;
        if (i + 1 >= argc || !value_take(&a, argv[i], argv[i + 1])) {
            fputs(usage_text, stdout);
            return 2;
        }
        i++;
    }
    if (a.jobs == 0 || a.jobs > JOBS_MAX || a.seconds < 30 || a.every == 0) {
        fputs(usage_text, stdout);
        return 2;
    }
    if (a.scenario)
        return sim_scenarios_run(a.scenario, a.one ? a.seed : 0, a.trace);
    if (a.mutants)
        return mutants(&a);
    if (a.same)
        return same(&a);
    if (a.cuts && a.one)
        return cuts_run(&a, a.seed) ? 0 : 1;
    if (a.cuts && strcmp(a.cuts, "cases") == 0)
        a.seeds = sim_cuts_case_count() / a.every;
    if (a.seeds == 0)
        a.seeds = a.seconds < SECONDS_LONG ? SEEDS_USUAL : SEEDS_LONG;
    return a.one ? one(&a) : runs(&a);
}
