/* An lcore's state for apply batches, shared by the files of apply_batch.h and apply_run.h. */
#pragma once
#include "apply_batch.h"
#include "apply_run.h"
#include "command_prefetch.h"
#include "session.h"

#define APPLY_BURST_COMMANDS 64
#define APPLY_BURST_ARGS 384 /* a burst ends with the command that exceeds this */

struct apply_lcore {
    /* It is in no list of sessions, so CLIENT LIST, CLIENT KILL and maxclients do not see it. */
    struct session session;
    struct session_input input;
    struct stream sink;

    struct apply_batch *batch; /* NULL: the lcore has no partition */
    unsigned partition;
    uint32_t next;                 /* index of its next command */
    const struct command *running; /* the last command, until its result is checked */
    uint32_t oom_count;            /* reply_oom_count before that command */
    bool skips_turn;
    bool holding;  /* its bit is set in the node's `holding` */
    bool held_now; /* it has held a client back in this loop iteration */

    struct command_hint hints[APPLY_BURST_COMMANDS];
    struct slice args[APPLY_BURST_ARGS + APPLY_COMMAND_ARGS_MAX];
};

/* Clears the lcore's bit in `holding` after a loop iteration in which no client had to wait. */
void apply_readers_follow(struct worker *w);
