#include "primary_redirect.h"
#include <stdio.h>
#include "command.h"

enum primary_redirect primary_redirect(const struct session *s, uint32_t command_flags,
                                       char text[PRIMARY_REDIRECT_SIZE])
{
    struct node *node = s->worker->node;
    if (!(s->flags & SESSION_REDIRECTS) || node->cluster)
        return PRIMARY_REDIRECT_NONE;
    const struct repl_view *view = repl_view_get(&node->repl);
    uint32_t redirected = CMD_WRITE | (primary_redirect_spares_reads(s) ? 0u : CMD_READONLY);
    if (!view || view->role != REPL_ROLE_REPLICA || !(command_flags & redirected))
        return PRIMARY_REDIRECT_NONE;
    snprintf(text, PRIMARY_REDIRECT_SIZE, "REDIRECT %s:%u", view->primary_host, view->primary_port);
    return view->failover == REPL_FAILOVER_IN_PROGRESS ? PRIMARY_REDIRECT_LATER
                                                       : PRIMARY_REDIRECT_NOW;
}
