#include "file_replace.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"

bool file_replace(const char *path, const char *data, size_t len)
{
    char temporary[PATH_MAX];
    struct stat old;
    bool exists = stat(path, &old) == 0;
    mode_t mode = exists ? old.st_mode & (S_IRWXU | S_IRWXG) : DATA_FILE_MODE;
    if (snprintf(temporary, sizeof(temporary), "%s.%d-XXXXXX", path, (int)getpid()) >=
        (int)sizeof(temporary)) {
        errno = ENAMETOOLONG;
        return false;
    }
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0)
        return false;
    /* A node that root started by hand must not take the file away from the service's user. */
    if (exists && geteuid() == 0 && fchown(fd, old.st_uid, old.st_gid) != 0)
        log_warning("Cannot keep the owner of %s: %s", path, strerror(errno));
    bool done =
        file_write_all(fd, slice_from(data, len)) && fchmod(fd, mode) == 0 && fsync(fd) == 0;
    done = done && rename(temporary, path) == 0;
    int why = errno;
    if (!done)
        unlink(temporary);
    close(fd);
    errno = why;
    if (!done || dir_sync_of(path))
        return done;
    why = errno;
    log_warning("%s was replaced, but its directory cannot be synced: %s. A power failure may "
                "restore the previous file",
                path, strerror(why));
    errno = why;
    return false;
}
