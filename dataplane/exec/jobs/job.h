/* Work that would keep an lcore too long in one go (KEYS over millions, DEBUG POPULATE, DIGEST, a
 * long LCS), and waits (DEBUG SLEEP): the loop runs it in bounded pieces while the client is
 * parked.
 *
 * Owner: the lcore that the client lives on. A job belongs to one parked session, so there are
 * never more jobs than clients. Pieces hold no keyspace pointer and no lock between them. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "command.h"
#include "session.h"

struct job {
    /* Does one piece of at most some 20 µs; true: finished, the reply was written to reply, or the
     * client was reparked (park.h). Not called again after that, nor once the client is gone. */
    bool (*step)(struct job *j);
    /* Frees the job and what it holds; always the last call. */
    void (*free)(struct job *j);
    struct worker *worker;
    struct session *session; /* NULL: the client is gone */
    struct reply *reply;     /* the session's, or the transaction's */
    struct ks *ks;
    uint64_t due_us;   /* not before this (worker->now_us); 0: at once */
    bool must_end;     /* once begun: the node's end waits for it */
    /* The token of call_wait(); NULL: it does not wait. */
    const void *waits_for;
    /* Of job_start(): what the statistics and the slow log are told when it ends. */
    struct call call;
    struct kept_args args;
    uint64_t cycles;    /* that its pieces took so far */
    size_t reply_bytes; /* that its pieces wrote so far */
    uint64_t waited_us; /* set by the caller: counts as if it had been worked */
    struct job *next;
};

struct jobs *jobs_new(void);
/* Frees jobs that never finished. */
void jobs_free(struct jobs *jobs);

/* Takes j over. Inside a transaction it has ended on return, otherwise the
 * session is parked, and all pieces are charged to the command together when the job ends or its
 * client goes. step, free, due_us and waited_us are set by the caller, the rest here. True: the
 * session is parked, and the arguments are those of j->args; else j is gone. */
bool job_start(struct call *c, struct job *j);
/* Lets a job of job_start() run to its end even if its client disconnects. */
void job_keep_session(struct job *j);
/* Queues a job whose client is already parked, and keeps the session until the job has finished.
 * The caller also sets session and worker. */
void job_add(struct job *j);
/* The node ends, and sessions are there still: runs jobs that must end to their end, and frees the
 * others. */
void jobs_finish(struct worker *w);
/* It is doing so: what a job waits for will not come. */
bool jobs_ending(const struct worker *w);

/* For a time-sliced call (work.h): suspends it until job_answer() is called with the same token.
 * Returns false if the node is shutting down; the caller then no longer owns `what`. */
bool call_wait(struct call *c, const void *what);
/* Resumes the command that waits for `what`. Call it on the command's lcore; the client may have
 * disconnected. Returns false if no command waits for it. */
bool job_answer(struct worker *w, const void *what);
/* Suspends a time-sliced call until until_us, or until its client or the node ends. */
void call_sleep(struct call *c, uint64_t until_us);

/* Stacks for jobs, kept from one to the next; at most JOB_FIBERS_MAX are out at a time. NULL: none
 * is left; *none_out: and no job has any, so that waiting would not help. */
#define JOB_FIBERS_MAX 64
struct fiber *job_fiber_take(struct worker *w, bool *none_out);
void job_fiber_give(struct worker *w, struct fiber *f);

bool jobs_any(const struct worker *w);
/* Once per loop: runs pieces in turn for about budget_us, at least one when one is due; finished
 * sessions are flushed and go on. True: more is due at once. */
bool jobs_run(struct worker *w, uint32_t budget_us);
/* When the next job is due, in terms of worker->now_us: 0 at once, UINT64_MAX none. */
uint64_t jobs_next_us(const struct worker *w);
