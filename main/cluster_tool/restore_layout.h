/* A decoded list or stream has the nodes of its file. A large one is sent as RPUSH or XADD commands
 * (rdb_commands.h), so the primary arranges it by its own directives, which changes its size.
 *
 * Bound: one more copy of the value during the call. */
#pragma once
#include "object.h"
#include "rdb_value.h"

/* Returns the memory that an object, decoded with these limits, takes after a restore to a node
 * that has them. If memory is exhausted, it returns the object's present size. */
size_t restore_layout_bytes(const struct rdb_value *v, const struct type_limits *limits);
