/* Syncs a directory so that its entries are durable. As in Redis, EINVAL and EBADF from a file
 * system that cannot sync directories count as success. Returns false and sets errno on failure. */
#pragma once
#include <stdbool.h>

bool dir_sync(int dir_fd);
/* Syncs the directory that contains path. */
bool dir_sync_of(const char *path);
