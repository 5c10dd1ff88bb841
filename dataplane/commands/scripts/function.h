/* Command table hooks for FUNCTION. */
#pragma once
#include "command.h"

/* FUNCTION LIST claims the whole keyspace, so that the libraries cannot be replaced while it
 * yields. */
extern const struct command_claims function_list_claims;
