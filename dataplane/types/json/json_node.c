#include "json_node.h"
#include <stdlib.h>
#include "mem.h"

thread_local int64_t json_node_balance_bytes;

/* A node takes its whole size class, so that it can grow within it. */
static size_t allocation_bytes(size_t size)
{
    return mem_class_bytes(sizeof(struct json_node) + size);
}

struct json_node *json_node_new(enum json_node_kind kind, size_t size)
{
    struct json_node *n = size <= UINT32_MAX ? malloc(allocation_bytes(size)) : NULL;
    if (!n)
        return NULL;
    *n = (struct json_node){.references = 1, .size = (uint32_t)size, .kind = kind};
    json_node_balance_bytes += (int64_t)allocation_bytes(size);
    return n;
}

void json_node_free(struct json_node *n)
{
    if (n)
        json_node_balance_bytes -= (int64_t)allocation_bytes(n->size);
    free(n);
}

struct json_node *json_node_part(const struct json_node *n, size_t offset, size_t size)
{
    struct json_node *part = json_node_new(n->kind, size);
    if (!part)
        return NULL;
    part->count = n->count;
    memcpy(json_node_bytes(part), json_node_text(n).data + offset, size);
    /* Atomic increments would wait for the cache misses one after the other. */
    for (size_t i = 0; i < json_node_slots(part); i++)
        __builtin_prefetch(part->slots[i].node, 1);
    for (size_t i = 0; i < json_node_slots(part); i++)
        json_node_hold(part->slots[i].node);
    return part;
}

struct json_slot json_slot_of(struct json_node *n)
{
    struct json_slot total = {.node = n, .mem_bytes = allocation_bytes(n->size)};
    for (size_t i = 0, slots = json_node_slots(n); i < slots; i++) {
        total.count += n->slots[i].count;
        total.text_bytes += n->slots[i].text_bytes;
        total.mem_bytes += n->slots[i].mem_bytes;
    }
    if (n->kind <= NODE_TEXT) {
        total.count = n->count;
        total.text_bytes = n->size;
    } else if (n->kind >= NODE_STRING) {
        /* A container's closing bracket takes the place of its last item's terminator. */
        total.text_bytes += n->kind == NODE_STRING || total.count == 0 ? 3 : 2;
        total.count = 1;
    }
    return total;
}

bool json_node_own(struct json_work *w, struct json_node **n)
{
    if (!json_node_is_shared(*n))
        return true;
    struct json_node *copy = json_node_part(*n, 0, (*n)->size);
    if (!copy)
        return false;
    json_node_drop(&w->garbage, *n);
    *n = copy;
    return true;
}

void *json_node_splice(struct json_work *w, struct json_node **n, size_t offset, size_t removed,
                       size_t added)
{
    if (!json_node_own(w, n))
        return NULL;
    struct json_node *from = *n, *to = from;
    size_t size = from->size - removed + added;
    if (allocation_bytes(size) != allocation_bytes(from->size)) {
        to = json_node_new(from->kind, size);
        if (!to)
            return NULL;
        to->count = from->count;
        memcpy(json_node_bytes(to), json_node_bytes(from), offset);
    }
    uint8_t *gap = json_node_bytes(to) + offset;
    if (added != removed)
        memmove(gap + added, json_node_bytes(from) + offset + removed, size - offset - added);
    to->size = (uint32_t)size;
    if (to != from)
        json_node_free(from);
    *n = to;
    return gap;
}

void json_node_drop(struct json_node **garbage, struct json_node *n)
{
    if (!n || atomic_fetch_sub_explicit(&n->references, 1, memory_order_acq_rel) > 1)
        return;
    if (json_node_slots(n) == 0) {
        json_node_free(n);
        return;
    }
    n->next_garbage = *garbage;
    *garbage = n;
}

bool json_garbage_free(struct json_node **garbage, uint32_t budget)
{
    for (size_t done = 0; *garbage && done < budget;) {
        struct json_node *n = *garbage;
        *garbage = n->next_garbage;
        for (size_t i = 0; i < json_node_slots(n); i++, done++)
            json_node_drop(garbage, n->slots[i].node);
        json_node_free(n);
    }
    return !*garbage;
}
