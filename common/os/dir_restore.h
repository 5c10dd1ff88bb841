/* Detects that a path no longer leads to an open file or directory, finds a renamed directory, and
 * creates a lost one again. Any thread that may block. */
#pragma once
#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

/* How often the owner of a file checks it, so that a loss is noticed well within a second. */
#define PATH_CHECK_US 250000
#define DIR_RESTORE_ERROR_SIZE 400

enum path_state { PATH_SAME, PATH_MISSING, PATH_REPLACED };

static inline bool stat_is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

/* Returns true if that errno of a lookup proves that the file is gone. Others, such as EACCES and
 * EIO, say nothing about it. */
bool path_error_is_loss(int error);
/* Compares the path, which is relative to at_fd, with the open file fd. fd may be AT_FDCWD. Returns
 * PATH_SAME if the lookup fails for another reason than a loss. */
enum path_state path_check(int at_fd, const char *path, int fd);
/* Stores the path with the working directory in front, unless it is absolute. Symbolic links are
 * kept. Stores "" if the working directory has no name, or if the result does not fit. */
void path_absolute(char *to, size_t size, const char *path);

#define DIR_IDENTITY_UNKNOWN 0
/* Returns a number that distinguishes the directory from others for as long as it is open, so that
 * another thread can compare it without the descriptor. DIR_IDENTITY_UNKNOWN on failure. */
uint64_t dir_identity(int fd);
/* Stores the current path of the open directory fd, which may be AT_FDCWD: home if that leads to
 * it, otherwise its new name. Returns false if no path does, as after its deletion. */
bool dir_locate(const char *home, int fd, char path[PATH_MAX]);
/* Call it before replacing a file that the node has not written: keeps the file as
 * NAME.foreign-INODE, and logs that. Returns false, with errno, on failure. */
[[nodiscard]] bool foreign_file_keep(int dir_fd, const char *name);

/* Opens the directory at an absolute path, after creating it and its parents durably if they are
 * missing. It must be on the mount of former_fd, the directory that was there before, because
 * a file system that has been unmounted must not be replaced by the disk below it. Returns -1, with
 * the reason in error, on failure. */
[[nodiscard]] int dir_restore(const char *path, int former_fd, char error[DIR_RESTORE_ERROR_SIZE]);
