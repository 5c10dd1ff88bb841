/* Expiry, as the higher layers of the keyspace use it. Owner: the lcore of ks. */
#pragma once
#include "ks_access.h"

/* ---- expire.c ---- */
/* [locked] Deletes the key if it exists and has expired. Returns true if it was deleted. */
bool key_expire(struct ks *ks, const struct key *key);
/* For a reader that has met an expired key: deletes those of its chain, unless a lock is held or
 * the slot's lock is taken. */
void chain_tidy(struct ks *ks, const struct bucket *b, uint16_t slot);

/* ---- due.c ---- */
/* All of the slot came from another keyspace. */
void due_take_slot(struct ks *ks, const struct keyspace *from, uint16_t slot);
/* Lets ks_may_have_times() become false if no value has expiring parts. */
void due_times_settle(struct ks *ks);

/* ---- expiry_means.c ---- */
/* Updates ks_expiry_means() from a few random keys. No lock may be held. */
void expiry_means_update(struct ks *ks);
