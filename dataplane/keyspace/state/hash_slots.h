/* The cluster's hash slots in each database.
 *
 * In database 0 a keyspace slot is a hash slot. Slot numbers have 16 bits, so with more than four
 * databases a keyspace slot of the others stores several hash slots: those with equal low bits.
 * The keyspace of a cluster node therefore counts the keys of each hash slot in those databases.
 *
 * Databases must not have been swapped, which a cluster does not allow. */
#pragma once
#include "check.h"
#include "keyspace.h"

/* Returns the keyspace slot that stores a database's keys of hash_slot. */
static inline uint16_t ks_slot_in(struct ks_database in, uint16_t hash_slot)
{
    return (uint16_t)(in.first + (hash_slot & in.mask));
}

static inline uint16_t key_hash_slot(const struct key *key)
{
    return likely_true(key->slot < SLOTS) ? key->slot : key_slot(key->name);
}

/* keyspace_new() with the configured databases, and with the counters in cluster mode. */
struct keyspace *keyspace_new_configured(const struct object_ops *const ops[OBJ_TYPES],
                                         const struct config *config);

/* Returns the number of a database's keys in hash_slot. Without the counters, that is 0 for all
 * databases but the first. Any thread. */
uint32_t ks_hash_slot_count(const struct keyspace *k, unsigned database, uint16_t hash_slot);
/* The same for all databases together. */
uint64_t ks_hash_slot_total(const struct keyspace *k, uint16_t hash_slot);

struct ks_hash_slot_scan {
    uint16_t database, hash_slot;
    uint64_t cursor; /* 0 before the first step and after the last */
};
/* Calls each() for the hash slot's keys in one bucket, with the guarantees of ks_scan(). Returns
 * false if that was the last bucket. */
bool ks_hash_slot_scan(struct ks *ks, struct ks_hash_slot_scan *scan,
                       void (*each)(void *arg, const struct entry *e), void *arg);
