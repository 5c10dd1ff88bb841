#include "catch_up.h"
#include <stdlib.h>
#include "delivery.h"
#include "hot.h"
#include "recent.h"
#include "reserve.h"
#include "worker.h"

struct source {
    struct recent_reader reader;
    const struct recent_message *next; /* NULL: no more */
    unsigned lcore;
};

struct sources {
    struct source all[LCORES_MAX];
    unsigned count;
    /* Later messages arrive by mail. Fetching one of them could put it before a message that caused
     * it, and that was added after its lcore had been read. */
    uint64_t until_us;
};

void catch_up_release(struct catch_up *c)
{
    if (c && --c->references == 0)
        free(c);
}

/* A request from this lcore's own queues is overtaken only by relayed messages, and by requests of
 * the turns in which it has waited. */
static uint64_t own_since_us(const struct worker *w, uint64_t horizon_us)
{
    if (deliveries_of(w)->relayed_us > horizon_us)
        return horizon_us;
    if (horizon_us < w->lag.last_turn_us)
        return w->lag.last_turn_us; /* that turn has deferred input */
    return w->lag.turn_us != 0 ? w->lag.turn_us : w->now_us;
}

/* Not inlined, because gcc rejects an inlined fence under ThreadSanitizer. */
static hot_noinline void sources_open(struct sources *sources, struct worker *w,
                                      uint64_t postponed_us)
{
    uint64_t horizon_us = lag_horizon_us(&w->lag), forwarded_us = lag_forwarded_us(&w->lag);
    if (postponed_us < forwarded_us)
        forwarded_us = postponed_us;
    uint64_t own_us = own_since_us(w, horizon_us);
    bool incomplete = false;
    sources->count = 0;
    sources->until_us = 0;
    atomic_thread_fence(memory_order_seq_cst); /* recent.h */
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        struct recent *recent = &w->node->workers[i]->recent;
        uint64_t newest_us = atomic_load_explicit(&recent->newest_us, memory_order_acquire);
        if (newest_us > sources->until_us)
            sources->until_us = newest_us;
    }
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        struct recent *recent = &w->node->workers[i]->recent;
        uint64_t since_us = i == w->id ? own_us : horizon_us;
        if (forwarded_us < since_us)
            since_us = forwarded_us;
        if (atomic_load_explicit(&recent->newest_us, memory_order_acquire) > since_us) {
            struct source *s = &sources->all[sources->count++];
            s->lcore = i;
            s->next = recent_open(&s->reader, recent, since_us);
        }
        incomplete |= atomic_load_explicit(&recent->missing_us, memory_order_relaxed) > since_us;
    }
    if (incomplete)
        metric_inc(pubsub_catch_up_gaps);
}

static struct publication publication_of(const struct recent_message *m)
{
    return (struct publication){.channel = slice_from(m->bytes, m->channel_len),
                                .message = slice_from(m->bytes + m->channel_len, m->message_len),
                                .sharded = m->sharded,
                                .lost = m->lost};
}

/* Returns the source with the oldest message, or NULL if none is left. */
static struct source *sources_oldest(struct sources *sources)
{
    struct source *oldest = NULL;
    for (struct source *s = sources->all; s < sources->all + sources->count; s++) {
        if (s->next && (!oldest || s->next->at_us < oldest->next->at_us))
            oldest = s;
    }
    return oldest;
}

/* Makes m, or the first wanted message after it, the source's next one. */
static void source_seek(struct source *s, const struct recent_message *m, uint64_t until_us,
                        const struct worker *w,
                        bool (*wants)(const struct worker *w, const struct publication *pub))
{
    for (s->next = NULL; m && m->at_us <= until_us; m = recent_next(&s->reader)) {
        const struct publication pub = publication_of(m);
        if (wants(w, &pub)) {
            s->next = m;
            return;
        }
    }
}

struct catch_up *catch_up_run(struct worker *w, uint64_t postponed_us,
                              bool (*wants)(const struct worker *w, const struct publication *pub))
{
    struct sources sources;
    struct catch_up *c = NULL;
    sources_open(&sources, w, postponed_us);
    for (unsigned i = 0; i < sources.count; i++)
        source_seek(&sources.all[i], sources.all[i].next, sources.until_us, w, wants);
    for (struct source *s; (s = sources_oldest(&sources)) != NULL;) {
        if (!c) {
            c = must_calloc(1, sizeof(*c) + w->node->lcore_count * sizeof(c->fetched[0]));
            c->references = 1;
        }
        struct publication pub = publication_of(s->next);
        pub.origin = (uint8_t)s->lcore;
        pub.sequence = c->fetched[s->lcore] = s->next->sequence;
        publish_fetched(w, &pub, s->next->publisher, c);
        source_seek(s, recent_next(&s->reader), sources.until_us, w, wants);
    }
    for (unsigned i = 0; i < sources.count; i++)
        recent_close(&sources.all[i].reader);
    return c;
}
