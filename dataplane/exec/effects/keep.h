/* While a snapshot walks the keyspace (persistence/snapshot.h), a command that changes keys has
 * what was there kept first: what is small at once, a large aggregate in pieces, for which the
 * command becomes a long one (work.h). Commands that lock for themselves only store and delete: the
 * keyspace sees to those. */
#pragma once
#include "check.h"
#include "command.h"
#include "cut.h"

/* The slow half of call_keep(). */
bool call_keep_keys(struct call *c);

/* Before the handler, under its locks or claim. False: verdict says why it must not run yet. */
static inline bool call_keep(struct call *c)
{
    return !ks_cut_lives(c->ks) || call_keep_keys(c);
}
