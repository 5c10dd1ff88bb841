#include "held_replies.h"
#include <stdlib.h>
#include "out_of_memory.h"
#include "reserve.h"
#include "session_private.h"

struct held_table *held_table_of(const struct worker *w)
{
    return &w->sessions->held_replies;
}

struct held_replies *held_replies_of(const struct session *s)
{
    struct chain_node *node = chain_first(&held_table_of(s->worker)->by_id, s->id);
    return container_from(node, struct held_replies, by_id);
}

void held_replies_each(struct worker *w, void (*each)(struct held_replies *h))
{
    for (struct session *s = w->sessions->first; s && held_table_of(w)->by_id.count; s = s->next) {
        if (session_is_gated(s))
            each(held_replies_of(s));
    }
}

static void gauge_add(_Atomic(uint64_t) *gauge, int64_t delta)
{
    uint64_t before = atomic_load_explicit(gauge, memory_order_relaxed);
    atomic_store_explicit(gauge, before + (uint64_t)delta, memory_order_relaxed);
}

static void bytes_add(struct held_replies *h, int64_t delta)
{
    h->sealed_bytes += (size_t)delta;
    gauge_add(&held_table_of(h->session->worker)->bytes, delta);
}

struct held_replies *held_replies_begin(struct session *s, size_t len)
{
    CHECK(!session_is_gated(s));
    struct held_replies *h = must_malloc(sizeof(*h));
    *h = (struct held_replies){.by_id.hash = s->id, .session = s};
    MUST(chain_table_add(&held_table_of(s->worker)->by_id, &h->by_id));
    outbuf_init_for(&h->open, &s->stream->out);
    outbuf_split(&s->stream->out, len, &h->open);
    s->reply.out = &h->open;
    s->output_watch |= OUTPUT_WATCH_HELD;
    if (s->stream->out.len > 0) /* nothing flushes the earlier replies of a client that closes */
        s->stream->ops->kick(s->stream);
    return h;
}

/* ---- segments ---- */

/* Returns false if out of memory. */
static bool segment_add(struct held_replies *h, uint64_t dependency)
{
    struct worker *w = h->session->worker;
    struct held_segment *segment = reserve_malloc(sizeof(*segment));
    if (!segment)
        return false;
    *segment = (struct held_segment){.dependency = dependency, .since_us = w->now_us};
    if (h->first) {
        h->last->next = segment;
    } else {
        h->first = segment;
        LIST_INSERT_HEAD(&held_table_of(w)->waiting, h, waiting_link);
        gauge_add(&held_table_of(w)->clients, 1);
    }
    h->last = segment;
    bytes_add(h, sizeof(*segment));
    return true;
}

void held_replies_seal(struct held_replies *h, uint64_t dependency)
{
    if (h->open.len > 0 || h->open.failed)
        held_replies_barrier(h, dependency);
}

void held_replies_barrier(struct held_replies *h, uint64_t dependency)
{
    if (h->discards)
        return;
    bool joins = h->first && dependency <= h->last->dependency;
    if (h->open.failed || (!joins && !segment_add(h, dependency))) {
        session_close_dropping_held(h->session);
        session_out_of_memory(h->session, "its held replies");
        return;
    }
    bytes_add(h, (int64_t)h->open.mem_bytes);
    h->sealed_len += h->open.len;
    outbuf_splice(&h->last->out, &h->open);
}

/* Frees the first segment. Its bytes go to `to`, unless that is NULL. */
static void segment_remove(struct held_replies *h, struct outbuf *to)
{
    struct held_segment *segment = h->first;
    bytes_add(h, -(int64_t)(sizeof(*segment) + segment->out.mem_bytes));
    h->sealed_len -= segment->out.len;
    if (to)
        outbuf_splice(to, &segment->out);
    outbuf_clear(&segment->out);
    h->first = segment->next;
    free(segment);
    if (h->first)
        return;
    LIST_REMOVE(h, waiting_link);
    gauge_add(&held_table_of(h->session->worker)->clients, -1);
}

void held_replies_release(struct held_replies *h)
{
    struct session *s = h->session;
    /* After PSYNC, the bytes would arrive in the middle of the replication stream. */
    bool sends = s->stream && !(s->flags & SESSION_REPLICA);
    segment_remove(h, sends ? &s->stream->out : NULL);
    if (!sends)
        session_close(s, false);
}

static const struct park_reason for_held_replies = {.postpones = true};

void held_replies_flush(struct held_replies *h)
{
    struct session *s = h->session;
    if (s->park_reason == &for_held_replies)
        session_unpark(s);
    if (!h->first && !h->parked.scope && !h->discards && s->stream) {
        outbuf_splice(&s->stream->out, &h->open);
        s->reply.out = &s->stream->out;
        held_replies_free(s);
    }
    session_flush(s);
}

void held_replies_throttle(struct held_replies *h)
{
    session_park(h->session, &for_held_replies, NULL);
}

/* ---- the list `written` ---- */

void held_replies_written(struct session *s)
{
    struct held_replies *h = held_replies_of(s);
    bool unparked = h->parked.scope && !session_is_suspended(s);
    if (h->written || h->discards || (h->open.len == 0 && !h->open.failed && !unparked))
        return;
    h->written = true;
    LIST_INSERT_HEAD(&held_table_of(s->worker)->written, h, written_link);
}

static void written_remove(struct held_replies *h)
{
    if (h->written)
        LIST_REMOVE(h, written_link);
    h->written = false;
}

struct held_replies *held_table_take_written(struct held_table *t)
{
    struct held_replies *h = LIST_FIRST(&t->written);
    if (h)
        written_remove(h);
    return h;
}

/* ---- the end ---- */

static void segments_drop(struct held_replies *h)
{
    while (h->first)
        segment_remove(h, NULL);
    written_remove(h);
}

/* The open output stays until the session is freed: a running command may still truncate it. */
void session_close_dropping_held(struct session *s)
{
    if (session_is_gated(s)) {
        struct held_replies *h = held_replies_of(s);
        h->discards = true;
        segments_drop(h);
    }
    if (!(s->flags & SESSION_CLOSING))
        session_close(s, true);
}

bool held_replies_linger(struct session *s)
{
    const struct held_replies *h = held_replies_of(s);
    if (!s->stream || !(s->flags & SESSION_CLOSE_AFTER_REPLY) || h->discards)
        return false;
    held_replies_written(s);
    return h->first || h->open.len > 0;
}

void held_replies_free(struct session *s)
{
    struct held_replies *h = held_replies_of(s);
    segments_drop(h);
    outbuf_clear(&h->open);
    chain_table_remove(&held_table_of(s->worker)->by_id, &h->by_id);
    s->output_watch &= ~OUTPUT_WATCH_HELD;
    free(h);
}
