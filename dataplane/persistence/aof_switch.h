/* When the append-only file is turned on and off, and when it is written anew: a state machine.
 * appendonly may change at any moment, also back, while what the last change has led to is still
 * under way.
 *
 * Pure: time and what is seen come in as arguments, what is to be done comes out (aof_rewrite.c
 * does it). Owner: the first lcore. Invariants: a rewrite begins and ends while the file is on, one
 * at a time; the next thread begins when the last one has ended. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define AOF_REWRITE_RETRY_US 60000000 /* after one that failed, which leaves a file more */
#define AOF_FIRST_RETRY_US 5000000    /* the same when the files do not have the data set yet */
#define AOF_BEGIN_RETRY_US 1000000

enum aof_switch_state {
    AOF_SWITCH_OFF,   /* the last thread may still be ending */
    AOF_SWITCH_TO_ON, /* a write barrier was asked for; the same below */
    AOF_SWITCH_ON,
    AOF_SWITCH_TO_OFF,
};

struct aof_switch {
    enum aof_switch_state state;
    uint64_t rewrite_us; /* the last one began then */
    uint64_t begin_us;   /* the thread was to begin then */
};

struct aof_switch_input {
    uint64_t now_us;
    bool wanted;    /* appendonly */
    bool runs;      /* the file's thread, also one that is about to end */
    bool opened;    /* it knows its files */
    bool rewriting; /* until the thread has taken the new base, or heard that there is none */
    bool hindered;  /* another snapshot is being taken */
    bool requested; /* BGREWRITEAOF, or what counts as much */
    bool whole;     /* the files are the data set, and what the log adds goes on from them */
    bool grown;     /* beyond auto-aof-rewrite-* */
    bool failed;    /* the last rewrite */
};

enum aof_action {
    AOF_ACTION_NONE,
    AOF_ACTION_BARRIER, /* ask for one, and there for aof_switch_in_barrier() */
    AOF_ACTION_BEGIN,   /* in the barrier: the thread; runs tells whether it did */
    AOF_ACTION_END,     /* in the barrier: it writes what there is until now, and ends */
    AOF_ACTION_REWRITE, /* rewriting tells whether it has begun */
    AOF_ACTION_ABORT,   /* the rewrite under way, as soon as that can be */
};

/* Some times a second. */
enum aof_action aof_switch_tick(struct aof_switch *s, const struct aof_switch_input *seen);
/* The barrier stands. */
enum aof_action aof_switch_in_barrier(struct aof_switch *s, const struct aof_switch_input *seen);
/* A new base is being written, or will be at once; waits: it will be later. Neither, and the last
 * one has not failed: a file that is wanted has everything. */
bool aof_switch_rewrites(const struct aof_switch_input *seen, bool *waits);
