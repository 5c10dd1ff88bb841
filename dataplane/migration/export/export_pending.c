/* The keys of the current slot that have yet to be sent, although the walk has passed them. */
#include <stdlib.h>
#include <string.h>
#include "export_private.h"

static size_t key_bytes(const struct key *key)
{
    return sizeof(struct pending_key) + sizeof(struct chain_node *) + key->name.len;
}

bool pending_has(const struct pending_keys *p, const struct key *key)
{
    for (const struct chain_node *n = chain_first(&p->table, key->hash); n; n = chain_next(n)) {
        const struct key *other = &((const struct pending_key *)n)->key;
        if (other->slot == key->slot && slice_equal(other->name, key->name))
            return true;
    }
    return false;
}

bool pending_add(struct pending_keys *p, const struct key *key, uint16_t database, bool stale)
{
    struct pending_key *k = malloc(sizeof(*k) + key->name.len);
    if (!k)
        return false;
    *k = (struct pending_key){
        .node.hash = key->hash, .key = *key, .database = database, .stale = stale};
    if (key->name.len > 0)
        memcpy(k->name, key->name.data, key->name.len);
    k->key.name.data = k->name;
    if (!chain_table_add(&p->table, &k->node)) {
        free(k);
        return false;
    }
    if (!p->first) {
        p->first = p->last = k;
    } else if (stale) {
        p->last = p->last->next = k;
    } else {
        k->next = p->first;
        p->first = k;
    }
    p->bytes += key_bytes(key);
    return true;
}

void pending_drop_first(struct pending_keys *p)
{
    struct pending_key *k = p->first;
    p->first = k->next;
    p->bytes -= key_bytes(&k->key);
    chain_table_remove(&p->table, &k->node);
    free(k);
}
