/* Makes sure that the names in a folder are on the disk. A file system that cannot sync folders
 * says EINVAL or EBADF; there is no more to be done there, as Redis has it. False: errno says why.
 */
#pragma once
#include <stdbool.h>

bool dir_sync(int folder_fd);
/* The folder that a path is in. */
bool dir_sync_of(const char *path);
