/* "slotwire cluster reconcile": makes the cluster match a list of members. Each pass reads the
 * nodes, reconnects them, and takes one step of reconcile_plan.h. All state is in the cluster. */
#pragma once
#include "tool_inspect.h"

/* Uses only the survey's options and TLS context, which it may replace. */
enum tool_outcome tool_reconcile(struct survey *s);
