#include "pass.h"
#include "account.h"
#include "admit_copy.h"
#include "admit_writes.h"
#include "gate.h"
#include "hot.h"
#include "primary_redirect.h"

/* Returns the cluster view, or NULL if the cluster is down, the lease has expired, the site is a
 * standby, or the view's policy for synchronous replication is newer than the burst. */
static const struct cluster_view *serving_view(const struct worker *w)
{
    struct cluster_shared *shared = w->node->cluster;
    const struct cluster_view *view = cluster_view_get(shared);
    bool serves =
        view && view->ok && cluster_lease_holds(shared, w->now_us) && !site_is_read_only(shared);
    return serves && (!gate_applies(w, view) || gate_is_current(w, view)) ? view : NULL;
}

/* For a replica: returns true if its data is recent enough to be read. In a cluster, it also
 * selects the primary's slots. */
static hot_noinline bool replica_serves_reads(const struct worker *w, struct pass *p)
{
    if (p->view && !p->view->primary)
        p->owner = p->view->self_primary;
    return !w->exec->burst.amid_batch && p->owner != CLUSTER_VIEW_NONE && admit_copy_is_readable(w);
}

static bool admits_writes(const struct worker *w)
{
    bool is_always_full = w->config->maxmemory_bytes == 1; /* as in admit() */
    return !is_always_full && (!admit_applies(w, ADMIT_CHECK_REPLICAS) || admit_has_replicas(w));
}

static unsigned node_traits(const struct worker *w, struct pass *p)
{
    unsigned traits = TRAITS_ALL;
    if (!w->exec->burst.open || !admit_checks_are_shared(w) || (w->node->cluster && !p->view))
        return 0;
    if (p->is_replica && !replica_serves_reads(w, p))
        return 0;
    if (p->is_replica || !admits_writes(w))
        traits &= ~(unsigned)TRAIT_WRITES_KEY;
    if (likely_false(w->exec->burst.gated))
        traits &= ~(TRAITS_SIMPLE & ~gate_admitted_traits(w));
    if (!timing_may_group(w))
        traits &= TRAITS_SIMPLE;
    if (w->exec->burst.timing.samples)
        traits &= ~(unsigned)TRAIT_SHORT;
    if (admit_applies(w, ADMIT_CHECK_EVENTS))
        traits &= ~(unsigned)TRAIT_SET; /* only the handler sends events */
    return traits;
}

void pass_check_node(struct worker *w)
{
    struct pass *p = &w->exec->burst.pass;
    p->view = w->node->cluster ? serving_view(w) : NULL;
    p->owner = CLUSTER_VIEW_SELF;
    p->is_replica = admit_applies(w, ADMIT_CHECK_IS_REPLICA);
    p->checks_clients = p->is_replica || admit_applies(w, ADMIT_CHECK_EVENTS);
    p->traits = (uint8_t)node_traits(w, p);
    p->is_current = true;
}

static bool replica_redirects(const struct pass *p, const struct session *s)
{
    if (s->flags & SESSION_READONLY)
        return false;
    return p->view ? p->owner != CLUSTER_VIEW_SELF : !primary_redirect_spares_reads(s);
}

unsigned pass_check_client(struct session *s)
{
    struct worker *w = s->worker;
    struct pass *p = &w->exec->burst.pass;
    if (p->is_replica && replica_redirects(p, s))
        return 0;
    if (admit_applies(w, ADMIT_CHECK_EVENTS))
        w->publisher = s->id;
    p->rules = NULL;
    if (session_is_unrestricted(s))
        return p->traits;
    const struct users_row *row = s->flags & SESSION_AUTHENTICATED ? session_user(s) : NULL;
    /* An unrestricted user must go through permit_check_slow() once, which caches that fact. */
    if (!row || row->rules->everything)
        return 0;
    p->rules = row->rules;
    return p->traits;
}

static hot_noinline bool any_selector_permits(const struct rules *rules,
                                              const struct command_hint *hint)
{
    struct permit_request request = {hint->command, hint->argv, hint->argc, hint->database,
                                     hint->session->worker->ks};
    uint32_t at;
    return rules_permit(rules, &request, &at) == PERMIT_GIVEN;
}

hot_inline bool pass_permits(const struct rules *rules, const struct command_hint *hint)
{
    return likely_true(permit_key_fast(&rules->fast, hint->command, hint->first.key.name)) ||
           any_selector_permits(rules, hint);
}
