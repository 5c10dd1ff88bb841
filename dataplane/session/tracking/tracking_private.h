/* What the files of client-side caching share: tracking.c (clients), tracked_keys.c (what they have
 * read), tracked_prefixes.c (BCAST), invalidate.c (what they are told). */
#pragma once
#include "tracking.h"
#include "tracking_served.h"

struct prefix;
struct prefix_client;

/* What a client may have in its cache. Outlives it, and FLUSHALL, until it is freed in pieces. */
struct reads {
    struct tracker *client; /* NULL: nobody cares any more */
    struct interest *first; /* … in keys */
    struct reads *next;     /* of those that are to be freed */
};

/* What a client is to hear behind the reply that it waits for. */
struct held_message {
    struct held_message *next;
    size_t len;
    uint8_t key[];
};

/* A client that tracks. */
struct tracker {
    struct chain_node by_id; /* its hash is the session's id */
    struct session *session;
    struct tracking_state state;
    struct reads *reads;
    struct prefix_client *prefixes;
    struct tracker *next, *prev; /* all of the lcore */
    struct held_message *held, **held_end;
    size_t held_bytes;
    bool held_everything; /* in place of all that */
};

/* A key that clients of the lcore may have. */
struct tracked_key {
    struct chain_node node; /* by the key's hash */
    struct interest *first;
    uint16_t slot;
    uint32_t era; /* tracking->era when the keyspace was last asked to tell of it */
    size_t len;
    uint8_t name[];
};

/* One client has one key. */
struct interest {
    struct chain_node node; /* in tracking->interests: by both */
    struct tracked_key *key;
    struct reads *reads;
    struct interest *key_next, *key_prev;
    struct interest *client_next, *client_prev;
};

/* Keys that changed, in the order in which the lcore heard of it: invalidate.c. */
struct invalidations {
    struct invalidation *first, *last;
    bool begun;                     /* the first: what follows is its own */
    struct tracked_key *key;        /* no more in the table; whom it has left is to be told */
    struct prefix *prefix;          /* to be compared next */
    struct prefix_client *listener; /* of one that fits, to be told next */
    struct tracker *client;         /* of all, when everything is old */
    uint64_t round;                 /* of the loop … */
    uint32_t units_left;            /* … and what it may still do */
    bool turn_posted;
    struct mail turn; /* to itself, while something is left */
};

struct tracking {
    struct worker *worker;
    struct chain_table clients, keys, interests;
    struct tracker *all;
    struct prefix *prefixes;
    struct reads *dropped; /* to be freed */
    /* Moves when all is to be forgotten: the keyspace may have told of any key in the table, and
     * not of it by name. */
    uint32_t era;
    struct invalidations queue;
    struct served_changes *served; /* of the blocked client whose command runs; NULL: none does */
    /* Keys that nobody is told of any longer, or that are too many, are dropped in pieces. */
    bool trims; /* mail for that is under way */
    struct mail trim;
    uint64_t trim_round;
    uint64_t name_bytes;      /* of the keys that stand here */
    struct qsbr_grace *grace; /* before it nobody looks at slots: somebody may still read there */
    uint32_t slots_left;      /* that are not looked at yet: those below */
    bool (*slot_is_lost)(const struct worker *w, uint16_t slot);
    _Atomic(uint64_t) client_count, item_count;   /* w: the lcore, r: INFO */
    _Alignas(64) _Atomic(size_t) in_flight_bytes; /* of mail to this lcore; w: any */
    _Atomic(bool) overflowed; /* mail that says "everything" is on its way, for want of room */
};

static inline void tracking_count(_Atomic(uint64_t) *count, int64_t delta)
{
    atomic_store_explicit(count,
                          atomic_load_explicit(count, memory_order_relaxed) + (uint64_t)delta,
                          memory_order_relaxed);
}

/* ---- tracking.c ---- */
struct tracker *tracker_find(const struct tracking *t, uint64_t id);
/* NULL: it does not track. */
struct tracker *tracker_of(const struct session *s);

/* ---- tracked_keys.c ---- */
struct reads *reads_new(struct tracker *client);
/* To be freed in pieces: tracking_turn_post(). */
void reads_drop(struct tracking *t, struct reads *r);
/* Frees at most budget interests, which is lowered. */
void reads_free_some(struct tracking *t, uint32_t *budget);
/* Takes the key out of the table, since it has changed; the one client that is spared (0: none)
 * stays. NULL: nobody here has it. */
struct tracked_key *tracked_key_take(struct tracking *t, const struct key *key, uint64_t spared);
/* The next client that had the key; false: there is none, and the key is freed. client NULL: it has
 * ended. */
bool tracked_key_next(struct tracking *t, struct tracked_key *k, struct tracker **client);

/* ---- tracked_prefixes.c ---- */
/* Lcores with clients that may want to hear of the key. */
uint64_t prefixes_lcores(const struct node *node, struct slice key);
void prefixes_drop(struct tracking *t, struct tracker *c);
/* A step through those who are to hear of the key: true: there may be more; client NULL: nobody
 * this time. */
bool prefixes_next(struct tracking *t, struct slice key, struct tracker **client);

/* ---- invalidate.c ---- */
/* There is something to do, or to free. */
void tracking_turn_post(struct tracking *t);
void invalidations_drop(struct tracking *t);
/* It will not hear them. */
void held_messages_drop(struct tracker *c);
