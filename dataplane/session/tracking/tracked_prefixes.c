/* Key prefixes for BCAST tracking. The shared channel table maps each prefix to lcores, under the
 * kind CHANNEL_PREFIX, and writers look up the prefixes of their key there. That table truncates
 * long prefixes; each lcore's own list is exact. */
#include <stdlib.h>
#include "channels.h"
#include "check.h"
#include "keyhash.h"
#include "reserve.h"
#include "tracking_private.h"

#define SHARED_LEN_MAX 63 /* node->prefix_lengths has one bit per length in use */

/* A prefix in an lcore's list. */
struct prefix {
    struct chain_node by_name;
    LIST_ENTRY(prefix) link;
    LIST_HEAD(prefix_client_list, prefix_client) clients;
    size_t len;
    uint8_t name[];
};

struct prefix_client {
    struct prefix *prefix;
    struct tracker *client;
    LIST_ENTRY(prefix_client) link; /* in the prefix's list */
    struct prefix_client *client_next;
};

/* ---- the shared table ---- */

static struct slice shared_name(struct slice prefix)
{
    return slice_from(prefix.data, prefix.len < SHARED_LEN_MAX ? prefix.len : SHARED_LEN_MAX);
}

void tracking_prefix_hold(struct worker *w, struct slice prefix)
{
    struct slice name = shared_name(prefix);
    channels_add(w->node->channels, CHANNEL_PREFIX, name, w->id);
    atomic_fetch_or_explicit(&w->node->prefix_lengths, UINT64_C(1) << name.len,
                             memory_order_relaxed);
    ks_tell_keys(w->ks->shared, true);
}

void tracking_prefix_release(struct worker *w, struct slice prefix)
{
    ks_tell_keys(w->ks->shared, false);
    channels_remove(w->node->channels, CHANNEL_PREFIX, shared_name(prefix), w->id);
}

uint64_t prefixes_lcores(const struct node *node, struct slice key)
{
    uint64_t lengths = atomic_load_explicit(&node->prefix_lengths, memory_order_relaxed);
    uint64_t lcores = 0;
    for (; lengths; lengths &= lengths - 1) {
        size_t len = (size_t)__builtin_ctzll(lengths);
        if (len > key.len)
            break;
        (void)channels_subscribers(node->channels, CHANNEL_PREFIX, slice_from(key.data, len),
                                   &lcores);
    }
    return lcores;
}

/* ---- this lcore's list ---- */

static struct prefix *prefix_find(const struct tracking *t, struct slice name)
{
    struct chain_node *n = chain_first(&t->prefixes_by_name, key_hash(name));
    for (; n; n = chain_next(n)) {
        struct prefix *p = container_from(n, struct prefix, by_name);
        if (slice_equal(slice_from(p->name, p->len), name))
            return p;
    }
    return NULL;
}

static struct prefix *prefix_new(struct tracking *t, struct slice name)
{
    struct prefix *p = must_calloc(1, sizeof(*p) + name.len);
    p->len = name.len;
    if (name.len > 0)
        memcpy(p->name, name.data, name.len);
    p->by_name.hash = key_hash(name);
    MUST(chain_table_add(&t->prefixes_by_name, &p->by_name));
    LIST_INSERT_HEAD(&t->prefixes, p, link);
    return p;
}

static void prefix_free(struct tracking *t, struct prefix *p)
{
    if (t->queue.prefix == p)
        t->queue.prefix = LIST_NEXT(p, link);
    chain_table_remove(&t->prefixes_by_name, &p->by_name);
    LIST_REMOVE(p, link);
    free(p);
}

void tracking_prefix_add(struct session *s, struct slice prefix)
{
    struct tracking *t = s->worker->tracking;
    struct tracker *c = tracker_find(t, s->id);
    for (const struct prefix_client *l = c->prefixes; l; l = l->client_next)
        if (slice_equal(slice_from(l->prefix->name, l->prefix->len), prefix))
            return;
    struct prefix_client *l = must_calloc(1, sizeof(*l));
    l->client = c;
    l->prefix = prefix_find(t, prefix);
    if (!l->prefix)
        l->prefix = prefix_new(t, prefix);
    LIST_INSERT_HEAD(&l->prefix->clients, l, link);
    l->client_next = c->prefixes;
    c->prefixes = l;
    c->prefixes_bytes += sizeof(*l) + sizeof(*l->prefix) + prefix.len;
    tracking_prefix_hold(s->worker, prefix);
}

size_t tracking_prefixes_mem_bytes(const struct session *s)
{
    const struct tracker *c = tracker_of(s);
    return c ? c->prefixes_bytes : 0;
}

static void listener_free(struct tracking *t, struct prefix_client *l)
{
    struct prefix *p = l->prefix;
    if (t->queue.listener == l)
        t->queue.listener = LIST_NEXT(l, link);
    LIST_REMOVE(l, link);
    free(l);
    tracking_prefix_release(t->worker, slice_from(p->name, p->len));
    if (LIST_EMPTY(&p->clients))
        prefix_free(t, p);
}

void prefixes_drop(struct tracking *t, struct tracker *c)
{
    if (c->due)
        LIST_REMOVE(c, due_link);
    c->due = 0;
    c->prefixes_bytes = 0;
    while (c->prefixes) {
        struct prefix_client *l = c->prefixes;
        c->prefixes = l->client_next;
        listener_free(t, l);
    }
}

void tracking_prefixes(const struct session *s, void (*each)(void *arg, struct slice prefix),
                       void *arg)
{
    const struct tracker *c = tracker_find(s->worker->tracking, s->id);
    for (const struct prefix_client *l = c ? c->prefixes : NULL; l; l = l->client_next)
        each(arg, slice_from(l->prefix->name, l->prefix->len));
}

/* ---- finding the clients for a key ---- */

static bool prefix_matches(const struct prefix *p, struct slice key)
{
    return p->len <= key.len && (p->len == 0 || memcmp(p->name, key.data, p->len) == 0);
}

#define VISITS_PER_UNIT 16 /* comparisons or clients */

static void listener_collect(struct invalidations *q)
{
    struct tracker *c = q->listener->client;
    q->listener = LIST_NEXT(q->listener, link);
    if (!c->due)
        LIST_INSERT_HEAD(&q->due, c, due_link);
    c->due |= q->matching;
}

static void prefix_compare(struct invalidations *q)
{
    const struct prefix *p = q->prefix;
    q->prefix = LIST_NEXT(p, link);
    q->matching = 0;
    for (unsigned i = 0; i < q->batch.count; i++)
        q->matching |= (uint64_t)prefix_matches(p, q->batch.names[i]) << i;
    if (q->matching)
        q->listener = LIST_FIRST(&p->clients);
}

uint32_t prefixes_collect(struct invalidations *q)
{
    uint32_t visits = 0;
    while (visits < VISITS_PER_UNIT && (q->listener || q->prefix)) {
        visits += q->listener ? 1 : q->batch.count;
        if (q->listener)
            listener_collect(q);
        else
            prefix_compare(q);
    }
    return (visits + VISITS_PER_UNIT - 1) / VISITS_PER_UNIT;
}
