#include "cluster_messages.h"
#include "check.h"

void cluster_messages_init(struct cluster_messages *m,
                           bool (*deliver)(void *arg, const struct cluster_publish *message,
                                           uint64_t *asked_us),
                           void *arg)
{
    *m = (struct cluster_messages){.deliver = deliver, .arg = arg};
    m->out_end = &m->out;
    m->in_end = &m->in;
}

void cluster_messages_put(struct cluster_messages *m, struct cluster_publication *p)
{
    p->next = NULL;
    *m->out_end = p;
    m->out_end = &p->next;
}

struct cluster_publication *cluster_messages_pop(struct cluster_messages *m)
{
    struct cluster_publication *p = m->out;
    CHECK(p);
    m->out = p->next;
    if (m->out == NULL)
        m->out_end = &m->out;
    return p;
}

static bool deliver(const struct cluster_messages *m, struct bus_frame *frame)
{
    const struct bus_message *message = &frame->message;
    const struct cluster_publish publish = {.channel = message->publish.channel,
                                            .message = message->publish.message,
                                            .sharded = message->header.type == BUS_PUBLISHSHARD};
    return m->deliver(m->arg, &publish, &frame->asked_us);
}

void cluster_messages_received(struct cluster_messages *m, struct bus_frame *frame)
{
    /* A message queued after a waiting one counts its wait from its own arrival. */
    frame->asked_us = m->in != NULL ? frame->arrived_us : 0;
    if (m->in == NULL && deliver(m, frame))
        return;
    frame->kept = true;
    frame->behind = NULL;
    *m->in_end = frame;
    m->in_end = &frame->behind;
}

static void give_back(struct cluster_messages *m)
{
    struct bus_frame *frame = m->in;
    m->in = frame->behind;
    if (m->in == NULL)
        m->in_end = &m->in;
    bus_frame_give_back(frame);
}

void cluster_messages_deliver(struct cluster_messages *m)
{
    while (m->in != NULL && deliver(m, m->in))
        give_back(m);
}

void cluster_messages_drop(struct cluster_messages *m)
{
    while (m->out != NULL)
        cluster_publication_free(cluster_messages_pop(m));
    while (m->in != NULL)
        give_back(m);
}
