/* What the files of synchronous replication (sync.h) call in each other. */
#pragma once
#include <string.h>
#include "lead_verdict.h"
#include "sync.h"
#include "sync_ownership.h"
#include "sync_transfer.h"

#define SYNC_RESEND_US (100 * MS)
#define SYNC_POLL_US (2 * MS) /* for acknowledgements, while clients wait for the outcome */
/* A primary that has lost its term to a candidate gives the candidate this long to be elected. */
#define SYNC_DEFER_US (500 * MS)

/* Asks for a TICK, for this step's state only. */
static inline void sync_due(struct cluster *c, uint64_t at_us)
{
    if (at_us > c->now_us && (c->sync.due_us == 0 || at_us < c->sync.due_us))
        c->sync.due_us = at_us;
}

static inline bool sync_node_works(const struct cluster_node *n)
{
    return !node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL | BUS_NODE_NOADDR) && n->died_us == 0;
}

static inline uint64_t sync_log_end(const struct cluster *c)
{
    return c->env.log_end ? c->env.log_end(c->env.ctx) : 0;
}

/* ---- sync_mode.c ---- */
/* Of the modes auto and no. */
enum sync_support : uint8_t { SYNC_SUPPORT_UNKNOWN, SYNC_SUPPORTED, SYNC_UNSUPPORTED };
enum sync_support sync_support_of(const struct cluster *c, const struct cluster_node *n);
/* Returns the mode that this node would give its shard as primary. */
enum sync_mode sync_mode_wanted(const struct cluster *c);
/* Returns true if n is known to store records of this shard's mode. */
bool sync_node_may_witness(const struct cluster *c, const struct cluster_node *n);
/* Updates c->sync.choice when that is due. */
void sync_mode_review(struct cluster *c);
/* Sets the mode, the minimum and `closing` in a copy of the stored record. */
void sync_mode_draft(const struct cluster *c, struct sync_record *next);
/* Stores a changed copy of a known record without a quorum, and sends it to all nodes. */
void sync_record_impose(struct cluster *c, const struct sync_record *record);
/* Ends the record of a shard whose primary cannot do that. A later term overrides this. */
void sync_record_void(struct cluster *c, const struct sync_record *record, const char *cause);
/* Returns true if a member is neither suspected nor another server, whatever its incarnation. */
bool sync_record_has_working_member(const struct cluster *c, const struct sync_record *record);
/* Ends the records of the shards that another server leads, or whose witnesses are rolled back. */
void sync_mode_scan(struct cluster *c);

/* ---- sync_resume.c ---- */
/* This node's data has all writes up to the start of this term, and follows its log. */
void sync_copy_label(struct cluster *c, uint64_t term);
struct sync_position sync_copy_position(const struct cluster *c, const char *shard);
void sync_resume_advance(struct cluster *c);
/* Returns true if the shard is to resume from this node's copy. */
bool sync_resume_is_chosen(const struct cluster *c);
/* Returns true if the operator has given this primary a file with keys but without a position, and
 * no replica has reported any keys. That copy is then preferred to theirs. */
bool sync_resume_may_seed(const struct cluster *c);
/* Logs and counts that it has won a term for that. */
void sync_resume_report(struct cluster *c);

/* ---- sync_registers.c ---- */
/* Finds or adds the entry. Returns NULL if the table is full or memory is short. */
struct sync_entry *sync_entry_get(struct cluster *c, const char *shard);
/* Returns the highest term that the entry has promised or has a record of. */
const struct sync_term *sync_entry_term(const struct sync_entry *e);
/* Each changes the entry only if the argument is newer. */
void sync_entry_learn(struct cluster *c, struct sync_entry *e, const struct sync_record *record);
void sync_entry_promise(struct cluster *c, struct sync_entry *e, const struct sync_term *term);
/* Returns the save that includes the entry's last change, and starts it if necessary. */
uint64_t sync_entry_ticket(struct cluster *c, const struct sync_entry *e);
/* Drops the entries of shards that have long had no node. */
void sync_entries_collect(struct cluster *c);

/* ---- sync_bus.c ---- */
/* Returns a message about this node's shard and term. */
struct sync_message sync_message_of(const struct cluster *c, enum cluster_message type);
/* Returns an answer that repeats what identifies the request. */
struct sync_message sync_answer_to(const struct sync_message *request, enum cluster_message type);
/* Sends once the save `ticket` is durable (0: now). Does nothing if `to` does not know the protocol
 * or has no link. */
void sync_send(struct cluster *c, const struct cluster_node *to, const struct sync_message *m,
               uint64_t ticket);
void sync_send_to_replicas(struct cluster *c, const struct sync_message *m);

/* ---- sync_quorum.c ---- */
cluster_node_test sync_node_is_able;
/* Returns true if the voters allow the mode to be switched on. */
bool sync_voters_suffice(const struct cluster *c);
/* Returns true if this primary should choose new witnesses, because it has long reached a majority
 * of the voters but not of the record's witnesses. */
bool sync_witnesses_are_lost(struct cluster *c, const struct sync_record *record);
/* Returns true if this node's own answer completes a round. */
bool sync_round_is_local(const struct cluster *c, const struct sync_record *electorate);
void sync_round_begin(struct cluster *c);
/* Sends the request, when it is due, to the witnesses of `electorate` that have not granted it.
 * This node answers it only with to_self, but then immediately. */
void sync_round_send(struct cluster *c, const struct sync_record *electorate,
                     struct sync_message *request, bool to_self);
bool sync_round_granted(const struct cluster *c, const struct sync_record *electorate);

/* ---- sync_term.c ---- */
/* Returns true if this node is a primary that has or gets slots, and should have a record. */
bool sync_wanted(const struct cluster *c);
bool sync_accepts_loss(const struct cluster *c);
void sync_term_advance(struct cluster *c);
/* Another node has reported a term above this node's. */
void sync_term_superseded(struct cluster *c, const struct sync_term *by, uint64_t retry_after_us);

/* ---- sync_members.c ---- */
struct sync_replica *sync_replica_find(struct cluster *c, const char *id);
/* A replica outside the wait set has made a promise. Adds and returns it if it has caught up. */
struct sync_replica *sync_replica_admit(struct cluster *c, struct cluster_node *n,
                                        uint64_t incarnation);
/* Returns true if replies wait, or are about to wait, for a replica that cannot be listed yet. */
bool sync_replicas_joining(const struct cluster *c);
/* Returns how long a replica may take to acknowledge a write. */
uint64_t sync_replica_timeout_us(const struct cluster *c);
void sync_replica_leave(struct cluster *c, struct sync_replica *r, const char *reason);
void sync_replicas_review(struct cluster *c);
/* Returns when the next review is due, or 0 if the ordinary TICKs suffice. */
uint64_t sync_replicas_due_us(const struct cluster *c);
/* Returns the number of replicas that are in the stored record and are not leaving. */
uint32_t sync_replicas_stored(const struct cluster *c);
/* Returns true if a working replica is expected to become ready, or with `stored` a member. */
bool sync_replicas_awaited(struct cluster *c, bool stored);
/* Returns the number of replicas without which writes are refused. */
uint32_t sync_minimum(const struct cluster *c);

/* ---- sync_propose.c ---- */
void sync_lead_begin(struct cluster *c);
/* review: check the replicas and the witnesses too. */
void sync_lead_advance(struct cluster *c, bool review);

/* ---- sync_lease.c ---- */
uint64_t sync_lease_length_us(const struct cluster *c);
uint64_t sync_lease_interval_us(const struct cluster *c);
void sync_lease_send(struct cluster *c);
/* A replica: asks for a LEASE when replication has begun, so that it joins without delay. */
void sync_lease_request(struct cluster *c);
/* Shows the wait set to a node that has left the shard. It does not answer. */
void sync_lease_show(struct cluster *c, const struct cluster_node *to);
/* Gives up the term for a replica's manual failover, once the held replies have been sent. */
void sync_lease_hand_over(struct cluster *c);
void sync_lease_release(struct cluster *c);

/* ---- sync_spread.c ---- */
/* This primary has a new record for all nodes. */
void sync_spread_restart(struct cluster *c);
void sync_spread_advance(struct cluster *c);

/* Sends a record to a node whose slots may conflict with it. A node with a newer one returns that.
 */
void sync_record_show(struct cluster *c, const struct cluster_node *to,
                      const struct sync_record *record);
/* Asks the witnesses of the record and all voters for a newer one. */
void sync_record_refresh(struct cluster *c, const struct sync_record *record);

/* ---- sync_ownership.c ---- */
void sync_ownership_advance(struct cluster *c);
/* A term begins. lead.stored is the record that it was won on. */
void sync_ownership_lead(struct cluster *c);
/* Fills in the slots of the next record. */
void sync_ownership_draft(struct cluster *c, struct sync_record *next);
/* The witnesses have stored lead.proposal, which is about to replace lead.stored. */
void sync_ownership_stored(struct cluster *c);
/* Shows `to` the records of other shards than `shard` that list one of the slots. */
void sync_ownership_dispute(struct cluster *c, const struct cluster_node *to, const char *shard,
                            const uint8_t *slots);

/* ---- sync_restart.c ---- */
void sync_restart_take(struct cluster *c, const struct cluster_replication *replication);
/* Revokes this node's incarnation if its AOF is shorter than the shard's record says. */
void sync_restart_check(struct cluster *c);
/* The same if the record, which e has yet to learn, is of a term that this node has forgotten. */
void sync_restart_check_term(struct cluster *c, const struct sync_entry *e,
                             const struct sync_record *record);
/* Returns this node's progress, for a record. */
uint64_t sync_progress_report(struct cluster *c);

/* ---- sync_compare.c ---- */
#define SYNC_OFFSET_QUERY UINT64_MAX /* the sequence of a SPREAD that requests an offset */
/* Queries the other members' offsets after a restart. */
void sync_compare_advance(struct cluster *c);
/* Adds this node's offset to the answer to such a query. */
void sync_compare_answer(const struct cluster *c, struct sync_message *answer);
void sync_compare_take(struct cluster *c, struct cluster_node *sender,
                       const struct sync_message *m);
/* Returns true while a member that may be reachable has not reported its offset. */
bool sync_compare_waits(const struct cluster *c);
/* Returns true while a reachable member with a greater offset must lead instead of this node. */
bool sync_compare_is_behind(const struct cluster *c);

/* ---- sync_election.c ---- */
/* Makes a member replace a primary that is not one. */
void sync_outsider_advance(struct cluster *c);
/* Returns true if this replica's primary has recently asked to be replaced. */
bool sync_primary_yields(const struct cluster *c);
/* Returns true if this replica's primary cannot lead, because it is no member. */
bool sync_follows_outsider(const struct cluster *c);
/* Returns true if this node is a replica that must not take over by itself. */
bool sync_copy_is_unelectable(const struct cluster *c);
/* Returns true if an operator has moved this node's copy away from the record's shard. */
bool sync_has_left(const struct cluster *c, const struct sync_record *record);

/* ---- sync_status.c ---- */
bool sync_shard_has_slots(const struct cluster *c, const char *shard);
enum sync_state sync_state_of(const struct cluster *c);
const char *sync_state_reason(const struct cluster *c, enum sync_state state);
