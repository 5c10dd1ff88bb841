/* Keeps passwords out of MONITOR and the command logs, where they read "(redacted)". A malformed
 * command may have its password anywhere, so an argument is shown only if it is known to be
 * something else. Any thread. */
#pragma once
#include "command.h"

#define REDACT_ARGS_MAX 32 /* as many as the slow log keeps */

/* Returns argv itself if the command carries no secrets. Otherwise returns room, with a redacted
 * copy of the first REDACT_ARGS_MAX arguments. */
const struct slice *redact_secrets(const struct command *cmd, const struct slice *argv,
                                   uint32_t argc, struct slice room[REDACT_ARGS_MAX]);
