/* A primary that has lost its data must not take its replicas' copies along (docs/internals/cluster-rules.md,
 * 22; a node of a cluster: cluster_yield.h). While replicas have data that is in no RDB file here,
 * a marker says so on the disk. A primary that starts without a file and finds it serves nobody,
 * and answers PING with an error, so that Sentinel puts a replica in its place; until it follows
 * somebody, or is told to serve. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "config.h"
#include "log.h"
#include "metrics.h"
#include "replication_private.h"
#include "work_dir.h"

/* Unwanted for so long, it goes: data sets may be empty for moments. */
#define REMOVE_AFTER_US 10000000

/* Beside dbfilename, under its name: nodes may share a folder. */
static void place_follow(struct repl_shell *s)
{
    struct repl_yield *y = &s->yield;
    char folder[PATH_MAX / 2], path[PATH_MAX];
    const struct config *config = config_get();
    if (y->dir_changes != work_dir_changes()) {
        y->dir_changes = work_dir_changes();
        y->has_file = false;
    }
    if (y->config_version == config->version)
        return;
    if (getcwd(folder, sizeof(folder)) == NULL)
        strcpy(folder, ".");
    snprintf(path, sizeof(path), "%s/%s.replicas", folder, config->db_filename);
    if (strcmp(path, y->marker.path) != 0) {
        bool first = y->marker.path[0] == '\0';
        if (!replicas_marker_open(&y->marker, path))
            return;
        /* What was loaded or saved before is elsewhere. */
        y->has_file &= first;
        y->copied = y->marker.there;
        y->saves_seen = first ? 0 : s->host.saves(s->host.arg);
    }
    y->config_version = config->version;
}

/* A restart finds the data set, or an older one. The append-only file is no reason: only who has
 * lost it asks for the marker. */
static bool is_in_file(struct repl_shell *s)
{
    return !config_get()->appendonly && s->yield.has_file;
}

/* Updates has_file. Returns true if an RDB file that may be empty has just been saved. */
static bool saves_follow(struct repl_shell *s)
{
    struct repl_yield *y = &s->yield;
    uint64_t saves = s->host.saves(s->host.arg);
    bool saved = saves != y->saves_seen, has_keys = s->host.key_count(s->host.arg) > 0;
    if (saved)
        y->has_file = has_keys && y->had_keys;
    y->saves_seen = saves;
    y->had_keys = has_keys;
    return saved && !y->has_file;
}

/* Replicas have what a restart of this node would not. */
static bool is_wanted(struct repl_shell *s)
{
    struct repl_yield *y = &s->yield;
    if (s->view.role != REPL_ROLE_PRIMARY || is_in_file(s) || s->host.key_count(s->host.arg) == 0 ||
        !s->host.log(s->host.arg).on)
        y->copied = false;
    else if (repl_replicas_online(s->host.shared) > 0)
        y->copied = true;
    return y->copied;
}

void repl_shell_no_file(struct repl_shell *s)
{
    struct repl_yield *y = &s->yield;
    if (config_get()->cluster_enabled)
        return;
    place_follow(s);
    if (!y->marker.there || s->view.role != REPL_ROLE_PRIMARY ||
        config_get()->empty_primary_restart == EMPTY_PRIMARY_SERVE)
        return;
    y->on = true;
    s->host.refuse(s->host.arg, true);
    metric_inc(replication_alarms);
    log_warning("This primary has no data, but its replicas may: it refuses clients. Promote a "
                "replica and make this node its replica (REPLICAOF), or discard the data with "
                "CONFIG SET empty-primary-restart serve");
}

static bool is_newer(const char *path, const char *other)
{
    struct stat a, b;
    if (stat(path, &a) != 0 || stat(other, &b) != 0)
        return false;
    return a.st_mtim.tv_sec != b.st_mtim.tv_sec ? a.st_mtim.tv_sec > b.st_mtim.tv_sec
                                                : a.st_mtim.tv_nsec > b.st_mtim.tv_nsec;
}

/* A marker that is older than the empty file is about keys that have been deleted since. */
void repl_shell_snapshot_loaded(struct repl_shell *s)
{
    if (config_get()->cluster_enabled || s->yield.has_file)
        return;
    place_follow(s);
    if (config_get()->appendonly || is_newer(s->yield.marker.path, config_get()->db_filename))
        repl_shell_no_file(s);
}

bool repl_shell_yields(const struct repl_shell *s)
{
    return s->yield.on;
}

void repl_yield_end(struct repl_shell *s)
{
    if (!s->yield.on)
        return;
    s->yield.on = s->yield.copied = false;
    s->yield.unwanted_us = 1; /* for long */
    s->host.refuse(s->host.arg, false);
}

void repl_yield_round(struct repl_shell *s, uint64_t now_us)
{
    struct repl_yield *y = &s->yield;
    if (config_get()->cluster_enabled)
        return;
    if (y->on && config_get()->empty_primary_restart == EMPTY_PRIMARY_SERVE) {
        log_warning("This primary now serves clients with an empty dataset: empty-primary-restart "
                    "is serve");
        repl_yield_end(s);
    }
    if (y->on || s->following.loading)
        return;
    place_follow(s);
    if (saves_follow(s) && !config_get()->appendonly) {
        /* If it is still wanted it is written again, and is then newer than the file. */
        y->unwanted_us = 1;
        replicas_marker_want(&y->marker, false, now_us);
        return;
    }
    bool wanted = is_wanted(s);
    if (wanted)
        y->unwanted_us = 0;
    else if (y->unwanted_us == 0)
        y->unwanted_us = now_us;
    bool lasts = !wanted && now_us - y->unwanted_us < REMOVE_AFTER_US;
    replicas_marker_want(&y->marker, wanted || (lasts && y->marker.there), now_us);
}
