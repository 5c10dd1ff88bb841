/* The life of a frozen view, its lock, and the queue through which its items reach the owner. */
#include <stdlib.h>
#include <string.h>
#include "frozen_private.h"
#include "retire_steps.h"
#include "slot.h"
#include "threshold.h"

#define STRIPE_BITS 12
#define TAKEN_MAX \
    THRESHOLD(STEPS, 256, 2) /* pieces that the owner takes from the queue in one step */
#define COMPLETE_BYTES THRESHOLD(STEPS, 65536, 64) /* of a large item, copied in one step */
#define CLOSE_BUDGET THRESHOLD(STEPS, 256, 2)      /* elements that frozen_close() frees itself */

/* A value has no space for a lock or a list of views, so it finds both by its mark's address. */
struct stripe {
    _Atomic(uint32_t) lock;
    struct frozen *views;
};
static struct stripe stripes[1 << STRIPE_BITS];

static struct stripe *stripe_of(const struct frozen_mark *mark)
{
    return &stripes[(uintptr_t)mark * UINT64_C(0x9e3779b97f4a7c15) >> (64 - STRIPE_BITS)];
}

/* Returns NULL for a value that a view copies whole. */
static struct frozen_mark *mark_of(enum obj_type type, const void *object)
{
    const struct frozen_ops *ops = object_type(type)->view;
    return ops ? ops->mark(type, (void *)(uintptr_t)object) : NULL; // NOLINT(*-no-int-to-ptr)
}

/* Returns the first view of the marked value from f on, or NULL. */
static struct frozen *view_from(struct frozen *f, const struct frozen_mark *mark)
{
    while (f && f->mark != mark)
        f = f->next;
    return f;
}

struct frozen *frozen_each(const struct frozen_mark *mark, const struct frozen *f)
{
    struct frozen *next = view_from(f ? f->next : stripe_of(mark)->views, mark);
    while (next && next->failed)
        next = view_from(next->next, mark);
    return next;
}

/* ---- accounting ---- */

static void bytes_set(struct frozen *f, size_t bytes)
{
    int64_t delta = (int64_t)bytes - atomic_load_explicit(&f->bytes, memory_order_relaxed);
    if (delta == 0)
        return;
    atomic_store_explicit(&f->bytes, (int64_t)bytes, memory_order_relaxed);
    if (f->account)
        atomic_fetch_add_explicit(f->account, delta, memory_order_relaxed);
}

/* A large sharing copy keeps little at first. frozen_duplicated_bytes() reports its growth. */
static size_t copy_bytes(const struct frozen *f)
{
    enum { SHARED_BYTES_MAX = 1 << 20 };
    const struct object_type *t = object_type(f->info.type);
    size_t bytes = t->keyspace.mem_bytes(f->info.copy);
    return t->flags & OBJECT_SHARES_PARTS && bytes > SHARED_BYTES_MAX ? SHARED_BYTES_MAX : bytes;
}

static void bytes_update(struct frozen *f)
{
    bytes_set(f, sizeof(*f) + f->kept_bytes + (f->notes ? dict_mem_bytes(f->notes) : 0) +
                     (f->info.copy ? copy_bytes(f) : 0));
}

uint64_t frozen_bytes(const struct frozen *f)
{
    return (uint64_t)atomic_load_explicit(&f->bytes, memory_order_relaxed);
}

uint64_t frozen_duplicated_bytes(const struct frozen *f)
{
    const struct object_type *t = object_type(f->info.type);
    size_t bytes = t->private_bytes ? t->private_bytes(f->info.copy) : 0;
    return bytes > frozen_bytes(f) ? bytes - frozen_bytes(f) : 0;
}

void frozen_lock(const struct frozen_mark *mark)
{
    slot_lock(&stripe_of(mark)->lock);
}

void frozen_unlock(const struct frozen_mark *mark)
{
    struct stripe *stripe = stripe_of(mark);
    for (struct frozen *f = stripe->views; (f = view_from(f, mark)); f = f->next)
        bytes_update(f);
    slot_unlock(&stripe->lock);
}

/* ---- pieces ---- */

static size_t item_bytes(const struct frozen_item *item)
{
    return item->name.len + item->value.len;
}

static struct frozen_piece *piece_new(struct frozen *f, const struct frozen_item *item, bool adopts)
{
    struct frozen_piece *piece = malloc(sizeof(*piece) + (adopts ? 0 : item_bytes(item)));
    if (!piece) {
        f->failed = true;
        return NULL;
    }
    *piece = (struct frozen_piece){.item = *item};
    if (adopts) {
        piece->adopted = (uint8_t *)(uintptr_t)item->name.data; // NOLINT(*-no-int-to-ptr)
    } else {
        piece->item.name.data = piece->bytes;
        piece->item.value.data = piece->bytes + item->name.len;
    }
    f->kept_bytes += sizeof(*piece) + item_bytes(item);
    return piece;
}

struct frozen_piece *frozen_piece_copy(struct frozen *f, const struct frozen_item *item)
{
    struct frozen_piece *piece = piece_new(f, item, false);
    if (piece && item_bytes(item) > 0)
        memcpy(piece->bytes, item->name.data, item_bytes(item));
    return piece;
}

struct frozen_piece *frozen_piece_adopt(struct frozen *f, const struct frozen_item *item)
{
    return piece_new(f, item, true);
}

static void piece_release(struct frozen_piece *piece)
{
    if (piece && piece->adopted)
        free(piece->adopted);
    free(piece);
}

void frozen_piece_free(struct frozen *f, struct frozen_piece *piece)
{
    f->kept_bytes -= sizeof(*piece) + item_bytes(&piece->item);
    piece_release(piece);
}

void frozen_queue(struct frozen *f, struct frozen_piece *piece)
{
    if (!piece)
        return;
    CHECK(f->left > 0);
    f->left--;
    f->budget -= FROZEN_ITEM_COST + (int64_t)item_bytes(&piece->item);
    *f->last = piece;
    f->last = &piece->next;
}

void frozen_read(struct frozen *f, const struct frozen_item *item)
{
    bool large = item_bytes(item) > COMPLETE_BYTES;
    struct frozen_piece *piece = large ? piece_new(f, item, false) : frozen_piece_copy(f, item);
    if (piece && large) {
        piece->source = item->name.data;
        f->incomplete++;
    }
    frozen_queue(f, piece);
}

static void piece_fill(struct frozen *f, struct frozen_piece *piece, size_t max_bytes)
{
    size_t left = item_bytes(&piece->item) - piece->copied;
    size_t len = left < max_bytes ? left : max_bytes;
    memcpy(piece->bytes + piece->copied, piece->source + piece->copied, len);
    piece->copied += len;
    if (len < left)
        return;
    piece->source = NULL;
    f->incomplete--;
}

/* The walk runs only when the queue is empty, so incomplete pieces are near its front. */
void frozen_complete(struct frozen *f, const uint8_t *source)
{
    uint32_t left = f->incomplete;
    for (struct frozen_piece *piece = f->first; left > 0; piece = piece->next) {
        left -= piece->source != NULL;
        if (piece->source && piece->source == source)
            piece_fill(f, piece, SIZE_MAX);
    }
}

void frozen_note(struct frozen *f, struct slice key, struct slice value)
{
    if (!f->notes)
        f->notes = dict_new(value.len > 0);
    if (!f->notes || dict_put(f->notes, key, value) == DICT_NO_MEMORY)
        f->failed = true;
}

/* ---- opening ---- */

static void copy_begin(struct frozen *f, const void *object)
{
    void *copy = f->info.copy = object_copy(f->info.type, object, NULL);
    f->failed = !copy;
    f->info.is_whole = true;
    object_iter_init(&f->whole, f->info.type, copy, NULL);
    bytes_update(f);
}

static void view_begin(struct frozen *f, void *object)
{
    struct stripe *stripe = stripe_of(f->mark);
    frozen_lock(f->mark);
    f->object = embedded_resolve(object);
    object_type(f->info.type)->view->begin(f);
    f->left = f->info.items;
    f->next = stripe->views;
    stripe->views = f;
    atomic_store_explicit(&f->mark->set, true, memory_order_relaxed);
    frozen_unlock(f->mark);
}

struct frozen *frozen_open(enum obj_type type, void *object, _Atomic(int64_t) *account)
{
    struct frozen *f = calloc(1, sizeof(*f));
    if (!f)
        return NULL;
    f->info.type = type;
    f->info.items = object_type(type)->item_count(object);
    f->account = account;
    f->last = &f->first;
    f->mark = mark_of(type, object);
    if (f->mark)
        view_begin(f, object);
    else
        copy_begin(f, object);
    if (!f->failed)
        return f;
    frozen_close(f, NULL);
    return NULL;
}

const struct frozen_info *frozen_info(const struct frozen *f)
{
    return &f->info;
}

/* ---- reading ---- */

/* Moves complete pieces from the queue to f->taken. */
static void pieces_take(struct frozen *f)
{
    struct frozen_piece **end = &f->taken;
    if (f->first && f->first->source)
        piece_fill(f, f->first, COMPLETE_BYTES);
    for (unsigned i = 0; i < TAKEN_MAX && f->first && !f->first->source; i++) {
        *end = f->first;
        f->first = f->first->next;
        f->kept_bytes -= sizeof(**end) + item_bytes(&(*end)->item);
        end = &(*end)->next;
    }
    *end = NULL;
    if (!f->first)
        f->last = &f->first;
}

static void step(struct frozen *f)
{
    frozen_lock(f->mark);
    f->budget = FROZEN_STEP_BYTES;
    if (!f->failed && !f->first)
        object_type(f->info.type)->view->walk(f);
    if (!f->failed)
        pieces_take(f);
    f->ended_early = f->failed;
    f->ended = f->failed || (f->left == 0 && !f->first && f->sweep.phase == SWEEP_DONE);
    frozen_unlock(f->mark);
}

enum frozen_step frozen_next(struct frozen *f, struct frozen_item *item)
{
    if (!f->mark)
        return object_iter_next(&f->whole, item);
    piece_release(f->current);
    if (!f->taken && !f->ended)
        step(f);
    f->current = f->taken;
    if (!f->current)
        return f->ended ? FROZEN_END : FROZEN_AGAIN;
    f->taken = f->current->next;
    *item = f->current->item;
    return FROZEN_ITEM;
}

bool frozen_failed(const struct frozen *f)
{
    return f->ended_early;
}

/* ---- the end of the value, and of the view ---- */

bool frozen_has_view(enum obj_type type, const void *object)
{
    const struct frozen_mark *mark = mark_of(type, object);
    return mark && frozen_any(mark);
}

bool frozen_adopt(enum obj_type type, const void *object)
{
    if (!frozen_has_view(type, object))
        return false;
    const struct frozen_mark *mark = mark_of(type, object);
    bool adopted = false;
    frozen_lock(mark);
    for (struct frozen *f = stripe_of(mark)->views; (f = view_from(f, mark)); f = f->next) {
        f->orphaned = adopted = true;
        f->kept_bytes += object_mem_bytes(type, object);
    }
    frozen_unlock(mark);
    return adopted;
}

/* Afterwards f->object is NULL, unless the view has to free it. */
static void view_unlink(struct frozen *f)
{
    struct stripe *stripe = stripe_of(f->mark);
    frozen_lock(f->mark);
    struct frozen **at = &stripe->views;
    while (*at != f)
        at = &(*at)->next;
    *at = f->next;
    bool is_last = !view_from(stripe->views, f->mark);
    if (!is_last || !f->orphaned)
        f->object = NULL;
    if (is_last)
        atomic_store_explicit(&f->mark->set, false, memory_order_release);
    slot_unlock(&stripe->lock);
}

static bool pieces_free_some(struct frozen_piece **list, uint32_t budget)
{
    for (; *list && budget > 0; budget--) {
        struct frozen_piece *piece = *list;
        *list = piece->next;
        piece_release(piece);
    }
    return !*list;
}

static bool value_free_some(enum obj_type type, void **object, uint32_t budget)
{
    if (*object && object_free_some(type, *object, budget))
        *object = NULL;
    return !*object;
}

static bool view_free_some(void *view, uint32_t budget)
{
    struct frozen *f = view;
    enum obj_type type = f->info.type;
    const struct frozen_ops *ops = object_type(type)->view;
    if (!pieces_free_some(&f->taken, budget) || !pieces_free_some(&f->first, budget) ||
        (f->mark && ops->free_some && !ops->free_some(f, budget)) ||
        !value_free_some(type, &f->info.copy, budget) ||
        !value_free_some(type, &f->object, budget) ||
        (f->notes && !dict_free_some(f->notes, budget)))
        return false;
    free(f);
    return true;
}

void frozen_close(struct frozen *f, struct ks *ks)
{
    if (f->mark)
        view_unlink(f);
    bytes_set(f, 0);
    piece_release(f->current);
    if (!view_free_some(f, ks ? CLOSE_BUDGET : UINT32_MAX))
        ks_retire_steps(ks, f, view_free_some);
}
