/* Rolls back the writes of a script (ADR 12). Before the script first changes a key, the old value
 * is saved: a string's entry, a copy of a small aggregate, or an undo log of the changed elements
 * of a large one (types/undo_log.h). Keyspace notifications and published messages are deferred
 * until the run ends (exec/effects/deferred_messages.h).
 *
 * Owner: the lcore of the run, which holds the locks or the claim on the keys throughout. */
#pragma once
#include "command.h"

struct script_run;

/* Call it before the run changes or publishes anything. Does nothing for a run that holds the whole
 * keyspace, which cannot be rolled back. */
void script_undo_begin(struct script_run *run);

enum script_kept {
    SCRIPT_KEPT,
    SCRIPT_NOT_KEPT, /* saving would take too long: restart with the whole keyspace */
    SCRIPT_NO_MEMORY,
};
/* Saves the old value of key. Call it before each command of the script (call) that may change the
 * key. */
enum script_kept script_undo_keep(struct script_run *run, const struct call *call,
                                  const struct key *key);
/* Stops recording to the undo logs. Call it when that command has returned or was refused. */
void script_undo_called(struct script_run *run);
/* Copies the old entries that the run has only borrowed. Call it before a run under locks yields:
 * the lcore may then become quiescent, which lets the keyspace free replaced entries. */
void script_undo_own(struct script_run *run);

/* Restores all saved values, and discards the run's replication records and deferred messages. No
 * other client has seen the changes. At shutdown, a run with the whole keyspace has nothing to
 * restore, but its changes are kept out of the replication log. */
void script_undo_rollback(struct script_run *run);
/* Keeps the new values: frees the saved ones, notifies WATCH and publishes the deferred
 * messages. */
void script_undo_commit(struct script_run *run);
