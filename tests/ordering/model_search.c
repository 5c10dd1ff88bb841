/* Enumerates a scenario's executions by depth-first search over a list of choices.
 *
 * Threads are not preempted. A load chooses among the stores that already exist, or waits for a
 * later one. Because loads may read old stores and stores may enter the modification order
 * anywhere, this reaches every execution without trying every interleaving.
 *
 * A load waits only for threads that are known to write to its address. The search learns these
 * writers as it goes, and starts again whenever it has found a new one. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <ucontext.h>
#include "model_private.h"

#define STACK_BYTES (256 * 1024)
#define CHOICES_MAX 1024
#define WRITTEN_SIZE 4096 /* a power of two */
#define ATTEMPTS_MAX 20000000

enum thread_state { THREAD_FINISHED, THREAD_READY, THREAD_WAITING };
enum outcome { OUTCOME_COMPLETE, OUTCOME_DROPPED, OUTCOME_FAILED };

struct thread {
    ucontext_t context;
    void (*run)(void);
    enum thread_state state;
    const unsigned *counters[2]; /* see search_wait() */
    unsigned values[2];
    unsigned writers;
    unsigned spins;
};

struct written {
    const void *address;
    unsigned known; /* a bit for each thread; constant during one search */
    unsigned found;
};

int search_thread = NO_THREAD;

static const struct model_scenario *scenario;
static struct thread threads[THREADS];
static alignas(64) char stacks[THREADS][STACK_BYTES];
static ucontext_t scheduler;
static enum outcome outcome;
static char failure[512];

static struct {
    unsigned taken, count;
} choices[CHOICES_MAX];
static unsigned choice_count, choice_next;

static struct written written[WRITTEN_SIZE];
static unsigned written_count;
static bool found_writer;

void search_require(bool condition, const char *what)
{
    if (condition)
        return;
    fprintf(stderr, "The model checker cannot continue: %s\n", what);
    exit(VERDICT_ERROR);
}

[[noreturn]] static void execution_end(enum outcome how)
{
    outcome = how;
    setcontext(&scheduler);
    abort();
}

void search_fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(failure, sizeof(failure), format, args);
    va_end(args);
    search_require(search_thread != NO_THREAD, failure);
    execution_end(OUTCOME_FAILED);
}

const char *search_failure(void)
{
    return failure;
}

void model_assume(bool condition)
{
    if (!condition)
        execution_end(OUTCOME_DROPPED);
}

void search_count_spin(const char *function)
{
    if (scenario->spin_function && strcmp(function, scenario->spin_function) == 0)
        model_assume(++threads[search_thread].spins <= scenario->spin_max);
}

/* ---- choices ---- */

unsigned search_choose(unsigned count)
{
    model_assume(count > 0);
    if (count == 1)
        return 0;
    if (choice_next == choice_count) {
        search_require(choice_count < CHOICES_MAX, "too many choices; is there a spin loop?");
        choices[choice_count].taken = 0;
        choices[choice_count++].count = count;
    }
    search_require(choices[choice_next].count == count, "the scenario is not deterministic");
    return choices[choice_next++].taken;
}

/* Returns false if all combinations have been tried. */
static bool choices_advance(void)
{
    while (choice_count > 0 && ++choices[choice_count - 1].taken == choices[choice_count - 1].count)
        choice_count--;
    return choice_count > 0;
}

/* ---- known writers ---- */

static struct written *written_at(const void *address)
{
    size_t i = (uintptr_t)address * UINT64_C(0x9e3779b97f4a7c15) >> 40;
    while (written[i % WRITTEN_SIZE].found && written[i % WRITTEN_SIZE].address != address)
        i++;
    return &written[i % WRITTEN_SIZE];
}

void search_note_write(const void *address)
{
    struct written *w = written_at(address);
    if (w->found & 1u << search_thread)
        return;
    written_count += !w->found;
    search_require(written_count < WRITTEN_SIZE / 2, "too many atomic variables are written");
    w->address = address;
    w->found |= 1u << search_thread;
    found_writer = true;
}

static unsigned unfinished(void)
{
    unsigned set = 0;
    for (int i = 0; i < THREADS; i++)
        set |= (unsigned)(threads[i].state != THREAD_FINISHED) << i;
    return set;
}

unsigned search_writers(const void *address)
{
    return written_at(address)->known & unfinished() & ~(1u << search_thread);
}

static void search_restart(void)
{
    for (unsigned i = 0; i < WRITTEN_SIZE; i++)
        written[i].known = written[i].found;
    found_writer = false;
    choice_count = 0;
}

/* ---- threads ---- */

void search_wait(const unsigned *first, const unsigned *second, unsigned writers)
{
    struct thread *t = &threads[search_thread];
    t->counters[0] = first;
    t->counters[1] = second ? second : first;
    for (unsigned i = 0; i < 2; i++)
        t->values[i] = *t->counters[i];
    t->writers = writers;
    t->state = THREAD_WAITING;
    swapcontext(&t->context, &scheduler);
}

static void thread_main(void)
{
    if (search_thread == MODEL_THREADS_MAX)
        memory_join_all();
    threads[search_thread].run();
    threads[search_thread].state = THREAD_FINISHED;
}

static void thread_start(int index, void (*run)(void))
{
    struct thread *t = &threads[index];
    t->run = run;
    t->spins = 0;
    t->state = run ? THREAD_READY : THREAD_FINISHED;
    if (!run)
        return;
    getcontext(&t->context);
    t->context.uc_stack = (stack_t){.ss_sp = stacks[index], .ss_size = STACK_BYTES};
    t->context.uc_link = &scheduler;
    makecontext(&t->context, thread_main, 0);
}

/* Returns NO_THREAD if no thread can run, or if one waits for a store that cannot come. */
static int thread_next(void)
{
    int next = NO_THREAD;
    for (int i = THREADS; i-- > 0;) {
        struct thread *t = &threads[i];
        if (t->state == THREAD_WAITING &&
            (*t->counters[0] != t->values[0] || *t->counters[1] != t->values[1]))
            t->state = THREAD_READY;
        if (t->state == THREAD_WAITING && !(t->writers & unfinished()))
            return NO_THREAD;
        if (t->state == THREAD_READY)
            next = i;
    }
    return next;
}

static void threads_run(void)
{
    while (outcome == OUTCOME_COMPLETE && unfinished()) {
        search_thread = thread_next();
        if (search_thread == NO_THREAD)
            outcome = OUTCOME_DROPPED;
        else
            swapcontext(&scheduler, &threads[search_thread].context);
    }
    search_thread = NO_THREAD;
}

static void execute(void)
{
    outcome = OUTCOME_COMPLETE;
    choice_next = 0;
    memory_begin();
    for (int i = 0; i < MODEL_THREADS_MAX; i++)
        thread_start(i, scenario->threads[i]);
    thread_start(MODEL_THREADS_MAX, NULL);
    threads_run();
    if (outcome == OUTCOME_COMPLETE) {
        thread_start(MODEL_THREADS_MAX, scenario->finish);
        threads_run();
    }
    shadow_roll_back();
}

enum verdict search_run(const struct model_scenario *s, uint64_t *executions)
{
    scenario = s;
    model_ignore(stacks, sizeof(stacks));
    if (s->setup)
        s->setup();
    *executions = 0;
    for (unsigned attempts = 0;; attempts++) {
        search_require(attempts < ATTEMPTS_MAX, "the scenario has too many executions");
        execute();
        if (outcome == OUTCOME_FAILED)
            return VERDICT_FAILED;
        *executions += outcome == OUTCOME_COMPLETE;
        if (found_writer) {
            search_restart();
            *executions = 0;
        } else if (!choices_advance()) {
            search_require(*executions > 0, "no execution of the scenario completes");
            return VERDICT_PASSED;
        }
    }
}
