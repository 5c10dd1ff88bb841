/* What a seed decides before its run starts: the topology, the features and faults that are on, and
 * the behaviour of the machines. Each seed switches about half of them off, so that rare events are
 * not always drowned by common ones. */
#pragma once
#include "os.h"

// clang-format off
#define FEATURES(X) \
    /* Exactly one topology. */ \
    X(single) X(replicated) X(cluster) X(site) \
    /* The nodes. */ \
    X(sync) X(aof) X(always) X(rdb) X(lcores) X(directives) X(tiny_slices) X(maxmemory) \
    X(databases) X(stalls) X(slow_cpus) \
    /* The clients. Those of lists.h always run. */ \
    X(commands) X(large) X(scripts) X(transactions) X(ttls) X(disconnects) X(wild) \
    /* The faults. */ \
    X(kill) X(power) X(restart) X(wipe) X(restore) X(readdress) X(pause) X(clock) X(partition) \
    X(slow_link) X(disk_full) X(disk_slow) X(allocations) X(operator) X(migration) \
    X(lose_domain) \
    /* Only on request, because the node is known to fail. */ \
    X(zero_tails) X(lost_log_crashes)
// clang-format on

#define FEATURE_ENUM(name) F_##name,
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
    unsigned node_timeout_ms;
    uint64_t group_pause_max_ns; /* of the general workload */
    struct os_tuning tuning;
};
extern struct plan plan;

#define has(name) ((plan.features & BIT(F_##name)) != 0)
#define is_clustered() (has(cluster) || has(site))
#define DATABASES (has(databases) ? 3u : 1u)

/* Fills `plan`. Switching a feature off leaves the other choices as they were. */
void plan_draw(const struct plan_request *request);
/* Seeds a generator for one purpose, so that its numbers do not depend on other draws. */
void plan_rng(struct rng *rng, unsigned purpose);
enum { RNG_PLAN, RNG_DIRECTIVES, RNG_FAULTS, RNG_TRAFFIC, RNG_LISTS };
/* Appends the names of the features, separated by commas. */
void features_print(struct text *to, uint64_t features);
/* Appends the directives that one node draws for itself. */
void directives_draw(struct text *to, struct rng *rng);
/* Appends "NAME VALUE" for a directive that CONFIG SET can change. */
void directive_draw(struct text *to, struct rng *rng);
/* Appends one of the choices, which are separated by '|'. */
void choice_append(struct text *to, struct rng *rng, const char *choices);
