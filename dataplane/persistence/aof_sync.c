/* Syncing the AOF. A full disk may be reported only by the sync (NFS, quotas), and the kernel may
 * then have dropped the unwritten pages or marked them clean. Unless appendfsync is no, unsynced
 * bytes are therefore kept by reference until a sync succeeds, and written again after such a
 * failure. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>
#include "aof_commit.h"
#include "aof_files.h"
#include "aof_position.h"
#include "aof_repair.h"
#include "aof_thread.h"
#include "aof_watch.h"
#include "clock.h"

#define CHUNK_BYTES 16384
#define SYNC_US 1000000
/* So many kept bytes start a sync. At twice as many, writing waits for the running sync. */
#define TAIL_BYTES ((size_t)64 << 20)
/* With appendfsync always, writing less than this is faster than waking the syncer and back. */
#define PIPELINE_BYTES ((uint64_t)128 << 10)
/* Syncs that take longer overlap. Shorter ones would only cost more CPU time. */
#define SLOW_US 2000

static bool is_kept(struct aof *a)
{
    bool kept = config_appendfsync() != AOF_SYNC_NO;
    if (!kept)
        outbuf_clear(&a->tail);
    return kept;
}

void aof_unsynced_log(struct aof *a, size_t len)
{
    if (is_kept(a))
        (void)chain_reader_queue(&a->log, &a->tail, len);
    else
        chain_reader_skip(&a->log, len);
}

void aof_unsynced_text(struct aof *a, struct slice text)
{
    if (text.len > 0 && is_kept(a))
        outbuf_append(&a->tail, text.data, text.len);
}

[[nodiscard]] static bool write_again(struct aof *a)
{
    uint8_t chunk[CHUNK_BYTES];
    struct outbuf_cursor cursor;
    uint64_t at = a->synced_size;
    bool good = fcntl(a->fd, F_SETFL, 0) == 0; /* with O_APPEND, pwrite() would append */
    outbuf_cursor_reset(&a->tail, &cursor);
    while (good && at < a->fd_size) {
        uint64_t left = a->fd_size - at;
        size_t len = left < sizeof(chunk) ? (size_t)left : sizeof(chunk);
        outbuf_copy(&a->tail, &cursor, chunk, len);
        good = pwrite(a->fd, chunk, len, (off_t)at) == (ssize_t)len;
        at += len;
    }
    int why = errno;
    good &= fcntl(a->fd, F_SETFL, O_APPEND) == 0;
    errno = why;
    return good;
}

static bool node_shuts_down(const struct aof *a)
{
    return atomic_load_explicit(&a->stop, memory_order_acquire) && aof_is_on(a);
}

/* Handles a failed sync, whose cause is in errno. If the disk is full, waits and writes the
 * unsynced bytes again. Returns true if the sync is to be retried, false if the AOF was turned off
 * meanwhile or its files are lost. In all other cases the process exits. */
static bool wait_for_disk_space(struct aof *a)
{
    do {
        int why = errno;
        if (!aof_watch_check(a))
            return false;
        errno = why;
        bool whole = a->fd_size - a->synced_size == a->tail.len;
        bool full = why == ENOSPC || why == EDQUOT;
        bool retry = full && whole && aof_error(a, "synced");
        if (!retry && full && whole && (!node_shuts_down(a) || aof_is_lost(a)))
            return false;
        /* No client has seen these bytes, and after a reboot the file could have holes in them. */
        if (!retry && whole && config_aof_hold() == AOF_HOLD_SYNCED &&
            ftruncate(a->fd, (off_t)a->synced_size) == 0)
            (void)fdatasync(a->fd);
        errno = why;
        if (!retry)
            aof_fatal(a, "synced");
    } while (!write_again(a));
    return true;
}

/* Returns false if some data may not be on disk. The marker file records that, and the AOF needs a
 * rewrite before it can be used again. error: the errno of a sync that has already failed, or 0. */
[[nodiscard]] static bool sync_all(struct aof *a, int error)
{
    bool in_doubt = false;
    for (; error != 0 || fdatasync(a->fd) != 0; error = 0) {
        int why = error != 0 ? error : errno;
        aof_syncers_close(&a->syncers); /* each would report this error again */
        in_doubt |= aof_doubt_note(a);
        errno = why;
        if (!wait_for_disk_space(a)) {
            atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
            return false;
        }
    }
    if (in_doubt)
        aof_doubt_end(a);
    aof_error_clear(a);
    return true;
}

uint64_t aof_position_update(struct aof *a)
{
    uint64_t seq = aof_manifest_seq(&a->manifest, AOF_INCR);
    bool fits =
        seq >> (63 - AOF_POSITION_SIZE_BITS) == 0 && a->synced_size >> AOF_POSITION_SIZE_BITS == 0;
    uint64_t position = fits ? seq << AOF_POSITION_SIZE_BITS | a->synced_size : 0;
    atomic_store_explicit(&a->position, position, memory_order_relaxed);
    return position;
}

/* The file needs no sync, and a failure no handling: an older position is still a lower bound. */
static void position_write(struct aof *a)
{
    uint64_t bytes = htole64(aof_position_update(a));
    int fd = atomic_load_explicit(&a->position_fd, memory_order_acquire);
    if (fd >= 0 && atomic_load_explicit(&a->vouched, memory_order_relaxed))
        (void)!pwrite(fd, &bytes, sizeof(bytes), 0);
}

/* ---- when to sync ---- */

static void sync_end(struct aof *a, struct aof_point point, bool synced)
{
    uint64_t unsynced = a->fd_size - point.size;
    if (unsynced == 0)
        outbuf_clear(&a->tail);
    else if (a->tail.len > unsynced)
        outbuf_drop(&a->tail, a->tail.len - (size_t)unsynced);
    a->synced_size = point.size;
    if (!synced || !aof_watch_poll(a))
        return;
    if (!a->disjoint)
        position_write(a);
    atomic_store_explicit(&a->synced, point.offset, memory_order_release);
    aof_listeners_wake(a);
}

/* The bound keeps one stall from counting for long. */
static void duration_note(struct aof *a, uint64_t took_us)
{
    uint64_t most_us = 2 * a->sync_took_us + SLOW_US;
    a->sync_took_us = (7 * a->sync_took_us + (took_us < most_us ? took_us : most_us)) / 8;
}

/* Syncs on this thread, after all running syncs. error: as for sync_all(). */
static void sync_here(struct aof *a, int error)
{
    while (a->syncers.busy > 0) {
        int other = aof_syncers_take(&a->syncers)->error;
        if (other != 0 && (error == 0 || error == ENOSPC || error == EDQUOT))
            error = other;
    }
    a->synced_us = clock_now_us();
    bool synced = a->synced_size == a->fd_size || sync_all(a, error);
    sync_end(a, (struct aof_point){a->fd_size, a->log.offset}, synced);
}

void aof_sync_now(struct aof *a)
{
    sync_here(a, 0);
    aof_syncers_close(&a->syncers); /* the next write may go to another file */
}

void aof_sync_abandon(struct aof *a)
{
    while (a->syncers.busy > 0)
        (void)aof_syncers_take(&a->syncers);
    aof_syncers_close(&a->syncers);
    outbuf_clear(&a->tail);
    a->synced_size = a->fd_size;
}

static bool must_take_result(const struct aof *a)
{
    return aof_syncers_have_result(&a->syncers) ||
           (a->syncers.busy > 0 && a->tail.len >= 2 * TAIL_BYTES);
}

/* Overlapping syncs start at even intervals. */
static uint64_t next_sync_us(const struct aof *a)
{
    enum aof_sync sync = (enum aof_sync)config_appendfsync();
    const struct aof_syncers *all = &a->syncers;
    if (sync == AOF_SYNC_NO || a->fd_size == (all->busy > 0 ? a->syncing_size : a->synced_size))
        return UINT64_MAX;
    if (all->busy == 0)
        return sync == AOF_SYNC_ALWAYS || a->tail.len >= TAIL_BYTES ? 0 : a->synced_us + SYNC_US;
    bool overlaps =
        sync == AOF_SYNC_ALWAYS && all->busy < all->opened && a->sync_took_us >= SLOW_US;
    return overlaps ? a->synced_us + a->sync_took_us / AOF_SYNCERS : UINT64_MAX;
}

uint64_t aof_sync_due_us(const struct aof *a)
{
    return must_take_result(a) ? 0 : next_sync_us(a);
}

void aof_sync_run(struct aof *a)
{
    while (must_take_result(a)) {
        const struct aof_syncer *s = aof_syncers_take(&a->syncers);
        duration_note(a, s->took_us);
        if (s->error == 0)
            sync_end(a, s->point, true);
        else
            sync_here(a, s->error);
    }
    uint64_t now_us = clock_now_us();
    if (now_us < next_sync_us(a))
        return;
    bool pipelines = config_appendfsync() != AOF_SYNC_ALWAYS || a->sync_took_us >= SLOW_US ||
                     a->fd_size - a->synced_size >= PIPELINE_BYTES;
    const struct aof_point end = {a->fd_size, a->log.offset};
    if (pipelines && aof_syncers_begin(&a->syncers, end, &a->orders)) {
        a->syncing_size = end.size;
        a->synced_us = now_us;
    } else {
        sync_here(a, 0);
        duration_note(a, clock_now_us() - now_us);
    }
}
