#include "claim_queue.h"
#include <stddef.h>
#include "check.h"

#define MODE_BIT(mode) (1u << (mode))

/* What must not stand before a part of each mode. */
static const unsigned conflicts[CLAIM_MODES] = {
    [CLAIM_READ_PART] = MODE_BIT(CLAIM_CHANGE),
    [CLAIM_CHANGE_PART] = MODE_BIT(CLAIM_READ) | MODE_BIT(CLAIM_CHANGE),
    [CLAIM_READ] = MODE_BIT(CLAIM_CHANGE_PART) | MODE_BIT(CLAIM_CHANGE),
    [CLAIM_CHANGE] = MODE_BIT(CLAIM_MODES) - 1,
};

static unsigned modes_present(const uint32_t counts[CLAIM_MODES])
{
    unsigned present = 0;
    for (unsigned mode = 0; mode < CLAIM_MODES; mode++)
        present |= counts[mode] ? MODE_BIT(mode) : 0;
    return present;
}

static bool same_place(const struct claim_part *a, const struct claim_part *b)
{
    return a->scope == b->scope && a->slot == b->slot && a->hash == b->hash;
}

static uint32_t place_hash(const struct claim_part *part)
{
    uint64_t place = part->hash ^ ((uint64_t)part->slot << 2 | part->scope);
    return (uint32_t)(place * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

/* The link to the first part of the queue, or to NULL at the end of the bucket. */
static struct claim_part **queue_find(struct claim_queues *q, const struct claim_part *part)
{
    struct claim_part **link = &q->buckets[place_hash(part) % CLAIM_BUCKETS];
    while (*link && !same_place(*link, part))
        link = &(*link)->chain;
    return link;
}

void claim_queue_add(struct claim_queues *q, struct claim_part *part)
{
    struct claim_part **link = queue_find(q, part), *first = *link;
    part->next = NULL;
    if (!first) {
        part->chain = NULL;
        part->queue = (struct claim_summary){0};
        *link = first = part;
    } else {
        part->prev = first->prev;
        part->prev->next = part;
    }
    first->prev = part;
    struct claim_summary *queue = &first->queue;
    part->open = !(modes_present(queue->counts) & conflicts[part->mode]);
    queue->counts[part->mode]++;
    queue->open_counts[part->mode] += part->open;
    if (!part->open && !queue->closed)
        queue->closed = part;
}

/* Granted parts conflict with nothing in their queue that is open, so they may stand in front. What
 * is queued behind the new part may be closed by it, and is never opened.
 *
 * The queue is rebuilt only up to the first exclusive part that is overtaken. All parts after that
 * one are closed, and none of them goes ahead, or it would have overtaken that part too. */
void claim_queue_add_ahead(struct claim_queues *q, struct claim_part *part)
{
    struct claim_part **link = queue_find(q, part), *first = *link, *next;
    struct claim_part *others = NULL, **end = &others;
    if (!first || !(modes_present(first->queue.counts) & conflicts[part->mode])) {
        claim_queue_add(q, part);
        return;
    }
    const struct claim_summary old = first->queue;
    struct claim_part *rest = first, *last = first->prev;
    *link = first->chain;
    for (bool exclusive = false; rest && !exclusive; rest = next, q->visits++) {
        next = rest->next;
        if (rest->claim->state == CLAIM_GRANTED || rest->claim->ahead) {
            claim_queue_add(q, rest);
        } else {
            *end = rest;
            end = &rest->next;
            exclusive = rest->mode == CLAIM_CHANGE;
        }
    }
    *end = NULL;
    claim_queue_add(q, part);
    for (struct claim_part *p = others; p; p = next) {
        next = p->next;
        bool was_open = p->open;
        claim_queue_add(q, p);
        CHECK(was_open || !p->open);
        p->claim->closed_parts += was_open && !p->open;
    }
    if (!rest)
        return;
    first = *queue_find(q, part);
    rest->prev->next = rest;
    first->prev = last;
    for (unsigned mode = 0; mode < CLAIM_MODES; mode++)
        first->queue.counts[mode] = old.counts[mode] + (mode == part->mode);
}

static struct claim_part_list *active_list(struct claim_queues *q, const struct claim_part *like,
                                           unsigned mode)
{
    return &q->active[(place_hash(like) + mode) % CLAIM_BUCKETS];
}

static bool claim_has_begun(const struct claim *claim)
{
    return claim->state == CLAIM_GRANTED && !claim->later;
}

void claim_queue_update_active(struct claim_queues *q, struct claim *claim)
{
    if (claim->parts[0].active || !(claim->ahead || claim_has_begun(claim)))
        return;
    for (unsigned i = 0; i < claim->count; i++) {
        struct claim_part *part = &claim->parts[i];
        struct claim_part_list *list = active_list(q, part, part->mode);
        part->active = true;
        LIST_INSERT_HEAD(list, part, active_link);
    }
}

/* Opens the parts that only a removed part of this mode has kept closed. An open part precedes all
 * that conflict with it, so the walk can start at the first closed one. It ends at an exclusive
 * part or at another one of that mode, which keeps the same parts closed. */
static void queue_open(struct claim_queues *q, struct claim_summary *queue, unsigned removed_mode,
                       struct claim **granted)
{
    const unsigned ends = MODE_BIT(removed_mode) | MODE_BIT(CLAIM_CHANGE);
    unsigned before = modes_present(queue->open_counts);
    for (struct claim_part *part = queue->closed; part && !(before & ends); part = part->next) {
        if (!part->open && !(before & conflicts[part->mode])) {
            part->open = true;
            queue->open_counts[part->mode]++;
            struct claim *claim = part->claim;
            if (--claim->closed_parts == 0) {
                claim->granted_next = *granted;
                *granted = claim;
            }
        }
        before |= MODE_BIT(part->mode);
        q->visits++;
    }
}

void claim_queue_remove(struct claim_queues *q, struct claim_part *part, struct claim **granted)
{
    struct claim_part **link = queue_find(q, part), *first = *link;
    CHECK(first);
    if (part->active)
        LIST_REMOVE(part, active_link);
    part->active = false;
    if (part == first) {
        first = part->next;
        if (!first) {
            *link = part->chain;
            return;
        }
        first->chain = part->chain;
        first->prev = part->prev;
        first->queue = part->queue;
        *link = first;
    } else {
        part->prev->next = part->next;
        if (part->next)
            part->next->prev = part->prev;
        else
            first->prev = part->prev;
    }
    struct claim_summary *queue = &first->queue;
    queue->counts[part->mode]--;
    queue->open_counts[part->mode] -= part->open;
    if (queue->closed == part)
        queue->closed = part->next;
    /* Conflicts go both ways: nobody waited for this part unless one that it conflicts with is
     * there. */
    if (modes_present(queue->counts) & conflicts[part->mode])
        queue_open(q, queue, part->mode, granted);
    for (; queue->closed && queue->closed->open; q->visits++)
        queue->closed = queue->closed->next;
}

static bool mode_reads(unsigned mode)
{
    return mode == CLAIM_READ || mode == CLAIM_READ_PART;
}

bool claim_queue_blocks(struct claim_queues *q, const struct claim_part *like,
                        const struct claim *but)
{
    const struct claim_part *first = *queue_find(q, like);
    for (unsigned mode = 0; first && mode < CLAIM_MODES; mode++) {
        if (first->queue.counts[mode] == 0 || !(conflicts[like->mode] & MODE_BIT(mode)))
            continue;
        const struct claim_part *part = LIST_FIRST(active_list(q, like, mode));
        for (; part; part = LIST_NEXT(part, active_link), q->visits++) {
            const struct claim *claim = part->claim;
            /* In this list, all parts of the place have that mode. */
            if (same_place(part, like) && claim != but && (!but || claim_has_begun(claim)) &&
                !(claim->lets_in && mode_reads(like->mode)))
                return true;
        }
    }
    return false;
}

/* They stand behind those that are granted, and before all others that they conflict with. */
bool claim_queue_has_ahead(struct claim_queues *q, const struct claim_part *like)
{
    const struct claim_part *part = *queue_find(q, like);
    while (part && part->claim->state == CLAIM_GRANTED)
        part = part->next;
    return part && part->claim->ahead;
}

bool claim_queue_has_begun(struct claim_queues *q, const struct claim_part *like)
{
    const struct claim_part *part = *queue_find(q, like);
    while (part && claim_has_begun(part->claim))
        part = part->next;
    return !part;
}

static unsigned queue_validate(const struct claim_part *first)
{
    unsigned before = 0, count = 0;
    uint32_t counts[CLAIM_MODES] = {0}, open_counts[CLAIM_MODES] = {0};
    const struct claim_part *last = first, *closed = NULL;
    for (const struct claim_part *part = first; part; last = part, part = part->next) {
        CHECK(same_place(part, first));
        CHECK(part == first || part->prev == last);
        CHECK(part->open == !(before & conflicts[part->mode]));
        CHECK(part->claim->state != CLAIM_IDLE);
        CHECK(part->open || part->claim->state == CLAIM_QUEUED);
        before |= MODE_BIT(part->mode);
        CHECK(part->active == (part->claim->ahead || claim_has_begun(part->claim)));
        counts[part->mode]++;
        open_counts[part->mode] += part->open;
        if (!part->open && !closed)
            closed = part;
        count++;
    }
    CHECK(first->prev == last && first->queue.closed == closed);
    for (unsigned mode = 0; mode < CLAIM_MODES; mode++)
        CHECK(counts[mode] == first->queue.counts[mode] &&
              open_counts[mode] == first->queue.open_counts[mode]);
    return count;
}

unsigned claim_queues_validate(const struct claim_queues *q)
{
    unsigned count = 0;
    for (unsigned i = 0; i < CLAIM_BUCKETS; i++)
        for (const struct claim_part *first = q->buckets[i]; first; first = first->chain)
            count += queue_validate(first);
    return count;
}
