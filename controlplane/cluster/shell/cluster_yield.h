/* A primary that has lost its data must not erase its replicas' copies
 * (docs/internals/cluster-rules.md, 22). A node that starts without keys, although nodes.conf gives
 * it slots and replicas, is silent on the bus and serves no client until a replica has replaced it.
 * It serves only when every replica is known to have no newer data. No timeout ends the wait: a
 * replica that is down or flagged FAIL may hold the last copy.
 *
 * Offset 0 on the bus does not prove that a replica is empty: a replica that is loading, or has
 * restarted from its files, announces 0 too. Such a replica is queried for its keys. It also never
 * starts an election, so the primary asks it to take over if it holds the only copy.
 *
 * Pure state machine. Owner: the cluster shell, which suppresses PING and PONG during the wait. */
#pragma once
#include <stdint.h>
#include "bus_codec.h"

struct nodes_conf;

#define CLUSTER_YIELD_REPLICAS_MAX 64 /* further replicas are ignored */

enum cluster_yield_copy {
    YIELD_COPY_UNKNOWN,    /* the replica has sent nothing yet */
    YIELD_COPY_UNVERIFIED, /* it announces offset 0, and no query has succeeded */
    YIELD_COPY_NONE,       /* it has no newer data */
    YIELD_COPY_HELD,
};

struct cluster_yield_replica {
    char id[BUS_NAME_SIZE + 1];
    enum cluster_yield_copy copy;
    /* From its last header. */
    uint64_t offset, received_us;
    uint16_t port, pport;
    bool eligible; /* it follows this node, and cluster-replica-no-failover is off */
    uint64_t held_us, query_due_us;
};

struct cluster_yield_start {
    uint32_t node_timeout_ms;
    uint64_t offset; /* this node had no key at this replication offset; 0: unknown */
    bool persists;   /* it is configured to write an RDB file or an AOF */
};

struct cluster_yield {
    bool on;
    char self[BUS_NAME_SIZE];
    struct cluster_yield_replica replicas[CLUSTER_YIELD_REPLICAS_MAX];
    uint32_t replica_count;
    struct cluster_yield_start start;
    uint64_t alarm_due_us, promote_due_us;
};

/* Takes the replicas from nodes.conf of the last run, and any primary that this node has replaced;
 * there are none unless this node had slots, or a committed handover of slots. */
void cluster_yield_init(struct cluster_yield *y, const struct nodes_conf *saved);
/* Starts the wait. Returns false if there is no replica to wait for. */
bool cluster_yield_begin(struct cluster_yield *y, uint64_t now_us,
                         const struct cluster_yield_start *start);
/* Takes the header of a bus message. */
void cluster_yield_received(struct cluster_yield *y, const struct bus_header *h, uint64_t now_us);

/* Returns the replica whose keys are to be queried now, or NULL. */
struct cluster_yield_replica *cluster_yield_to_query(struct cluster_yield *y, uint64_t now_us);
enum cluster_yield_answer { YIELD_NO_KEYS, YIELD_HAS_KEYS, YIELD_LOADING, YIELD_QUERY_FAILED };
void cluster_yield_answered(struct cluster_yield *y, struct cluster_yield_replica *r,
                            enum cluster_yield_answer answer, uint64_t now_us);
/* Returns the replica that is to be sent CLUSTER FAILOVER FORCE now, or NULL. */
struct cluster_yield_replica *cluster_yield_to_promote(struct cluster_yield *y, uint64_t now_us);

/* Returns true if no replica has newer data, so the wait can end. */
bool cluster_yield_nothing_lost(const struct cluster_yield *y);
/* Returns true once, when the wait has lasted so long that it needs an operator. */
bool cluster_yield_alarm(struct cluster_yield *y, uint64_t now_us);
