/* Asking the control thread on behalf of a client, which is parked until the answer comes by mail.
 */
#pragma once
#include "admin_mail.h"
#include "command.h"

/* words are copied. The reply is +OK, the request's text as verbatim string, or its error. In EXEC,
 * which runs on a fiber then (work.h), it has been replied on return; CLUSTER commands that change
 * slots and follow each other are asked for together, so that no message of another node comes
 * between DELSLOTS and ADDSLOTS (redis-cli --cluster fix). */
void admin_ask(struct call *c, enum admin_kind kind, const struct slice *words,
               uint32_t word_count);
