#include "script_lines.h"
#include <stdlib.h>
#include <string.h>
#include "config.h"
#include "script_run.h"
#include "script_yield.h"

static constexpr size_t DEFERRED_BYTES_MAX = 64 << 10;

/* A deferred line is its level as a digit, its text and a NUL. */
void script_lines_add(lua_State *L, enum log_level level, const char *text)
{
    struct script_run *run = script_state_of(L)->running;
    if (run->whole || run->loading) {
        log_line(level, "%s", text);
        return;
    }
    if ((int)level < run->call->worker->config->loglevel)
        return;
    struct text *lines = &run->log_lines;
    text_try_printf(lines, "%d%.*s%c", (int)level, LOG_TEXT_SIZE, text, '\0');
    if (lines->failed || lines->len > DEFERRED_BYTES_MAX)
        script_run_restart(run, L);
}

void script_lines_end(struct script_run *run)
{
    struct text *lines = &run->log_lines;
    for (size_t at = 0; run->end != SCRIPT_NEEDS_WHOLE && at < lines->len;) {
        const char *line = lines->data + at;
        log_line((enum log_level)(line[0] - '0'), "%s", line + 1);
        at += strlen(line) + 1;
    }
    free(lines->data);
}
