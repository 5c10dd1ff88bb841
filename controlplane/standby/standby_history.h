/* The breaks (site_proof.h) that this node has witnessed in its shard's history. It keeps them in
 * nodes.conf, and a standby asks for them before it starts a feed.
 *
 * The field `breaks` of CLUSTER SITEINFO HISTORY has the node's replication ID, ";", and each break
 * as site_break_print() writes it. The ID is empty until the node serves its data. The field
 * `moves` has the dataset's moves (site_slots.h) as one abort.
 *
 * Owner: the control thread. Bound: HISTORY_BREAKS_MAX, beyond which the oldest are forgotten. */
#pragma once
#include "bus_wire.h"
#include "site_proof.h"

struct standby;

#define HISTORY_BREAKS_MAX 32

struct history_break {
    uint64_t at_us; /* monotonic; 0: in an earlier process, at what.time_ms */
    struct site_break what;
};

struct standby_history {
    struct history_break kept[HISTORY_BREAKS_MAX]; /* the oldest first */
    unsigned count;
    bool unsaved;
    uint64_t started_us;
    int64_t saved_start_ms; /* started_us by the wall clock, when the breaks were last saved */

    /* These three start again with each dataset that the node loads. */
    uint64_t loads;
    bool has_data;
    char replid[REPL_ID_SIZE + 1]; /* under which it has last served or followed; empty: none */
    bool led;                      /* it was a primary then */

    uint64_t view_version;
    bool primary;
    char primary_id[BUS_NAME_SIZE + 1]; /* of its shard */
    uint8_t states[SLOTS];              /* in that view */
};

/* Takes the breaks of nodes.conf. */
void standby_history_init(struct standby *s);
/* Records the breaks since the last call. */
void standby_history_follow(struct standby *s);
/* Has nodes.conf saved after a new break or a step of the wall clock. */
void standby_history_save(struct standby *s);
/* Adds the slots that have arrived in this shard after that time. */
void standby_history_arrivals(const struct standby_history *h, int64_t since_ms,
                              uint64_t slots[SLOTS / 64]);
void standby_history_print(const struct standby *s, struct text *out);
