#include "bigstr_defrag.h"
#include <string.h>
#include "bigstr_tree.h"
#include "check.h"

/* The parts from the root down to one chunk, or to the node that lacks the next part. */
struct path {
    struct part *parts[HEIGHT_MAX + 1];
    unsigned child[HEIGHT_MAX + 1]; /* the index of parts[i + 1] in parts[i] */
    unsigned length;
    unsigned wanted; /* the first so many parts are copied */
};

/* Finds the path to *offset and advances *offset past its end. A node is examined only on the path
 * to its first chunk. */
static void path_examine(const struct bigstr *b, uint64_t *offset, struct path *p, struct mover *m)
{
    size_t span = span_of(b->height);
    p->length = p->wanted = 0;
    if (*offset >= span) { /* trailing zeros that were never written */
        *offset = b->len;
        return;
    }
    for (struct part *part = b->root; part;) {
        bool is_chunk = p->length == b->height;
        p->parts[p->length++] = part;
        /* A second header for lent bytes would hide from in_place.c that they are shared. */
        bool movable = is_chunk ? !(part->left & CHUNK_LENT) : *offset % span == 0;
        if (movable && mover_wants(m, part))
            p->wanted = p->length;
        if (is_chunk)
            break;
        span /= FANOUT;
        p->child[p->length - 1] = (unsigned)(*offset / span % FANOUT);
        part = ((struct node *)part)->child[p->child[p->length - 1]];
    }
    m->budget--;
    *offset = (*offset / span + 1) * span;
}

static void part_share(struct part *part)
{
    if (part)
        atomic_fetch_add_explicit(&part->refs, 1, memory_order_relaxed);
}

/* replacement, if not NULL, takes the place of the child at index. */
static void node_fill(struct node *to, const struct node *from, unsigned index,
                      struct part *replacement)
{
    for (unsigned i = 0; i < FANOUT; i++) {
        bool replaced = replacement && i == index;
        to->child[i] = replaced ? replacement : from->child[i];
        if (!replaced)
            part_share(to->child[i]);
    }
}

/* Returns the root of a tree in which the wanted parts are copies, or NULL without memory. */
static struct part *path_copy(const struct path *p, unsigned height, struct mover *m)
{
    struct part *copies[HEIGHT_MAX + 1] = {NULL}, *below = NULL;
    for (unsigned i = 0; i < p->wanted; i++) {
        copies[i] = mover_alloc(m, p->parts[i]);
        if (copies[i])
            continue;
        while (i-- > 0)
            mover_release(copies[i]);
        return NULL;
    }
    for (unsigned i = p->wanted; i-- > 0; below = copies[i]) {
        atomic_init(&copies[i]->refs, 1);
        copies[i]->left = p->parts[i]->left;
        if (i == height) {
            memcpy(((struct chunk *)copies[i])->data, ((const struct chunk *)p->parts[i])->data,
                   chunk_len(p->parts[i]));
        } else {
            node_fill((struct node *)copies[i], (const struct node *)p->parts[i], p->child[i],
                      below);
            m->budget -= FANOUT;
        }
    }
    return below;
}

static struct bigstr *version_copy(const struct bigstr *b, const struct path *p, struct mover *m)
{
    struct bigstr *copy = mover_alloc(m, b);
    if (!copy)
        return NULL;
    struct part *root = path_copy(p, b->height, m);
    if (!root) {
        root = b->root;
        part_share(root);
    }
    *copy = (struct bigstr){.height = b->height,
                            .len = b->len,
                            .mem_bytes = b->mem_bytes,
                            .fresh_bytes = b->mem_bytes,
                            .root = root,
                            .patch_count = b->patch_count};
    atomic_init(&copy->refs, 1);
    memcpy(copy->patch, b->patch, b->patch_count * sizeof(b->patch[0]));
    return copy;
}

struct bigstr *bigstr_defrag(const struct bigstr *b, uint64_t *offset, struct mover *m)
{
    /* A reply, a snapshot or a copy of the key would keep the old blocks allocated. */
    if (!m->forced && atomic_load_explicit(&b->refs, memory_order_relaxed) > 1) {
        *offset = b->len;
        return NULL;
    }
    bool wanted = *offset == 0 && mover_wants(m, b);
    struct path path;
    do {
        path_examine(b, offset, &path, m);
        wanted |= path.wanted > 0;
    } while (!wanted && *offset < b->len && mover_has_budget(m));
    return wanted ? version_copy(b, &path, m) : NULL;
}

bool bigstr_is_quick_to_free(const struct bigstr *b)
{
    return b->height <= 1;
}
