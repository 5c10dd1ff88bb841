#include "admit_copy.h"
#include "admit_checks.h"
#include "cluster_view.h"
#include "import_session.h"
#include "local_expiry.h"
#include "propagate.h"
#include "redirect.h"
#include "site_admit.h"

bool admit_reloads(struct node *node)
{
    const struct repl_view *view = repl_view_get(&node->repl);
    return atomic_load_explicit(&node->follows, memory_order_relaxed) && view &&
           view->role == REPL_ROLE_PRIMARY;
}

static bool is_standby_client(const struct call *c)
{
    return likely_false(site_is_read_only(c->worker->node->cluster)) &&
           !(c->session->flags & SESSION_PRIMARY);
}

bool admit_only_reads(const struct call *c)
{
    if (is_standby_client(c))
        return true;
    if (likely_true(!atomic_load_explicit(&c->worker->node->follows, memory_order_relaxed)))
        return false;
    if (session_imports(c->session))
        return true;
    return (c->worker->config->replica_read_only || admit_reloads(c->worker->node)) &&
           !(c->session->flags & SESSION_PRIMARY);
}

const char *admit_write_refusal(const struct call *c)
{
    if (is_standby_client(c))
        return SITE_READONLY;
    return admit_reloads(c->worker->node) ? ADMIT_LOADING : ADMIT_READONLY;
}

bool admit_may_write(const struct call *c)
{
    if (is_standby_client(c))
        return !(admit_flags(c) & CMD_WRITE);
    if (likely_true(!atomic_load_explicit(&c->worker->node->follows, memory_order_relaxed)))
        return true;
    if (admit_only_reads(c))
        return !(admit_flags(c) & CMD_WRITE);
    if (!call_is_applied(c))
        local_expiry_note(c);
    return true;
}

static bool copy_is_stale(const struct worker *w)
{
    const struct repl_view *view = repl_view_get(&w->node->repl);
    return view && view->role == REPL_ROLE_REPLICA && view->link != REPL_LINK_CONNECTED &&
           !w->config->replica_serve_stale_data;
}

bool admit_is_stale(const struct call *c)
{
    return likely_false(admit_applies(c->worker, ADMIT_CHECK_IS_REPLICA)) &&
           copy_is_stale(c->worker);
}

/* A replica with keys serves them after a restart or a failover too, until its link is up. */
bool admit_copy_is_missing(const struct worker *w)
{
    const struct repl_view *view = repl_view_get(&w->node->repl);
    return view && view->role == REPL_ROLE_REPLICA && !view->copied &&
           view->link != REPL_LINK_CONNECTED && ks_count(w->ks->shared) == 0;
}

bool admit_copy_is_readable(const struct worker *w)
{
    return !copy_is_stale(w) && !admit_copy_is_missing(w) && !redirect_copy_lags(w);
}

enum admit_decision admit_unclaimed_step(const struct worker *w)
{
    if (atomic_load_explicit(&w->node->holds, memory_order_acquire) & HOLD_ALL)
        return ADMIT_HOLD;
    return load_state_empty(load_state_get(&w->node->load)) ? ADMIT_REFUSE : ADMIT_PASS;
}

enum admit_decision admit_check_primary(const struct call *c, struct admit_refusal *r)
{
    r->text = r->buffer;
    switch (primary_redirect(c->session, admit_flags(c), r->buffer)) {
    case PRIMARY_REDIRECT_NOW:
        return ADMIT_REDIRECT;
    case PRIMARY_REDIRECT_LATER:
        return ADMIT_PAUSE;
    case PRIMARY_REDIRECT_NONE:
        break;
    }
    return ADMIT_PASS;
}
