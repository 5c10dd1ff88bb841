/* Shared by the files of client-side caching: tracking.c (clients), tracked_keys.c (their reads),
 * tracked_prefixes.c (BCAST) and invalidate.c (delivery). */
#pragma once
#include <sys/queue.h>
#include "fanout.h"
#include "tracking.h"
#include "tracking_served.h"

struct prefix;
struct prefix_client;

/* The keys that a client may have cached. It is freed incrementally, so it outlives the client and
 * an invalidation of all keys. */
struct reads {
    struct tracker *client;                        /* NULL: dropped */
    LIST_HEAD(tracked_key_list, tracked_key) keys; /* those whose reader it is */
    LIST_HEAD(interest_list, interest) interests;  /* in the other keys */
    struct reads *next;                            /* in tracking->dropped */
};

/* An invalidation that is held until the client's pending reply has been written. */
struct held_message {
    struct held_message *next;
    size_t len;
    uint8_t key[];
};

/* A client with tracking enabled. */
struct tracker {
    struct chain_node by_id; /* its hash is the session's id */
    struct session *session;
    struct tracking_state state;
    struct reads *reads;
    struct prefix_client *prefixes;
    size_t prefixes_bytes;    /* tracking_prefixes_mem_bytes() */
    LIST_ENTRY(tracker) link; /* in tracking->all */
    struct held_message *held, **held_end;
    size_t held_bytes;
    bool held_everything; /* an invalidation of all keys replaces held */
    /* BCAST: the cache holds only keys that this rules.keys_version allows, unless user_changed. */
    bool user_changed;
    uint32_t keys_version;
    uint64_t due;                 /* BCAST: a bit for each key of the batch that it still gets */
    LIST_ENTRY(tracker) due_link; /* in queue.due, unless due is 0 */
};

/* A key that clients of this lcore may have cached. Most have one client, which is stored here. */
struct tracked_key {
    struct chain_node node; /* by ks_fingerprint() */
    struct reads *reader;   /* may be NULL */
    LIST_ENTRY(tracked_key) reader_link;
    uint32_t era; /* tracking->era at the last ks_track() for this key */
    uint16_t slot;
    bool has_interests : 1; /* of further clients */
    bool ambiguous : 1;     /* another name with this slot and fingerprint was read too */
    uint8_t len;            /* UINT8_MAX: a size_t with the length precedes the name */
    uint8_t name[];
};
static_assert(sizeof(struct tracked_key) == 48, "a name of 16 bytes fits the size class of 64");

/* Records that a further client has read a key. */
struct interest {
    /* In tracking->interests, hashed by key and reads. The first of a key's list is hashed by the
     * key alone, so that the key needs no pointer to it. */
    struct chain_node node;
    struct tracked_key *key;
    struct reads *reads;
    struct interest *prev, *next; /* of the same key */
    LIST_ENTRY(interest) client_link;
};

#define INVALIDATION_BATCH 64 /* keys; a set of them is one word */
#define INVALIDATION_TEXT_BYTES 8192

/* Consecutive changes that are delivered together, so that a BCAST client is visited once for all
 * of them and their messages are encoded once for all clients. */
struct invalidation_batch {
    unsigned count; /* 0: no delivery is in progress */
    const struct invalidation *changes[INVALIDATION_BATCH];
    struct slice names[INVALIDATION_BATCH];
    bool too_long;                           /* the only key does not fit into text */
    bool encoded;                            /* starts and text are valid */
    uint16_t starts[INVALIDATION_BATCH + 1]; /* of each key's message in text */
    uint8_t text[INVALIDATION_TEXT_BYTES];   /* RESP3 */
    struct fanout whole;                     /* shares text among the clients that get all of it */
};

/* The lcore's queue of invalidations, in arrival order (invalidate.c). */
struct invalidations {
    struct invalidation *first, *last;
    size_t length;
    struct invalidation_batch batch; /* begins with first; the fields up to client are its cursor */
    unsigned keys_taken;             /* so many have been looked up in tracking->keys */
    struct tracked_key *key; /* removed from the table; its remaining interests are pending */
    struct prefix *prefix;   /* the next prefix to compare */
    struct prefix_client *listener;   /* the next client of a matching prefix */
    uint64_t matching;                /* the keys that have that prefix */
    LIST_HEAD(due_list, tracker) due; /* the BCAST clients to notify */
    struct tracker *client;           /* the next client, when all keys are invalidated */
    uint64_t round;                   /* the loop iteration that units_left belongs to */
    uint32_t units_left;              /* remaining budget */
    struct fanout_pace pace;
    bool turn_posted;
    struct mail turn; /* posted to this lcore while work is left */
};

struct tracking {
    struct worker *worker;
    struct chain_table clients, keys, interests;
    LIST_HEAD(tracker_list, tracker) all;
    LIST_HEAD(tracked_prefix_list, prefix) prefixes;
    struct chain_table prefixes_by_name;
    struct reads *dropped; /* to be freed */
    /* Incremented when all keys are invalidated. After an overflow, the keyspace may have consumed
     * the registration of any key in the table without a mail that names it. */
    uint32_t era;
    struct invalidations queue;
    struct served_changes *served; /* of the blocked client being served; NULL: none */
    /* Incremental invalidation of the keys in lost slots and the keys above the limit. */
    bool trims; /* the trim mail is in flight */
    struct mail trim;
    uint64_t trim_round;
    uint64_t name_bytes;      /* of all names in keys */
    struct qsbr_grace *grace; /* until it passes, other lcores may still read the lost slots */
    uint32_t slots_left;      /* the slots below this number have not been scanned yet */
    bool (*slot_is_lost)(const struct worker *w, uint16_t slot);
    _Atomic(uint64_t) client_count, item_count;  /* w: the lcore, r: INFO */
    alignas(64) _Atomic(size_t) in_flight_bytes; /* of mail to this lcore; w: any */
    _Atomic(bool) overflowed; /* the backlog is full; a mail to invalidate all keys is in flight */
};

static inline void tracking_count(_Atomic(uint64_t) *count, int64_t delta)
{
    atomic_store_explicit(count,
                          atomic_load_explicit(count, memory_order_relaxed) + (uint64_t)delta,
                          memory_order_relaxed);
}

/* ---- tracking.c ---- */
struct tracker *tracker_find(const struct tracking *t, uint64_t id);
/* Returns NULL if tracking is off. */
struct tracker *tracker_of(const struct session *s);

/* ---- tracked_keys.c ---- */
struct reads *reads_new(struct tracker *client);
/* Queues r to be freed incrementally, after tracking_turn_post(). */
void reads_drop(struct tracking *t, struct reads *r);
/* Frees at most *budget interests and decrements *budget accordingly. */
void reads_free_some(struct tracking *t, uint32_t *budget);
struct slice tracked_key_name(const struct tracked_key *k);
/* Removes a changed key from the table and returns it, or NULL if it is not tracked here. The
 * interest of the client with id spared (0: none) stays in the table. The name in key is not used.
 */
struct tracked_key *tracked_key_take(struct tracking *t, const struct key *key, uint64_t spared);
/* Removes the key's next interest and sets *client to its client, or to NULL if its reads were
 * dropped. Returns false, and frees the key, if no interest is left. */
bool tracked_key_next(struct tracking *t, struct tracked_key *k, struct tracker **client);

/* ---- tracked_prefixes.c ---- */
/* Returns the bitmap of lcores that may have a prefix matching the key. */
uint64_t prefixes_lcores(const struct node *node, struct slice key);
void prefixes_drop(struct tracking *t, struct tracker *c);
/* Takes one step of collecting the BCAST clients of the batch in queue.due. Returns its cost in
 * budget units, or 0 if all have been collected. */
uint32_t prefixes_collect(struct invalidations *q);

/* ---- invalidate.c ---- */
/* Schedules pending deliveries and frees. */
void tracking_turn_post(struct tracking *t);
void invalidations_drop(struct tracking *t);
/* Discards the held invalidations without sending them. */
void held_messages_drop(struct tracker *c);
