/* Helpers shared by the CLUSTER subcommands. */
#pragma once
#include "command.h"

/* Returns false, after an error reply, if cluster mode is disabled. */
bool cluster_is_enabled(struct call *c);
/* Returns false, after an error reply, if the subcommand has too many arguments. */
bool cluster_arguments_fit(struct call *c);
/* Returns true if this node or its primary has the slot, and always outside a cluster. */
bool cluster_serves_slot(const struct call *c, unsigned slot);
