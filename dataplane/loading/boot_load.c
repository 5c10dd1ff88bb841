#include "boot_load.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "clock.h"
#include "cluster_view.h"
#include "config.h"
#include "load_place.h"
#include "log.h"
#include "rdb_save.h"
#include "repl_log.h"

/* For dbfilename the log's lines are those that Redis writes. */
static void tell_loaded(const struct boot_load *b, const struct rdb_load_info *info)
{
    if (b->base_fd >= 0) {
        log_notice("Loaded %s, the base of the append-only file: %llu keys", b->base_name,
                   (unsigned long long)info->keys);
        return;
    }
    if (info->writer[0] != '\0')
        log_notice("Loading RDB produced by version %s", LOG_BYTES(slice_str(info->writer)));
    if (info->written_s > 0)
        log_notice("RDB age %lld seconds", (long long)(clock_wall_ms() / 1000 - info->written_s));
    if (info->used_mem > 0)
        log_notice("RDB memory usage when created %.2f Mb", (double)info->used_mem / (1 << 20));
    if (info->empty > 0)
        log_notice("Empty keys skipped: %llu", (unsigned long long)info->empty);
    log_notice("Done loading RDB, keys loaded: %llu, keys expired: %llu.",
               (unsigned long long)info->keys, (unsigned long long)info->expired);
    log_notice("DB loaded from disk: %.3f seconds", (double)(clock_now_us() - b->start_us) / 1e6);
}

static void end(struct boot_load *b)
{
    load_free(b->load);
    b->load = NULL;
    close(b->fd);
}

static void on_placed(struct mail *mail, void *control)
{
    struct boot_load *b = container_from(mail, struct boot_load, mail);
    const struct rdb_load_info info = load_result(b->load)->info;
    tell_loaded(b, &info);
    b->end = load_result(b->load)->end;
    b->had_commands = load_result(b->load)->had_commands;
    end(b);
    b->loaded(b->arg, &info);
}

/* On the lcore, in its write barrier. */
static void placed(void *arg, uint64_t log_end)
{
    struct boot_load *b = arg;
    struct node *node = b->node;
    const struct rdb_load_info *info = &load_result(b->load)->info;
    if (b->base_fd >= 0) { /* clients wait on, for what comes behind it */
        b->mail.run = on_placed;
        mail_post(b->control, &b->mail);
        return;
    }
    if (info->repl_offset >= 0) {
        repl_log_restart(node->repl_log, (uint64_t)info->repl_offset,
                         (uint16_t)info->repl_database);
        repl_log_switch(node->repl_log,
                        !atomic_load_explicit(&node->follows, memory_order_relaxed));
    }
    rdb_saves_loaded(b->node->workers[0]);
    b->mail.run = on_placed;
    mail_post(b->control, &b->mail);
}

static void on_place(struct mail *mail, void *worker)
{
    struct boot_load *b = container_from(mail, struct boot_load, mail);
    load_place(worker, load_result(b->load), placed, b);
}

static void tell_failed(const struct boot_load *b, const char *why)
{
    log_warning("Fatal error loading the DB: %s, %s. The file was not changed. Exiting.",
                b->base_fd >= 0 ? b->base_name : config_get()->db_filename, why);
}

/* Before 7.0 the append-only file of Redis began as an RDB, too: under the name of a saved file all
 * that was written since would be lost. */
const char *boot_load_fault(int fd, const struct load_result *result)
{
    char behind = '\0';
    if (!result->good)
        return result->error;
    if (pread(fd, &behind, 1, (off_t)result->end) == 1 && (behind == '*' || behind == '#'))
        return "commands follow the RDB data, so this is an append-only file: name it as "
               "appendfilename and set appendonly yes";
    return NULL;
}

static const char *what_is_wrong(const struct boot_load *b, const struct load_result *result)
{
    return b->base_fd >= 0 && result->good ? NULL : boot_load_fault(b->fd, result);
}

static void on_ended(void *arg, struct load *load)
{
    struct boot_load *b = arg;
    const char *wrong = what_is_wrong(b, load_result(load));
    if (wrong) {
        tell_failed(b, wrong);
        end(b);
        b->failed(b->arg);
        return;
    }
    b->mail.run = on_place;
    mail_post(&b->node->workers[0]->mailbox, &b->mail);
}

static bool file_load(struct boot_load *b)
{
    struct stat stat;
    if (b->fd < 0 || fstat(b->fd, &stat) != 0) {
        tell_failed(b, strerror(errno));
        return false;
    }
    b->size = (uint64_t)stat.st_size;
    struct load_options options = {.fd = b->fd,
                                   .size = b->size,
                                   .threads = b->node->lcore_count,
                                   /* The rest of the AOF, or a feed, may extend a TTL. */
                                   .keep_expired =
                                       b->base_fd >= 0 || site_is_read_only(b->node->cluster),
                                   .is_base = b->base_fd >= 0,
                                   .progress = &b->node->load,
                                   .mailbox = b->control,
                                   .ended = on_ended,
                                   .arg = b};
    (void)posix_fadvise(b->fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    load_state_set(&b->node->load, LOAD_ALL);
    b->load = load_new(&options);
    if (b->load == NULL)
        tell_failed(b, "cannot start the loader thread (out of memory or threads)");
    return b->load != NULL;
}

enum boot_load_begun boot_load_begin(struct boot_load *b)
{
    b->start_us = clock_now_us();
    b->fd = b->base_fd;
    if (b->fd < 0)
        b->fd = open(config_get()->db_filename, O_RDONLY | O_CLOEXEC);
    if (b->fd < 0 && errno == ENOENT)
        return BOOT_LOAD_NONE;
    return file_load(b) ? BOOT_LOAD_BEGUN : BOOT_LOAD_FAILED;
}

bool boot_load_goes_on(const struct boot_load *b)
{
    return b->load != NULL;
}
