/* Converts RDB data of any dialect into the commands that create its keys on a slotwire node,
 * replacing keys of the same names. A small value is one SET or RESTORE, and a large one a series
 * of short commands. Expiry times are absolute, and expired keys are included.
 *
 * The caller feeds `load` with rdb_load_step(), finds the functions in its info, and frees it.
 * Owner: one thread; the callbacks may yield. Bound: one decoded value at a time. */
#pragma once
#include "command_sink.h"
#include "outbuf.h"
#include "rdb_load.h"

#define RDB_COMMANDS_SMALL_BYTES ((size_t)128 << 10) /* without compression */

struct rdb_commands {
    /* Returns the queue for a key's commands, with that database selected, or NULL to omit it. */
    struct outbuf *(*route)(struct rdb_commands *c, unsigned slot, uint16_t database);
    /* Called between commands: after each key, and regularly within a large one. `written` commands
     * have been queued since the last call. Returns false to make the load fail. */
    bool (*pause)(struct rdb_commands *c, unsigned written);
    struct rdb_load load;
    const struct rdb_value *value; /* during route(); load.file has its key and expiry time */

    /* For rdb_commands.c. */
    struct command_sink sink;
    struct outbuf *out;
    unsigned written;
    bool in_command;
};

/* During route(): returns true if the key, or each field of a hash, has expired by that time. */
bool rdb_commands_key_expired(const struct rdb_commands *c, int64_t now_ms);
/* The caller has set the callbacks. A key in a database from `databases` on is an error. */
void rdb_commands_init(struct rdb_commands *c, const struct config *config, unsigned databases);
