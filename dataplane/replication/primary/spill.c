#include "spill.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include "beside.h"
#include "check.h"
#include "log.h"
#include "repl_log.h"
#include "replicas_worker.h"
#include "temp_file.h"

#define BLOCK_BYTES 65520
#define BURST_BYTES (1u << 20)  /* in one direction, before the other has its turn */
#define EXTENT_BYTES (8u << 20) /* between two checks of the free space, and two deallocations */
#define FREE_SPACE_PART 10
#define WAIT_US 1000

/* The values of idle_at that are not offsets. */
#define THREAD_BUSY UINT64_MAX
#define SOURCE_TAKEN (UINT64_MAX - 1)

struct spill {
    struct worker *worker;
    bool is_log;
    uint64_t threshold_bytes;
    _Atomic(uint32_t) users; /* the link and the thread; the last one frees it */
    /* Decides who may use `source`. The thread stores an offset with release while it sleeps with
     * nothing to deliver. Whichever side replaces that offset, with acquire, owns the source. */
    _Atomic(uint64_t) idle_at;
    struct chain_reader source;
    /* Relaxed. The link sets the first two, and the thread the others. */
    _Atomic(bool) stop, extend, broken;
    _Atomic(uint64_t) source_offset;
    _Atomic(const char *) obstacle;
    /* The thread's. */
    struct byte_chain *chain;
    uint64_t goal; /* the offset up to which the source is drained */
    int fd;
    uint64_t freed, read, written, checked; /* positions in the file */
    bool error_logged;
    uint8_t buffer[BLOCK_BYTES];
};

static _Atomic(uint64_t) *node_bytes(const struct spill *s)
{
    return &s->worker->node->replicas->spilled_bytes;
}

static uint64_t limit_bytes(const struct spill *s)
{
    return atomic_load_explicit(&s->worker->replicas->spill_limit_bytes, memory_order_relaxed);
}

static void spill_put(struct spill *s)
{
    if (atomic_fetch_sub_explicit(&s->users, 1, memory_order_acq_rel) == 1)
        free(s);
}

/* ---- the file ---- */

static bool file_has_space(struct spill *s)
{
    struct statvfs fs;
    if (s->written < s->checked || fstatvfs(s->fd, &fs) != 0)
        return true;
    if (fs.f_bavail < (fs.f_blocks - fs.f_bfree + fs.f_bavail) / FREE_SPACE_PART) /* as in df */
        return false;
    s->checked = s->written + EXTENT_BYTES;
    return true;
}

/* Returns NULL, or why the bytes were not added. */
static const char *file_append(struct spill *s, struct slice bytes)
{
    if (atomic_load_explicit(node_bytes(s), memory_order_relaxed) + bytes.len > limit_bytes(s))
        return "repl-spill-limit is reached";
    if (s->fd < 0)
        s->fd = temp_file_open();
    if (s->fd >= 0 && !file_has_space(s))
        return "less than a tenth of the file system of dir is free";
    if (s->fd < 0 || !temp_file_write(s->fd, bytes, s->written)) {
        if (!s->error_logged)
            log_warning("Cannot write a replica's spill file in dir: %s", strerror(errno));
        s->error_logged = true;
        return "the spill file cannot be written";
    }
    s->written += bytes.len;
    atomic_fetch_add_explicit(node_bytes(s), bytes.len, memory_order_relaxed);
    return NULL;
}

/* Returns the space of what has been read. Without holes, that needs an empty file. */
static void file_shrink(struct spill *s)
{
    uint64_t len = s->read - s->freed;
    bool worthwhile = len >= EXTENT_BYTES || len >= limit_bytes(s) / 16;
    if (s->read == s->written && ftruncate(s->fd, 0) == 0)
        s->freed = s->read = s->written = s->checked = 0;
    else if (worthwhile && fallocate(s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     (off_t)s->freed, (off_t)len) == 0)
        s->freed = s->read;
    else
        return;
    atomic_fetch_sub_explicit(node_bytes(s), len, memory_order_relaxed);
}

/* ---- the thread ---- */

static bool chain_has_room(const struct spill *s)
{
    return byte_chain_unread(s->chain) < SPILL_AHEAD_BYTES;
}

static bool chain_add(struct spill *s, struct slice bytes)
{
    if (!byte_chain_append(s->chain, bytes.data, bytes.len))
        return false;
    byte_chain_trim(s->chain, byte_chain_end(s->chain));
    return true;
}

static void goal_update(struct spill *s)
{
    uint64_t end =
        s->is_log ? repl_log_end(s->worker->node->repl_log) : chain_reader_known_end(&s->source);
    if (s->source.offset < s->goal)
        return;
    bool starves = atomic_exchange_explicit(&s->extend, false, memory_order_relaxed) &&
                   s->read == s->written && chain_has_room(s);
    if (end > s->source.offset + (starves ? 0 : s->threshold_bytes))
        s->goal = end;
}

/* Returns true if it has taken bytes from the source. */
static bool source_drain(struct spill *s)
{
    uint64_t start = s->source.offset;
    const char *obstacle = NULL;
    while (s->source.offset < s->goal && s->source.offset - start < BURST_BYTES) {
        struct slice piece = chain_reader_peek(&s->source);
        if (piece.len > s->goal - s->source.offset)
            piece.len = s->goal - s->source.offset;
        if (piece.len == 0)
            break; /* the log was restarted, and the link is about to be closed */
        bool direct = s->read == s->written && chain_has_room(s) && chain_add(s, piece);
        if (!direct && (obstacle = file_append(s, piece)))
            break;
        chain_reader_skip(&s->source, piece.len);
    }
    /* A full file takes a little whenever the link has read a little, and is still in the way. */
    if (obstacle || s->source.offset >= s->goal)
        atomic_store_explicit(&s->obstacle, obstacle, memory_order_relaxed);
    atomic_store_explicit(&s->source_offset, s->source.offset, memory_order_relaxed);
    return s->source.offset > start;
}

/* Returns true if it has moved bytes from the file to the private chain. */
static bool file_deliver(struct spill *s)
{
    uint64_t start = s->read;
    while (s->read < s->written && s->read - start < BURST_BYTES && chain_has_room(s)) {
        size_t wanted = s->written - s->read < BLOCK_BYTES ? s->written - s->read : BLOCK_BYTES;
        ssize_t len = pread(s->fd, s->buffer, wanted, (off_t)s->read);
        if (len == 0 || (len < 0 && errno != EINTR)) {
            log_warning("Cannot read a replica's spill file in dir: %s",
                        strerror(len < 0 ? errno : EIO));
            atomic_store_explicit(&s->broken, true, memory_order_relaxed);
        }
        if (len <= 0 || !chain_add(s, slice_from(s->buffer, (size_t)len)))
            break;
        s->read += (uint64_t)len;
    }
    if (s->read == start)
        return false;
    file_shrink(s);
    return true;
}

/* Returns false if the link has taken the source back meanwhile. */
static bool thread_sleep(struct spill *s)
{
    uint64_t offset = s->source.offset;
    bool idle = offset >= s->goal && s->read == s->written;
    if (idle) {
        atomic_store_explicit(&s->idle_at, offset, memory_order_release);
        mailbox_wake(&s->worker->mailbox);
    }
    usleep(WAIT_US);
    return !idle ||
           atomic_compare_exchange_strong_explicit(&s->idle_at, &offset, THREAD_BUSY,
                                                   memory_order_acquire, memory_order_relaxed);
}

static void *spill_main(void *arg)
{
    struct spill *s = arg;
    struct replicas_worker *owner = s->worker->replicas;
    bool has_source = true;
    while (has_source && !spill_is_broken(s) &&
           !atomic_load_explicit(&s->stop, memory_order_relaxed) &&
           !atomic_load_explicit(&owner->spills_stop, memory_order_relaxed)) {
        uint64_t delivered = byte_chain_end(s->chain);
        goal_update(s);
        bool drained = source_drain(s);
        if (!file_deliver(s) && !drained)
            has_source = thread_sleep(s);
        else if (byte_chain_end(s->chain) > delivered)
            mailbox_wake(&s->worker->mailbox);
    }
    if (has_source)
        chain_reader_close(&s->source);
    if (s->fd >= 0)
        close(s->fd);
    atomic_fetch_sub_explicit(node_bytes(s), s->written - s->freed, memory_order_relaxed);
    byte_chain_free(s->chain);
    spill_put(s);
    atomic_fetch_sub_explicit(&owner->spills, 1, memory_order_release);
    return NULL;
}

/* ---- the link ---- */

struct spill *spill_start(struct worker *w, struct chain_reader *r, bool is_log,
                          uint64_t threshold_bytes)
{
    struct chain_reader replacement;
    struct spill *s = calloc(1, sizeof(*s));
    if (!s || !(s->chain = byte_chain_new(r->offset, BLOCK_BYTES))) {
        free(s);
        return NULL;
    }
    s->worker = w;
    s->is_log = is_log;
    s->threshold_bytes = threshold_bytes;
    s->source = *r;
    s->fd = -1;
    atomic_init(&s->users, 2);
    atomic_init(&s->idle_at, THREAD_BUSY);
    atomic_init(&s->source_offset, r->offset);
    CHECK(chain_reader_open(&replacement, s->chain, r->offset));
    atomic_fetch_add_explicit(&w->replicas->spills, 1, memory_order_relaxed);
    if (beside_start(NULL, spill_main, s)) {
        *r = replacement;
        return s;
    }
    atomic_fetch_sub_explicit(&w->replicas->spills, 1, memory_order_relaxed);
    chain_reader_close(&replacement);
    byte_chain_free(s->chain);
    free(s);
    return NULL;
}

bool spill_finish(struct spill *s, struct chain_reader *r)
{
    uint64_t offset = r->offset;
    if (atomic_load_explicit(&s->idle_at, memory_order_relaxed) != offset ||
        !atomic_compare_exchange_strong_explicit(&s->idle_at, &offset, SOURCE_TAKEN,
                                                 memory_order_acquire, memory_order_relaxed))
        return false;
    chain_reader_close(r);
    *r = s->source;
    spill_put(s);
    return true;
}

void spill_extend(struct spill *s)
{
    atomic_store_explicit(&s->extend, true, memory_order_relaxed);
}

void spill_free(struct spill *s)
{
    if (!s)
        return;
    atomic_store_explicit(&s->stop, true, memory_order_relaxed);
    spill_put(s);
}

uint64_t spill_source_offset(const struct spill *s)
{
    return atomic_load_explicit(&s->source_offset, memory_order_relaxed);
}

const char *spill_obstacle(const struct spill *s)
{
    return atomic_load_explicit(&s->obstacle, memory_order_relaxed);
}

bool spill_is_broken(const struct spill *s)
{
    return atomic_load_explicit(&s->broken, memory_order_relaxed);
}

void spills_stop(struct worker *w)
{
    atomic_store_explicit(&w->replicas->spills_stop, true, memory_order_relaxed);
    while (atomic_load_explicit(&w->replicas->spills, memory_order_acquire) > 0)
        usleep(WAIT_US);
}
