/* What the files of the model checker share. All state is global: one process checks one scenario,
 * on one operating system thread. */
#pragma once
#include "model.h"
#include "model_operations.h"

#define THREADS (MODEL_THREADS_MAX + 1) /* the last one runs the scenario's finish() */
#define NO_THREAD (-1)

/* A vector clock. A thread's own time starts at 1 and advances after each atomic operation. */
struct vector_clock {
    uint16_t time[THREADS];
};

/* ---- model_search.c: threads and the depth-first search ---- */

enum verdict { VERDICT_PASSED, VERDICT_FAILED, VERDICT_ERROR };

extern int search_thread; /* the running thread; NO_THREAD outside the model */

/* Explores all executions, or stops at the first failure. *executions counts the complete ones. */
enum verdict search_run(const struct model_scenario *scenario, uint64_t *executions);
/* The reason for the last VERDICT_FAILED. */
const char *search_failure(void);
/* Returns a number below count; the search tries each. With a count of 0, drops the execution. */
unsigned search_choose(unsigned count);
/* Records that the running thread writes to the address in some execution. */
void search_note_write(const void *address);
/* Returns a bit for each other unfinished thread that is known to write to the address. */
unsigned search_writers(const void *address);
/* Suspends the running thread until one of the counters has changed, which only the given threads
 * can do. The second counter may be NULL. */
void search_wait(const unsigned *first, const unsigned *second, unsigned writers);
/* Counts an atomic operation of the running thread against the scenario's spin bound. */
void search_count_spin(const char *function);
[[noreturn]] __attribute__((format(printf, 1, 2))) void search_fail(const char *format, ...);
/* Exits with VERDICT_ERROR if a limit of the checker is exceeded. */
void search_require(bool condition, const char *what);

/* ---- model_memory.c: atomic operations ---- */

/* Resets the threads' views before an execution. */
void memory_begin(void);
/* Makes everything that the other threads have done happen before the running thread. */
void memory_join_all(void);
/* The running thread's happens-before clock. */
const struct vector_clock *memory_clock(void);
/* Prints the atomic operations of the last execution. */
void memory_print_trace(void);

/* ---- model_shadow.c: data races, the heap and rollback ---- */

enum access_kind { ACCESS_READ = 0, ACCESS_WRITE = 1, ACCESS_ATOMIC = 2, ACCESS_FREE = 4 };

/* Returns true if the model tracks the running thread's accesses to the address. */
bool shadow_tracks(const void *address);
/* Records an access before it is made, and fails the scenario if it races or the memory was freed.
 * kind is a combination of enum access_kind. */
void shadow_access(const void *address, size_t bytes, unsigned kind);
/* Returns the slot for the history of the atomic at this address. A plain write clears it. */
struct location **shadow_location(const void *address);
/* Allocates from the running thread's heap, whose addresses repeat in every execution. */
void *shadow_allocate(size_t bytes);
void shadow_free(void *memory);
size_t shadow_size(void *memory);
/* Undoes all writes and allocations of the execution. */
void shadow_roll_back(void);

/* ---- model_main.c: mutants ---- */

/* Returns the site's memory order, or relaxed if the current mutant matches it. */
memory_order mutant_order(const struct model_site *site, const char *operation);
