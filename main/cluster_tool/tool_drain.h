/* "slotwire cluster drain": moves the primaries off some nodes by manual failovers, and succeeds
 * once the cluster would serve without those nodes. It stops no node. */
#pragma once
#include "tool_inspect.h"

enum tool_outcome tool_drain(struct survey *s);
