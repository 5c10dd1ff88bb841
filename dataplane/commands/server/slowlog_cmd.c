/* The SLOWLOG and COMMANDLOG subcommands. The logs themselves are in slowlog.h. */
#include "families.h"
#include "numbers.h"
#include "slowlog.h"

/* Replies with an error and returns false if the argument is invalid. -1 means all entries. */
static bool count_parse(struct call *c, struct slice text, uint64_t *count)
{
    int64_t number;
    if (!parse_i64(text, &number) || number < -1) {
        reply_error(c->reply, "ERR count should be greater than or equal to -1");
        return false;
    }
    *count = (uint64_t)number;
    return true;
}

static void entries_reply(struct call *c, enum slowlog_kind kind, uint64_t count)
{
    if (!slowlog_reply(c->worker, kind, c->reply, count))
        reply_error(c->reply, REPLY_OOM);
}

/* ---- SLOWLOG ---- */

void cmd_slowlog_get(struct call *c)
{
    uint64_t count = 10;
    if (c->argc > 3)
        command_reply_unknown_sub(c);
    else if (c->argc == 2 || count_parse(c, c->argv[2], &count))
        entries_reply(c, SLOWLOG_SLOW, count);
}

void cmd_slowlog_len(struct call *c)
{
    reply_i64(c->reply, (int64_t)slowlog_len(c->worker, SLOWLOG_SLOW));
}

void cmd_slowlog_reset(struct call *c)
{
    slowlog_clear(c->worker, SLOWLOG_SLOW);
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

/* ---- COMMANDLOG ---- */

/* Parses the last argument. Replies with an error and returns false if it names no log. */
static bool kind_parse(struct call *c, enum slowlog_kind *kind)
{
    static const char *const names[SLOWLOG_KINDS] = {[SLOWLOG_SLOW] = "slow",
                                                     [SLOWLOG_LARGE_REQUEST] = "large-request",
                                                     [SLOWLOG_LARGE_REPLY] = "large-reply"};
    for (*kind = 0; *kind < SLOWLOG_KINDS; (*kind)++) {
        if (slice_equal_word(c->argv[c->argc - 1], names[*kind]))
            return true;
    }
    reply_error(c->reply,
                "ERR type should be one of the following: slow, large-request, large-reply");
    return false;
}

void cmd_commandlog_get(struct call *c)
{
    enum slowlog_kind kind;
    uint64_t count;
    if (count_parse(c, c->argv[2], &count) && kind_parse(c, &kind))
        entries_reply(c, kind, count);
}

void cmd_commandlog_len(struct call *c)
{
    enum slowlog_kind kind;
    if (kind_parse(c, &kind))
        reply_i64(c->reply, (int64_t)slowlog_len(c->worker, kind));
}

void cmd_commandlog_reset(struct call *c)
{
    enum slowlog_kind kind;
    if (!kind_parse(c, &kind))
        return;
    slowlog_clear(c->worker, kind);
    reply_ok(c->reply);
}

void cmd_commandlog_help(struct call *c)
{
    static const char *const lines[] = {
        "GET <count> <type>",
        "    Return the newest <count> entries (-1: all) of the log <type>: SLOW, LARGE-REQUEST or",
        "    LARGE-REPLY. Each entry has an ID, a Unix time, the duration in microseconds or the",
        "    size in bytes, the arguments, the client address and the client name.",
        "LEN <type>",
        "    Return the number of entries in a log.",
        "RESET <type>",
        "    Delete all entries of a log.",
        NULL};
    command_reply_help(c, lines);
}
