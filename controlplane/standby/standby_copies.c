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
#define SAVE_RETRY_US 2000000
#define SAVE_ATTEMPTS 3
#define SCAN_PERIOD_US 2000000
#define NOT_IN_FILE UINT64_MAX /* as a mark */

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

bool standby_copies_are_refused(struct standby *s)
{
    struct standby_copies *c = &s->copies;
    if (c->saves)
        return false;
    c->scan_due_us = 0;
    standby_copies_scan(s);
    return c->failures >= SAVE_ATTEMPTS ||
           c->bytes >= (uint64_t)config_get()->site_saved_copies_limit_bytes;
}

/* Returns a number that changes whenever a feed advances the slot. */
static uint64_t mark_of(const struct site_position *at)
{
    return (uint64_t)at->time_ms + at->source.offset;
}

bool standby_copies_cover(const struct standby *s, const uint64_t slots[SLOTS / 64])
{
    const struct standby_copies *c = &s->copies;
    bool has_marks = c->saved && c->epoch == s->record.epoch;
    for (unsigned slot = 0; slot < SLOTS;) {
        struct site_position at;
        unsigned last = site_slots_get(s->host.positions(s->host.arg), slot, &at);
        bool was_saved = at.epoch == s->record.epoch && at.seal == FEED_SEAL_SAVED;
        for (; slot <= last; slot++) {
            bool is_in_last_file = has_marks && c->marks[slot] == mark_of(&at);
            if (slots_have(slots, slot) && !was_saved && !is_in_last_file)
                return false;
        }
    }
    return true;
}

static void save_done(struct mail *mail, void *control)
{
    struct standby *s = container_from(mail, struct standby, copies.task.mail);
    struct standby_copies *c = &s->copies;
    c->saves = false;
    c->saved = c->task.ok;
    s->due_us = c->scan_due_us = 0;
    if (c->saved) {
        c->failures = 0;
        s->error[0] = '\0';
        log_warning("Saved this shard's data, including any writes that the active site lacks, "
                    "to %s",
                    c->task.file);
    } else {
        c->failures += !c->task.busy;
        c->due_us = s->now_us + SAVE_RETRY_US;
        snprintf(s->error, sizeof(s->error), "cannot save %s yet: see the log", c->task.file);
    }
}

void standby_copies_save(struct standby *s)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    struct standby_copies *c = &s->copies;
    if (c->saves || s->now_us < c->due_us)
        return;
    for (unsigned slot = 0; slot < SLOTS;) {
        struct site_position at;
        unsigned last = site_slots_get(s->host.positions(s->host.arg), slot, &at);
        for (; slot <= last; slot++)
            c->marks[slot] = slots_have(s->slots, slot) ? mark_of(&at) : NOT_IN_FILE;
    }
    c->epoch = s->record.epoch;
    c->saves = true;
    c->saved = false;
    c->task = (struct site_task){
        .kind = SITE_TASK_SAVE, .control = s->cluster.control, .done = save_done};
    /* With the time, a node that restarts empty cannot overwrite its earlier file. */
    snprintf(c->task.file, sizeof(c->task.file), FILE_PREFIX "%" PRId64 "-%.8s" FILE_SUFFIX,
             clock_wall_ms(), view->nodes[CLUSTER_VIEW_SELF].id);
    s->host.task_start(s->host.arg, &c->task);
}
