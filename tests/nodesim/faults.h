/* The faults of one episode. Each ends by itself, and passes its permitted loss to loss_allow(). */
#pragma once
#include "world.h"

#define SERVICE_BOUND_NS (20 * SECONDS) /* from the end of the faults */

extern struct rng fault_rng;

/* Injects up to three overlapping faults into a healthy cluster, and returns when all have ended.
 */
void faults_run(void);
/* Starts a node again that has exited because of a disk fault. Any other exit fails the run. */
void nodes_supervise(void *arg);
/* The same for a node that the caller's fault owns. */
void node_revive(struct server *n);
void kill_node(struct server *n, uint64_t ns);
/* A primary that returns with old data can make its replicas load that. */
void rollback_allow(const struct server *n);

/* reconfigure.c: repeats the command until its reply contains the text. reply_await() returns false
 * at the timeout, or if the node has exited. insist() starts such a node again. */
bool reply_await(const struct server *n, const char *command, const char *text,
                 uint64_t timeout_ns);
void insist(struct server *n, const char *command, const char *text);
/* Sends REPLICAOF. */
void follow(struct server *n, const struct server *upstream);

/* reconfigure.c: faults that own their node, and last about that long. */
void fsync_relax(struct server *n, uint64_t ns);
void aof_switch(struct server *n, uint64_t ns);
void directory_change(struct server *n, uint64_t ns);
void files_lose(struct server *n, uint64_t ns);
void resync(struct server *replica, uint64_t ns);
void leader_replace(struct server *replica, uint64_t ns);

/* chain.c */
void failover_undo(struct server *leaf, uint64_t ns);

/* scenario.c: makes the clients busy for a moment, because the node is changing its state. */
void clients_rush(const struct server *n);

/* operator.c */
void operator_commands(const struct server *usual);
void operator_migration(void);
/* If "slotwire cluster check" passes, cuts the power of a failure domain and requires service. */
void operator_lose_domain(void);
