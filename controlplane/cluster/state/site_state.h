/* The data with which the nodes of a cluster agree on its site record (site_spread.h). */
#pragma once
#include "site_record.h"

/* What a node reports about itself, for the record that it has saved. They are on the wire. */
enum site_flags {
    SITE_APPLIED = 1, /* its lcores admit or refuse writes as the role demands */
    SITE_HAS_KEYS = 2,
    SITE_COMPLETE = 4, /* it has a complete copy of each slot of its shard */
    SITE_CURRENT = 8,  /* those copies follow the source closely */
    SITE_READY = 16,   /* it has all final marks, or has finished its saving or halted work */
    SITE_MOVING = 32,  /* it takes part in a slot migration */
    SITE_LINKED = 64,  /* its feeds run, and the source answers its polls */
    SITE_AWAITS_DATA =
        128,            /* a primary whose data is still in its files, or only on its replicas */
    SITE_UNSAVED = 256, /* nodes.conf cannot be written, or a test of that has not finished */
    SITE_UNFIT = 512,   /* it could not take its part in an active site */
    SITE_TESTS = 1024,  /* only in messages: asks the receiver to write its nodes.conf */
};

struct site_report {
    unsigned flags;   /* enum site_flags */
    uint64_t data_ms; /* its complete copies have the writes up to this time; 0: it has none */
};

struct site_peer {
    struct site_report report;
    uint64_t round;       /* its latest */
    uint64_t answered;    /* the latest round of ours that it has seen; 0: none */
    uint64_t asked_round; /* of our last SITE_ASK */
    uint64_t asked_us, first_asked_us, received_us;
    bool agrees; /* it has saved the same record as this node */
    bool obeys;  /* it has not saved that record yet, but will not be promoted against it */
};

/* What this node knows about its whole site. A *server* is a node other than an arbiter. */
struct site_summary {
    struct site_record record;  /* the saved one */
    struct site_record decided; /* the same, or a newer one that is being saved */
    bool confirmed;             /* as in struct site_state */
    bool can_store;             /* a quorum has answered the last refresh without SITE_UNSAVED */
    bool stored;    /* a quorum has it, by answers since this node's start, election or isolation */
    bool settled;   /* also, every server that is not flagged FAIL has applied it */
    bool unanimous; /* also, those that are flagged have it */
    bool fresh;     /* the unflagged servers have answered the last refresh */
    bool serves;    /* cluster_state is ok */
    unsigned all, any;  /* the flags that all or any of the unflagged servers have */
    unsigned primaries; /* those of all slots' owners; 0 if a slot has no working owner */
    uint64_t data_ms;   /* the least of those owners; 0: none has one */
    char awaited[BUS_NAME_SIZE + 1]; /* a server that prevents settled or fresh; may be empty */
    char unfit[BUS_NAME_SIZE + 1];   /* one with SITE_UNSAVED, or else with SITE_UNFIT */
    char *breaks;          /* this node's, as in nodes.conf (standby_history.h); NULL: none */
    struct site_loss loss; /* the union of all nodes' findings */
};

struct site_event {
    const struct site_report *report;   /* NULL: unchanged */
    const struct site_record *proposal; /* NULL: none. An empty id or group gets a new one. */
    const char *breaks;                 /* copied, and saved in the background; NULL: unchanged */
    const struct site_loss *loss;       /* added to the summary's; NULL: none */
    bool refresh;                       /* asks every node again */
    bool tests_disks;                   /* with refresh: each node also writes its nodes.conf */
};

struct site_state {
    struct site_summary summary;
    struct site_record decided; /* at least as new as summary.record */
    uint64_t ticket;            /* that saves it; 0: it is saved */
    struct site_report report;
    uint64_t round; /* 0: this node has nothing to ask */
    uint64_t refresh_round, confirm_round, test_round;
    uint64_t test_ticket; /* SITE_UNSAVED lasts until it is durable */
    uint64_t minority_us; /* of the cluster's state, at confirm_round */
    bool primary;         /* the same */
    bool confirmed;       /* a record has been stored and applied since then */
    bool withholds;       /* this primary may have missed a demotion, and does not serve */
    bool changed;         /* the summary must be computed again */
};
