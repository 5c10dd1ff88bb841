/* Deferred freeing of RCU-published objects that have been replaced. At most one grace period is in
 * progress, for the waiting list. Objects retired meanwhile are collected for the next one. If
 * RETIRED_MAX are collected, retire() blocks for a grace period and frees them.
 *
 * Owner: the single publishing thread, never an lcore. A zeroed struct is empty. */
#pragma once
#include "qsbr.h"

#define RETIRED_MAX 256

struct retired;

struct retirement {
    struct retired *waiting;
    struct qsbr_grace *grace; /* NULL if no object is waiting */
    struct retired *collected;
    int collected_count;
};

/* Takes ownership of what, whose successor must already be published. Also calls
 * retirement_poll(). */
void retire(struct retirement *all, void *what, void (*free_it)(void *what));
/* The same for memory from malloc(), or NULL, but never blocks: the control thread must keep
 * running while an lcore is stalled. */
void retire_nowait(struct retirement *all, const void *memory);
/* Frees the objects whose grace period has ended, and starts the next grace period. */
void retirement_poll(struct retirement *all);
/* Frees all objects. Call when no reader is left. */
void retirement_end(struct retirement *all);
