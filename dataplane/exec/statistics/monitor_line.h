/* What MONITOR shows of a command. Owner: the lcore that has executed it. */
#pragma once
#include "command.h"
#include "text.h"

/* Lines are cut at about so many bytes of each argument: "... (N more bytes)". */
#define MONITOR_ARG_MAX 65536

/* The slow half of monitor_show(). */
void monitor_line_publish(const struct call *c);

static inline bool monitor_is_on(const struct worker *w)
{
    return likely_false(atomic_load_explicit(&w->node->monitor_lcores, memory_order_relaxed) != 0);
}

/* After its execution, or when it begins to wait; administrative commands are not shown. Scripts
 * show their own. */
static inline void monitor_show(const struct call *c)
{
    if (monitor_is_on(c->worker) && c->nested != NESTED_IN_SCRIPT &&
        !(c->command->flags & (CMD_SKIP_MONITOR | CMD_ADMIN)))
        monitor_line_publish(c);
}

/* ---- for scripts, whose own line comes before those of what they call ---- */
/* Adds the line of a command that a script has called. */
void monitor_line_defer(const struct call *c, struct text *kept);
/* Tells of them, and empties kept. */
void monitor_lines_publish(struct worker *w, struct text *kept);
