/* The state of synchronous replication (sync.h). All zero is the initial state. */
#pragma once
#include "cluster_types.h"
#include "sync_record.h"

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
    uint64_t granted_us;  /* when the newest LEASE that it has granted was sent */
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
    uint64_t start_offset;    /* the end of the log at that time */
    uint64_t stored_us;       /* when `stored` last changed */
    uint64_t proposal_ticket; /* the proposal is sent once this save is durable */
    uint64_t proposed_us;
    uint64_t shrunk_us; /* when a record without a former member was last stored */
    bool overdue;       /* the witnesses have not stored the proposal within the node timeout */
    struct sync_replica replicas[SYNC_REPLICAS_MAX];
    uint32_t replica_count;
    uint64_t view_version;   /* the first view of the term */
    uint64_t fence_version;  /* no replica leaves the wait set before this view is settled */
    uint64_t drain_version;  /* a manual failover: the view that stops reads; 0: none */
    uint64_t committed_us;   /* a manual failover: when the whole log was committed; 0: not yet */
    bool has_applicant;      /* a replica outside the wait set has a mark to reach */
    uint64_t admission_us;   /* when an admission last waited for the record; 0: none waits */
    uint32_t replicas_known; /* all replicas of this node at the last LEASE */
    uint64_t lease_sent_us, lease_send_us;
    uint64_t reviewed_us, witnesses_due_us, progress_due_us;
};

/* What a replica has promised its primary. */
struct sync_follow {
    struct sync_term term; /* of the newest LEASE or RELEASE */
    uint64_t sequence, ticket;
    uint64_t heard_us, promised_until_us;
    struct sync_position start; /* of the newest term whose LEASE has named it */
    bool online;                /* the primary has been told that replication works */
    bool unlisted;              /* that LEASE proves that no record has this node */
    uint64_t yield_us;          /* when the primary last reported that it is not a member */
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
    uint64_t loaded_offset;             /* these three as in struct cluster_replication */
    bool started, graceful;
    uint64_t query_us; /* when to query the other members' offsets again */
};

/* What sync_mode.c has found at its last review of a primary. */
struct sync_choice {
    bool may_open, must_close; /* a record, in the modes auto and no */
    uint64_t review_us;        /* of the next review */
    uint64_t few_voters_us;    /* since when too few voters exist; 0: they do not */
};

/* A node's answer to SYNC_COPY_QUERY. */
struct sync_copy {
    struct sync_position position;
    uint32_t flags; /* enum sync_flag */
    uint64_t round, answered_us;
};

/* The attempt to resume the shard under one record. */
struct sync_resume {
    struct sync_term term;
    uint64_t version;
    uint64_t round; /* 0: there is no attempt */
    uint64_t since_us, query_us;
    const char *obstacle; /* static; NULL: this node has the copy to resume from */
};

/* The slots of recent commands (sync_transfer.h). */
struct sync_transfer {
    uint8_t released[BUS_SLOTS_SIZE]; /* this shard's record must omit them */
    uint8_t assigned[BUS_SLOTS_SIZE]; /* to this node, whose record does not list them yet */
    uint8_t seized[BUS_SLOTS_SIZE];   /* those of them that it may take from another record */
    uint8_t adopted[BUS_SLOTS_SIZE];  /* those of `assigned` that had no owner in the table */
    uint64_t until_us;                /* 0: all are empty */
    uint64_t send_us;
};

struct sync_ownership {
    uint8_t foreign[BUS_SLOTS_SIZE]; /* listed by the records of other shards */
    uint64_t generation;             /* counts the changes of any record's slots */
    /* A primary with a term. */
    uint8_t wanted[BUS_SLOTS_SIZE];       /* for the next record */
    uint8_t tentative[BUS_SLOTS_SIZE];    /* listed, but given up if another record lists them */
    uint64_t wanted_stamp, reclaim_stamp; /* of the inputs at the last computation; 0: outdated */
    bool outbid; /* a claim that was ignored has a greater epoch than this node */
    uint64_t refresh_us;
    char heir[BUS_NAME_SIZE + 1]; /* to be followed once the record has no slots; empty: none */
};

struct sync {
    struct sync_entry **entries; /* ascending by shard ID */
    uint32_t entry_count;

    /* From the last REPLICATION event. Unlike c->replication, they outlive a change of role. */
    uint64_t incarnation;
    bool wants_resync, appointed, file_is_placed;
    struct copy_position copy;
    struct sync_restart restart;

    uint64_t label, label_incarnation; /* for the data of that incarnation (copy_position.h) */
    uint64_t left_incarnation;         /* with which an operator has moved it to another shard */
    uint64_t detour_after_us;          /* of silence on a link within the shard; 0: no detours */
    struct sync_choice choice;
    struct sync_resume resume;

    enum sync_phase phase;
    char shard[BUS_NAME_SIZE + 1]; /* the phase belongs to this shard and this incarnation */
    uint64_t term_incarnation;
    struct sync_term term;
    uint64_t highest_number; /* of the terms that were used or seen */
    bool first;              /* no record that is on is known to have been stored */
    bool prepared_on;        /* the newest record was on when the attempt began */
    bool unobtrusive;        /* the primary serves as before until its first record is stored */
    bool reads_freely;       /* by cluster-allow-reads-when-down; writes are refused meanwhile */
    bool resumes;            /* the term is sought for a copy that is no member */
    bool new_witnesses;      /* those of lead.stored are asked, not those of the newest record */
    bool few_voters;         /* the last attempt to switch the mode on found too few */
    uint64_t round;          /* identifies the PREPARE or STORE that is in flight */
    bool round_granted;      /* by some other node */
    uint64_t self_ticket;    /* the save that includes this node's own answer to it */
    uint64_t send_us, prepare_us, query_us, yield_send_us;
    uint64_t accept_loss_until_us;
    uint64_t witnesses_lost_us; /* since when only the voters have a majority; 0: they do not */

    struct sync_lead lead;
    struct sync_follow follow;
    struct sync_ownership ownership;
    struct sync_transfer transfer;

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
    uint64_t barred_us;         /* when a record last contradicted its claim; 0: never */
    uint64_t round;             /* the last one that it has granted */
    uint64_t spread_generation; /* of our record, which it has acknowledged */
    uint64_t voted_us; /* a primary: when this node last voted, even by force, to replace it */
    /* A replica of this node. */
    uint64_t granted_us;    /* as in struct sync_replica, since its link is up */
    uint64_t join_us;       /* it may not join before */
    uint64_t penalty_us;    /* the last such delay */
    uint64_t incarnation;   /* under which it has offered to join */
    uint64_t mark, mark_us; /* the offset that shows that it has caught up; 0: none is awaited */
    uint64_t caught_up_us;
    struct sync_copy copy;
    /* A member, for sync_compare.c. */
    bool has_offset;
    uint64_t offset;
    uint64_t compared_us; /* the time of its last answer, or else of the first query */
};
