#include "deferred_messages.h"
#include <stdlib.h>
#include "check.h"
#include "gate.h"
#include "reserve.h"

struct deferred_message {
    struct deferred_message *next;
    struct publication pub; /* points into bytes */
    bool own;
    uint8_t bytes[];
};

void deferred_messages_add(struct deferred_messages *h, const struct publication *pub, bool own)
{
    struct publication kept = *pub;
    struct deferred_message *m = malloc(sizeof(*m) + kept.channel.len + kept.message.len);
    kept.lost = !m;
    if (!m) {
        kept.message.len = 0;
        m = must_malloc(sizeof(*m) + kept.channel.len);
    }
    *m = (struct deferred_message){.own = own || kept.lost};
    publication_copy(&m->pub, m->bytes, &kept);
    if (h->last)
        h->last->next = m;
    else
        h->first = m;
    h->last = m;
}

static void message_publish(struct worker *w, const struct deferred_message *m)
{
    if (gate_holds_reads(w)) {
        (m->own ? gate_hold_event : gate_hold_publish)(w, &m->pub);
        return;
    }
    if (!m->own)
        publish_to_cluster(w, &m->pub);
    publish_own(w, &m->pub);
}

static void end(struct worker *w, struct deferred_messages *h)
{
    while (h->first) {
        struct deferred_message *m = h->first;
        h->first = m->next;
        if (w)
            message_publish(w, m);
        free(m);
    }
    h->last = NULL;
}

void deferred_messages_publish(struct worker *w, struct deferred_messages *h)
{
    end(w, h);
}

void deferred_messages_drop(struct deferred_messages *h)
{
    end(NULL, h);
}
