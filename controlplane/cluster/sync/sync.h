/* Synchronous replication inside the cluster state machine (cluster_state.h). The protocol and its
 * assumptions are in docs/internals/sync-replication.md.
 *
 * Each shard has a record (sync_record.h) that lists the members of its in-sync set and the
 * witnesses that store the record. A member leads the shard only with a term, which a majority of
 * the witnesses promises as in Paxos. The primary makes replies wait for every replica that is in
 * the stored record or in a proposed one, and sends replies only while all of these have promised
 * not to seek a term. The state is in sync_state.h. */
#pragma once
#include "cluster_core.h"
#include "sync_message.h"
#include "sync_status.h"

/* The longest lease. A restarted node assumes that it has promised one. */
#define SYNC_LEASE_LONGEST_US 1000000ull

/* sync_message.flags */
enum sync_flag {
    SYNC_GRANTED = 1 << 0,     /* PROMISE, STORED, LEASE_ACK: not a refusal */
    SYNC_FIRST = 1 << 1,       /* PREPARE, STORE: the mode is being switched on */
    SYNC_ACCEPT_LOSS = 1 << 2, /* PREPARE: the candidate need not be a member */
    SYNC_ESTABLISHED = 1 << 3, /* LEASE: a record of this term is stored */
    SYNC_ONLINE = 1 << 4,      /* LEASE_ACK, SPREAD: the replica applies the primary's stream */
    SYNC_LEAVING = 1 << 5,     /* LEASE_ACK, SPREAD: the replica asks to be removed */
    SYNC_STANDING = 1 << 6,    /* LEASE_ACK: the replica runs for election; COPY: it could */
    SYNC_LISTED = 1 << 7,      /* LEASE_ACK: the wait set had the replica; COPY: it is a member */
    SYNC_ORPHANED = 1 << 8,    /* SPREAD: the sender knows no working node of the shard */
    SYNC_OFFSET = 1 << 9,      /* SPREAD_ACK: the version is a member's offset, or 0 */
    SYNC_LOADING = 1 << 10,    /* SPREAD_ACK, COPY: the sender has yet to load its files */
    SYNC_HAS_KEYS = 1 << 11,   /* COPY */
    SYNC_RESUMES = 1 << 12,    /* PREPARE: no member of the enclosed record has its data */
    SYNC_SEEDS = 1 << 13,      /* COPY: sync_resume_may_seed() */
};

/* ---- sync.c: events ---- */
/* Runs in every step, before the view is built. timed: the event was not a bus message. */
void sync_advance(struct cluster *c, bool timed);
void sync_on_replication(struct cluster *c, const struct cluster_replication *replication);
/* This node's role or primary has changed. */
void sync_on_role(struct cluster *c);
/* CLUSTER RESET. A node that keeps its ID keeps its registers. */
void sync_reset(struct cluster *c, bool hard);
void sync_validate(const struct cluster *c);

/* ---- sync_bus.c, and the handlers that cluster_messages.def names ---- */
typedef void sync_message_handler(struct cluster *c, struct cluster_node *sender,
                                  const struct sync_message *m);
/* Parses and checks the payload, learns the record in it, and calls the handler. */
void sync_message_take(struct cluster *c, struct cluster_node *sender,
                       const struct bus_message *bus, sync_message_handler *handler);
/* sync_witness_take() also answers this node's own PREPARE or STORE. */
sync_message_handler sync_witness_take, sync_answer_take, sync_lease_take, sync_lease_ack_take,
    sync_release_take, sync_spread_take, sync_spread_ack_take, sync_yield_take,
    sync_copy_query_take, sync_copy_take;

/* ---- sync_status.c: queries for the rest of the state machine ---- */
/* Returns true if this node's shard has a record, or this primary may not serve without one. */
bool sync_applies(const struct cluster *c);
/* Returns true if this primary has a term, has stored a record in it, and serves. */
bool sync_leads(const struct cluster *c);
/* Returns true if n may be a member of this shard's set. If sync_leads(), no other node is
 * electable. Otherwise the answer is by the newest known record. */
bool sync_is_member(const struct cluster *c, const struct cluster_node *n);
/* Returns true if this node and its incarnation are in its shard's record, which is on. */
bool sync_self_is_member(const struct cluster *c);
/* Returns true if an election in that shard may find a record with this node's incarnation. */
bool sync_may_be_member(const struct cluster *c, const char *shard);
/* Returns true if this replica's primary has had a term within the last lease. */
bool sync_primary_leads(const struct cluster *c);

/* Returns true if this primary is about to switch the mode on, while it serves as before. */
bool sync_is_starting(const struct cluster *c);

/* ---- sync_mode.c ---- */
/* Returns why this node's shard can have no record in the modes auto and no, as a static clause, or
 * NULL. */
const char *sync_mode_obstacle(const struct cluster *c);
/* CLUSTER FORGET is about to remove n. With the last node of a shard, a lenient record is closed.
 */
void sync_on_forgotten(struct cluster *c, const struct cluster_node *n);

/* ---- sync_election.c: the link to failover ---- */
/* The operator has forced a failover to this replica, which is no member. It takes over if it wins
 * a term before the deadline. */
void sync_failover_force(struct cluster *c, uint64_t until_us);
/* This node has been promoted by CLUSTER FAILOVER TAKEOVER. */
void sync_on_takeover(struct cluster *c);
/* CLUSTER REPLICATE is about to move this node to another shard. */
void sync_on_move(struct cluster *c);
/* Returns true if this replica needs no term, or has won one. */
bool sync_may_promote(const struct cluster *c);
/* Returns false if this node needs a term to lead, but reaches too few of its shard's witnesses. */
bool sync_term_is_obtainable(const struct cluster *c);
/* Returns true if the mode is on in the replica's shard. Then *member tells whether it is listed.
 */
bool sync_governs(const struct cluster *c, const struct cluster_node *replica, bool *member);
/* Sends `to` the record of the shard of `about`, if that is on. */
void sync_record_tell(struct cluster *c, const struct cluster_node *to,
                      const struct cluster_node *about);
/* Returns true if a claim for this primary's slots must be ignored. Then takes a greater epoch. */
bool sync_defends(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                  const uint8_t *slots);
/* Returns true if this replica may be a member, and has a fence or a commit. A move to another
 * shard would drop that record, although the replica can still return and be elected. */
bool sync_holds_handover(const struct cluster *c);
/* Returns true for such a replica, and if the set would fall below its minimum without this one. */
bool sync_needs_replica(const struct cluster *c);

/* ---- for CLUSTER SYNC ACCEPT-LOSS, and for the files of this layer ---- */
struct sync_entry *sync_entry_find(const struct cluster *c, const char *shard);
/* Returns the newest record of this node's shard if it is on, or NULL. */
const struct sync_record *sync_own_record(const struct cluster *c);
/* Selects the witnesses for this node's shard among the voters. */
void sync_witnesses_choose(const struct cluster *c, const struct sync_witnesses *current,
                           struct sync_witnesses *chosen);
/* Returns true if the list is empty or a majority of it is linked and not suspected. */
bool sync_witnesses_reachable(const struct cluster *c, const struct sync_witnesses *witnesses);
/* The same, but the witnesses that CLUSTER VOTERS ACCEPT-LOSS has removed count too. */
bool sync_witnesses_have_majority(const struct cluster *c, const struct sync_witnesses *witnesses);
/* Returns the record of a shard with slots whose witnesses are not the voters yet, or NULL. A shard
 * with a working node is preferred. */
const struct sync_record *sync_witnesses_lagging(const struct cluster *c);
/* Returns true if any shard with slots has sync-replication yes. */
bool sync_is_used(const struct cluster *c);
#define SYNC_VOTERS_LEAST 3 /* of the implicit set */
/* Seeks a term without being a member, and if necessary from new witnesses. */
void sync_term_force(struct cluster *c, uint64_t until_us);
#define SYNC_ACCEPT_LOSS_US (30 * SECOND)
/* Ends the term or the attempt. Held replies are never sent. */
void sync_term_end(struct cluster *c, uint64_t retry_after_us);
/* Returns true if some node of the shard is neither suspected nor without an address. */
bool sync_shard_works(const struct cluster *c, const char *shard);
/* A replica that has moved may still be needed by the shard that it has left. Returns the record of
 * that shard, or NULL. */
const struct sync_record *sync_membership_elsewhere(const struct cluster *c);
/* Returns true if this shard's record and another one list the same slot, outside a handover. */
bool sync_ownership_is_contested(const struct cluster *c);

static inline bool sync_same_id(const char *a, const char *b)
{
    return memcmp(a, b, BUS_NAME_SIZE) == 0;
}

/* ---- sync_restart.c ---- */
/* Returns true while this member leaves the lead to the others, because its files may be copies or
 * another member is ahead. */
bool sync_defers(const struct cluster *c);

/* ---- sync_compare.c ---- */
/* Forgets the other members' offsets, so that they are queried again. */
void sync_compare_reset(struct cluster *c);
/* Returns true if, after CLUSTER VOTERS ACCEPT-LOSS, all members that would lead by themselves are
 * behind this one. They wait for it, so it must ignore cluster-replica-no-failover. */
bool sync_compare_must_lead(const struct cluster *c);

/* ---- sync_spread.c ---- */
/* This node's link to n is up. */
void sync_on_linked(struct cluster *c, struct cluster_node *n);

/* ---- sync_registers.c ---- */
void sync_load(struct cluster *c, const struct nodes_conf *saved);
/* Appends the lines for nodes.conf. */
void sync_save(const struct cluster *c, struct text *text);
void sync_free(struct cluster *c);
