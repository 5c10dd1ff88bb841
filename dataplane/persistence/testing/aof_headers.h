/* For tests that compare the commands of an incremental file. */
#pragma once
#include <string.h>
#include "aof_frame.h"

static inline size_t lines_remove(void *bytes, size_t len, const char *beginning)
{
    for (char *at = bytes; (at = memmem(bytes, len, beginning, strlen(beginning)));) {
        const char *end = (char *)bytes + len, *next = memchr(at, '\n', (size_t)(end - at));
        next = next ? next + 1 : end;
        memmove(at, next, (size_t)(end - next));
        len -= (size_t)(next - at);
    }
    return len;
}

/* Removes the headers of the frames and of the notes, and returns the remaining length. */
static inline size_t headers_remove(void *bytes, size_t len)
{
    return lines_remove(bytes, lines_remove(bytes, len, AOF_FRAME_MAGIC), "#LOCAL:");
}
