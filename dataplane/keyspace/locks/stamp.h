/* Each slot has a stamp: a number that the replication log keeps in the cache line of the slot's
 * lock, so that a writer finds it without a further cache miss (replication/log/repl_feed.h). It
 * starts at 0 and never decreases.
 *
 * Memory ordering: only the holder of the slot's lock stores it. Any thread may load it. All
 * accesses are relaxed; a writer stores it before the release store of its change. */
#pragma once
#include <stdatomic.h>
#include "keyspace.h"

_Atomic(uint64_t) *ks_stamp(const struct keyspace *k, uint16_t slot);

#define KS_STAMP_UNKNOWN UINT64_MAX

/* Returns the greatest stamp of the slots that the handle has locked. Returns KS_STAMP_UNKNOWN if
 * those do not cover its command: it holds no lock, holds all of them, or works under a claim. */
uint64_t ks_stamps_newest(const struct ks *ks);
/* Stamps all locked slots. ks_stamps_newest() must not be greater than stamp. */
void ks_stamps_set(struct ks *ks, uint64_t stamp);
/* Raises one slot's stamp, and locks the slot for that if necessary. Returns false, with nothing
 * changed, if it cannot because the handle holds the locks of other slots. */
bool ks_stamp_raise(struct ks *ks, uint16_t slot, uint64_t stamp);
