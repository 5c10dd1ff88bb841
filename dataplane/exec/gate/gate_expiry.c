/* A reader may treat a key or hash field as expired without deleting it. A successor with a slower
 * clock would bring it back, so the deletion becomes an unplaced change (repl_pending.h), for which
 * the reply waits. */
#include <stdlib.h>
#include <string.h>
#include "gate_private.h"
#include "hash.h"

/* Above this, a reply that shows a further key as expired is dropped with its connection. The list
 * grows only while deletions are impossible, as during CLIENT PAUSE. */
#define HIDDEN_BYTES_MAX (16u << 20)

struct hidden_key {
    struct hidden_key *next;
    struct repl_unplaced change;
    struct key key; /* its name follows */
    uint8_t name[];
};

static bool key_is(const struct hidden_key *k, const struct key *key)
{
    return k && k->key.slot == key->slot && slice_equal(k->key.name, key->name);
}

void gate_on_hidden(void *worker, const struct key *key)
{
    struct worker *w = worker;
    struct gate *g = w->exec->gate;
    size_t bytes = sizeof(struct hidden_key) + key->name.len;
    g->hidden++;
    if (key_is(g->hidden_last, key))
        return;
    struct hidden_key *k = g->hidden_bytes < HIDDEN_BYTES_MAX ? malloc(bytes) : NULL;
    if (!k) {
        g->hidden_lost++;
        return;
    }
    *k = (struct hidden_key){.key = *key};
    if (key->name.len > 0)
        memcpy(k->name, key->name.data, key->name.len);
    k->key.name.data = k->name;
    repl_unplaced_add(w, &k->change);
    *(g->hidden_last ? &g->hidden_last->next : &g->hidden_first) = k;
    g->hidden_last = k;
    g->hidden_bytes += bytes;
}

void gate_reads_hash(struct worker *w, const struct key *key, const struct hash *h)
{
    if (gate_replicates(w) && hash_has_times(h) && hash_time_first(h) < w->ks->now_ms &&
        !w->ks->applying)
        gate_on_hidden(w, key);
}

void gate_expiry_remove_first(struct worker *w)
{
    struct gate *g = w->exec->gate;
    struct hidden_key *k = g->hidden_first;
    g->hidden_first = k->next;
    if (!k->next)
        g->hidden_last = NULL;
    g->hidden_bytes -= sizeof(*k) + k->key.name.len;
    repl_unplaced_remove(w, &k->change);
    free(k);
}

const struct key *gate_expiry_first(const struct gate *g)
{
    return g->hidden_first ? &g->hidden_first->key : NULL;
}

void gate_expiry_drop(struct worker *w)
{
    while (w->exec->gate->hidden_first)
        gate_expiry_remove_first(w);
}
