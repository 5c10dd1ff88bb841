/* The shared mode of a slot lock, in which any number of lcores read the slot's values and write no
 * shared cache line (ADR 55; after Dice and Kogan, "BRAVO", USENIX ATC 2019).
 *
 * A reader changes a free lock to LOCK_SHARED, and it stays so after the read. Each reader
 * announces the slot in a cache line of its own. A writer, which here means any exclusive holder,
 * takes a shared lock like a free one and then waits for the announced readers. No reader enters
 * meanwhile, so the writer waits for at most one command on each lcore.
 *
 * Memory ordering. A reader stores its announcement, executes a full fence and loads the lock. A
 * writer takes the lock, executes a full fence and loads the announcements. At least one sees the
 * other. Announcements are stored with release and loaded with acquire, so a read precedes the next
 * write. The change to LOCK_SHARED continues the release sequence of the last unlock, and readers
 * load the lock with acquire, so a write precedes the next read.
 *
 * Owner: the lcore of ks. */
#pragma once
#include "keyspace.h"

/* Locks the slot of count > 0 keys in shared mode. No lock may be held. Until ks_unlock_shared(),
 * the caller may use ks_find() on these keys, but must write neither to the slot nor to a value.
 *
 * Returns false, with no lock held, if the caller must lock exclusively: the keys are in several
 * slots, sharing would not pay, a claim conflicts, or a lookup would change the slot. */
bool ks_lock_shared(struct ks *ks, const struct key *keys, unsigned count);
void ks_unlock_shared(struct ks *ks);

/* For prefetching: calls look() with the key's entry under its lock, and records no access. Does
 * nothing if a lock is held already, the slot has a writer or a claim, or the key is not live. */
void ks_peek(struct ks *ks, const struct key *key, void (*look)(const struct entry *e, void *arg),
             void *arg);
