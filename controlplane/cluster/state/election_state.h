/* The state of failovers (cluster_election.h). All zero is the initial state. */
#pragma once
#include "cluster_types.h"

struct cluster_node;

enum election_state {
    ELECTION_IDLE,
    ELECTION_WAITING, /* our primary is FAIL: for siblings' offsets, our turn, the disk */
    ELECTION_ASKING   /* for votes */
};

/* CLUSTER FAILOVER on this replica. */
enum manual_state {
    MANUAL_NONE,
    MANUAL_STOPPING, /* MFSTART is sent: the primary stops its writes */
    MANUAL_CATCHING, /* they have stopped at manual_offset */
    MANUAL_READY,    /* we have everything, or may do without */
};

/* A replica's CLUSTER FAILOVER on this primary. */
enum pause_state {
    PAUSE_NONE,
    PAUSE_STOPPING, /* PAUSE is out */
    PAUSE_STOPPED,  /* PAUSED came: the offset is final and shown */
    PAUSE_ENDING,   /* we are a primary no more: UNPAUSE when every lcore knows it */
};

#define ELECTION_VOTES_KEPT 64

/* A vote that this node has given since it started. */
struct election_vote {
    char candidate[BUS_NAME_SIZE + 1];
    uint64_t epoch, ticket;
    cluster_link_id link;        /* where it went last */
    struct cluster_frame *frame; /* NULL: none yet */
};

/* Of this node. */
struct election {
    enum election_state state;
    uint64_t down_us;      /* our primary is PFAIL or FAIL since; 0: it is not */
    uint64_t waiting_us;   /* WAITING since */
    uint64_t ready_us;     /* siblings' offsets are known, or no longer waited for; 0: not yet */
    uint64_t sibling_us;   /* a sibling that is not behind us asked for votes; 0: none */
    uint64_t start_us;     /* WAITING: by rank, as of the last look */
    uint32_t shards_ahead; /* WAITING: other failed primaries that are to be replaced first */
    uint64_t turn_us;      /* when that number last fell, or this attempt began */
    const char *obstacle;  /* why we do not stand, as it was logged last; NULL: we do */
    bool forced;           /* ASKING: by command; the primary need not be FAIL */
    bool rival;            /* ASKING: another node asked in the same epoch */
    bool began_alone;      /* ASKING: at the start, no other shard was known to have failed */
    uint64_t epoch;        /* ASKING: of this election */
    uint64_t claim_epoch;  /* the config epoch that the request shows */
    uint64_t claim_offset; /* and the offset */
    uint64_t asked_us, repeat_us;
    struct cluster_frame *request;
    /* nodes.conf has this as currentEpoch while it is the greater one: once its ticket is durable,
     * an election in an epoch up to it need not wait for the disk. */
    uint64_t reserved_epoch, reserved_ticket;
    uint64_t held_epoch; /* of an abandoned attempt whose votes were not withdrawn; 0: none */

    struct election_vote votes[ELECTION_VOTES_KEPT]; /* a ring */
    uint32_t vote_next;
    uint64_t vote_floor; /* this node may have voted in any epoch up to this one */

    /* The latest epoch for which this node has vouched, and the save that covers it. */
    uint64_t promised_epoch, promised_ticket;
    /* After an attempt that failed for doubts or bars, the next one waits until this time, or
     * until the circumstances differ from those at the attempt's start. */
    uint64_t stuck_until_us, circumstances;
    uint64_t probed_us; /* when this primary asked its replicas for their offsets, to step down */
    /* The replica that it has then asked to take over; empty once a manual failover has begun. */
    char asked_successor[BUS_NAME_SIZE + 1];

    enum manual_state manual;
    uint64_t manual_begin_us, manual_end_us, manual_offset;
    uint64_t manual_limit_us;  /* manual_end_us is never extended beyond this */
    uint64_t manual_paused_us; /* when the primary last showed PAUSED */
    bool manual_by_force;      /* the operator has run CLUSTER FAILOVER FORCE */
    bool manual_asked;         /* MFSTART was due; it waits until the reserved epoch is saved */
    uint64_t detour_us;        /* when MFSTART is also sent on the primary's link; 0: never */

    enum pause_state pause;
    const struct cluster_node *pause_replica;
    cluster_link_id pause_link; /* where MFSTART came */
    uint64_t pause_begin_us, pause_end_us, pause_ping_us;
    uint64_t pause_version; /* ENDING: the view that shows our new role */

    uint64_t migration_due_us, diverged_due_us;
};

/* What is kept of each other node. */
struct election_node {
    uint64_t resigned_us; /* when it last declared itself FAIL; 0: never */
    bool succeeds;        /* it knows ELECTION_SUCCEED */
    uint64_t voted_us;    /* of a failed primary: when we last voted for one of its replicas */
    uint64_t voted_epoch; /* of that vote */
    char voted_for[BUS_NAME_SIZE + 1];
    /* cluster_vouch.c */
    uint64_t supported_epoch;  /* of a replica: this node's last vote for it, or a bound on that */
    uint64_t promised_epoch;   /* of a voter: its replicas get no vote up to this epoch */
    uint64_t voucher_epoch;    /* it has vouched for this node in that epoch */
    uint32_t vouchers_relayed; /* to it, since this candidate's last round of requests */
    uint64_t refused_us;       /* when it last answered this candidate with a doubt or a bar */
    uint64_t barred_us;        /* when its last answer was a bar; or 0 */
    bool barred_as_empty;      /* that bar was not for a missed migration */
    bool concurrent;           /* its headers have BUS_MFLAG_CONCURRENT */
    bool fail_flag_is_stale;   /* it shows BUS_NODE_MY_PRIMARY_FAIL, but gossips no such failure */
    uint64_t acked_epoch;      /* its last vote for us */
    uint64_t epoch;            /* currentEpoch of its last header */
    uint64_t diverged_us;      /* when this shard's primary last named it as diverged; 0: never */
    uint64_t orphaned_us;      /* a primary with slots, all of whose replicas are gone, since */
    uint32_t working_replicas; /* not FAIL; as of the last replicas_count() */
    /* The last denial of a vote to this node that was logged at notice level. */
    const char *denied_reason; /* NULL: none */
    uint64_t denied_epoch, denied_us;
};
