#include "aof_unread.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_covers.h"
#include "aof_files.h"
#include "aof_move.h"
#include "config.h"
#include "log.h"

/* ---- the AOF and the RDB file ---- */

struct file_times {
    int64_t modified_ns, changed_ns; /* 0: there is no file */
};

struct survey {
    struct file_times rdb;
    struct file_times data;  /* the latest of the AOF's files that are not empty */
    struct file_times whole; /* the same with the manifest, which each covered save touches */
    bool has_covers, is_covered, is_off;
};

static int64_t later_ns(int64_t ns, struct timespec time)
{
    int64_t other_ns = time.tv_sec * INT64_C(1'000'000'000) + time.tv_nsec;
    return other_ns > ns ? other_ns : ns;
}

static void times_add(struct file_times *times, int dir_fd, const char *name)
{
    struct stat file;
    if (fstatat(dir_fd, name, &file, 0) != 0 || file.st_size == 0)
        return;
    times->modified_ns = later_ns(times->modified_ns, file.st_mtim);
    times->changed_ns = later_ns(times->changed_ns, file.st_ctim);
}

/* A detached AOF has its own rule (aof_files.c). */
static void manifest_survey(struct survey *s, struct aof *a, uint64_t fingerprint)
{
    char name[AOF_SUFFIXED_SIZE];
    struct aof_covers covers = {};
    for (size_t i = 0; i < a->manifest.count && !aof_manifest_is_detached(&a->manifest); i++)
        times_add(&s->data, a->folder_fd, a->manifest.files[i].name);
    s->whole = s->data;
    times_add(&s->whole, a->folder_fd, aof_name_with(a, "manifest", name));
    s->has_covers =
        aof_covers_read(a->folder_fd, aof_name_with(a, AOF_COVERS_SUFFIX, name), &covers);
    s->is_off = s->has_covers && covers.fingerprints[0] == 0;
    s->is_covered = covers.fingerprints[0] == fingerprint || covers.fingerprints[1] == fingerprint;
}

static struct survey survey_of(const struct config *config, int dir_fd)
{
    char error[AOF_ERROR_SIZE];
    struct survey s = {};
    struct aof a = {.fd = -1, .lock_fd = -1};
    aof_names_set(&a, config);
    times_add(&s.rdb, dir_fd, a.saved);
    a.folder_fd = openat(dir_fd, a.folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (a.folder_fd >= 0 && aof_manifest_read(&a, error)) {
        manifest_survey(&s, &a, aof_rdb_fingerprint(dir_fd, a.saved));
    } else {
        times_add(&s.data, dir_fd, a.name); /* of Redis before 7.0 */
        s.whole = s.data;
    }
    aof_files_close(&a);
    return s;
}

static enum aof_unread rdb_judge(const struct config *config, const struct survey *s,
                                 char text[AOF_ERROR_SIZE])
{
    if (s->rdb.modified_ns == 0 || s->is_covered)
        return AOF_UNREAD_NONE;
    /* mv, cp -p and rsync keep a backup's mtime. */
    bool is_placed = s->rdb.changed_ns > s->whole.changed_ns;
    bool is_written = s->rdb.modified_ns > s->whole.modified_ns;
    /* Redis saves at shutdown, so its complete AOF is older too. Only the directive tells then. */
    bool conflicts =
        s->has_covers ? is_placed || is_written : is_written && !config->appendonly_given;
    if (conflicts) {
        snprintf(text, AOF_ERROR_SIZE,
                 "%.100s is newer than the append-only file, and may have other data. To load the "
                 "RDB file, rename it to %.100s.restore. To load the AOF, move the RDB file out of "
                 "dir",
                 config->db_filename, config->db_filename);
        return AOF_UNREAD_CONFLICT;
    }
    snprintf(
        text, AOF_ERROR_SIZE,
        "%.100s is NOT loaded, because appendonly is yes. To restore it as a backup, rename it "
        "to %.100s.restore and restart",
        config->db_filename, config->db_filename);
    return is_placed || (s->has_covers && !s->is_off) ? AOF_UNREAD_OLDER_RDB : AOF_UNREAD_NONE;
}

enum aof_unread aof_unread_find(const struct config *config, const char *dir,
                                char text[AOF_ERROR_SIZE])
{
    char backup[PATH_MAX];
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return AOF_UNREAD_NONE;
    snprintf(backup, sizeof(backup), "%s.restore", config->db_filename);
    bool restores = faccessat(dir_fd, backup, F_OK, 0) == 0;
    const struct survey s = survey_of(config, dir_fd);
    close(dir_fd);
    if (restores || s.data.modified_ns == 0)
        return AOF_UNREAD_NONE;
    if (config->appendonly)
        return rdb_judge(config, &s, text);
    if (s.is_off || s.data.modified_ns <= s.rdb.modified_ns)
        return AOF_UNREAD_NONE;
    snprintf(text, AOF_ERROR_SIZE,
             "The append-only file has writes that %.100s lacks, but appendonly is no%s. To load "
             "them, set appendonly yes. To start without them, move %.100s and %.100s out of dir",
             config->db_filename, config->appendonly_given ? "" : ", because save is empty",
             config->appenddirname, config->appendfilename);
    return AOF_UNREAD_CONFLICT;
}

/* ---- other names ---- */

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

void aof_warn_other_names(const struct config *config)
{
    DIR *directory = opendir(config->appenddirname);
    bool one_file = access(config->appendfilename, F_OK) == 0; /* Redis before 7.0 */
    for (struct dirent *entry; directory && (entry = readdir(directory)) != NULL;) {
        if (!is_manifest(entry->d_name))
            continue;
        if (!is_ours(config, entry->d_name))
            log_warning("The append-only file of %s/%s is not loaded: appendfilename is %s",
                        config->appenddirname, entry->d_name, config->appendfilename);
        else if (one_file && config->appendonly)
            log_warning("The append-only file %s is not loaded: %s/%s takes precedence",
                        config->appendfilename, config->appenddirname, entry->d_name);
    }
    if (directory)
        closedir(directory);
}
