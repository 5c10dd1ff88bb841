/* The target's data path of an atomic slot migration.
 *
 * CLUSTER SYNCSLOTS ESTABLISH turns a client's session into an import link. The link executes the
 * source's writes to the migrating slots, and reports the protocol's messages to the control thread
 * (common/mail/import_mail.h). Until the import ends, its keys are hidden (slot_moves.h) and
 * neither expire nor are evicted (shield.h). Replicas and the AOF receive the effects of the
 * commands, between Valkey's markers ESTABLISH and FINISH.
 *
 * Owner: the lcore of the connection. Bound: about 2.5 KB for each client that has sent SYNCSLOTS,
 * and for each import that is being cleaned up. A busy link also has two apply batches. */
#pragma once
#include "command.h"

extern const struct import_hooks import_session_hooks;
/* Handles CLUSTER SYNCSLOTS from a client of a cluster node that is not an import link. */
void import_command(struct call *c);
/* Ends the imports that a former primary or an earlier process left unfinished. Their keys are
 * deleted unless this node owns the slots or is about to. An import whose handover is undecided
 * stays open. Does nothing on a replica. */
void imports_adopt(struct worker *w);
/* Once per loop iteration, after the clients' commands, while the lcore has imports. Returns true
 * if it must be called again immediately. */
bool imports_run(struct worker *w);
/* Several times per second, on every lcore: acknowledgements, timeouts and imports_adopt(). */
void imports_cron(struct worker *w);
/* The lcore has ended, and its sessions are still there. The control thread is not notified. */
void imports_free(struct worker *w);
