/* Access to the hash stored under a command's key. Expired fields are invisible to readers
 * (hash.h). For writers they are deleted first, so a handler that modifies the hash never
 * encounters them. */
#pragma once
#include "aggregate.h"
#include "field_expiry.h"
#include "gate.h"
#include "hash.h"
#include "table_prefetch.h"

/* Like aggregate_find(), for reading. */
static inline bool hash_find(struct call *c, struct aggregate *a)
{
    bool found = aggregate_find(c, &c->keys[0], OBJ_HASH, a);
    if (gate_holds(c->worker) && found && a->object)
        gate_reads_hash(c->worker, a->key, a->object);
    return found;
}

/* Slow path of hash_enter() and hash_open(). */
bool hash_delete_expired(struct call *c, struct aggregate *a);

/* Deletes expired fields. Call it after hash_find() and before a modification; a->object may be
 * NULL afterwards. If it returns false, the handler must return. */
static inline bool hash_enter(struct call *c, struct aggregate *a)
{
    return likely_true(!a->object || !hash_has_times(a->object)) || hash_delete_expired(c, a);
}

/* Like aggregate_open(), but deletes expired fields first. */
static inline bool hash_open(struct call *c, struct aggregate *a)
{
    if (!aggregate_open(c, &c->keys[0], OBJ_HASH, a))
        return false;
    if (likely_true(!hash_has_times(a->object)))
        return true;
    return hash_delete_expired(c, a) && (a->object || aggregate_open(c, &c->keys[0], OBJ_HASH, a));
}

/* Replies with the value that a field has at now_ms, or with null. h may be NULL. */
void hash_reply_value(struct call *c, const struct hash *h, struct hash_cursor *at, int64_t now_ms,
                      struct slice field);

/* Propagates a field's TTL after a propagated HSET, which clears it on replicas. */
void hash_propagate_ttl(struct call *c, const struct hash *h, struct slice field);
