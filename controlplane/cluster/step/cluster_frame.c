/* A frame came: what Redis 7.0 does with each type, in its order. The decoder has checked its form;
 * here is decided whom we believe what. */
#include <string.h>
#include "cluster_election.h"
#include "cluster_gossip.h"
#include "cluster_records.h"
#include "cluster_step.h"
#include "open_slots.h"
#include "slot_handover.h"
#include "sync.h"
#include "sync_transfer.h"
#include "site_spread.h"
#include "voters_change.h"
#include "voters_loss.h"

#define PONG_FRESH_US (2 * SECOND)

static void answer(struct cluster *c, const struct cluster_event_frame *event)
{
    if (event->answered) {
        /* A gossip section must name other nodes next time. The header changes rarely. */
        bool gossips = cluster_peer_dialect(event->message) != CLUSTER_DIALECT_RECORDS;
        uint64_t stale_us = c->pong_built_us + (gossips ? CLUSTER_TICK_LONGEST_US : PONG_FRESH_US);
        if (c->pong_stale_us == 0 || stale_us < c->pong_stale_us)
            c->pong_stale_us = stale_us;
        return;
    }
    cluster_send_take(c, event->link,
                      cluster_build_ping(c, BUS_PONG, cluster_peer_dialect(event->message),
                                         CLUSTER_GOSSIP_USUAL));
}

/* A sign of life is as old as its arrival. Only a PING, PONG or MEET can refute a death that is
 * reported later, because the shell may give other messages a time after their arrival. */
static void life_take(const struct cluster *c, struct cluster_node *n, bool ping)
{
    if (c->event_us > n->data_received_us)
        n->data_received_us = c->event_us;
    if (c->event_us > n->evidence_us) {
        n->died_us = 0;
        if (ping)
            n->evidence_us = c->event_us;
    }
    n->heard = true;
    n->forgiven_us = 0;
}

static void pong_take(struct cluster *c, struct cluster_node *n)
{
    n->pong_received_us = c->event_us;
    n->ping_sent_us = 0;
    cluster_failure_clear(c, n);
}

/* While this node cannot connect to the peer, the peer's link carries the PINGs of both. */
static void peer_link_probe(struct cluster *c, struct cluster_link *link, unsigned type)
{
    struct cluster_node *n = link->node;
    bool own_link_works = n->link && n->link->up;
    if (type == BUS_PONG && link->pinged) {
        link->pinged = false;
        pong_take(c, n);
    } else if (!own_link_works && n->ping_sent_us != 0 && !link->pinged) {
        cluster_ping_on(c, link, CLUSTER_GOSSIP_USUAL);
    }
}

static void header_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    const struct bus_header *h = &m->header;
    bool late = cluster_header_is_late(c, sender, h);
    if (!late) {
        records_on_header(c, sender, h);
        cluster_role_take(c, sender, h);
    }
    exchange_on_ping(c, sender, h);
    cluster_claim_correct(c, sender, h);
    if (late)
        return; /* what it tells of others is old, too, and was told in another role */
    cluster_epoch_collision(c, sender);
    cluster_gossip_take(c, sender, m);
    cluster_extensions_take(c, sender, m);
}

static void ping_take(struct cluster *c, struct cluster_link *link, struct cluster_node *sender,
                      const struct cluster_event_frame *event)
{
    const struct bus_message *m = event->message;
    unsigned type = m->header.type;
    bool ours = !(link->id & CLUSTER_LINK_INBOUND);
    if (type != BUS_PONG) {
        if (sender || type == BUS_MEET)
            cluster_own_ip_learn(c, link, type == BUS_MEET);
        if (!sender && type == BUS_MEET)
            cluster_meet_take(c, link, m);
        answer(c, event);
    }
    if (ours && type == BUS_PONG) {
        if (!cluster_handshake_take(c, link, sender, m))
            return;
        if (!sender) {
            sender = link->node; /* it has its name now */
            life_take(c, sender, true);
            cluster_epoch_adopt(c, sender, &m->header);
        }
        pong_take(c, sender);
    }
    if (!sender)
        return;
    if (type == BUS_PING)
        cluster_watch_on_ping(c, sender);
    if (!ours && link->node == sender && m->header.record_version != 0)
        peer_link_probe(c, link, type);
    /* A primary that waits for its replicas sends no PONG, so a MEET is all that it receives from a
     * replica that has moved. */
    if (type != BUS_PONG && !ours)
        cluster_address_follow(c, sender, link, m);
    header_take(c, sender, m);
}

static void update_take(struct cluster *c, const struct bus_message *m)
{
    struct cluster_node *n = cluster_member_find(c, m->update.name);
    if (!n || n->config_epoch >= m->update.config_epoch)
        return;
    if (n == c->self) {
        cluster_log(c, LOG_LEVEL_WARNING, "Discarding UPDATE message about myself.");
        return;
    }
    cluster_epoch_tie_note(c, n, m->update.config_epoch);
    cluster_node_set_primary(c, n);
    n->config_epoch = m->update.config_epoch;
    cluster_persist_soon(c);
    cluster_claim(c, n, m->update.config_epoch, m->update.slots);
}

static void fail_take(struct cluster *c, const struct cluster_node *sender,
                      const struct bus_message *m)
{
    struct cluster_node *n = cluster_node_find(c, m->fail.name);
    if (n)
        cluster_fail_learnt(c, n, sender);
    else
        cluster_log(c, LOG_LEVEL_NOTICE, "Ignoring FAIL message from %s about an unknown node",
                    sender->id);
}

static void publish_take(struct cluster *c, const struct bus_message *m)
{
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_DELIVER);
    action->deliver.channel = m->publish.channel;
    action->deliver.message = m->publish.message;
    action->deliver.sharded = m->header.type == BUS_PUBLISHSHARD;
}

static cluster_message_handler module_take;

static void detour_take(struct cluster *c, struct cluster_node *relay, const struct bus_message *m)
{
    const struct bus_limits limits = {.frame_max = BUS_FRAME_MAX, .publish_max = BUS_FRAME_MAX};
    struct bus_message inner;
    enum bus_reason why;
    bool is_valid = bus_decode(m->module.payload, &limits, &inner, &why) == BUS_OK &&
                    inner.header.type == BUS_MODULE && inner.module.id == CLUSTER_MODULE_ID &&
                    cluster_detour_carries(inner.module.type);
    struct cluster_node *sender = is_valid ? cluster_member_find(c, inner.header.sender) : NULL;
    if (!sender || sender == c->self) {
        c->counts.frames_refused++;
        return;
    }
    sender->relayed_us = c->now_us;
    cluster_epoch_adopt(c, sender, &inner.header);
    module_take(c, sender, &inner);
}

static void module_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    switch (m->module.type) {
#define ROW(name, call)                                                 \
    case name: {                                                        \
        _Static_assert(name <= UINT8_MAX, #name " must fit in a byte"); \
        call;                                                           \
        break;                                                          \
    }
#define MESSAGE(name, number, handler) ROW(name, handler(c, sender, m))
#define SYNC_MESSAGE(name, number, handler) ROW(name, sync_message_take(c, sender, m, handler))
#include "cluster_messages.def"
    }
}

static void type_take(struct cluster *c, struct cluster_node *sender,
                      const struct cluster_event_frame *event)
{
    const struct bus_message *m = event->message;
    switch (m->header.type) {
    case BUS_FAIL:
        fail_take(c, sender, m);
        break;
    case BUS_PUBLISH:
    case BUS_PUBLISHSHARD:
        publish_take(c, m);
        break;
    case BUS_AUTH_REQUEST:
        handover_candidate_note(sender);
        /* Of the time when we stood still: it is repeated if it still counts. */
        if (!cluster_stall_pending(c))
            election_on_auth_request(c, sender, m);
        break;
    case BUS_AUTH_ACK:
        election_on_auth_ack(c, sender, m);
        break;
    case BUS_UPDATE:
        update_take(c, m);
        break;
    case BUS_MFSTART:
        handover_candidate_note(sender);
        election_on_mfstart(c, sender, event->link);
        break;
    case BUS_MODULE:
        if (!m->light && m->module.id == CLUSTER_MODULE_ID)
            module_take(c, sender, m);
        break;
    default:
        break;
    }
}

/* The node that the link is bound to, or that the header names; NULL: a stranger. */
static struct cluster_node *frame_sender(const struct cluster *c, const struct cluster_link *link,
                                         const struct bus_message *m)
{
    if (m->light)
        return link->node && !node_has(link->node, BUS_NODE_HANDSHAKE) ? link->node : NULL;
    return cluster_node_find(c, m->header.sender);
}

/* Another node than we connected to answers there: only a PONG tells us, the rest is not for us. */
static bool frame_is_mixed_up(const struct cluster_link *link, const struct cluster_node *sender,
                              const struct bus_message *m)
{
    return !(link->id & CLUSTER_LINK_INBOUND) && sender && link->node != sender &&
           m->header.type != BUS_PONG;
}

void cluster_frame_take(struct cluster *c, const struct cluster_event_frame *event)
{
    const struct bus_message *m = event->message;
    struct cluster_link *link = cluster_link_find(c, event->link);
    if (!link || !c->identity_durable)
        return;
    c->counts.received[m->header.type]++;
    struct cluster_node *sender = frame_sender(c, link, m);
    /* As in Redis, a cluster of one node learns its address by meeting itself. */
    if (sender == c->self && m->header.type == BUS_MEET && c->node_count == 1 + c->handshake_count)
        cluster_own_ip_learn(c, link, true);
    if ((sender == c->self && link->id & CLUSTER_LINK_INBOUND) ||
        (sender && node_has(sender, BUS_NODE_HANDSHAKE)) || frame_is_mixed_up(link, sender, m)) {
        c->counts.frames_refused++;
        return; /* our own words, an id that we made up, or not the node that we called */
    }
    if (!m->light && voters_exclude(c, link, m)) {
        c->counts.frames_refused++;
        return;
    }
    bool known = sender && sender != c->self;
    if (known && link->id & CLUSTER_LINK_INBOUND && !cluster_origin_allowed(c, sender, link, m)) {
        c->counts.frames_refused++;
        return;
    }
    bool ping = !m->light && bus_type_is_ping(m->header.type);
    /* A client's message has waited for all others: its header is old. */
    bool tells = !m->light && !bus_type_is_publish(m->header.type);
    bool expected = known && ((link->id & CLUSTER_LINK_INBOUND) || link->node == sender);
    if (known && expected) {
        if (!records_is_message(m))
            life_take(c, sender, ping);
        if (link->id & CLUSTER_LINK_INBOUND) {
            /* The first PING may belong to a handshake that the peer will give up. */
            if (link->node == sender) {
                sender->flags &= (uint16_t)~BUS_NODE_MEET;
                sender->awaits_introduction = false;
                sender->meet_until_us = 0;
            }
            cluster_link_bind(c, link, sender);
            if (tells)
                site_greet(c, sender);
        }
        if (tells) {
            cluster_epoch_adopt(c, sender, &m->header);
            voters_on_header(c, sender, link->id, &m->header);
            election_on_header(c, sender, m);
        }
    }
    if (ping)
        ping_take(c, link, sender, event);
    else if (known)
        type_take(c, sender, event);
    else
        c->counts.frames_from_strangers++;
}
