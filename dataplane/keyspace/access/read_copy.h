/* Reads of a hot, small aggregate without its slot lock
 * (docs/internals/concurrency.md, "Read copies").
 *
 * An lcore that reads one key repeatedly makes a private copy of it under the lock. It serves later
 * reads from that copy for as long as the slot's version is unchanged. Such a read writes no shared
 * cache line, and writers need not know about copies.
 *
 * Memory ordering. A reader loads the lock word, the claim counts and the version with acquire, in
 * that order. A writer changes the version before it releases its lock or claim. If the reader
 * finds neither and the old version, the copy was current when it loaded the lock word.
 *
 * Owner: the lcore. It has at most READ_COPIES copies, and drops them ten times a second. */
#pragma once
#include "read_copies.h"

#define READ_COPY_BYTES_MAX 16384 /* of the key and the object */

enum ks_copy_state {
    KS_COPY_NONE,   /* read the key under its lock */
    KS_COPY_WANTED, /* the same, and call ks_copy_keep() if the value is small */
    KS_COPY_SERVES, /* until ks_copy_end(), ks_find() of this key needs no lock */
};

/* Called before a read-only command on one key, with no lock held. */
enum ks_copy_state ks_copy_begin(struct ks *ks, const struct key *key);
void ks_copy_end(struct ks *ks);
/* [locked] Makes the copy of source, which is the key's entry, in a slot without claims. object is
 * either the block that source embeds, or a duplicate of its object, which this function takes
 * over. Does nothing when out of memory. */
void ks_copy_keep(struct ks *ks, const struct key *key, const struct entry *source, void *object);

/* Returns true if the next read of a key will probably need no lock. */
static inline bool read_copy_is_likely(const struct read_copies *copies, uint64_t hash)
{
    const struct read_copy *c = &copies->by_hash[hash % READ_COPIES];
    return c->hash == hash && c->served;
}

/* ks_find() while a copy serves. */
struct entry *read_copy_find(struct ks *ks, const struct key *key, unsigned flags);
/* Frees all copies. */
void read_copies_drop(struct ks *ks);
