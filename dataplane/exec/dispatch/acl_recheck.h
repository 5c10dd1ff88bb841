/* After users were deleted, or may do other things: clients whose user is gone are closed, as are
 * those who listen to what theirs may not hear any more, and those who wait for keys that he may
 * not touch are told. Admission looks at the rules by itself (permit.h); this is for those who say
 * nothing.
 *
 * Any lcore; it asks all of them (session/clients/gather.h), in pieces. */
#pragma once
#include "worker.h"

void clients_recheck_acl(struct worker *w);
