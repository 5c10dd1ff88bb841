/* Writing to a file, on a thread that may block. */
#pragma once
#include <errno.h>
#include <unistd.h>
#include "slice.h"

/* Writes all the bytes, also across signals and short writes. Returns false, with errno, if it has
 * written fewer. */
static inline bool file_write_all(int fd, struct slice bytes)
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
