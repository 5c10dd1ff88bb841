#include "old_files.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_files.h"
#include "aof_move.h"
#include "dir_restore.h"
#include "dir_sync.h"
#include "file_write.h"
#include "log.h"

constexpr size_t LABEL_SIZE = AOF_NAME_SIZE + 32;

/* ---- markers of 0.5.0 ---- */

/* Returns false, with the remedy in error, if the file has a marker. A marker is deleted if the
 * file exists in neither directory, because it would otherwise apply to a file of this node. */
static bool marker_check(const char *path, char error[AOF_ERROR_SIZE])
{
    char marker[PATH_MAX + 16], newer[PATH_MAX] = "";
    snprintf(marker, sizeof(marker), "%s.outdated", path);
    if (access(marker, F_OK) != 0)
        return true;
    int fd = open(marker, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        (void)!read(fd, newer, sizeof(newer) - 1);
        close(fd);
    }
    newer[strcspn(newer, "\r\n")] = '\0';
    if (access(path, F_OK) != 0 && access(newer, F_OK) != 0 && unlink(marker) == 0 &&
        dir_sync_of(marker))
        return true;
    snprintf(error, AOF_ERROR_SIZE,
             "%.60s is outdated: its directory was renamed under slotwire 0.5.0, which continued "
             "at the old path, in '%.140s'. Start with that newer file. If it is lost, replace a "
             "node of a running cluster; otherwise delete %.70s to accept the older one",
             path, newer, marker);
    return false;
}

/* ---- the AOF ---- */

/* Identifies the base. The label is not empty even without one. */
static void base_label(const struct aof *a, char label[LABEL_SIZE])
{
    struct stat base;
    const struct aof_file *file = a->manifest.files;
    if (a->manifest.count > 0 && file->type == AOF_BASE &&
        fstatat(a->folder_fd, file->name, &base, 0) == 0)
        snprintf(label, LABEL_SIZE, "%s %lld\n", file->name, (long long)base.st_size);
    else
        strcpy(label, "\n");
}

/* An empty lock file that remains after a failure keeps its meaning. */
static void lock_label(const struct aof *a)
{
    char label[LABEL_SIZE];
    struct stat lock;
    if (fstat(a->lock_fd, &lock) != 0 || lock.st_size > 0)
        return;
    base_label(a, label);
    if (!file_write_all(a->lock_fd, slice_str(label)) || fsync(a->lock_fd) != 0)
        log_warning("Cannot write %s/%s.lock: %s", a->folder, a->name, strerror(errno));
}

/* A backup that is copied over dbfilename would also overwrite a linked base. */
static void base_unshare(const struct aof *a)
{
    const struct aof_file *file = a->manifest.files;
    struct stat saved, base;
    if (a->manifest.count > 0 && file->type == AOF_BASE && stat(a->saved, &saved) == 0 &&
        fstatat(a->folder_fd, file->name, &base, 0) == 0 && stat_is_same_file(&saved, &base) &&
        !aof_base_copy(a, a->saved, file->name))
        log_warning("Cannot replace %s/%s, a hard link to %s, with a copy: %s", a->folder,
                    file->name, a->saved, strerror(errno));
}

/* Leaves a directory that is unreadable or in use alone: aof_open() reports it if it is needed. */
static void aof_convert(struct aof *a)
{
    char name[AOF_SUFFIXED_SIZE], error[AOF_ERROR_SIZE];
    if ((a->folder_fd = dir_open(AT_FDCWD, a->folder)) < 0)
        return;
    a->lock_fd =
        openat(a->folder_fd, aof_name_with(a, "lock", name), O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    bool is_in_use = a->lock_fd >= 0 && flock(a->lock_fd, LOCK_EX | LOCK_NB) != 0;
    if (!is_in_use && (aof_manifest_read(a, error) || error[0] == '\0')) {
        base_unshare(a);
        lock_label(a);
    }
    aof_files_close(a);
}

/* ---- the interface ---- */

bool old_files_convert(const struct config *config, char error[AOF_ERROR_SIZE])
{
    char name[AOF_SUFFIXED_SIZE], manifest[PATH_MAX];
    struct aof a = {.fd = -1, .folder_fd = -1, .lock_fd = -1};
    aof_names_set(&a, config);
    snprintf(manifest, sizeof(manifest), "%s/%s", a.folder, aof_name_with(&a, "manifest", name));
    if (!marker_check(config->cluster_config_file, error) || !marker_check(manifest, error) ||
        !marker_check(config->db_filename, error))
        return false;
    aof_convert(&a);
    return true;
}

bool old_files_has_continued(const struct aof *a)
{
    char label[LABEL_SIZE], stored[LABEL_SIZE] = "";
    ssize_t len = pread(a->lock_fd, stored, sizeof(stored) - 1, 0);
    base_label(a, label);
    return len == 0 || strcmp(stored, label) == 0;
}
