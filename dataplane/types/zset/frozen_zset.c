/* Frozen views of sorted sets that are trees.
 *
 * The walk descends, as an RDB file does. f->cursor is the number of live members that it has not
 * passed, so it survives splits and merges, and writers adjust it. A writer queues an original
 * member that it takes out of those ranks, and notes a member that it puts there. */
#include "frozen_private.h"
#include "zset_tree.h"

static struct frozen_mark *mark_of(enum obj_type type, void *object)
{
    struct container c = container_get(object);
    return c.form == FORM_TABLE ? &((struct zset_tree *)c.body)->mark : NULL;
}

static void begin(struct frozen *f)
{
    f->cursor = f->info.items;
}

static void walk(struct frozen *f)
{
    struct zset_iter it;
    struct zset_item next;
    zset_iter_init(&it, f->object, f->cursor - 1, true);
    for (; f->left > 0 && f->budget > 0 && !f->failed; f->cursor--) {
        CHECK(zset_iter_next(&it, &next));
        struct frozen_item item = {.name = next.member, .score = next.score};
        if (f->notes && dict_delete(f->notes, item.name))
            f->budget -= FROZEN_ITEM_COST + (int64_t)item.name.len;
        else if (item.name.len > MEMBER_INLINE_MAX) /* only these keep their address */
            frozen_read(f, &item);
        else
            frozen_queue(f, frozen_piece_copy(f, &item));
    }
}

const struct frozen_ops frozen_zset_ops = {mark_of, begin, walk, NULL};

void frozen_zset_remove(const struct zset_tree *t, uint64_t rank, struct slice member, double score)
{
    FROZEN_EACH (f, &t->mark) {
        frozen_complete(f, member.data);
        if (f->left == 0 || rank >= f->cursor)
            continue;
        f->cursor--;
        struct frozen_item item = {.name = member, .score = score};
        if (!f->notes || !dict_delete(f->notes, member))
            frozen_queue(f, frozen_piece_copy(f, &item));
    }
}

void frozen_zset_insert(const struct zset_tree *t, uint64_t rank, struct slice member)
{
    FROZEN_EACH (f, &t->mark) {
        if (f->left == 0 || rank >= f->cursor)
            continue;
        f->cursor++;
        frozen_note(f, member, slice_from(NULL, 0));
    }
}
