/* How handlers get at the hash under their key, and what they see of it: not the fields whose time
 * has passed (hash.h). One that changes it has those deleted first, so that it need not care. */
#pragma once
#include "aggregate.h"
#include "field_expiry.h"
#include "hash.h"

/* As aggregate_find(), to read. */
static inline bool hash_find(struct call *c, struct aggregate *a)
{
    return aggregate_find(c, &c->keys[0], OBJ_HASH, a);
}

/* The slow half. */
bool hash_delete_expired(struct call *c, struct aggregate *a);

/* Behind hash_find(), before a change; a->object may be NULL afterwards. False: return. */
static inline bool hash_enter(struct call *c, struct aggregate *a)
{
    return likely_true(!a->object || !hash_has_times(a->object)) || hash_delete_expired(c, a);
}

/* As aggregate_open(). */
static inline bool hash_open(struct call *c, struct aggregate *a)
{
    if (!aggregate_open(c, &c->keys[0], OBJ_HASH, a))
        return false;
    if (likely_true(!hash_has_times(a->object)))
        return true;
    return hash_delete_expired(c, a) && (a->object || aggregate_open(c, &c->keys[0], OBJ_HASH, a));
}

/* Replicas hear of a field's time, which HSET has taken away there. */
void hash_propagate_ttl(struct call *c, const struct hash *h, struct slice field);
