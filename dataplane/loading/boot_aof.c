#include "boot_aof.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_damage.h"
#include "aof_files.h"
#include "aof_kept.h"
#include "aof_leftovers.h"
#include "aof_resume.h"
#include "aof_shortened.h"
#include "aof_stamps.h"
#include "aof_tail.h"
#include "barrier.h"
#include "boot_restore.h"
#include "check.h"
#include "clock.h"
#include "config.h"
#include "follower.h"
#include "json_strict.h"
#include "log.h"
#include "module_keys.h"
#include "old_files.h"
#include "persistence_worker.h"
#include "rdb_format.h"
#include "rdb_save.h"
#include "repl_log.h"

#define PROGRESS_INTERVAL_US 5000000
#define DEMOTION_WAIT_US 3000000 /* for a cluster primary to learn that it was replaced */
#define REMEDY_DAMAGED "Promote a replica and move this node's files away, or restore a backup"
#define REMEDY_UNREADABLE "Check the disk, or restore a backup"

static struct aof *aof_of(const struct boot_aof *b)
{
    return b->node->persistence->aof;
}

static struct mailbox *lcore_mail(const struct boot_aof *b)
{
    return &b->node->workers[0]->mailbox;
}

static const struct aof_file *file_at(const struct boot_aof *b, size_t at)
{
    return &aof_of(b)->manifest.files[at];
}

static void fail(struct boot_aof *b, const char *name, const char *why)
{
    log_warning(
        "Fatal error loading the append-only file: %s: %s. The files were not changed. Exiting.",
        name, why);
    if (b->imports)
        aof_import_undo(aof_of(b));
    b->ended = true;
    if (b->begun)
        b->failed(b->arg);
}

/* The node exits, and its next start fetches the data from the other nodes. */
static void repair_begin(struct boot_aof *b)
{
    char error[BOOT_ERROR_SIZE];
    log_warning("The append-only file is damaged: %s: %s", b->damage.name, b->damage.place);
    aof_files_close(aof_of(b));
    if (boot_discard_damaged(config_get(), error))
        log_warning("The next start fetches the data from the other nodes. Exiting.");
    else
        log_warning("Cannot move the damaged files aside: %s. Exiting.", error);
    b->ended = true;
    b->failed(b->arg);
}

/* Only a replica gives up its files, so a shard whose copies are all damaged keeps one. */
void boot_aof_tick(struct boot_aof *b, uint64_t now_us)
{
    char why[sizeof(b->damage.place) + sizeof(b->damage.remedy) + 2];
    if (!b->damage.name || b->ended || b->stopping)
        return;
    bool may_repair = !b->again && !b->imports;
    if (may_repair && b->has_other_copy(b->arg)) {
        repair_begin(b);
    } else if (!may_repair || !b->node->cluster || now_us >= b->damage.until_us) {
        snprintf(why, sizeof(why), "%s. %s", b->damage.place, b->damage.remedy);
        fail(b, b->damage.name, why);
    }
}

/* Call when the place and the remedy of a wrong checksum are set. */
static void damage_found(struct boot_aof *b, const char *name)
{
    b->damage.name = name;
    b->damage.until_us = clock_now_us() + DEMOTION_WAIT_US;
    boot_aof_tick(b, clock_now_us());
}

/* ---- a file as a stream ---- */

static struct boot_aof *boot_of(const struct stream *s)
{
    return container_from(s, struct boot_aof, stream);
}

static void file_kick(struct stream *s)
{
    outbuf_clear(&s->out); /* acknowledgements for nobody */
}

/* Logs the position in the current file, at most once per interval. */
static void progress_log(struct boot_aof *b)
{
    uint64_t now_us = clock_now_us();
    if (now_us < b->progress_due_us)
        return;
    b->progress_due_us = now_us + PROGRESS_INTERVAL_US;
    if (b->size > 0)
        log_notice("Loading %s, file %zu of %zu: %llu MB, %u %%", file_at(b, b->next)->name,
                   b->next + 1, aof_of(b)->manifest.count, (unsigned long long)b->read_at >> 20,
                   (unsigned)(100 * b->read_at / b->size));
}

/* The file is read and not mapped, so that a bad sector is an error and not a signal. */
static size_t file_read(struct stream *s, uint8_t *to, size_t max)
{
    struct boot_aof *b = boot_of(s);
    ssize_t len;
    if (b->error != 0 || b->frames.state == AOF_READER_DAMAGED)
        return 0;
    progress_log(b);
    if (max > b->zeros_at - b->read_at)
        max = b->zeros_at - b->read_at;
    do {
        len = read(b->fd, to, max);
    } while (len < 0 && errno == EINTR);
    b->error = len < 0 ? errno : 0;
    b->read_at += len < 0 ? 0 : (uint64_t)len;
    return len > 0 && aof_reader_feed(&b->frames, slice_from(to, (size_t)len)) ? (size_t)len : 0;
}

static struct slice file_peek(struct stream *s)
{
    return slice_from(NULL, 0);
}

static void file_end(struct stream *s)
{
    outbuf_clear(&s->out);
}

static void file_name(const struct stream *s, char *buf)
{
    strcpy(buf, "?:0");
}

static const struct stream_ops file_ops = {
    .kick = file_kick,
    .peek = file_peek,
    .close = file_end,
    .abort = file_end,
    .name_peer = file_name,
    .name_local = file_name,
};

/* ---- the end ---- */

/* An RDB file of other origin stays unknown, so that the next save keeps it. */
static void rdb_cover(const struct boot_aof *b)
{
    struct aof *a = aof_of(b);
    uint64_t fingerprint =
        b->rdb_is_foreign ? AOF_FINGERPRINT_UNKNOWN : aof_rdb_fingerprint(AT_FDCWD, a->saved);
    atomic_store_explicit(&a->rdb_fingerprint, fingerprint, memory_order_relaxed);
    atomic_store_explicit(&a->rdb_place, aof_rdb_place(config_get()->dir, a->saved),
                          memory_order_relaxed);
    if (!b->rdb_is_foreign)
        aof_covers_note(a, fingerprint);
}

static void on_started(struct mail *mail, void *control)
{
    struct boot_aof *b = container_from(mail, struct boot_aof, mail);
    struct rdb_load_info info = {
        .repl_offset = -1, .repl_database = -1, .history = b->cursor.history};
    if (!b->ok) {
        fail(b, aof_of(b)->name,
             "cannot open the file for appending or start the AOF writer thread");
        return;
    }
    log_notice("DB loaded from append only file: %.3f seconds",
               (double)(clock_now_us() - b->start_us) / 1e6);
    /* Other programs cannot load a base with commands. The result of another server's commands
     * depends on the version that loads them. */
    if (b->base.had_commands || ((b->is_foreign || b->is_legacy) && b->applied > 0))
        atomic_store_explicit(&aof_of(b)->scheduled, true, memory_order_relaxed);
    if (b->resume.replid[0] != '\0') {
        memcpy(info.repl_id, b->resume.replid, sizeof(info.repl_id));
        info.repl_offset = (int64_t)b->resume.offset;
    }
    b->ended = true;
    b->loaded(b->arg, &info);
}

/* Starts the replication log and the AOF thread, while no write runs. Without a resume point, the
 * files may lack writes that a replica has seen, so a new history begins at offset 0. */
static bool go_on(struct boot_aof *b)
{
    struct node *node = b->node;
    if (b->again)
        atomic_store_explicit(&node->follows, false, memory_order_relaxed);
    bool follows = atomic_load_explicit(&node->follows, memory_order_relaxed);
    ks_follow(b->node->workers[0]->ks->shared, follows);
    struct text stamps = {0};
    if (!follows && b->resume.replid[0] != '\0')
        stamps = aof_stamps_read(aof_of(b), &b->resume);
    repl_log_restart(node->repl_log, b->resume.offset - stamps.len, b->resume.database);
    repl_log_switch(node->repl_log, !follows);
    if (stamps.len > 0) {
        repl_log_append(node->repl_log, slice_from(stamps.data, stamps.len), REPL_SAME_DATABASE);
        repl_log_settle(node->repl_log);
    }
    free(stamps.data);
    return aof_start(node->persistence->aof, node, &b->cursor);
}

/* On the lcore. */
static void start(void *arg, uint64_t log_end)
{
    struct boot_aof *b = arg;
    if (b->is_legacy)
        ks_set_json_version(b->node->workers[0]->ks->shared, JSON_VERSION_UNKNOWN);
    b->ok = go_on(b);
    rdb_saves_loaded(b->node->workers[0]);
    b->mail.run = on_started;
    mail_post(b->control, &b->mail);
}

static void start_run(struct mail *mail, void *worker)
{
    write_barrier(worker, start, container_from(mail, struct boot_aof, mail));
}

/* ---- increments ---- */

static void file_next(struct boot_aof *b);

static void on_gone(struct mail *mail, void *control)
{
    struct boot_aof *b = container_from(mail, struct boot_aof, link.gone);
    mail_post(b->link.lcore, &b->link.end);
}

/* Fails with the offset up to which the file was applied, and with the remedy. */
static void fail_at(struct boot_aof *b, const struct aof_file *file, const char *why,
                    const char *remedy)
{
    char text[sizeof(b->link.why) + 400];
    snprintf(text, sizeof(text), "%s, after offset %llu. %s", why,
             (unsigned long long)(b->from + b->link.applied), remedy);
    fail(b, file->name, text);
}

/* Checks the bytes from the offset to the trailing zeros. Returns false, after reporting the
 * failure, unless a crash can have left them. */
static bool tail_check(struct boot_aof *b, const struct aof_file *file, uint64_t offset,
                       struct aof_tail *tail)
{
    uint8_t chunk[16384];
    char why[96];
    while (offset + tail->valid_bytes < b->zeros_at) {
        uint64_t at = offset + tail->valid_bytes, left = b->zeros_at - at;
        ssize_t len = pread(b->fd, chunk, left < sizeof(chunk) ? left : sizeof(chunk), (off_t)at);
        if (len <= 0) {
            fail_at(b, file, strerror(len < 0 ? errno : EIO), REMEDY_UNREADABLE);
            return false;
        }
        if (aof_tail_feed(tail, slice_from(chunk, (size_t)len)))
            continue;
        uint64_t invalid_at = offset + tail->valid_bytes;
        uint8_t byte = chunk[invalid_at - at];
        snprintf(why, sizeof(why), "%s at offset %llu",
                 byte == '\n' ? "LF without CR" : "invalid byte", (unsigned long long)invalid_at);
        fail_at(b, file, why,
                "The file is damaged, not just truncated. If Git, an editor or a transfer in text "
                "mode has converted it, copy the original again as a binary file. Otherwise "
                "restore a backup, or run redis-check-aof --fix on a copy, which discards all "
                "later writes");
        return false;
    }
    return true;
}

/* Returns the offset up to which the tail cannot hide the end of a command. That includes trailing
 * zeros only as far as they lie within an argument. */
static uint64_t torn_end(const struct boot_aof *b, const struct aof_tail *tail)
{
    uint64_t argument_end = b->zeros_at + aof_tail_argument_left(tail);
    return argument_end < b->size ? argument_end : b->size;
}

static bool truncation_refuse(struct boot_aof *b, const struct aof_file *file, const char *remedy)
{
    fail_at(b, file,
            b->zeros_at < b->size ? "the file ends in zeros"
                                  : "the file ends in the middle of a command",
            remedy);
    return false;
}

/* Truncates an incomplete last command and trailing zeros. Returns false, after reporting the
 * failure, if that is not allowed or fails. */
static bool cut_off(struct boot_aof *b, const struct aof_file *file)
{
    struct aof_tail tail = {0};
    char text[160];
    uint64_t end = b->from + b->link.applied;
    if (!tail_check(b, file, end, &tail))
        return false;
    if (!aof_is_empty(aof_of(b), b->next))
        return truncation_refuse(b, file, "It is not the last file of the AOF: restore a backup");
    if (!config_get()->aof_load_truncated)
        return truncation_refuse(b, file, "To discard the rest, set aof-load-truncated yes");
    aof_of(b)->torn_bytes = torn_end(b, &tail) - end;
    if (end < b->zeros_at)
        aof_keep_tail(aof_of(b), file->name, b->fd, end);
    if (!aof_frame_end(aof_of(b), file->name, &b->frames, b->from, end) ||
        !aof_truncate(aof_of(b), file->name, end)) {
        snprintf(text, sizeof(text), "It cannot be truncated: %s", strerror(errno));
        return truncation_refuse(b, file, text);
    }
    log_warning("!!! Warning: short read while loading the AOF file %s !!! AOF loaded anyway "
                "because aof-load-truncated is enabled: %llu bytes were truncated%s",
                file->name, (unsigned long long)(b->size - end),
                b->zeros_at < b->size ? ", which ended in zeros" : "");
    return true;
}

static void damage_report(struct boot_aof *b, const struct aof_file *file)
{
    uint64_t first = b->from + b->frames.frame.offset, end = b->from + b->frames.offset;
    snprintf(b->damage.place, sizeof(b->damage.place),
             "wrong checksum between the offsets %llu and %llu", (unsigned long long)first,
             (unsigned long long)end);
    snprintf(b->damage.remedy, sizeof(b->damage.remedy),
             REMEDY_DAMAGED ". To discard all later writes, truncate a copy of the file to %llu "
                            "bytes. If you have edited the file, insert #edited as its first line, "
                            "which turns its checksums off",
             (unsigned long long)first);
    damage_found(b, file->name);
}

/* The file ends after a whole command. It may still be shorter than its last header says. */
static bool frame_finish(struct boot_aof *b, const struct aof_file *file)
{
    char text[160];
    if (b->frames.state != AOF_READER_BODY)
        return true;
    if (!aof_is_empty(aof_of(b), b->next))
        return truncation_refuse(b, file, "It is not the last file of the AOF: restore a backup");
    if (aof_frame_end(aof_of(b), file->name, &b->frames, b->from, b->size))
        return true;
    snprintf(text, sizeof(text), "Its last checksum cannot be written: %s", strerror(errno));
    return truncation_refuse(b, file, text);
}

/* Returns false, after reporting the failure, unless all complete commands were applied. */
static bool file_finish(struct boot_aof *b, const struct aof_file *file)
{
    if (b->error == 0 && !b->link.finished)
        aof_frame_read_on(&b->frames, b->fd, b->from, b->zeros_at);
    if (b->error != 0)
        fail_at(b, file, strerror(b->error), REMEDY_UNREADABLE);
    else if (b->frames.state == AOF_READER_DAMAGED)
        damage_report(b, file);
    else if (!b->link.finished)
        fail_at(b, file, b->link.why,
                "If the file is damaged, restore a backup, or run redis-check-aof --fix on a copy, "
                "which discards all later writes. Otherwise run BGREWRITEAOF on the server that "
                "wrote it, with aof-use-rdb-preamble yes. To skip commands that fail, start "
                "once with replica-read-only no");
    else
        return b->from + b->link.applied == b->size ? frame_finish(b, file) : cut_off(b, file);
    return false;
}

static void history_finish(struct boot_aof *b)
{
    bool is_last = b->next == aof_of(b)->manifest.count;
    copy_cursor_advance(&b->cursor, b->link.applied);
    copy_cursor_finish(&b->cursor, is_last ? aof_idle_bytes(aof_of(b)) : 0,
                       b->frames.unchecked_end);
}

static void gap_report(struct boot_aof *b, const struct aof_file *file)
{
    strcpy(b->damage.place, "it follows writes that the files before it lack");
    strcpy(b->damage.remedy, "Put back the base that belongs to it. " REMEDY_DAMAGED
                             ". To start without those writes, insert #edited as its first line");
    damage_found(b, file->name);
}

static void on_released(struct mail *mail, void *control)
{
    struct boot_aof *b = container_from(mail, struct boot_aof, link.released);
    const struct aof_file *file = file_at(b, b->next++);
    bool applied = !b->stopping && file_finish(b, file);
    close(b->fd);
    if (applied) {
        b->from = 0;
        b->applied += b->link.applied;
        history_finish(b);
        if (b->cursor.gap_file_offset != 0)
            gap_report(b, file);
        else
            file_next(b);
    }
}

/* On the lcore. */
static void take_run(struct mail *mail, void *worker)
{
    struct boot_aof *b = container_from(mail, struct boot_aof, mail);
    repl_log_restart(b->node->repl_log, 0, 0); /* each file begins in database 0 */
    if (b->is_legacy)
        ks_set_json_version(b->node->workers[0]->ks->shared, JSON_VERSION_STRICT);
    follower_take_file(&b->link, worker, &b->stream, file_read);
}

/* Returns the offset of the zeros that end the file, or its size. A command ends in a line feed, so
 * they belong to no complete one. After a read error, the rest is left for the loader to report. */
static uint64_t zeros_find(const struct boot_aof *b)
{
    uint8_t chunk[16384];
    uint64_t end = b->size;
    for (size_t len = 0; len == 0 && end > b->from;) {
        len = end - b->from < sizeof(chunk) ? end - b->from : sizeof(chunk);
        if (pread(b->fd, chunk, len, (off_t)(end - len)) != (ssize_t)len)
            break;
        for (; len > 0 && chunk[len - 1] == 0; len--)
            end--;
    }
    return end;
}

static bool file_open(struct boot_aof *b, const struct aof_file *file)
{
    struct stat stat;
    b->fd = openat(aof_of(b)->folder_fd, file->name, O_RDONLY | O_CLOEXEC);
    if (b->fd < 0)
        return false;
    bool good = fstat(b->fd, &stat) == 0 && lseek(b->fd, (off_t)b->from, SEEK_SET) >= 0;
    b->error = good ? 0 : errno;
    b->size = good ? (size_t)stat.st_size : 0;
    b->read_at = b->from;
    b->frames = (struct aof_reader){0};
    b->zeros_at = zeros_find(b);
    (void)posix_fadvise(b->fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    return true;
}

/* Returns true after it has reported the failure. A replica fetches what it lacks, and in a cluster
 * the shard's record detects the loss. */
static bool refuses_shortened(struct boot_aof *b)
{
    const struct aof *a = aof_of(b);
    if (b->again || b->node->cluster ||
        atomic_load_explicit(&b->node->follows, memory_order_relaxed) ||
        !aof_is_shortened(a, &b->cursor.history))
        return false;
    log_warning("The append-only file has lost its end, because %s has later writes. To load the "
                "RDB file, rename it to %s.restore. To load the AOF, move the RDB file out of dir. "
                "Exiting.",
                a->saved, a->saved);
    b->ended = true;
    b->failed(b->arg);
    return true;
}

/* Applies the next file, or goes on with the last one. */
static void file_next(struct boot_aof *b)
{
    if (b->next == aof_of(b)->manifest.count) {
        if (refuses_shortened(b))
            return;
        if (b->cursor.is_mismatched) {
            log_warning("The files of the append-only file do not continue each other. It is "
                        "rewritten from the loaded data");
            atomic_store_explicit(&aof_of(b)->scheduled, true, memory_order_relaxed);
        }
        aof_unlisted_clear(aof_of(b));
        if (!b->again)
            rdb_cover(b);
        b->resume = b->again ? (struct aof_resume){0} : aof_resume_take(aof_of(b));
        if (!b->again && b->resume.replid[0] == '\0')
            b->resume = aof_resume_after_crash(aof_of(b), &b->cursor, b->link.database);
        b->mail.run = start_run;
        mail_post(lcore_mail(b), &b->mail);
        return;
    }
    const struct aof_file *file = file_at(b, b->next);
    if (!file_open(b, file)) {
        fail(b, file->name, strerror(errno));
        return;
    }
    copy_cursor_rewind(&b->cursor);
    b->link = (struct primary_link){.file = true,
                                    .cursor = &b->cursor,
                                    .foreign_file = b->is_foreign,
                                    .gone.run = on_gone,
                                    .released.run = on_released,
                                    .control = b->control,
                                    .lcore = lcore_mail(b)};
    b->stream = (struct stream){.ops = &file_ops, .kind = STREAM_MEMORY};
    outbuf_init(&b->stream.out);
    b->mail.run = take_run;
    mail_post(lcore_mail(b), &b->mail);
}

/* ---- the base ---- */

/* Selects the rules for the commands after another server's base. An earlier version's writes
 * depend on the results that it had. Only slotwire appends to a plain snapshot, which is a copy of
 * dbfilename or the payload of a full resync. */
static void foreign_rules_select(struct boot_aof *b, bool is_snapshot)
{
    b->is_legacy = old_files_has_continued(aof_of(b));
    b->is_foreign = !b->is_legacy && !is_snapshot;
    if (b->is_legacy)
        log_notice("An earlier version has used this append-only file, so its rules apply");
    else if (!aof_lock_mark(aof_of(b)))
        log_warning("Cannot sync the lock file of the append-only file: %s", strerror(errno));
}

static void on_base(void *arg, const struct rdb_load_info *info)
{
    struct boot_aof *b = arg;
    if (!rdb_load_is_own(info))
        foreign_rules_select(b, !info->is_aof_base && b->base.size == b->base.end);
    b->cursor.position = info->copy;
    b->cursor.history = info->history;
    if (info->repl_offset >= 0 && repl_id_valid(info->repl_id))
        history_end_at(&b->cursor.history, info->repl_id, (uint64_t)info->repl_offset);
    b->only_seed =
        file_at(b, 0)->seq == 1 && b->base.size == b->base.end && aof_is_empty(aof_of(b), 1);
    if (!b->only_seed) {
        b->cursor.history.is_primary = false; /* the base may be the payload of a full resync */
        struct site_stamp stamp = site_stamp_get(&b->node->persistence->site);
        stamp.origin = SITE_STAMP_BASE;
        site_stamp_set(&b->node->persistence->site, &stamp);
    }
    if (b->base.size > b->base.end)
        b->from = b->base.end; /* Redis before 7.0 went on in the same file */
    else
        b->next = 1;
    file_next(b);
}

static void on_no_base(void *arg)
{
    struct boot_aof *b = arg;
    const char *name = b->base.base_name;
    if (name && !b->imports && aof_base_is_damaged(aof_of(b), name)) {
        strcpy(b->damage.place, "wrong checksum");
        strcpy(b->damage.remedy, REMEDY_DAMAGED);
        damage_found(b, name);
        return;
    }
    if (b->imports)
        aof_import_undo(aof_of(b));
    b->ended = true;
    b->failed(b->arg);
}

/* It begins with an RDB, and not with commands, as with aof-use-rdb-preamble no. */
static bool is_rdb(int fd)
{
    char magic[6] = "";
    (void)!pread(fd, magic, sizeof(magic), 0);
    return memcmp(magic, "REDIS", 5) == 0 || memcmp(magic, "VALKEY", 6) == 0 ||
           memcmp(magic, RDB_COMPRESSED_MAGIC, strlen(RDB_COMPRESSED_MAGIC)) == 0;
}

static bool base_begin(struct boot_aof *b, const struct aof_file *file)
{
    int fd = openat(aof_of(b)->folder_fd, file->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        fail(b, file->name, strerror(errno));
        return false;
    }
    if (!is_rdb(fd)) {
        close(fd);
        foreign_rules_select(b, false);
        file_next(b);
        return !b->ended;
    }
    b->base = (struct boot_load){.node = b->node,
                                 .control = b->control,
                                 .loaded = on_base,
                                 .failed = on_no_base,
                                 .arg = b,
                                 .base_fd = fd,
                                 .base_name = file->name};
    return boot_load_begin(&b->base) == BOOT_LOAD_BEGUN;
}

static bool files_begin(struct boot_aof *b)
{
    b->progress_due_us = clock_now_us() + PROGRESS_INTERVAL_US;
    if (file_at(b, 0)->type == AOF_BASE)
        return base_begin(b, file_at(b, 0));
    b->cursor.has_no_data = true;
    file_next(b);
    return !b->ended;
}

enum boot_load_begun boot_aof_begin(struct boot_aof *b)
{
    char error[AOF_ERROR_SIZE] = "out of memory";
    struct node *node = b->node;
    bool had_single_file = access(config_get()->appendfilename, F_OK) == 0;
    b->start_us = clock_now_us();
    if (!aof_open(node->persistence->aof, config_get(), error)) {
        fail(b, config_get()->appendfilename, error);
        return BOOT_LOAD_FAILED;
    }
    b->imports = had_single_file && access(config_get()->appendfilename, F_OK) != 0;
    if (aof_is_empty(node->persistence->aof, 0)) {
        b->ended = true;
        aof_unlisted_clear(aof_of(b));
        rdb_cover(b);
        if (go_on(b))
            return BOOT_LOAD_NONE;
        fail(b, node->persistence->aof->name,
             "cannot open the file for appending or start the AOF writer thread");
        return BOOT_LOAD_FAILED;
    }
    load_state_set(&node->load, LOAD_ALL);
    /* Keys expire only after their last command has been applied. */
    ks_follow(b->node->workers[0]->ks->shared, true);
    b->begun = files_begin(b);
    if (!b->begun && !b->ended && b->imports) /* the base's loader has reported the failure */
        aof_import_undo(aof_of(b));
    return b->begun ? BOOT_LOAD_BEGUN : BOOT_LOAD_FAILED;
}

void boot_aof_again(struct boot_aof *b)
{
    char error[AOF_ERROR_SIZE] = "out of memory";
    b->again = b->begun = true;
    b->start_us = clock_now_us();
    if (!aof_open(aof_of(b), config_get(), error))
        fail(b, config_get()->appendfilename, error);
    else if (!files_begin(b) && !b->ended)
        on_no_base(b);
}

bool boot_aof_goes_on(const struct boot_aof *b)
{
    return b->begun && !b->ended;
}
