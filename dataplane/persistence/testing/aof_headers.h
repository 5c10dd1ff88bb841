/* For tests that compare the commands of an incremental file. */
#pragma once
#include <string.h>
#include "aof_frame.h"

/* Removes the headers of the frames, and returns the remaining length. */
static inline size_t headers_remove(void *bytes, size_t len)
{
    for (char *at = bytes; (at = memmem(bytes, len, AOF_FRAME_MAGIC, strlen(AOF_FRAME_MAGIC)));) {
        const char *end = (char *)bytes + len, *next = memchr(at, '\n', (size_t)(end - at));
        next = next ? next + 1 : end;
        memmove(at, next, (size_t)(end - next));
        len -= (size_t)(next - at);
    }
    return len;
}
