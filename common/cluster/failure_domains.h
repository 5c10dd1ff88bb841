/* Finds out what a cluster would lose with all nodes of one failure domain, such as a server or a
 * rack: the quorum, or the service of a shard. Nodes that have already failed count as lost too.
 *
 * Pure. A node builds the map from its node table, and "slotwire cluster" from replies or from a
 * plan. Analysing one domain takes time linear in the number of nodes. */
#pragma once
#include <stdint.h>

#define DOMAIN_NONE UINT32_MAX /* no node, or no domain */
#define DOMAIN_WITNESSES_MAX 15

/* While the voters change, the quorum is a majority of each of two sets. */
enum domain_voter { DOMAIN_VOTER = 1 << 0, DOMAIN_VOTER_JOINT = 1 << 1 };

struct domain_node {
    const char *domain_name; /* borrowed; see domain_name_of() */
    uint32_t primary;        /* the index of a replica's primary; otherwise DOMAIN_NONE */
    uint8_t voter;           /* enum domain_voter */
    bool has_slots, works;
    bool electable;        /* a replica that has the data and may fail over automatically */
    bool in_sync;          /* a member of its shard's in-sync set */
    bool abstains;         /* a voter that could not give its vote */
    bool rejects_writes;   /* as a primary */
    uint32_t min_replicas; /* that it needs for writes as a primary */

    /* Of a primary whose shard has a record, so that only in-sync replicas are elected. */
    bool has_record;
    bool strict;                              /* the record has sync-replication yes */
    uint32_t witness_count;                   /* 0 if the witnesses are not known */
    uint32_t witnesses[DOMAIN_WITNESSES_MAX]; /* indexes; DOMAIN_NONE for an unknown node */

    /* Set by domain_map_index(). */
    uint32_t domain;
    uint32_t next_member; /* the list of a shard's nodes, which starts at its primary */
};

struct domain_map {
    struct domain_node *nodes;
    uint32_t count;
    bool explicit_voters;                          /* CLUSTER VOTERS SET has listed them */
    uint32_t unknown_voters, unknown_joint_voters; /* not among the nodes, and so lost */
    const char **names;                            /* of the domains, in ascending order */
    uint32_t domain_count;
};

/* In the order of severity. */
enum shard_fate {
    SHARD_SERVES,
    SHARD_NO_WRITES,    /* because of its primary's files, memory or min-replicas-to-write */
    SHARD_FEW_REPLICAS, /* it rejects writes too */
    SHARD_NO_WITNESSES,
    SHARD_NO_PRIMARY,
};

/* Nodes without a zone are grouped by their IP address, which is all that is known of them. */
static inline const char *domain_name_of(const char *zone, const char *ip)
{
    return zone[0] ? zone : ip[0] ? ip : "unknown";
}

/* Allocates zeroed nodes for the caller to fill in. Returns false if memory is exhausted. */
bool domain_map_init(struct domain_map *map, uint32_t count);
/* Call it after filling in the nodes. It must be repeated if a name or a primary changes. */
void domain_map_index(struct domain_map *map);
void domain_map_free(struct domain_map *map);

/* The state after the loss of a domain, or the present state for DOMAIN_NONE. The fate of a shard
 * assumes that the quorum survives. */
bool domain_quorum_survives(const struct domain_map *map, uint32_t lost);
enum shard_fate domain_shard_fate(const struct domain_map *map, uint32_t primary, uint32_t lost);

/* The damage that the loss of a domain would add to the present state. */
struct domain_risk {
    bool stops_quorum;
    uint32_t stops_shards;
};
struct domain_risk domain_risk(const struct domain_map *map, uint32_t lost);
/* Returns the fate of a node's shard if the loss makes it worse, and otherwise SHARD_SERVES. */
enum shard_fate domain_shard_risk(const struct domain_map *map, uint32_t primary, uint32_t lost);

static inline bool domain_is_critical(struct domain_risk risk)
{
    return risk.stops_quorum || risk.stops_shards > 0;
}

/* Returns the cause of a fate other than SHARD_SERVES, as a clause. */
const char *shard_fate_text(enum shard_fate fate);
