/* Synchronous replication inside the cluster state machine (cluster_state.h). The protocol and its
 * assumptions are in docs/internals/sync-replication.md.
 *
 * Each shard has a record (sync_record.h) that lists the members of its in-sync set and the
 * witnesses that store the record. A member leads the shard only with a term, which a majority of
 * the witnesses promises as in Paxos. The primary makes replies wait for every replica that is in
 * the stored record or in a proposed one, and sends replies only while all of these have promised
 * not to seek a term. The core only zeroes struct sync and struct sync_peer. */
#pragma once
#include "cluster.h"
#include "sync_message.h"
#include "sync_ownership.h"
#include "sync_status.h"

struct cluster_node;

/* The longest lease. A restarted node assumes that it has promised one. */
#define SYNC_LEASE_LONGEST_US 1000000ull

/* sync_message.flags */
enum sync_flag {
    SYNC_GRANTED = 1 << 0,     /* PROMISE, STORED, LEASE_ACK: not a refusal */
    SYNC_FIRST = 1 << 1,       /* PREPARE, STORE: the mode is being switched on */
    SYNC_ACCEPT_LOSS = 1 << 2, /* PREPARE: the candidate need not be a member */
    SYNC_ESTABLISHED = 1 << 3, /* LEASE: a record of this term is stored */
    SYNC_ONLINE = 1 << 4,      /* LEASE_ACK: the replica applies the sender's replication stream */
    SYNC_LEAVING = 1 << 5,     /* LEASE_ACK, SPREAD: the replica asks to be removed */
    SYNC_STANDING = 1 << 6,    /* LEASE_ACK: the replica runs for election */
    SYNC_LISTED = 1 << 7,      /* LEASE_ACK: the wait set had the replica */
    SYNC_ORPHANED = 1 << 8,    /* SPREAD: the sender knows no working node of the shard */
};

/* A register, and the save that includes its last change. */
struct sync_entry {
    struct sync_register stored;
    uint64_t ticket;
    uint64_t used_us;            /* when a known node was last in the shard */
    uint64_t orphaned_us;        /* when another node last reported SYNC_ORPHANED; 0: never */
    struct sync_term lease_term; /* of the newest LEASE that has updated stored.listed_as */
    uint64_t lease_sequence;
};

enum sync_phase {
    SYNC_IDLE,
    SYNC_PREPARING,
    SYNC_WON,     /* a term, but this node is not a primary yet */
    SYNC_LEADING, /* a primary with a term */
    SYNC_RESIGNED /* a primary that has given up its term for a manual failover */
};

/* A replica in the primary's wait set. */
struct sync_replica {
    char id[BUS_NAME_SIZE + 1];
    uint64_t incarnation;
    bool ready;    /* it has every answered write, and may be proposed */
    bool leaving;  /* it stays in the wait set until no record has it */
    bool informed; /* it has answered a LEASE that named it */
    bool acknowledges;
    uint64_t admitted_us;
    uint64_t view_version; /* the first view with it */
    uint64_t lease_until_us, answered_us;
    uint64_t standing_us; /* since when it runs for election; 0: it does not */
    uint64_t acknowledged;
    uint64_t progress;      /* as in struct sync_member */
    uint64_t mark, mark_us; /* the end of the log at a time, which it has to reach; 0: not taken */
};

/* The state of a primary during one term. */
struct sync_lead {
    struct sync_record stored; /* until established: the record that the term was won on */
    struct sync_record proposal;
    bool established, proposing;
    bool open; /* it has begun to serve */
    uint64_t since_us;
    uint64_t proposal_ticket; /* the proposal is sent once this save is durable */
    uint64_t proposed_us;
    bool overdue; /* the witnesses have not stored the proposal within the node timeout */
    struct sync_replica replicas[SYNC_REPLICAS_MAX];
    uint32_t replica_count;
    uint64_t view_version;  /* the first view of the term */
    uint64_t fence_version; /* no replica leaves the wait set before this view is settled */
    uint64_t drain_version; /* a manual failover: the view that stops reads; 0: none */
    uint64_t committed_us;  /* a manual failover: when the whole log was committed; 0: not yet */
    uint64_t lease_send_us, reviewed_us, witnesses_due_us, progress_due_us;
};

/* What a replica has promised its primary. */
struct sync_follow {
    struct sync_term term; /* of the newest LEASE or RELEASE */
    uint64_t sequence, ticket;
    uint64_t heard_us, promised_until_us;
    bool unlisted;       /* that LEASE proves that no record has this node */
    uint64_t yield_us;   /* when the primary last reported that it is not a member */
    uint64_t replace_us; /* when to run for election in place of such a primary; 0: not planned */
    uint64_t moved_us;   /* since when a former shard's record prevents a resync; 0: none does */
    uint64_t leave_us;   /* when to ask a former shard's primary for its wait set again */
};

/* Whether the files that this process has loaded are as new as its incarnation implies. */
struct sync_restart {
    uint64_t progress, loaded_progress; /* as in struct cluster_replication */
    bool reported;                      /* a record may have a progress of this process */
    uint64_t revoked;                   /* an incarnation whose files have gone back in time */
    uint64_t defers_until_us;           /* its files may be copies; 0: they are untouched */
};

struct sync {
    struct sync_entry **entries; /* ascending by shard ID */
    uint32_t entry_count;

    /* From the last REPLICATION event. Unlike c->replication, they outlive a change of role. */
    uint64_t incarnation;
    bool wants_resync;
    struct sync_restart restart;

    enum sync_phase phase;
    char shard[BUS_NAME_SIZE + 1]; /* the phase belongs to this shard and this incarnation */
    uint64_t term_incarnation;
    struct sync_term term;
    uint64_t highest_number; /* of the terms that were used or seen */
    bool first;              /* no record that is on is known to have been stored */
    bool prepared_on;        /* the newest record was on when the attempt began */
    bool new_witnesses;      /* those of lead.stored are asked, not those of the newest record */
    bool few_voters;         /* the last attempt to switch the mode on found too few */
    uint64_t round;          /* identifies the PREPARE or STORE that is in flight */
    bool round_granted;      /* by some other node */
    uint64_t self_ticket;    /* the save that includes this node's own answer to it */
    uint64_t send_us, prepare_us, query_us, yield_send_us;
    uint64_t accept_loss_until_us;

    struct sync_lead lead;
    struct sync_follow follow;
    struct sync_ownership ownership;

    uint64_t spread_generation, spread_us, scan_us;
    uint64_t scanned_generation; /* of the slot table */
    uint32_t spread_next;

    struct sync_policy policy; /* for the next view */
    uint64_t tenure;
    uint64_t due_us; /* the next TICK that is wanted; 0: none */
    bool poked;      /* a message has changed something that the next advance must review */
    enum sync_state state;
    uint64_t state_us; /* when it began */
    struct sync_counts counts;
};

/* What is kept of each other node. */
struct sync_peer {
    bool able, unable;          /* its headers have, or lack, BUS_MFLAG_SYNC; neither before one */
    bool awaited;               /* a new primary expects it to join */
    bool barred;                /* a record has contradicted its claim since the last change */
    uint8_t greetings;          /* how often it has been sent the records of other shards */
    uint64_t round;             /* the last one that it has granted */
    uint64_t spread_generation; /* of our record, which it has acknowledged */
    uint64_t voted_us;      /* a primary: when this node last voted, even by force, to replace it */
    uint64_t join_us;       /* a replica: it may not join before */
    uint64_t mark, mark_us; /* a replica: the offset that shows that it has caught up */
};

/* ---- sync.c: what the core calls ---- */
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
    sync_release_take, sync_spread_take, sync_spread_ack_take, sync_yield_take;

/* ---- sync_status.c: queries for the rest of the state machine ---- */
/* Returns true if the mode is on in this node's shard, or this primary is configured for it. */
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

/* ---- sync_election.c: the link to failover ---- */
/* Returns why this replica cannot be elected, or NULL. */
const char *sync_candidate_obstacle(const struct cluster *c);
/* Returns true if this replica needs no term, or has won one. */
bool sync_may_promote(const struct cluster *c);
/* Returns true if the mode is on in the replica's shard. Then *member tells whether it is listed.
 */
bool sync_governs(const struct cluster *c, const struct cluster_node *replica, bool *member);
/* Sends `to` the record of the shard of `about`, if that is on. */
void sync_record_tell(struct cluster *c, const struct cluster_node *to,
                      const struct cluster_node *about);
/* Returns true if a claim for this primary's slots must be ignored. Then takes a greater epoch. */
bool sync_defends(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                  const uint8_t *slots);
/* Returns true if the set would fall below its minimum without this replica. */
bool sync_needs_replica(const struct cluster *c);

/* ---- sync_loss.c: CLUSTER SYNC ACCEPT-LOSS. Each returns NULL, or the reason for a refusal. ----
 */
/* This node leads its shard with the data that it has. A replica promotes itself. */
const char *sync_accept_loss(struct cluster *c);
/* This primary replaces a shard that has no working node. id names the shard or one of its nodes.
 */
const char *sync_accept_loss_of(struct cluster *c, struct slice id);

/* ---- sync_restart.c ---- */
/* Returns true while this member leaves the lead to the others, because its files may be copies. */
bool sync_defers(const struct cluster *c);

/* ---- sync_spread.c ---- */
/* This node's link to n is up. */
void sync_on_linked(struct cluster *c, struct cluster_node *n);

/* ---- sync_registers.c ---- */
void sync_load(struct cluster *c, const struct nodes_conf *saved);
/* Appends the lines for nodes.conf. */
void sync_save(const struct cluster *c, struct text *text);
void sync_free(struct cluster *c);
