#define OPENSSL_API_COMPAT 0x10100000L /* for SHA1_Update(), whose state is on the stack */
#include "script_store.h"
#include <openssl/sha.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "handler.h"
#include "metrics.h"

/* Evictions that the store remembers. An lcore applies this many in about 100 us. */
#define EVICTIONS_KEPT 256

enum { CHANGE_FLUSH = 1, CHANGE_LOADS = 2 };

/* The scripts of one kind. */
struct eviction_queue {
    struct script *oldest, *newest;
    uint64_t count, bytes;
};

struct script_store {
    pthread_mutex_t lock;
    struct chain_table table;
    _Atomic(uint64_t) generation, evictions, count, bytes; /* written under the lock */
    _Atomic(uint64_t) vm_bytes;
    struct eviction_queue queues[SCRIPT_KINDS];
    uint64_t queue_bytes_max; /* of SCRIPT_CACHED */
    bool flush_unlogged;
    bool logging;             /* a change has been taken, and may not be in the log yet */
    _Atomic(uint8_t) changes; /* a summary of the above, for readers without the lock */
    char evicted[EVICTIONS_KEPT][SCRIPT_SHA_LEN]; /* a ring, by the eviction's number */
};

struct script_store *script_store_new(unsigned lcores)
{
    struct script_store *store = calloc(1, sizeof(*store));
    if (!store)
        return NULL;
    pthread_mutex_init(&store->lock, NULL);
    store->queue_bytes_max = lcores * SCRIPT_EVAL_LCORE_BYTES;
    if (store->queue_bytes_max < SCRIPT_EVAL_BYTES_MAX)
        store->queue_bytes_max = SCRIPT_EVAL_BYTES_MAX;
    return store;
}

/* The release orders a change's placement in the log before the summary that no longer shows the
 * change. */
static void unlock_changed(struct script_store *store)
{
    uint8_t changes = store->flush_unlogged || store->logging ? CHANGE_FLUSH : 0;
    if (store->queues[SCRIPT_PINNED].count > 0)
        changes |= CHANGE_LOADS;
    atomic_store_explicit(&store->changes, changes, memory_order_release);
    pthread_mutex_unlock(&store->lock);
}

void script_hold(struct script *script)
{
    atomic_fetch_add_explicit(&script->users, 1, memory_order_relaxed);
}

void script_release(struct script *script)
{
    if (atomic_fetch_sub_explicit(&script->users, 1, memory_order_acq_rel) == 1)
        free(script);
}

void script_store_free(struct script_store *store)
{
    if (!store)
        return;
    script_store_flush(store, NULL);
    pthread_mutex_destroy(&store->lock);
    free(store);
}

/* Bytes hashed between two calls of pace(): about 60 us. */
#define DIGEST_CHUNK_BYTES 65536

void script_digest_paced(struct slice text, char sha[SCRIPT_SHA_LEN + 1], void (*pace)(void *arg),
                         void *arg)
{
    static const char digits[] = "0123456789abcdef";
    uint8_t hash[SHA_DIGEST_LENGTH];
    SHA_CTX digest;
    SHA1_Init(&digest);
    for (; text.len > DIGEST_CHUNK_BYTES; pace(arg)) {
        SHA1_Update(&digest, text.data, DIGEST_CHUNK_BYTES);
        text = slice_from(text.data + DIGEST_CHUNK_BYTES, text.len - DIGEST_CHUNK_BYTES);
    }
    SHA1_Update(&digest, text.data, text.len);
    SHA1_Final(hash, &digest);
    for (unsigned i = 0; i < sizeof(hash); i++) {
        sha[2 * i] = digits[hash[i] >> 4];
        sha[2 * i + 1] = digits[hash[i] & 15];
    }
    sha[SCRIPT_SHA_LEN] = '\0';
}

static void pace_nothing(void *arg)
{
    (void)arg;
}

void script_digest(struct slice text, char sha[SCRIPT_SHA_LEN + 1])
{
    script_digest_paced(text, sha, pace_nothing, NULL);
}

static struct script *find(const struct script_store *store, const char *sha)
{
    for (struct chain_node *n = chain_first(&store->table, script_sha_hash(sha)); n;
         n = chain_next(n)) {
        struct script *script = container_from(n, struct script, node);
        if (memcmp(script->sha, sha, SCRIPT_SHA_LEN) == 0)
            return script;
    }
    return NULL;
}

bool script_sha_lower(struct slice sha, char lower[SCRIPT_SHA_LEN])
{
    if (sha.len != SCRIPT_SHA_LEN)
        return false;
    for (unsigned i = 0; i < SCRIPT_SHA_LEN; i++)
        lower[i] =
            (char)(sha.data[i] >= 'A' && sha.data[i] <= 'Z' ? sha.data[i] | 0x20 : sha.data[i]);
    return true;
}

struct script *script_find(struct script_store *store, struct slice sha)
{
    char lower[SCRIPT_SHA_LEN];
    if (!script_sha_lower(sha, lower))
        return NULL;
    pthread_mutex_lock(&store->lock);
    struct script *script = find(store, lower);
    if (script)
        script_hold(script);
    pthread_mutex_unlock(&store->lock);
    return script;
}

struct script *script_new(struct slice text, const char sha[SCRIPT_SHA_LEN + 1], uint32_t flags,
                          uint32_t body_at)
{
    struct script *script = malloc(sizeof(*script) + text.len + 1);
    if (!script)
        return NULL;
    *script = (struct script){.flags = flags, .body_at = body_at, .len = text.len};
    atomic_init(&script->users, 1);
    memcpy(script->sha, sha, SCRIPT_SHA_LEN + 1);
    memcpy(script->text, text.data, text.len);
    script->text[text.len] = '\0';
    script->node.hash = script_sha_hash(sha);
    return script;
}

static void size_add(struct script_store *store, int64_t count, int64_t bytes)
{
    atomic_fetch_add_explicit(&store->count, (uint64_t)count, memory_order_relaxed);
    atomic_fetch_add_explicit(&store->bytes, (uint64_t)bytes, memory_order_relaxed);
}

static uint64_t script_bytes(const struct script *script)
{
    return sizeof(*script) + script->len + 1;
}

static void queue_push(struct eviction_queue *q, struct script *script)
{
    script->older = q->newest;
    script->newer = NULL;
    *(q->newest ? &q->newest->newer : &q->oldest) = script;
    q->newest = script;
    q->count++;
    q->bytes += script_bytes(script) + script->copy_bytes;
}

static void queue_remove(struct eviction_queue *q, struct script *script)
{
    *(script->older ? &script->older->newer : &q->oldest) = script->newer;
    *(script->newer ? &script->newer->older : &q->newest) = script->older;
    q->count--;
    q->bytes -= script_bytes(script) + script->copy_bytes;
}

static void evict(struct script_store *store, struct script *script)
{
    uint64_t number = atomic_load_explicit(&store->evictions, memory_order_relaxed);
    chain_table_remove(&store->table, &script->node);
    size_add(store, -1, -(int64_t)script_bytes(script));
    memcpy(store->evicted[number % EVICTIONS_KEPT], script->sha, SCRIPT_SHA_LEN);
    atomic_store_explicit(&store->evictions, number + 1, memory_order_release);
    metric_inc(evicted_scripts);
}

/* Evicts scripts until one more of that size fits. Returns them, linked by .older, for the caller
 * to release outside the lock. */
static struct script *evict_for(struct script_store *store, uint64_t bytes)
{
    struct eviction_queue *q = &store->queues[SCRIPT_CACHED];
    struct script *evicted = NULL;
    uint64_t chances = q->count; /* bounded: other lcores may keep calling every script */
    while (q->oldest &&
           (q->count >= SCRIPT_EVAL_COUNT_MAX || q->bytes + bytes > store->queue_bytes_max)) {
        struct script *script = q->oldest;
        queue_remove(q, script);
        if (chances > 0 && atomic_exchange_explicit(&script->called, false, memory_order_relaxed)) {
            chances--;
            queue_push(q, script);
            continue;
        }
        evict(store, script);
        script->older = evicted;
        evicted = script;
    }
    return evicted;
}

static void list_release(struct script *list, struct call *c)
{
    for (struct script *next; list; list = next) {
        next = list->older;
        script_release(list);
        if (c)
            call_pace(c, 4);
    }
}

static void kind_raise(struct script_store *store, struct script *script, enum script_kind kind)
{
    if (script->kind >= kind)
        return;
    queue_remove(&store->queues[script->kind], script);
    script->kind = kind;
    queue_push(&store->queues[kind], script);
}

struct script *script_add(struct script_store *store, struct script *script, enum script_kind kind)
{
    struct script *evicted = NULL;
    pthread_mutex_lock(&store->lock);
    struct script *stored = find(store, script->sha);
    if (!stored && chain_table_add(&store->table, &script->node)) {
        stored = script;
        script_hold(stored); /* for the store */
        size_add(store, 1, (int64_t)script_bytes(stored));
        evicted = kind == SCRIPT_CACHED ? evict_for(store, script_bytes(stored)) : NULL;
        queue_push(&store->queues[SCRIPT_CACHED], stored);
    }
    if (stored) {
        kind_raise(store, stored, kind);
        script_hold(stored);
    }
    unlock_changed(store);
    list_release(evicted, NULL);
    script_release(script);
    return stored;
}

void script_count_copy(struct script_store *store, struct script *script, unsigned lcore,
                       uint64_t bytes)
{
    const uint64_t bit = UINT64_C(1) << lcore;
    struct script *evicted = NULL;
    pthread_mutex_lock(&store->lock);
    if (script->kind == SCRIPT_CACHED && !(script->copy_lcores & bit) &&
        find(store, script->sha) == script) {
        queue_remove(&store->queues[SCRIPT_CACHED], script);
        script->copy_lcores |= bit;
        script->copy_bytes += bytes;
        evicted = evict_for(store, script_bytes(script) + script->copy_bytes);
        queue_push(&store->queues[SCRIPT_CACHED], script);
    }
    pthread_mutex_unlock(&store->lock);
    list_release(evicted, NULL);
}

bool script_pin(struct script_store *store, const char *sha)
{
    pthread_mutex_lock(&store->lock);
    struct script *script = find(store, sha);
    if (script)
        kind_raise(store, script, SCRIPT_PINNED);
    unlock_changed(store);
    return script != NULL;
}

uint64_t script_store_evictions(const struct script_store *store)
{
    return atomic_load_explicit(&store->evictions, memory_order_acquire);
}

bool script_store_evicted(struct script_store *store, uint64_t number, char sha[SCRIPT_SHA_LEN])
{
    pthread_mutex_lock(&store->lock);
    bool known = script_store_evictions(store) - number <= EVICTIONS_KEPT;
    if (known)
        memcpy(sha, store->evicted[number % EVICTIONS_KEPT], SCRIPT_SHA_LEN);
    pthread_mutex_unlock(&store->lock);
    return known;
}

static void flush_and_unlock(struct script_store *store, struct call *c)
{
    struct chain_table old = store->table;
    store->table = (struct chain_table){0};
    memset(store->queues, 0, sizeof(store->queues));
    atomic_store_explicit(&store->count, 0, memory_order_relaxed);
    atomic_store_explicit(&store->bytes, 0, memory_order_relaxed);
    atomic_fetch_add_explicit(&store->generation, 1, memory_order_release);
    unlock_changed(store);
    uint32_t at = UINT32_MAX;
    for (struct chain_node *n; (n = chain_table_take(&old, &at));) {
        script_release(container_from(n, struct script, node));
        if (c)
            call_pace(c, 4);
    }
}

void script_store_flush(struct script_store *store, struct call *c)
{
    pthread_mutex_lock(&store->lock);
    flush_and_unlock(store, c);
}

void script_store_flush_logged(struct script_store *store, struct call *c, bool always)
{
    pthread_mutex_lock(&store->lock);
    store->flush_unlogged |= always || store->queues[SCRIPT_REPLICATED].count > 0;
    flush_and_unlock(store, c);
}

void script_store_drop(struct script_store *store, struct call *c, enum script_kind first,
                       enum script_kind last)
{
    struct script *dropped = NULL;
    pthread_mutex_lock(&store->lock);
    uint64_t count = 0;
    for (unsigned kind = first; kind <= last; kind++)
        count += store->queues[kind].count;
    if (count > 0 && count == store->table.count) { /* takes constant time under the lock */
        flush_and_unlock(store, c);
        return;
    }
    for (unsigned kind = first; kind <= last; kind++) {
        for (struct script *script; (script = store->queues[kind].oldest); dropped = script) {
            queue_remove(&store->queues[kind], script);
            chain_table_remove(&store->table, &script->node);
            size_add(store, -1, -(int64_t)script_bytes(script));
            script->older = dropped;
        }
    }
    if (dropped)
        atomic_fetch_add_explicit(&store->generation, 1, memory_order_release);
    unlock_changed(store);
    list_release(dropped, c);
}

bool script_store_has_change(const struct script_store *store, bool loads)
{
    return atomic_load_explicit(&store->changes, memory_order_acquire) &
           (loads ? CHANGE_FLUSH | CHANGE_LOADS : CHANGE_FLUSH);
}

bool script_store_take_change(struct script_store *store, bool loads, struct script **script)
{
    pthread_mutex_lock(&store->lock);
    *script = loads && !store->flush_unlogged ? store->queues[SCRIPT_PINNED].oldest : NULL;
    if (*script) {
        kind_raise(store, *script, SCRIPT_REPLICATED);
        script_hold(*script);
    }
    bool taken = store->logging = store->flush_unlogged || *script;
    store->flush_unlogged = false;
    unlock_changed(store);
    return taken;
}

bool script_store_each_replicated(struct script_store *store,
                                  void (*each)(void *arg, struct slice text), void *arg)
{
    pthread_mutex_lock(&store->lock);
    for (const struct script *s = store->queues[SCRIPT_REPLICATED].oldest; s; s = s->newer)
        each(arg, slice_from(s->text, s->len));
    bool logged = !store->flush_unlogged;
    pthread_mutex_unlock(&store->lock);
    return logged;
}

uint64_t script_store_generation(const struct script_store *store)
{
    return atomic_load_explicit(&store->generation, memory_order_acquire);
}

void script_store_vm(struct script_store *store, int64_t bytes)
{
    atomic_fetch_add_explicit(&store->vm_bytes, (uint64_t)bytes, memory_order_relaxed);
}

struct script_store_size script_store_size(const struct script_store *store)
{
    return (struct script_store_size){
        .count = atomic_load_explicit(&store->count, memory_order_relaxed),
        .bytes = atomic_load_explicit(&store->bytes, memory_order_relaxed),
        .vm_bytes = atomic_load_explicit(&store->vm_bytes, memory_order_relaxed),
    };
}
