/* ks_get() split into a fast and a slow step, for GET. The fast step handles inline strings without
 * a TTL. */
#pragma once
#include "keyspace.h"

struct ks_get_fast {
    struct slice value;  /* data NULL: unknown, call ks_get_slow() */
    struct entry *entry; /* for ks_get_slow() */
};

/* [read] Looks up an inline string. If it returns a value, the call was equivalent to ks_get()
 * without flags, including the hit counter and the LRU or LFU update. Otherwise ks_get_slow() must
 * follow. */
struct ks_get_fast ks_get_fast(struct ks *ks, const struct key *key);
/* [read] Completes the lookup after ks_get_fast() has returned no value. */
const struct entry *ks_get_slow(struct ks *ks, const struct key *key, struct ks_get_fast fast);
