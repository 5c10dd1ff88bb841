/* Active expiry, as the higher layers of the keyspace use it. Owner: the lcore of ks. */
#pragma once
#include "ks_access.h"

/* Deletes the expired keys of a chain, where the slot's lock is free. No lock is held. */
struct chain_expired {
    uint32_t seen; /* with an expiry */
    uint32_t stale, deleted;
    double ttl_ms;    /* of the others, together */
    int64_t first_ms; /* earliest expiry time of the keys that remain, or INT64_MAX */
};
struct chain_expired chain_expire(struct ks *ks, const struct bucket *b, uint16_t slot);
/* The same for a reader that has met one, unless a lock is held: deleting takes one. */
void chain_tidy(struct ks *ks, const struct bucket *b, uint16_t slot);

/* All of the slot came from another keyspace. */
void due_take_slot(struct ks *ks, const struct keyspace *from, uint16_t slot);
