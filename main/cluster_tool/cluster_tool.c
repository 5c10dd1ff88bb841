#include "cluster_tool.h"
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include "tool_backup.h"
#include "tool_check.h"
#include "tool_create.h"
#include "tool_diagnose.h"
#include "tool_drain.h"
#include "tool_migrate.h"
#include "tool_plan.h"
#include "tool_reconcile.h"
#include "tool_site.h"
#include "tool_terminal.h"

struct tool {
    struct tool_options options;
    struct survey survey;
    struct slot_plan plan;
};

static enum tool_outcome plan_run(struct tool *t)
{
    const struct tool_options *o = &t->options;
    unsigned total = tool_plan_print(&t->survey, &t->plan);
    if (total == 0) {
        tool_print("Nothing to move.");
        return TOOL_DONE;
    }
    if (!tool_plan_is_feasible(&t->survey, &t->plan))
        return TOOL_FAILED;
    if (o->dry_run)
        return tool_migrate_check(&t->survey, &t->plan) ? TOOL_DONE : TOOL_FAILED;
    enum tool_outcome consent = tool_consent(o->yes, "Move these slots?", "move the slots");
    if (consent == TOOL_STOPPED)
        tool_print("No slot was moved.");
    if (consent != TOOL_DONE)
        return consent;
    tool_catch_signals();
    if (tool_migrate(&t->survey, &t->plan, total))
        return TOOL_DONE;
    return tool_interrupted() ? TOOL_STOPPED : TOOL_FAILED;
}

static enum tool_outcome tool_run(struct tool *t, int argc, char **argv)
{
    if (!tool_options_parse(&t->options, argc, argv))
        return TOOL_MISUSED;
    if (t->options.help) {
        tool_usage_print();
        return TOOL_DONE;
    }
    t->survey.options = &t->options;
    if (t->options.tls && !(t->survey.tls = client_tls_new(&t->options)))
        return TOOL_MISUSED;
    if (t->options.command == COMMAND_BACKUP)
        return tool_backup(&t->survey);
    if (t->options.command == COMMAND_RESTORE)
        return tool_restore(&t->survey);
    if (t->options.command >= COMMAND_FOLLOW && t->options.command <= COMMAND_SITE_STATUS)
        return tool_site(&t->survey);
    if (t->options.command == COMMAND_CHECK)
        return tool_check(&t->survey);
    if (t->options.command == COMMAND_DIAGNOSE)
        return tool_diagnose(&t->survey);
    if (t->options.command == COMMAND_DRAIN)
        return tool_drain(&t->survey);
    if (t->options.command == COMMAND_CREATE)
        return tool_create(&t->survey);
    if (t->options.command == COMMAND_RECONCILE)
        return tool_reconcile(&t->survey);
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
    enum tool_outcome outcome = tool_run(t, argc, argv);
    survey_free(&t->survey);
    SSL_CTX_free(t->survey.tls);
    free(t->plan.nodes);
    free(t);
    return (int)outcome;
}
