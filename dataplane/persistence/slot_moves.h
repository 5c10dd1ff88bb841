/* The atomic slot migrations that affect the dataset: this node's own imports
 * (migration/import/import.h), and on a replica the migrations of its primary. Snapshots and the
 * replication stream announce them. The keys of slots that are being imported are hidden, and a
 * promoted or restarted node cleans up (imports_adopt(), follower_abort_moves()).
 *
 * A list belongs to one thread, such as the loader. The node's list is in struct slot_moves, whose
 * functions any thread may call. They take its mutex only while the list is not empty.
 *
 * Bound: about 2 KB for each migration that the primary has not ended. */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include "keyhash.h"
#include "slice.h"

/* A set of hash slots. */
struct hash_slot_set {
    uint64_t words[SLOTS / 64];
};

static inline bool hash_slot_set_has(const struct hash_slot_set *set, unsigned slot)
{
    return set->words[slot / 64] >> (slot % 64) & 1;
}
/* Adds the slots from first to last, which must be below SLOTS. */
void hash_slot_set_add(struct hash_slot_set *set, unsigned first, unsigned last);
/* Finds the first range of slots that begins at or after *first. Returns false if there is none. */
bool hash_slot_set_next_range(const struct hash_slot_set *set, unsigned *first, unsigned *last);
unsigned hash_slot_set_ranges(const struct hash_slot_set *set);
/* Parses one slot number. Returns false if it is not in range. */
bool slot_number_parse(struct slice word, unsigned *slot);

enum slot_move_state {
    SLOT_MOVE_IMPORTING,
    SLOT_MOVE_EXPORTING,
    SLOT_MOVE_UNTRIMMED, /* it has ended, and the primary has yet to delete the keys */
};

struct slot_move {
    struct slot_move *next;
    enum slot_move_state state;
    bool of_redis;
    bool owned;   /* an import on this node will end it */
    bool flushed; /* a command has deleted keys that may belong to it */
    struct hash_slot_set slots;
    size_t len;
    /* Valkey: the job's name. Redis: the task's description, with the state "failed". */
    uint8_t text[];
};

/* ---- lists ---- */

/* Adds a Valkey import without slots, as the first element. Returns false if out of memory. */
bool slot_move_list_import(struct slot_move **list, struct slice name);
/* Applies a Redis task description, "ID:SOURCE:TARGET:OPERATION:STATE:RANGES". Text in another form
 * is ignored. Returns false if out of memory. */
bool slot_move_list_task(struct slot_move **list, struct slice task);
/* An RDB file has one such auxiliary field for each import. Other servers ignore it. */
#define SLOT_MOVE_AUX "slotwire-import"
/* Returns the value of that field, "NAME:RANGES", in memory that the caller frees. */
char *slot_move_aux(const struct slot_move *move);
/* Adds the import of such a value. Text in another form is ignored. Returns false if out of memory.
 */
bool slot_move_list_aux(struct slot_move **list, struct slice text);
void slot_move_list_free(struct slot_move *list);

/* ---- the node's list ---- */

struct slot_moves {
    pthread_mutex_t lock;
    struct slot_move *list;
    _Atomic(bool) any; /* list is not empty; relaxed, because it only saves taking the lock */
};

void slot_moves_init(struct slot_moves *m);
void slot_moves_fini(struct slot_moves *m);
/* Takes over the list of a dataset that has just been loaded, and frees the previous one. */
void slot_moves_replace(struct slot_moves *m, struct slot_move *list);
/* Removes the migrations of a Redis primary, and returns them. */
struct slot_move *slot_moves_take_tasks(struct slot_moves *m);
/* Calls each() for the other migrations, with the mutex held. */
void slot_moves_each_import(struct slot_moves *m, void (*each)(void *arg, const struct slot_move *),
                            void *arg);

/* Start and end a Valkey import, and apply a Redis task description. Return false if out of
 * memory. */
bool slot_moves_import(struct slot_moves *m, struct slice name, const struct hash_slot_set *slots);
void slot_moves_finish(struct slot_moves *m, struct slice name);
bool slot_moves_task(struct slot_moves *m, struct slice task);

/* Starts an import that this node owns. Returns false while another migration has its name or one
 * of its slots. */
bool slot_moves_reserve(struct slot_moves *m, struct slice name, const struct hash_slot_set *slots);
/* Takes ownership of an import that has no owner and none of the slots in except, and copies its
 * name and slots. Returns false if there is none. */
bool slot_moves_adopt(struct slot_moves *m, const struct hash_slot_set *except, char *name,
                      size_t name_size, struct hash_slot_set *slots);
/* Gives up the ownership. */
void slot_moves_release(struct slot_moves *m, struct slice name);
/* Returns false if the import has been flushed, or if its dataset has been replaced. */
bool slot_moves_intact(struct slot_moves *m, struct slice name);
/* A client flushes this slot, or with SLOTS any slot. */
void slot_moves_flushed(struct slot_moves *m, unsigned slot);

/* The keys of these slots have been deleted. */
void slot_moves_trimmed(struct slot_moves *m, const struct hash_slot_set *slots);
/* The primary has added data to a slot that it does not serve. If that slot was waiting to be
 * trimmed, it is now being imported key by key, and its keys must survive a promotion. */
void slot_moves_written(struct slot_moves *m, unsigned slot);

static inline bool slot_moves_any(const struct slot_moves *m)
{
    return atomic_load_explicit(&m->any, memory_order_relaxed);
}
/* Returns true if the slot is being imported, so that clients must not see its keys. */
bool slot_moves_hide(struct slot_moves *m, unsigned slot);
