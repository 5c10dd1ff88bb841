/* Walks one slot in the order of the keys' hashes, so that one comparison tells whether a key has
 * been passed. Unlike a scan, it visits no entry twice and includes expired ones.
 *
 * Owner: an lcore that has a claim on the slot during each step (claim.h). */
#pragma once
#include "keyspace.h"

struct slot_walk {
    uint16_t slot;
    uint64_t next_hash; /* lower hashes have been passed; 0 before the first step */
    /* Returns false to end the step after the current bucket. It must not yield. */
    bool (*each)(void *arg, const struct entry *e, uint64_t hash);
    void *arg;
};

/* Visits a few buckets. Returns false if they were the last ones. */
bool ks_slot_walk(struct ks *ks, struct slot_walk *walk);
