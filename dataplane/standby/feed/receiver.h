/* The standby's end of a feed. It queues a unit's commands and the record of its mark in the
 * transaction of an internal session. EXEC then makes them atomic for readers, snapshots, replicas
 * and the AOF. */
#pragma once
#include "feed_link.h"
#include "function_set.h"
#include "partial_file.h"

struct receiver_functions {
    struct function_set known; /* the source has these */
    /* It may have these: Redis does not repeat its libraries when a feed resumes. */
    struct function_set possible;
    struct hash_slot_set slots;
    bool is_unproved; /* the feed has started with unproved slots */
    struct receiver *next;
};

/* The partial copy. Meanwhile, export.pending has the keys of unproved slots whose old state is in
 * it, or that did not exist. */
struct receiver_save {
    /* These slots may have keys that the source lacks and the file does not have yet. HIDE takes
     * effect only with their first change, so a failed save leaves them readable. */
    struct hash_slot_set unproved;
    struct hash_slot_set changed;    /* by the unit */
    struct hash_slot_set incomplete; /* they have been made unreadable */
    struct held_value *held;         /* not in `records` yet */
    struct outbuf records;           /* not in the file yet */
    uint16_t database;               /* that the records have selected */
    struct partial_file file;
    bool is_ready; /* `unproved` has got the job's moved slots */
};

struct receiver {
    struct feed_link link;
    struct feed_job *job;
    struct outbuf no_output; /* export.out; messages go straight to the connection */
    uint64_t epoch, loads;   /* of the slot table, at the start */
    uint64_t copy_rate;
    bool decompresses;

    struct hash_slot_set owned; /* the job's slots that have been at rest on this node throughout */
    struct hash_slot_set live, hidden;
    struct hash_slot_set requested, needed; /* NEED since the last mark, and before it */
    struct hash_slot_set stale;             /* STALE since the last mark */
    struct hash_slot_set reconciled;        /* by this feed */
    bool has_reconciled;                    /* a group, since the last mark */
    unsigned next_slot; /* where the next group starts, so that no slot starves */
    uint64_t view_version;
    unsigned groups_ahead; /* of digests, which the source has not started */

    /* After a start above maxmemory, if the source's data would fit: */
    bool skips_backlog;
    struct hash_slot_set shrunk;   /* the source has fewer keys, so these slots come first */
    struct hash_slot_set replaced; /* those of them without room for both old and new keys */

    struct receiver_functions functions;
    struct receiver_save save;

    uint64_t database;
    bool wrote;                    /* the unit has a command of the source */
    bool copied;                   /* for a hidden slot */
    bool changed;                  /* for a live slot */
    bool undated;                  /* the last mark has FEED_UNDATED */
    bool executes;                 /* the fiber waits for receiver_execute() */
    struct site_position position; /* of the last mark */
    /* The last mark that is known to have followed a write. Positions that are not final have it as
     * `local`, because a history that lacks only heartbeats has lost nothing. */
    struct site_offset written;
};

static inline struct receiver *receiver_of(const struct export *x)
{
    return container_from(x, struct receiver, link.export);
}

/* ---- receiver.c ---- */
/* [fiber] Transmits what has been queued since the connection's queue had that length. */
void receiver_sent(struct receiver *r, size_t len_before);

/* ---- receiver_unit.c ---- */
/* Adds a command of the source to the unit, if it concerns the feed's slots. */
void receiver_command(struct receiver *r, const struct resp_command *m);
/* Adds a command to the unit. */
void receiver_queue(struct receiver *r, const struct command *command, const struct slice *argv,
                    uint32_t argc, uint64_t database);
/* [fiber] Applies the unit, and gives the live slots the position unless that is NULL. Hidden slots
 * get it with SITE_SLOT_NONE, which shows the history that their keys are from, unless they are
 * unproved. It syncs the partial copy first. */
void receiver_commit(struct receiver *r, const struct site_position *position);
/* [fiber] Records that those of the slots that are readable are stale or unreadable. */
void receiver_invalidate(struct receiver *r, const struct hash_slot_set *slots,
                         enum site_slot_state state);
/* [fiber] Before the commit of a mark: records it for the slots that the feed has reconciled, if
 * the unit has completed a group. */
void receiver_reconciled_log(struct receiver *r, const struct site_position *mark);
/* Returns the time of the oldest readable one of the slots, or 0 if there is none. */
int64_t receiver_oldest_ms(const struct receiver *r, const struct hash_slot_set *slots);
/* Ends the feed if the keyspace exceeds maxmemory by more than so many percent. A standby must not
 * evict, because the source's next command may need the key. A reconciliation may exceed the limit
 * a little, to reach the keys that it deletes. It normally stops between two groups. */
enum { GROUP_EXCESS_PERCENT = 3, UNIT_EXCESS_PERCENT = 6 };
void receiver_memory_check(struct receiver *r, unsigned excess_percent);
/* Outside the fiber: starts the unit's EXEC. */
void receiver_execute(struct receiver *r);

/* ---- receiver_functions.c ---- */
void receiver_functions_open(struct receiver *r);
/* Applies a FUNCTION command to the list of the source's libraries. */
void receiver_functions_take(struct receiver *r, const struct resp_command *m);
/* [fiber] At a mark: adds the commands to the unit that update the node's libraries. Call
 * receiver_functions_merged() after the commit, because other feeds may wait for that. */
void receiver_functions_merge(struct receiver *r);
void receiver_functions_merged(struct receiver *r);
void receiver_functions_close(struct receiver *r);

/* ---- receiver_save.c ---- */
void receiver_save_open(struct receiver *r);
/* Returns true once all unproved slots are known. No reconciliation may start before that. */
bool receiver_save_is_ready(struct receiver *r);
/* [fiber] Before a command is queued: saves those of its keys that are in hidden unproved slots. */
void receiver_save_keys(struct receiver *r, const struct command *command, const struct slice *argv,
                        uint32_t argc);
/* Holds a claimed entry that is about to be deleted. With `names`, later commands do not save the
 * key again. Call receiver_save_held() after releasing the claim. */
void receiver_save_entry(struct receiver *r, const struct entry *e, uint16_t database, bool names);
/* [fiber] Saves the held values. */
void receiver_save_held(struct receiver *r);
void receiver_save_library(struct receiver *r, struct slice code);
/* [fiber] Returns once the disk has everything that has been saved, or the feed has failed. */
void receiver_save_sync(struct receiver *r);
/* [fiber] Stops saving for slots in which no unproved key is left. */
void receiver_save_end(struct receiver *r, const struct hash_slot_set *slots);
/* [fiber] Removes what the file has of a unit that was not applied. */
void receiver_save_close(struct receiver *r);
void receiver_save_free(struct receiver *r);

/* ---- receiver_room.c ---- */
bool receiver_is_full(const struct receiver *r);
/* Sets skips_backlog, shrunk and replaced from SIZES. Returns false for any other message. */
bool receiver_sizes_take(struct receiver *r, const struct resp_command *m);

/* ---- receiver_keys.c ---- */
/* [fiber] Sends the digests of the next group of needed slots. */
void receiver_digests_send(struct receiver *r);
/* [fiber] Deletes the keys of a hidden slot that have one of the digests. */
void receiver_prune(struct receiver *r, unsigned slot, struct digest_set *digests);
/* [fiber] Deletes the keys of live or hidden slots in one database, or with -1 in all. */
void receiver_clear(struct receiver *r, const struct hash_slot_set *slots, int64_t database);
