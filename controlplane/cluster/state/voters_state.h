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

/* What a node can do for its shard after the loss of the quorum. The numbers are on the wire. */
enum voters_copy {
    COPY_UNKNOWN, /* it has not answered */
    COPY_SILENT,  /* an empty primary, which sends no PING or PONG while it waits for a replica */
    COPY_EMPTY,
    COPY_HELD,   /* it has data, but would neither serve nor be elected */
    COPY_SERVES, /* it needs only a quorum */
};

/* The CLUSTER VOTERS ACCEPT-LOSS command that waits for its reply on this node. */
struct voters_loss {
    uint64_t until_us; /* 0: none */
    uint64_t id, since_us, send_us;
    uint64_t stamp; /* of its record; 0: nothing has changed yet */
    uint32_t shards_empty, shards_down;
    bool allows_empty;
};

struct voters {
    struct voter_register stored;
    uint64_t ticket;  /* the save that includes its last change */
    bool quorum_lost; /* with an explicit set: this node cannot reach a quorum */
    bool survivor;    /* CLUSTER VOTERS ACCEPT-LOSS has yet to restart its synchronous shard */
    bool appointed;   /* it has made this node its shard's primary, which is yet to take effect */
    uint64_t report_mark;
    uint64_t refused_us; /* the last alarm about a node that cannot join */

    /* This node as a proposer. */
    enum voters_round round;
    uint64_t ballot;
    uint64_t begin_us; /* it starts no ballot before this */
    uint64_t send_us;
    struct voters_command command;
    struct voters_loss loss;
};

/* What is kept of each other node. */
struct voters_peer {
    bool able;                /* its headers have BUS_MFLAG_VOTERS */
    uint64_t promised, stamp; /* on its disk, by its last answer */
    uint64_t shown_stamp;     /* in its last header */
    uint64_t told_us;         /* when it was last sent a newer record */
    uint64_t report_mark;     /* equal to that of struct voters: it reports the node at hand */
    /* During CLUSTER VOTERS ACCEPT-LOSS, also of this node. */
    enum voters_copy copy;
    bool appointed;
};
