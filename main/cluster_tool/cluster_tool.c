#include "cluster_tool.h"
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "tool_migrate.h"
#include "tool_plan.h"
#include "tool_terminal.h"

enum outcome { TOOL_DONE, TOOL_FAILED, TOOL_MISUSED, TOOL_STOPPED };

struct tool {
    struct tool_options options;
    struct survey survey;
    struct slot_plan plan;
};

static enum outcome plan_run(struct tool *t)
{
    const struct tool_options *o = &t->options;
    unsigned total = tool_plan_print(&t->survey, &t->plan);
    if (total == 0) {
        tool_print("Nothing to move.");
        return TOOL_DONE;
    }
    if (!tool_plan_is_supported(&t->survey, &t->plan))
        return TOOL_FAILED;
    if (o->dry_run)
        return TOOL_DONE;
    if (!o->yes && !isatty(STDIN_FILENO)) {
        tool_error("Standard input is not a terminal: pass --yes to move the slots");
        return TOOL_MISUSED;
    }
    if (!o->yes && !tool_confirm("Move these slots?")) {
        tool_print("No slot was moved.");
        return TOOL_STOPPED;
    }
    tool_catch_signals();
    if (tool_migrate(&t->survey, &t->plan, total))
        return TOOL_DONE;
    return tool_interrupted() ? TOOL_STOPPED : TOOL_FAILED;
}

static enum outcome tool_run(struct tool *t, int argc, char **argv)
{
    if (!tool_options_parse(&t->options, argc, argv))
        return TOOL_MISUSED;
    if (t->options.help) {
        fputs(tool_usage, stdout);
        return TOOL_DONE;
    }
    t->survey.options = &t->options;
    if (t->options.tls && !(t->survey.tls = client_tls_new(&t->options)))
        return TOOL_MISUSED;
    if (!survey_discover(&t->survey) || !survey_measure(&t->survey))
        return TOOL_FAILED;
    return tool_plan_make(&t->survey, &t->plan) ? plan_run(t) : TOOL_MISUSED;
}

int cluster_tool_main(int argc, char **argv)
{
    struct tool *t = calloc(1, sizeof(*t));
    if (!t) {
        tool_error("Out of memory");
        return TOOL_FAILED;
    }
    signal(SIGPIPE, SIG_IGN);
    enum outcome outcome = tool_run(t, argc, argv);
    survey_free(&t->survey);
    SSL_CTX_free(t->survey.tls);
    free(t->plan.nodes);
    free(t);
    return (int)outcome;
}
