/* What this room keeps of an lcore (worker->exec) and of the node (node->exec).
 *
 * Owner: the lcore, but where a field says otherwise. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include "replace.h"
#include "slice.h"
#include "worker.h"

struct acl_log;
struct blocking;
struct call_stack;
struct command;
struct command_stats;
struct field_expiry;
struct jobs;
struct latency;
struct script_running;
struct slots_found;
struct slot_stats;
struct slowlog;
struct deferred_messages;
struct work;

/* Calls that are timed together: burst.h. */
struct burst {
    uint32_t count; /* that are not in the statistics yet */
    uint32_t argc;
    const struct command *command; /* of them all */
    struct session *session;       /* these of the last */
    const struct slice *argv;
    bool open;
    /* For GETs, burst_gets(), and SETs, burst_sets(). */
    const struct session *reader; /* its client may have GETs; NULL: who comes next is asked */
    const struct session *writer; /* the same for SETs; one of the two is NULL */
    bool fast_path_ok; /* nothing about the node was against them since the last other command */
    bool set_fast_path_ok;           /* nor, in particular, against SETs */
    const struct cluster_view *view; /* as it was then; NULL: the node is in no cluster */
    uint32_t clock;                  /* ks_clock_now() */
    bool fresh; /* its client has only had GETs run since the keys were looked up */
    bool logs;  /* SETs go to the replication log */
    struct ks_replaces replaces;
};

struct exec_worker {
    struct blocking *blocking; /* blocking.h */
    struct jobs *jobs;         /* job.h */
    struct call_stack *stack;  /* work.h: of the call that has said CALL_CONTINUES */
    struct field_expiry *field_expiry;
    struct slots_found *slots_found;
    struct command_stats *command_stats; /* stats.h; by command id; w: the lcore, r: any */
    struct slowlog *slowlog;             /* the node's */
    struct latency *latency;             /* the node's */
    struct acl_log *acl_log;             /* the node's */
    struct work *waiting;                /* work.h: for a claim */
    struct deferred_messages
        *deferred;                 /* deferred_messages.h: of the script that runs; NULL: none */
    struct slot_stats *slot_stats; /* slot_stats.h; NULL: nothing is counted */
    _Atomic(struct slot_stats *) slot_stats_kept; /* w: the lcore, r: any */
    struct burst burst;
};

struct exec_node {
    struct script_running *scripts_running; /* scripts/script_running.h */
    /* That have taken longer than busy-reply-threshold; those of them that are functions. */
    _Atomic(uint32_t) busy_scripts, busy_functions;
    struct slowlog *slowlog;
    struct latency *latency;
    struct acl_log *acl_log;
    _Atomic(uint64_t) slot_resets; /* slot_stats.h */
};

/* False: out of memory; what there is of it is freed by the other one. The node's part first. */
bool exec_node_new(struct node *node);
void exec_node_free(struct node *node);
bool exec_worker_new(struct worker *w);
void exec_worker_free(struct worker *w);
