/* Sends clients' SPUBLISH messages on this lcore's links to the other nodes of the shard. */
#include <stdlib.h>
#include <string.h>
#include "bus_end.h"
#include "log.h"

struct shard_send {
    struct bus_send send; /* first */
    uint8_t bytes[];
};

static void count(_Atomic(uint64_t) *counter, int64_t delta)
{
    atomic_fetch_add_explicit(counter, (uint64_t)delta, memory_order_relaxed);
}

static uint64_t queued_bytes(const struct bus_end *e)
{
    return atomic_load_explicit(&e->link->shard_bytes, memory_order_relaxed);
}

static void queued_add(struct bus_end *e, int64_t bytes)
{
    count(&e->link->shard_bytes, bytes);
    count(&e->all->config.path->shard_bytes, bytes);
}

static uint64_t queue_max(const struct bus_end *e)
{
    return bus_queue_max(e->all->config.worker->config->cluster_link_sendbuf_limit_bytes);
}

/* For a link that is half full: returns true if its peer has taken bytes recently. */
static bool moves(const struct bus_end *e)
{
    uint64_t taken_us = atomic_load_explicit(&e->link->taken_ran_us, memory_order_relaxed);
    uint64_t since_us = taken_us > e->half_full_ran_us ? taken_us : e->half_full_ran_us;
    return e->all->ran_us < since_us + BUS_PORT_PATIENCE_US;
}

void bus_shard_leave(struct bus_end *e)
{
    if (e->in_shard)
        TAILQ_REMOVE(&e->all->shard, e, in_shard_list);
    e->in_shard = false;
}

static void shard_follow(struct bus_links *l)
{
    struct bus_end *e;
    uint64_t version = atomic_load_explicit(&l->config.shared->shard_version, memory_order_acquire);
    if (version == l->shard_version)
        return;
    l->shard_version = version;
    TAILQ_FOREACH(e, &l->all, in_all)
    {
        bus_shard_leave(e);
        e->in_shard = e->stream && atomic_load_explicit(&e->link->in_shard, memory_order_relaxed);
        if (e->in_shard)
            TAILQ_INSERT_TAIL(&l->shard, e, in_shard_list);
    }
}

/* The published PONG has the header that the control thread would write. Returns NULL if there is
 * none, or no memory. */
static struct shard_send *send_new(const struct bus_end *e, const struct cluster_publication *p)
{
    const struct bus_links_config *config = &e->all->config;
    const struct cluster_pong *pong = cluster_pong_get(config->shared);
    size_t len = bus_publish_size(p->channel, p->message, false);
    struct shard_send *s = pong ? malloc(sizeof(*s) + len) : NULL;
    if (!s)
        return NULL;
    s->send = (struct bus_send){
        .link = e->link, .data = s->bytes, .len = (uint32_t)len, .from_client = true, .own = true};
    uint8_t *body = s->bytes + BUS_HEADER_SIZE;
    memcpy(s->bytes, pong->plain, BUS_HEADER_SIZE);
    bus_store32(s->bytes + BUS_AT_TOTLEN, (uint32_t)len);
    bus_store16(s->bytes + BUS_AT_TYPE, BUS_PUBLISHSHARD);
    bus_store16(s->bytes + BUS_AT_COUNT, 0);
    bus_store64(s->bytes + BUS_AT_OFFSET, config->offset(config->ctx));
    bus_store16(s->bytes + BUS_AT_EXTENSIONS, 0);
    s->bytes[BUS_AT_MFLAGS] &= (uint8_t)~BUS_MFLAG_EXT_DATA;
    bus_store32(body + BUS_PUBLISH_CHANNEL_LEN, (uint32_t)p->channel.len);
    bus_store32(body + BUS_PUBLISH_MESSAGE_LEN, (uint32_t)p->message.len);
    memcpy(body + BUS_PUBLISH_DATA, p->channel.data, p->channel.len);
    memcpy(body + BUS_PUBLISH_DATA + p->channel.len, p->message.data, p->message.len);
    return s;
}

static void send_on(struct bus_end *e, const struct cluster_publication *p)
{
    struct bus_path *path = e->all->config.path;
    if (queued_bytes(e) <= queue_max(e) / 2) {
        e->half_full_ran_us = e->all->ran_us;
    } else if (queued_bytes(e) > queue_max(e) && !moves(e)) {
        metric_inc(bus_links_overrun);
        log_warning("Closing a cluster bus link: its send queue holds %llu bytes, the limit is "
                    "%llu (cluster-link-sendbuf-limit)",
                    (unsigned long long)queued_bytes(e), (unsigned long long)queue_max(e));
        bus_end_reset(e, STREAM_END_ABORTED);
    }
    struct shard_send *s = e->stream ? send_new(e, p) : NULL;
    if (!s) {
        count(&path->lost, 1);
        return;
    }
    count(&path->shard_sent, 1);
    queued_add(e, s->send.len);
    bus_send_take(&s->send, e->all);
}

void bus_shard_sent(struct bus_end *e, struct bus_send *send)
{
    queued_add(e, -(int64_t)send->len);
    if (send->dropped && !e->all->ended)
        count(&e->all->config.path->lost, 1);
    free(send);
}

void bus_shard_release(struct bus_links *l)
{
    const struct bus_end *e;
    if (l->withheld_bytes == 0)
        return;
    TAILQ_FOREACH(e, &l->shard, in_shard_list)
    {
        if (queued_bytes(e) > queue_max(e) / 2 && moves(e))
            return;
    }
    atomic_fetch_sub_explicit(l->withheld_from, l->withheld_bytes, memory_order_relaxed);
    l->withheld_bytes = 0;
}

/* The frames are queued at once, so that a later PUBLISH cannot overtake them. Only the charge is
 * kept while a link is behind. */
void bus_links_publish(struct bus_links *l, struct cluster_publication *p)
{
    shard_follow(l);
    if (TAILQ_EMPTY(&l->shard) && !l->ended)
        count(&l->config.path->lost, 1);
    for (struct bus_end *e = TAILQ_FIRST(&l->shard), *next; e != NULL; e = next) {
        next = TAILQ_NEXT(e, in_shard_list);
        send_on(e, p);
    }
    l->withheld_bytes += p->charge;
    l->withheld_from = p->in_flight_bytes;
    p->charge = 0;
    cluster_publication_free(p);
    bus_shard_release(l);
}
