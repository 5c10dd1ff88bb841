/* Deletion of expired hash fields.
 *
 * Reads skip expired fields (hash.h). A write to a hash deletes them first. Each lcore also runs
 * active expiry (due.h), which deletes a hash when its last field expires.
 * Deletions reach replicas and the AOF as HDEL, and subscribers as "hexpired". A replica deletes
 * fields only on its primary's command.
 *
 * Owner: the lcore of the worker. */
#pragma once
#include <stdint.h>
#include "handler.h"
#include "hash.h"
#include "worker.h"

/* Returns the time to pass to the hash functions that end in _seen. Commands from the primary see
 * every field until the primary deletes it. */
static inline int64_t hash_now(const struct call *c)
{
    return call_is_applied(c) ? HASH_SEE_ALL : c->ks->now_ms;
}

/* [locked] Deletes up to 32 expired fields, and the key if the hash becomes empty. Returns the
 * number of fields deleted. Unless that is 0, the key's entry e may have been replaced. */
uint32_t fields_expire(struct worker *w, const struct key *key, const struct entry *e);

enum expired_step {
    EXPIRED_GONE,  /* neither the key nor any of its fields is left to delete */
    EXPIRED_MORE,  /* some fields were deleted, and more are left */
    EXPIRED_LATER, /* a claim or a pause is in the way */
};
/* Deletes the key if it has expired, or else some of its expired fields. No lock may be held. */
enum expired_step expired_delete_step(struct worker *w, const struct key *key);

/* Runs ks_due_cycle() for fields, keys and streams. Returns the number of deletions. */
uint32_t field_expiry_cycle(struct worker *w, uint32_t budget);
