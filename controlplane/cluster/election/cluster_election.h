/* Failover: automatic elections, votes, manual failover and replica migration. The state is in
 * election_state.h. All functions run inside cluster_step().
 *
 * An epoch is durable before the AUTH_REQUEST that names it is built, a vote before its AUTH_ACK
 * leaves; both frames are built once and only ever sent as they are. */
#pragma once
#include "cluster_core.h"

/* ---- cluster_election.c: events ---- */

void election_init(struct cluster *c);
/* Frees what is kept; no actions. */
void election_fini(struct cluster *c);
/* Each TICK, after pings and failure detection. */
void election_tick(struct cluster *c);
/* When it wants the next TICK; UINT64_MAX: no wish. */
uint64_t election_next_us(const struct cluster *c);
/* The currentEpoch for nodes.conf. */
uint64_t election_saved_epoch(const struct cluster *c);

/* A valid frame of any type came from a known node that is not in handshake; epochs and offset of
 * its header are adopted. Before the type's own function. */
void election_on_header(struct cluster *c, struct cluster_node *sender,
                        const struct bus_message *m);
/* node turned PFAIL, or FAIL. */
void election_on_suspected(struct cluster *c, struct cluster_node *node);
void election_on_failed(struct cluster *c, struct cluster_node *node);
/* Our own link to the node is up. */
void election_on_linked(struct cluster *c, struct cluster_node *node);
/* node is about to be forgotten. */
void election_on_gone(struct cluster *c, struct cluster_node *node);
/* Our role or our primary changed (not yet shown): what was under way is void. */
void election_on_role(struct cluster *c);
/* This node has a newer set of voters. */
void election_on_voters(struct cluster *c);
/* What we show to others has changed: role, slots or epoch are durable and published. */
void election_on_shown(struct cluster *c);
/* Every lcore has seen a view up to c->view_settled. */
void election_on_settled(struct cluster *c);
/* A PERSIST was decided; not ok: frames held for it were dropped. */
void election_on_persisted(struct cluster *c, uint64_t ticket, bool ok);
/* c->replication is new. */
void election_on_replication(struct cluster *c);
/* Anything under way, for CLUSTER RESET. */
void election_reset(struct cluster *c);
void election_validate(const struct cluster *c);

/* ---- cluster_candidacy.c: only for a replica that has a primary ---- */

/* Follows the primary's failure from the first suspicion, and begins a campaign when it is due. */
void candidacy_advance(struct cluster *c);
/* Returns true if the epoch of the next election is on the disk. */
bool election_epoch_is_durable(const struct cluster *c);
/* Returns true if others see this node as a replica of its primary, which they need to vote. */
bool candidacy_role_is_shown(const struct cluster *c);
/* Returns true if the voter is reachable and has lost the primary. For cluster_is_quorum(). */
bool candidacy_may_get_vote(const struct cluster *c, const struct cluster_node *n, const void *ctx);
/* Returns true for another replica of this node's primary that could be elected. */
bool candidacy_is_electable_sibling(const struct cluster *c, const struct cluster_node *n);
/* Returns a value that changes whenever a voter may give another answer: with a voter's record,
 * this replica's first data, the removal of its mark, and the siblings that could be elected
 * instead. */
uint64_t candidacy_circumstances(const struct cluster *c);

/* ---- cluster_campaign.c ---- */

/* Requests votes in the next epoch, which must be durable. forced: for a manual failover. */
void campaign_begin(struct cluster *c, bool forced);
/* Wins, repeats the requests or gives up the attempt. Only in ELECTION_ASKING. */
void campaign_advance(struct cluster *c);
/* Ends this attempt, and prepares another one in a new epoch. */
void campaign_restart(struct cluster *c, uint64_t delay_us);
/* Releases the votes of an abandoned attempt. They bar the siblings, which is useful only before
 * another attempt. */
void campaign_votes_release(struct cluster *c);
/* Sends the request to a voter that has a new link and has not voted. */
void campaign_on_linked(struct cluster *c, const struct cluster_node *node);
void election_on_auth_ack(struct cluster *c, struct cluster_node *sender,
                          const struct bus_message *m);

/* ---- cluster_vote.c ---- */

void election_on_auth_request(struct cluster *c, struct cluster_node *sender,
                              const struct bus_message *m);
cluster_message_handler election_withdraw_take, election_barred_take;
/* Frees the votes. From now on this node votes only in epochs after c->last_vote_epoch. */
void election_votes_forget(struct cluster *c);

/* ---- cluster_vouch.c ---- */

/* Asks the candidate to collect vouchers for this voter. */
void vouch_request(struct cluster *c, const struct cluster_node *candidate, uint64_t epoch);
/* Returns true if a quorum, this voter included, has vouched for it in the epoch. */
bool vouch_suffices(const struct cluster *c, uint64_t epoch);
cluster_message_handler vouch_message_take;
/* The votes that may have elected a replica, in nodes.conf. */
void vouch_save(const struct cluster *c, struct text *text);
void vouch_load(struct cluster *c, const struct nodes_conf *saved);

/* ---- cluster_manual.c ---- */

/* link: where it came from; the PING that answers it leaves there. */
void election_on_mfstart(struct cluster *c, struct cluster_node *sender, cluster_link_id link);
/* Returns this primary's best replica for a manual failover, or NULL. */
const struct cluster_node *election_successor(const struct cluster *c);
/* Pings the replicas, so that the choice has current offsets and avoids a stalled replica. */
void election_replicas_probe(struct cluster *c);
/* Returns true if there is no choice to make, or if every working replica has answered. */
bool election_successor_is_known(const struct cluster *c);
/* Asks the best replica to start a manual failover. */
void election_step_down(struct cluster *c);
/* Asks the same replica again, unless this node has received an MFSTART since. */
void election_step_down_repeat(struct cluster *c);
cluster_message_handler manual_succeed_take;
cluster_message_handler manual_long_pause_take;
/* Writes have stopped by our PAUSE. */
void election_on_paused(struct cluster *c, uint64_t offset);
/* CLUSTER FAILOVER [FORCE|TAKEOVER]: answers by cluster_admin_*(). */
void election_admin_failover(struct cluster *c, const struct cluster_admin *admin);

/* ---- between these files ---- */

/* Looks at everything, and does what is due. */
void election_advance(struct cluster *c);
/* Ends what we are candidate for; the wish for it (a FAIL primary, a command) may begin it anew. */
void election_abandon(struct cluster *c);
/* The next epoch goes to the disk, so that it is there when it is needed. */
void election_epoch_reserve(struct cluster *c);
/* cluster_concurrent.c. Returns true if the working voters that vote in concurrent elections are a
 * majority. Otherwise the shards must take turns. */
bool election_is_concurrent(const struct cluster *c);
/* Counts the failed primaries with slots and a replica, except this replica's own. */
uint32_t election_other_failed_shards(const struct cluster *c);
/* Returns the epoch for this replica's next election, which no other failed shard is likely to
 * use. *margin: by how much those shards may raise the current epoch meanwhile. */
uint64_t election_epoch_choose(const struct cluster *c, uint64_t *margin);
/* Returns true if the voter would vote for the same candidate again in a later epoch. */
bool election_votes_again(const struct cluster_node *voter);
/* Tells the voters that this candidate has given up the election in this epoch. */
void election_withdraw(struct cluster *c, uint64_t epoch);
/* The frame asks for votes in the epoch of our own election, or for our primary's place. */
void election_rival_note(struct cluster *c, const struct cluster_node *sender,
                         const struct bus_header *h);

/* The votes received in the current election, and whether they are a quorum. Only in
 * ELECTION_ASKING. */
struct cluster_tally election_votes_received(const struct cluster *c);
bool election_votes_suffice(const struct cluster *c);
/* Returns true if this candidate would grant its own request. */
bool election_votes_for_self(const struct cluster *c);

/* Starts an election as CLUSTER FAILOVER FORCE does. */
void manual_force(struct cluster *c);
/* Gives up this replica's manual failover, if there is one. */
void manual_end(struct cluster *c);
void manual_tick(struct cluster *c);
uint64_t manual_next_us(const struct cluster *c);
void manual_on_header(struct cluster *c, const struct cluster_node *sender,
                      const struct bus_header *h);
/* The primary's writes have stopped, and we have them all: READY. */
void manual_catch_up(struct cluster *c);
void manual_on_linked(struct cluster *c, const struct cluster_node *node);
void manual_on_gone(struct cluster *c, const struct cluster_node *node);
/* The replica for which we have stopped writes asks for votes. */
void manual_on_auth_request(struct cluster *c, const struct cluster_node *sender);
void manual_on_role(struct cluster *c);
void manual_on_settled(struct cluster *c);

/* cluster_diverged.c */
void diverged_tick(struct cluster *c);
cluster_message_handler diverged_message_take;

/* cluster_migration.c */
void migration_tick(struct cluster *c);
/* Fills working_replicas of all nodes. */
void replicas_count(struct cluster *c);
