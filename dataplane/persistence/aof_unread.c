/* Startup warnings about data files that exist but are not loaded. */
#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof.h"
#include "config.h"
#include "log.h"

/* Excludes temporary manifests. */
static bool is_manifest(const char *name)
{
    static const char end[] = ".manifest";
    size_t len = strlen(name);
    return len > strlen(end) && strcmp(name + len - strlen(end), end) == 0 &&
           strncmp(name, "temp-", 5) != 0;
}

static bool is_ours(const struct config *config, const char *manifest)
{
    size_t len = strlen(config->appendfilename);
    return strncmp(manifest, config->appendfilename, len) == 0 &&
           strcmp(manifest + len, ".manifest") == 0;
}

void aof_warn_unread(const struct config *config)
{
    DIR *directory = opendir(config->appenddirname);
    bool one_file = access(config->appendfilename, F_OK) == 0; /* Redis before 7.0 */
    if (!config->appendonly && one_file)
        log_warning("The append-only file %s is not loaded: appendonly is no",
                    config->appendfilename);
    for (struct dirent *entry; directory && (entry = readdir(directory)) != NULL;) {
        if (!is_manifest(entry->d_name))
            continue;
        if (!config->appendonly)
            log_warning("The append-only file of %s/%s is not loaded: appendonly is no",
                        config->appenddirname, entry->d_name);
        else if (!is_ours(config, entry->d_name))
            log_warning("The append-only file of %s/%s is not loaded: appendfilename is %s",
                        config->appenddirname, entry->d_name, config->appendfilename);
        else if (one_file)
            log_warning("The append-only file %s is not loaded: %s/%s takes precedence",
                        config->appendfilename, config->appenddirname, entry->d_name);
    }
    if (directory)
        closedir(directory);
}

/* Compares ctime, not mtime: mv, cp -p and rsync keep a backup's old mtime. */
static bool is_older(const struct aof *a, const char *name, const struct stat *rdb)
{
    struct stat file;
    if (fstatat(a->folder_fd, name, &file, 0) != 0)
        return true;
    return file.st_ctim.tv_sec != rdb->st_ctim.tv_sec ? file.st_ctim.tv_sec < rdb->st_ctim.tv_sec
                                                      : file.st_ctim.tv_nsec < rdb->st_ctim.tv_nsec;
}

/* The node touches the manifest after each of its own saves (rdb_file_writer.c). */
void aof_warn_newer_rdb(const struct aof *a)
{
    char manifest[AOF_NAME_SIZE + 16];
    struct stat rdb;
    snprintf(manifest, sizeof(manifest), "%s.manifest", a->name);
    bool newer = stat(a->saved, &rdb) == 0 && is_older(a, manifest, &rdb);
    for (size_t i = 0; newer && i < a->manifest.count; i++)
        newer = is_older(a, a->manifest.files[i].name, &rdb);
    if (newer)
        log_warning("%s is newer than the append-only file but is NOT loaded, because appendonly "
                    "is yes. To restore it as a backup, rename it to %s.restore and restart",
                    a->saved, a->saved);
}
