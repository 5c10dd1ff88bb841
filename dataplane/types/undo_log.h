/* What takes the changes of a large aggregate back, without a copy of it: while the value is
 * watched, the functions that change it leave a step for each of its elements that they change.
 * Steps are taken back from the last to the first.
 *
 * That is for changes of elements (hash_set(), zset_remove(), quicklist_push() …): whoever replaces
 * or frees a whole value leaves none. So a command that is to change elements (KEY_RW) does that
 * also where it could drop the value, if undo_logs_any(). Fields' times to live, and groups of
 * streams, have no steps.
 *
 * Owner: one thread; a value that is watched is its own. The steps lie in memory that the owner of
 * the log gives back with all that lies there (common/scratch.h). */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "pace.h"
#include "scratch.h"
#include "slice.h"

struct type_limits;

struct undo_step {
    struct undo_step *before;
    /* Takes it back. */
    void (*undo)(void *object, const struct undo_step *step, const struct type_limits *limits);
    int64_t number; /* these are for undo() */
    double score;
    struct slice name, value;
};

struct undo_log {
    struct undo_log *next; /* of the thread's */
    void *object;          /* NULL: nothing is watched */
    struct undo_step *last;
    size_t bytes;
    struct scratch *scratch;
};

extern _Thread_local struct undo_log *undo_logs;

/* Some value is watched. */
static inline bool undo_logs_any(void)
{
    return likely_false(undo_logs != NULL);
}

/* From here on object is watched, … */
void undo_log_watch(struct undo_log *l, void *object);
/* … and no more. */
void undo_log_unwatch(struct undo_log *l);
/* All steps, on the value as it is after the last of them. */
void undo_log_rollback(struct undo_log *l, void *object, const struct type_limits *limits,
                       const struct pace *pace);

/* ---- for the types, only if undo_logs_any() ---- */
/* NULL: it is not watched. */
struct undo_log *undo_log_of(const void *object);
/* Before the change; name and value are copied. */
void undo_log_add(struct undo_log *l, const struct undo_step *step);
