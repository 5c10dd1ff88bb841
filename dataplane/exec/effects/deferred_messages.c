#include "deferred_messages.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "gate.h"
#include "reserve.h"

struct deferred_message {
    struct deferred_message *next;
    struct publication pub; /* points into bytes */
    bool own;
    uint8_t bytes[];
};

static struct slice copied(uint8_t *to, struct slice from)
{
    if (from.len > 0)
        memcpy(to, from.data, from.len);
    return slice_from(to, from.len);
}

void deferred_messages_add(struct deferred_messages *h, const struct publication *pub, bool own)
{
    struct deferred_message *m = malloc(sizeof(*m) + pub->channel.len + pub->message.len);
    bool lost = !m;
    if (!m)
        m = must_malloc(sizeof(*m) + pub->channel.len);
    *m = (struct deferred_message){
        .own = own || lost, .pub.sharded = pub->sharded, .pub.lost = lost};
    m->pub.channel = copied(m->bytes, pub->channel);
    m->pub.message = copied(m->bytes + pub->channel.len, lost ? slice_str("") : pub->message);
    if (h->last)
        h->last->next = m;
    else
        h->first = m;
    h->last = m;
}

static void message_publish(struct worker *w, const struct deferred_message *m)
{
    if (gate_holds(w)) {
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
