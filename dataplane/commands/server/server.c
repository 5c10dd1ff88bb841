/* Small commands about the node. The large ones: info.c, config_cmd.c, introspect.c, slowlog.c,
 * latency_cmd.c, memory_cmd.c, debug.c. */
#include "admin_ask.h"
#include "clock.h"
#include "families.h"
#include "numbers.h"
#include "script_time.h"
#include "work.h"

void cmd_time(struct call *c)
{
    int64_t us = clock_wall_us();
    if (call_is_of_script(c))
        us = script_frozen_time_us(c, us);
    reply_array(c->reply, 2);
    reply_bulk_i64(c->reply, us / 1000000);
    reply_bulk_i64(c->reply, us % 1000000);
}

enum {
    SHUTDOWN_NOSAVE = 1,
    SHUTDOWN_SAVE = 2,
    SHUTDOWN_NOW = 4,
    SHUTDOWN_FORCE = 8,
    SHUTDOWN_ABORT = 16,
    SHUTDOWN_SAFE = 32,
    SHUTDOWN_FAILOVER = 64,
};

/* False: syntax error. */
static bool shutdown_parse(const struct call *c, unsigned *flags)
{
    static const char *const words[] = {"nosave", "save", "now",     "force",
                                        "abort",  "safe", "failover"};
    *flags = 0;
    for (uint32_t i = 1; i < c->argc; i++) {
        unsigned w = 0;
        while (w < count_of(words) && !slice_equal_word(c->argv[i], words[w]))
            w++;
        if (w == count_of(words))
            return false;
        *flags |= 1u << w;
    }
    bool both = (*flags & SHUTDOWN_NOSAVE) && (*flags & SHUTDOWN_SAVE);
    return !both && (!(*flags & SHUTDOWN_ABORT) || *flags == SHUTDOWN_ABORT);
}

void cmd_shutdown(struct call *c)
{
    unsigned flags;
    if (!shutdown_parse(c, &flags)) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (flags & SHUTDOWN_FAILOVER && !c->worker->node->cluster) {
        reply_error(c->reply, "ERR SHUTDOWN FAILOVER is only supported in cluster mode.");
        return;
    }
    const char *busy =
        flags & (SHUTDOWN_NOSAVE | SHUTDOWN_ABORT) ? NULL : work_busy(c->worker->node);
    if (busy) {
        reply_error(c->reply, busy);
        return;
    }
    bool saves =
        flags & SHUTDOWN_SAVE || (!(flags & SHUTDOWN_NOSAVE) && c->worker->config->save[0]);
    struct slice words[5];
    uint32_t count = 0;
    if (flags & SHUTDOWN_ABORT)
        words[count++] = slice_str("abort");
    else if (saves)
        words[count++] = slice_str("save");
    else if (flags & SHUTDOWN_NOSAVE)
        words[count++] = slice_str("nosave");
    if (flags & SHUTDOWN_FORCE)
        words[count++] = slice_str("force");
    if (flags & SHUTDOWN_NOW)
        words[count++] = slice_str("now");
    if (flags & SHUTDOWN_SAFE)
        words[count++] = slice_str("safe");
    if (flags & SHUTDOWN_FAILOVER)
        words[count++] = slice_str("failover");
    admin_ask(c, ADMIN_SHUTDOWN, words, count);
}
