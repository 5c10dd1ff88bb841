#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "array_grow.h"
#include "cluster_core.h"
#include "reserve.h"

struct cluster_action *cluster_emit(struct cluster *c, enum cluster_action_kind kind)
{
    struct cluster_actions *out = c->out;
    if (out->count == out->size) {
        out->size = out->size ? out->size * 2 : 16;
        out->items = must_realloc(out->items, out->size * sizeof(*out->items));
    }
    struct cluster_action *action = &out->items[out->count++];
    memset(action, 0, sizeof(*action));
    action->kind = kind;
    return action;
}

static void log_emit(struct cluster *c, enum log_level level, bool alarm, const char *format,
                     va_list args)
{
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_LOG);
    action->log.level = level;
    action->log.alarm = alarm;
    vsnprintf(action->log.text, sizeof(action->log.text), format, args);
}

void cluster_log(struct cluster *c, enum log_level level, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    log_emit(c, level, false, format, args);
    va_end(args);
}

void cluster_alarm(struct cluster *c, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    log_emit(c, LOG_LEVEL_WARNING, true, format, args);
    va_end(args);
}

void cluster_send(struct cluster *c, cluster_link_id link, struct cluster_frame *frame)
{
    const struct cluster_link *l = cluster_link_find(c, link);
    if (!l || !l->up)
        return;
    unsigned type = bus_load16(frame->bytes + BUS_AT_TYPE);
    CHECK(type < BUS_TYPE_COUNT);
    c->counts.sent[type]++;
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_SEND);
    action->send.link = link;
    action->send.frame = frame;
    frame->refs++;
}

void cluster_send_take(struct cluster *c, cluster_link_id link, struct cluster_frame *frame)
{
    cluster_send(c, link, frame);
    cluster_frame_put(frame);
}

void cluster_send_durable(struct cluster *c, cluster_link_id link, struct cluster_frame *frame,
                          uint64_t ticket)
{
    if (ticket <= c->ticket_durable) {
        cluster_send(c, link, frame);
        return;
    }
    if (c->held_count == CLUSTER_HELD_MAX)
        return; /* as if it were lost: the other side asks again */
    c->held = array_grow(c->held, c->held_count, sizeof(*c->held));
    c->held[c->held_count++] = (struct cluster_held){ticket, link, frame};
    frame->refs++;
}

void cluster_message_send(struct cluster *c, const struct cluster_node *to,
                          enum cluster_message type, struct slice payload)
{
    const struct cluster_link *link = cluster_link_to(to);
    bool detours = cluster_detour_carries(type) && cluster_detour_is_needed(c, to);
    if ((!link && !detours) || to->handover.unable)
        return;
    struct cluster_frame *frame = cluster_build_module(c, type, payload);
    if (link)
        cluster_send(c, link->id, frame);
    if (detours)
        cluster_detour_send(c, to, frame, 0);
    cluster_frame_put(frame);
}

void cluster_held_release(struct cluster *c)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < c->held_count; i++) {
        if (c->held[i].ticket > c->ticket_durable) {
            c->held[kept++] = c->held[i];
            continue;
        }
        cluster_send(c, c->held[i].link, c->held[i].frame);
        cluster_frame_put(c->held[i].frame);
    }
    c->held_count = kept;
}

void cluster_held_drop(struct cluster *c, cluster_link_id link)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < c->held_count; i++) {
        if (link == 0 || c->held[i].link == link)
            cluster_frame_put(c->held[i].frame);
        else
            c->held[kept++] = c->held[i];
    }
    c->held_count = kept;
}

void cluster_ping_on(struct cluster *c, struct cluster_link *link, uint32_t random)
{
    struct cluster_node *n = link->node;
    unsigned type = BUS_PING;
    bool may_not_know_us = node_has(n, BUS_NODE_MEET) ||
                           (c->now_us >= n->meet_from_us && c->now_us < n->meet_until_us);
    if (may_not_know_us && link == n->link && !link->met) {
        type = BUS_MEET;
        link->met = true;
    }
    link->pinged = true;
    struct cluster_frame *frame = cluster_build_ping(c, type, n->dialect, random);
    /* A link's first message keeps its reserved fields (bus_reserved.h). The peer may be a Valkey
     * node, which may take the stamp for a wrong checksum unless it is zero. */
    if (!n->voters.able && !cluster_voters_explicit(c))
        bus_store64(frame->bytes + BUS_AT_VOTERS_STAMP, 0);
    cluster_send_take(c, link->id, frame);
    n->watch.pinged_us = c->now_us;
    n->watch.has_turn = false;
    if (n->ping_sent_us == 0)
        n->ping_sent_us = cluster_probe_counts_from_us(c, n);
    cluster_node_wake(c, n);
}

void cluster_ping(struct cluster *c, struct cluster_node *n, uint32_t random)
{
    struct cluster_link *link = cluster_link_to(n);
    if (link)
        cluster_ping_on(c, link, random);
    else if (n->ping_sent_us == 0 && n->pong_received_us != 0)
        n->ping_sent_us = c->now_us; /* it answered on its own link, which has ended since */
}

void cluster_broadcast(struct cluster *c, struct cluster_frame *frame)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        const struct cluster_link *link = cluster_link_to(n);
        if (link && !node_has(n, BUS_NODE_HANDSHAKE))
            cluster_send(c, link->id, frame);
    }
}

void cluster_broadcast_pong(struct cluster *c)
{
    if (c->config.spread == CLUSTER_SPREAD_RING)
        return;
    struct cluster_frame *frames[CLUSTER_DIALECTS] = {NULL};
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        const struct cluster_link *link = cluster_link_to(n);
        if (!link || node_has(n, BUS_NODE_HANDSHAKE))
            continue;
        if (!frames[n->dialect])
            frames[n->dialect] = cluster_build_ping(c, BUS_PONG, n->dialect, CLUSTER_GOSSIP_USUAL);
        cluster_send(c, link->id, frames[n->dialect]);
    }
    for (unsigned i = 0; i < count_of(frames); i++)
        if (frames[i])
            cluster_frame_put(frames[i]);
}
