#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "numbers.h"
#include "open_slots.h"
#include "reserve.h"
#include "slot_handover.h"
#include "sync.h"

#define RESEND_US (100 * MS)
#define REMIND_US SECOND
#define SOURCES_US (60 * SECOND) /* plus the node timeouts that a slow failover can take */
#define SOURCES_TIMEOUTS 10

static void send_text(struct cluster *c, const struct cluster_node *to, enum cluster_message type,
                      struct slice text)
{
    if (to->handover.able)
        cluster_message_send(c, to, type, text);
}

/* ---- the primary ---- */

void open_slots_changed(struct cluster *c, bool opened)
{
    c->open.version++;
    c->open.opened |= opened;
    c->open.send_us = 0;
}

static const struct cluster_node *slot_peer(const struct cluster *c, unsigned slot)
{
    const struct cluster_node *to = cluster_slot_migrating(c, slot);
    return to ? to : cluster_slot_importing(c, slot);
}

static bool slot_is_open(const struct cluster *c, unsigned slot)
{
    return (c->migrating && c->migrating[slot]) || (c->importing && c->importing[slot]);
}

static void set_print(const struct cluster *c, struct text *text)
{
    unsigned ranges = 0, left = c->moving_count;
    text_try_printf(text, "%" PRIu64 " %" PRIu64, c->open.incarnation, c->open.version);
    for (unsigned slot = 0; slot < SLOTS && left > 0 && ranges < OPEN_SLOTS_RANGES_MAX; slot++) {
        if (!slot_is_open(c, slot))
            continue;
        const struct cluster_node *peer = slot_peer(c, slot);
        const struct cluster_node *to = cluster_slot_migrating(c, slot);
        unsigned first = slot;
        while (slot + 1 < SLOTS && slot_peer(c, slot + 1) == peer &&
               cluster_slot_migrating(c, slot + 1) == to)
            slot++;
        text_try_printf(text, " %u:%u:%s:%s", first, slot, to ? "to" : "from", peer->id);
        left -= slot + 1 - first;
        ranges++;
    }
}

/* A set with open slots is repeated, because a replica forgets it in a restart. */
static void set_send(struct cluster *c)
{
    /* A replica must receive a slot's new owner before it learns that the slot is closed. */
    if (!c->shown.primary || (!c->open.opened && c->told_generation > c->shown.generation))
        return;
    if (c->open.incarnation == 0)
        c->open.incarnation = c->wall_ms + 1;
    struct text text = {0};
    const struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));) {
        if (!n->handover.able || (c->moving_count == 0 && n->open.version == c->open.version))
            continue;
        if (text.len == 0)
            set_print(c, &text);
        if (!text.failed)
            send_text(c, n, OPEN_SLOTS_SET, slice_from(text.data, text.len));
    }
    free(text.data);
    c->open.opened = false;
    c->open.send_us = c->now_us + RESEND_US;
}

static void ack_take(struct cluster *c, struct cluster_node *sender, uint64_t incarnation,
                     uint64_t version)
{
    if (incarnation != c->open.incarnation || version > c->open.version) {
        /* The replica has the set of another primary, or of an earlier process. */
        open_slots_changed(c, false);
    } else if (version > sender->open.version) {
        sender->open = (struct open_slots_peer){.version = version};
    }
}

void open_slots_hold_reply(struct cluster *c, const struct cluster_admin *admin)
{
    struct cluster_pending *p = c->pending_count ? &c->pending[c->pending_count - 1] : NULL;
    if (!p || p->id != admin->id)
        return;
    p->open_version = c->open.version;
    p->open_until_us = c->now_us + OPEN_SLOTS_WAIT_MS * MS;
}

/* Returns a working replica that lacks this version of the set, or NULL. */
static struct cluster_node *laggard_find(const struct cluster *c, uint64_t version)
{
    struct cluster_node *n;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
        if (n->open.version < version && n->handover.able && !n->open.late &&
            !node_has(n, HANDOVER_EXCUSED))
            return n;
    return NULL;
}

static void replies_release(struct cluster *c)
{
    for (uint32_t i = 0; i < c->pending_count; i++) {
        struct cluster_pending *p = &c->pending[i];
        if (p->open_version == 0)
            continue;
        struct cluster_node *n;
        while ((n = laggard_find(c, p->open_version)) && c->now_us >= p->open_until_us) {
            n->open.late = true;
            cluster_log(c, LOG_LEVEL_WARNING,
                        "Replica %s has not confirmed CLUSTER SETSLOT in time. If it is promoted "
                        "now, it may not know which slots are open",
                        n->id);
        }
        if (!n || !node_is_primary(c->self))
            p->open_version = 0;
    }
}

/* ---- the replica ---- */

static void mirror_free(struct cluster *c)
{
    free(c->open.mirror.ranges);
    memset(&c->open.mirror, 0, sizeof(c->open.mirror));
}

static bool range_parse(struct slice text, struct open_range *range)
{
    uint64_t first, last;
    if (!parse_u64(handover_field_take(&text, ':'), &first) ||
        !parse_u64(handover_field_take(&text, ':'), &last) || first > last || last >= SLOTS)
        return false;
    struct slice direction = handover_field_take(&text, ':');
    range->importing = slice_equal(direction, slice_str("from"));
    if ((!range->importing && !slice_equal(direction, slice_str("to"))) ||
        text.len != BUS_NAME_SIZE)
        return false;
    range->first = (uint16_t)first;
    range->last = (uint16_t)last;
    memcpy(range->peer, text.data, BUS_NAME_SIZE);
    return true;
}

/* Replaces the mirror. Returns false, and changes nothing, for invalid text or without memory. */
static bool mirror_replace(struct cluster *c, struct slice text)
{
    struct open_range range, *ranges = NULL;
    uint32_t count = 0;
    for (struct slice rest = text; rest.data;)
        if (++count > OPEN_SLOTS_RANGES_MAX ||
            !range_parse(handover_field_take(&rest, ' '), &range))
            return false;
    if (count > 0 && !(ranges = calloc(count, sizeof(*ranges))))
        return false;
    for (uint32_t i = 0; i < count; i++)
        range_parse(handover_field_take(&text, ' '), &ranges[i]);
    mirror_free(c);
    c->open.mirror.ranges = ranges;
    c->open.mirror.count = count;
    memcpy(c->open.mirror.shard_id, c->self->shard_id, BUS_NAME_SIZE);
    return true;
}

/* Repeated while slots are open, so that a primary that has none replaces a stale mirror. */
static void ack_send(struct cluster *c)
{
    char text[2 * 21];
    snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64, c->open.mirror.incarnation,
             c->open.mirror.version);
    send_text(c, c->self->primary, OPEN_SLOTS_ACK, slice_str(text));
    c->open.send_us = c->now_us + REMIND_US;
}

/* Until a replica hears the target's claim, it binds a moved slot to its primary. If it were
 * promoted after the slot has been closed, it would serve the slot without its keys. */
static void moved_rebind(struct cluster *c, const uint8_t *claimed)
{
    for (uint32_t i = 0; i < c->open.mirror.count; i++) {
        const struct open_range *range = &c->open.mirror.ranges[i];
        struct cluster_node *target = range->importing ? NULL : cluster_node_find(c, range->peer);
        if (!target || target == c->self || !node_is_primary(target))
            continue;
        for (unsigned slot = range->first; slot <= range->last; slot++)
            if (cluster_slot_node(c, slot) == c->self->primary && !bus_slot_get(claimed, slot))
                cluster_slot_set(c, slot, target);
    }
}

static void set_take(struct cluster *c, uint64_t incarnation, uint64_t version, struct slice text,
                     const uint8_t *claimed)
{
    if (incarnation == c->open.mirror.incarnation && version < c->open.mirror.version)
        return;
    moved_rebind(c, claimed);
    if (!mirror_replace(c, text))
        return;
    c->open.mirror.incarnation = incarnation;
    c->open.mirror.version = version;
    ack_send(c);
}

/* The mirror outlives a failover to another replica, and a promotion that may yet be abandoned. */
static bool mirror_is_obsolete(const struct cluster *c)
{
    if (node_is_primary(c->self))
        return c->won_until_us == 0;
    return memcmp(c->open.mirror.shard_id, c->self->shard_id, BUS_NAME_SIZE) != 0 ||
           (c->self->primary && c->self->primary->handover.unable);
}

void open_slots_inherit(struct cluster *c)
{
    for (uint32_t i = 0; i < c->open.mirror.count; i++) {
        const struct open_range *range = &c->open.mirror.ranges[i];
        struct cluster_node *peer = cluster_node_find(c, range->peer);
        if (!peer || peer == c->self || node_has(peer, BUS_NODE_HANDSHAKE))
            continue;
        for (unsigned slot = range->first; slot <= range->last; slot++) {
            bool ours = cluster_slot_node(c, slot) == c->self;
            if (range->importing && !ours)
                cluster_slot_set_importing(c, slot, peer);
            else if (!range->importing && ours)
                cluster_slot_set_migrating(c, slot, peer);
        }
    }
    if (c->moving_count > 0)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Inherited %u open slots from the former primary. Complete their move, for "
                    "example with redis-cli --cluster fix",
                    c->moving_count);
}

/* ---- the other side of a move ---- */

static bool same_shard(const struct cluster_node *a, const struct cluster_node *b)
{
    return a->shard_id[0] && memcmp(a->shard_id, b->shard_id, BUS_NAME_SIZE) == 0;
}

void open_slots_imported(struct cluster *c, unsigned slot)
{
    if (!c->open.sources)
        c->open.sources = must_calloc(SLOTS, sizeof(*c->open.sources));
    c->open.sources[slot] = c->importing[slot];
    c->open.sources_until_us = c->now_us + SOURCES_US + SOURCES_TIMEOUTS * cluster_timeout_us(c);
}

bool open_slots_reclaimed(const struct cluster *c, unsigned slot,
                          const struct cluster_node *claimant)
{
    const struct cluster_node *source = c->open.sources ? c->handles[c->open.sources[slot]] : NULL;
    bool leaving = cluster_slot_migrating(c, slot) || c->jobs.active || handover_covers(c, slot);
    /* The source itself may have kept the slot if this shard's witnesses have never listed it. */
    bool is_unconfirmed = cluster_sync_on(c) && !sync_record_lists(sync_own_record(c), slot);
    return source && (source != claimant || is_unconfirmed) && same_shard(source, claimant) &&
           !same_shard(c->self, claimant) && !leaving;
}

/* Returns the primary that has replaced the target, or else the target. */
static struct cluster_node *target_successor(const struct cluster *c, struct cluster_node *target)
{
    if (!target->shard_id[0] || same_shard(target, c->self))
        return target;
    struct cluster_node *leader = handover_leader(c, target->shard_id);
    /* A working primary is never replaced: earlier versions can leave two shards with one ID. */
    bool outvoted =
        leader && node_has(target, BUS_NODE_FAIL) && leader->config_epoch > target->config_epoch;
    bool replaced = outvoted || (leader && !node_is_primary(target));
    return replaced ? leader : target;
}

static void peers_follow(struct cluster *c)
{
    struct cluster_node *target = NULL, *successor = NULL;
    for (unsigned slot = 0, left = c->moving_count; slot < SLOTS && left > 0; slot++) {
        if (!slot_is_open(c, slot))
            continue;
        left--;
        struct cluster_node *to = cluster_slot_migrating(c, slot);
        struct cluster_node *from = cluster_slot_importing(c, slot);
        struct cluster_node *owner = cluster_slot_node(c, slot);
        if (to && to != target) {
            target = to;
            successor = target_successor(c, to);
        }
        if (to)
            cluster_slot_set_migrating(c, slot, successor);
        else if (owner && owner != from && same_shard(from, owner))
            cluster_slot_set_importing(c, slot, owner);
    }
}

/* ---- events ---- */

void open_slots_message_take(struct cluster *c, struct cluster_node *sender,
                             const struct bus_message *m)
{
    struct slice rest = m->module.payload;
    uint64_t incarnation, version;
    bool set = m->module.type == OPEN_SLOTS_SET;
    if (!parse_u64(handover_field_take(&rest, ' '), &incarnation) ||
        !parse_u64(handover_field_take(&rest, ' '), &version))
        return;
    if (set && sender == c->self->primary && !m->header.replica_of)
        set_take(c, incarnation, version, rest, m->header.slots);
    else if (!set && sender->primary == c->self && node_is_primary(c->self))
        ack_take(c, sender, incarnation, version);
}

void open_slots_advance(struct cluster *c)
{
    if (c->open.mirror.count > 0 && mirror_is_obsolete(c))
        mirror_free(c);
    if (c->open.sources && (c->now_us >= c->open.sources_until_us || !node_is_primary(c->self))) {
        free(c->open.sources);
        c->open.sources = NULL;
    }
    /* Every change of a role or an owner asks for a new view. */
    if (c->moving_count > 0 && c->view_want == CLUSTER_WANT_NOW)
        peers_follow(c);
    replies_release(c);
}

void open_slots_free(struct cluster *c)
{
    mirror_free(c);
    free(c->open.sources);
}

void open_slots_send(struct cluster *c)
{
    if (c->now_us < c->open.send_us || !c->identity_durable)
        return;
    if (node_is_primary(c->self) && c->open.version != 0)
        set_send(c);
    else if (c->self->primary && c->open.mirror.count > 0)
        ack_send(c);
}
