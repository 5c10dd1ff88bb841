#include "partial_file.h"
#include <stdio.h>
#include <stdlib.h>
#include "beside.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "persistence_worker.h"
#include "rdb_crc.h"
#include "rdb_format.h"
#include "rdb_save.h"

#define TEMPORARY_SUFFIX ".tmp"

/* The last bytes of a batch. */
struct batch_end {
    uint8_t aux, name_len, name[5];
    uint8_t text_len; /* 0, or END_BYTES once another batch follows */
    uint8_t marker, crc[8];
};
#define END_BYTES (sizeof(struct batch_end) - offsetof(struct batch_end, marker))

struct partial_write {
    /* The thread and the lcore each set it when they are done, and the second one frees the write.
     * Its release and acquire pass `state` and `error` to the lcore. */
    _Atomic(bool) released;
    struct rdb_saves *saves;
    struct partial_state state;
    enum partial_step step;
    int error;
    size_t len;
    uint8_t bytes[];
};

/* ---- the thread; functions that return false set errno ---- */

[[nodiscard]] static bool write_at(int fd, uint64_t offset, const void *bytes, size_t len)
{
    return lseek(fd, (off_t)offset, SEEK_SET) >= 0 && file_write_all(fd, slice_from(bytes, len));
}

static bool append(struct partial_state *s, int fd, const void *bytes, size_t len)
{
    s->crc = rdb_crc(s->crc, bytes, len);
    s->size += len;
    return write_at(fd, s->size - len, bytes, len);
}

[[nodiscard]] static bool batch_complete(struct partial_state *s, int fd)
{
    struct batch_end end = {.aux = RDB_OP_AUX,
                            .name_len = sizeof(end.name),
                            .name = {'b', 'a', 't', 'c', 'h'},
                            .marker = RDB_OP_END};
    uint64_t crc = rdb_crc(s->crc, &end, offsetof(struct batch_end, crc));
    for (size_t i = 0; i < sizeof(end.crc); i++)
        end.crc[i] = (uint8_t)(crc >> 8 * i);
    if (!write_at(fd, s->size, &end, sizeof(end)) || fdatasync(fd) != 0)
        return false;
    uint64_t previous_end = s->end;
    end.text_len = END_BYTES;
    s->crc = rdb_crc(s->crc, &end, sizeof(end));
    s->end = s->size += sizeof(end); /* even after a failure below, readers may reach the batch */
    if (s->batches++ == 0)
        return true;
    return write_at(fd, previous_end - END_BYTES - 1, &end.text_len, 1) && fdatasync(fd) == 0;
}

/* The file is opened by its name each time, so a write fails if the operator has removed it. */
[[nodiscard]] static bool bytes_store(struct partial_write *w, const char *name, int flags)
{
    int fd = open(name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC | flags, DATA_FILE_MODE);
    if (fd < 0)
        return false;
    bool ok = append(&w->state, fd, w->bytes, w->len) &&
              (w->step == PARTIAL_COMPLETE ? batch_complete(&w->state, fd) : fdatasync(fd) == 0);
    int error = errno;
    close(fd);
    errno = error;
    return ok;
}

[[nodiscard]] static bool file_create(struct partial_write *w)
{
    const char *name = w->state.name;
    char temporary[SITE_FILE_SIZE + sizeof(TEMPORARY_SUFFIX)];
    snprintf(temporary, sizeof(temporary), "%s" TEMPORARY_SUFFIX, name);
    if (bytes_store(w, temporary, O_CREAT | O_TRUNC) && rename(temporary, name) == 0)
        return dir_sync_of(name);
    int error = errno;
    (void)unlink(temporary);
    errno = error;
    return false;
}

[[nodiscard]] static bool rest_discard(const struct partial_state *s)
{
    if (s->batches == 1)
        return unlink(s->name) == 0;
    int fd = open(s->name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    bool ok = fd >= 0 && ftruncate(fd, (off_t)s->end) == 0;
    if (fd >= 0)
        close(fd);
    return ok;
}

static void write_release(struct partial_write *w)
{
    if (atomic_exchange_explicit(&w->released, true, memory_order_acq_rel))
        free(w);
}

static void *write_run(void *arg)
{
    struct partial_write *w = arg;
    struct rdb_saves *saves = w->saves;
    bool ok;
    if (w->step == PARTIAL_DISCARD)
        ok = rest_discard(&w->state);
    else if (w->state.batches == 0)
        ok = file_create(w);
    else
        ok = bytes_store(w, w->state.name, 0);
    w->error = ok ? 0 : errno ?: EIO;
    write_release(w);
    atomic_fetch_sub_explicit(&saves->threads, 1, memory_order_release);
    return NULL;
}

/* ---- the lcore ---- */

void partial_file_start(struct partial_file *f, struct worker *w, enum partial_step step,
                        struct outbuf *bytes, size_t len)
{
    struct rdb_saves *saves = w->node->persistence->rdb_saves;
    struct partial_write *write = malloc(sizeof(*write) + len);
    f->error = ENOMEM;
    if (!write)
        return;
    *write = (struct partial_write){.saves = saves, .state = f->state, .step = step, .len = len};
    (void)outbuf_take(bytes, write->bytes, len);
    f->error = EAGAIN;
    atomic_fetch_add_explicit(&saves->threads, 1, memory_order_relaxed); /* a shutdown waits */
    if (!atomic_load_explicit(&saves->threads_stop, memory_order_acquire) &&
        beside_start(NULL, write_run, write)) {
        f->write = write;
        return;
    }
    atomic_fetch_sub_explicit(&saves->threads, 1, memory_order_relaxed);
    free(write);
}

bool partial_file_is_busy(struct partial_file *f)
{
    if (f->write && atomic_load_explicit(&f->write->released, memory_order_acquire)) {
        f->state = f->write->state;
        f->error = f->write->error;
        partial_file_fini(f);
    }
    return f->write != NULL;
}

void partial_file_fini(struct partial_file *f)
{
    if (f->write)
        write_release(f->write);
    f->write = NULL;
}
