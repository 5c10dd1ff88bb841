#include "json_index.h"

#define ENTRY sizeof(struct json_index_entry)
#define BUCKET_BYTES (JSON_SIZE(126, 2) * ENTRY)
#define LEVEL_BITS 3
#define WAYS (1u << LEVEL_BITS)

static struct json_index_entry *entries_of(struct json_node *bucket)
{
    return (struct json_index_entry *)(bucket + 1);
}

const struct json_index_entry *json_index_bucket(const struct json_node *object, uint32_t hash,
                                                 size_t *count)
{
    struct json_node *n = object->slots[1].node;
    for (; n->kind == NODE_TRIE; hash >>= LEVEL_BITS)
        n = n->slots[hash % WAYS].node;
    *count = n->size / ENTRY;
    return entries_of(n);
}

/* Returns a trie node with the bucket's entries, or NULL. */
static struct json_node *split(struct json_work *w, struct json_node *bucket, unsigned shift)
{
    const struct json_index_entry *entries = entries_of(bucket);
    size_t counts[WAYS] = {0};
    for (size_t i = 0; i < bucket->size / ENTRY; i++)
        counts[(entries[i].hash >> shift) % WAYS]++;
    struct json_node *trie = json_node_new(NODE_TRIE, WAYS * sizeof(struct json_slot));
    if (!trie)
        return NULL;
    for (size_t way = 0; way < WAYS; way++) {
        struct json_node *child = json_node_new(NODE_BUCKET, counts[way] * ENTRY);
        if (!child) {
            trie->size = (uint32_t)(way * sizeof(struct json_slot));
            json_node_drop(&w->garbage, trie);
            return NULL;
        }
        trie->slots[way] = json_slot_of(child);
    }
    for (size_t i = 0; i < bucket->size / ENTRY; i++) {
        size_t way = (entries[i].hash >> shift) % WAYS;
        entries_of(trie->slots[way].node)[--counts[way]] = entries[i];
    }
    return trie;
}

/* Returns one bucket with the entries of a sparse trie node, or NULL. */
static struct json_node *join(const struct json_node *trie)
{
    size_t size = 0;
    for (size_t way = 0; way < WAYS; way++) {
        size += trie->slots[way].node->size;
        if (trie->slots[way].node->kind != NODE_BUCKET || size > BUCKET_BYTES / 2)
            return NULL;
    }
    struct json_node *bucket = json_node_new(NODE_BUCKET, size);
    if (!bucket)
        return NULL;
    void *to = entries_of(bucket);
    for (size_t way = 0; way < WAYS; way++)
        to = mempcpy(to, entries_of(trie->slots[way].node), trie->slots[way].node->size);
    return bucket;
}

static bool update(struct json_work *w, struct json_slot *slot, unsigned shift,
                   struct json_index_entry entry, bool adds)
{
    struct json_node **n = &slot->node, *replacement = NULL;
    if ((*n)->kind == NODE_TRIE) {
        size_t way = (entry.hash >> shift) % WAYS;
        if (!json_node_own(w, n) || !update(w, &(*n)->slots[way], shift + LEVEL_BITS, entry, adds))
            return false;
        replacement = adds ? NULL : join(*n);
    } else if (adds) {
        struct json_index_entry *gap = json_node_splice(w, n, (*n)->size, 0, ENTRY);
        if (!gap)
            return false;
        *gap = entry;
        replacement = (*n)->size > BUCKET_BYTES && shift < 32 ? split(w, *n, shift) : NULL;
    } else {
        size_t i = 0;
        while (entries_of(*n)[i].member != entry.member)
            i++;
        if (!json_node_splice(w, n, i * ENTRY, ENTRY, 0))
            return false;
    }
    if (replacement) {
        json_node_drop(&w->garbage, *n);
        *n = replacement;
    }
    *slot = json_slot_of(*n);
    return true;
}

bool json_index_add(struct json_work *w, struct json_node **object, struct json_index_entry entry)
{
    return json_node_own(w, object) && update(w, &(*object)->slots[1], 0, entry, true);
}

bool json_index_remove(struct json_work *w, struct json_node **object,
                       struct json_index_entry entry)
{
    return json_node_own(w, object) && update(w, &(*object)->slots[1], 0, entry, false);
}
