/* Private to this directory: the state of one time-sliced command. */
#pragma once
#include "blocking.h"
#include "deferred_messages.h"
#include "handler.h"
#include "job.h"
#include "repeated_lookups.h"
#include "repl_feed.h"
#include "session.h"

#define REPLY_SHUTTING_DOWN "ERR the node is shutting down"

/* What a command in the job list is doing. Before that, it waits for its first claim. */
enum work_stage : uint8_t {
    WORK_GRANTED,       /* it has its claim, if it needs one, and is running or about to */
    WORK_QUEUED,        /* it waits for a later claim */
    WORK_POSTPONED,     /* admission has made it give up its claim */
    WORK_AWAITS_WRITES, /* it has ended, and its reply announces a pause */
};

/* What the command, or its transaction, has requested with CLIENT PAUSE. */
struct work_pause {
    uint64_t duration_us; /* 0: nothing */
    uint64_t unpauses;    /* of the node, when the pause was requested */
    bool all;
};

struct work {
    struct job job;
    struct mail mail; /* announces the grant; posted by the lcore that granted the claim */
    struct call call;
    struct kept_args args;
    struct key inline_keys[COMMAND_KEYS_INLINE], *keys;
    struct claim *claim; /* NULL: the command needs none */
    bool whole;          /* the claim covers the whole keyspace */
    bool keys_found;
    bool no_memory;   /* the claim could not be allocated */
    bool needs_whole; /* the call was deferred with CALL_NEEDS_WHOLE */
    uint32_t swaps;   /* ks_swaps() when the claim was made */
    bool cancelled;   /* the client is gone, but the grant mail is still in flight */
    enum work_stage stage;
    bool is_fresh;    /* nothing has run on the lcore since its first admission */
    bool is_rejected; /* so it has not run, and does not count as a call */
    bool missed_data; /* it reads without a claim, and a full resync has dropped the data */
    bool grows;       /* is in worker->exec->growing */
    TAILQ_ENTRY(work) growing_link;
    struct work_pause pause;
    bool waiting; /* is in worker->exec->waiting */
    LIST_ENTRY(work) waiting_link;
    struct admin_request *early_requests;
    bool handed; /* a blocked command that was handed over (blocking.h) */
    struct fiber *fiber;
    struct reply reply; /* writes to out, not to the client's send queue */
    struct outbuf out;
    bool writes;                        /* ks->writes, saved between slices */
    int64_t now_ms;                     /* fixed for the whole command */
    size_t request_bytes;               /* for the command log */
    uint64_t cycles, part_cycles;       /* in total, and of the current command of an EXEC */
    struct deferred_messages *deferred; /* worker->exec->deferred, saved between slices */
    struct ready_keys ready;            /* the keys that it has made ready, saved between slices */
    struct published_misses *published; /* by the first attempt, saved between slices */
    struct repl_unit repl;              /* its replication record, saved between slices */
};

/* ---- work_claim.c ---- */
void work_keys_find(struct work *w);
void work_keys_forget(struct work *w);
/* Makes the claim that the command needs, if any. Returns false when out of memory. */
bool work_claim_make(struct work *w);
/* Replaces the claim, which must be neither queued nor granted, if SWAPDB has moved its keys. */
void work_claim_follow_swaps(struct work *w);
bool work_claim_is_outdated(const struct work *w);
/* Makes an exclusive claim on the whole keyspace for a command that has started and found that it
 * needs one. */
struct claim *work_claim_for_restart(struct work *w);
/* For a claim on the whole keyspace, records the slots that will be written, so that lock-free
 * readers of those slots meet the claim. Returns false when out of memory. */
bool work_slots_note(struct work *w);

/* ---- work_admit.c ---- */
enum work_admission : uint8_t {
    WORK_ADMITTED,
    WORK_WAITS,    /* the job's due time is set */
    WORK_REJECTED, /* the reply, if there is one, is written */
};
/* The two steps before a command begins: it waits for its place, and then passes admission again.
 * It must begin immediately after the second. */
[[nodiscard]] enum work_admission work_await_start(struct work *w);
[[nodiscard]] enum work_admission work_admit(struct work *w);
/* Returns false if the call would have to wait in the growth queue. */
bool work_may_grow_now(const struct call *c);
/* These do nothing for a command that does not belong in that queue, or is not in it. */
void work_growth_join(struct work *w);
void work_growth_leave(struct work *w);
/* Before each time slice. Returns false if the slice must wait. */
bool work_may_continue_unclaimed(struct work *w);

/* ---- work_pause.c ---- */
/* Suspends the job until all earlier writes have ended. It must hold no claim. */
void work_await_writes(struct work *w);

/* ---- work.c ---- */
/* The step function of its job. */
bool work_step(struct job *j);
/* Replies with an error. A rejected EXEC also discards its transaction. */
void work_refuse(struct call *c, const char *text);
/* The same with the result of work_busy(). */
void work_refuse_busy(struct call *c, const char *text);
/* On the fiber, after the command: serves blocked clients and closes the claim. */
void work_claim_end(struct call *c);

/* ---- work_start.c ---- */
/* The callback of its claim. Runs on any lcore. */
void work_granted(void *arg);
/* Requests the claim of a command that is in the job list. Returns true if it is granted, or if the
 * command will fail for lack of memory. Otherwise the job waits for the grant, and polls for a
 * busy script. */
bool work_claim_request(struct work *w);
