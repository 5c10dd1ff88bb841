#include "aof_resume.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_files.h"
#include "aof_rewrite.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"
#include "persistence_worker.h"
#include "rdb_crc.h"
#include "repl_log.h"

#define NAME_SIZE (AOF_NAME_SIZE + 16)
#define LINE_SIZE 128

static void name_print(const struct aof *a, char name[NAME_SIZE])
{
    snprintf(name, NAME_SIZE, "%s.resume", a->name);
}

/* Prints the line for the files as they are now. Returns false and sets errno on failure. */
static bool line_print(const struct aof *a, const struct aof_resume *point, char line[LINE_SIZE])
{
    size_t len = (size_t)snprintf(line, LINE_SIZE, "%s %" PRIu64 " %u", point->replid,
                                  point->offset, (unsigned)point->database);
    uint64_t crc = rdb_crc(0, (const uint8_t *)line, len);
    for (size_t i = 0; i < a->manifest.count; i++) {
        const char *name = a->manifest.files[i].name;
        struct stat file;
        if (fstatat(a->folder_fd, name, &file, 0) != 0)
            return false;
        const int64_t words[] = {(int64_t)file.st_ino, file.st_size,        file.st_mtim.tv_sec,
                                 file.st_mtim.tv_nsec, file.st_ctim.tv_sec, file.st_ctim.tv_nsec};
        crc = rdb_crc(crc, (const uint8_t *)name, strlen(name));
        crc = rdb_crc(crc, (const uint8_t *)words, sizeof(words));
    }
    snprintf(line + len, LINE_SIZE - len, " %016" PRIx64 "\n", crc);
    return true;
}

/* Returns false unless line_print() would print exactly this line. */
static bool line_parse(const struct aof *a, const char *line, struct aof_resume *point)
{
    char expected[LINE_SIZE], *end;
    if (strspn(line, "0123456789abcdef") != REPL_ID_SIZE)
        return false;
    memcpy(point->replid, line, REPL_ID_SIZE);
    point->offset = strtoull(line + REPL_ID_SIZE, &end, 10);
    point->database = (uint16_t)strtoull(end, NULL, 10);
    return point->offset < INT64_MAX && point->database != REPL_SAME_DATABASE &&
           line_print(a, point, expected) && strcmp(line, expected) == 0;
}

void aof_resume_forbid(const struct node *node)
{
    atomic_store_explicit(&node->persistence->aof->resume_forbidden, true, memory_order_relaxed);
}

/* Loading an AOF does not restore the state of every kind of slot migration. */
void aof_resume_prepare(const struct node *node, const char *replid)
{
    struct aof *a = node->persistence->aof;
    if (replid == NULL || !aof_is_on(a) || !aof_is_whole(node) ||
        !repl_log_settled(node->repl_log) || slot_moves_any(&node->persistence->moves) ||
        atomic_load_explicit(&a->resume_forbidden, memory_order_relaxed))
        return;
    snprintf(a->resume.replid, sizeof(a->resume.replid), "%s", replid);
    a->resume.offset = repl_log_end(node->repl_log);
    a->resume.database = repl_log_database(node->repl_log);
}

void aof_resume_write(const struct aof *a)
{
    char name[NAME_SIZE], line[LINE_SIZE];
    if (a->resume.replid[0] == '\0' || a->disjoint || a->log.offset != a->resume.offset ||
        atomic_load_explicit(&a->synced, memory_order_relaxed) != a->resume.offset ||
        atomic_load_explicit(&a->failed, memory_order_relaxed))
        return;
    name_print(a, name);
    int fd = openat(a->folder_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC,
                    DATA_FILE_MODE);
    /* Unlike the AOF's own fdatasync(), fsync() also makes the file's times durable. */
    if (fd < 0 || fsync(a->fd) != 0 || !line_print(a, &a->resume, line) ||
        !file_write_all(fd, slice_str(line)) || fsync(fd) != 0 || !aof_directory_sync(a))
        log_warning("Cannot write %s/%s: %s. Replication may need a full resync after the restart",
                    a->folder, name, strerror(errno));
    if (fd >= 0)
        close(fd);
}

struct aof_resume aof_resume_take(const struct aof *a)
{
    char name[NAME_SIZE], line[LINE_SIZE] = "";
    struct aof_resume point = {0};
    const char *obstacle = NULL;
    name_print(a, name);
    int fd = openat(a->folder_fd, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return point;
    if (fd < 0 || read(fd, line, sizeof(line) - 1) < 0)
        obstacle = strerror(errno);
    else if (!line_parse(a, line, &point))
        obstacle = "the files were changed or copied after the shutdown";
    else if (atomic_load_explicit(&a->scheduled, memory_order_relaxed))
        obstacle = "the AOF needs a rewrite";
    else if (atomic_load_explicit(&a->resume_forbidden, memory_order_relaxed))
        obstacle = "replica-read-only is no, or a command of the AOF has failed";
    if (fd >= 0)
        close(fd);
    (void)unlinkat(a->folder_fd, name, 0);
    if (obstacle == NULL)
        return point;
    log_notice("Ignoring %s/%s: %s. Replication needs a full resync", a->folder, name, obstacle);
    return (struct aof_resume){0};
}

struct aof_resume aof_resume_after_crash(const struct aof *a, const struct copy_cursor *loaded,
                                         uint16_t database)
{
    const struct history_branch *newest = &loaded->history.branches[0];
    struct aof_resume point = {.offset = newest->end, .database = database};
    /* An annotation cannot show that an earlier incremental file was edited after it. */
    bool has_one_increment = a->manifest.count == 1u + (a->manifest.files[0].type == AOF_BASE);
    if (!loaded->is_resumable || !has_one_increment || a->in_doubt || point.offset >= INT64_MAX ||
        atomic_load_explicit(&a->scheduled, memory_order_relaxed) ||
        atomic_load_explicit(&a->resume_forbidden, memory_order_relaxed))
        return (struct aof_resume){0};
    memcpy(point.replid, newest->id, sizeof(point.replid));
    return point;
}
