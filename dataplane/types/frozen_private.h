/* What the files of the frozen views share. Unless noted, all of it is under the value's lock. */
#pragma once
#include "object_type.h"
#include "threshold.h"

/* Work under the lock in one step: bytes copied, plus ITEM_COST for each item. */
#define FROZEN_STEP_BYTES THRESHOLD(STEPS, 16384, 200)
#define FROZEN_ITEM_COST 128

/* A private copy of one item. */
struct frozen_piece {
    struct frozen_piece *next;
    /* A large item is copied over several steps. Until then, this is its address in the value. */
    const uint8_t *source;
    size_t copied;
    uint8_t *adopted; /* the item's bytes, if they were taken over from the value */
    struct frozen_item item;
    uint8_t bytes[];
};

struct frozen_name {
    uint8_t *bytes; /* NULL: before the first name */
    size_t len;
};

/* The progress of copying a stream's groups and producers. */
struct frozen_sweep {
    enum { SWEEP_DONE, SWEEP_GROUP, SWEEP_CONSUMERS, SWEEP_PENDING, SWEEP_PRODUCERS } phase;
    struct frozen_name group, name; /* the last ones visited */
    struct xstream_id next_id, last_id;
};

struct frozen {
    struct frozen *next; /* with the same lock */
    struct frozen_mark *mark;
    void *object; /* NULL if the value was copied whole */
    struct frozen_info info;
    bool failed;
    bool orphaned; /* the keyspace has dropped the value */

    uint64_t left;                      /* items that have not been queued */
    struct frozen_piece *first, **last; /* the queue */
    uint32_t incomplete;                /* queued pieces that have a source */
    int64_t budget;                     /* of the current step */
    /* Tables: names of live elements that the walk must skip. Lists: nodes by address. Streams: the
     * addresses of groups, consumers, pending entries and producers that are newer than the view.
     */
    struct dict *notes;
    union {
        uint64_t cursor; /* hashes, sets and sorted sets */
        struct {
            const struct quicklist_node *next;
            struct dict_iter freeing;
        } list;
        struct {
            struct xstream_id next_id, last_id; /* of the unread nodes */
            struct ordered_map saved;           /* pieces by node ID */
        } stream;
        struct object_iter whole; /* over info.copy */
    };
    struct frozen_sweep sweep;

    size_t kept_bytes; /* of pieces, stream.saved and an orphaned value */
    _Atomic(int64_t) bytes;
    _Atomic(int64_t) *account;

    /* The owner's, without the lock. */
    struct frozen_piece *taken, *current;
    bool ended, ended_early;
};

/* ---- frozen.c ---- */
/* Returns the first view of the marked value if f is NULL, and otherwise the one after f. Leaves
 * out views that have failed. */
struct frozen *frozen_each(const struct frozen_mark *mark, const struct frozen *f);
#define FROZEN_EACH(f, mark) \
    for (struct frozen *f = frozen_each(mark, NULL); f; f = frozen_each(mark, f))

/* In these three, item->value is empty or follows item->name in memory. They fail the view, and
 * return NULL, when out of memory. */
struct frozen_piece *frozen_piece_copy(struct frozen *f, const struct frozen_item *item);
/* Takes over the allocation at item->name, unless it fails. */
struct frozen_piece *frozen_piece_adopt(struct frozen *f, const struct frozen_item *item);
/* For the walk: queues a copy, which is completed in later steps if the item is large. */
void frozen_read(struct frozen *f, const struct frozen_item *item);
/* Queues the piece, which may be NULL. */
void frozen_queue(struct frozen *f, struct frozen_piece *piece);
void frozen_piece_free(struct frozen *f, struct frozen_piece *piece);
/* Completes the copy of the item at source, if one is in progress. */
void frozen_complete(struct frozen *f, const uint8_t *source);
/* Adds or replaces a note. Fails the view when out of memory. */
void frozen_note(struct frozen *f, struct slice key, struct slice value);

/* ---- by type ---- */
struct frozen_ops {
    /* Returns the value's mark, or NULL if a view copies it whole. */
    struct frozen_mark *(*mark)(enum obj_type type, void *object);
    void (*begin)(struct frozen *f); /* records the initial position */
    void (*walk)(struct frozen *f);  /* queues items until f->budget is used up */
    /* Runs after the view is closed. Returns true when nothing is left to free. May be NULL. */
    bool (*free_some)(struct frozen *f, uint32_t budget);
};

/* Copies groups and producers to info.copy until f->budget is used up. */
void frozen_groups_sweep(struct frozen *f);
