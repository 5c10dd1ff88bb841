/* This module's per-lcore state (worker->exec) and per-node state (node->exec).
 *
 * Owner: the lcore, unless a field states otherwise. */
#pragma once
#include <stdatomic.h>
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
struct rules;
struct script_running;
struct slots_found;
struct slot_stats;
struct slowlog;
struct deferred_messages;
struct work;

/* Most calls in a timing group (about 2 us), unless they are in rows of GETs or SETs. */
#define TIMING_CALLS_MAX 16

/* Calls that have ended, but are not yet accounted for: see account.h. */
struct timing_group {
    uint32_t calls, command_count;
    uint32_t mixed_until_sample; /* groups of different commands */
    bool wants_sample;           /* for the next burst */
    bool samples;                /* this burst times its short commands alone, except in rows */
    /* The first call of each command. Rows of GET and SET can join a full group, and so can the
     * call that ends it. */
    struct grouped_call {
        const struct command *command;
        struct session *session;
        const struct slice *argv;
        uint32_t argc;
    } first[TIMING_CALLS_MAX + 3];
};

/* The shared part of admission: see pass.h. */
struct pass {
    bool is_current; /* false: the node's state must be checked again */
    bool is_replica;
    bool checks_clients;             /* even an unrestricted one needs pass_check_client() */
    uint8_t traits;                  /* enum command_traits that the node's state allows */
    unsigned owner;                  /* the view's entry for the slots that may be served */
    const struct cluster_view *view; /* NULL: not in a cluster */
    const struct rules *rules;       /* of the current client; NULL: it is unrestricted */
};

/* The state of the current burst: see pipeline.h. */
struct burst {
    struct pass pass;
    bool open;       /* a burst is running, and the fast paths are enabled */
    bool gated;      /* commands run through gate.h */
    bool amid_batch; /* the prefetch may have seen a part of an apply batch */
    /* string_rows.h */
    bool fresh;            /* the current client has run only GETs since the prefetch */
    bool unedited;         /* no string has changed inside its entry since then */
    bool large_prefetched; /* the chunks of the burst's large strings */
    bool replaces_begun;   /* `replaces` is valid: only rows have run since it was set */
    uint32_t clock;        /* ks_clock_now() */
    struct ks_replaces replaces;
    struct timing_group timing;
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
    /* The growth queue: work_admit.c. */
    TAILQ_HEAD(growing_works, work) growing;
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
    _Atomic(uint64_t) unpauses;    /* calls of CLIENT UNPAUSE: work_pause.c */
};
