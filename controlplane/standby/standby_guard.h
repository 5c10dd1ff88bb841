/* Applies the verdicts of site_proof.h before a feed starts: it collects the source's breaks, and
 * then halts the site, or lets the feed start and names the slots that need a partial copy.
 *
 * Owner: the control thread. Bound: SITE_EVIDENCE_MAX breaks for each feed. */
#pragma once
#include "site_proof.h"
#include "site_remote.h"

struct standby;

/* One for each feed. All zero is its initial state. */
struct standby_guard {
    struct site_evidence evidence;
    bool has_gaps;          /* a shard has not reported its breaks during this attempt */
    bool has_silent_node;   /* any node has not answered during this attempt */
    uint64_t lost_since_us; /* 0: the last check has found no loss */
    uint64_t silent_since_us;
    bool checked;          /* while the site is halted: the lost slots have been recorded */
    unsigned failed_saves; /* consecutive jobs that could not save their partial copy */
    /* After GUARD_PASSES, for struct feed_job. */
    uint64_t unproved[SLOTS / 64];
    bool save_refused;
};

enum guard_result {
    GUARD_PASSES,
    GUARD_SURVEYS, /* collect the breaks of all the source's nodes, and check again */
    GUARD_HOLDS,   /* try again later */
};

/* Returns how long a failover at the source may take. */
uint64_t standby_guard_grace_us(void);
/* Takes the answer of a node of the source, which is NULL if there was none. */
void standby_guard_collect(struct standby_guard *g, const struct site_remote *answer,
                           bool has_slots);
/* Checks the slots against the answer of their owner. `surveyed`: the other nodes have been asked.
 * With GUARD_HOLDS, it has reported the reason. */
enum guard_result standby_guard_check(struct standby *s, struct standby_guard *g,
                                      const struct site_remote *owner,
                                      const uint64_t slots[SLOTS / 64], bool surveyed);
/* Takes an answer that the owner has given after the feed's start, and stores those of the slots
 * that may have moved since their positions. */
void standby_guard_recheck(const struct standby *s, const struct site_remote *owner,
                           const uint64_t slots[SLOTS / 64], uint64_t moved[SLOTS / 64]);
/* Ends an attempt, and frees its evidence. */
void standby_guard_forget(struct standby_guard *g);
/* Returns true if a slot of this shard has a position in the node's current or previous history. */
bool standby_guard_knows(const struct standby *s, const struct site_remote *node);
