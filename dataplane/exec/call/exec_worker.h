/* This module's per-lcore state (worker->exec) and per-node state (node->exec).
 *
 * Owner: the lcore, unless a field states otherwise. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/queue.h>
#include "replace.h"
#include "slice.h"
#include "time_slice.h"
#include "worker.h"

struct acl_log;
struct apply_lcore;
struct apply_node;
struct blocking;
struct call;
struct call_stack;
struct command;
struct command_stats;
struct gate;
struct hotkeys;
struct jobs;
struct kept_replies;
struct latency;
struct local_expiry;
struct script_running;
struct slots_found;
struct slot_stats;
struct slowlog;
struct deferred_messages;
struct work;

/* The state of the current burst: see burst.h. */
struct burst {
    uint32_t count; /* calls in the timing group, not yet accounted for */
    uint32_t argc;
    const struct command *command; /* of all calls in the group */
    struct session *session;       /* session and argv: of the last call */
    const struct slice *argv;
    bool open;
    bool gated; /* commands run through gate.h */
    /* Cached conditions of burst_gets() and burst_sets(). */
    const struct session *reader; /* the client accepted for GETs; NULL: check the next one */
    const struct session *writer; /* the same for SETs; at least one of the two is NULL */
    bool fast_path_ok;     /* the node's state was checked, and no other command has run since */
    bool set_fast_path_ok; /* the same for the additional conditions of SET */
    const struct cluster_view *view; /* at the time of that check; NULL: not in a cluster */
    unsigned owner;                  /* the view's entry for the slots that may be served */
    uint32_t clock;                  /* ks_clock_now() */
    bool fresh;                      /* the current client has run only GETs since the prefetch */
    bool unedited;                   /* no string has changed inside its entry since then */
    bool logs;                       /* SETs go to the replication log */
    bool large_prefetched;           /* burst_prefetch_large() has run in this burst */
    bool amid_batch;                 /* the prefetch may have seen a part of an apply batch */
    struct ks_replaces replaces;
};

struct exec_worker {
    struct blocking *blocking; /* blocking.h */
    struct jobs *jobs;         /* job.h */
    struct call_stack *stack;  /* work.h: of the call that returned CALL_CONTINUES */
    struct slots_found *slots_found;
    struct ks_lookup *lookups;                    /* command_prefetch.h */
    struct command_stats *command_stats;          /* stats.h; by command id; w: the lcore, r: any */
    struct slowlog *slowlog;                      /* shared by the node */
    struct latency *latency;                      /* shared by the node */
    struct acl_log *acl_log;                      /* shared by the node */
    LIST_HEAD(work_list, work) waiting;           /* work.h: commands that wait for a claim */
    struct deferred_messages *deferred;           /* of the running script; NULL: none */
    struct slot_stats *slot_stats;                /* slot_stats.h; NULL: disabled */
    _Atomic(struct slot_stats *) slot_stats_kept; /* w: the lcore, r: any */
    _Atomic(uint8_t) cost_sinks;                  /* key_costs.h; w: any lcore */
    struct burst burst;
    uint64_t lookups_changes; /* ks_own_changes() when the lookups were made */
    /* A running multi-key call and its part of the lookups, for call_get_all(); NULL: none. */
    const struct call *prefetched_call;
    const struct ks_lookup *prefetched;
    struct gate *gate;           /* gate.h */
    struct apply_node *apply;    /* apply_readers.h; shared by the node */
    struct apply_lcore *applier; /* apply_run.h */
    /* apply_readers.h */
    const struct session *apply_session;
    bool apply_holding;  /* the lcore's bit is set in apply->holding */
    bool apply_held_now; /* it has held a client back in this loop iteration */
    struct time_slice slice;
    struct local_expiry *local_expiry; /* NULL until a client writes on a replica */
    struct kept_replies *kept_replies; /* kept_replies.h; NULL until one is kept */
};

struct exec_node {
    struct script_running *scripts_running; /* scripts/script_running.h */
    /* Scripts that have exceeded busy-reply-threshold, and how many of those are functions. */
    _Atomic(uint32_t) busy_scripts, busy_functions;
    struct slowlog *slowlog;
    struct latency *latency;
    struct acl_log *acl_log;
    struct hotkeys *hotkeys;
    struct apply_node *apply;
    _Atomic(uint64_t) slot_resets; /* slot_stats.h */
};
