#include <stdlib.h>
#include "bus_end.h"
#include "bus_reserved.h"
#include "check.h"
#include "log.h"
#include "metrics.h"

/* Frames above this are handed over as they lie in the framer, smaller ones are copied. */
#define COPY_MAX 16384
#define LOG_EVERY_US 1000000

/* ---- what may arrive, and when ---- */

static struct bus_limits limits_of(const struct bus_end *e)
{
    if (!e->known)
        return (struct bus_limits){BUS_STRANGER_FRAME_MAX, BUS_STRANGER_FRAME_MAX, false};
    return (struct bus_limits){BUS_FRAME_MAX, e->all->config.publish_max, false};
}

static size_t partial_bytes(const struct bus_end *e)
{
    return e->framer.given ? 0 : e->framer.len;
}

/* After each change of the framer, or of who is large. */
static void framer_count(struct bus_end *e)
{
    size_t now = e->all->large == e ? 0 : e->framer.size;
    e->all->bytes += now - e->framer_bytes;
    e->framer_bytes = now;
}

/* A part of a frame that is there already may always be completed, but for a second large one. */
static bool memory_allows(struct bus_end *e)
{
    struct bus_links *l = e->all;
    size_t partial = partial_bytes(e);
    if (partial == 0)
        return l->bytes < BUS_MEMORY_MAX;
    if (partial <= BUS_FRAME_MAX || l->large == e)
        return true;
    if (l->large || l->large_lent)
        return false;
    l->large = e;
    framer_count(e);
    return true;
}

static bool may_read(struct bus_end *e)
{
    if (!e->stream || e->connecting || e->waiting_count == BUS_WAITING_MAX ||
        (e->undecided && e->lent_count > 0))
        return false;
    /* Messages bypass control only when it has none of the link's, so let it catch up. */
    if (e->trusted && e->asked_count > 0)
        return false;
    /* While control sends, PONGs are put together and add nothing. */
    if (e->stream->out.len >= BUS_LINK_OUT_MAX && !bus_end_sends(e))
        return false;
    if (memory_allows(e))
        return true;
    if (!e->starved) {
        e->starved = true;
        TAILQ_INSERT_TAIL(&e->all->starved, e, in_starved);
    }
    return false;
}

/* ---- frames ---- */

/* len is that of the unpacked frame. Returns NULL if out of memory. */
static struct bus_frame *frame_new(struct bus_end *e, struct slice bytes, size_t len)
{
    struct bus_links *l = e->all;
    bool is_packed = bus_is_packed(bytes.data);
    bool take = !is_packed && len > COPY_MAX && e->framer.given;
    struct bus_frame *frame = malloc(sizeof(*frame) + (take ? 0 : len));
    if (!frame)
        return NULL;
    *frame = (struct bus_frame){.link = e->link,
                                .arrived_us = l->config.worker->now_us,
                                .large = l->large == e,
                                .bytes = frame->memory};
    if (is_packed && !bus_unpack(&e->packer, bytes, frame->bytes)) {
        free(frame);
        return NULL;
    }
    if (is_packed)
        free(bus_framer_give(&e->framer));
    else if (take)
        frame->bytes = bus_framer_give(&e->framer);
    else
        memcpy(frame->bytes, bytes.data, bytes.len);
    frame->message.frame = slice_from(frame->bytes, len);
    if (frame->large) {
        l->large = NULL;
        l->large_lent = true;
    } else {
        l->bytes += len;
    }
    framer_count(e);
    return frame;
}

void bus_frame_free(struct bus_links *l, struct bus_frame *frame)
{
    if (frame->large)
        l->large_lent = false;
    else
        l->bytes -= frame->message.frame.len;
    if (frame->bytes != frame->memory)
        free(frame->bytes);
    free(frame);
    bus_ends_feed(l);
}

static void inbox_put(struct bus_links *l, struct bus_frame *frame)
{
    frame->inbox_next = NULL;
    *(l->inbox ? &l->inbox_last->inbox_next : &l->inbox) = frame;
    l->inbox_last = frame;
}

/* Takes a client's message for delivery, if control need not be asked about it. */
static bool bypasses_control(struct bus_end *e, struct bus_frame *frame)
{
    struct bus_path *path = e->all->config.path;
    const struct bus_header *h = &frame->message.header;
    if (!e->trusted || e->asked_count > 0 || memcmp(h->sender, e->sender, BUS_NAME_SIZE) != 0)
        return false;
    atomic_fetch_add_explicit(h->type == BUS_PUBLISH ? &path->publish_received
                                                     : &path->shard_received,
                              1, memory_order_relaxed);
    atomic_store_explicit(&e->link->heard_us, frame->arrived_us, memory_order_relaxed);
    inbox_put(e->all, frame);
    return true;
}

static void frame_lend(struct bus_end *e, struct bus_frame *frame)
{
    struct bus_links *l = e->all;
    e->lent_count++;
    e->lent_bytes += frame->message.frame.len;
    frame->prev = NULL;
    frame->next = l->lent;
    if (frame->next)
        frame->next->prev = frame;
    l->lent = frame;
    bool from_client = bus_type_is_publish(frame->message.header.type);
    if (from_client && bypasses_control(e, frame))
        return;
    e->asked_count += from_client;
    /* Before the link stops for lent bytes, a later frame is lent whose return wakes the lcore. */
    bool has_room = e->lent_bytes < BUS_LINK_LENT_MAX / 2;
    frame->returns_lazily = e->known && has_room && bus_type_is_ping(frame->message.header.type);
    frame->repeats &= frame->returns_lazily;
    bus_frame_post(frame);
}

static void waiting_lend(struct bus_end *e)
{
    while (e->waiting_count > 0 && e->lent_bytes < BUS_LINK_LENT_MAX) {
        frame_lend(e, e->waiting[0]);
        e->waiting[0] = e->waiting[1];
        e->waiting_count--;
    }
}

/* A PING tells what the one before it told, and later. */
static bool supersedes(const struct bus_end *e, const struct bus_frame *frame)
{
    if (e->waiting_count == 0 || frame->message.header.type != BUS_PING)
        return false;
    return e->waiting[e->waiting_count - 1]->message.header.type == BUS_PING;
}

/* Remembers a PING's changing fields. Returns true if they are those of the previous PING. */
static bool ping_fields_repeat(struct bus_end *e, const struct bus_header *h)
{
    struct bus_ping_fields last = e->last_ping;
    e->last_ping = (struct bus_ping_fields){h->current_epoch, h->offset, h->records_digest};
    return memcmp(&last, &e->last_ping, sizeof(last)) == 0;
}

static void frame_accept(struct bus_end *e, struct bus_frame *frame, bool was_short)
{
    const struct bus_message *m = &frame->message;
    metric_inc(bus_frames_received);
    bus_end_heard(e);
    bus_packer_note(&e->packer, m);
    e->peer_is_foreign = !bus_header_is_ours(frame->bytes);
    if (m->header.type == BUS_PING || m->header.type == BUS_MEET)
        frame->answered = bus_end_answer(e, m);
    if (m->header.type == BUS_PING)
        frame->repeats = ping_fields_repeat(e, &m->header) && was_short && frame->answered;
    if (supersedes(e, frame)) {
        metric_inc(bus_pings_superseded);
        frame->repeats = false; /* it carries the news of the one that it replaces */
        bus_frame_free(e->all, e->waiting[e->waiting_count - 1]);
        e->waiting[e->waiting_count - 1] = frame;
        return;
    }
    CHECK(e->waiting_count < BUS_WAITING_MAX);
    e->waiting[e->waiting_count++] = frame;
    waiting_lend(e);
}

/* Ends the loan, and frees the frame. */
static void frame_done(struct bus_links *l, struct bus_frame *frame)
{
    struct bus_end *e = frame->link->lcore_state;
    if (frame->prev)
        frame->prev->next = frame->next;
    else
        l->lent = frame->next;
    if (frame->next)
        frame->next->prev = frame->prev;
    e->lent_count--;
    e->lent_bytes -= frame->message.frame.len;
    bus_frame_free(l, frame);
    waiting_lend(e);
    bus_end_ready(e);
    bus_end_release(e);
}

void bus_frame_back(struct bus_frame *frame, void *links)
{
    struct bus_links *l = links;
    struct bus_end *e = frame->link->lcore_state;
    CHECK(e);
    e->asked_count -= bus_type_is_publish(frame->message.header.type);
    if (frame->known && !e->known)
        bus_end_known(e);
    if (!frame->known || frame->refused)
        e->trusted = false;
    if (!frame->accepted || l->ended) {
        frame_done(l, frame);
        return;
    }
    e->trusted = true;
    memcpy(e->sender, frame->message.header.sender, BUS_NAME_SIZE);
    inbox_put(l, frame);
}

bool bus_links_deliver(struct bus_links *l)
{
    const struct bus_links_config *config = &l->config;
    unsigned count = 0;
    for (struct bus_frame *frame; (frame = l->inbox) != NULL; count++) {
        if (!l->ended && (count == BUS_ROUND_STEPS ||
                          !config->deliver(config->ctx, &frame->message, frame->arrived_us)))
            break;
        l->inbox = frame->inbox_next;
        frame_done(l, frame);
    }
    return count > 0;
}

/* ---- what is not to be believed ---- */

/* A line now and then: a peer decides how often it is at fault. */
static void complain(struct bus_end *e, const char *what, enum bus_reason why)
{
    struct bus_links *l = e->all;
    char peer[STREAM_NAME_SIZE];
    uint64_t now_us = l->config.worker->now_us;
    if (l->logged_us > 0 && now_us - l->logged_us < LOG_EVERY_US) {
        l->unlogged++;
        return;
    }
    e->stream->ops->name_peer(e->stream, peer);
    log_warning("Cluster bus: %s %s: %s (%u earlier protocol errors were not logged)", what, peer,
                bus_reason_text(why), l->unlogged);
    l->logged_us = now_us;
    l->unlogged = 0;
}

static void close_for(struct bus_end *e, enum bus_reason why)
{
    complain(e, "closed the link with", why);
    metric_inc(bus_frames_refused);
    metric_inc(bus_links_refused);
    bus_end_reset(e, STREAM_END_ABORTED);
}

static void drop_for(struct bus_end *e, enum bus_reason why)
{
    complain(e, "dropped a message from", why);
    metric_inc(bus_frames_refused);
    metric_inc(bus_frames_dropped);
    if (why == BUS_REASON_EPOCH)
        metric_inc(bus_epochs_refused);
}

static void bytes_classify(const struct bus_message *m, size_t wire_len)
{
    if (bus_type_is_publish(m->header.type))
        metric_add(bus_pubsub_bytes_received, wire_len);
    else if (m->header.type == BUS_MODULE && m->module.id != CLUSTER_MODULE_ID)
        metric_add(bus_module_bytes_received, wire_len);
}

/* One whole frame. The link may have ended afterwards. */
static void take_frame(struct bus_end *e, struct slice bytes)
{
    struct bus_limits limits = limits_of(e);
    enum bus_reason why = BUS_REASON_MEMORY;
    size_t len =
        bus_is_packed(bytes.data) ? bus_unpacked_length(&e->packer, bytes, &why) : bytes.len;
    struct bus_frame *frame = len > 0 ? frame_new(e, bytes, len) : NULL;
    if (!frame) {
        close_for(e, why);
        return;
    }
    enum bus_verdict v = bus_decode(slice_from(frame->bytes, len), &limits, &frame->message, &why);
    if (v == BUS_OK) {
        bytes_classify(&frame->message, bytes.len);
        frame_accept(e, frame, bytes.len == BUS_SHORT_SIZE);
        return;
    }
    frame->message.frame = slice_from(frame->bytes, len);
    bus_frame_free(e->all, frame);
    if (v == BUS_CLOSE)
        close_for(e, why);
    else if (v == BUS_DROP)
        drop_for(e, why);
    else
        metric_inc(bus_frames_ignored);
}

/* ---- the stream ---- */

/* Rejects an incoming link that starts with a TLS handshake, which bus_auth.h would have taken if
 * this node had a secret. Returns true if it did. */
static bool handshake_reject(struct bus_end *e, struct slice piece)
{
    constexpr uint8_t TLS_HANDSHAKE_RECORD = 22;
    char peer[STREAM_NAME_SIZE];
    if (e->heard || !e->link->inbound || e->framer.size > 0 ||
        piece.data[0] != TLS_HANDSHAKE_RECORD)
        return false;
    e->stream->ops->name_peer(e->stream, peer);
    bus_auth_failure_note(e->all, true, peer,
                          "the peer uses a cluster secret or tls-cluster, and this node does not");
    metric_inc(bus_links_refused);
    bus_end_reset(e, STREAM_END_ABORTED);
    return true;
}

/* A valid frame or a part of one, at most what is contiguous. False: nothing was there. */
static bool step(struct bus_end *e)
{
    struct slice piece = e->stream->ops->peek(e->stream), frame;
    struct slice rest = piece;
    struct bus_limits limits = limits_of(e);
    enum bus_reason why;
    if (piece.len == 0 || handshake_reject(e, piece))
        return false;
    enum bus_verdict v = bus_framer_take(&e->framer, &rest, &limits, &frame, &why);
    framer_count(e);
    metric_add(bus_bytes_received, piece.len - rest.len);
    e->undecided = v == BUS_CLOSE && why == BUS_REASON_TOO_LONG && !e->known && e->lent_count > 0;
    if (v == BUS_CLOSE && !e->undecided) {
        close_for(e, why);
        return false;
    }
    if (v == BUS_OK)
        take_frame(e, frame);
    else if (e->known)
        atomic_store_explicit(&e->link->heard_us, e->all->config.worker->now_us,
                              memory_order_relaxed);
    if (!e->stream)
        return false;
    e->stream->ops->consume(e->stream, piece.len - rest.len);
    return true;
}

bool bus_end_turn(struct bus_end *e, uint32_t *steps)
{
    for (uint32_t i = 0; i < BUS_TURN_STEPS && *steps > 0; i++, --*steps) {
        if (!may_read(e))
            return false;
        if (step(e))
            continue;
        if (e->stream && e->eof) {
            bus_end_rejection_note(e);
            bus_end_close(e);
        }
        return false;
    }
    return true;
}

void bus_end_read_end(struct bus_end *e, bool deliver)
{
    for (uint32_t i = 0; i < e->waiting_count; i++) {
        if (deliver)
            frame_lend(e, e->waiting[i]);
        else
            bus_frame_free(e->all, e->waiting[i]);
    }
    e->waiting_count = 0;
    bus_framer_free(&e->framer);
    bus_packer_free(&e->packer);
    if (e->all->large == e)
        e->all->large = NULL;
    framer_count(e);
    bus_ends_feed(e->all);
}
