#include "acl_recheck.h"
#include <stdlib.h>
#include "blocking.h"
#include "check.h"
#include "gather.h"
#include "import_session.h"
#include "meter.h"
#include "reserve.h"
#include "subscribe.h"
#include "users.h"

static bool channel_allowed(const void *arg, enum channel_kind kind, struct slice name)
{
    return rules_allow_channel(arg, name, kind == CHANNEL_PATTERN);
}

static void recheck_client(struct gather *g, struct session *s)
{
    const struct users_row *row = session_user(s);
    /* An import link is exempt from its user's rules, but does not outlive the user. */
    if (session_imports(s) ? row != NULL : (s->flags & SESSION_PRIMARY) != 0)
        return;
    if (row)
        meter_follow_user(s, row->rules->quota);
    if (!row || (!row->rules->everything && !subscriptions_fit(s, channel_allowed, row->rules)))
        session_close(s, true);
    else
        blocking_follow_user(s);
}

static void gather_free(struct gather *g)
{
    free(g);
}

void clients_recheck_acl(struct worker *w)
{
    struct gather *g = must_calloc(1, sizeof(*g));
    *g = (struct gather){.each = recheck_client, .free = gather_free, .gathered = gather_free};
    gather_start_unasked(g, w);
}
