/* The continuity of each slot's history (docs/internals/standby.md#lost-data).
 *
 * A *break* is a moment at which a shard got slots without receiving their data from the previous
 * holder: the node loaded a dataset, or the shard adopted slots without a migration. Every node
 * keeps the breaks that it has seen in nodes.conf, and a standby asks for them before it starts a
 * feed.
 *
 * The field `history` of CLUSTER SITEINFO HISTORY has the node's wall clock in ms, ";", and each
 * break as site_break_print() writes it. KEYS is what the shard had of those slots then.
 *
 * Owner: the control thread. Bound: HISTORY_BREAKS_MAX, beyond which old breaks are merged. */
#pragma once
#include "site_remote.h"
#include "site_slots.h"

struct standby;

#define HISTORY_BREAKS_MAX 16

struct history_break {
    uint64_t at_us; /* monotonic; 0: in an earlier process, at what.time_ms */
    struct site_break what;
};

struct standby_history {
    /* standby_history.c: this node's shard */
    struct history_break load;                     /* at_us is 0 until the node has its data */
    bool load_pending;                             /* it may still become a BREAK_RESTART */
    struct history_break kept[HISTORY_BREAKS_MAX]; /* the oldest first */
    unsigned count;
    bool unsaved;
    uint64_t started_us;
    int64_t saved_start_ms; /* started_us by the wall clock, when the breaks were last saved */
    uint64_t loads, view_version;
    bool primary;
    uint8_t states[SLOTS]; /* in that view */

    /* standby_guard.c: the source's slots that have passed from a lost shard to another one */
    uint64_t orphans[SLOTS / 64], orphans_ms;
    uint64_t listed_us, outage_end_us; /* the last list of nodes, and the last that came late */
};

/* ---- standby_history.c ---- */

/* Takes the breaks of nodes.conf. */
void standby_history_init(struct standby *s);
/* Records the breaks since the last call. */
void standby_history_follow(struct standby *s);
/* Has nodes.conf saved after a new break or a step of the wall clock. */
void standby_history_save(struct standby *s);
void standby_history_print(const struct standby *s, struct text *out);

/* ---- standby_guard.c ---- */

/* Compares a new list of the source's nodes with s->source. This is the only evidence of an
 * adoption if the source is Redis or an earlier slotwire. */
void standby_guard_observe(struct standby *s, const struct site_remote *next);
/* Returns how long a failover at the source may take. */
uint64_t standby_guard_grace_us(void);
/* Returns true if the source's lists of nodes have arrived regularly since that time. */
bool standby_guard_has_watched(const struct standby *s, uint64_t since_us);
/* Returns true if the node's answer shows that the source has lost keys which this shard has in
 * these slots. */
bool standby_guard_finds_loss(const struct standby *s, const struct site_remote *node,
                              const uint64_t slots[SLOTS / 64]);
/* Returns true if one of the slots has keys, at least that state, and no position in the owner's
 * replication history. */
bool standby_guard_has_gap(const struct standby *s, const struct site_remote *owner,
                           const uint64_t slots[SLOTS / 64], enum site_slot_state least);
/* Returns true if a slot of this shard has a position in the node's current or previous history. */
bool standby_guard_knows(const struct standby *s, const struct site_remote *node);
