/* The node's scripts by their SHA-1, as EVAL and SCRIPT LOAD left them: text and what is known of
 * it. Each lcore compiles what it runs (script_state.h).
 *
 * Any thread; a lock is held for some hundred nanoseconds. SCRIPT FLUSH begins a new generation:
 * lcores compare it before they trust what they have compiled.
 *
 * Scripts that only EVAL has cached are evicted beyond SCRIPT_EVAL_COUNT_MAX or
 * SCRIPT_EVAL_BYTES_MAX: the oldest first, with a second chance for those that were called again.
 * Pinned scripts stay. Evictions are numbered, and each lcore applies them to its compiled scripts
 * before its next lookup. A running script holds its own reference. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "chain_table.h"
#include "slice.h"

#define SCRIPT_SHA_LEN 40
#define SCRIPT_EVAL_COUNT_MAX 10000
#define SCRIPT_EVAL_BYTES_MAX ((uint64_t)16 << 20) /* the newest script stays, however large */

enum script_flags {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_CROSS_SLOT = 1 << 4,
    SCRIPT_PLAIN = 1 << 5,    /* says nothing of itself ("#!lua"): the rules before Redis 7.0 */
    SCRIPT_FUNCTION = 1 << 6, /* of a library, whose text is the function's name */
};

struct script {
    struct chain_node node;
    struct script *older, *newer; /* eviction queue; under the store's lock, as is pinned */
    bool pinned;
    _Atomic(bool) called;    /* since it last entered that queue */
    _Atomic(uint32_t) users; /* the store, lcores that have it compiled */
    char sha[SCRIPT_SHA_LEN + 1];
    uint32_t flags; /* enum script_flags */
    /* It has run, and touched only keys that it had declared; or others, too. */
    _Atomic(bool) clean, reaches;
    uint32_t body_at; /* behind "#!lua …" */
    size_t len;
    char text[]; /* ends with a NUL that len does not count */
};

/* For errors. */
static inline const char *script_name(const struct script *script)
{
    return script->flags & SCRIPT_FUNCTION ? script->text : script->sha;
}

/* Gives the script a second chance at eviction. Any thread, without the lock. */
static inline void script_touch(struct script *script)
{
    if (!atomic_load_explicit(&script->called, memory_order_relaxed)) /* keeps the line shared */
        atomic_store_explicit(&script->called, true, memory_order_relaxed);
}

struct call;
struct script_store;
struct script_store *script_store_new(void);
void script_store_free(struct script_store *store);

/* sha: 40 hexadecimal digits of any case. NULL: unknown. The result is the caller's to release. */
struct script *script_find(struct script_store *store, struct slice sha);
/* One user: the caller. NULL: out of memory. */
struct script *script_new(struct slice text, const char sha[SCRIPT_SHA_LEN + 1], uint32_t flags,
                          uint32_t body_at);
/* Adds a script from script_new(), and takes over the caller's hold. Returns the stored script with
 * that digest, which the caller must release: it may be an earlier one. NULL: out of memory. */
struct script *script_add(struct script_store *store, struct script *script, bool pin);
/* Exempts the script with that digest from eviction. Returns false if the store has none. */
bool script_pin(struct script_store *store, const char *sha);
/* One more user. */
void script_hold(struct script *script);
void script_release(struct script *script);
/* SCRIPT FLUSH, in pieces where the call runs in pieces; NULL: for the end of the node. */
void script_store_flush(struct script_store *store, struct call *c);
uint64_t script_store_generation(const struct script_store *store);
/* The number of scripts evicted so far. */
uint64_t script_store_evictions(const struct script_store *store);
/* Copies the digest of the eviction with that number, counted from 0. Returns false if it is too
 * long ago. */
bool script_store_evicted(struct script_store *store, uint64_t number, char sha[SCRIPT_SHA_LEN]);

struct script_store_size {
    uint64_t count, bytes;
    uint64_t vm_bytes; /* of all lcores' Lua, as they have told */
};
/* An lcore's Lua has taken so much more, or has given it back. */
void script_store_vm(struct script_store *store, int64_t bytes);
struct script_store_size script_store_size(const struct script_store *store);

/* A client's digest as it is kept. False: it is none. */
bool script_sha_lower(struct slice sha, char lower[SCRIPT_SHA_LEN]);
/* Forty lower-case digits and a NUL. */
void script_digest(struct slice text, char sha[SCRIPT_SHA_LEN + 1]);
/* The same in pieces, with pace(arg) between them, which may leave for good. */
void script_digest_paced(struct slice text, char sha[SCRIPT_SHA_LEN + 1], void (*pace)(void *arg),
                         void *arg);
