#include "monitor_line.h"
#include <stdio.h>
#include <stdlib.h>
#include "gate.h"
#include "monitor.h"
#include "redact.h"
#include "reserve.h"
#include "session.h"
#include "text.h"

/* As a C string: Redis' escapes. */
static void text_quoted(struct text *t, struct slice arg)
{
    static const char plain[] = "\n\r\t\a\b\\\"", letters[] = "nrtab\\\"";
    size_t shown = arg.len < MONITOR_ARG_MAX ? arg.len : MONITOR_ARG_MAX;
    text_append(t, "\"", 1);
    for (size_t i = 0; i < shown; i++) {
        const char *at = arg.data[i] ? strchr(plain, arg.data[i]) : NULL;
        char escaped[5];
        if (at)
            text_append(t, (char[]){'\\', letters[at - plain]}, 2);
        else if (arg.data[i] >= ' ' && arg.data[i] <= '~')
            text_append(t, (const char *)&arg.data[i], 1);
        else
            text_append(t, escaped,
                        (size_t)snprintf(escaped, sizeof(escaped), "\\x%02x", arg.data[i]));
    }
    if (shown < arg.len)
        text_printf(t, "... (%zu more bytes)", arg.len - shown);
    text_append(t, "\"", 1);
}

static void line_write(struct text *t, const struct call *c, const char *from)
{
    struct slice room[REDACT_ARGS_MAX];
    struct worker *w = c->worker;
    const struct slice *argv = redact_secrets(c->command, c->argv, c->argc, room);
    uint32_t argc = argv == room && c->argc > REDACT_ARGS_MAX ? REDACT_ARGS_MAX : c->argc;
    text_printf(t, "+%lld.%06lld [%u %s]", (long long)(w->now_ms / 1000),
                (long long)(w->now_ms % 1000 * 1000), c->database, from);
    size_t probed = 1 << 20; /* a text cannot fail to grow, so a long one is probed for */
    for (uint32_t i = 0; i < argc; i++) {
        if (t->len > probed && !reserve_can_allocate(4 * t->len)) {
            text_printf(t, " \"... (%u more arguments)\"", argc - i);
            break;
        }
        probed = t->len > probed ? t->len + t->len / 2 : probed;
        text_append(t, " ", 1);
        text_quoted(t, argv[i]);
    }
    text_append(t, "\r\n", 2);
}

void monitor_line_publish(const struct call *c)
{
    const struct session *s = c->session;
    char peer[STREAM_NAME_SIZE] = "?:0";
    struct text from = {0}, t = {0};
    if (s->stream)
        s->stream->ops->name_peer(s->stream, peer);
    text_printf(&from, "%s%s", s->flags & SESSION_UNIX ? "unix:" : "",
                s->flags & SESSION_UNIX ? c->worker->config->unixsocket : peer);
    line_write(&t, c, from.data);
    monitor_lines_publish(c->worker, &t);
    free(from.data);
}

void monitor_line_defer(const struct call *c, struct text *kept)
{
    if (!(c->command->flags & (CMD_SKIP_MONITOR | CMD_ADMIN)))
        line_write(kept, c, "lua");
}

void monitor_lines_publish(struct worker *w, struct text *kept)
{
    struct slice lines = slice_from(kept->data, kept->len);
    if (lines.len > 0 && !gate_queues_monitor(w, lines))
        monitor_tell(w, lines);
    free(kept->data);
    *kept = (struct text){0};
}
