/* State machine that decides when the AOF is turned on, turned off and rewritten. appendonly may
 * change at any time, even back, while the previous change is still in progress.
 *
 * Pure: the time and the observed state are arguments, and the result is an action, which
 * aof_rewrite.c carries out. Owner: the first lcore. Invariants: a rewrite starts and finishes
 * while the AOF is on; one rewrite runs at a time; a new AOF thread starts only after the previous
 * one has exited. */
#pragma once
#include <stdint.h>

#define AOF_REWRITE_RETRY_US 60000000 /* after a failed rewrite, which leaves an extra file */
#define AOF_FIRST_RETRY_US 5000000    /* likewise, while the AOF lacks the dataset */
#define AOF_BEGIN_RETRY_US 1000000

enum aof_switch_state {
    AOF_SWITCH_OFF,   /* the previous thread may still be exiting */
    AOF_SWITCH_TO_ON, /* waiting for a write barrier, like TO_OFF */
    AOF_SWITCH_ON,
    AOF_SWITCH_TO_OFF,
};

struct aof_switch {
    enum aof_switch_state state;
    uint64_t rewrite_us; /* start of the last rewrite */
    uint64_t begin_us;   /* last attempt to start the thread */
};

struct aof_switch_input {
    uint64_t now_us;
    bool wanted;    /* appendonly */
    bool runs;      /* the AOF thread exists, even if it is about to exit */
    bool opened;    /* the thread has opened its files */
    bool rewriting; /* until the thread has installed the new base or seen the failure */
    bool hindered;  /* another snapshot is being taken */
    bool lost;      /* the files are gone, and the thread has no directory for new ones yet */
    bool requested; /* by BGREWRITEAOF or an equivalent */
    bool whole;     /* the files hold the dataset, and the log continues from them */
    bool grown;     /* beyond auto-aof-rewrite-* */
    bool failed;    /* the last rewrite failed */
};

enum aof_action {
    AOF_ACTION_NONE,
    AOF_ACTION_BARRIER, /* request a barrier, and call aof_switch_in_barrier() in it */
    AOF_ACTION_BEGIN,   /* in the barrier: start the thread; `runs` shows success */
    AOF_ACTION_END,     /* in the barrier: the thread writes the log up to here and exits */
    AOF_ACTION_REWRITE, /* start a rewrite; `rewriting` shows success */
    AOF_ACTION_ABORT,   /* abort the current rewrite as soon as possible */
};

/* Called several times per second. */
enum aof_action aof_switch_tick(struct aof_switch *s, const struct aof_switch_input *seen);
/* Called inside the write barrier that AOF_ACTION_BARRIER requested. */
enum aof_action aof_switch_in_barrier(struct aof_switch *s, const struct aof_switch_input *seen);
/* Returns true if a rewrite is running or about to start. Sets *waits if one is due but must wait
 * for another snapshot or for its directory. If neither holds and the last rewrite has not failed,
 * an enabled AOF contains the whole dataset. */
bool aof_switch_rewrites(const struct aof_switch_input *seen, bool *waits);
