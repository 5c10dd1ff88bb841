/* Replicates SCRIPT LOAD and SCRIPT FLUSH (docs/internals/reply-gate.md).
 *
 * With synchronous replication, a primary logs each pinned script, also those from before the mode
 * or its promotion. Such a script is then part of the data set on every node (script_store.h), so
 * its flush is logged in any mode. Other nodes replicate no scripts.
 *
 * The commands only change the store, because they hold no claim and also run during a pause. The
 * loop logs their changes afterwards, under a claim that excludes write barriers, other lcores that
 * do the same, and a scrub's comparison of the scripts.
 *
 * Owner: the lcore. */
#pragma once
#include "gate.h"
#include "repl_pending.h"
#include "saved_scripts.h"

struct script_log {
    bool awaited; /* change is registered */
    struct repl_unplaced change;
    struct claim *claim;   /* NULL: none is requested */
    _Atomic(bool) granted; /* w: any lcore (release), r: the owner (acquire) */
};

/* For a command that has changed or revealed the store: makes sure that the store's changes are
 * logged, and with synchronous replication that the reply waits for them. */
void script_log_await(struct worker *w);

bool script_log_run_slow(struct worker *w);
/* Once per loop iteration, before the log is merged. Returns true if it has logged something. */
static inline bool script_log_run(struct worker *w)
{
    const struct script_log *l = w->script_log;
    return likely_false(l->awaited || l->claim || gate_replicates(w)) && script_log_run_slow(w);
}
/* Gives up the claim, when the loop has ended. */
void script_log_stop(struct worker *w);

/* Adds a script from the primary or from a file, without compiling it. Returns the error, or NULL.
 */
const char *script_log_apply(struct node *node, struct slice text);
extern const struct saved_script_hooks script_log_hooks;
