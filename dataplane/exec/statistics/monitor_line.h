/* Formats commands for MONITOR. Owner: the lcore that executed the command. */
#pragma once
#include "command.h"
#include "text.h"

/* Each argument is truncated to about this many bytes, followed by "... (N more bytes)". */
#define MONITOR_ARG_MAX 65536

/* The slow path of monitor_show(). */
void monitor_line_publish(const struct call *c);

static inline bool monitor_is_on(const struct worker *w)
{
    return likely_false(atomic_load_explicit(&w->node->monitor_lcores, memory_order_relaxed) != 0);
}

/* Shows a command after it has run, or when it blocks. Administrative commands are omitted. A
 * script publishes the commands that it calls by itself. */
static inline void monitor_show(const struct call *c)
{
    if (monitor_is_on(c->worker) && c->nested != NESTED_IN_SCRIPT &&
        !(c->command->flags & (CMD_SKIP_MONITOR | CMD_ADMIN)))
        monitor_line_publish(c);
}

/* ---- for scripts, whose own line precedes those of the commands that they call ---- */
/* Appends the line of a command that a script has called to kept. */
void monitor_line_defer(const struct call *c, struct text *kept);
/* Publishes the lines in kept and empties it. */
void monitor_lines_publish(struct worker *w, struct text *kept);
