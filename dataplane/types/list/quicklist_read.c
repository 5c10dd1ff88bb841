/* Reads of a quicklist. Several lcores may run them at the same time. */
#include "quicklist.h"
#include "rdb_lzf.h"

struct quicklist_pos quicklist_node_read(struct quicklist_node *n, int64_t index, uint8_t *buffer)
{
    struct quicklist_pos at = {n, NULL, buffer};
    if (n && n->compressed_bytes)
        rdb_lzf_expand(quicklist_node_stored(n), buffer, n->bytes);
    if (n && !n->plain)
        at.p = listpack_seek(quicklist_data(at), index);
    return at;
}

struct quicklist_pos quicklist_read(const struct quicklist *q, int64_t index, uint8_t *buffer)
{
    struct quicklist_pos none = {0};
    int64_t count = (int64_t)q->count;
    if (index < 0)
        index += count;
    if (index < 0 || index >= count)
        return none;
    bool forward = index < count / 2;
    struct quicklist_node *n = forward ? q->head : q->tail;
    size_t skip = (size_t)(forward ? index : count - 1 - index);
    while (skip >= n->count)
        n = quicklist_node_pass(n, &skip, forward);
    return quicklist_node_read(n, forward ? (int64_t)skip : -1 - (int64_t)skip, buffer);
}

uint32_t quicklist_skip_unequal(struct quicklist_pos *at, const struct listpack_needle *needle,
                                bool forward, uint32_t most)
{
    uint32_t skipped = 0;
    while (at->node && skipped < most) {
        const struct quicklist_node *n = at->node;
        const uint8_t *data = quicklist_data(*at);
        if (n->plain) {
            if (slice_equal(slice_from(data, n->bytes), needle->text))
                break;
            skipped++;
        } else {
            skipped += listpack_skip_unequal(data, &at->p, needle, forward, most - skipped);
            if (at->p)
                break;
        }
        *at = quicklist_node_read(forward ? n->next : n->prev, forward ? 0 : -1, at->buffer);
    }
    return skipped;
}
