#include "chain_table.h"
#include <stdlib.h>
#include "check.h"

_Static_assert((CHAIN_PART_FIRST & (CHAIN_PART_FIRST - 1)) == 0, "a power of two");
_Static_assert((uint64_t)CHAIN_PART_FIRST << (CHAIN_PARTS - 1) <= UINT32_MAX, "indexes fit");

static bool is_power_of_two(uint32_t n)
{
    return (n & (n - 1)) == 0;
}

/* The part that begins with bucket size, which is a power of two. */
static unsigned part_of(uint32_t size)
{
    return (unsigned)(__builtin_ctz(size) - __builtin_ctz(CHAIN_PART_FIRST)) + 1;
}

static void push(struct chain_node **bucket, struct chain_node *node)
{
    node->next = *bucket;
    *bucket = node;
}

/* One more bucket, with what belongs there now. Without memory chains get longer. */
static void table_grow(struct chain_table *t)
{
    uint32_t index = t->size;
    if (is_power_of_two(index)) {
        unsigned part = part_of(index);
        if (part == CHAIN_PARTS)
            return;
        t->parts[part] = malloc(index * sizeof(struct chain_node *));
        if (!t->parts[part])
            return;
    }
    struct chain_node *left = *chain_bucket(t, index);
    *chain_bucket(t, index) = NULL;
    *chain_bucket_at(t, index) = NULL;
    t->size++;
    while (left) {
        struct chain_node *node = left;
        left = node->next;
        push(chain_bucket(t, node->hash), node);
    }
}

/* The last bucket goes back to where it came from. */
static void table_shrink(struct chain_table *t)
{
    uint32_t index = t->size - 1;
    struct chain_node *left = *chain_bucket_at(t, index);
    t->size--;
    while (left) {
        struct chain_node *node = left;
        left = node->next;
        push(chain_bucket(t, node->hash), node);
    }
    if (is_power_of_two(index)) {
        free(t->parts[part_of(index)]);
        t->parts[part_of(index)] = NULL;
    }
}

bool chain_table_add(struct chain_table *t, struct chain_node *node)
{
    if (t->size == 0) {
        t->parts[0] = calloc(CHAIN_PART_FIRST, sizeof(struct chain_node *));
        if (!t->parts[0])
            return false;
        t->size = CHAIN_PART_FIRST;
    }
    push(chain_bucket(t, node->hash), node);
    if (++t->count > t->size)
        table_grow(t);
    return true;
}

void chain_table_remove(struct chain_table *t, struct chain_node *node)
{
    CHECK(t->count > 0);
    struct chain_node **place = chain_bucket(t, node->hash);
    while (*place != node) {
        CHECK(*place);
        place = &(*place)->next;
    }
    *place = node->next;
    t->count--;
    /* Two at a time, so that buckets are gone with the last node. */
    for (int i = 0; i < 2 && t->size > CHAIN_PART_FIRST && t->count < t->size / 2; i++)
        table_shrink(t);
    if (t->count > 0)
        return;
    CHECK(t->size == CHAIN_PART_FIRST);
    free(t->parts[0]);
    *t = (struct chain_table){0};
}

struct chain_node *chain_table_take(struct chain_table *t, uint32_t *at)
{
    if (t->count == 0)
        return NULL;
    /* Buckets from *at on are empty, and the last one's nodes go to lower ones. */
    if (*at > t->size)
        *at = t->size;
    while (!*chain_bucket_at(t, *at - 1))
        --*at;
    struct chain_node *node = *chain_bucket_at(t, *at - 1);
    chain_table_remove(t, node);
    return node;
}
