/* Frozen views of lists.
 *
 * The walk follows the nodes' links as they were when the view was opened. A note under a node's
 * address overrides the live node, which may have been changed or freed. A live node without a note
 * is unread and unchanged. */
#include <string.h>
#include "frozen_private.h"
#include "list.h"

struct node_note {
    const struct quicklist_node *next;
    struct frozen_piece *piece; /* the old data; NULL if only the link has changed */
    bool ignored;               /* the node has been read, or is newer than the view */
};

static bool note_find(const struct frozen *f, const void *node, struct node_note *note)
{
    struct dict_item item;
    if (!f->notes || !dict_find(f->notes, slice_from(&node, sizeof(node)), &item))
        return false;
    memcpy(note, item.value.data, sizeof(*note));
    return true;
}

static void note_set(struct frozen *f, const void *node, struct node_note note)
{
    frozen_note(f, slice_from(&node, sizeof(node)), slice_from(&note, sizeof(note)));
}

struct frozen_item frozen_list_item(const struct quicklist_node *n)
{
    return (struct frozen_item){.name = quicklist_node_stored(n),
                                .plain = n->plain,
                                .expanded_bytes = n->compressed_bytes ? (uint32_t)n->bytes : 0};
}

static struct frozen_mark *mark_of(enum obj_type type, void *object)
{
    return is_embedded(object) ? NULL : &((struct list *)object)->elements.mark;
}

static void begin(struct frozen *f)
{
    const struct list *list = f->object;
    f->list.next = list->elements.head;
}

static void walk(struct frozen *f)
{
    while (f->left > 0 && f->budget > 0 && !f->failed) {
        const struct quicklist_node *n = f->list.next;
        struct node_note note;
        if (!note_find(f, n, &note))
            note = (struct node_note){.next = n->next};
        CHECK(!note.ignored);
        if (note.piece) {
            frozen_queue(f, note.piece);
        } else {
            struct frozen_item item = frozen_list_item(n);
            frozen_read(f, &item);
        }
        note_set(f, n, (struct node_note){.ignored = true});
        f->list.next = note.next;
    }
}

/* Returns true if the view has taken over the node's data, which it does only if may_adopt. */
static bool node_save(struct frozen *f, const struct quicklist_node *n,
                      enum frozen_node_change change, bool may_adopt)
{
    const void *address = n;
    struct node_note note;
    bool noted = note_find(f, n, &note);
    if (!noted) {
        note = (struct node_note){.next = n->next, .ignored = change == FROZEN_NODE_ADD};
        note_set(f, n, note);
    }
    if (note.ignored && change == FROZEN_NODE_FREE)
        (void)dict_delete(f->notes, slice_from(&address, sizeof(address)));
    if (f->failed || note.ignored || note.piece || change == FROZEN_NODE_LINK)
        return false;
    struct frozen_item item = frozen_list_item(n);
    note.piece = may_adopt ? frozen_piece_adopt(f, &item) : frozen_piece_copy(f, &item);
    note_set(f, n, note); /* replaces a note of the same size, which cannot fail */
    return may_adopt && note.piece;
}

void frozen_list_save(const struct frozen_mark *mark, struct quicklist_node *n,
                      enum frozen_node_change change)
{
    bool adopted = false;
    frozen_lock(mark);
    FROZEN_EACH (f, mark) {
        if (change == FROZEN_NODE_DATA || change == FROZEN_NODE_FREE)
            frozen_complete(f, n->data);
        if (f->left > 0)
            adopted |= node_save(f, n, change, change == FROZEN_NODE_FREE && !adopted);
    }
    if (adopted)
        n->data = NULL;
    frozen_unlock(mark);
}

static bool free_some(struct frozen *f, uint32_t budget)
{
    struct dict_item item;
    struct node_note note;
    if (!f->notes || f->left == 0)
        return true;
    if (!f->list.freeing.dict)
        dict_iter_init(&f->list.freeing, f->notes);
    for (; budget > 0; budget--) {
        if (!dict_iter_next(&f->list.freeing, &item)) {
            f->left = 0;
            return true;
        }
        memcpy(&note, item.value.data, sizeof(note));
        if (note.piece)
            frozen_piece_free(f, note.piece);
    }
    return false;
}

const struct frozen_ops frozen_list_ops = {mark_of, begin, walk, free_some};
