/* Syncing. A full disk may show only here (NFS, quotas), and then the kernel may have dropped what
 * it could not write, and take it for written: so with everysec that is kept until the disk has it,
 * by reference, and written once more. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>
#include "aof_files.h"
#include "aof_thread.h"
#include "clock.h"

#define PIECE_BYTES 16384

static bool is_kept(struct aof *a)
{
    bool kept = atomic_load_explicit(&a->sync, memory_order_relaxed) == AOF_SYNC_EVERYSEC;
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

bool aof_append_text(struct aof *a, struct slice text)
{
    if (!aof_append(a, text))
        return false;
    if (is_kept(a))
        outbuf_append(&a->tail, text.data, text.len);
    return true;
}

static bool write_again(struct aof *a)
{
    uint8_t piece[PIECE_BYTES];
    struct outbuf_cursor cursor;
    uint64_t at = a->synced_size;
    bool good = fcntl(a->fd, F_SETFL, 0) == 0; /* with O_APPEND pwrite() goes to the end */
    outbuf_cursor_reset(&a->tail, &cursor);
    while (good && at < a->fd_size) {
        uint64_t left = a->fd_size - at;
        size_t len = left < sizeof(piece) ? (size_t)left : sizeof(piece);
        outbuf_copy(&a->tail, &cursor, piece, len);
        good = pwrite(a->fd, piece, len, (off_t)at) == (ssize_t)len;
        at += len;
    }
    int why = errno;
    good &= fcntl(a->fd, F_SETFL, O_APPEND) == 0;
    errno = why;
    return good;
}

static bool node_ends(const struct aof *a)
{
    return atomic_load_explicit(&a->stop, memory_order_acquire) && aof_is_on(a);
}

/* errno says why a sync has failed. True: the next one may succeed. False: the file is not wanted
 * any more. Otherwise the process ends. */
static bool wait_for_room(struct aof *a)
{
    do {
        int why = errno;
        bool whole = a->fd_size - a->synced_size == a->tail.len;
        bool full = why == ENOSPC || why == EDQUOT;
        bool goes_on = full && whole && aof_error(a, "synced");
        if (!goes_on && full && whole && !node_ends(a))
            return false;
        errno = why;
        if (!goes_on)
            aof_fatal(a, "synced");
    } while (!write_again(a));
    return true;
}

/* False: some of it may not be on the disk, and a mark says so; should the file be wanted again,
 * only a new base helps. */
static bool sync_all(struct aof *a)
{
    bool in_doubt = false;
    while (fdatasync(a->fd) != 0) {
        int why = errno;
        in_doubt |= aof_doubt_note(a);
        errno = why;
        if (!wait_for_room(a)) {
            atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
            return false;
        }
    }
    if (in_doubt)
        aof_doubt_end(a);
    aof_error_clear(a);
    return true;
}

void aof_sync_now(struct aof *a)
{
    bool synced = !a->unsynced || sync_all(a);
    outbuf_clear(&a->tail);
    a->unsynced = false;
    a->synced_size = a->fd_size;
    a->synced_us = clock_now_us();
    if (synced)
        atomic_store_explicit(&a->synced, a->log.offset, memory_order_release);
}
