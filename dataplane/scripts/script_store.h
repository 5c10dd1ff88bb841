/* The node's script cache: source text and metadata by SHA-1 digest, filled by EVAL and SCRIPT
 * LOAD. Each lcore compiles the scripts that it runs (script_state.h).
 *
 * Any thread; a mutex is held for a few hundred nanoseconds. SCRIPT FLUSH starts a new generation,
 * and lcores check the generation before they use a compiled script.
 *
 * Scripts that only EVAL has cached are evicted beyond SCRIPT_EVAL_COUNT_MAX, or when their texts
 * and compiled copies exceed SCRIPT_EVAL_BYTES_MAX: the oldest first, with a second chance for
 * those that were called again.
 * Other scripts stay. Evictions are numbered, and each lcore applies them to its compiled scripts
 * before its next lookup. A run that can yield holds its own reference. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "chain_table.h"
#include "slice.h"

#define SCRIPT_SHA_LEN 40
#define SCRIPT_EVAL_COUNT_MAX 10000
#define SCRIPT_EVAL_BYTES_MAX ((uint64_t)16 << 20) /* the newest script stays, however large */
/* With many lcores, the bound is this much for each, because each has its own compiled copies. */
#define SCRIPT_EVAL_LCORE_BYTES ((uint64_t)4 << 20)

enum script_flags {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_CROSS_SLOT = 1 << 4,
    SCRIPT_PLAIN = 1 << 5,    /* no "#!lua" line: the rules before Redis 7.0 apply */
    SCRIPT_FUNCTION = 1 << 6, /* a library function; text is its name */
};

/* How a script is kept. It only ever moves down this list. */
enum script_kind {
    SCRIPT_CACHED,     /* may be evicted */
    SCRIPT_PINNED,     /* stays until SCRIPT FLUSH */
    SCRIPT_REPLICATED, /* also belongs to the data set: it is in the log and in snapshots */
    SCRIPT_KINDS,
};

/* The keys that a script accesses, which decide what its next run holds. */
enum script_reach {
    REACH_UNKNOWN, /* no run has finished */
    REACH_KEYS,    /* its declared keys */
    REACH_SLOTS,   /* other keys too, but only in the slots of those */
    REACH_ANY,
};

struct script {
    struct chain_node node;
    struct script *older, *newer; /* the queue of its kind; under the store's lock */
    enum script_kind kind;        /* under the lock too */
    uint64_t copy_lcores;         /* a bit for each lcore that has compiled it; the same */
    uint64_t copy_bytes;          /* of all those copies */
    _Atomic(bool) called;         /* since it last entered that queue */
    _Atomic(uint32_t) users;      /* reference count: the store, compiled copies, runs */
    char sha[SCRIPT_SHA_LEN + 1];
    uint32_t flags; /* enum script_flags */
    /* enum script_reach: the widest of its runs so far. A relaxed hint, because a run checks each
     * access anyway. */
    _Atomic(uint8_t) reach;
    uint32_t body_at; /* offset of the code, after the "#!lua …" line */
    size_t len;
    char text[]; /* NUL-terminated; len excludes the NUL */
};

/* Returns the function name or the digest, for error messages. */
static inline const char *script_name(const struct script *script)
{
    return script->flags & SCRIPT_FUNCTION ? script->text : script->sha;
}

/* Gives the script a second chance at eviction. Any thread, without the lock. */
static inline void script_touch(struct script *script)
{
    /* keeps the cache line shared */
    if (!atomic_load_explicit(&script->called, memory_order_relaxed))
        atomic_store_explicit(&script->called, true, memory_order_relaxed);
}

struct call;
struct script_store;
struct script_store *script_store_new(unsigned lcores);
void script_store_free(struct script_store *store);

/* Finds a script by its 40-digit hexadecimal digest, in any case. Returns a reference that the
 * caller must release, or NULL if the script is unknown. */
struct script *script_find(struct script_store *store, struct slice sha);
/* Creates a script with one reference, the caller's. Returns NULL if out of memory. */
struct script *script_new(struct slice text, const char sha[SCRIPT_SHA_LEN + 1], uint32_t flags,
                          uint32_t body_at);
/* Adds a script from script_new() and takes over the caller's reference. Returns a reference to the
 * stored script with that digest, which may be an earlier one, or NULL if out of memory. */
struct script *script_add(struct script_store *store, struct script *script, enum script_kind kind);
/* Exempts the script with that digest from eviction. Returns false if the store has none. */
bool script_pin(struct script_store *store, const char *sha);
/* Counts an lcore's compiled copy towards the cache's bound, which may evict other scripts. */
void script_count_copy(struct script_store *store, struct script *script, unsigned lcore,
                       uint64_t bytes);
/* Take and drop a reference. Dropping the last one frees the script. */
void script_hold(struct script *script);
void script_release(struct script *script);
/* Removes all scripts. Yields while freeing if the call is time-sliced; c may be NULL. */
void script_store_flush(struct script_store *store, struct call *c);
/* The same for the scripts of the kinds from first to last. */
void script_store_drop(struct script_store *store, struct call *c, enum script_kind first,
                       enum script_kind last);
uint64_t script_store_generation(const struct script_store *store);
/* The number of scripts evicted so far. */
uint64_t script_store_evictions(const struct script_store *store);
/* Copies the digest of the eviction with that number, counted from 0. Returns false if the store no
 * longer remembers it. */
bool script_store_evicted(struct script_store *store, uint64_t number, char sha[SCRIPT_SHA_LEN]);

/* ---- changes for the replication log (commands/scripts/script_log.h) ---- */

/* Like script_store_flush(). The flush becomes a change if `always` is set or it removes a
 * replicated script. */
void script_store_flush_logged(struct script_store *store, struct call *c, bool always);
/* Returns true until each flush, and with `loads` each pinned script, is in the log. No lock. */
bool script_store_has_change(const struct script_store *store, bool loads);
/* Takes the oldest change. *script is NULL for a flush, or a reference to a script that is
 * replicated from now on. Log the change and call this again; it returns false if none is left.
 * Callers must exclude each other. */
bool script_store_take_change(struct script_store *store, bool loads, struct script **script);
/* Calls each() for the replicated scripts, under the lock. Returns false if the log has other
 * scripts, because a flush has not been taken yet. */
bool script_store_each_replicated(struct script_store *store,
                                  void (*each)(void *arg, struct slice text), void *arg);

struct script_store_size {
    uint64_t count, bytes;
    uint64_t vm_bytes; /* Lua memory of all lcores, as they last reported it */
};
/* Adds the change in an lcore's Lua memory, which may be negative, to vm_bytes. */
void script_store_vm(struct script_store *store, int64_t bytes);
struct script_store_size script_store_size(const struct script_store *store);

/* Converts a client-supplied digest to lower case. Returns false if its length is wrong. */
bool script_sha_lower(struct slice sha, char lower[SCRIPT_SHA_LEN]);
/* For tables: the digest is already well distributed, so its first characters suffice. */
static inline uint64_t script_sha_hash(const char *sha)
{
    uint64_t hash;
    memcpy(&hash, sha, sizeof(hash));
    return hash * UINT64_C(0x9e3779b97f4a7c15) >> 16;
}

/* Writes the SHA-1 of text as 40 lower-case digits and a NUL. */
void script_digest(struct slice text, char sha[SCRIPT_SHA_LEN + 1]);
/* The same in chunks, calling pace(arg) between them. pace() may raise a Lua error: nothing needs
 * cleaning up. */
void script_digest_paced(struct slice text, char sha[SCRIPT_SHA_LEN + 1], void (*pace)(void *arg),
                         void *arg);
