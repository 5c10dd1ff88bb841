/* "slotwire cluster switchover" for a standby of Redis or Valkey, which cannot take part in the
 * nodes' protocol. The tool fences every source node with min-replicas-to-write, and waits until
 * the standby and its replicas have the source's offsets.
 *
 * The fence records the directive's old value, so a later run can continue or abort. */
#pragma once
#include "tool_inspect.h"

/* Surveys the standby again. `source` has the source's addresses, and gets its credentials. After
 * TOOL_DONE the caller promotes the standby, except with --dry-run, or with --abort, which only
 * removes the fence. */
enum tool_outcome tool_cutover(struct survey *standby, struct tool_options *source);
