/* The history of a copy of the data, and the one comparison of two copies (ADR 65). A history is a
 * list of branches. A node begins a branch whenever it starts to write on its own, so each branch
 * has one author, and two copies with the same branch differ only in how far they have followed it.
 *
 * The history is stored with the data, so an older or truncated file has an older one: in the field
 * COPY_HISTORY_AUX of an RDB file, and in the annotations of copy_position.h in an AOF. Its text is
 * the role (P or R) and `forgotten_order_s`, followed by the branches, newest first:
 *
 *   P:TIME,ID:END:WRITTEN:ORDERED:FLAGS,...      hexadecimal numbers
 *
 * Pure. Bound: the oldest branches beyond HISTORY_BRANCHES_MAX are forgotten. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define COPY_HISTORY_AUX "slotwire-history"
#define SYNCED_HISTORY_AUX "slotwire-synced" /* the part of it that the AOF had synced */
constexpr size_t HISTORY_ID_SIZE = 40;
/* Redis reads at most 1,024 bytes of an annotation. */
constexpr unsigned HISTORY_BRANCHES_MAX = 11;
constexpr size_t HISTORY_TEXT_SIZE = 11 + HISTORY_BRANCHES_MAX * (HISTORY_ID_SIZE + 46);

struct history_branch {
    /* Its replication ID. A branch without a log has a random one, and counts changes. */
    char id[HISTORY_ID_SIZE + 1];
    bool is_root;     /* it began without data */
    bool is_lossless; /* it began with all acknowledged writes of the branch before it */
    /* The Unix time at which an operator or a failover chose it over all other copies; 0: never. */
    uint32_t ordered_s;
    uint64_t end;     /* the offset up to which this copy has it */
    uint64_t written; /* the end of its last write, after which come only heartbeats; 0: none */
};

/* All zero: unknown. */
struct copy_history {
    unsigned count;
    bool is_primary; /* the node has not followed another one since it was last a primary */
    uint32_t forgotten_order_s; /* the latest ordered_s of the branches that it has forgotten */
    struct history_branch branches[HISTORY_BRANCHES_MAX];
};

/* Only writes count, so a copy that has more heartbeats is not ahead. */
enum history_relation : uint8_t {
    HISTORY_SAME,
    HISTORY_BEHIND,   /* the other copy has all writes of this one, and more */
    HISTORY_AHEAD,    /* the reverse */
    HISTORY_DIVERGED, /* this copy has writes that the other lacks, and is not known to be ahead */
    HISTORY_UNKNOWN,
};

enum history_relation history_compare(const struct copy_history *own,
                                      const struct copy_history *other);
/* Returns true if the two copies have a branch in common. */
bool history_is_related(const struct copy_history *a, const struct copy_history *b);
/* Returns true if the other copy has taken an ordered branch since the two were last alike, and
 * this copy has no later order. */
bool history_is_overruled(const struct copy_history *own, const struct copy_history *other);
/* Returns true if the first branch that the other copy has taken since then is lossless, and
 * this copy has no writes on a branch of its own. */
bool history_lacks_only_unacknowledged(const struct copy_history *own,
                                       const struct copy_history *other);
/* Returns true if `later` is `earlier` with at most some more branches without writes. */
bool history_continues(const struct copy_history *earlier, const struct copy_history *later);

/* Adds the newest branch. */
void history_push(struct copy_history *h, struct history_branch branch);
/* Marks the newest branch as ordered. */
void history_order(struct copy_history *h, int64_t now_ms);
/* Removes the newest branch, which must exist. */
void history_pop(struct copy_history *h);
/* Makes the history end at that offset of that replication ID. If the ID is new to it, as with a
 * file of another server, all that it adds counts as writes. */
void history_end_at(struct copy_history *h, const char *id, uint64_t offset);

/* Returns a slice of `text`. The history must be known. */
struct slice copy_history_print(const struct copy_history *h, char text[HISTORY_TEXT_SIZE]);
/* Returns an unknown history if the text is invalid. */
struct copy_history copy_history_parse(struct slice text);
