/* The slow log: one for all lcores, newest first; slowlog_note() in watching.h adds to it.
 *
 * Any lcore. A lock is held for the time of linking and unlinking entries only; entries are counted
 * references, so that a reader copies pointers under the lock and replies outside of it. As in
 * Redis an entry keeps at most 32 arguments of at most 128 bytes. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct reply;
struct slowlog;

struct slowlog *slowlog_new(void);
void slowlog_free(struct slowlog *log);
uint64_t slowlog_len(struct slowlog *log);
/* Drops the oldest entries until at most max are left. */
void slowlog_trim(struct slowlog *log, uint64_t max);
void slowlog_clear(struct slowlog *log);
/* An array of the newest entries, at most max, as SLOWLOG GET has them. False: out of memory,
 * nothing was replied. */
bool slowlog_reply(struct slowlog *log, struct reply *r, uint64_t max);
