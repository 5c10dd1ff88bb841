#include "aof_files.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include "aof_kept.h"
#include "aof_leftovers.h"
#include "aof_move.h"
#include "aof_repair.h"
#include "beside.h"
#include "config.h"
#include "dir_restore.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"
#include "outdated_file.h"
#include "rdb_crc.h"
#include "rdb_temporary.h"
#include "startup_retry.h"
#include "work_dir.h"

#define MANIFEST_MAX_BYTES ((off_t)8 << 20)
#define COPY_BYTES ((size_t)64 << 20)
#define MANIFEST_NAME_SIZE (AOF_NAME_SIZE + 32)

static_assert(AOF_ERROR_SIZE >= OUTDATED_FILE_ERROR_SIZE, "error is passed on");

/* ---- the manifest ---- */

static void manifest_names(const struct aof *a, char name[MANIFEST_NAME_SIZE],
                           char temporary[MANIFEST_NAME_SIZE])
{
    snprintf(name, MANIFEST_NAME_SIZE, "%s.manifest", a->name);
    snprintf(temporary, MANIFEST_NAME_SIZE, AOF_TEMPORARY_MANIFEST, a->name);
}

bool aof_manifest_write(struct aof *a)
{
    char name[MANIFEST_NAME_SIZE], temporary[MANIFEST_NAME_SIZE];
    size_t len;
    char *text = aof_manifest_print(&a->manifest, &len);
    if (!text)
        return false;
    manifest_names(a, name, temporary);
    int fd = openat(a->folder_fd, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC,
                    DATA_FILE_MODE);
    bool good = fd >= 0 && file_write_all(fd, slice_from(text, len)) && fsync(fd) == 0;
    uint64_t checksum = rdb_crc(0, text, len);
    free(text);
    if (fd >= 0)
        close(fd);
    if (!good || renameat(a->folder_fd, temporary, a->folder_fd, name) != 0)
        return false;
    a->manifest_checksum = checksum;
    return true;
}

bool aof_directory_sync(const struct aof *a)
{
    return dir_sync(a->folder_fd);
}

/* Returns false on failure; error is empty if there is no manifest. */
bool aof_manifest_read(struct aof *a, char error[AOF_ERROR_SIZE])
{
    char name[AOF_SUFFIXED_SIZE], why[AOF_ERROR_SIZE] = "";
    struct stat stat = {0};
    uint8_t *text = NULL;
    bool good = false;
    error[0] = '\0';
    int fd = openat(a->folder_fd, aof_name_with(a, "manifest", name), O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return false;
    if (fd >= 0 && fstat(fd, &stat) == 0 && stat.st_size <= MANIFEST_MAX_BYTES)
        text = malloc((size_t)stat.st_size + 1);
    ssize_t len = text ? read(fd, text, (size_t)stat.st_size) : -1;
    if (stat.st_size > MANIFEST_MAX_BYTES)
        errno = EFBIG;
    if (len < 0 || len != stat.st_size)
        snprintf(why, sizeof(why), "cannot read the manifest: %s",
                 len < 0 ? strerror(errno) : "short read");
    else
        good = aof_manifest_parse(&a->manifest, slice_from(text, (size_t)len), why);
    if (good)
        a->manifest_checksum = rdb_crc(0, text, (size_t)len);
    else
        snprintf(error, AOF_ERROR_SIZE, "%s: %.200s", name, why);
    free(text);
    if (fd >= 0)
        close(fd);
    return good;
}

/* ---- deleting files ---- */

static void *descriptor_close(void *fd)
{
    close((int)(intptr_t)fd);
    return NULL;
}

void aof_close_large(int fd)
{
    enum { LARGE_BYTES = 16 << 20 };
    struct stat file;
    if (fstat(fd, &file) != 0 || file.st_size < LARGE_BYTES ||
        !beside_start(NULL, descriptor_close, (void *)(intptr_t)fd))
        close(fd);
}

void aof_file_remove(const struct aof *a, const char *name)
{
    int fd = openat(a->folder_fd, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    (void)unlinkat(a->folder_fd, name, 0);
    if (fd >= 0)
        aof_close_large(fd);
}

/* ---- creating the first files ---- */

struct search {
    const struct aof *a;
    struct stat source; /* the file that the first base is copied from */
    char name[AOF_NAME_SIZE];
};

/* Relies on aof_base_copy() preserving the mtime. */
static bool is_copy(const struct stat *copy, const struct stat *source)
{
    return copy->st_size == source->st_size && copy->st_mtim.tv_sec == source->st_mtim.tv_sec &&
           copy->st_mtim.tv_nsec == source->st_mtim.tv_nsec;
}

/* Records the name of an AOF file that holds data. Ignores the leftovers of an interrupted first
 * start: an empty incremental file, and a base that is a copy of the source. */
static void data_note(void *arg, const char *name)
{
    struct search *s = arg;
    struct aof_file file;
    struct stat stat;
    if (aof_name_parse(s->a, name, &file) && fstatat(s->a->folder_fd, name, &stat, 0) == 0 &&
        stat.st_size > 0 && !is_copy(&stat, &s->source))
        memcpy(s->name, file.name, sizeof(s->name));
}

bool aof_has_data(const struct aof *a, const char *source, char error[AOF_ERROR_SIZE])
{
    struct search search = {.a = a};
    (void)stat(source, &search.source);
    aof_each_name(a, data_note, &search);
    if (search.name[0] != '\0')
        snprintf(error, AOF_ERROR_SIZE,
                 "%.100s contains %.100s but no manifest: put the manifest back, or use a complete "
                 "copy of the directory, such as one that was renamed. Only to start WITHOUT this "
                 "data, from the RDB file or as an empty replica, move the AOF files away",
                 a->folder, search.name);
    return search.name[0] != '\0';
}

/* Copies by reflink where the file system supports it. */
[[nodiscard]] static bool bytes_copy(int to, int from)
{
    struct stat stat;
    ssize_t some = 1;
    if (fstat(from, &stat) != 0)
        return false;
    if (ioctl(to, FICLONE, from) != 0) {
        while (some > 0)
            some = sendfile(to, from, NULL, COPY_BYTES);
    }
    const struct timespec times[] = {stat.st_atim, stat.st_mtim};
    return some >= 0 && futimens(to, times) == 0 && fsync(to) == 0;
}

bool aof_base_copy(const struct aof *a, const char *source, const char *name)
{
    char temporary[RDB_TEMPORARY_SIZE];
    rdb_temporary_name(temporary, getpid());
    int from = open(source, O_RDONLY | O_CLOEXEC);
    int to = from < 0 ? -1
                      : openat(a->folder_fd, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
                               DATA_FILE_MODE);
    bool good = to >= 0 && bytes_copy(to, from) &&
                renameat(a->folder_fd, temporary, a->folder_fd, name) == 0;
    int why = errno;
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    if (to >= 0 && !good)
        (void)unlinkat(a->folder_fd, temporary, 0);
    errno = why;
    return good;
}

static bool base_from(struct aof *a, const char *source)
{
    struct aof_file base = {.seq = 1, .type = AOF_BASE};
    snprintf(base.name, sizeof(base.name), "%.200s.1.base.%s", a->name,
             source == a->name ? "aof" : "rdb");
    if (!aof_base_copy(a, source, base.name))
        return errno == ENOENT; /* there is no data yet */
    log_notice("There is no append-only file yet: %s was copied to become its base", source);
    return aof_manifest_add(&a->manifest, &base);
}

/* Frees the name for the single-file AOF that is being imported. Sets errno on failure. */
[[nodiscard]] static bool earlier_import_keep(const char *taken)
{
    char name[AOF_NAME_SIZE + 32];
    unsigned number = 1;
    if (access(taken, F_OK) != 0)
        return errno == ENOENT;
    do
        snprintf(name, sizeof(name), "%s-%u", taken, number++);
    while (access(name, F_OK) == 0);
    return rename(taken, name) == 0;
}

/* Renames the single-file AOF after it was copied. Otherwise it would be loaded in place of newer
 * data if the AOF directory were ever lost. */
static void source_rename(const struct aof *a)
{
    char taken[AOF_SUFFIXED_SIZE];
    if (earlier_import_keep(aof_name_with(a, "taken", taken)) && rename(a->name, taken) == 0)
        log_notice("%s was copied to the directory %s; the original was renamed to %s", a->name,
                   a->folder, taken);
    else
        log_warning("%s was copied to the directory %s, but the original cannot be renamed: %s. "
                    "Move it out of dir",
                    a->name, a->folder, strerror(errno));
}

/* In the reverse order of the import, so that a crash in between leaves a state that it has too. */
void aof_import_undo(const struct aof *a)
{
    char name[AOF_SUFFIXED_SIZE];
    if (rename(aof_name_with(a, "taken", name), a->name) != 0 || !dir_sync_of(a->name) ||
        unlinkat(a->folder_fd, aof_name_with(a, "manifest", name), 0) != 0 ||
        !aof_directory_sync(a)) {
        log_warning("Cannot undo the import of %s: %s", a->name, strerror(errno));
        return;
    }
    for (size_t i = 0; i < a->manifest.count; i++)
        (void)unlinkat(a->folder_fd, a->manifest.files[i].name, 0);
    log_warning("%s has its name again, and its copy in %s was deleted", a->name, a->folder);
}

/* Creates the first files. At startup, the base is a copy of the single-file AOF of Redis before
 * 7.0 if dir has one, else of dbfilename. At run time no base is created, because a rewrite is
 * about to write it; if that rewrite never completes, the next startup uses the RDB file saved by
 * then. A detached rewrite gets no files: if it failed, their manifest would hide a single-file
 * AOF. */
static bool files_begin(struct aof *a, enum aof_purpose purpose, char error[AOF_ERROR_SIZE])
{
    bool starts = purpose == AOF_TO_LOAD;
    const char *source = starts && access(a->name, F_OK) == 0 ? a->name : a->saved;
    /* An interrupted move can leave files next to its reference. */
    if (!aof_moved_to(a, (char[PATH_MAX]){0}) && aof_has_data(a, source, error))
        return false;
    if (purpose == AOF_TO_DETACH)
        return true;
    if ((!starts || base_from(a, source)) && aof_incr_new(a) && aof_manifest_write(a) &&
        aof_directory_sync(a)) {
        if (source == a->name)
            source_rename(a);
        return true;
    }
    snprintf(error, AOF_ERROR_SIZE, "cannot create the initial AOF files: %s", strerror(errno));
    return false;
}

/* Adds dbfilename as the base if nothing was ever written to the AOF, as when it was turned off
 * before its first rewrite completed. The RDB file is then the current dataset. */
static bool files_begin_late(struct aof *a, char error[AOF_ERROR_SIZE])
{
    struct aof_manifest old = a->manifest;
    bool good = aof_manifest_seq(&old, AOF_BASE) == 0 && aof_is_empty(a, 0);
    if (!good || access(a->saved, F_OK) != 0)
        return true;
    aof_unlisted_clear(a); /* an unlisted base may have the name of the copy */
    a->manifest = (struct aof_manifest){0};
    good = base_from(a, a->saved);
    for (size_t i = 0; i < old.count && good; i++)
        good = aof_manifest_add(&a->manifest, &old.files[i]);
    aof_manifest_free(&old);
    if (good && aof_manifest_write(a) && aof_directory_sync(a))
        return true;
    snprintf(error, AOF_ERROR_SIZE, "cannot create the initial AOF base file: %s", strerror(errno));
    return false;
}

void aof_files_close(struct aof *a)
{
    if (a->fd >= 0)
        close(a->fd);
    if (a->folder_fd >= 0)
        close(a->folder_fd);
    if (a->lock_fd >= 0)
        close(a->lock_fd);
    a->fd = a->folder_fd = a->lock_fd = -1;
    aof_manifest_free(&a->manifest);
}

/* ---- the lock file ---- */

bool aof_lock_mark(const struct aof *a)
{
    return a->lock_fd < 0 || (ftruncate(a->lock_fd, 1) == 0 && fsync(a->lock_fd) == 0);
}

/* Returns the descriptor to lock. Opens the file anew, because its holder may have removed it. */
static int lock_open(struct aof *a)
{
    char name[AOF_NAME_SIZE + 16];
    snprintf(name, sizeof(name), "%s.lock", a->name);
    if (a->lock_fd >= 0)
        close(a->lock_fd);
    a->lock_fd = openat(a->folder_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, DATA_FILE_MODE);
    if (a->lock_fd >= 0)
        (void)!ftruncate(a->lock_fd, 1);
    else
        a->lock_fd = openat(a->folder_fd, name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    return a->lock_fd >= 0 ? a->lock_fd : a->folder_fd;
}

/* Locks the directory, so that two nodes do not write the same files. The lock file is opened for
 * writing because NFS shows only such locks to other machines. Returns false if another process
 * holds the lock; returns true if the file system does not support locks. */
static bool directory_lock(struct aof *a)
{
    unsigned waited_ms = 0;
    a->lock_fd = -1;
    while (flock(lock_open(a), LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK)
            return true;
        if (!startup_retry_wait(&waited_ms))
            return false;
    }
    return true;
}

/* ---- moving the files aside to restore a backup ---- */

/* Makes the names in a subdirectory durable, and then its own name. Sets errno on failure. */
static bool subdirectory_sync(const struct aof *a, const char *label)
{
    int fd = dir_open(a->folder_fd, label);
    bool synced = fd >= 0 && dir_sync(fd);
    int error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
    return synced && aof_directory_sync(a);
}

struct aside {
    const struct aof *a;
    const char *label;
    unsigned moved;
    int error; /* errno of the first failure */
};

static void aside_move(struct aside *s, const char *name)
{
    char to[2 * AOF_NAME_SIZE];
    int dir_fd = s->a->folder_fd;
    if (s->error != 0 || faccessat(dir_fd, name, F_OK, 0) != 0)
        return;
    snprintf(to, sizeof(to), "%s/%s", s->label, name);
    if ((mkdirat(dir_fd, s->label, DATA_DIRECTORY_MODE) != 0 && errno != EEXIST) ||
        renameat(dir_fd, name, dir_fd, to) != 0)
        s->error = errno;
    else
        s->moved++;
}

static void aside_move_ours(void *arg, const char *name)
{
    struct aside *s = arg;
    struct aof_file file;
    if (aof_name_parse(s->a, name, &file))
        aside_move(s, name);
}

/* Files are chosen by name, so a damaged manifest is no obstacle. The manifest is moved last: a
 * node that finds it without its files refuses to start instead of starting empty. */
static bool files_set_aside(const struct aof *a, const char *label, char error[AOF_ERROR_SIZE])
{
    char manifest[AOF_SUFFIXED_SIZE];
    struct aside aside = {.a = a, .label = label};
    aof_each_name(a, aside_move_ours, &aside);
    aside_move(&aside, a->name); /* the base that Redis 7 makes of an older version's file */
    aof_moved_forget(a);
    aside_move(&aside, aof_name_with(a, "manifest", manifest));
    if (aside.error == 0 &&
        !(aside.moved > 0 ? subdirectory_sync(a, label) : aof_directory_sync(a)))
        aside.error = errno;
    if (aside.error != 0)
        snprintf(error, AOF_ERROR_SIZE, "the files in %.128s cannot be moved to %.64s: %s",
                 a->folder, label, strerror(aside.error));
    else if (aside.moved > 0)
        log_notice("The previous append-only file is kept in %s/%s", a->folder, label);
    return aside.error == 0;
}

bool aof_set_aside(const struct config *config, const char *label, char error[AOF_ERROR_SIZE])
{
    struct aof a = {.fd = -1, .lock_fd = -1};
    snprintf(a.name, sizeof(a.name), "%s", config->appendfilename);
    snprintf(a.folder, sizeof(a.folder), "%s", config->appenddirname);
    int fd = open(a.folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return true;
    a.folder_fd = fd;
    if (fd < 0)
        snprintf(error, AOF_ERROR_SIZE, "cannot open the directory %.128s: %s", a.folder,
                 strerror(errno));
    else
        snprintf(error, AOF_ERROR_SIZE, "the directory %.128s is in use by another node", a.folder);
    bool done = a.folder_fd >= 0 && directory_lock(&a) && files_set_aside(&a, label, error);
    aof_files_close(&a);
    return done;
}

/* ---- a detached AOF ---- */

[[nodiscard]] static bool link_into(const struct aof *a, const char *label, const char *name)
{
    char to[2 * MANIFEST_NAME_SIZE];
    snprintf(to, sizeof(to), "%s/%s", label, name);
    return linkat(a->folder_fd, name, a->folder_fd, to, 0) == 0 || errno == ENOENT;
}

/* The node may never have loaded these files, as after a start with appendonly no by mistake. Hard
 * links leave the AOF complete at every moment. */
bool aof_files_keep(const struct aof *a, char error[AOF_ERROR_SIZE])
{
    char manifest[MANIFEST_NAME_SIZE], temporary[MANIFEST_NAME_SIZE], label[64];
    const struct aof_file *newest = &a->manifest.files[a->manifest.count - 1];
    manifest_names(a, manifest, temporary);
    snprintf(label, sizeof(label), "before-rewrite-%lld-%llu", (long long)time(NULL),
             (unsigned long long)(aof_manifest_seq(&a->manifest, AOF_BASE) + newest->seq));
    bool good = mkdirat(a->folder_fd, label, DATA_DIRECTORY_MODE) == 0;
    for (size_t i = 0; i < a->manifest.count && good; i++)
        good = link_into(a, label, a->manifest.files[i].name);
    if (good && link_into(a, label, manifest) && subdirectory_sync(a, label)) {
        log_notice("The previous append-only file is kept in %s/%s", a->folder, label);
        return true;
    }
    snprintf(error, AOF_ERROR_SIZE,
             "cannot keep the previous files in %.128s/%s: %s. Move them out of the directory",
             a->folder, label, strerror(errno));
    return false;
}

bool aof_detach(struct aof *a, uint64_t fingerprint, char error[AOF_ERROR_SIZE])
{
    struct aof_manifest old = a->manifest;
    struct aof_file base = {.seq = aof_manifest_seq(&old, AOF_BASE) + 1, .type = AOF_BASE};
    aof_base_name(a, base.name);
    bool good = aof_manifest_is_detached(&old) || aof_is_empty(a, 0) || aof_files_keep(a, error);
    a->manifest = (struct aof_manifest){.files = &base, .count = 1, .detached = fingerprint};
    bool replaced = good && aof_manifest_write(a);
    good = replaced && aof_directory_sync(a);
    a->manifest = old;
    if (!good && error[0] == '\0')
        snprintf(error, AOF_ERROR_SIZE, "cannot write the manifest: %s", strerror(errno));
    if (!replaced)
        (void)unlinkat(a->folder_fd, base.name, 0);
    for (size_t i = 0; i < old.count && good; i++)
        (void)unlinkat(a->folder_fd, old.files[i].name, 0);
    return good;
}

/* Returns false, with the operator's choices in error, if dbfilename may be newer than a detached
 * AOF. A different file is not always newer: dbfilename itself may have been changed. */
static bool detached_is_current(const struct aof *a, char error[AOF_ERROR_SIZE])
{
    if (!aof_manifest_is_detached(&a->manifest) || (access(a->saved, F_OK) != 0 && errno == ENOENT))
        return true;
    uint64_t fingerprint = aof_rdb_fingerprint(AT_FDCWD, a->saved);
    if (fingerprint == a->manifest.detached && fingerprint != AOF_FINGERPRINT_UNKNOWN)
        return true;
    snprintf(error, AOF_ERROR_SIZE,
             "BGREWRITEAOF wrote it while appendonly was no, and %.100s may be newer. To load the "
             "RDB file, rename it to %.100s.restore. To load the AOF, move the RDB file out of dir",
             a->saved, a->saved);
    return false;
}

/* ---- opening ---- */

void aof_covers_note(const struct aof *a, uint64_t fingerprint)
{
    char name[AOF_SUFFIXED_SIZE];
    aof_covers_write(a->folder_fd, aof_name_with(a, AOF_COVERS_SUFFIX, name),
                     (struct aof_covers){{fingerprint, fingerprint}});
}

static bool directory_open(struct aof *a, const char *path, bool creates,
                           char error[AOF_ERROR_SIZE])
{
    if (path[0] != '/' && !work_dir_restore(error))
        return false;
    /* Also if it exists: the process that created it may have died before it synced the parent. */
    if (!creates ||
        ((mkdir(path, DATA_DIRECTORY_MODE) == 0 || errno == EEXIST) && dir_sync_of(path)))
        a->folder_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (a->folder_fd < 0) {
        snprintf(error, AOF_ERROR_SIZE, "cannot open the directory %.128s: %s", path,
                 strerror(errno));
        return false;
    }
    char real[PATH_MAX];
    aof_path_set(a, realpath(path, real) ? real : "");
    path_absolute(a->watch.home, sizeof(a->watch.home), path);
    atomic_store_explicit(&a->watch.directory, dir_identity(a->folder_fd), memory_order_relaxed);
    snprintf(error, AOF_ERROR_SIZE,
             "the directory %.128s is in use by another node: set another dir or appenddirname",
             path);
    return directory_lock(a);
}

/* Opens the directory to which rewrites have moved the AOF, and reads its manifest. */
static bool moves_follow(struct aof *a, char path[PATH_MAX], char error[AOF_ERROR_SIZE])
{
    char why[AOF_ERROR_SIZE];
    bool opened;
    unsigned moves = 0;
    do {
        (void)aof_directory_sync(a); /* a killed node may have just deleted the manifest */
        aof_files_close(a);
        opened = directory_open(a, path, false, why);
    } while (opened && ++moves < AOF_MOVES_MAX && aof_moved_to(a, path));
    if (path[0] == '\0')
        strcpy(why, "the reference is damaged, or its second line names another directory");
    if (opened && aof_manifest_read(a, why)) {
        log_warning("The append-only file is in %s since a CONFIG SET dir. Keep that directory "
                    "until a rewrite has moved it to dir",
                    path);
        aof_dir_check(a);
        return true;
    }
    snprintf(error, AOF_ERROR_SIZE,
             "it has moved to '%.128s': %.200s. Correct the path in %.48s/%.48s.moved", path,
             why[0] ? why : "there is no manifest", a->folder, a->name);
    return false;
}

static bool manifest_open(struct aof *a, enum aof_purpose purpose, char error[AOF_ERROR_SIZE])
{
    char path[PATH_MAX], home[PATH_MAX];
    /* DEBUG LOADAOF loads the files that were in use, even if dir has changed. */
    bool again = purpose == AOF_TO_LOAD && a->path[0] != '\0' && access(a->path, F_OK) == 0;
    /* At run time, a reference to files that this process has not used may be another node's. */
    bool follows =
        purpose == AOF_TO_LOAD || (purpose == AOF_TO_ENABLE && aof_leads_to(a, a->folder, a->path));
    strcpy(path, again ? a->path : a->folder);
    path_absolute(home, sizeof(home), path);
    if ((purpose == AOF_TO_LOAD && !outdated_path_check(home, error)) ||
        !directory_open(a, path, !again, error))
        return false;
    if (follows && aof_moved_to(a, path))
        return moves_follow(a, path, error);
    return aof_manifest_read(a, error) || (error[0] == '\0' && files_begin(a, purpose, error));
}

/* Returns false, with the operator's choices in error, if a file of the manifest is missing. */
static bool listed_files_exist(const struct aof *a, char error[AOF_ERROR_SIZE])
{
    for (size_t i = 0; i < a->manifest.count; i++) {
        const char *name = a->manifest.files[i].name;
        if (faccessat(a->folder_fd, name, F_OK, 0) == 0 || errno != ENOENT)
            continue;
        snprintf(error, AOF_ERROR_SIZE,
                 "%.128s: %s. Restore that file or a backup. To start from the RDB file, or as an "
                 "empty replica, move the directory %.128s away",
                 name, strerror(ENOENT), a->path);
        return false;
    }
    return true;
}

/* Returns false, with the reason in error, if a start must not load the manifest's files. */
static bool start_prepare(struct aof *a, char error[AOF_ERROR_SIZE])
{
    return listed_files_exist(a, error) && files_begin_late(a, error) &&
           detached_is_current(a, error);
}

bool aof_files_open(struct aof *a, enum aof_purpose purpose, char error[AOF_ERROR_SIZE])
{
    bool starts = purpose == AOF_TO_LOAD;
    if (!manifest_open(a, purpose, error) || (starts && !start_prepare(a, error))) {
        aof_files_close(a);
        return false;
    }
    /* A killed node may have replaced the manifest without syncing the directory. */
    bool named = aof_directory_sync(a);
    aof_temporaries_remove(a);
    if (!starts)
        aof_unlisted_clear(a);
    if (named && a->manifest.count > 0)
        aof_moved_forget(a);
    a->in_doubt = !aof_repair(a) || !named;
    if (purpose == AOF_TO_ENABLE) /* dbfilename is newer until there is a base */
        aof_covers_note(a, AOF_FINGERPRINT_UNKNOWN);
    aof_sizes_read(a);
    atomic_store_explicit(&a->opened, true, memory_order_release);
    return true;
}

/* ---- incremental files ---- */

static bool incr_open(struct aof *a, const struct aof_file *file, int flags)
{
    struct stat stat;
    int fd = openat(a->folder_fd, file->name, O_RDWR | O_APPEND | O_NOFOLLOW | O_CLOEXEC | flags,
                    DATA_FILE_MODE);
    if (fd < 0)
        return false;
    if (fstat(fd, &stat) != 0) {
        close(fd);
        return false;
    }
    if (a->fd >= 0)
        close(a->fd);
    a->fd = fd;
    a->fd_seq = file->seq;
    a->frame_left = 0;
    a->fd_size = a->synced_size = a->allocated_size = (uint64_t)stat.st_size;
    return true;
}

bool aof_incr_new(struct aof *a)
{
    return aof_incr_create(a, aof_manifest_seq(&a->manifest, AOF_INCR) + 1);
}

bool aof_incr_create(struct aof *a, uint64_t seq)
{
    struct aof_file file = {.seq = seq, .type = AOF_INCR};
    if (snprintf(file.name, sizeof(file.name), "%.200s.%llu.incr.aof", a->name,
                 (unsigned long long)file.seq) < 0)
        return false;
    /* The open file has that name if the base that it was begun for has failed. */
    bool is_own = a->fd >= 0 && a->fd_seq == seq;
    return (is_own || aof_keep_unlisted(a, file.name)) && incr_open(a, &file, O_CREAT | O_TRUNC) &&
           aof_manifest_add(&a->manifest, &file);
}

bool aof_incr_last(struct aof *a)
{
    const struct aof_manifest *m = &a->manifest;
    if (m->count == 0 || m->files[m->count - 1].type != AOF_INCR)
        return aof_incr_new(a) && aof_manifest_write(a) && aof_directory_sync(a);
    return incr_open(a, &m->files[m->count - 1], 0);
}

bool aof_truncate(struct aof *a, const char *name, uint64_t size)
{
    int fd = openat(a->folder_fd, name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    bool good = fd >= 0 && ftruncate(fd, (off_t)size) == 0 && fsync(fd) == 0;
    if (fd >= 0)
        close(fd);
    return good;
}

void aof_sizes_read(struct aof *a)
{
    uint64_t all = 0, base = 0;
    for (size_t i = 0; i < a->manifest.count; i++) {
        struct stat stat;
        const struct aof_file *file = &a->manifest.files[i];
        if (fstatat(a->folder_fd, file->name, &stat, 0) != 0)
            continue;
        all += (uint64_t)stat.st_size;
        if (file->type == AOF_BASE)
            base = (uint64_t)stat.st_size;
    }
    atomic_store_explicit(&a->size, all, memory_order_relaxed);
    atomic_store_explicit(&a->base_size, base, memory_order_relaxed);
    atomic_store_explicit(&a->base_seq, aof_manifest_seq(&a->manifest, AOF_BASE),
                          memory_order_relaxed);
}

void aof_base_name(const struct aof *a, char name[AOF_NAME_SIZE])
{
    uint64_t seq = atomic_load_explicit(&a->base_seq, memory_order_relaxed) + 1;
    snprintf(name, AOF_NAME_SIZE, "%.200s.%llu.base.rdb", a->name, (unsigned long long)seq);
}

bool aof_is_empty(const struct aof *a, size_t from)
{
    struct stat stat;
    for (size_t i = from; i < a->manifest.count; i++) {
        if (fstatat(a->folder_fd, a->manifest.files[i].name, &stat, 0) != 0 || stat.st_size > 0)
            return false;
    }
    return true;
}
