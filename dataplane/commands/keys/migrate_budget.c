#include "migrate_budget.h"
#include <stdlib.h>
#include <string.h>
#include "keys_worker.h"

struct migrate_target {
    struct migrate_target *next;
    uint8_t address[16];
    uint16_t port;
    unsigned share_count;
    size_t queued_bytes;
    struct migrate_share *encoder; /* the share whose turn it is, or NULL */
    struct migrate_share *waiting, **waiting_end;
    uint64_t progress_us, timed_out_us;
};

static struct keys_worker *keys_of(const struct migrate_share *s)
{
    return s->job->worker->keys;
}

static bool turn_is_free(const struct migrate_target *t, const struct keys_worker *keys)
{
    return !t->encoder && (t->queued_bytes < MIGRATE_TARGET_BYTES ||
                           keys->migrate_queued_bytes < MIGRATE_LCORE_BYTES);
}

/* A target with waiting commands has an encoder or queued bytes of its own, so events of that
 * target are enough to wake them. */
static void wake_first(struct migrate_target *t)
{
    if (t->waiting && turn_is_free(t, keys_of(t->waiting)))
        t->waiting->job->due_us = 0;
}

static void queue_remove(struct migrate_share *s)
{
    if (!migrate_share_waits(s))
        return;
    *s->from = s->next;
    if (s->next)
        s->next->from = s->from;
    else
        s->target->waiting_end = s->from;
    s->from = NULL;
}

static void queued_set(struct migrate_share *s, size_t bytes)
{
    s->target->queued_bytes += bytes - s->queued_bytes;
    keys_of(s)->migrate_queued_bytes += bytes - s->queued_bytes;
    s->queued_bytes = bytes;
}

bool migrate_share_join(struct migrate_share *s, struct job *job, const uint8_t address[16],
                        uint16_t port)
{
    struct keys_worker *keys = job->worker->keys;
    struct migrate_target *t = keys->migrate_targets;
    while (t && (t->port != port || memcmp(t->address, address, sizeof(t->address)) != 0))
        t = t->next;
    if (!t) {
        t = malloc(sizeof(*t));
        if (!t)
            return false;
        *t = (struct migrate_target){
            .next = keys->migrate_targets, .port = port, .waiting_end = &t->waiting};
        memcpy(t->address, address, sizeof(t->address));
        keys->migrate_targets = t;
    }
    t->share_count++;
    *s = (struct migrate_share){.target = t, .job = job};
    return true;
}

void migrate_share_leave(struct migrate_share *s)
{
    struct migrate_target *t = s->target;
    if (!t)
        return;
    queue_remove(s);
    queued_set(s, 0);
    migrate_turn_end(s);
    s->target = NULL;
    if (--t->share_count > 0)
        return;
    struct migrate_target **at = &keys_of(s)->migrate_targets;
    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    free(t);
}

bool migrate_turn_begin(struct migrate_share *s)
{
    struct migrate_target *t = s->target;
    if (!migrate_share_waits(s)) {
        s->waiting_since_us = s->job->worker->now_us;
        s->next = NULL;
        s->from = t->waiting_end;
        *s->from = s;
        t->waiting_end = &s->next;
    }
    if (t->waiting != s || !turn_is_free(t, keys_of(s))) {
        wake_first(t);
        return false;
    }
    queue_remove(s);
    t->encoder = s;
    return true;
}

void migrate_turn_end(struct migrate_share *s)
{
    if (s->target->encoder == s)
        s->target->encoder = NULL;
    wake_first(s->target);
}

void migrate_share_progress(struct migrate_share *s, size_t queued_bytes)
{
    s->target->progress_us = s->job->worker->now_us;
    queued_set(s, queued_bytes);
    wake_first(s->target);
}

void migrate_share_timed_out(struct migrate_share *s)
{
    struct migrate_target *t = s->target;
    /* A timeout in the queue is no evidence that the target has stalled. */
    if (migrate_share_waits(s))
        return;
    t->timed_out_us = s->job->worker->now_us;
    for (struct migrate_share *waiter = t->waiting; waiter; waiter = waiter->next)
        waiter->job->due_us = 0;
}

uint64_t migrate_share_deadline_us(const struct migrate_share *s, uint64_t timeout_us)
{
    const struct migrate_target *t = s->target;
    bool extended = t->progress_us > s->waiting_since_us && t->timed_out_us <= s->waiting_since_us;
    return (extended ? t->progress_us : s->waiting_since_us) + timeout_us;
}
