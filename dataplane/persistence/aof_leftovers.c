#include "aof_leftovers.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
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

static void unlisted_clear(void *arg, const char *name)
{
    const struct aof *a = arg;
    for (size_t i = 0; i < a->manifest.count; i++) {
        if (strcmp(a->manifest.files[i].name, name) == 0)
            return;
    }
    if (aof_name_parse(a, name, &(struct aof_file){0}))
        (void)aof_keep_unlisted(a, name); /* it logs a failure, and the file stays */
}

void aof_unlisted_clear(const struct aof *a)
{
    aof_each_name(a, unlisted_clear, (void *)a);
}
