#include "boot_restore.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include "aof.h"
#include "boot_load.h"
#include "clock.h"
#include "config.h"
#include "dir_sync.h"
#include "log.h"
#include "qsbr.h"

#define POLL_US 2000
#define LABEL_SIZE 64

static_assert(BOOT_ERROR_SIZE >= AOF_ERROR_SIZE + RDB_LOAD_ERROR_SIZE);

static bool failed(char error[BOOT_ERROR_SIZE], const char *what)
{
    snprintf(error, BOOT_ERROR_SIZE, "%.200s: %s", what, strerror(errno));
    return false;
}

static void on_checked(void *arg, struct load *load)
{
    *(bool *)arg = true;
}

static void check_wait(struct mailbox *mailbox, const bool *checked, boot_busy_fn busy)
{
    while (!*checked) {
        busy(clock_now_us(), "Validating the backup");
        qsbr_offline();
        usleep(POLL_US);
        qsbr_online();
        (void)mailbox_run(mailbox, NULL, 1);
    }
}

/* Reads the whole file without storing its keys. */
static bool is_loadable(int fd, uint64_t size, boot_busy_fn busy, char error[BOOT_ERROR_SIZE])
{
    struct mailbox mailbox;
    bool checked = false;
    if (!mailbox_init(&mailbox))
        return failed(error, "cannot validate the file");
    struct load *load = load_new(&(struct load_options){.fd = fd,
                                                        .size = size,
                                                        .check_only = true,
                                                        .mailbox = &mailbox,
                                                        .ended = on_checked,
                                                        .arg = &checked});
    const char *wrong = "cannot start the validation thread (out of memory or threads)";
    if (load != NULL) {
        check_wait(&mailbox, &checked, busy);
        wrong = boot_load_fault(fd, load_result(load));
    }
    if (wrong != NULL)
        snprintf(error, BOOT_ERROR_SIZE, "%s", wrong);
    if (load != NULL)
        load_free(load);
    mailbox_fini(&mailbox);
    return wrong == NULL;
}

static void label_make(const char *cause, struct timespec at, char label[LABEL_SIZE])
{
    struct tm utc;
    char time[32] = "";
    if (gmtime_r(&at.tv_sec, &utc) != NULL)
        strftime(time, sizeof(time), "%Y%m%dT%H%M%S", &utc);
    snprintf(label, LABEL_SIZE, "%s-%s.%03u", cause, time, (unsigned)(at.tv_nsec / 1000000));
}

[[nodiscard]] static bool file_set_aside(const char *name, const char *label,
                                         char error[BOOT_ERROR_SIZE])
{
    char aside[PATH_MAX];
    snprintf(aside, sizeof(aside), "%s.%s", name, label);
    if (rename(name, aside) != 0)
        return errno == ENOENT || failed(error, name);
    log_notice("The previous %s is kept as %s", name, aside);
    return true;
}

[[nodiscard]] static bool restore(const struct config *config, const char *name, int fd,
                                  boot_busy_fn busy, char error[BOOT_ERROR_SIZE])
{
    char label[LABEL_SIZE];
    struct stat backup;
    if (fd < 0 || fstat(fd, &backup) != 0)
        return failed(error, "cannot read the file");
    if (!is_loadable(fd, (uint64_t)backup.st_size, busy, error))
        return false;
    if (fsync(fd) != 0)
        return failed(error, "cannot sync the file");
    label_make("before-restore", backup.st_ctim, label); /* each attempt uses the same names */
    if (!aof_set_aside(config, label, error) ||
        !file_set_aside(config->appendfilename, label, error) || /* Redis before 7.0 */
        !file_set_aside(config->db_filename, label, error))
        return false;
    if (!dir_sync_of(name) || rename(name, config->db_filename) != 0 || !dir_sync_of(name))
        return failed(error, "cannot rename the file");
    return true;
}

enum boot_restored boot_restore(const struct config *config, boot_busy_fn busy)
{
    char name[PATH_MAX], error[BOOT_ERROR_SIZE];
    snprintf(name, sizeof(name), "%s.restore", config->db_filename);
    int fd = open(name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && (errno == ENOENT || errno == ENAMETOOLONG))
        return BOOT_NO_BACKUP;
    bool restored = restore(config, name, fd, busy, error);
    if (fd >= 0)
        close(fd);
    if (restored)
        log_warning("Restoring the backup %s: it is now %s and replaces the previous data", name,
                    config->db_filename);
    else
        log_warning("Cannot restore the backup %s: %s. No data was deleted. Correct this, or "
                    "remove the file, and start again. Exiting.",
                    name, error);
    return restored ? BOOT_RESTORED : BOOT_RESTORE_FAILED;
}

/* The RDB file goes first, so that no crash leaves it as the only data. */
bool boot_discard_damaged(const struct config *config, char error[BOOT_ERROR_SIZE])
{
    char label[LABEL_SIZE];
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    label_make("damaged", now, label);
    if (!file_set_aside(config->db_filename, label, error))
        return false;
    if (!dir_sync_of(config->db_filename))
        return failed(error, "cannot sync dir");
    return aof_set_aside(config, label, error);
}
