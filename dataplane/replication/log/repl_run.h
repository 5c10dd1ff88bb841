/* The records of a run: consecutive commands under one acquisition of a slot's lock (hot_slot.h).
 *
 * The run has one unit (repl_feed.h), between repl_begin() and repl_end(). Like that of EXEC, it is
 * placed at the first change, but each command gets its own record. The commands are encoded before
 * the lock is taken. The reply gate must not hold the lcore's replies.
 *
 * Owner: the lcore of the worker. */
#pragma once
#include "repl_feed.h"

/* Encodes a command for repl_run_next(). Returns its length, or 0 if it may not fit. */
size_t repl_run_encode(uint8_t *to, size_t capacity, const struct slice *argv, uint32_t argc);
/* Replaces repl_ran(), and prepares the unit for another command. `encoded` may be empty. Returns
 * the sequence number of the record's bundle, or 0 if the command has no record. */
uint64_t repl_run_next(struct worker *w, const struct slice *argv, uint32_t argc,
                       struct slice encoded);
