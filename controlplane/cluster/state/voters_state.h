/* The state of the set of voters (cluster_quorum.h) and of its changes (voters_change.h). All zero
 * is the initial state. */
#pragma once
#include "voter_record.h"

enum voters_round {
    VOTERS_IDLE,
    VOTERS_PREPARING,
    VOTERS_STORING_JOINT,
    VOTERS_STORING_FINAL,
};

/* The CLUSTER VOTERS command that waits for its reply on this node. */
struct voters_command {
    uint64_t until_us; /* 0: none */
    uint64_t id;
    struct sync_witnesses wanted;
    bool stored; /* the change is complete, and only the shards' witnesses may lag */
};

struct voters {
    struct voter_register stored;
    uint64_t ticket;  /* the save that includes its last change */
    bool quorum_lost; /* with an explicit set: this node cannot reach a quorum */
    bool survivor;    /* CLUSTER VOTERS ACCEPT-LOSS has yet to restart its synchronous shard */
    uint64_t report_mark;
    uint64_t refused_us; /* the last alarm about a node that cannot join */

    /* This node as a proposer. */
    enum voters_round round;
    uint64_t ballot;
    uint64_t begin_us; /* it starts no ballot before this */
    uint64_t send_us;
    struct voters_command command;
};

/* What is kept of each other node. */
struct voters_peer {
    bool able;                /* its headers have BUS_MFLAG_VOTERS */
    uint64_t promised, stamp; /* on its disk, by its last answer */
    uint64_t shown_stamp;     /* in its last header */
    uint64_t told_us;         /* when it was last sent a newer record */
    uint64_t report_mark;     /* equal to that of struct voters: it reports the node at hand */
};
