#include "worker.h"
#include <stdlib.h>
#include <string.h>
#include "upcalls.h"

#define CACHE_LINE_BYTES 64

struct upcalls upcalls;

void *worker_part_new(size_t bytes)
{
    size_t size = (bytes + CACHE_LINE_BYTES - 1) / CACHE_LINE_BYTES * CACHE_LINE_BYTES;
    void *part = aligned_alloc(CACHE_LINE_BYTES, size);
    if (part)
        memset(part, 0, size);
    return part;
}
