#include "rdb_file_writer.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include "aof.h"
#include "aof_covers.h"
#include "beside.h"
#include "check.h"
#include "config.h"
#include "dir_restore.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"
#include "persistence_worker.h"
#include "rdb_save.h"
#include "rdb_temporary.h"
#include "work_dir.h"

#define SYNC_BYTES (4u << 20)
#define POLL_NS 1000000

enum { NOT_BEGUN, BEGUN, CANCELLED };

struct rdb_writer_thread {
    struct mail mail; /* back to the lcore */
    struct worker *worker;
    struct rdb_saves *saves;
    void (*written)(void *arg, const char *error);
    void *arg;
    const struct rdb_place_ops *ops;
    _Atomic(int) *cancellation;
    struct chain_reader bytes; /* the lcore's until BEGUN, then the thread's */
    _Atomic(int) stage;        /* w: the lcore, release */
    _Atomic(bool) ended;       /* the same */
    uint64_t end;              /* before ended */
    /* The thread's, until the mail. */
    int place_fd, folder_fd, fd;
    uint64_t unsynced;
    char name[RDB_WRITER_NAME_SIZE], temporary[64];
    struct aof *aof;                                      /* NULL unless dbfilename is saved */
    char aof_dir[AOF_NAME_SIZE], aof_name[AOF_NAME_SIZE]; /* empty unless the AOF covers the file */
    char error[RDB_WRITER_ERROR_SIZE];
};

static void fail(struct rdb_writer_thread *t, const char *what)
{
    if (!t->error[0])
        snprintf(t->error, sizeof(t->error), "%s: %s", what, strerror(errno));
}

static void rest(void)
{
    nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
}

static bool stopped(const struct rdb_writer_thread *t)
{
    return atomic_load_explicit(&t->saves->threads_stop, memory_order_acquire);
}

/* ---- the file ---- */

/* Fails a file in dir if that directory is lost and cannot be restored. */
static bool dir_is_usable(struct rdb_writer_thread *t)
{
    char why[DIR_RESTORE_ERROR_SIZE];
    if (t->place_fd != AT_FDCWD || work_dir_restore(why))
        return true;
    snprintf(t->error, sizeof(t->error), "%s", why);
    return false;
}

static void file_open(struct rdb_writer_thread *t)
{
    const int flags = O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC;
    if (t->ops && (t->place_fd = t->ops->open(t->arg, t->name, t->error)) < 0)
        return;
    if (!dir_is_usable(t))
        return;
    t->folder_fd = dir_open(t->place_fd, ".");
    if (t->folder_fd >= 0)
        t->fd = openat(t->folder_fd, t->temporary, flags, DATA_FILE_MODE);
    if (t->fd < 0)
        fail(t, "can't create the temporary file");
    else
        (void)flock(t->fd, LOCK_EX | LOCK_NB); /* for leftover_remove() */
}

/* Several servers may share the directory. The lock shows a writer in any PID namespace, and the
 * PID shows Redis, which takes no lock. */
static void leftover_remove(const char *name)
{
    int pid = rdb_temporary_pid(name);
    if (pid == 0 || (pid != getpid() && (kill(pid, 0) == 0 || errno != ESRCH)))
        return;
    int fd = open(name, O_WRONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return;
    if (flock(fd, LOCK_EX | LOCK_NB) == 0 && unlink(name) == 0)
        log_notice("Removed %s, which an interrupted save had left", name);
    close(fd);
}

void rdb_writer_leftovers_remove(const char *db_filename)
{
    DIR *directory = opendir(".");
    if (!directory)
        return;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
        if (strcmp(entry->d_name, db_filename) != 0)
            leftover_remove(entry->d_name);
    closedir(directory);
}

/* Fails the file if it was cancelled. With `commit`, a later cancellation is impossible. */
static void cancellation_check(struct rdb_writer_thread *t, bool commit)
{
    int state = RDB_CANCELLABLE;
    if (!t->cancellation || t->error[0])
        return;
    (void)atomic_compare_exchange_strong_explicit(t->cancellation, &state,
                                                  commit ? RDB_NOT_CANCELLABLE : RDB_CANCELLABLE,
                                                  memory_order_relaxed, memory_order_relaxed);
    if (state == RDB_CANCELLED)
        snprintf(t->error, sizeof(t->error), "the save was cancelled");
}

static void file_write(struct rdb_writer_thread *t, struct slice text)
{
    cancellation_check(t, false);
    if (!t->error[0] && !file_write_all(t->fd, text))
        fail(t, "can't write the temporary file");
    t->unsynced += text.len;
    if (t->unsynced >= SYNC_BYTES && !t->error[0]) {
        t->unsynced = 0;
        if (fdatasync(t->fd) != 0)
            fail(t, "can't sync the temporary file");
    }
}

static const char *aof_path(const struct rdb_writer_thread *t, const char *suffix,
                            char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s.%s", t->aof_name, suffix);
    return path;
}

/* Returns the AOF's directory, or -1 if it is missing or another one has taken its place. */
static int aof_dir_open(const struct rdb_writer_thread *t)
{
    int fd = dir_open(t->folder_fd, t->aof_dir);
    if (fd < 0 ||
        dir_identity(fd) == atomic_load_explicit(&t->aof->watch.directory, memory_order_relaxed))
        return fd;
    close(fd);
    return -1;
}

/* A file that this node has not written may be a backup that the operator expects it to load. */
static void covers_extend(struct rdb_writer_thread *t, int aof_fd, uint64_t fingerprint)
{
    char path[PATH_MAX];
    uint64_t known = atomic_load_explicit(&t->aof->rdb_fingerprint, memory_order_relaxed);
    uint64_t found = aof_rdb_fingerprint(t->folder_fd, t->name);
    if (known != 0 && found != known && found != AOF_FINGERPRINT_UNKNOWN &&
        !foreign_file_keep(t->folder_fd, t->name))
        fail(t, "can't set aside the file that has its name");
    else if (aof_fd >= 0)
        aof_covers_write(aof_fd, aof_path(t, AOF_COVERS_SUFFIX, path),
                         (struct aof_covers){{fingerprint, found}});
}

static void file_finish(struct rdb_writer_thread *t)
{
    char path[PATH_MAX];
    if (!t->error[0] && fsync(t->fd) != 0)
        fail(t, "can't sync the temporary file");
    if (!t->error[0] && t->ops && !foreign_file_keep(t->folder_fd, t->name))
        fail(t, "can't set aside the file that has its name");
    cancellation_check(t, true);
    uint64_t fingerprint =
        t->aof && !t->error[0] ? aof_rdb_fingerprint(t->folder_fd, t->temporary) : 0;
    bool is_covered = !t->error[0] && t->aof_name[0];
    int aof_fd = is_covered ? aof_dir_open(t) : -1;
    if (is_covered)
        covers_extend(t, aof_fd, fingerprint);
    if (!t->error[0] && renameat(t->folder_fd, t->temporary, t->folder_fd, t->name) != 0)
        fail(t, "can't rename the temporary file");
    if (!t->error[0] && t->aof)
        atomic_store_explicit(&t->aof->rdb_fingerprint, fingerprint, memory_order_relaxed);
    if (!t->error[0] && !dir_sync(t->folder_fd))
        fail(t, "can't sync the directory");
    /* Without the record of aof_covers.h, the next start compares the times. */
    if (!t->error[0] && aof_fd >= 0)
        (void)utimensat(aof_fd, aof_path(t, "manifest", path), NULL, 0);
    if (aof_fd >= 0)
        close(aof_fd);
    if (t->fd >= 0)
        close(t->fd);
    if (t->error[0] && t->folder_fd >= 0)
        (void)unlinkat(t->folder_fd, t->temporary, 0);
    if (t->folder_fd >= 0)
        close(t->folder_fd);
    if (t->ops && t->ops->close && t->place_fd >= 0)
        t->ops->close(t->arg, t->error);
}

/* ---- the thread ---- */

/* True: there was something. What comes after an error is passed over. */
static bool copy_some(struct rdb_writer_thread *t)
{
    struct slice part = chain_reader_peek(&t->bytes);
    file_write(t, part);
    chain_reader_skip(&t->bytes, part.len);
    return part.len > 0;
}

static void copy_all(struct rdb_writer_thread *t)
{
    for (bool ended = false; !ended && !stopped(t);) {
        ended = atomic_load_explicit(&t->ended, memory_order_acquire);
        bool some = false;
        while (!stopped(t) && copy_some(t))
            some = true;
        if (!some && !ended)
            rest();
    }
    bool complete = t->end > 0 && t->bytes.offset == t->end;
    CHECK(complete || t->end == 0 || stopped(t));
    if (!complete && !t->error[0])
        snprintf(t->error, sizeof(t->error), "the snapshot was aborted");
    chain_reader_close(&t->bytes);
}

static void mail_written(struct mail *mail, void *receiver)
{
    struct rdb_writer_thread *t = container_from(mail, struct rdb_writer_thread, mail);
    t->written(t->arg, t->error[0] ? t->error : NULL);
    free(t);
}

static void *thread_main(void *arg)
{
    struct rdb_writer_thread *t = arg;
    struct rdb_saves *saves = t->saves;
    int stage;
    while ((stage = atomic_load_explicit(&t->stage, memory_order_acquire)) == NOT_BEGUN &&
           !stopped(t))
        rest();
    if (stage == BEGUN) {
        file_open(t);
        copy_all(t);
        file_finish(t);
    }
    if (stage == BEGUN)
        mail_post(&t->worker->mailbox, &t->mail);
    else
        free(t);
    atomic_fetch_sub_explicit(&saves->threads, 1, memory_order_release);
    return NULL;
}

static bool thread_start(struct rdb_writer_thread *t)
{
    atomic_fetch_add_explicit(&t->saves->threads, 1, memory_order_relaxed);
    bool started = beside_start(NULL, thread_main, t);
    if (!started)
        atomic_fetch_sub_explicit(&t->saves->threads, 1, memory_order_relaxed);
    return started;
}

struct rdb_writer_thread *rdb_writer_thread_new(struct worker *w, const struct rdb_place *place,
                                                void (*written)(void *arg, const char *error),
                                                void *arg)
{
    struct rdb_writer_thread *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->mail.run = mail_written;
    t->worker = w;
    t->saves = w->node->persistence->rdb_saves;
    t->written = written;
    t->arg = arg;
    t->fd = t->folder_fd = -1;
    t->place_fd = place->folder_fd;
    t->ops = place->ops;
    t->cancellation = place->cancellation;
    snprintf(t->name, sizeof(t->name), "%s", place->ops ? "" : place->name);
    rdb_temporary_name(t->temporary, getpid());
    if (place->folder_fd == AT_FDCWD && !place->ops && strcmp(t->name, w->config->db_filename) == 0)
        t->aof = w->node->persistence->aof;
    uint64_t rdb_place = aof_rdb_place(w->config->dir, t->name);
    if (t->aof &&
        atomic_exchange_explicit(&t->aof->rdb_place, rdb_place, memory_order_relaxed) != rdb_place)
        atomic_store_explicit(&t->aof->rdb_fingerprint, 0, memory_order_relaxed);
    /* Until its first base is complete, an AOF that was turned on has older data. */
    if (aof_is_on(t->aof) &&
        atomic_load_explicit(&t->aof->whole, memory_order_relaxed) != UINT64_MAX) {
        snprintf(t->aof_dir, sizeof(t->aof_dir), "%s", w->config->appenddirname);
        snprintf(t->aof_name, sizeof(t->aof_name), "%s", w->config->appendfilename);
    }
    if (stopped(t) || !thread_start(t)) {
        free(t);
        return NULL;
    }
    return t;
}

void rdb_writer_thread_cancel(struct rdb_writer_thread *t)
{
    atomic_store_explicit(&t->stage, CANCELLED, memory_order_release);
}

void rdb_writer_thread_begin(struct rdb_writer_thread *t, struct byte_chain *bytes)
{
    CHECK(chain_reader_open(&t->bytes, bytes, 0));
    atomic_store_explicit(&t->stage, BEGUN, memory_order_release);
}

void rdb_writer_thread_end(struct rdb_writer_thread *t, uint64_t end)
{
    t->end = end;
    atomic_store_explicit(&t->ended, true, memory_order_release);
}

void rdb_writer_threads_stop(struct node *node)
{
    struct rdb_saves *saves = node->persistence->rdb_saves;
    atomic_store_explicit(&saves->threads_stop, true, memory_order_release);
    while (atomic_load_explicit(&saves->threads, memory_order_acquire) > 0)
        rest();
}
