/* The keyspace: slots shared by all lcores; readers take no lock, writers take the slot's spinlock
 * (docs/internals/dataplane-rules.md, 9 to 19). The first 16,384 are the cluster's, and database 0;
 * each other database has a range of its own behind them. So whatever works on slots (locks,
 * claims, watching, expiry, eviction, snapshots) need not know of databases.
 *
 * struct keyspace is shared; struct ks is one lcore's handle to it (retired memory, sizes, random
 * numbers, what it holds locked). Every function belongs to the lcore of its handle.
 *
 * Time. The lcore sets now_ms in each loop iteration. Taking a lock reads the node's clock again,
 * because other lcores may have seen a key expire since. now_ms then stays fixed while the lock is
 * held, and likewise from ks_claim_enter() to ks_claim_leave().
 *
 * Locking. A command that writes, or reads an aggregate, runs between ks_lock…() and ks_unlock…().
 * Inside, functions marked [locked] see and change the slots that are held. Functions marked [read]
 * run without a lock (or inside one: they notice). Locks are taken in ascending slot order only. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "chain_table.h"
#include "check.h"
#include "entry.h"
#include "keyhash.h"
#include "slice.h"

/* Asserts that a write has not treated a key or field as absent without deleting it. Active in
 * every build that the tests use. */
#if defined(SW_TINY_SLICES) || defined(SW_SANITIZE)
#define CHECK_DELETED(expr) CHECK(expr)
#else
#define CHECK_DELETED(expr) ((void)0)
#endif

struct keyspace;
struct ks_cut;
struct ks;

struct key {
    struct slice name;
    uint64_t hash;
    uint16_t slot;
    /* 1 + the index at which ks_prefetch() has found the key in its bucket, or 0. It is only a
     * hint, which a lookup tries first. */
    uint8_t seen_at;
};

/* The slots of a database: first to first + mask. */
struct ks_database {
    uint16_t first, mask;
};
#define KS_DATABASE_0 ((struct ks_database){0, SLOTS - 1})
#define KS_SLOTS_MAX 65536
/* With 64 slots each, the fewest that the others have. */
#define KS_DATABASES_MAX (1 + (KS_SLOTS_MAX - SLOTS) / 64)

struct key key_in(struct ks_database in, struct slice name);
/* In database 0. */
static inline struct key key_of(struct slice name)
{
    return key_in(KS_DATABASE_0, name);
}
/* The same key in another one. False: it stands there already. */
static inline bool key_move(struct key *key, struct ks_database to)
{
    uint16_t was = key->slot;
    key->slot = (uint16_t)(to.first + (key_slot(key->name) & to.mask));
    return key->slot != was;
}

/* What the keyspace must know of an aggregate type; index enum obj_type; strings need none. */
struct object_ops {
    /* Frees at most budget elements; true when the object is gone. */
    bool (*free_some)(void *object, uint32_t budget);
    /* Bytes held outside the entry. Takes constant time. */
    size_t (*mem_bytes)(const void *object);
    /* The budget that freeing the whole object takes. */
    size_t (*parts)(const void *object);
    /* When the first of its parts expires, INT64_MAX: none; asked for ENC_…_TIMES only. NULL: no
     * value of the type has such parts. */
    int64_t (*due_ms)(const void *object);
};

/* The data is a copy of a primary's (follows), or our own. Of a copy no key is deleted or evicted
 * but by the primary; expired ones are hidden. In a write barrier. */
void ks_follow(struct keyspace *k, bool follows);
/* The same for a copy of another site's data. The data is our own if neither is set. */
void ks_follow_site(struct keyspace *k, bool follows);
/* The data is our own: a command that finds a time to have passed deletes the key. */
bool ks_is_own(const struct ks *ks);
/* The same, and keys whose time has come are deleted now, whoever meets them. */
bool ks_deletes_expired(const struct ks *ks);

/* databases: 1 to KS_DATABASES_MAX. */
struct keyspace *keyspace_new(const struct object_ops *const ops[OBJ_TYPES], unsigned databases);
/* Calls huge_pages_defer() with the slot tables of k. */
void ks_huge_pages_defer(struct keyspace *k);
/* No reader or writer may be left. Frees everything. */
void keyspace_free(struct keyspace *k);

struct ks {
    struct keyspace *shared;
    /* By number. SWAPDB changes them beside those who look at no key; ks_swaps() says when. */
    const _Atomic(struct ks_database) *databases;
    int64_t now_ms;
    bool follows_clock; /* clock_wall_ms(); if false, only the owner sets now_ms */
    /* A write command is running. Each key that it holds has passed ks_claim_allows(exclusive) or
     * ks_write_may_read(), so an expired one is deleted despite any later claim, pause or shield.
     * Copies would otherwise apply the command to the old value. */
    bool writes;
    bool master; /* expired keys are deleted here; false: only hidden; see ks_follow() */
    /* What runs is the primary's: for it a key is there until it says otherwise (Redis' rule). */
    bool applying;
    bool keeps_clocks; /* looking at a key is no use of it: its LRU or LFU clock stays */
    bool crowded;      /* ks_crowded() is worth a call; set by ks_reclaim() */
    /* What is changed may still be taken back: who watches it hears by ks_watch_settle(). */
    bool withholds;
    /* ks_get() or ks_get_many() said "absent" since a claim is in the way (claim.h): undo and ask
     * for it again. Cleared by the caller. */
    bool met_claim;
    /* A key was changed, expired or evicted; under its slot's lock. For keyspace events and the
     * replication log. May be NULL. */
    void (*on_delete)(void *arg, const struct key *key, int why);
    /* A key that was not there was stored; under its slot's lock. May be NULL. */
    void (*on_add)(void *arg, const struct key *key);
    /* A lookup that counts (no KS_READ_NO_STATS) found nothing. May be NULL. */
    void (*on_miss)(void *arg, const struct key *key);
    /* Somebody waits for the key with this type (ks_wait_add()): it was stored anew, or one that
     * had the type is gone, deleted or replaced by another; under its slot's lock. May be NULL. */
    void (*on_ready)(void *arg, const struct key *key, enum obj_type type);
    /* Something is about to change, by other means than expiry and eviction; under its slot's lock
     * or claim. Only after ks_tell_changes(). */
    void (*on_change)(void *arg, uint16_t slot);
    /* An expired key is treated as absent, but is not deleted now. May be NULL. */
    void (*on_hidden)(void *arg, const struct key *key);
    /* A key that clients may have in caches of their own (ks_track()) has changed: a bit for each
     * lcore that has some; or any key has, after ks_tell_keys(). Behind the change, under its
     * slot's lock or claim. */
    void (*on_tracked)(void *arg, const struct key *key, uint64_t lcores);
    /* Lcores whose clients still have it, since the change is their own; 0 for what time, or want of
     * memory, takes meanwhile. */
    uint64_t keeps_tracked;
    /* Asked when a key is about to expire or to be evicted: true: not now, expired ones are only
     * hidden. May be NULL. */
    bool (*is_paused)(void *arg);
    void *hook_arg;
    _Atomic(struct ks_cut *) *cut; /* of all lcores: cut.h */
    struct ks_private *p;
    /* Like on_tracked, for a key that ks_track_drop() has chosen. Its name is not known here. */
    void (*on_track_dropped)(void *arg, uint16_t slot, uint64_t fingerprint, uint64_t lcores);
};
enum ks_delete_why { KS_DELETE_EXPIRED, KS_DELETE_EVICTED };

/* Whether the handles call on_change. While nobody changes anything. */
void ks_tell_changes(struct keyspace *k, bool tell);
/* One more, or one less, wants on_tracked of all keys. What began to change before may go unheard:
 * whoever needs to know visits all lcores afterwards (session/clients/gather.h). */
void ks_tell_keys(struct keyspace *k, bool more);
/* Within on_delete: nobody else can have changed the key since the handle's owner began to change
 * it: it has locked or claimed the key itself, and not only to delete it. */
bool ks_owns(const struct ks *ks, const struct key *key);

/* The handle of lcore index (0 ≤ index < LCORES_MAX). The calling thread must be QSBR-registered.
 */
struct ks *ks_new(struct keyspace *k, unsigned index, uint64_t seed);
/* Hands over what is retired; waits for grace periods. */
void ks_free(struct ks *ks);

/* ---- prefetch: hints only, any garbage is harmless ---- */
/* First the slot (lock: its writer's line too), then the bucket, then the entry, each a burst of
 * keys behind the other. */
void ks_prefetch_slot(const struct ks *ks, const struct key *key, bool lock);
void ks_prefetch_bucket(const struct ks *ks, const struct key *key);
/* What may be the key's entry, or NULL: for the next two, in the same burst. It is what stood there
 * at one instant, with no part of an EXEC: also for ks_prefetched_value(). */
const struct entry *ks_prefetch_entry(const struct ks *ks, const struct key *key);
/* The object of an entry that may be an aggregate; then what its first word points to, which in all
 * types is where its elements begin. (An object that was stored once goes by the retire queue.) The
 * first returns true if the object is outside the entry; otherwise the second does nothing. */
bool ks_prefetch_object(const struct entry *e);
void ks_prefetch_elements(const struct entry *e);

/* ---- reading ---- */
enum ks_read_flags { KS_READ_NO_TOUCH = 1 /* no LRU/LFU update */, KS_READ_NO_STATS = 2 };

/* [read] The live entry of key or NULL; linearisable. Expired keys are absent (and deleted when the
 * lock is free). Strings only may be looked into without a lock; of aggregates only type, encoding,
 * expiry. The entry lives until the next quiescent state. */
const struct entry *ks_get(struct ks *ks, const struct key *key, unsigned flags);

/* [read] The same for n keys at one instant: out[i] belongs to keys[i]. */
void ks_get_many(struct ks *ks, const struct key *keys, unsigned n, const struct entry **out,
                 unsigned flags);

/* Returns the time from which to count the TTL of a key that was just read. It is not earlier than
 * the time of the key's writer, so the TTL never exceeds the one that was set. */
int64_t ks_time_ms(struct ks *ks);
/* Reads the clock although a lock or claim is held, and returns the time. Call it only before a
 * command begins. */
int64_t ks_time_renew(struct ks *ks);

/* ---- locking ---- */
/* One slot, for a change to one key. Nests inside ks_lock_many() of the same slot (then it does
 * nothing), so that the same handlers run alone and inside EXEC. */
/* True: claims have to do with the slot, ask ks_claim_allows() before a look at a key (claim.h). */
bool ks_lock(struct ks *ks, uint16_t slot);
void ks_unlock(struct ks *ks, uint16_t slot);
/* Several slots, for changes that others see all or none of: makes tx_seq odd. slots need not be
 * sorted or distinct; n ≤ KS_LOCK_MANY_MAX or all = true for the whole keyspace. Does not nest. */
#define KS_LOCK_MANY_MAX 256
bool ks_lock_many(struct ks *ks, const uint16_t *slots, unsigned n, bool all);
void ks_unlock_many(struct ks *ks);
bool ks_holds(const struct ks *ks, uint16_t slot);
bool ks_holds_none(const struct ks *ks);
/* Between ks_lock_many() and ks_unlock_many(): others see all changes of several keys, or none. */
bool ks_holds_many(const struct ks *ks);

/* ---- changing [locked] ---- */
/* The live entry or NULL; expired ones are deleted first. May be used to change an aggregate in
 * place, then call ks_changed(). */
struct entry *ks_find(struct ks *ks, const struct key *key, unsigned flags);
/* Checks a key that a write command is about to read but not change, and deletes it if it has
 * expired. Returns false if the command must wait: a claim excludes readers, or the key has expired
 * and has another reader, for which it may still exist. */
bool ks_write_may_read(struct ks *ks, const struct key *key);

/* New entries, not yet in the index: at most one allocation for small ones. NULL: out of memory
 * (the caller replies -OOM). expiry_ms or EXPIRY_NONE. */
struct entry *ks_entry_string(struct ks *ks, const struct key *key, struct slice value,
                              int64_t expiry_ms);
/* The same for a value that is known to be of at most ENTRY_EMBED_MAX bytes. */
struct entry *ks_entry_string_small(struct ks *ks, const struct key *key, struct slice value,
                                    int64_t expiry_ms);
/* As above but keeps encoding raw (results of APPEND, SETRANGE …). */
struct entry *ks_entry_string_raw(struct ks *ks, const struct key *key, struct slice value,
                                  int64_t expiry_ms);
/* As above with a given encoding that value suits: copies keep their source's, and the result of
 * INCRBYFLOAT is never ENC_INT. */
struct entry *ks_entry_string_as(struct ks *ks, const struct key *key, struct slice value,
                                 int64_t expiry_ms, enum obj_encoding enc);
struct entry *ks_entry_big(struct ks *ks, const struct key *key, struct bigstr *big,
                           int64_t expiry_ms);
struct entry *ks_entry_object(struct ks *ks, const struct key *key, enum obj_type type,
                              enum obj_encoding enc, void *object, int64_t expiry_ms);
/* old as it was in that state (entry_state()), though a write may have replaced it since, but not
 * before the caller's last quiescent state; of an aggregate with object, a copy that was made then
 * (strings: NULL). It takes changes back, so no limit holds it up, and the memory must be there
 * (CHECK). */
struct entry *ks_entry_again(struct ks *ks, const struct entry *old, uint32_t state, void *object);
/* Drops one that was never stored, with its large string; an object stays the caller's. */
void ks_entry_discard(struct ks *ks, struct entry *e);

/* Stores e under its key; the old entry, if any, is retired with its value. An LRU or LFU state is
 * inherited. One that has expired is deleted as such before. */
void ks_put(struct ks *ks, const struct key *key, struct entry *e);
/* The same for who takes a change back: nothing expires by that. */
void ks_put_back(struct ks *ks, const struct key *key, struct entry *e);
/* Stores e, which took over the object or bigstr of the old entry (RENAME, EXPIRE, new encoding):
 * only the old entry itself is retired. */
void ks_put_same_value(struct ks *ks, const struct key *key, struct entry *e);
/* Unlinks and retires; false: no such live key. */
bool ks_delete(struct ks *ks, const struct key *key);
/* Unlinks but keeps the value: the caller takes the object or bigstr over. */
bool ks_detach(struct ks *ks, const struct key *key);
/* Sets (EXPIRY_NONE: removes) the expiry; the value is not copied when it is large or an aggregate.
 * False: out of memory, nothing changed. */
bool ks_set_expiry(struct ks *ks, const struct key *key, int64_t expiry_ms);
/* An aggregate was changed in place: enc is its encoding now; delta its change in bytes. Wakes
 * watchers. */
void ks_changed(struct ks *ks, const struct key *key, enum obj_encoding enc, int64_t mem_delta);
/* Its size has changed, but not its value. */
void ks_resized(struct ks *ks, const struct key *key, int64_t mem_delta);

/* The same when nothing but its encoding is different: wakes nobody. */
void ks_converted(struct ks *ks, const struct key *key, enum obj_encoding enc, int64_t mem_delta);
/* If the key's entry still is e, a string, it is ENC_RAW from now on; that wakes nobody. */
void ks_string_unshare(struct ks *ks, const struct key *key, const struct entry *e);

/* Hands memory that lock-free readers may still look at to the retire queue. */
void ks_retire(struct ks *ks, void *memory, void (*destroy)(void *memory));

/* ---- whole keyspace ---- */
uint64_t ks_count(const struct keyspace *k);
uint64_t ks_expiring_count(const struct keyspace *k);
unsigned ks_databases(const struct keyspace *k);
uint32_t ks_slots(const struct keyspace *k); /* of all databases */
/* As many as the configuration asks for, and there can be. */
struct config;
unsigned ks_databases_wanted(const struct config *config);
struct ks_size {
    uint64_t keys, expiring;
};
struct ks_size ks_size(const struct keyspace *k, unsigned database); /* DBSIZE */
/* Of its keys: hashes of which fields have a time. */
uint64_t ks_timed(const struct keyspace *k, unsigned database);
/* Whose slot it is. */
unsigned ks_database_of(const struct keyspace *k, uint16_t slot);
/* SWAPDB: while no lcore looks at any key, or has one at hand. Who watches keys of the two, or
 * waits for some, must be moved. */
void ks_swap(struct keyspace *k, unsigned a, unsigned b);
/* The databases of k, which is empty and nobody else's yet, lie as those of live do, which has as
 * many. Any thread. */
void ks_lay_as(struct keyspace *k, struct keyspace *live);
bool ks_lies_as(const struct keyspace *k, const struct keyspace *other);
/* How often some came to lie elsewhere: a key found before stands elsewhere behind it. */
uint32_t ks_swaps(const struct keyspace *k);
/* How many keys were ever changed, each time; of all that FLUSHALL deletes, too. Any thread. */
uint64_t ks_changes(const struct keyspace *k);
/* Those by this handle. */
uint64_t ks_own_changes(const struct ks *ks);
uint32_t ks_slot_count(const struct keyspace *k, uint16_t slot);
/* FLUSHALL: every lcore sees an empty keyspace at one instant; the memory is freed in pieces.
 * Inside ks_lock_many(all) or outside any lock. */
void ks_flush_all(struct ks *ks);
/* [locked] FLUSHDB, for each slot of the database: all its keys are gone. Their memory counts as
 * used until it is freed, in pieces. */
void ks_flush_slot(struct ks *ks, uint16_t slot);
/* Stores new entries in a keyspace that only loaders know, without hooks and watchers. Several
 * handles may do so concurrently. How many; fewer than n when the key of the next one is there
 * already. */
unsigned ks_fill(struct ks *ks, struct ks_database in, struct entry *const *entries, unsigned n);
/* All of from, which no handle is left of, takes the place of all that is here: at one instant, and
 * some 0.7 ms long. from is empty then. Inside ks_lock_many(all), with no claim granted. Unless
 * it lies as those here (ks_lies_as()), the same holds as for ks_swap(). */
void ks_replace_all(struct ks *ks, struct keyspace *from);
/* One step, of some 4 us, of the search for a random live key: all zero before the first. Expired
 * keys that are met are deleted, unless a lock is held; after some tries it goes from bucket to
 * bucket, so that it ends. On a replica where all keys have an expiry it is content with an expired
 * one in the end, as Redis. FOUND: a copy in *name (malloc, the caller frees). */
struct ks_random {
    uint32_t tries;
    bool walks;
    uint16_t slot;       /* of the walk, … */
    uint32_t slots_left; /* … and those to come, with it; */
    uint64_t prefix;     /* hashes from here on */
};
enum ks_random_result { KS_RANDOM_FOUND, KS_RANDOM_EMPTY, KS_RANDOM_MORE, KS_RANDOM_NO_MEMORY };
enum ks_random_result ks_random(struct ks *ks, unsigned database, struct ks_random *search,
                                struct slice *name, uint8_t **owned);
/* SCAN: calls each() for every live entry of at most budget buckets from cursor on; the next
 * cursor, 0 at the end. An element that is there from the start of a full scan to its end is
 * returned at least once. */
uint64_t ks_scan(struct ks *ks, struct ks_database in, uint64_t cursor, uint32_t budget_buckets,
                 void (*each)(void *arg, const struct entry *e), void *arg);
/* The same within one slot (GETKEYSINSLOT, DIGEST); cursor 0 starts and ends. */
uint64_t ks_scan_slot(struct ks *ks, uint16_t slot, uint64_t cursor, uint32_t budget_buckets,
                      void (*each)(void *arg, const struct entry *e), void *arg);

/* ---- watching: a per-slot table under the slot's lock ---- */
struct ks_watch {
    struct chain_node node;       /* in the slot's table, by the key's hash: the key's first … */
    struct ks_watch *next, *prev; /* … with the others behind it */
    uint16_t slot;
    bool expired_at_watch; /* was logically expired then: its later deletion does not count */
    bool withheld;         /* changed, but that may be taken back: ks_watch_settle() */
    bool rest_dirty;       /* this watch and all later ones are dirty, so changes skip them */
    uint8_t *name;         /* copy of the key */
    size_t name_len;
    _Atomic(bool) *dirty; /* the session's flag: set by a change, cleared after ks_unwatch() */
};
void ks_watch(struct ks *ks, const struct key *key, struct ks_watch *w, _Atomic(bool) *dirty);
void ks_unwatch(struct ks *ks, struct ks_watch *w);
/* The key's changes since ks->withholds was set stay, or were taken back. */
void ks_watch_settle(struct ks *ks, const struct key *key, bool stay);
/* [locked] Returns true if the key has expired since ks_watch(), and is not deleted yet. */
bool ks_watch_has_expired(struct ks *ks, const struct ks_watch *w);
/* Behind ks_swap(): the key of that name stands in slot now. One that was or is there has changed.
 */
void ks_watch_move(struct ks *ks, struct ks_watch *w, uint16_t slot);

/* ---- tracking: a per-slot table under the slot's lock ---- */
/* The table stores no names: keys with the same slot and fingerprint count as one key. */
#define KS_FINGERPRINT_BITS 58
static inline uint64_t ks_fingerprint(const struct key *key)
{
    return key->hash & ((UINT64_C(1) << KS_FINGERPRINT_BITS) - 1);
}
/* Before a client reads the key to keep it in a cache of its own: the handle's lcore hears of the
 * next change. Only of that one; then it is to be called again.
 *
 * No change is missed. It and a write both take the slot's lock. If the write comes second, it
 * finds the key here. If it comes first, its change happens before the lock is given up, so before
 * the read behind this call, which returns the new value. */
void ks_track(struct ks *ks, const struct key *key);
/* The same for another lcore. */
void ks_track_for(struct ks *ks, const struct key *key, unsigned lcore);
/* Nobody on the handle's lcore has it any more. */
void ks_untrack(struct ks *ks, const struct key *key);
/* Keys that are tracked. Any thread. */
uint64_t ks_tracked(const struct keyspace *k);
/* One of them, chosen at random, counts as changed, though it is not. False: there is none. Outside
 * of any lock, as the next one. */
bool ks_track_drop(struct ks *ks);
/* The same for at most `most` keys of a slot. True: there are more. */
bool ks_track_drop_slot(struct ks *ks, uint16_t slot, uint32_t most);

/* ---- waiting: a per-slot table under the slot's lock ---- */
/* One client's interest in one key while it holds one type. Those of the same key and type stand in
 * the order in which they came, whichever lcores they are of. The memory is the caller's. */
struct ks_wait {
    struct ks_wait *next, *prev;
    struct ks_wait_queue *queue; /* NULL: in none */
    uint64_t sequence;           /* ascending within the queue */
    bool also_gone;              /* set by the caller: deleting the key ends the wait too */
};
/* Returns the numbers of distinct keys that clients watch or wait for. Any thread. */
struct ks_interest {
    uint32_t watched, waited;
    uint32_t waited_also_gone; /* keys with a waiter that has also_gone */
};
struct ks_interest ks_interest(const struct keyspace *k);
/* [locked] False: out of memory. */
bool ks_wait_add(struct ks *ks, const struct key *key, enum obj_type type, struct ks_wait *w);
void ks_wait_remove(struct ks *ks, uint16_t slot, struct ks_wait *w);
/* Databases lie elsewhere: the key of that name stands in key->slot now, no more in from. Those
 * that were in one queue stand in their order in the next, in whichever they move. True: the first
 * that moves there. Outside of any lock. */
bool ks_wait_move(struct ks *ks, uint16_t from, const struct key *key, enum obj_type type,
                  struct ks_wait *w);
/* Somebody waits for a key of the slot. [locked, or under a claim of a key of it] */
bool ks_wait_any(struct ks *ks, uint16_t slot);
/* [locked] The one that has waited longest, or NULL. */
struct ks_wait *ks_wait_first(struct ks *ks, const struct key *key, enum obj_type type);

/* ---- memory ---- */
/* Bytes of keys, values and indexes, without retired ones; retired bytes. Any thread. */
uint64_t ks_used_bytes(const struct keyspace *k);
uint64_t ks_retired_bytes(const struct keyspace *k);
/* Adds to the used bytes what lives outside entries (aggregates account themselves by ks_changed).
 */
void ks_account(struct ks *ks, int64_t delta);
/* Before a command that writes, when maxmemory is set or ks->crowded: true: memory that waits for
 * readers is near its bound; try again in the next round of the loop. Not for ever: when
 * none of it is freed for RETIRED_STALL_MS, commands go on until ks_retired_is_stuck(). */
#define RETIRED_STALL_MS 5000
bool ks_crowded(struct ks *ks);
/* Returns true if retired memory has reached its bound, and none has been freed for
 * RETIRED_STALL_MS. No further write may start then. One that has started is never stopped. */
bool ks_retired_is_stuck(struct ks *ks);
/* Before a command that may grow the data by some bytes: evicts by policy, with what is left of the
 * round's bounded number of steps (ks_evict()). Outside any lock. */
enum ks_room {
    KS_ROOM_FREE,
    KS_ROOM_LATER, /* eviction or freeing is behind: try again in the next round of the loop */
    KS_ROOM_NONE,  /* over maxmemory: the command gets -OOM */
};
enum ks_room ks_make_room(struct ks *ks, size_t bytes);
/* Its first step, which also works under a lock. Returns false if ks_make_room() may have work. */
bool ks_has_room(struct ks *ks, uint64_t maxmemory);
/* Of one key, for MEMORY USAGE. [locked] */
size_t ks_mem_usage(struct ks *ks, const struct entry *e);

/* ---- once per loop ---- */
/* Begins grace periods of full (or, when idle, partial) batches and frees those whose period has
 * passed, at most budget elements. */
enum ks_reclaimed {
    KS_RECLAIM_DONE,  /* nothing is retired */
    KS_RECLAIM_WAITS, /* for readers, or for a batch to fill or age: no reason to stay awake */
    KS_RECLAIM_MORE,  /* the budget, or the time for destructors, was used up */
};
enum ks_reclaimed ks_reclaim(struct ks *ks, bool idle, uint32_t budget);
/* Behind that and the lcore's quiescent state: if no other lcore is in the way, the next writes get
 * the memory of what was replaced in this round, while it is still in the cache. */
void ks_reuse(struct ks *ks);
/* Evicts on its own while the data is over maxmemory (it was lowered, or the policy began to
 * evict), with the steps that commands have left of this round, some 50 us in all; gives them those
 * of the next. True: there is more to evict at once. */
bool ks_evict(struct ks *ks);
/* Runs a slice of a pass that deletes expired keys, and returns their number. A bucket chain and a
 * deletion each cost about two of the budget. due.h has the version that includes hash fields. */
uint32_t ks_expire_cycle(struct ks *ks, uint32_t budget_buckets);
/* Returns true while a value has expiring parts, and for up to ten minutes more. Any thread. */
bool ks_may_have_times(const struct keyspace *k);
/* Estimates from recent samples of the keys with a TTL; 0 without such keys. Any thread. */
struct ks_expiry_means {
    double ttl_ms; /* of the database */
    double stale;  /* of all: 0 to 1: had expired */
};
struct ks_expiry_means ks_expiry_means(const struct keyspace *k, unsigned database);

/* Invariants of one slot, for tests and fuzzers. [locked] */
void ks_validate_slot(struct ks *ks, uint16_t slot);
