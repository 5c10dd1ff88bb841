/* Taking back what a script has written so far (docs/internals/adr/0012). The first time that it is
 * about to change a key, its old value is kept: the entry of a string, a copy of a small aggregate,
 * of a large one a log of the elements that change (types/undo_log.h). What it says to others waits
 * for its end (exec/effects/deferred_messages.h).
 *
 * Owner: the lcore of the run, under its locks or its claim. */
#pragma once
#include "command.h"

struct script_run;

/* Before the run says or changes anything. One with the whole keyspace cannot be undone. */
void script_undo_begin(struct script_run *run);

enum script_kept {
    SCRIPT_KEPT,
    SCRIPT_NOT_KEPT, /* it would take long: the run needs the whole keyspace */
    SCRIPT_NO_MEMORY,
};
/* Before call, which the script has made, changes key. */
enum script_kept script_undo_keep(struct script_run *run, const struct call *call,
                                  const struct key *key);
/* That call has returned. */
void script_undo_called(struct script_run *run);
/* Before a run that holds locks lets others run: from here on it needs no old entry any more that
 * the keyspace frees. */
void script_undo_own(struct script_run *run);

/* All keys have their old values again; nobody has seen others, and nobody hears of it. */
void script_undo_rollback(struct script_run *run);
/* The new values stay. */
void script_undo_commit(struct script_run *run);
