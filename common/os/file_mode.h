/* The permissions with which the node and its tools create everything that has data, secrets or
 * the node's state. Only the owner has access, whatever the umask. That includes lock files,
 * because any user who can open one can also hold its lock. */
#pragma once
#include <sys/stat.h>

constexpr mode_t DATA_FILE_MODE = S_IRUSR | S_IWUSR;
constexpr mode_t DATA_DIRECTORY_MODE = DATA_FILE_MODE | S_IXUSR;
