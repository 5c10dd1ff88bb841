/* Runs of a site with two servers and an arbiter (docs/internals/adr/0039-explicit-voters.md): one
 * to three shards, each with a node on both servers. They have the models, faults and checks of
 * sim_sync.h, with or without synchronous replication, and an operator who changes the voters at
 * any moment. These checks are added:
 *
 *   (50) The files never allow two disjoint quorums.
 *   (51) Service continues while any one machine is lost, paused or cut off, or one link is cut.
 *        Only the loss of a primary causes a failover, and only one.
 *   (52) A voter that has lost its nodes.conf is failed over, and can be replaced.
 *   (53) A lone server stops. ACCEPT-LOSS restarts it with every answered write that it has, and it
 *        keeps its shards when the others return.
 *   (54) With the arbiter 50 ms of round trip away, a failover takes at most 200 ms longer than
 *        with three local primaries, and a write takes no longer (sim_sync_times.c). */
#pragma once
#include "sim_sync.h"

/* Mistakes that the rules or the manual forbid, each of which the checks must find. */
enum sim_site_defect {
    SITE_DEFECT_NONE,
    SITE_DEFECT_VOTER_FORGETS,     /* a voter keeps its ID, but loses the set */
    SITE_DEFECT_FORCE_WHILE_ALIVE, /* ACCEPT-LOSS during a partition */
    SITE_DEFECT_COUNT,
};

/* Ends the process with status 1 if a check fails. runs->site_defect applies. */
void sim_site_run(const struct sim_sync_runs *runs);
/* Checks (54), and prints the times. Returns false if it does not hold. */
bool sim_site_times(const struct sim_sync_runs *runs);
const char *sim_site_defect_word(enum sim_site_defect defect);

/* ---- for the other files of the simulator ---- */

struct sync_totals;
/* Makes a site in order. Its voters are the arbiter and the nodes of the first `voting` shards. */
struct sim *site_world_new(struct sim_options options, unsigned voting, struct sync_totals *totals);
/* Sets those voters again, and waits until every node has them. */
void site_voters_restore(struct sim *sim);
/* Runs until every shard has answered a new write. Fails with `check` after a few timeouts. */
void site_service_await(struct sim *sim, const char *check);
/* Sends the node a CLUSTER VOTERS command for a random set. */
void site_operator_act(struct sim_node *node);

/* sim_site_check.c: (50), after a node's file has changed. */
void site_check_quorums(struct sim *sim);
/* Returns true if the nodes, a bit for each, are a majority of an explicit list. */
bool site_is_majority(struct sim *sim, const struct sync_witnesses *list, uint32_t nodes);
