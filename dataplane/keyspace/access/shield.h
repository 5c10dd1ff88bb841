/* Hash slots whose keys neither expire nor are evicted, in any database. While a slot is imported,
 * only its source decides when a key ends: a later command of the source would otherwise be applied
 * to a missing value. Readers still treat expired keys as absent.
 *
 * Any thread. Memory ordering: relaxed. A key is stored under its slot's lock after the slot was
 * shielded, and a thread that deletes the key takes that lock first. */
#pragma once
#include "keyspace.h"

/* Adds or removes a set of hash slots. The sets that are shielded at one time must be disjoint. */
void ks_shield(struct keyspace *k, const uint64_t slots[SLOTS / 64], bool shielded);
bool ks_is_shielded(const struct keyspace *k, const struct key *key);
/* Returns the number of keys in all shielded slots. */
uint64_t ks_shielded_count(const struct keyspace *k);
/* Evicts a key, if it exists, although its slot is shielded. Returns false if a claim is in the
 * way. No lock may be held. */
bool ks_evict_shielded(struct ks *ks, const struct key *key);
/* Returns this handle's contribution to ks_used_bytes(). Its change during a command is what the
 * command has added, whatever other lcores do. Only on the handle's thread. */
int64_t ks_own_used_bytes(const struct ks *ks);
