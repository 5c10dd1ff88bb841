/* Growth of embedded lists. The entry is replaced before the change, so a push needs at most one
 * allocation, and a list that has left its entry leaves no unused room there. */
#include "container.h"
#include "list_args.h"

/* An integer's text is at most twice as long as its encoding. */
static_assert(2 * EMBEDDED_BYTES_MAX + 64 <= 4096, "an embedded list must fit the smallest node");

static bool entry_replace(struct call *c, struct aggregate *a, struct embedding *value)
{
    value->type = OBJ_LIST;
    value->encoding = ENC_LISTPACK;
    void *object = ks_embed(c->ks, a->key, value);
    if (!object)
        return false;
    a->object = object;
    a->entry = ks_find(c->ks, a->key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    return true;
}

static bool move_out(struct call *c, struct aggregate *a)
{
    struct list *l = list_copy(a->object, NULL);
    if (!l)
        return false;
    if (a->fresh) {
        a->object = l;
        return true;
    }
    if (!entry_replace(c, a, &(struct embedding){.form = EMBEDDED_FORWARDED, .outside = l})) {
        list_free(l);
        return false;
    }
    a->mem_bytes_before = list_mem_bytes(l);
    ks_converted(c->ks, a->key, ENC_LISTPACK, (int64_t)a->mem_bytes_before);
    return true;
}

bool list_reserve(struct call *c, struct aggregate *a, const struct slice *values, size_t count,
                  size_t replaced_bytes)
{
    const uint8_t *lp = a->object;
    size_t bytes = listpack_bytes(lp), needed = bytes - replaced_bytes;
    size_t most = a->fresh ? embedded_room(lp) : EMBEDDED_BYTES_MAX;
    for (size_t i = 0; i < count && needed <= most; i++)
        needed += values[i].len > most ? values[i].len : listpack_encoded_bytes(values[i]);
    if (needed > most || listpack_count(lp) + count > quicklist_node_count_max(list_fill(c)))
        return move_out(c, a);
    if (needed <= embedded_room(lp))
        return true;
    struct embedding larger = {
        .form = FORM_LISTPACK, .block = slice_from(lp, bytes), .spare_bytes = needed - bytes};
    return entry_replace(c, a, &larger);
}
