/* Puts a loaded data set in the place of the node's, at one moment: every client sees the old one,
 * then the new one. Sessions that watch keys, or wait for some, hear of it.
 *
 * Owner: the lcore that asks; placed() runs there, still inside the write barrier, so that ids,
 * offsets and roles can change at the same moment. Writers and long readers end first; then all
 * lcores that write, or read aggregates, wait some 0.7 ms. */
#pragma once
#include "barrier.h"
#include "load_thread.h"

/* Valid until the callback, which never runs before the function has returned. */
struct placing;

/* Takes data and functions out of result, which must live until placed(). */
struct placing *load_place(struct worker *w, struct load_result *result, write_still_fn placed,
                           void *arg);
/* The same, but calls wanted(arg) first, inside the barrier. If that returns false, nothing changes
 * and placed() is not called. */
struct placing *load_place_if(struct worker *w, struct load_result *result,
                              bool (*wanted)(void *arg), write_still_fn placed, void *arg);
/* The old data set goes, before one is loaded that has no room beside it: until that is complete
 * there is none. Look at the new one first (load_options.check_only). Clients wait meanwhile, and
 * go on when dropped() has returned. */
struct placing *load_drop_old(struct worker *w, write_still_fn dropped, void *arg);
/* At the exit, when no mail is read any more: frees one whose callback has not run. */
void placing_abandon(struct placing *p);
