/* "slotwire cluster switchover". After a failure, the switchover cannot happen later, unless the
 * error says so. */
#pragma once
#include "site_client.h"

/* `source` is all zero. The caller frees its survey. */
enum tool_outcome tool_switchover(struct site *standby, struct source *source);
