/* While a snapshot walks the keyspace (persistence/snapshot.h), it gets the old values of a
 * command's keys before the command changes them in place. Commands that lock for themselves only
 * store and delete entries, which the keyspace reports to the snapshot itself. */
#pragma once
#include "check.h"
#include "command.h"
#include "cut.h"

/* The slow half of call_keep(). */
void call_keep_keys(struct call *c);

/* Call before the handler, under its locks or claim. */
static inline void call_keep(struct call *c)
{
    if (ks_cut_lives(c->ks))
        call_keep_keys(c);
}
