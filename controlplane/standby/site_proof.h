/* Decides whether the source's history contains a standby's position
 * (docs/internals/standby.md#lost-data). Pure.
 *
 * The evidence is a list of *breaks*, which are facts that stay true whichever node reports them.
 * A *fork* is the start of a replication ID, and says where in the previous ID its data ends. An
 * *arrival* is a moment at which a shard has got slots. */
#pragma once
#include "site_slots.h"

enum site_break_kind {
    /* Forks. */
    BREAK_RENAME,   /* a primary has changed its ID and kept all its data */
    BREAK_FAILOVER, /* a replica was promoted that has had a link since it last loaded files */
    BREAK_AOF,      /* a primary serves the data of an AOF that was not closed by a shutdown */
    BREAK_SNAPSHOT, /* it serves files that end exactly at the offset */
    BREAK_EMPTY,    /* it has started without data */
    BREAK_FOLLOWED, /* a fork of unknown cause, as a replica or a reply to INFO shows it */
    BREAK_ABORT,    /* neither: a key-by-key migration has ended, and the slots have stayed */
    /* Arrivals. */
    BREAK_IMPORT,   /* by a migration */
    BREAK_ADOPTION, /* from no owner or a failing one, without their data */
    BREAK_UNKNOWN,  /* by other means; also stands for breaks that have been forgotten */
    BREAK_KINDS
};

struct site_break {
    enum site_break_kind kind;
    int64_t time_ms;
    uint64_t slots[SLOTS / 64]; /* those that arrived, or all of the shard's at a fork */
    /* Only for forks. */
    char id[REPL_ID_SIZE + 1], parent[REPL_ID_SIZE + 1]; /* parent may be empty */
    uint64_t offset;                                     /* the data has the parent up to here */
    /* A position after this time has more than the fork may lose. 0: unknown. */
    int64_t limit_ms;
    uint64_t keys; /* in the shard's slots */
};

static inline bool site_break_is_arrival(const struct site_break *b)
{
    return b->kind > BREAK_ABORT;
}

/* Appends "KIND/TIME/KEYS/LIMIT/OFFSET/RANGES/ID/PARENT;". */
void site_break_print(struct text *out, const struct site_break *b);
/* Removes the first break from the text. Returns false if there is none, or an invalid one. The
 * IDs may be missing, as in files of version 0.4, and an unknown kind becomes BREAK_UNKNOWN. */
bool site_break_take(struct slice *breaks, struct site_break *b);

struct site_evidence {
    struct site_break *breaks; /* in any order, with at most one fork for each ID */
    unsigned count;
    char replid[REPL_ID_SIZE + 1]; /* of the slots' present owner */
    uint64_t inherited;            /* as in struct site_remote */
    bool complete;                 /* every shard of the source has reported its breaks */
};

/* Adds a break, or improves the fork with its ID. The caller frees e->breaks. Returns false when
 * out of memory or beyond SITE_EVIDENCE_MAX breaks. */
#define SITE_EVIDENCE_MAX 4096
bool site_evidence_add(struct site_evidence *e, const struct site_break *b);

/* In the order of their severity. */
enum site_verdict {
    SITE_CONTAINED, /* apart from the tail that a failover or the end of an AOF may lose */
    SITE_MOVED,     /* unproved only because keys of the slot may have migrated */
    SITE_UNPROVED,
    SITE_EMPTIED, /* the source has continued the slot without any of its data */
    SITE_LOST,    /* it has continued from an earlier state */
};

/* Judges a slot's position. Without a replication ID, only its time counts. A slot that has moved
 * at the source is never contained. A slot without a complete copy cannot be recovered, so it is at
 * worst unproved. */
enum site_verdict site_proof_judge(const struct site_evidence *e, const struct site_position *at,
                                   unsigned slot);

/* Returns true if the owner's history has left that of the mark before its offset, however short
 * the missing tail is. */
bool site_proof_forks_before(const struct site_evidence *e, const struct site_offset *mark);

/* Returns true if the slot has an arrival or an abort after that time. */
bool site_proof_has_moved(const struct site_evidence *e, unsigned slot, int64_t since_ms);

/* For unproved slots: returns true if the source has lost nearly everything. The threshold is that
 * of a replica (docs/internals/cluster-rules.md, 22). */
static inline bool site_proof_is_wipe(uint64_t source_keys, uint64_t own_keys)
{
    return source_keys < (own_keys + 9) / 10;
}
