#include "ended.h"
#include <stdlib.h>
#include "worker.h"

/* A forwarded or postponed SUBSCRIBE fetches messages from before the horizon. */
#define KEEP_US 1000000

static uint64_t hash_of(struct ended_key key)
{
    return (key.topic_hash ^ key.session_id * 0x9e3779b97f4a7c15u) * 0xff51afd7ed558ccdu >> 16;
}

static struct ended *unlinked(struct ended_table *t, struct ended *e)
{
    chain_table_remove(&t->records, &e->node);
    TAILQ_REMOVE(&t->by_age, e, by_age);
    return e;
}

void ended_init(struct ended_table *t)
{
    *t = (struct ended_table){0};
    TAILQ_INIT(&t->by_age);
}

void ended_clear(struct ended_table *t)
{
    while (!TAILQ_EMPTY(&t->by_age))
        free(unlinked(t, TAILQ_FIRST(&t->by_age)));
}

struct ended *ended_add(struct ended_table *t, const struct worker *w, struct ended_key key)
{
    /* Two at a time shrink the table without a long pause. */
    for (unsigned i = 0; i < 2 && !TAILQ_EMPTY(&t->by_age); i++) {
        struct ended *oldest = TAILQ_FIRST(&t->by_age);
        if (t->records.count >= ENDED_MAX || oldest->at_us + KEEP_US < lag_horizon_us(&w->lag))
            free(unlinked(t, oldest));
    }
    struct ended *e = malloc(sizeof(*e) + w->node->lcore_count * sizeof(e->received[0]));
    if (!e)
        return NULL;
    *e = (struct ended){.node.hash = hash_of(key), .key = key, .at_us = w->now_us};
    if (!chain_table_add(&t->records, &e->node)) {
        free(e);
        return NULL;
    }
    TAILQ_INSERT_TAIL(&t->by_age, e, by_age);
    return e;
}

struct ended *ended_take(struct ended_table *t, struct ended_key key)
{
    for (struct chain_node *n = chain_first(&t->records, hash_of(key)); n; n = chain_next(n)) {
        struct ended *e = container_from(n, struct ended, node);
        if (e->key.session_id == key.session_id && e->key.topic_hash == key.topic_hash &&
            e->key.kind == key.kind)
            return unlinked(t, e);
    }
    return NULL;
}
