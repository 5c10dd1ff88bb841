/* CONFIG REWRITE: the file gets the values in force, and keeps its comments, order and blank lines.
 *
 * What loading the file would already give is left as it stands. A directive that would come out
 * differently is replaced where it first stands, further lines of it are dropped; one that is not
 * there, or that an included file overrides, is added at the end, under one comment. Where save
 * points of an included file would add to those in force, save "" takes them back first. include
 * lines stay, included files are not touched; what could not be loaded becomes a comment,
 * "# ??? …", as in Redis. So loading the new file gives exactly the configuration that was written.
 *
 * The new file is written beside the old one, synced, renamed over it, and its folder synced: a
 * crash leaves one or the other. Blocks on the disk. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include "config.h"

#define CONFIG_REWRITE_ERROR_SIZE 512

/* path: of the file that was loaded; made anew when it is gone. False: err is the error reply, as
 * Redis words it, and the file is as it was. */
[[nodiscard]] bool config_rewrite(const struct config *config, const char *path,
                    char err[CONFIG_REWRITE_ERROR_SIZE]);

/* Returns the new text of a file, which the caller frees. Relative includes, which are read, start
 * at path. Returns NULL with errno set to ENOMEM, to EFBIG or E2BIG for too large a file or line,
 * or to EEXIST if an included file has a user that differs. */
char *config_rewrite_text(const struct config *config, const char *path, struct slice old,
                          size_t *len);
