#include "outdated_file.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include "dir_restore.h"
#include "dir_sync.h"
#include "file_write.h"
#include "log.h"

static const char *marker_name(const char *name, char marker[PATH_MAX])
{
    snprintf(marker, PATH_MAX, "%s.outdated", name);
    return marker;
}

/* Uses its own descriptor, so that a sync of dir_fd still reports any error to the owner. */
static bool names_sync(int dir_fd)
{
    int fd = dir_open(dir_fd, ".");
    if (fd < 0)
        return false;
    bool synced = dir_sync(fd);
    int error = errno;
    close(fd);
    errno = error;
    return synced;
}

void outdated_file_mark(int dir_fd, const char *name, const char *successor)
{
    char marker[PATH_MAX], text[2 * PATH_MAX];
    if (path_check(AT_FDCWD, successor, dir_fd) == PATH_SAME)
        return;
    snprintf(text, sizeof(text), "%s/%s\n", successor, name);
    int fd = openat(dir_fd, marker_name(name, marker),
                    O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0644);
    /* The name first: on a full disk, an empty marker still prevents the start. */
    bool marked =
        fd >= 0 && names_sync(dir_fd) && file_write_all(fd, slice_str(text)) && fsync(fd) == 0;
    if (!marked && !path_error_is_loss(errno))
        log_warning("Cannot write %s in the renamed directory: %s. Do not start the node there, "
                    "because it continues in %s",
                    marker, strerror(errno), successor);
    if (fd >= 0)
        close(fd);
}

bool outdated_file_is_marked(int dir_fd, const char *name)
{
    char marker[PATH_MAX];
    return faccessat(dir_fd, marker_name(name, marker), F_OK, 0) == 0;
}

/* A marker that remains after a failure only makes a start ask for its deletion. */
void outdated_file_unmark(int dir_fd, const char *name)
{
    char marker[PATH_MAX];
    if (outdated_file_is_marked(dir_fd, name) && names_sync(dir_fd) &&
        unlinkat(dir_fd, marker_name(name, marker), 0) == 0)
        (void)names_sync(dir_fd);
}

bool outdated_file_check(int dir_fd, const char *name, char error[OUTDATED_FILE_ERROR_SIZE])
{
    char marker[PATH_MAX], newer[PATH_MAX] = "";
    if (!outdated_file_is_marked(dir_fd, name))
        return true;
    int fd = openat(dir_fd, marker_name(name, marker), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        (void)!read(fd, newer, sizeof(newer) - 1);
        close(fd);
    }
    newer[strcspn(newer, "\r\n")] = '\0';
    if (faccessat(dir_fd, name, F_OK, 0) != 0 && access(newer, F_OK) != 0)
        return true;
    snprintf(error, OUTDATED_FILE_ERROR_SIZE,
             "%.64s is outdated: its directory was renamed while the node was running, and the "
             "node continued at the old path, in '%.170s'. Start with that newer file. If it is "
             "lost, delete %.80s to accept the older one",
             name, newer, marker);
    return false;
}
