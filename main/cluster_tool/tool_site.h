/* "slotwire cluster follow", "switchover", "promote" and "site-status". The nodes carry out each
 * change (CLUSTER SITE), so the tool only starts it and waits, and may be stopped at any time. */
#pragma once
#include "tool_inspect.h"

enum tool_outcome tool_site(struct survey *s);
