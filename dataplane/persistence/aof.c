#include "aof.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>
#include "aof_commit.h"
#include "aof_files.h"
#include "aof_frame.h"
#include "aof_move.h"
#include "aof_payload.h"
#include "aof_repair.h"
#include "aof_resume.h"
#include "aof_thread.h"
#include "aof_watch.h"
#include "beside.h"
#include "check.h"
#include "clock.h"
#include "config.h"
#include "log.h"
#include "persistence_worker.h"
#include "repl_log.h"
#include "request.h"

#define TELL_US 30000000
#define RETRY_US 100000
#define REST_US 2000        /* after a write, so that the next one is larger */
#define SYNCING_REST_US 150 /* the same while replies wait for a sync anyway */
#define SLEEP_US 100000     /* at most; new bytes in the log wake the thread */
#define LOG_FLUSH_US 300000
#define ROUND_BYTES ((uint64_t)4 << 20)
/* Blocks of the log in one system call. Larger writes get larger folios in the page cache. */
#define WRITE_PARTS 16
#define ORDERS_MAX 16
#define ALLOCATE_BYTES (1 << 20)

static bool has_to_stop(const struct aof *a)
{
    return atomic_load_explicit(&a->stop, memory_order_acquire);
}

static void rest(long us)
{
    nanosleep(&(struct timespec){.tv_nsec = us * 1000}, NULL);
}

/* ---- when the disk does not do its part ---- */

void aof_fatal(const struct aof *a, const char *what)
{
    log_warning("The append-only file cannot be %s: %s. Exiting...", what, strerror(errno));
    (void)aof_doubt_note(a); /* it may exist already */
    rest(LOG_FLUSH_US);      /* the control thread writes that out */
    _exit(EXIT_FAILURE);
}

bool aof_trouble(struct aof *a, const char *what, const char *why)
{
    uint64_t now_us = clock_now_us();
    pthread_mutex_lock(&a->path_lock);
    bool is_new = strcmp(a->trouble, why) != 0;
    snprintf(a->trouble, sizeof(a->trouble), "%s", why);
    pthread_mutex_unlock(&a->path_lock);
    atomic_store_explicit(&a->failed, true, memory_order_relaxed);
    if (is_new || a->told_us == 0 || now_us - a->told_us > TELL_US) {
        a->told_us = now_us;
        log_warning("The append-only file cannot be %s: %s. Write commands are refused until a "
                    "retry succeeds",
                    what, why);
    }
    if (!has_to_stop(a))
        rest(RETRY_US);
    return !has_to_stop(a) && !atomic_load_explicit(&a->unwanted, memory_order_relaxed);
}

bool aof_error(struct aof *a, const char *what)
{
    atomic_store_explicit(&a->error, errno, memory_order_relaxed);
    return aof_trouble(a, what, strerror(errno)) && aof_watch_poll(a);
}

const char *aof_refusal(const struct node *node, bool script)
{
    static thread_local char text[320];
    int error = atomic_load_explicit(&node->persistence->aof->error, memory_order_relaxed);
    const char *start = !script ? "MISCONF Errors writing to the AOF file"
                                : "MISCONF Redis is configured to persist data to AOF, but it's "
                                  "currently unable to persist to disk. Writable scripts are "
                                  "blocked. Use 'no-writes' flag for read only scripts";
    if (error != 0)
        snprintf(text, sizeof(text), "%s%s: %s", start, script ? ". AOF error" : "",
                 strerror(error));
    else
        snprintf(text, sizeof(text), "%s. Please check the Redis logs for details.", start);
    return text;
}

void aof_error_clear(struct aof *a)
{
    if (!atomic_load_explicit(&a->failed, memory_order_relaxed) || aof_is_lost(a))
        return;
    log_notice("The append-only file can be written again");
    a->told_us = 0;
    atomic_store_explicit(&a->error, 0, memory_order_relaxed);
    atomic_store_explicit(&a->failed, false, memory_order_relaxed);
}

/* ---- bytes ---- */

/* A sync is shorter if it allocates no blocks. The file's size does not change, and a failure only
 * loses that advantage. */
static void preallocate(struct aof *a)
{
    if (a->fd_size < a->allocated_size || config_appendfsync() != AOF_SYNC_ALWAYS)
        return;
    (void)fallocate(a->fd, FALLOC_FL_KEEP_SIZE, (off_t)a->fd_size, ALLOCATE_BYTES);
    a->allocated_size = a->fd_size + ALLOCATE_BYTES;
}

/* Calls writev() for the header and the parts, without their first `skip` bytes. */
static ssize_t parts_write(int fd, struct slice header, const struct slice *parts, unsigned count,
                           size_t skip)
{
    struct iovec vectors[1 + WRITE_PARTS];
    unsigned used = 0;
    for (unsigned i = 0; i <= count; i++) {
        const struct slice part = i == 0 ? header : parts[i - 1];
        size_t skipped = skip < part.len ? skip : part.len;
        skip -= skipped;
        if (skipped < part.len)
            vectors[used++] =
                (struct iovec){(void *)(uintptr_t)(part.data + skipped), part.len - skipped};
    }
    return writev(fd, vectors, (int)used);
}

/* Returns the number of parts that it has appended: all, unless aof_error() ends the retries. The
 * file then ends after a whole part. The header, which may be empty, belongs to the first one. */
[[nodiscard]] static unsigned parts_append(struct aof *a, struct slice header,
                                           const struct slice *parts, unsigned count)
{
    if (aof_is_lost(a))
        return 0;
    if (a->syncers.opened == 0 && a->synced_size == a->fd_size && a->manifest.count > 0)
        aof_syncers_open(&a->syncers, a->folder_fd, a->manifest.files[a->manifest.count - 1].name,
                         a->fd);
    preallocate(a);
    unsigned whole = 0;
    size_t done = 0; /* bytes in the file after the whole parts */
    for (;;) {
        for (; whole < count && done >= header.len + parts[whole].len; whole++) {
            size_t len = header.len + parts[whole].len;
            aof_error_clear(a);
            aof_unsynced_text(a, header);
            header.len = 0;
            done -= len;
            a->fd_size += len;
            atomic_fetch_add_explicit(&a->size, len, memory_order_relaxed);
        }
        if (whole == count)
            return whole;
        ssize_t more = parts_write(a->fd, header, parts + whole, count - whole, done);
        if (more < 0 && errno == EINTR)
            continue;
        if (more > 0) {
            done += (size_t)more;
        } else if (!aof_error(a, "written")) {
            if (!aof_is_lost(a) || !a->watch.replaced)
                (void)!ftruncate(a->fd, (off_t)a->fd_size);
            return whole;
        }
    }
}

bool aof_append_text(struct aof *a, struct slice text)
{
    char header[AOF_FRAME_HEADER_SIZE];
    const struct aof_frame frame = {
        .offset = a->fd_size, .len = text.len, .crc = aof_frame_crc(0, text)};
    if (a->frame_left > 0 || parts_append(a, aof_frame_print(frame, 0, header), &text, 1) == 0)
        return false;
    aof_unsynced_text(a, text);
    return true;
}

bool aof_append_unchecked(struct aof *a, struct slice text)
{
    if (parts_append(a, (struct slice){0}, &text, 1) == 0)
        return false;
    aof_unsynced_text(a, text);
    return true;
}

/* Returns the reader's next contiguous bytes: at most max, and none beyond a cut or a note. */
static struct slice part_peek(struct aof *a, struct chain_reader *log, uint64_t max)
{
    struct slice part = chain_reader_peek(log), note;
    /* Loaded after the peek: a cut or a note is published before the bytes that follow it. */
    uint64_t cut_at = atomic_load_explicit(&a->cut_at, memory_order_acquire);
    uint64_t note_at = aof_note_next(a, &note);
    if (part.len > note_at - log->offset)
        part.len = (size_t)(note_at - log->offset);
    if (part.len > cut_at - log->offset)
        part.len = (size_t)(cut_at - log->offset);
    if (part.len > max)
        part.len = (size_t)max;
    return part;
}

/* Returns the next frame, with at most max bytes. It is empty if the log has no whole command yet.
 * max is UINT64_MAX, or ends at a boundary of the log. */
static struct aof_frame frame_measure(struct aof *a, uint64_t max)
{
    struct aof_frame frame = {.offset = a->fd_size};
    struct chain_reader ahead;
    struct slice note;
    uint64_t boundary = aof_boundary(a), start = a->log.offset;
    if (boundary <= start)
        return frame;
    max = boundary - start < max ? boundary - start : max;
    chain_reader_copy(&ahead, &a->log);
    for (struct slice part; (part = part_peek(a, &ahead, max - frame.len)).len > 0;) {
        frame.crc = aof_frame_crc(frame.crc, part);
        frame.len += part.len;
        chain_reader_skip(&ahead, part.len);
    }
    chain_reader_close(&ahead);
    /* The log publishes a boundary a moment before the bytes up to it. */
    uint64_t end = start + frame.len;
    if (frame.len < max && boundary != UINT64_MAX && end != aof_note_next(a, &note) &&
        end != atomic_load_explicit(&a->cut_at, memory_order_acquire))
        frame.len = 0;
    return frame;
}

/* Appends at most max bytes of the log, usually with one system call. They belong to the open
 * frame, or else begin one of at most frame_max bytes. Returns false if there were none, or if they
 * could not all be written. */
static bool log_append(struct aof *a, uint64_t max, uint64_t frame_max)
{
    char text[AOF_FRAME_HEADER_SIZE];
    struct slice parts[WRITE_PARTS], header = {0};
    struct chain_reader ahead;
    uint64_t frame_left = a->frame_left;
    if (frame_left == 0) {
        const struct aof_frame frame = frame_measure(a, frame_max);
        header = aof_frame_print(frame, 0, text);
        frame_left = frame.len;
    }
    max = frame_left < max ? frame_left : max;
    unsigned count = 0;
    chain_reader_copy(&ahead, &a->log);
    for (; count < WRITE_PARTS && (parts[count] = part_peek(a, &ahead, max)).len > 0; count++) {
        chain_reader_skip(&ahead, parts[count].len);
        max -= parts[count].len;
    }
    chain_reader_close(&ahead); /* a->log keeps all later blocks alive */
    unsigned whole = count > 0 ? parts_append(a, header, parts, count) : 0;
    for (unsigned i = 0; i < whole; i++) {
        (void)chain_reader_peek(&a->log); /* enters the part's block */
        aof_unsynced_log(a, parts[i].len);
        a->frame_left = frame_left -= parts[i].len;
    }
    return count > 0 && whole == count;
}

bool aof_select_write(struct aof *a)
{
    char select[REQUEST_SELECT_SIZE], text[COPY_TEXT_SIZE + REQUEST_SELECT_SIZE];
    if (!a->select_due)
        return true;
    size_t select_len = request_print_select(select, a->first_database);
    size_t len = local_annotation_print(select_len, text).len;
    memcpy(text + len, select, select_len);
    a->select_due = !aof_append_text(a, slice_from(text, len + select_len));
    return !a->select_due;
}

/* Appends the text that is due, and at most max bytes of the log. Returns false if nothing more can
 * be appended now. */
static bool copy_step(struct aof *a, uint64_t max)
{
    if (a->frame_left > 0)
        return log_append(a, max, 0);
    struct slice part = part_peek(a, &a->log, max), note;
    if (aof_note_next(a, &note) == a->log.offset) {
        if (!aof_append_text(a, note))
            return false;
        aof_note_done(a);
        return true;
    }
    uint64_t labelled = aof_label_limit(a);
    /* Without bytes, what follows is for the next file. */
    uint64_t stamped = part.len > 0 ? aof_timestamp_limit(a) : 0;
    uint64_t traced = aof_history_limit(a, stamped > 0);
    uint64_t limit = labelled < stamped ? labelled : stamped;
    return stamped > 0 && log_append(a, max, traced < limit ? traced : limit);
}

uint64_t aof_copy(struct aof *a, uint64_t max)
{
    uint64_t left = max;
    if (!a->log.block)
        return 0; /* there was no cut yet */
    if (!aof_select_write(a))
        return 0;
    for (bool more = true; more && left > 0;) {
        uint64_t start = a->log.offset;
        more = copy_step(a, left);
        left -= a->log.offset - start;
    }
    atomic_store_explicit(&a->written, a->log.offset, memory_order_release);
    if (left < max && config_aof_hold() == AOF_HOLD_WRITTEN)
        aof_listeners_wake(a);
    return max - left;
}

/* ---- the thread ---- */

static void open_now(struct aof *a)
{
    char error[AOF_ERROR_SIZE] = "out of memory";
    atomic_store_explicit(&a->error, 0, memory_order_relaxed);
    while (!aof_files_open(a, AOF_TO_ENABLE, error)) {
        (void)aof_trouble(a, "opened", error);
        if (has_to_stop(a))
            return;
    }
    aof_error_clear(a);
}

/* Syncs the writes that aof_lacks_unheld() waits for, once the log has them all. */
static void unheld_sync(struct aof *a)
{
    const struct repl_log *log = a->stamp.log;
    uint64_t below = atomic_load_explicit(&a->unheld.below, memory_order_acquire);
    if (below == 0 || repl_log_merged(log) + 1 < below ||
        atomic_load_explicit(&a->follows, memory_order_relaxed) != repl_log_restarts(log))
        return;
    uint64_t end = repl_log_end(log);
    (void)aof_copy(a, AOF_BEHIND_BYTES);
    aof_sync_now(a);
    /* The exchange fails if an lcore has added later writes, which the next round syncs. */
    if (atomic_load_explicit(&a->synced, memory_order_relaxed) >= end)
        (void)atomic_compare_exchange_strong(&a->unheld.below, &below, 0);
}

/* The beginning of a large command cannot be written before the log has its end. */
static bool has_bytes_to_write(struct aof *a)
{
    return a->log.block && chain_reader_peek(&a->log).len > 0 && aof_boundary(a) > a->log.offset;
}

static void thread_sleep(struct aof *a)
{
    struct pollfd woken = {.fd = a->orders.event_fd, .events = POLLIN};
    aof_timestamp_idle(a);
    if (!mailbox_sleep_begin(&a->orders))
        return;
    uint64_t now_us = clock_now_us(), due_us = aof_sync_due_us(a);
    uint64_t us = due_us - now_us < SLEEP_US ? due_us - now_us : SLEEP_US;
    if (now_us < due_us && !has_to_stop(a) && !aof_watch_is_pending(a) && !has_bytes_to_write(a))
        (void)ppoll(&woken, 1, &(struct timespec){.tv_nsec = (long)us * 1000}, NULL);
    mailbox_sleep_end(&a->orders);
}

/* some: bytes that were there just now. */
static void thread_rest(struct aof *a, uint64_t some)
{
    enum aof_hold hold = config_aof_hold();
    if (some == 0)
        thread_sleep(a);
    else if (some < ROUND_BYTES && hold == AOF_HOLD_NONE)
        rest(REST_US);
    else if (some < ROUND_BYTES && hold == AOF_HOLD_SYNCED && a->syncers.busy > 0)
        rest(SYNCING_REST_US);
}

static void *thread_main(void *arg)
{
    struct aof *a = arg;
    if (a->folder_fd < 0)
        open_now(a);
    for (bool stop = false; !stop;) {
        stop = has_to_stop(a);
        (void)mailbox_run(&a->orders, a, ORDERS_MAX);
        aof_watch_run(a);
        uint64_t some = aof_copy(a, stop ? UINT64_MAX : ROUND_BYTES);
        aof_sync_run(a);
        unheld_sync(a);
        aof_dir_follow(a);
        if (!stop)
            thread_rest(a, some);
    }
    aof_history_close(a);
    aof_sync_now(a);
    aof_syncers_stop(&a->syncers);
    aof_resume_write(a);
    if (!aof_is_on(a) && a->folder_fd >= 0 && !aof_is_lost(a) &&
        atomic_load_explicit(&a->unwanted, memory_order_relaxed))
        aof_covers_note(a, 0);
    if (a->log.block)
        chain_reader_close(&a->log);
    aof_files_close(a);
    atomic_store_explicit(&a->runs, false, memory_order_release);
    return NULL;
}

static bool thread_start(struct aof *a)
{
    atomic_store_explicit(&a->runs, true, memory_order_relaxed);
    a->started = beside_start(&a->thread, thread_main, a);
    if (!a->started)
        atomic_store_explicit(&a->runs, false, memory_order_relaxed);
    atomic_store_explicit(&a->on, a->started, memory_order_relaxed);
    return a->started;
}

/* Whatever the last thread has left. */
static void begin_anew(struct aof *a, const struct config *config)
{
    if (a->started)
        pthread_join(a->thread, NULL);
    a->started = false;
    a->disjoint = a->select_due = false;
    aof_watch_reset(a);
    atomic_store_explicit(&a->stop, false, memory_order_relaxed);
    atomic_store_explicit(&a->opened, false, memory_order_relaxed);
    atomic_store_explicit(&a->failed, false, memory_order_relaxed);
    atomic_store_explicit(&a->rewrite_failed, false, memory_order_relaxed);
    atomic_store_explicit(&a->cut_at, UINT64_MAX, memory_order_relaxed);
    aof_names_set(a, config);
}

void aof_names_set(struct aof *a, const struct config *config)
{
    snprintf(a->name, sizeof(a->name), "%s", config->appendfilename);
    snprintf(a->folder, sizeof(a->folder), "%s", config->appenddirname);
    snprintf(a->saved, sizeof(a->saved), "%s", config->db_filename);
}

bool aof_open(struct aof *a, const struct config *config, char error[AOF_ERROR_SIZE])
{
    begin_anew(a, config);
    return aof_files_open(a, AOF_TO_LOAD, error);
}

bool aof_start(struct aof *a, struct node *node, const struct copy_cursor *loaded)
{
    struct repl_log *log = node->repl_log;
    uint64_t end = repl_log_end(log);
    if (!aof_incr_last(a) || !repl_log_open(log, &a->log, end))
        return false;
    atomic_store_explicit(&a->written, end, memory_order_relaxed);
    atomic_store_explicit(&a->synced, end, memory_order_relaxed);
    atomic_store_explicit(&a->follows, repl_log_restarts(log), memory_order_relaxed);
    atomic_store_explicit(&a->whole, aof_history(node), memory_order_relaxed);
    if (a->in_doubt)
        aof_break(node);
    uint64_t position = aof_position_update(a);
    atomic_store_explicit(&a->loaded_position, position ? position + a->torn_bytes : 0,
                          memory_order_relaxed);
    a->stamp = (struct aof_stamp){.log = log, .restarts = repl_log_restarts(log), .end = end};
    copy_tracker_fix(&node->repl.copy, loaded->position);
    aof_label_begin(a, &node->repl.copy, loaded->advances);
    aof_history_begin(a, node, loaded);
    a->turn.state = AOF_SWITCH_ON;
    return thread_start(a);
}

bool aof_begin(struct aof *a, const struct config *config)
{
    begin_anew(a, config);
    return thread_start(a);
}

void aof_end(struct aof *a, const struct repl_log *log, uint64_t log_end)
{
    if (atomic_load_explicit(&a->follows, memory_order_acquire) == repl_log_restarts(log))
        atomic_store_explicit(&a->cut_at, log_end, memory_order_release);
    atomic_store_explicit(&a->on, false, memory_order_relaxed);
    atomic_store_explicit(&a->follows, UINT64_MAX, memory_order_relaxed);
    atomic_store_explicit(&a->whole, UINT64_MAX, memory_order_relaxed);
    atomic_store_explicit(&a->stop, true, memory_order_release);
    mailbox_wake(&a->orders);
}

struct aof *aof_new(void)
{
    struct aof *a = aligned_alloc(CACHE_LINE, sizeof(*a));
    if (!a)
        return NULL;
    memset(a, 0, sizeof(*a));
    if (!aof_notes_init(a) || !mailbox_init(&a->orders)) {
        aof_notes_free(a);
        free(a);
        return NULL;
    }
    a->fd = a->folder_fd = a->lock_fd = -1;
    pthread_mutex_init(&a->listeners.lock, NULL);
    pthread_mutex_init(&a->path_lock, NULL);
    outbuf_init(&a->tail);
    atomic_init(&a->cut_at, UINT64_MAX);
    atomic_init(&a->position_fd, -1);
    atomic_init(&a->took_s, -1);
    atomic_init(&a->follows, UINT64_MAX); /* no log yet */
    atomic_init(&a->whole, UINT64_MAX);
    return a;
}

void aof_free(struct aof *a)
{
    if (!a)
        return;
    atomic_store_explicit(&a->stop, true, memory_order_release);
    mailbox_wake(&a->orders);
    if (a->started)
        pthread_join(a->thread, NULL);
    aof_free(a->destination);
    aof_payload_free(atomic_load_explicit(&a->payload, memory_order_acquire));
    aof_files_close(a);
    aof_notes_free(a);
    mailbox_fini(&a->orders);
    pthread_mutex_destroy(&a->path_lock);
    pthread_mutex_destroy(&a->listeners.lock);
    free(a);
}
