#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "clock.h"
#include "cluster_admin.h"
#include "cluster_shell_private.h"
#include "log.h"
#include "replication_cluster.h"

#define HOLD_US 60000000
#define REVIEW_US 50000
#define AOF_WAIT_US 2000000 /* at shutdown, for the last bytes of the log to be written */
#define APPENDFSYNC_ALWAYS 0

static bool aof_is_synchronous(const struct config *config)
{
    return config->appendonly && config->appendfsync == APPENDFSYNC_ALWAYS;
}

/* ---- what the state machine gets ---- */

void sync_shell_settings(const struct cluster_shell *s, struct cluster_config *settings)
{
    if (s->sync.inherited)
        settings->sync_replication = s->sync.configured;
    if (!cluster_sync_is_strict(s->cluster))
        settings->sync_conflict = NULL;
    settings->sync_switch_off = s->sync.switch_off;
}

/* The election must end before that of a silent primary would. Unlike that one, this primary renews
 * its lease meanwhile, which the successor then waits out. */
static uint64_t stall_limit_us(const struct cluster_shell *s)
{
    uint64_t timeout_us = (uint64_t)s->settings.node_timeout_ms * 1000;
    uint64_t margin_us = cluster_sync_on(s->cluster) ? 1400000 : 400000;
    return timeout_us > margin_us ? timeout_us - margin_us : 0;
}

void sync_shell_standing(const struct cluster_shell *s, struct cluster_replication *standing)
{
    const struct incarnation *inc = &s->sync.incarnation;
    const struct data_files files = s->host.files(s->host.arg);
    standing->incarnation = inc->value;
    standing->progress = inc->aof_proven ? files.aof_position : 0;
    /* A manual failover must not promote a replica before it has synced the primary's writes. */
    if (!cluster_is_primary(s->cluster) && files.aof_whole && files.aof_durable < standing->offset)
        standing->offset = files.aof_durable;
    /* Nor before its AOF has a base. In an election, it then ranks after equally current replicas,
     * but before those that lack a command. An offset of 0 would mean that it has no data. */
    if (!cluster_is_primary(s->cluster) && files.aof_gap && standing->offset > 1)
        standing->offset--;
    standing->disk_fails = files.aof_stalled_us > stall_limit_us(s);
    standing->loaded_progress = inc->loaded_position;
    standing->loaded_offset = inc->loaded_offset;
    standing->copy = copy_tracker_get(s->host.copy, files.log_end);
    bool serves_empty = config_get()->empty_primary_restart != 0;
    standing->appointed =
        s->sync.appointed || (serves_empty && s->host.key_count(s->host.arg) == 0);
    standing->file_is_placed = s->sync.file_is_placed;
    standing->started = s->sync.started;
    standing->graceful = inc->graceful;
    standing->files_touched = inc->touched;
    standing->wants_resync = s->sync.resync_denied || s->sync.shuts_down;
    standing->shuts_down = s->sync.shuts_down;
}

uint64_t sync_shell_log_end(void *shell)
{
    const struct cluster_shell *s = shell;
    return s->host.files(s->host.arg).log_end;
}

bool sync_shell_acknowledged(void *shell, uint64_t incarnation, uint64_t *offset)
{
    const struct cluster_shell *s = shell;
    const struct cluster_view *view = cluster_view_get(s->host.shared);
    return view != NULL &&
           sync_acks_get(&s->host.shared->sync_acks, view->sync.tenure, incarnation, offset);
}

void sync_shell_stepped(struct cluster_shell *s)
{
    _Atomic(uint64_t) *published = &s->host.shared->sync_lease_until_us;
    uint64_t until_us = cluster_sync_lease_us(s->cluster);
    if (until_us != atomic_load_explicit(published, memory_order_relaxed))
        atomic_store_explicit(published, until_us, memory_order_release);
    uint64_t label = cluster_sync_label(s->cluster, s->sync.incarnation.value);
    if (label != 0 && label != atomic_load_explicit(&s->host.copy->label, memory_order_relaxed)) {
        s->host.copy_follow(s->host.arg, label);
        s->sync.appointed = false;
    }
}

/* ---- the incarnation ---- */

static void position_forget(struct cluster_shell *s)
{
    copy_tracker_fix(s->host.copy, (struct copy_position){0});
}

static void incarnation_follow(struct cluster_shell *s)
{
    struct sync_shell *y = &s->sync;
    const struct config *config = config_get();
    if (cluster_is_primary(s->cluster))
        y->may_differ = y->is_spoilt = y->resync_requested = false;
    else if (!config->replica_read_only)
        y->may_differ = true;
    bool strict = cluster_sync_is_strict(s->cluster);
    bool eligible = !strict || cluster_settings_sync_conflict(config) == NULL;
    if (strict && eligible && y->may_differ && !y->resync_requested &&
        cluster_sync_on(s->cluster) && !repl_shell_resyncs(s->replication)) {
        y->resync_requested = true;
        repl_shell_spoilt(s->replication);
    }
    if (y->incarnation.value != 0 && y->incarnation.value == cluster_sync_revoked(s->cluster))
        (void)incarnation_end(&y->incarnation);
    bool wanted =
        eligible && !(strict && y->may_differ) && !y->is_spoilt && y->started && !s->loading;
    if (wanted && y->incarnation.value == 0)
        incarnation_begin(&y->incarnation);
    else if (!wanted && y->incarnation.value != 0)
        (void)incarnation_end(&y->incarnation);
}

static void proof_follow(struct cluster_shell *s)
{
    const struct data_files files = s->host.files(s->host.arg);
    bool wanted = cluster_sync_on(s->cluster) && aof_is_synchronous(config_get()) &&
                  !repl_shell_resyncs(s->replication);
    struct incarnation *inc = &s->sync.incarnation;
    incarnation_aof_follow(inc, cluster_self_id(s->cluster), wanted, &files);
    /* The goal is set one call before the proof is written, so that call sees any earlier gap. */
    s->host.aof_vouch(s->host.arg, inc->aof_proven || inc->sync_goal != 0, inc->position_fd);
}

/* The previous link has ended, so none of its data is acknowledged under the next incarnation. This
 * runs inside a step of replication, and therefore must not step the cluster. */
static enum repl_resync on_full_resync(void *shell)
{
    struct cluster_shell *s = shell;
    struct sync_shell *y = &s->sync;
    /* The state machine cannot judge an incarnation that it has yet to learn. */
    bool unreported = y->incarnation.value != 0 && y->incarnation.value != s->standing.incarnation;
    y->resync_denied =
        !cluster_sync_may_drop(s->cluster) || (unreported && cluster_sync_on(s->cluster));
    if (y->resync_denied) {
        /* Each attempt costs the primary a snapshot. */
        y->held_until_us = clock_now_us() + HOLD_US;
        repl_shell_hold_link(s->replication, true);
        return REPL_RESYNC_DENIED;
    }
    if (!incarnation_end(&y->incarnation))
        return REPL_RESYNC_DENIED;
    y->may_differ = y->is_spoilt = y->resync_requested = false;
    /* The old data stays until the transfer is complete. */
    copy_tracker_fix(s->host.copy,
                     copy_tracker_get(s->host.copy, s->host.files(s->host.arg).log_end));
    return cluster_sync_on(s->cluster) ? REPL_RESYNC_TRUSTED : REPL_RESYNC_ALLOWED;
}

/* Elected with such data, this node would show a part of a write. The next review begins a new
 * incarnation, which can join only after a full resync. This must not step the cluster either. */
static bool on_damage(void *shell)
{
    struct cluster_shell *s = shell;
    if (!cluster_sync_on(s->cluster))
        return false;
    log_warning("This node leaves the in-sync set, because it may have applied only a part of a "
                "command or transaction");
    (void)incarnation_end(&s->sync.incarnation);
    position_forget(s);
    s->sync.review_us = 0;
    return true;
}

void cluster_shell_spoilt(struct cluster_shell *s)
{
    if (cluster_is_primary(s->cluster) || repl_shell_resyncs(s->replication))
        return;
    s->sync.is_spoilt = s->sync.resync_requested = true;
    (void)incarnation_end(&s->sync.incarnation);
    cluster_shell_standing_tell(s, clock_now_us());
}

void cluster_shell_restores(struct cluster_shell *s)
{
    s->sync.appointed = true;
}

bool cluster_shell_has_other_copy(const struct cluster_shell *s)
{
    const struct sync_record *record =
        cluster_sync_record(s->cluster, cluster_self_shard_id(s->cluster));
    if (cluster_is_primary(s->cluster))
        return false;
    return !record || !record->on || record->member_count > 1 ||
           !sync_record_member(record, cluster_self_id(s->cluster));
}

void sync_shell_flush(struct cluster_shell *s)
{
    position_forget(s);
    (void)incarnation_end(&s->sync.incarnation);
}

void sync_shell_loading(struct cluster_shell *s)
{
    if (s->sync.started)
        (void)incarnation_end(&s->sync.incarnation);
}

static void resume(struct cluster_shell *s, const char *replid, int64_t offset)
{
    const struct config *config = config_get();
    const struct data_files files = s->host.files(s->host.arg);
    const struct incarnation_data data = {.node_id = cluster_self_id(s->cluster),
                                          .aof = config->appendonly,
                                          .aof_always = aof_is_synchronous(config),
                                          .aof_position = files.aof_position,
                                          .aof_loaded_position = files.aof_loaded_position,
                                          .aof_offset = copy_tracker_get(s->host.copy, 0).offset,
                                          .replid = replid,
                                          .offset = offset};
    bool resumed = incarnation_resume(&s->sync.incarnation, &data);
    const char *conflict = cluster_settings_sync_conflict(config);
    if (!cluster_sync_on(s->cluster))
        return;
    if (conflict != NULL && cluster_sync_is_strict(s->cluster))
        log_warning("This node cannot be in its shard's in-sync set: %s", conflict);
    else if (resumed)
        log_notice(
            "This node keeps its incarnation: its files show no loss of acknowledged writes");
    else
        log_notice("This node may have lost acknowledged writes, and must join the in-sync set "
                   "again: it had neither appendfsync always nor an orderly shutdown with a save, "
                   "or its files were replaced");
}

void sync_shell_loaded(struct cluster_shell *s, const char *replid, int64_t offset)
{
    if (!s->sync.started)
        resume(s, replid, offset);
    s->sync.started = true;
    s->sync.review_us = 0;
}

/* ---- the configuration ---- */

static void directive_publish(enum sync_mode mode)
{
    struct config *next = config_copy(config_get());
    next->sync_replication = mode;
    config_publish(next);
}

static bool record_is_strict(const struct cluster_shell *s)
{
    return sync_record_is_strict(
        cluster_sync_record(s->cluster, cluster_self_shard_id(s->cluster)));
}

static void directive_follow(struct cluster_shell *s)
{
    struct sync_shell *y = &s->sync;
    enum sync_mode configured = (enum sync_mode)config_get()->sync_replication;
    bool strict = record_is_strict(s), eligible = !cluster_settings_sync_conflict(config_get());
    if (y->switch_off && (!strict || !cluster_is_primary(s->cluster))) {
        y->switch_off = false;
        s->config_version = 0;
    }
    if (strict && eligible && !y->switch_off && configured != SYNC_MODE_YES) {
        y->inherited = true;
        y->configured = configured;
        directive_publish(SYNC_MODE_YES);
    } else if (!strict && y->inherited) {
        y->inherited = false;
        directive_publish(y->configured);
    }
    if (strict != y->was_strict)
        s->config_version = 0; /* sync_conflict depends on it */
    y->was_strict = strict;
    cluster_shell_configure(s);
}

static bool voters_suffice(const struct cluster_shell *s, char reason[CONFIG_ERROR_SIZE])
{
    struct sync_status status;
    cluster_sync_status(s->cluster, &status);
    if (record_is_strict(s) || status.enough_voters)
        return true;
    snprintf(
        reason, CONFIG_ERROR_SIZE,
        "sync-replication yes needs at least 3 primaries with slots that support it, and "
        "they must be a majority. This node knows %u such primaries of %u. A smaller cluster needs "
        "CLUSTER VOTERS SET",
        status.sync_voters, status.voters);
    return false;
}

bool cluster_shell_allows_config(void *shell, const struct config *next,
                                 char reason[CONFIG_ERROR_SIZE])
{
    struct cluster_shell *s = shell;
    struct incarnation *inc = &s->sync.incarnation;
    const struct config *now = config_get();
    const char *conflict = cluster_settings_sync_conflict(next);
    if (conflict && record_is_strict(s) && !cluster_settings_sync_conflict(now)) {
        snprintf(reason, CONFIG_ERROR_SIZE, "%s. It is still on in this shard", conflict);
        return false;
    }
    if (next->sync_replication == SYNC_MODE_YES && now->sync_replication != SYNC_MODE_YES &&
        !voters_suffice(s, reason))
        return false;
    bool moves = strcmp(next->dir, now->dir) != 0;
    bool weakens = moves || (aof_is_synchronous(now) && !aof_is_synchronous(next));
    if (weakens && !incarnation_proofs_remove(inc)) {
        snprintf(reason, CONFIG_ERROR_SIZE, "cannot remove the incarnation file; see the log");
        return false;
    }
    return true;
}

void cluster_shell_config_set(struct cluster_shell *s, const struct slice *words, uint32_t count)
{
    struct sync_shell *y = &s->sync;
    int directive = config_option_find(slice_str("sync-replication"));
    int minimum = config_option_find(slice_str("min-sync-replicas"));
    for (uint32_t i = 0; i < count; i += 2) {
        if (slice_equal_word(words[i], "dir")) {
            y->incarnation.dir_changed |= strcmp(config_get()->dir, y->dir) != 0;
            cluster_shell_save(s);
        }
        /* With an inherited mode, the state machine would keep the record's minimum. */
        if (config_option_find(words[i]) == minimum && cluster_is_primary(s->cluster))
            y->inherited = false;
        if (config_option_find(words[i]) != directive)
            continue;
        bool ends = config_get()->sync_replication != SYNC_MODE_YES && record_is_strict(s);
        y->inherited = false;
        y->switch_off = ends && cluster_is_primary(s->cluster);
        if (ends && !y->switch_off)
            log_notice("The shard keeps sync-replication yes until that is changed on its primary");
    }
    y->review_us = 0;
    sync_shell_round(s, clock_now_us());
}

/* ---- INFO ---- */

static void info_publish(struct cluster_shell *s)
{
    struct text text = {0};
    _Atomic(char *) *published = &s->host.shared->sync_info;
    char *old = atomic_load_explicit(published, memory_order_relaxed);
    cluster_print_sync_info(s->cluster, &text);
    text_try_printf(&text, "sync_replication_survives_crash:%d\r\n%c",
                    s->sync.incarnation.aof_proven, '\0');
    if (text.failed || (old != NULL && strcmp(old, text.data) == 0)) {
        free(text.data);
        return;
    }
    atomic_store_explicit(published, text.data, memory_order_release);
    if (old != NULL)
        retire_nowait(&s->retired, old);
}

void sync_shell_round(struct cluster_shell *s, uint64_t now_us)
{
    struct sync_shell *y = &s->sync;
    if (now_us < y->review_us && y->view_version == s->published_version)
        return;
    y->review_us = now_us + REVIEW_US;
    if (s->standing.link_up || cluster_is_primary(s->cluster))
        y->resync_denied = false;
    if (!y->resync_denied || now_us >= y->held_until_us || cluster_sync_may_drop(s->cluster))
        repl_shell_hold_link(s->replication, false);
    incarnation_follow(s);
    cluster_shell_standing_tell(s, now_us);
    directive_follow(s);
    proof_follow(s);
    y->view_version = s->published_version;
    struct sync_status status;
    cluster_sync_status(s->cluster, &status);
    repl_shell_keep_log(s->replication, record_is_strict(s));
    repl_shell_refuse_replicas(s->replication, status.state == SYNC_STATE_NOT_MEMBER);
    info_publish(s);
}

/* ---- life ---- */

static bool is_later(struct timespec a, struct timespec b)
{
    return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}

/* A snapshot of this node that lacks a position is older than the first record in nodes.conf.
 * mv, cp -p and rsync keep a file's mtime, and chown -R changes the ctime of both files. */
static bool rdb_is_newer_than_conf(const struct config *config)
{
    struct stat rdb, conf;
    if (stat(config->db_filename, &rdb) != 0 || stat(config->cluster_config_file, &conf) != 0)
        return false;
    return is_later(rdb.st_mtim, conf.st_mtim) || is_later(rdb.st_ctim, conf.st_ctim);
}

void sync_shell_init(struct cluster_shell *s)
{
    s->sync.file_is_placed = rdb_is_newer_than_conf(config_get());
    incarnation_init(&s->sync.incarnation, config_get());
    snprintf(s->sync.dir, sizeof(s->sync.dir), "%s", config_get()->dir);
}

void sync_shell_connect(struct cluster_shell *s)
{
    repl_shell_guard_resync(s->replication, on_full_resync, s);
    repl_shell_on_damage(s->replication, on_damage, s);
}

void cluster_shell_halted(struct cluster_shell *s)
{
    if (!cluster_sync_on(s->cluster))
        return;
    uint64_t until_us = clock_now_us() + AOF_WAIT_US;
    struct data_files files = s->host.files(s->host.arg);
    while (files.aof_whole && files.aof_written < files.log_end && clock_now_us() < until_us) {
        usleep(1000);
        files = s->host.files(s->host.arg);
    }
    if (!repl_shell_resyncs(s->replication))
        incarnation_exit_prepare(&s->sync.incarnation, cluster_self_id(s->cluster),
                                 repl_shell_history(s->replication), &files);
}

void sync_shell_free(struct cluster_shell *s)
{
    incarnation_exit(&s->sync.incarnation);
    free(atomic_exchange_explicit(&s->host.shared->sync_info, NULL, memory_order_relaxed));
}
