/* A model checker that runs production code under the C11 memory model.
 *
 * The code under test is compiled with model_atomics.h, which redirects its atomic operations here,
 * and with ThreadSanitizer's instrumentation, whose hooks report its plain accesses. The checker
 * runs a scenario's threads as coroutines, once for every combination of the stores that their
 * loads may read. A scenario fails on a failed CHECK(), a data race or a use after free.
 *
 * The model is RC11 (Lahav et al., "Repairing Sequential Consistency in C/C++11", PLDI 2017), with
 * these limits:
 *   - As in RC11, a load never reads a store that follows it through program order and reads-from
 *     (load buffering). The order of seq_cst operations agrees with those two relations too.
 *   - A weak compare-and-swap does not fail spuriously.
 *   - Executions in which a thread waits for a slot lock or its readers are dropped. Each is
 *     equivalent to one in which the thread's first attempt comes later and succeeds. */
#pragma once
#include <stddef.h>

#define MODEL_THREADS_MAX 4
#define MODEL_MUTANTS_MAX 16

struct model_scenario {
    const char *name;
    /* Runs once, outside the model. The checker restores its result after each execution. */
    void (*setup)(void);
    /* The search is shortest with the writers first. */
    void (*threads[MODEL_THREADS_MAX])(void);
    /* Runs after all threads have been joined. */
    void (*finish)(void);
    /* Bounds a spin loop: drops executions in which a thread performs more than spin_max atomic
     * operations in the function spin_function. */
    const char *spin_function;
    unsigned spin_max;
    bool fails; /* C11 allows the outcome that the scenario checks for */
    /* "FUNCTION OPERATION [TEXT]" makes the matching operations relaxed, which must make the
     * scenario fail. OPERATION is load, store, rmw or fence. TEXT is part of the address's source
     * text. */
    const char *mutants[MODEL_MUTANTS_MAX];
};

/* For setup: the model does not track accesses to this memory, such as per-thread counters. */
void model_ignore(const void *start, size_t bytes);
/* For setup: a 64-bit load of this address reads two 32-bit atomics. C11 does not define that, so
 * the model uses two separate loads, which is weaker than any CPU. */
void model_split(const void *address);
/* For a thread: drops the current execution unless the condition holds. */
void model_assume(bool condition);

/* The tables of scenarios. Each ends with an entry without a name. */
extern const struct model_scenario litmus_scenarios[], keyspace_scenarios[], mailbox_scenarios[],
    log_scenarios[], qsbr_scenarios[];
