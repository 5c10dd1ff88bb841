/* Frozen views have saved each part before its change, so the rollback writes to it directly. */
#include "xstream_undo.h"
#include <string.h>
#include "reserve.h"

static void note(const struct xstream *s, const struct undo_step *step)
{
    struct undo_log *l = undo_log_of(s);
    if (l)
        undo_log_add(l, step);
}

struct old_numbers {
    uint64_t length, entries_added;
    struct xstream_id last_id, first_id, max_deleted_id;
};

static void numbers_undo(void *object, const struct undo_step *step,
                         const struct type_limits *limits)
{
    struct xstream *s = object;
    struct old_numbers old;
    memcpy(&old, step->value.data, sizeof(old));
    s->length = old.length;
    s->entries_added = old.entries_added;
    s->last_id = old.last_id;
    s->first_id = old.first_id;
    s->max_deleted_id = old.max_deleted_id;
}

void xstream_undo_begin(const struct xstream *s)
{
    const struct old_numbers old = {s->length, s->entries_added, s->last_id, s->first_id,
                                    s->max_deleted_id};
    note(s, &(struct undo_step){.undo = numbers_undo, .value = slice_from(&old, sizeof(old))});
}

/* The owner of the log may change the stream, although the caller of a hook may only read a part.
 */
static void *writable(const void *part)
{
    return (void *)(uintptr_t)part;
}

struct old_group {
    struct xstream_group *group;
    struct xstream_id last_id;
    int64_t entries_read;
    bool is_new;
};

static void group_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    struct old_group old;
    memcpy(&old, step->value.data, sizeof(old));
    old.group->last_id = old.last_id;
    old.group->entries_read = old.entries_read;
    if (old.is_new)
        xstream_group_delete(object, old.group, NULL);
}

void xstream_undo_group(const struct xstream *s, const struct xstream_group *g, bool is_new)
{
    const struct old_group old = {writable(g), g->last_id, g->entries_read, is_new};
    note(s, &(struct undo_step){.undo = group_undo, .value = slice_from(&old, sizeof(old))});
}

static void ranks_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    struct xstream_group *g;
    memcpy(&g, step->value.data, sizeof(g));
    ordered_map_ranks_forget(&g->pending);
}

void xstream_undo_ranks(const struct xstream *s, const struct xstream_group *g)
{
    note(s, &(struct undo_step){.undo = ranks_undo, .value = slice_from(&g, sizeof(g))});
}

struct old_consumer {
    struct xstream_group *group;
    struct xstream_consumer *consumer;
    int64_t seen_ms, active_ms;
    bool is_new;
};

static void consumer_undo(void *object, const struct undo_step *step,
                          const struct type_limits *limits)
{
    struct old_consumer old;
    memcpy(&old, step->value.data, sizeof(old));
    old.consumer->seen_ms = old.seen_ms;
    old.consumer->active_ms = old.active_ms;
    if (old.is_new)
        xstream_consumer_delete(object, old.group, old.consumer, NULL);
}

void xstream_undo_consumer(const struct xstream *s, const struct xstream_group *g,
                           const struct xstream_consumer *consumer, bool is_new)
{
    const struct old_consumer old = {writable(g), writable(consumer), consumer->seen_ms,
                                     consumer->active_ms, is_new};
    note(s, &(struct undo_step){.undo = consumer_undo, .value = slice_from(&old, sizeof(old))});
}

struct old_nack {
    struct xstream_group *group;
    struct xstream_id id;
    struct xstream_nack nack;
    bool was_pending;
};

static void nack_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    struct old_nack old;
    struct xstream_nack *nack;
    memcpy(&old, step->value.data, sizeof(old));
    (void)xstream_nack_delete(object, old.group, old.id);
    if (!old.was_pending)
        return;
    MUST(nack = xstream_nack_new(object, old.group, old.id, old.nack.consumer));
    *nack = old.nack;
}

void xstream_undo_nack(const struct xstream *s, const struct xstream_group *g, struct xstream_id id,
                       const struct xstream_nack *nack)
{
    const struct old_nack old = {writable(g), id, nack ? *nack : (struct xstream_nack){0},
                                 nack != NULL};
    note(s, &(struct undo_step){.undo = nack_undo, .value = slice_from(&old, sizeof(old))});
}
