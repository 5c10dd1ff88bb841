/* What each hash slot of a standby holds of the active site's history (docs/internals/standby.md).
 *
 * The table is part of the dataset. It changes only through *records*, which are lines of text in
 * the replication log and in RDB files, so replicas and restarted nodes have it too.
 *
 * Any thread. A mutex protects the positions. site_slot_time_ms() takes no lock: its acquire pairs
 * with the release of the record that made the slot readable, which follows the slot's data.
 *
 * Bound: 384 KB from the first record on, and one position for each record that a slot still has.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include "keyhash.h"
#include "replication_shared.h"
#include "slice.h"
#include "text.h"

#define SITE_RECORD_PREFIX "slotwire-site "
#define SITE_STAMP_WORD "slotwire-stamp"
#define SITE_SLOTS_AUX "slotwire-site"
/* What an outgoing feed adds to node->exports. Unlike other exports, it tolerates any write. */
#define SITE_FEED_EXPORT 65536u

/* A place between two transactions of a replication stream. */
struct site_offset {
    char id[REPL_ID_SIZE + 1]; /* "": none */
    uint16_t database;         /* that the stream has selected there */
    uint64_t offset;
};

enum site_slot_state {
    SITE_SLOT_NONE,    /* incomplete and unreadable; `source` is where any old keys are from */
    SITE_SLOT_STALE,   /* a complete copy without a position: readable, and must be reconciled */
    SITE_SLOT_FOLLOWS, /* a complete copy as of `source` */
    SITE_SLOT_SEALED,  /* this site's own data, unchanged since its demotion */
};

struct site_position {
    enum site_slot_state state;
    uint64_t epoch;
    int64_t time_ms; /* the copy has all writes before this time on the source's clock */
    struct site_offset source;
    /* After a final mark, `seal` identifies the data at the demotion, at every site, and this
     * shard's own log has all of that data before `local`. Otherwise `final_generation` is 0,
     * `seal` is 0 or a FEED_SEAL_*, and `local` is the source's last mark after a write. */
    uint64_t final_generation;
    uint64_t seal;
    struct site_offset local;
};

/* The epoch of a *move*, which no standby has. It is a record of the active site, with
 * SITE_SLOT_NONE: keys of these slots have left the shard, at about `time_ms` and `source`. With
 * SITE_SLOT_FOLLOWS, it is a standby's record that it had reconciled the slots by the mark
 * `source`. A slot keeps the later of the two. */
#define SITE_EPOCH_MOVE ((uint64_t)INT64_MAX)

/* How far a dataset reaches in the history of its own shard. A primary with outgoing feeds logs a
 * stamp twice per second, so that a replica or an AOF can show how much it lacks. */
struct site_stamp {
    enum {
        SITE_STAMP_NONE,
        SITE_STAMP_SNAPSHOT, /* the data ends exactly here; time_ms is rounded down to a second */
        SITE_STAMP_BASE,     /* of an AOF: any amount of data may follow */
        SITE_STAMP_LOGGED,   /* the data ends before the next stamp */
    } origin;
    int64_t time_ms;
    struct site_offset at;
};

struct site_slots {
    pthread_mutex_t lock;
    _Atomic(struct site_slot *) slots; /* [SLOTS]; NULL: there has been no record */
    struct site_stamp stamp;
    _Atomic(uint64_t) epoch, sealing;
    _Atomic(uint64_t) loads;   /* calls of site_slots_load() */
    _Atomic(uint32_t) senders; /* outgoing feeds; relaxed */
};

void site_slots_init(struct site_slots *t);
void site_slots_fini(struct site_slots *t);

/* ---- the control thread, on primaries and replicas ---- */

/* Positions count only in the epoch in which they were recorded. It is 0 while the cluster is
 * writable. Otherwise it is equal on all nodes, lasts from a demotion or FOLLOW until the next
 * promotion or abort, and is never used again. */
void site_slots_set_epoch(struct site_slots *t, uint64_t epoch);
/* Call it with the switchover's generation once no lcore admits writes, expires or evicts. A
 * primary then seals its slots in a write barrier, and its outgoing feeds send final marks. Call it
 * with 0 before writes are admitted again. Before this node starts a feed, call it with
 * SITE_SUPERSEDED, which ends the outgoing feeds: they would mix two histories. */
#define SITE_SUPERSEDED UINT64_MAX
void site_slots_set_sealing(struct site_slots *t, uint64_t generation);

/* ---- reading ---- */

/* Returns time_ms of a readable slot, which is positive, or 0 if the slot is unreadable. */
int64_t site_slot_time_ms(const struct site_slots *t, unsigned slot);
/* Stores the position of slot `first`, and returns the last of the consecutive slots that share it.
 * A position of another epoch has SITE_SLOT_NONE, but keeps its other fields. */
unsigned site_slots_get(struct site_slots *t, unsigned first, struct site_position *position);

/* Stores the slot's last move, if it has one. Moves and positions do not replace each other. */
bool site_slot_move_get(struct site_slots *t, unsigned slot, struct site_position *move);
/* Stores the mark by which the slot was last reconciled, if it has one. */
bool site_slot_reconciled_get(struct site_slots *t, unsigned slot, struct site_offset *mark);

/* ---- records ---- */

/* Appends a set of slots as "0-99,200-200", or "-" if it is empty. */
void site_ranges_print(struct text *to, const uint64_t slots[SLOTS / 64]);
/* Returns false if the text has another form. */
bool site_ranges_parse(struct slice text, uint64_t slots[SLOTS / 64]);
/* Parses the three words "ID OFFSET DATABASE", with the ID "-" for none. */
bool site_offset_parse(const struct slice words[3], struct site_offset *offset);

void site_record_print(struct text *to, const struct site_position *position,
                       const uint64_t slots[SLOTS / 64]);
bool site_record_parse(struct slice record, struct site_position *position,
                       uint64_t slots[SLOTS / 64]);
/* Gives the slots that position. When out of memory, they get SITE_SLOT_NONE. */
void site_slots_put(struct site_slots *t, const struct site_position *position,
                    const uint64_t slots[SLOTS / 64]);
/* Appends the whole table, with one record in each line. */
void site_slots_save(struct site_slots *t, struct text *to);
/* Replaces the table with such lines, and clears the stamp. Invalid lines are ignored. */
void site_slots_load(struct site_slots *t, struct slice lines);
/* Returns true if such lines have a record other than a move. */
bool site_lines_have_position(struct slice lines);

/* ---- stamps ---- */

void site_stamp_print(struct text *to, const struct site_stamp *stamp);
/* Returns false if the text is not a stamp. The origin is SITE_STAMP_LOGGED. */
bool site_stamp_parse(struct slice text, struct site_stamp *stamp);
void site_stamp_set(struct site_slots *t, const struct site_stamp *stamp);
struct site_stamp site_stamp_get(struct site_slots *t);
