/* The simulator's command line. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "sim_migration.h"
#include "sim_mutant.h"
#include "sim_probe.h"
#include "sim_random.h"
#include "sim_scenario.h"
#include "sim_site.h"
#include "sim_sync.h"
#include "test_size.h"

#define SECONDS_USUAL 60
#define SECONDS_LONG 600
#define SEEDS_USUAL 300
#define SEEDS_LONG 2000
#define MUTANT_SEEDS 1000 /* the rarest is found after some hundred */
#define SAME_SEEDS 6
#define MIGRATION_SEEDS 50
#define MIGRATION_SEEDS_LONG 1500
#define SYNC_SEEDS 40
#define SYNC_TIME_SEEDS 3
#define SITE_SEEDS 8
#define SITE_TIME_SEEDS 8 /* the phase of the PINGs varies by more than the limit */
#define JOBS_MAX 64

static const char usage_text[] =
    "sim [--seeds N] [--first N] [--seconds N] [--long] [--jobs N]   random runs\n"
    "sim --seed N [--seconds N] [--mutant WORD] [--trace]            one of them\n"
    "sim --same                     the same seed twice gives the same run\n"
    "sim --scenario NAME|all [--seed N] [--trace]\n"
    "sim --migrations [--seeds N] [--first N] [--seed N] [--unfenced] [--trace]\n"
    "sim --sync [--seeds N] [--first N] [--seed N] [--defect WORD] [--without WORDS] [--trace]\n"
    "sim --sync --keep-going ...    lists every seed that fails\n"
    "sim --sync-defects | --sync-times\n"
    "sim --site [--seeds N] [--first N] [--seed N] [--site-defect WORD] [--keep-going] [--trace]\n"
    "sim --site-defects | --site-times\n"
    "sim --mutants [--mutant WORD]  each defect that is put in is found\n";

struct arguments {
    uint64_t seed, first, seconds;
    uint64_t seeds; /* 0: the default for the kind of run */
    unsigned jobs;
    unsigned mutant;
    const char *scenario;
    bool one, same, mutants, trace, probes, migrations, unfenced;
    bool sync, sync_defects, sync_times, keep_going;
    enum sim_sync_defect defect;
    bool site; /* the three kinds of runs above, of a site */
    enum sim_site_defect site_defect;
    const char *without;
};

/* ---- random runs ---- */

static void runs_do(const struct arguments *a, unsigned job, uint32_t *probes)
{
    for (uint64_t i = job; i < a->seeds; i += a->jobs) {
        struct sim_run run = {
            .seed = a->first + i, .seconds = a->seconds, .mutant = a->mutant, .probes = probes};
        sim_random_run(&run);
        probes[PROBE_COUNT]++;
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
    size_t size = (PROBE_COUNT + 1) * sizeof(uint32_t);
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
    printf("%llu seeds of %llu s: every invariant held\n", (unsigned long long)a->seeds,
           (unsigned long long)a->seconds);
    bool all = probes_report(a, probes);
    munmap(probes, size);
    return all || a->seeds < SEEDS_USUAL ? 0 : 1;
}

static int one(const struct arguments *a)
{
    struct sim_run run = {
        .seed = a->seed, .seconds = a->seconds, .mutant = a->mutant, .trace = a->trace};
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
            struct sim_run run = {.seed = a->first + i, .seconds = SECONDS_USUAL / 2};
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
        for (uint64_t i = 0; i < MUTANT_SEEDS; i++) {
            struct sim_run run = {.seed = a->first + i, .seconds = SECONDS_USUAL, .mutant = mutant};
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

/* ---- slot migrations ---- */

/* Returns true if the checks fail without the fenced handover, as they must. */
static bool unfenced_found(struct sim_migration_runs runs)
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
        runs.unfenced = true;
        sim_migration_run(&runs);
        _exit(0);
    }
    CHECK(waitpid(pid, &status, 0) == pid);
    bool found = WIFEXITED(status) && WEXITSTATUS(status) == 1;
    printf("without the fenced handover: %s\n", found ? "a check fails" : "NO CHECK FAILS");
    verdict_print(said);
    fclose(said);
    return found;
}

static int migrations(const struct arguments *a)
{
    struct sim_migration_runs runs = {.first = a->one ? a->seed : a->first,
                                      .seeds = a->one ? 1 : a->seeds,
                                      .unfenced = a->unfenced,
                                      .trace = a->trace};
    bool usual = runs.seeds == 0;
    if (usual)
        runs.seeds = a->seconds < SECONDS_LONG ? MIGRATION_SEEDS : MIGRATION_SEEDS_LONG;
    sim_migration_run(&runs);
    return !usual || unfenced_found(runs) ? 0 : 1;
}

/* ---- synchronous replication ---- */

/* Runs the seeds in a child process. Returns false, and prints why, if a check fails. */
static bool sync_passes(const struct sim_sync_runs *runs, bool site)
{
    FILE *said = tmpfile();
    char line[512];
    int status;
    CHECK(said);
    fflush(stdout);
    pid_t pid = fork();
    CHECK(pid >= 0);
    if (pid == 0) {
        dup2(fileno(said), STDOUT_FILENO);
        dup2(fileno(said), STDERR_FILENO);
        (site ? sim_site_run : sim_sync_run)(runs);
        _exit(0);
    }
    CHECK(waitpid(pid, &status, 0) == pid);
    rewind(said);
    while (fgets(line, sizeof(line), said))
        if (strncmp(line, "FAILED", 6) == 0)
            printf("    %.*s; ", (int)strcspn(line, "\n"), line);
        else if (strncmp(line, "seed ", 5) == 0)
            printf("%.*s\n", (int)strcspn(line, ","), line);
    fclose(said);
    CHECK(WIFEXITED(status));
    return WEXITSTATUS(status) == 0;
}

static int sync_defects(struct sim_sync_runs runs)
{
    bool all = true;
    for (runs.defect = SYNC_DEFECT_NONE + 1; runs.defect < SYNC_DEFECT_COUNT; runs.defect++) {
        printf("%s:\n", sim_sync_defect_word(runs.defect));
        if (sync_passes(&runs, false)) {
            printf("    NOT FOUND\n");
            all = false;
        }
    }
    return all ? 0 : 1;
}

static int site_defects(struct sim_sync_runs runs)
{
    bool all = true;
    for (runs.site_defect = 1; runs.site_defect < SITE_DEFECT_COUNT; runs.site_defect++) {
        printf("%s:\n", sim_site_defect_word(runs.site_defect));
        if (sync_passes(&runs, true)) {
            printf("    NOT FOUND\n");
            all = false;
        }
    }
    return all ? 0 : 1;
}

static int sync_each(struct sim_sync_runs runs, bool site)
{
    uint64_t seeds = runs.seeds, failed = 0;
    runs.seeds = 1;
    for (uint64_t i = 0; i < seeds; i++, runs.first++)
        failed += !sync_passes(&runs, site);
    printf("%llu of %llu seeds failed\n", (unsigned long long)failed, (unsigned long long)seeds);
    return failed > 0;
}

static int sync_runs(const struct arguments *a)
{
    struct sim_sync_runs runs = {.first = a->one ? a->seed : a->first,
                                 .seeds = a->one ? 1 : a->seeds,
                                 .defect = a->defect,
                                 .site_defect = a->site_defect,
                                 .without = a->without,
                                 .trace = a->trace};
    uint64_t usual = a->sync_times ? SYNC_TIME_SEEDS : a->site ? SITE_SEEDS : SYNC_SEEDS;
    usual = a->site && a->sync_times ? SITE_TIME_SEEDS : usual;
    if (runs.seeds == 0)
        runs.seeds = usual * a->seconds / SECONDS_USUAL;
    if (a->sync_times)
        return (a->site ? sim_site_times : sim_sync_times)(&runs) ? 0 : 1;
    if (a->sync_defects)
        return (a->site ? site_defects : sync_defects)(runs);
    if (a->keep_going)
        return sync_each(runs, a->site);
    (a->site ? sim_site_run : sim_sync_run)(&runs);
    return 0;
}

/* ---- arguments ---- */

static enum sim_sync_defect defect_named(const char *word)
{
    for (enum sim_sync_defect i = SYNC_DEFECT_NONE; i < SYNC_DEFECT_COUNT; i++)
        if (strcmp(sim_sync_defect_word(i), word) == 0)
            return i;
    printf("no such defect: %s\n", word);
    exit(2);
}

static enum sim_site_defect site_defect_named(const char *word)
{
    for (enum sim_site_defect i = SITE_DEFECT_NONE; i < SITE_DEFECT_COUNT; i++)
        if (strcmp(sim_site_defect_word(i), word) == 0)
            return i;
    printf("no such defect: %s\n", word);
    exit(2);
}

static unsigned mutant_named(const char *word)
{
    for (unsigned i = 0; i < MUTANT_COUNT; i++)
        if (strcmp(sim_mutant_rows[i].word, word) == 0)
            return i;
    printf("no such mutant: %s\n", word);
    exit(2);
}

static bool flag_take(struct arguments *a, const char *word)
{
    if (strcmp(word, "--trace") == 0)
        a->trace = true;
    else if (strcmp(word, "--same") == 0)
        a->same = true;
    else if (strcmp(word, "--mutants") == 0)
        a->mutants = true;
    else if (strcmp(word, "--migrations") == 0)
        a->migrations = true;
    else if (strcmp(word, "--unfenced") == 0)
        a->unfenced = true;
    else if (strcmp(word, "--sync") == 0)
        a->sync = true;
    else if (strcmp(word, "--sync-defects") == 0)
        a->sync = a->sync_defects = true;
    else if (strcmp(word, "--sync-times") == 0)
        a->sync = a->sync_times = true;
    else if (strcmp(word, "--site") == 0)
        a->sync = a->site = true;
    else if (strcmp(word, "--site-defects") == 0)
        a->sync = a->site = a->sync_defects = true;
    else if (strcmp(word, "--site-times") == 0)
        a->sync = a->site = a->sync_times = true;
    else if (strcmp(word, "--keep-going") == 0)
        a->keep_going = true;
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
    } else if (strcmp(word, "--defect") == 0) {
        a->defect = defect_named(value);
    } else if (strcmp(word, "--site-defect") == 0) {
        a->site_defect = site_defect_named(value);
    } else if (strcmp(word, "--without") == 0) {
        a->without = value;
    } else if (strcmp(word, "--scenario") == 0) {
        a->scenario = value;
    } else {
        return false;
    }
    return true;
}

int main(int argc, char **argv)
{
    struct arguments a = {.first = 1, .jobs = 1};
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
    if (a.jobs == 0 || a.jobs > JOBS_MAX || a.seconds < 30) {
        fputs(usage_text, stdout);
        return 2;
    }
    if (a.scenario)
        return sim_scenarios_run(a.scenario, a.one ? a.seed : 0, a.trace);
    if (a.migrations)
        return migrations(&a);
    if (a.sync)
        return sync_runs(&a);
    if (a.mutants)
        return mutants(&a);
    if (a.same)
        return same(&a);
    if (a.seeds == 0)
        a.seeds = a.seconds < SECONDS_LONG ? SEEDS_USUAL : SEEDS_LONG;
    return a.one ? one(&a) : runs(&a);
}
