#include "aof_kept.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_files.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"
#include "rdb_temporary.h"

#define KEPT_NAME_SIZE (AOF_NAME_SIZE + 32)

/* Selects the first unused name, or else that of the smallest file. Returns true if it is unused.
 */
static bool name_select(const struct aof *a, const char *kind, char selected[KEPT_NAME_SIZE])
{
    off_t smallest = 0;
    bool is_bounded = strcmp(kind, "tail") == 0;
    for (unsigned number = 1; number <= AOF_KEPT_MAX || !is_bounded; number++) {
        char name[KEPT_NAME_SIZE];
        struct stat file;
        snprintf(name, sizeof(name), "%s.%s-%u", a->name, kind, number);
        if (fstatat(a->folder_fd, name, &file, 0) != 0) {
            strcpy(selected, name);
            return errno == ENOENT;
        }
        if (number == 1 || file.st_size < smallest) {
            smallest = file.st_size;
            strcpy(selected, name);
        }
    }
    return false;
}

/* Renames `from` to a name of that kind, durably. Returns false, with errno, on failure. */
[[nodiscard]] static bool keep(const struct aof *a, const char *from, const char *kind,
                               char to[KEPT_NAME_SIZE])
{
    bool unused = name_select(a, kind, to);
    if (renameat(a->folder_fd, from, a->folder_fd, to) != 0)
        return false;
    if (!unused)
        log_warning("%s/%s was overwritten, because only %d such files are kept. Delete those "
                    "that you do not need",
                    a->folder, to, AOF_KEPT_MAX);
    return aof_directory_sync(a);
}

[[nodiscard]] static bool rest_copy(int to, int from, uint64_t offset)
{
    uint8_t chunk[32 << 10];
    ssize_t len;
    while ((len = pread(from, chunk, sizeof(chunk), (off_t)offset)) > 0) {
        if (!file_write_all(to, slice_from(chunk, (size_t)len)))
            return false;
        offset += (uint64_t)len;
    }
    return len == 0 && fsync(to) == 0;
}

void aof_keep_tail(const struct aof *a, const char *name, int fd, uint64_t offset)
{
    const int flags = O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC;
    char temporary[RDB_TEMPORARY_SIZE], kept[KEPT_NAME_SIZE];
    rdb_temporary_name(temporary, getpid()); /* the next start deletes an interrupted copy */
    int copy = openat(a->folder_fd, temporary, flags, DATA_FILE_MODE);
    if (copy >= 0 && rest_copy(copy, fd, offset) && keep(a, temporary, "tail", kept)) {
        log_warning("The end of %s, from offset %llu, is kept in %s/%s", name,
                    (unsigned long long)offset, a->folder, kept);
    } else {
        log_warning("Cannot keep a copy of the end of %s: %s", name, strerror(errno));
        (void)unlinkat(a->folder_fd, temporary, 0);
    }
    if (copy >= 0)
        close(copy);
}

bool aof_keep_unlisted(const struct aof *a, const char *name)
{
    char kept[KEPT_NAME_SIZE];
    struct stat file;
    if (fstatat(a->folder_fd, name, &file, 0) != 0 || !S_ISREG(file.st_mode) || file.st_size == 0)
        return true;
    bool renamed = keep(a, name, "unlisted", kept);
    int error = errno;
    if (renamed)
        log_warning("%s is not in the manifest and was not loaded. It is kept as %s/%s", name,
                    a->folder, kept);
    else
        log_warning("%s is not in the manifest and cannot be renamed: %s. Move it out of %s", name,
                    strerror(error), a->folder);
    errno = error;
    return renamed;
}
