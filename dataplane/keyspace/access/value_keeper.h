/* Lets a writer keep an aggregate that leaves the keyspace, so that it can store the same object
 * again instead of a copy.
 *
 * Owner: the thread that sets ks_value_keeper. */
#pragma once
#include "keyspace.h"

/* Called with an unlinked entry that would be retired with its object. Returns true if it takes
 * the entry, whose memory then counts as used until ks_kept_retire(). May be NULL. */
extern thread_local bool (*ks_value_keeper)(struct entry *e);

static inline bool ks_value_is_kept(struct entry *e)
{
    return entry_type(e) != OBJ_STRING && ks_value_keeper && ks_value_keeper(e);
}

/* Retires a kept entry, before its key's lock or claim is released. Unless with_value is set, the
 * object stays the caller's. */
void ks_kept_retire(struct ks *ks, struct entry *e, bool with_value);
