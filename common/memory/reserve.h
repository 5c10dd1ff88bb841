/* Keeps the node alive when the kernel refuses more memory (RLIMIT_DATA, RLIMIT_AS, strict
 * overcommit). The last part of what the process may map is kept from the data set:
 *
 *   - An lcore's arena grows only while RESERVE_DATA_HEADROOM stays available
 *     (ks_memory.h).
 *   - An lcore whose arena is exhausted refuses commands that add data, and serves the others from
 *     an arena that leaves RESERVE_LAST_HEADROOM (lcore/low_memory.h).
 *   - The rest is for the other threads, for thread and fiber stacks, and for the functions below.
 *
 * An allocation whose size or number a client or peer controls uses malloc() and handles NULL. The
 * must_*() functions are for small objects of bounded number, whose absence the caller cannot
 * report: the mail that carries an answer, the state of a parked command. All results are released
 * with free(). Any thread. */
#pragma once
#include <stddef.h>

#define RESERVE_DATA_HEADROOM ((size_t)32 << 20)
#define RESERVE_LAST_HEADROOM ((size_t)16 << 20)

/* Returns true if the kernel would map this many more bytes now. Two system calls. */
bool reserve_can_map(size_t bytes);

/* Returns true if the calling thread could allocate this many bytes now. */
bool reserve_can_allocate(size_t bytes);

/* Like malloc(), calloc() and realloc(), with one more attempt in the last headroom. They return
 * NULL if that fails too. For what DEL, FLUSHALL, INFO and SHUTDOWN need. */
void *reserve_malloc(size_t size);
void *reserve_calloc(size_t count, size_t size);
void *reserve_realloc(void *memory, size_t size);

/* These never return NULL: if the last headroom is used up too, they wait for other threads to free
 * memory. After RESERVE_WAIT_S without any, the process aborts rather than hangs. */
#define RESERVE_WAIT_S 10
#define RESERVE_NEVER_NULL __attribute__((returns_nonnull, warn_unused_result))
RESERVE_NEVER_NULL void *must_malloc(size_t size);
RESERVE_NEVER_NULL void *must_calloc(size_t count, size_t size);
RESERVE_NEVER_NULL void *must_realloc(void *memory, size_t size);
RESERVE_NEVER_NULL char *must_strdup(const char *text);
RESERVE_NEVER_NULL char *must_strndup(const char *text, size_t max);
RESERVE_NEVER_NULL char *must_printf(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* The same guarantee for a call that returns false or NULL only for lack of memory, and has then
 * changed nothing. It is evaluated until it succeeds: MUST(claim = claim_new(1)); */
#define MUST(call)                                                   \
    do {                                                             \
        if (__builtin_expect(!(call), 0)) {                          \
            unsigned must_arena = reserve_enter();                   \
            for (unsigned must_attempt = 0; !(call); must_attempt++) \
                reserve_wait(must_attempt, __FILE__, __LINE__);      \
            reserve_leave(must_arena);                               \
        }                                                            \
    } while (0)

/* Private to MUST(). Between enter and leave the thread allocates from the last headroom. */
__attribute__((cold)) unsigned reserve_enter(void);
void reserve_leave(unsigned arena);
void reserve_wait(unsigned attempt, const char *file, int line);
