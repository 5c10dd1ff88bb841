/* In a cluster: who answers for the keys of a command. The order of the checks, and the words, are
 * those of Redis 7.0: slot not served, keys in different slots, cluster down, keys of a slot that
 * moves (ASK, TRYAGAIN), ASKING, reads on a replica, MOVED.
 *
 * Owner: the calling lcore. The view is read without a lock (common/bus/cluster_view.h); what was
 * decided holds until the lcore is quiescent: MIGRATE waits for that before it ends (migrate.h).
 *
 * Bound: outside a fiber WORK_ARGS_MAX arguments are looked at. A command that has more runs on a
 * fiber (work.h), where all are, in pieces; so one with keys of several slots among the rest may
 * get MOVED first, and inside MULTI it is EXEC that finds out. */
#pragma once
#include "command.h"

#define REDIRECT_TEXT_SIZE 128

/* Why this node does not serve a command. */
enum redirect {
    REDIRECT_NONE,
    REDIRECT_ELSEWHERE, /* another node or site serves it */
    REDIRECT_REHASHING,
    REDIRECT_CROSS_SLOT,
    REDIRECT_UNSERVED,
    REDIRECT_DOWN,
    REDIRECT_DOWN_FOR_WRITES,
    REDIRECT_STANDBY,
};

/* enum cluster_family of it: by that, clients are told where nodes are. */
uint8_t client_family(const struct session *s);

/* Returns true if a replica's data may be older than replica-max-lag-ms. */
static inline bool redirect_copy_lags(const struct worker *w)
{
    uint64_t max_lag_ms = (uint64_t)w->config->replica_max_lag_ms;
    return max_lag_ms > 0 && repl_lag_ms(&w->node->repl, w->now_us) > max_lag_ms;
}

/* False: another node must be asked, or nobody can be: text is the error reply. EXEC answers for
 * all commands of its transaction. Commands without keys, and nodes without a cluster, pass. One
 * whose key is just being moved passes with the verdict CALL_NEEDS_CLAIM: it must wait, and be
 * checked again then. */
bool redirect_check(struct call *c, char text[REDIRECT_TEXT_SIZE]);
/* The same for admission, but returns the cause. Also sets *waits if the command passes, but must
 * be postponed because its slot is about to change hands (CLUSTER_VIEW_HELD). */
enum redirect redirect_admit(struct call *c, char text[REDIRECT_TEXT_SIZE], bool *waits);
/* Finds the hash slot of a command or transaction that has passed. Returns false if it has no
 * keys. */
bool redirect_find_slot(struct call *c, uint16_t *slot);
/* Like redirect_check(), for a command that has waited for its keys since it was let in: a slot
 * that moves keeps it until it has gone. */
bool redirect_check_waiting(struct call *c, char text[REDIRECT_TEXT_SIZE]);
/* The same for a read of all keys of a hash slot. While the slot migrates, no node has them all:
 * the error is TRYAGAIN. Cluster mode only. */
bool redirect_check_slot(struct call *c, uint16_t slot, char text[REDIRECT_TEXT_SIZE]);
/* In a cluster that serves: the key's slot is this node's; settled: and does not move. */
bool redirect_owns(const struct call *c, const struct key *key, bool settled);
