#include "undo_log.h"
#include <string.h>

thread_local struct undo_log *undo_logs;

void undo_log_watch(struct undo_log *l, void *object)
{
    CHECK(!l->object);
    l->object = object;
    l->next = undo_logs;
    undo_logs = l;
}

void undo_log_unwatch(struct undo_log *l)
{
    if (!l->object)
        return;
    struct undo_log **at = &undo_logs;
    while (*at != l)
        at = &(*at)->next;
    *at = l->next;
    l->object = NULL;
}

void undo_log_rollback(struct undo_log *l, void *object, const struct type_limits *limits,
                       const struct pace *pace)
{
    CHECK(!l->object);
    while (l->last) {
        struct undo_step *step = l->last;
        step->undo(object, step, limits);
        l->last = step->before;
        pace_step(pace, 2 + (uint32_t)(step->value.len / 128)); /* a list may compress the value */
    }
}

struct undo_log *undo_log_of(const void *object)
{
    struct undo_log *l = undo_logs;
    while (l && l->object != object)
        l = l->next;
    return l;
}

static struct slice copied(uint8_t *to, struct slice from)
{
    if (from.len > 0)
        memcpy(to, from.data, from.len);
    return slice_from(to, from.len);
}

void undo_log_add(struct undo_log *l, const struct undo_step *step)
{
    size_t size = sizeof(*step) + step->name.len + step->value.len;
    struct undo_step *s = scratch_alloc(l->scratch, size);
    uint8_t *bytes = (uint8_t *)(s + 1);
    *s = *step;
    s->name = copied(bytes, step->name);
    s->value = copied(bytes + step->name.len, step->value);
    s->before = l->last;
    l->last = s;
    l->bytes += size;
}
