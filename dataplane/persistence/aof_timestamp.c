/* The annotations of aof-timestamp-enabled, for redis-check-aof --truncate-to-timestamp. The AOF
 * thread reads a boundary of the log and then the clock, and writes only up to that boundary. A
 * command therefore never follows a timestamp from before its execution, and no timestamp splits a
 * transaction. */
#include <stdio.h>
#include "aof_thread.h"
#include "clock.h"
#include "repl_log.h"

uint64_t aof_boundary(const struct aof *a)
{
    uint64_t boundary = repl_log_boundary(a->stamp.log);
    return repl_log_restarts(a->stamp.log) == a->stamp.restarts ? boundary : UINT64_MAX;
}

static bool stamp_write(struct aof *a)
{
    char text[32];
    int64_t now_s = clock_wall_us() / 1000000;
    if (now_s == a->stamp.written_s)
        return true;
    int len = snprintf(text, sizeof(text), "#TS:%lld\r\n", (long long)now_s);
    /* redis-check-aof refuses a time before the base only if the timestamp is at offset 0. */
    const struct slice line = slice_from(text, (size_t)len);
    if (!(a->fd_size == 0 ? aof_append_unchecked(a, line) : aof_append_text(a, line)))
        return false;
    a->stamp.written_s = now_s;
    return true;
}

void aof_timestamp_begin(struct aof *a, uint64_t restarts)
{
    a->stamp = (struct aof_stamp){.log = a->stamp.log, .restarts = restarts, .end = a->log.offset};
    if (config_aof_timestamps())
        (void)stamp_write(a);
}

uint64_t aof_timestamp_limit(struct aof *a)
{
    if (likely_true(!config_aof_timestamps()))
        return UINT64_MAX;
    uint64_t at = a->log.offset;
    if (at >= a->stamp.end) {
        uint64_t boundary = aof_boundary(a);
        if (boundary <= at || (at == a->stamp.end && !stamp_write(a)))
            return 0;
        a->stamp.end = boundary;
    }
    return a->stamp.end - at;
}

void aof_timestamp_idle(struct aof *a)
{
    if (a->log.block && a->stamp.end != a->log.offset && aof_boundary(a) == a->log.offset)
        a->stamp.end = a->log.offset;
}
