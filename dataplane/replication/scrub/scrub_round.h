/* One round of a scrub as a pure state machine (docs/internals/scrub.md).
 *
 * The shell performs round->step on the primary's data, and passes the result to
 * scrub_round_local(). It then delivers a report of each awaited replica, or skips that replica,
 * and calls scrub_round_advance() for the next step, until that is SCRUB_STEP_DONE.
 *
 * Each comparison is of one step, and so of one replication offset. Whatever happens to the data
 * between steps can therefore hide a difference until the next round, but never invent one.
 *
 * Owner: one thread. The size is fixed, and nothing is allocated. The names of a list, from either
 * side, must therefore stay valid until the next list is delivered. */
#pragma once
#include "scrub_wire.h"

/* The most slots in one digest. */
#define SCRUB_WIDTH_MAX 256
/* The work that one step aims at, in the units of scrub_entry_cost(): about 100 ns each. */
#define SCRUB_STEP_COST 2048

enum scrub_step_kind {
    /* These log a mark, and the replicas answer. */
    SCRUB_STEP_HELLO,
    SCRUB_STEP_FUNCTIONS,
    SCRUB_STEP_SLOTS, /* no mark if the primary's outcome is SCRUB_TOO_LARGE */
    SCRUB_STEP_KEYS,
    SCRUB_STEP_COUNT,
    SCRUB_STEP_LIST_REPLICA,
    /* These involve only the primary. */
    SCRUB_STEP_LIST,
    SCRUB_STEP_LOOKUP, /* only the states' `exists` */
    SCRUB_STEP_REPAIR_KEYS,
    SCRUB_STEP_REPAIR_FUNCTIONS,
    SCRUB_STEP_DONE,
};

struct scrub_step {
    enum scrub_step_kind kind;
    uint32_t slot;  /* of the primary's keyspace, which includes all databases */
    uint32_t width; /* SCRUB_STEP_SLOTS may cover up to this many slots */
    struct scrub_cursor cursor;
    const struct slice *names;
    uint32_t name_count;
    bool libraries, scripts; /* what SCRUB_STEP_REPAIR_FUNCTIONS repairs */
};

/* The primary's result of a step. */
struct scrub_local {
    struct scrub_report report;
    uint16_t database;               /* of the step's slot at that moment */
    uint32_t slots;                  /* that a digest covers */
    uint32_t omitted;                /* names that were too long for a list */
    uint32_t costs[SCRUB_NAMES_MAX]; /* of the listed keys */
};

enum scrub_skip {
    SCRUB_SKIP_NONE,
    SCRUB_SKIP_UNSUPPORTED,
    SCRUB_SKIP_SYNCING,
    SCRUB_SKIP_WRITABLE,
    SCRUB_SKIP_DISCONNECTED,
    SCRUB_SKIP_TIMEOUT,
    SCRUB_SKIP_NO_MEMORY,
    SCRUB_SKIP_BAD_REPORT,
};

enum scrub_difference {
    SCRUB_MISSING, /* on the replica */
    SCRUB_EXTRA,
    SCRUB_TYPE,
    SCRUB_VALUE,
    SCRUB_TTL,
    SCRUB_LIBRARIES,
    SCRUB_SCRIPTS,
};

struct scrub_finding {
    unsigned replica;
    enum scrub_difference difference;
    uint16_t database;
    struct slice name; /* valid during the callback */
    struct scrub_key_state ours, theirs;
};

struct scrub_tally {
    enum scrub_skip skip;
    uint64_t differences; /* keys, and 1 each for the function libraries and the scripts */
    uint64_t repaired;    /* differences that a later comparison no longer showed */
    uint64_t slots;       /* whose digest differed */
    uint64_t slots_left;  /* and was not found equal after the repair */
};

struct scrub_peer {
    struct scrub_tally tally;
    bool awaited;
    bool slot_differs;             /* the current slot's digest */
    bool must_list;                /* it may have extra keys in the current slot */
    bool differs[SCRUB_NAMES_MAX]; /* by index in the step's names */
};

struct scrub_round {
    /* Set by the caller, in a zeroed struct, before scrub_round_begin(). */
    uint32_t slots;
    bool repair;
    unsigned peer_count;
    void (*found)(void *arg, const struct scrub_finding *finding);
    void *arg;

    /* For the caller to read. */
    struct scrub_step step;
    struct scrub_peer peers[SCRUB_REPLICAS_MAX];
    uint64_t keys, omitted_keys; /* of the primary: compared, and not comparable */

    const struct scrub_local *local;
    bool verifying; /* the step repeats a comparison after a repair */
    bool splits;    /* a replica's answer asks for smaller steps */
    int lister;     /* the replica whose names are being compared, or -1 for the primary's */
    bool more;      /* its list continues at step.cursor */
    uint32_t name_count, next_name;
    struct slice names[SCRUB_NAMES_MAX];
    uint32_t costs[SCRUB_NAMES_MAX];
    struct slice damaged[SCRUB_NAMES_MAX];
};

void scrub_round_begin(struct scrub_round *r);
/* local must stay unchanged until scrub_round_advance() has returned. */
void scrub_round_local(struct scrub_round *r, const struct scrub_local *local);
/* Takes an awaited replica's report for the current step. The report may be hostile. */
void scrub_round_report(struct scrub_round *r, unsigned replica, const struct scrub_report *report);
/* Excludes a replica from the rest of the round. At any time. */
void scrub_round_skip(struct scrub_round *r, unsigned replica, enum scrub_skip why);
/* Returns true if the step is addressed to the replica. */
bool scrub_round_asks(const struct scrub_round *r, unsigned replica);
/* Chooses the next step. The round ends early, with step.slot < slots, if no replica is left. */
void scrub_round_advance(struct scrub_round *r);
/* Returns true if the replica has differences that have not been repaired. */
bool scrub_tally_diverged(const struct scrub_tally *tally, bool repair);
