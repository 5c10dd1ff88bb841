#include "cluster_mail.h"
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "metrics.h"
#include "reserve.h"

struct cluster_publication *cluster_publication_new(struct slice channel, struct slice message,
                                                    bool sharded)
{
    struct cluster_publication *p = reserve_malloc(sizeof(*p) + channel.len + message.len);
    if (!p) { /* as when a link to another node is down */
        metric_inc(bus_publish_drops);
        return NULL;
    }
    *p = (struct cluster_publication){.sharded = sharded,
                                      .channel = slice_from(p->bytes, channel.len),
                                      .message = slice_from(p->bytes + channel.len, message.len)};
    memcpy(p->bytes, channel.data, channel.len);
    memcpy(p->bytes + channel.len, message.data, message.len);
    return p;
}

void cluster_publication_free(struct cluster_publication *p)
{
    if (p->charge > 0)
        atomic_fetch_sub_explicit(p->in_flight_bytes, p->charge, memory_order_relaxed);
    if (p->at_control)
        atomic_fetch_sub_explicit(p->at_control, 1, memory_order_release);
    free(p);
}
