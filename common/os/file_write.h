/* Writing to a file, on a thread that may block. */
#pragma once
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>
#include "slice.h"

/* Writes all the bytes, also across signals and short writes. Returns false, with errno, if it has
 * written fewer. */
[[nodiscard]] static inline bool file_write_all(int fd, struct slice bytes)
{
    while (bytes.len > 0) {
        ssize_t done = write(fd, bytes.data, bytes.len);
        if (done < 0 && errno == EINTR)
            continue;
        if (done <= 0)
            return false;
        bytes = slice_from(bytes.data + done, bytes.len - (size_t)done);
    }
    return true;
}

/* Call it after appending len bytes at the offset. It starts the writeback of each completed 8 MB,
 * without waiting. A later fsync() still reports any error. */
static inline void file_writeback(int fd, uint64_t offset, size_t len)
{
    const uint64_t step = 8 << 20, from = offset / step * step, to = (offset + len) / step * step;
    if (from < to)
        (void)sync_file_range(fd, (off_t)from, (off_t)(to - from), SYNC_FILE_RANGE_WRITE);
}
