/* Nodes that CLUSTER FORGET removed: gossip does not bring them back within a minute. For as long
 * our headers name them, and peers that understand it forget them, too: only the time that is left
 * is passed on, so that it ends everywhere. */
#include <stdlib.h>
#include <string.h>
#include "array_grow.h"
#include "cluster_gossip.h"
#include "sync.h"
#include "sync_ownership.h"
#include "voters_change.h"

static struct cluster_forgotten *forgotten_find(const struct cluster *c, const void *id)
{
    for (uint32_t i = 0; i < c->forgotten_count; i++)
        if (memcmp(c->forgotten[i].id, id, BUS_NAME_SIZE) == 0)
            return &c->forgotten[i];
    return NULL;
}

/* Returns a new entry, or at the bound the one that expires first. The bound keeps PINGs within
 * BUS_FRAME_MAX when a peer or client introduces and forgets nodes in a loop. */
static struct cluster_forgotten *forgotten_take(struct cluster *c)
{
    if (c->forgotten_count == CLUSTER_NODES_MAX) {
        struct cluster_forgotten *first = c->forgotten;
        for (uint32_t i = 1; i < c->forgotten_count; i++)
            if (c->forgotten[i].until_us < first->until_us)
                first = &c->forgotten[i];
        return first;
    }
    c->forgotten = array_grow(c->forgotten, c->forgotten_count, sizeof(*c->forgotten));
    return &c->forgotten[c->forgotten_count++];
}

void cluster_forgotten_add(struct cluster *c, const void *id, uint64_t ttl_s)
{
    struct cluster_forgotten *f = forgotten_find(c, id);
    if (!f) {
        f = forgotten_take(c);
        memset(f, 0, sizeof(*f));
        memcpy(f->id, id, BUS_NAME_SIZE);
    }
    uint64_t until_us = c->now_us + (ttl_s < FORGOTTEN_S ? ttl_s : FORGOTTEN_S) * SECOND;
    if (until_us > f->until_us)
        f->until_us = until_us;
}

bool cluster_forgotten_has(const struct cluster *c, const void *id)
{
    const struct cluster_forgotten *f = forgotten_find(c, id);
    return f && c->now_us < f->until_us;
}

void cluster_forgotten_hear(struct cluster *c, const struct cluster_node *sender, const void *id,
                            uint64_t ttl_s)
{
    struct cluster_node *n = cluster_node_find(c, id);
    bool forgotten = cluster_forgotten_has(c, id);
    bool ours = n == c->self || n == sender || n == c->self->primary ||
                (n && (sync_ownership_needs_node(c, n) || voters_need_node(c, n)));
    if (ttl_s == 0 || (!forgotten && (!n || ours)))
        return;
    cluster_forgotten_add(c, id, ttl_s);
    /* One that we know although we had forgotten it has come back by a MEET. It stays, and so we
     * remember for as long as anybody names it. */
    if (forgotten)
        return;
    sync_on_forgotten(c, n);
    cluster_node_remove(c, n);
    cluster_persist_soon(c);
}

void cluster_forgotten_expire(struct cluster *c)
{
    uint32_t kept = 0;
    /* The PONG that lcores answer with says how much time is left. */
    if (c->forgotten_count > 0)
        c->pong_want = CLUSTER_WANT_NOW;
    for (uint32_t i = 0; i < c->forgotten_count; i++)
        if (c->now_us < c->forgotten[i].until_us)
            c->forgotten[kept++] = c->forgotten[i];
    c->forgotten_count = kept;
}
