/* Decides whether a node is fit for a part in a shard. Pure. Each subcommand asks this before it
 * joins or promotes a node, or moves slots to it. tool_fitness.h reads the profiles. */
#pragma once
#include <stdint.h>
#include "text.h"

#define FITNESS_SIZE_PREFIX "about " /* precedes the size of the data in an explanation */

enum part {
    PART_MEMBER, /* it joins the cluster */
    PART_REPLICA,
    PART_PRIMARY,  /* it replaces its primary */
    PART_RECEIVER, /* of slots */
    PART_RECEIVER_REPLICA,
};

/* The directives that must not be lower than the model's, or must be equal. */
enum setting {
    SETTING_DATABASES,
    SETTING_BULK_LEN,
    SETTING_SYNC_REPLICATION,
    SETTING_APPENDONLY,
    SETTING_NODE_TIMEOUT,
    SETTING_TLS_CLUSTER,
    SETTINGS
};

/* The values of SETTING_SYNC_REPLICATION. Only yes demands the same of other nodes. */
enum sync_setting { SYNC_SETTING_NO, SYNC_SETTING_YES, SYNC_SETTING_AUTO };

enum eviction { EVICTS_NOTHING, EVICTS_VOLATILE_KEYS, EVICTS_ALL_KEYS };

/* All zero is a node that is fit for every part. */
struct node_profile {
    uint64_t used_bytes;                /* that count against maxmemory */
    uint64_t maxmemory, machine_memory; /* 0: no limit is known */
    uint64_t settings[SETTINGS];        /* yes is 1 */
    enum eviction eviction;
    bool has_settings; /* false if CONFIG GET is unavailable */
    /* Findings that have been reported when they were made. */
    bool has_twin;         /* another running node has its ID */
    bool cannot_replicate; /* a primary refuses its connection */
    bool has_own_library;  /* a full resync would delete a function library that no primary has */
};

enum fault {
    FAULT_NONE,
    FAULT_TWIN,
    FAULT_LINK,
    FAULT_LIBRARY,
    FAULT_MACHINE_MEMORY,
    FAULT_MAXMEMORY,
    FAULT_POLICY,
    FAULT_SETTING, /* plus an enum setting */
};

struct waivers {
    bool eviction, mismatch; /* --allow-eviction and --allow-mismatch */
};

struct candidacy {
    enum part part;
    const struct node_profile *node;
    const struct node_profile *model; /* the shard's primary, or the source of the slots */
    uint64_t bytes;                   /* that the node would hold */
    struct waivers waivers;
};

const char *setting_name(enum setting setting);
/* Returns true if a standby's primary would evict its data once it is active. It may be somewhat
 * above its limit if `source`, a primary that it replaces, is a full cache too or is NULL. */
bool profile_has_overflowed(const struct node_profile *p, const struct node_profile *source);
/* Returns the first reason why the node is unfit, or FAULT_NONE. */
enum fault fitness_fault(const struct candidacy *c);
/* Appends the cause and the remedy for an unfit node, without a final period. */
void fitness_explain(const struct candidacy *c, const char *node, const char *model,
                     struct text *text);
