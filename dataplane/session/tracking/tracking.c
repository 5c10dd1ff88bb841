#include <stdlib.h>
#include "channels.h"
#include "check.h"
#include "qsbr.h"
#include "reserve.h"
#include "tracking_private.h"
#include "users.h"

struct tracking *tracking_new(struct worker *w)
{
    struct tracking *t;
    MUST(t = aligned_alloc(64, sizeof(*t)));
    *t = (struct tracking){.worker = w, .queue.round = UINT64_MAX, .trim_round = UINT64_MAX};
    return t;
}

void tracking_free(struct tracking *t)
{
    uint32_t all = UINT32_MAX;
    if (!t)
        return;
    CHECK(LIST_EMPTY(&t->all));
    invalidations_drop(t);
    while (t->dropped)
        reads_free_some(t, &all);
    qsbr_grace_free(t->grace);
    free(t);
}

struct tracker *tracker_find(const struct tracking *t, uint64_t id)
{
    struct chain_node *n = chain_first(&t->clients, id);
    return n ? container_from(n, struct tracker, by_id) : NULL;
}

struct tracker *tracker_of(const struct session *s)
{
    return s->flags & SESSION_TRACKS ? tracker_find(s->worker->tracking, s->id) : NULL;
}

static struct tracker *tracker_new(struct session *s)
{
    struct tracking *t = s->worker->tracking;
    struct tracker *c = must_calloc(1, sizeof(*c));
    const struct users_row *user = session_user(s);
    c->session = s;
    c->keys_version = user ? user->rules->keys_version : 0;
    c->reads = reads_new(c);
    c->by_id.hash = s->id;
    MUST(chain_table_add(&t->clients, &c->by_id));
    LIST_INSERT_HEAD(&t->all, c, link);
    tracking_count(&t->client_count, 1);
    s->flags |= SESSION_TRACKS;
    return c;
}

void tracking_begin(struct session *s, const struct tracking_state *state)
{
    struct tracker *c = tracker_of(s);
    if (!c)
        c = tracker_new(s);
    c->state = *state;
}

void tracking_end(struct session *s)
{
    struct tracking *t = s->worker->tracking;
    struct tracker *c = tracker_of(s);
    if (likely_true(!c))
        return;
    if (t->queue.client == c)
        t->queue.client = LIST_NEXT(c, link);
    held_messages_drop(c);
    prefixes_drop(t, c);
    reads_drop(t, c->reads);
    tracking_turn_post(t);
    chain_table_remove(&t->clients, &c->by_id);
    LIST_REMOVE(c, link);
    free(c);
    tracking_count(&t->client_count, -1);
    s->flags &= ~(uint32_t)(SESSION_TRACKS | SESSION_CACHING);
}

void tracking_user_changed(struct session *s)
{
    struct tracker *c = tracker_of(s);
    if (c)
        c->user_changed = true;
}

const struct tracking_state *tracking_of(const struct session *s)
{
    const struct tracker *c = tracker_of(s);
    return c ? &c->state : NULL;
}

bool tracking_reads(const struct session *s)
{
    const struct tracking_state *state = tracking_of(s);
    bool caching = s->flags & SESSION_CACHING; /* yes with OPTIN, no with OPTOUT */
    if (!state || state->mode & TRACKING_BCAST)
        return false;
    return state->mode & TRACKING_OPTIN ? caching : !caching;
}

void tracking_set_noloop_client(struct worker *w, const struct session *s)
{
    const struct tracking_state *state = s ? tracking_of(s) : NULL;
    bool spares = state && state->mode & TRACKING_NOLOOP;
    w->changes_spare = spares ? s->id : 0;
    w->ks->keeps_tracked = spares ? UINT64_C(1) << w->id : 0;
}

struct tracking_totals tracking_totals(const struct node *node)
{
    struct tracking_totals n = {
        .keys = ks_tracked(node->workers[0]->ks->shared),
        .prefixes = channels_count(node->channels, CHANNEL_PREFIX),
    };
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct tracking *t = node->workers[i]->tracking;
        n.clients += atomic_load_explicit(&t->client_count, memory_order_relaxed);
        n.items += atomic_load_explicit(&t->item_count, memory_order_relaxed);
    }
    return n;
}
