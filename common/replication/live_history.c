#include "live_history.h"

struct copy_history history_record_at(const struct history_record *r, struct history_point at)
{
    struct copy_history h = r->history;
    struct history_branch *newest = &h.branches[0];
    if (h.count == 0 || r->log_restarts != at.log_restarts)
        return (struct copy_history){0};
    if (!r->is_logged) {
        newest->end = at.changes;
        newest->written = at.changes > r->changes_before ? at.changes : 0;
        return h;
    }
    const uint64_t *start = r->starts;
    for (; h.count > 1 && *start > at.log_end; start++)
        history_pop(&h);
    if (at.log_written > *start && at.log_end > *start)
        newest->written = at.log_written;
    history_end_at(&h, newest->id, at.log_end);
    return h;
}

uint64_t history_record_next(const struct history_record *r, uint64_t offset)
{
    uint64_t next = UINT64_MAX;
    for (unsigned i = 0; i < r->history.count && r->starts[i] > offset; i++)
        next = r->starts[i];
    return next;
}

void live_history_publish(struct live_history *live, const struct history_record *r)
{
    pthread_mutex_lock(&live->lock);
    live->record = *r;
    atomic_fetch_add_explicit(&live->version, 1, memory_order_release);
    pthread_mutex_unlock(&live->lock);
}

struct history_record live_history_get(struct live_history *live)
{
    pthread_mutex_lock(&live->lock);
    struct history_record r = live->record;
    pthread_mutex_unlock(&live->lock);
    return r;
}
