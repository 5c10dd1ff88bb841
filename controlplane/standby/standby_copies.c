#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "log.h"
#include "standby_private.h"

#define FILE_PREFIX "diverged-"
#define FILE_SUFFIX ".rdb"
#define SCAN_PERIOD_US 2000000

static bool is_copy(const char *name)
{
    return strncmp(name, FILE_PREFIX, strlen(FILE_PREFIX)) == 0 &&
           strcmp(name + strlen(name) - strlen(FILE_SUFFIX), FILE_SUFFIX) == 0;
}

void standby_copies_scan(struct standby *s)
{
    struct standby_copies *c = &s->copies;
    if (s->now_us < c->scan_due_us)
        return;
    /* An active site saves no copies, so it only waits for the removal of those that it has. */
    if (c->scan_due_us != 0 && c->count == 0 && site_role_writes(s->record.role))
        return;
    c->scan_due_us = s->now_us + SCAN_PERIOD_US;
    DIR *directory = opendir(".");
    if (!directory)
        return;
    c->count = c->bytes = 0;
    c->last[0] = '\0';
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        struct stat file;
        if (!is_copy(entry->d_name) || fstatat(AT_FDCWD, entry->d_name, &file, 0) != 0)
            continue;
        c->count++;
        c->bytes += (uint64_t)file.st_size;
        if (strcmp(entry->d_name, c->last) > 0 && !strpbrk(entry->d_name, "\r\n"))
            snprintf(c->last, sizeof(c->last), "%.*s", SITE_FILE_SIZE - 1, entry->d_name);
    }
    closedir(directory);
}

bool standby_copies_are_full(struct standby *s)
{
    s->copies.scan_due_us = 0;
    standby_copies_scan(s);
    return s->copies.bytes >= (uint64_t)config_get()->site_saved_copies_limit_bytes;
}

/* With the time, a node that restarts empty cannot overwrite its earlier files. */
void standby_copies_name(struct standby *s, bool partial, char name[SITE_FILE_SIZE])
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    struct standby_copies *c = &s->copies;
    int64_t now_ms = clock_wall_ms();
    c->named_ms = now_ms > c->named_ms ? now_ms : c->named_ms + 1;
    snprintf(name, SITE_FILE_SIZE, FILE_PREFIX "%" PRId64 "-%.8s%s" FILE_SUFFIX, c->named_ms,
             view->nodes[CLUSTER_VIEW_SELF].id, partial ? "-partial" : "");
}

static void save_done(struct mail *mail, void *control)
{
    struct standby *s = container_from(mail, struct standby, copies.task.mail);
    struct standby_copies *c = &s->copies;
    c->saves = false;
    c->saved = c->task.ok;
    s->due_us = c->scan_due_us = 0;
    if (c->saved) {
        s->error[0] = '\0';
        log_warning("Saved this shard's data, including any writes that the active site lacks, "
                    "to %s",
                    c->task.file);
    } else {
        c->due_us = s->now_us + STANDBY_SAVE_RETRY_US;
        snprintf(s->error, sizeof(s->error), "cannot save %s yet: see the log", c->task.file);
    }
}

void standby_copies_save(struct standby *s)
{
    struct standby_copies *c = &s->copies;
    if (c->saves || s->now_us < c->due_us)
        return;
    c->saves = true;
    c->saved = false;
    c->task = (struct site_task){
        .kind = SITE_TASK_SAVE, .control = s->cluster.control, .done = save_done};
    standby_copies_name(s, false, c->task.file);
    s->host.task_start(s->host.arg, &c->task);
}
