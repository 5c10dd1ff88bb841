#include "aof_leftovers.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_files.h"
#include "aof_kept.h"
#include "rdb_temporary.h"

bool aof_name_parse(const struct aof *a, const char *name, struct aof_file *file)
{
    size_t len = strlen(a->name);
    char *end;
    if (strncmp(name, a->name, len) != 0 || name[len] != '.' || strlen(name) >= AOF_NAME_SIZE)
        return false;
    file->seq = strtoull(name + len + 1, &end, 10);
    bool incr = strcmp(end, ".incr.aof") == 0;
    bool base = strcmp(end, ".base.rdb") == 0 || strcmp(end, ".base.aof") == 0;
    file->type = incr ? AOF_INCR : AOF_BASE;
    strcpy(file->name, name);
    return (incr || base) && file->seq > 0;
}

void aof_each_name(const struct aof *a, void (*found)(void *arg, const char *name), void *arg)
{
    int fd = openat(a->folder_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
    if (!directory) {
        if (fd >= 0)
            close(fd);
        return;
    }
    for (struct dirent *entry = readdir(directory); entry; entry = readdir(directory))
        found(arg, entry->d_name);
    closedir(directory);
}

/* Returns the sequence number of the manifest's oldest file of this type, or 0 if there is none. */
static uint64_t oldest(const struct aof_manifest *m, enum aof_type type)
{
    for (size_t i = 0; i < m->count; i++) {
        if (m->files[i].type == type)
            return m->files[i].seq;
    }
    return 0;
}

/* This node holds the directory's lock, so the process that wrote a temporary file is gone. The PID
 * in the name proves nothing: in a container it is often 1 for every run. */
static void temporary_remove(void *arg, const char *name)
{
    const struct aof *a = arg;
    char manifest[AOF_NAME_SIZE + 32];
    snprintf(manifest, sizeof(manifest), AOF_TEMPORARY_MANIFEST, a->name);
    if (strcmp(name, manifest) == 0 || rdb_temporary_pid(name) != 0)
        (void)unlinkat(a->folder_fd, name, 0);
}

void aof_temporaries_remove(const struct aof *a)
{
    aof_each_name(a, temporary_remove, (void *)a);
}

static bool is_listed(const struct aof_manifest *m, const char *name)
{
    for (size_t i = 0; i < m->count; i++) {
        if (strcmp(m->files[i].name, name) == 0)
            return true;
    }
    return false;
}

static bool listed_files_exist(const struct aof *a)
{
    for (size_t i = 0; i < a->manifest.count; i++) {
        if (faccessat(a->folder_fd, a->manifest.files[i].name, F_OK, 0) != 0)
            return false;
    }
    return true;
}

struct sweep {
    const struct aof *a;
    bool may_delete;
};

static void unlisted_clear(void *arg, const char *name)
{
    const struct sweep *sweep = arg;
    const struct aof *a = sweep->a;
    struct aof_file file;
    struct stat stat;
    if (!aof_name_parse(a, name, &file) || is_listed(&a->manifest, name))
        return;
    bool has_base = aof_manifest_seq(&a->manifest, AOF_BASE) > 0;
    if (has_base && file.seq < oldest(&a->manifest, file.type)) {
        if (sweep->may_delete)
            (void)unlinkat(a->folder_fd, name, 0);
    } else if (fstatat(a->folder_fd, name, &stat, 0) == 0 && S_ISREG(stat.st_mode) &&
               stat.st_size > 0) {
        aof_keep_unlisted(a, name);
    }
}

void aof_unlisted_clear(const struct aof *a)
{
    /* A killed node may have replaced the manifest without syncing the directory. */
    struct sweep sweep = {.a = a, .may_delete = listed_files_exist(a) && aof_directory_sync(a)};
    aof_each_name(a, unlisted_clear, &sweep);
}
