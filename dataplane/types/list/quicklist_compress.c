#include "quicklist_compress.h"
#include <lzf.h>
#include <stdlib.h>
#include "rdb_lzf.h"
#include "reserve.h"
#include "threshold.h"

#define COMPRESS_BYTES_MIN THRESHOLD(NODES, 48, 0)
#define END_STEP_NODES 2 /* an insertion adds at most this many nodes */

bool quicklist_node_expand(struct quicklist *q, struct quicklist_node *n)
{
    uint8_t *data = malloc(n->bytes);
    if (!data)
        return false;
    rdb_lzf_expand(quicklist_node_stored(n), data, n->bytes);
    if (frozen_any(&q->mark))
        frozen_list_save(&q->mark, n, FROZEN_NODE_DATA);
    q->mem_bytes -= quicklist_node_mem(n);
    free(n->data);
    n->data = data;
    n->compressed_bytes = 0;
    q->mem_bytes += quicklist_node_mem(n);
    return true;
}

void quicklist_node_compress(struct quicklist *q, struct quicklist_node *n)
{
    uint8_t out[QUICKLIST_BUFFER_BYTES];
    if (n->compressed_bytes || n->incompressible || n->bytes <= COMPRESS_BYTES_MIN ||
        n->bytes > sizeof(out))
        return;
    /* The simulator's short elements rarely shrink, so it also keeps results without a gain. */
    unsigned len = lzf_compress(n->data, (unsigned)n->bytes, out, UINT16_MAX);
    n->incompressible =
        len == 0 || THRESHOLD(NODES, mem_class_bytes(len) >= mem_class_bytes(n->bytes), false);
    uint8_t *data = n->incompressible ? NULL : reserve_malloc(len);
    if (!data)
        return;
    if (frozen_any(&q->mark))
        frozen_list_save(&q->mark, n, FROZEN_NODE_DATA);
    q->mem_bytes -= quicklist_node_mem(n);
    free(n->data);
    n->data = memcpy(data, out, len);
    n->compressed_bytes = (uint16_t)len;
    q->mem_bytes += quicklist_node_mem(n);
    if (n->bytes > (size_t)q->expanded_kb * 1024)
        q->expanded_kb = (uint8_t)((n->bytes + 1023) / 1024);
}

static bool is_inner(const struct quicklist *q, const struct quicklist_node *n)
{
    const struct quicklist_node *left = n, *right = n;
    for (unsigned i = 0; i < q->depth && left && right; i++) {
        left = left->prev;
        right = right->next;
    }
    return q->depth > 0 && left && right;
}

void quicklist_compress_inner(struct quicklist *q, struct quicklist_node *n, unsigned count)
{
    for (; n && count > 0; n = n->next, count--)
        if (!n->compressed_bytes && is_inner(q, n))
            quicklist_node_compress(q, n);
}

static void end_convert(struct quicklist *q, bool at_head)
{
    unsigned depth = q->depth ? q->depth : 1, expanded = 0;
    struct quicklist_node *n = at_head ? q->head : q->tail;
    for (unsigned i = 0; n && i < depth + END_STEP_NODES; i++, n = at_head ? n->next : n->prev) {
        if (i >= depth)
            quicklist_compress_inner(q, n, 1);
        else if (n->compressed_bytes && expanded++ < END_STEP_NODES)
            (void)quicklist_node_expand(q, n); /* a compressed end is only slower */
    }
}

void quicklist_compress_ends(struct quicklist *q)
{
    end_convert(q, true);
    end_convert(q, false);
}
