/* Undo log: rolls back the changes to a large aggregate without copying it. While a value is
 * watched, the functions that modify it record one step per changed element. A rollback undoes the
 * steps in reverse order.
 *
 * Only changes in place are logged (hash_set(), zset_remove(), quicklist_push(), ...). The owner of
 * the log must keep a value that is deleted or replaced. A stream's idempotent IDs, and the
 * deletion of a group or consumer, are not logged.
 *
 * Owner: one thread, which also owns the watched value. Steps are allocated from scratch memory
 * (common/memory/scratch.h), which the owner of the log frees as a whole. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "pace.h"
#include "scratch.h"
#include "slice.h"

struct type_limits;

struct undo_step {
    struct undo_step *before;
    /* Reverts this step. */
    void (*undo)(void *object, const struct undo_step *step, const struct type_limits *limits);
    int64_t number; /* this and the following fields are arguments for undo() */
    double score;
    struct slice name, value;
};

struct undo_log {
    struct undo_log *next; /* in the thread's list undo_logs */
    void *object;          /* the watched value, or NULL */
    struct undo_step *last;
    size_t bytes;
    struct scratch *scratch;
};

extern thread_local struct undo_log *undo_logs;

/* Returns true if this thread watches any value. */
static inline bool undo_logs_any(void)
{
    return likely_false(undo_logs != NULL);
}

/* Starts logging the changes to object. */
void undo_log_watch(struct undo_log *l, void *object);
/* Stops logging. The recorded steps are kept. */
void undo_log_unwatch(struct undo_log *l);
/* Undoes all steps. object must be in the state after the last step, and no longer watched. */
void undo_log_rollback(struct undo_log *l, void *object, const struct type_limits *limits,
                       const struct pace *pace);

/* ---- for the data types; call only if undo_logs_any() ---- */
/* Returns the log of object, or NULL if it is not watched. */
struct undo_log *undo_log_of(const void *object);
/* Records a step; call it before the change. Copies name and value. */
void undo_log_add(struct undo_log *l, const struct undo_step *step);
