/* Background work of a scrub on a fiber: a primary's round, or a replica's answer to one mark.
 *
 * Functions marked [fiber] may yield. Once a task is stopped, they return false without waiting,
 * so that its function can release what it holds and return.
 *
 * Owner: the lcore that started the task. A task has at most one claim. */
#pragma once
#include <stdatomic.h>
#include "claim.h"
#include "repl_feed.h"
#include "scrub_digest.h"
#include "worker.h"

struct scrub_task {
    /* Set by the caller, in a zeroed struct. */
    struct worker *worker;
    void (*run)(struct scrub_task *t);
    bool (*is_wanted)(struct scrub_task *t); /* asked before each time slice; false stops it */
    void (*free)(struct scrub_task *t);      /* called after run has returned */

    bool stopped;
    struct scrub_task *next;
    struct fiber *fiber;
    struct repl_unit unit;
    struct claim *claim;
    _Atomic(bool) granted; /* w: any lcore (release), r: the owner (acquire) */
    uint64_t due_us, until_tsc;
    uint64_t slice_tsc, used_cycles;
    uint32_t unchecked_cost;
};

/* Returns false if out of memory; the caller then still owns t. */
bool scrub_task_start(struct scrub_task *t);
/* Makes the waiting tasks of an lcore check their conditions. Any thread. */
void scrub_tasks_wake(struct worker *w);
/* Gives each due task a time slice. Returns true if any has run. */
bool scrub_tasks_run(struct worker *w, uint32_t budget_us);
uint64_t scrub_tasks_next_us(const struct worker *w);
/* Stops all tasks, and runs them to their end. */
void scrub_tasks_finish(struct worker *w);

/* [fiber] Ends the time slice if it is used up. task is a struct scrub_task. */
bool scrub_pace(void *task, uint32_t cost);
/* [fiber] Waits for scrub_tasks_wake(), or for a millisecond at most. */
bool scrub_wait(struct scrub_task *t);
/* [fiber] Returns the pause that scrub-cpu-percent requires for the work since the last call. It is
 * 0 unless other work keeps the lcore busy. */
uint32_t scrub_rest_us(struct scrub_task *t);

static inline struct scrub_hasher scrub_hasher_of(struct scrub_task *t, const struct scrub_mark *m)
{
    return (struct scrub_hasher){m->seed, scrub_pace, t, m->horizon_ms};
}

/* Returns a claim with room for so many shared parts, or NULL if out of memory. It has one
 * exclusive part, on no real key and outside the slots from `slot` on that one step can claim.
 * That makes it exclude write barriers, so its owner may append to the replication log. */
struct claim *scrub_claim_new(unsigned parts, uint16_t slot);
/* Requests the claim and takes it over. Also outside the fiber. */
void scrub_claim_request(struct scrub_task *t, struct claim *claim);
static inline bool scrub_claim_is_granted(const struct scrub_task *t)
{
    return atomic_load_explicit(&t->granted, memory_order_acquire);
}
/* For a granted claim: waits for the short commands that hold one of its slots. All earlier
 * changes to the claimed keys are then in bundles of the log. */
void scrub_claim_open(struct scrub_task *t);
/* [fiber] Releases or withdraws the claim, if there is one. */
void scrub_claim_end(struct scrub_task *t);
/* Returns the entry of a claimed key, even if it has expired. */
const struct entry *scrub_claimed_entry(struct scrub_task *t, const struct key *key);
