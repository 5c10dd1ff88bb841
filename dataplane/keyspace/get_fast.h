/* ks_get() in two steps, for GET: what most keys are is found at a glance. */
#pragma once
#include "keyspace.h"

struct ks_get_fast {
    struct slice value;  /* data NULL: not known */
    struct entry *entry; /* for ks_get_slow() */
};

/* [read] The value of a string inside its entry. Where it is known this was a ks_get() without
 * flags, with all that belongs to it; else ks_get_slow() must follow. */
struct ks_get_fast ks_get_fast(struct ks *ks, const struct key *key);
/* [read] The rest of ks_get(). */
const struct entry *ks_get_slow(struct ks *ks, const struct key *key, struct ks_get_fast glance);
