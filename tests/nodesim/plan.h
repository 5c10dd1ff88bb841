/* What a seed decides before its run starts: the topology, the features and faults that are on, and
 * the behaviour of the machines. Each seed switches about half of them off, so that rare events are
 * not always drowned by common ones. */
#pragma once
#include "os.h"

#define NODES_MAX 9

// clang-format off
#define FEATURES(X) \
    /* Exactly one topology. */ \
    X(single, "one standalone node") \
    X(replicated, "a standalone primary with replicas, also chained") \
    X(cluster, "three shards") \
    X(site, "two servers and an arbiter") \
    /* The nodes. */ \
    X(sync, "sync-replication yes") \
    X(aof, "appendonly yes") \
    X(always, "appendfsync always") \
    X(rdb, "periodic snapshots") \
    X(lcores, "two to four lcores") \
    X(directives, "random values of other directives") \
    X(tiny_slices, "nearly every command is time-sliced") \
    X(tiny_sizes, "small data reaches frozen views, undo logs and splits") \
    X(maxmemory, "a limit of 3 MB, with or without eviction") \
    X(databases, "three databases") \
    X(stalls, "threads stall for up to 10 ms") \
    X(slow_cpus, "work takes up to 20 times as long") \
    /* The clients. Those of lists.h always run. */ \
    X(commands, "the general workload") \
    X(large, "large values in it") \
    X(scripts, "scripts in it") \
    X(transactions, "MULTI and WATCH in it") \
    X(ttls, "TTLs of milliseconds in it") \
    X(disconnects, "its clients disconnect at any byte") \
    X(audit, "exact checks of copies and files, before the episodes") \
    X(wild, "clients that send any other command, such as SUBSCRIBE") \
    /* The faults. */ \
    X(kill, "SIGKILL") \
    X(power, "power cuts of one or several hosts") \
    X(restart, "clean restarts") \
    X(wipe, "a node loses its data files") \
    X(restore, "a node gets older data files") \
    X(changed_bits, "a bit changes in a node's AOF") \
    X(readdress, "two nodes swap their addresses") \
    X(pause, "SIGSTOP") \
    X(clock, "clock steps and drift") \
    X(partition, "cut links, also in one direction") \
    X(slow_link, "added latency") \
    X(disk_full, "ENOSPC") \
    X(failed_syncs, "syncs fail with EIO or ENOSPC, and drop their data") \
    X(reconfigure, "the AOF is switched off and on, or moved to another directory") \
    X(promotion, "a standalone replica replaces its primary") \
    X(disk_slow, "slow or hanging disks") \
    X(allocations, "failed allocations") \
    X(operator, "administrative commands") \
    X(migration, "slot migrations") \
    X(lose_domain, "the loss of a failure domain that cluster check has approved") \
    X(zero_tails, "a power cut leaves zeros in place of unsynced data") \
    X(written, "aof-write-before-reply yes, so that a kill excuses no loss") \
    X(secret, "the cluster secret is switched on, rotated and switched off") \
    X(churn, "collections grow and shrink, and frozen views are read slowly") \
    X(deletion, "files are deleted or replaced under a running node") \
    X(async, "sync-replication no; without this and sync, the default") \
    X(old_nodes, "nodes restart with and without shard records, as in a rolling upgrade") \
    /* Only on request. */ \
    X(hot, "many clients on several lcores use a few keys, with exact checks") \
    X(reconcile, "slotwire cluster reconcile creates, repairs and resizes the cluster")
// clang-format on

#define FEATURE_ENUM(name, meaning) F_##name,
enum feature { FEATURES(FEATURE_ENUM) FEATURE_COUNT };
#define BIT(feature) (1ull << (feature))
extern const char *const feature_names[FEATURE_COUNT];

struct plan_request {
    uint64_t seed;
    uint64_t with, without; /* features */
    unsigned episodes;
    unsigned replicas_plus_one; /* 0: drawn */
};

struct plan {
    uint64_t features;
    unsigned shards, replicas, episodes;
    unsigned spare_shards; /* 1: further nodes run, which reconcile adds and removes */
    unsigned node_timeout_ms;
    uint64_t group_pause_max_ns; /* of the general workload */
    struct os_tuning tuning;
};
extern struct plan plan;

#define has(name) ((plan.features & BIT(F_##name)) != 0)
#define is_clustered() (has(cluster) || has(site))
#define has_auto() (is_clustered() && !has(sync) && !has(async))
#define DATABASES (has(databases) ? 3u : 1u)

/* Fills `plan`. Switching a feature off leaves the other choices as they were. */
void plan_draw(const struct plan_request *request);
/* Seeds a generator for one purpose, so that its numbers do not depend on other draws. */
void plan_rng(struct rng *rng, unsigned purpose);
enum {
    RNG_PLAN,
    RNG_DIRECTIVES,
    RNG_FAULTS,
    RNG_TRAFFIC,
    RNG_LISTS,
    RNG_SECRETS,
    RNG_AUDIT,
    RNG_CHURN,
    RNG_HOT,
    RNG_RECONCILE
};
/* Appends the names of the features, separated by commas. */
void features_print(struct text *to, uint64_t features);
/* Appends the directives that one node draws for itself. */
void directives_draw(struct text *to, struct rng *rng);
/* Returns the groups of threshold.h that one node shrinks. */
unsigned thresholds_draw(struct rng *rng);
/* Appends "NAME VALUE" for a directive that CONFIG SET can change. */
void directive_draw(struct text *to, struct rng *rng);
/* Appends one of the choices, which are separated by '|'. */
void choice_append(struct text *to, struct rng *rng, const char *choices);
