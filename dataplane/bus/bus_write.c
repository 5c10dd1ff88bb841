#include "bus_end.h"
#include "bus_reserved.h"
#include "check.h"
#include "metrics.h"

static void append(struct bus_end *e, const uint8_t *data, size_t len)
{
    outbuf_append(&e->stream->out, data, len);
    metric_add(bus_bytes_sent, len);
}

/* Returns true if the frame's header does not go on this link as it is. */
static bool header_changes(const struct bus_end *e, struct slice frame)
{
    bool has_reserved = frame.len >= BUS_HEADER_SIZE && bus_header_is_ours(frame.data);
    return bus_packs(&e->packer, frame) || (e->peer_is_foreign && has_reserved);
}

/* Appends the frame's header in the form that the peer takes. The caller appends the rest of the
 * frame, whose length is returned. header is a copy of the frame's, which may be changed. */
static size_t append_header(struct bus_end *e, struct slice frame, uint8_t *header)
{
    uint8_t head[BUS_PACKED_HEAD_MAX];
    struct slice body = slice_from(frame.data + BUS_HEADER_SIZE, frame.len - BUS_HEADER_SIZE);
    if (e->peer_is_foreign)
        bus_reserved_clear(header);
    if (bus_packs(&e->packer, frame))
        append(e, head, bus_pack(&e->packer, header, &body, head));
    else
        append(e, header, BUS_HEADER_SIZE);
    return body.len;
}

/* ---- answering PING ---- */

static void append_pong(struct bus_end *e, struct slice pong)
{
    const struct bus_links_config *config = &e->all->config;
    uint8_t header[BUS_HEADER_SIZE];
    memcpy(header, pong.data, BUS_HEADER_SIZE);
    bus_patch_offset(header, config->offset(config->ctx));
    size_t rest = append_header(e, pong, header);
    append(e, pong.data + BUS_HEADER_SIZE, rest);
    e->all->answered = true;
    metric_inc(bus_pongs_sent);
}

/* NULL: nothing may be answered now. */
static const struct cluster_pong *pong_now(const struct bus_links *l)
{
    struct cluster_shared *shared = l->config.shared;
    const struct cluster_pong *pong = cluster_pong_get(shared);
    if (pong && cluster_lease_holds(shared, l->config.worker->now_us))
        return pong;
    metric_inc(bus_pongs_withheld);
    return NULL;
}

bool bus_end_answer(struct bus_end *e, const struct bus_message *m)
{
    const struct cluster_pong *pong = pong_now(e->all);
    if (!pong || !cluster_pong_answers(pong, m) || bus_sender_is_too_old(m))
        return false;
    if (bus_end_sends(e)) {
        e->pong_due = true;
        e->pong_dialect = cluster_peer_dialect(m);
        return true;
    }
    append_pong(e, cluster_pong_for(pong, m));
    e->stream->ops->kick(e->stream);
    return true;
}

static void answer_due(struct bus_end *e)
{
    const struct cluster_pong *pong = e->pong_due ? pong_now(e->all) : NULL;
    e->pong_due = false;
    if (pong)
        append_pong(e, cluster_pong_in(pong, e->pong_dialect));
}

/* ---- what control sends ---- */

bool bus_end_sends(const struct bus_end *e)
{
    return e->sending || e->frames.first || e->clients.first;
}

static void queue_put(struct bus_queue *queue, struct bus_send *send)
{
    send->next = NULL;
    if (queue->first)
        queue->last->next = send;
    else
        queue->first = send;
    queue->last = send;
}

/* What the cluster says to itself overtakes the messages of clients, however many wait. */
static struct bus_send *send_next(struct bus_end *e)
{
    struct bus_queue *queue = e->frames.first ? &e->frames : &e->clients;
    if (!e->sending && queue->first) {
        e->sending = queue->first;
        queue->first = e->sending->next;
        e->send_pos = 0;
    }
    return e->sending;
}

static void send_finish(struct bus_end *e, bool dropped)
{
    struct bus_send *send = e->sending;
    e->sending = NULL;
    e->send_pos = 0;
    send->dropped = dropped;
    if (send->own)
        bus_shard_sent(e, send);
    else
        bus_send_give_back(send);
}

/* Appends the header of the frame that is being sent, if it must be changed for this link. */
static void send_begin(struct bus_end *e, const struct bus_send *send)
{
    uint8_t header[BUS_HEADER_SIZE];
    struct slice frame = slice_from(send->data, send->len);
    if (!header_changes(e, frame))
        return;
    memcpy(header, frame.data, sizeof(header));
    e->send_pos = (uint32_t)(frame.len - append_header(e, frame, header));
    if (send->from_client)
        metric_add(bus_pubsub_bytes_sent, e->send_pos);
}

void bus_end_flush(struct bus_end *e)
{
    struct outbuf *out = &e->stream->out;
    const struct bus_send *send;
    if (!bus_end_sends(e))
        return;
    while (out->len < BUS_LINK_OUT_MAX && (send = send_next(e)) != NULL) {
        if (e->send_pos == 0)
            send_begin(e, send);
        size_t room = out->len < BUS_LINK_OUT_MAX ? BUS_LINK_OUT_MAX - out->len : 0;
        size_t left = send->len - e->send_pos;
        size_t take = left < room ? left : room;
        append(e, send->data + e->send_pos, take);
        if (send->from_client)
            metric_add(bus_pubsub_bytes_sent, take);
        e->send_pos += (uint32_t)take;
        if (take < left)
            break;
        send_finish(e, false);
        answer_due(e);
    }
    e->stream->ops->kick(e->stream);
}

void bus_send_take(struct bus_send *send, void *links)
{
    struct bus_end *e = send->link->lcore_state;
    CHECK(e);
    CHECK(!e->end_seen);
    queue_put(send->from_client ? &e->clients : &e->frames, send);
    if (!e->stream || e->connecting)
        bus_end_write_end(e);
    else
        bus_end_flush(e);
}

void bus_end_write_end(struct bus_end *e)
{
    while (send_next(e))
        send_finish(e, true);
    e->pong_due = false;
}
