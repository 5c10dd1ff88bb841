#include "aof_repair.h"
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "aof_files.h"
#include "file_mode.h"
#include "log.h"

#define CHUNK_BYTES (256 << 10)
#define DIRECT_ALIGNMENT 4096
/* More than can be unsynced with appendfsync always or everysec (aof_sync.c). */
#define SUSPECT_BYTES (160 << 20)

/* ---- the marker of a failed sync ---- */

static void unsynced_marker_name(const struct aof *a, char name[AOF_NAME_SIZE + 16])
{
    snprintf(name, AOF_NAME_SIZE + 16, "%s.unsynced", a->name);
}

bool aof_doubt_note(const struct aof *a)
{
    char name[AOF_NAME_SIZE + 16];
    unsynced_marker_name(a, name);
    int fd = openat(a->folder_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, DATA_FILE_MODE);
    if (fd >= 0)
        close(fd);
    (void)aof_directory_sync(a); /* the disk is already failing; the caller reports that */
    return fd >= 0;
}

void aof_doubt_end(const struct aof *a)
{
    char name[AOF_NAME_SIZE + 16];
    unsynced_marker_name(a, name);
    (void)unlinkat(a->folder_fd, name, 0);
}

/* ---- the files ---- */

struct chunks {
    uint8_t cached[CHUNK_BYTES], stored[CHUNK_BYTES];
};

/* Returns true if the end of the file differs between the page cache and the disk. The marker alone
 * does not suffice, because a failing disk or a kill can prevent it. */
static bool tail_differs(const struct aof *a, const char *name, int fd, struct chunks *c)
{
    int direct = openat(a->folder_fd, name, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (direct < 0)
        return false;
    off_t size = lseek(fd, 0, SEEK_END);
    off_t at = size > SUSPECT_BYTES ? (size - SUSPECT_BYTES) / CHUNK_BYTES * CHUNK_BYTES : 0;
    bool differs = false;
    for (; at < size && !differs; at += CHUNK_BYTES) {
        ssize_t cached = pread(fd, c->cached, CHUNK_BYTES, at);
        ssize_t stored = pread(direct, c->stored, CHUNK_BYTES, at);
        if (cached < 0 || stored < 0)
            break;
        differs = cached != stored || memcmp(c->cached, c->stored, (size_t)cached) != 0;
    }
    close(direct);
    return differs;
}

/* Syncs a file that a killed node may have left dirty. Returns false if the disk may lack data. */
[[nodiscard]] static bool file_verify(const struct aof *a, const struct aof_file *file,
                                      struct chunks *c)
{
    int fd = openat(a->folder_fd, file->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return true; /* the loader reports the error */
    bool good =
        fdatasync(fd) == 0 && (file->type == AOF_BASE || !tail_differs(a, file->name, fd, c));
    close(fd);
    return good;
}

/* Overwrites a file with its own contents, and syncs it. */
[[nodiscard]] static bool file_write_again(const struct aof *a, const struct aof_file *file,
                                           struct chunks *c)
{
    int fd = openat(a->folder_fd, file->name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t len;
    off_t at = 0;
    while ((len = pread(fd, c->cached, CHUNK_BYTES, at)) > 0 &&
           pwrite(fd, c->cached, (size_t)len, at) == len)
        at += len;
    bool good = len == 0 && fdatasync(fd) == 0;
    close(fd);
    return good;
}

bool aof_repair(struct aof *a)
{
    char marker[AOF_NAME_SIZE + 16];
    unsynced_marker_name(a, marker);
    uint8_t *memory = malloc(sizeof(struct chunks) + DIRECT_ALIGNMENT);
    if (!memory)
        return false;
    struct chunks *c = (void *)(memory + -(uintptr_t)memory % DIRECT_ALIGNMENT);
    bool marked = faccessat(a->folder_fd, marker, F_OK, 0) == 0, doubt = marked, durable = true;
    for (size_t i = 0; i < a->manifest.count; i++) {
        const struct aof_file *file = &a->manifest.files[i];
        /* The node installs a base only after a successful sync. */
        if ((!marked || file->type == AOF_BASE) && file_verify(a, file, c))
            continue;
        doubt = true;
        (void)aof_doubt_note(a); /* it may exist already */
        durable &= file_write_again(a, file, c);
    }
    free(memory);
    if (!doubt)
        return true;
    log_warning("A sync of the append-only file has failed, so %s. An AOF rewrite is scheduled",
                durable ? "its data was written again" : "part of it may not be on disk");
    atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
    return durable;
}
