/* The flags and routing tips that COMMAND INFO reports, which depend on redis-compatibility. They
 * only describe a command to clients; dispatch uses the command table. Any thread may call this. */
#pragma once
#include "command.h"

struct command_description {
    uint32_t flags;
    const char *const *tips; /* ends with NULL; NULL if there are none */
};

struct command_description command_described(const struct command *cmd);
