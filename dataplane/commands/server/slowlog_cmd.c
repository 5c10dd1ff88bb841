/* The SLOWLOG subcommands. The log itself is in slowlog.h. */
#include "exec_worker.h"
#include "families.h"
#include "numbers.h"
#include "slowlog.h"

/* Applies slowlog-max-len first: it may have been lowered since the last entry. */
static struct slowlog *log_of(const struct call *c)
{
    slowlog_trim(c->worker->exec->slowlog, (uint64_t)c->worker->config->slowlog_max_len);
    return c->worker->exec->slowlog;
}

void cmd_slowlog_get(struct call *c)
{
    int64_t count = 10;
    if (c->argc > 3) {
        command_reply_unknown_sub(c);
        return;
    }
    if (c->argc == 3 && (!parse_i64(c->argv[2], &count) || count < -1)) {
        reply_error(c->reply, "ERR count should be greater than or equal to -1");
        return;
    }
    if (!slowlog_reply(log_of(c), c->reply, count < 0 ? UINT64_MAX : (uint64_t)count))
        reply_error(c->reply, REPLY_OOM);
}

void cmd_slowlog_len(struct call *c)
{
    reply_i64(c->reply, (int64_t)slowlog_len(log_of(c)));
}

void cmd_slowlog_reset(struct call *c)
{
    slowlog_clear(c->worker->exec->slowlog);
    reply_ok(c->reply);
}

void cmd_slowlog_help(struct call *c)
{
    static const char *const lines[] = {
        "GET [<count>]",
        "    Return the newest <count> entries (default: 10, -1: all). Each entry has an ID, a",
        "    Unix time, the duration in microseconds, the arguments, the client address and the",
        "    client name.",
        "LEN",
        "    Return the number of entries.",
        "RESET",
        "    Delete all entries.",
        NULL};
    command_reply_help(c, lines);
}
