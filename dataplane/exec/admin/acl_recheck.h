/* Applies ACL changes to idle clients. Admission checks the current rules for every command
 * (permit.h), but subscribers and blocked clients send no commands. After a user was deleted or
 * changed:
 * - clients of a deleted user are closed;
 * - clients subscribed to a channel that is now forbidden are closed;
 * - clients blocked on a key that is now forbidden get an error;
 * - changed limits take effect (session/clients/meter.h).
 *
 * Any lcore may start the check. It runs incrementally on all lcores (session/clients/gather.h). */
#pragma once
#include "worker.h"

void clients_recheck_acl(struct worker *w);
