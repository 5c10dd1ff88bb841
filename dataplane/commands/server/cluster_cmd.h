/* What the files of CLUSTER share. */
#pragma once
#include "command.h"

/* False: the node has no cluster; that was replied. */
bool cluster_is_enabled(struct call *c);
/* Returns false, after an error reply, if the subcommand has too many arguments. */
bool cluster_arguments_fit(struct call *c);
