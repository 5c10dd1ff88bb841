/* Finds data files in dir that a start would not load, although they may have the newest data.
 *
 * Owner: the control thread, before the AOF is opened. The functions block on the disk, and change
 * no file. */
#pragma once
#include "aof_manifest.h"

struct config;

enum aof_unread {
    AOF_UNREAD_NONE,
    AOF_UNREAD_OLDER_RDB, /* the node has not saved that file, but has written to the AOF since */
    AOF_UNREAD_CONFLICT,  /* the node must not start */
};

/* Unless it returns AOF_UNREAD_NONE, `text` has the finding and the operator's choices. */
enum aof_unread aof_unread_find(const struct config *config, const char *dir,
                                char text[AOF_ERROR_SIZE]);
/* Logs the append-only files in the working directory that have other names than the configured. */
void aof_warn_other_names(const struct config *config);
