#include <stdlib.h>
#include <string.h>
#include "cluster_core.h"
#include "reserve.h"

static void move_set(struct cluster *c, uint16_t **table, unsigned slot, struct cluster_node *n)
{
    uint16_t handle = n ? n->handle : 0;
    if (!*table) {
        if (handle == 0)
            return;
        *table = must_calloc(SLOTS, sizeof(**table));
    }
    uint16_t *at = &(*table)[slot];
    if (*at == handle)
        return;
    c->moving_count += handle != 0;
    c->moving_count -= *at != 0;
    *at = handle;
    c->up->open_slot_changed(c, handle != 0);
    c->view_want = CLUSTER_WANT_NOW;
    cluster_persist_soon(c);
}

struct cluster_node *cluster_slot_migrating(const struct cluster *c, unsigned slot)
{
    return c->migrating ? c->handles[c->migrating[slot]] : NULL;
}

struct cluster_node *cluster_slot_importing(const struct cluster *c, unsigned slot)
{
    return c->importing ? c->handles[c->importing[slot]] : NULL;
}

void cluster_slot_set_migrating(struct cluster *c, unsigned slot, struct cluster_node *to)
{
    move_set(c, &c->migrating, slot, to);
}

void cluster_slot_lose(struct cluster *c, unsigned slot)
{
    if (c->env.slot_key_count(c->env.ctx, slot) == 0 || bus_slot_get(c->lost, slot))
        return;
    bus_slot_set(c->lost, slot, true);
    c->lost_count++;
    c->lost_version = 0;
    c->lost_until_us = c->now_us + CLUSTER_QUIET_US;
}

void cluster_slot_keep(struct cluster *c, unsigned slot)
{
    if (!bus_slot_get(c->lost, slot))
        return;
    bus_slot_set(c->lost, slot, false);
    c->lost_count--;
}

void cluster_slot_set_importing(struct cluster *c, unsigned slot, struct cluster_node *from)
{
    if (from)
        cluster_slot_keep(c, slot);
    move_set(c, &c->importing, slot, from);
}

void cluster_slots_close_moves(struct cluster *c, const struct cluster_node *with)
{
    for (unsigned slot = 0; c->moving_count > 0 && slot < SLOTS; slot++) {
        const struct cluster_node *to = cluster_slot_migrating(c, slot);
        const struct cluster_node *from = cluster_slot_importing(c, slot);
        if (to && (!with || to == with))
            cluster_slot_set_migrating(c, slot, NULL);
        if (from && (!with || from == with))
            cluster_slot_set_importing(c, slot, NULL);
    }
}

static void slot_leaves(struct cluster *c, unsigned slot, struct cluster_node *n)
{
    c->assigned_count--;
    n->slot_count--;
    n->claim_hash = 0;
    if (n != c->self)
        return;
    cluster_slot_set_migrating(c, slot, NULL);
    cluster_self_changed(c);
}

static bool durably_ours(const struct cluster *c, unsigned slot)
{
    const struct cluster_image *image = cluster_image_sure(c);
    if (!node_is_primary(c->self) || !image->primary || !bus_slot_get(image->slots, slot))
        return false;
    return !c->persist_in_flight || bus_slot_get(c->in_flight.slots, slot);
}

static void before_note(struct cluster *c, unsigned slot, const struct cluster_node *old)
{
    const struct cluster_node *from = cluster_slot_importing(c, slot);
    if (!c->before) {
        c->before = must_calloc(SLOTS, sizeof(*c->before));
    }
    c->before[slot] = (struct cluster_before){old ? old->handle : 0, from ? from->handle : 0};
}

const struct cluster_before *cluster_slot_before(const struct cluster *c, unsigned slot)
{
    if (!c->before || c->slots[slot] != c->self->handle || durably_ours(c, slot))
        return NULL;
    return &c->before[slot];
}

void cluster_slots_before_end(struct cluster *c, const struct cluster_node *gone)
{
    if (!c->before)
        return;
    if (!gone && c->durable.generation == c->generation) {
        free(c->before);
        c->before = NULL;
    }
    for (unsigned slot = 0; gone && slot < SLOTS; slot++) {
        struct cluster_before *before = &c->before[slot];
        if (before->owner == gone->handle)
            before->owner = 0;
        if (before->importing == gone->handle)
            before->importing = 0;
    }
}

static void slot_comes(struct cluster *c, unsigned slot, struct cluster_node *n,
                       const struct cluster_node *old)
{
    c->assigned_count++;
    n->slot_count++;
    n->claim_hash = 0;
    if (n != c->self)
        return;
    before_note(c, slot, old);
    cluster_slot_set_importing(c, slot, NULL);
    cluster_slot_keep(c, slot);
    cluster_self_changed(c);
}

void cluster_slot_set(struct cluster *c, unsigned slot, struct cluster_node *n)
{
    struct cluster_node *old = cluster_slot_node(c, slot);
    bus_slot_set(c->unclaimed, slot, false);
    if (old == n)
        return;
    if (old)
        slot_leaves(c, slot, old);
    c->slots[slot] = n ? n->handle : 0;
    c->slots_generation++;
    if (n)
        slot_comes(c, slot, n, old);
    if (n && old && old->slot_count == 0 && node_has(old, BUS_NODE_FAIL)) {
        old->successor = n;
        old->succession = ++c->successions;
    }
    c->view_want = CLUSTER_WANT_NOW;
    c->health_want = true;
    cluster_persist_soon(c);
}

void cluster_slots_take_all(struct cluster *c, struct cluster_node *from, struct cluster_node *to)
{
    for (unsigned slot = 0; from->slot_count > 0 && slot < SLOTS; slot++)
        if (c->slots[slot] == from->handle)
            cluster_slot_set(c, slot, to);
}

void cluster_slots_of(const struct cluster *c, const struct cluster_node *n, uint8_t *bits)
{
    memset(bits, 0, BUS_SLOTS_SIZE);
    if (n->slot_count == 0)
        return;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (c->slots[slot] == n->handle)
            bus_slot_set(bits, slot, true);
}

/* A replica leaves the deletion to its primary, but takes it over if it is promoted before the
 * primary has had the time. */
static bool primary_has_deleted(const struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    return !primary || primary->data_received_us > c->lost_until_us + CLUSTER_QUIET_US;
}

void cluster_slots_delete_lost(struct cluster *c)
{
    if (c->lost_count == 0 || c->lost_version == 0 || c->view_settled < c->lost_version ||
        c->now_us < c->lost_until_us)
        return;
    if (!node_is_primary(c->self) && !primary_has_deleted(c))
        return;
    uint64_t keys = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (bus_slot_get(c->lost, slot) && node_is_primary(c->self)) {
            keys += c->env.slot_key_count(c->env.ctx, slot);
            cluster_emit(c, CLUSTER_ACTION_DELETE_SLOT)->slot = slot;
        }
    if (keys > 0)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Deleting %llu keys of %u slots that now belong to other nodes",
                    (unsigned long long)keys, c->lost_count);
    memset(c->lost, 0, sizeof(c->lost));
    c->lost_count = 0;
    c->lost_version = 0;
}

unsigned slots_common(const uint8_t *a, const uint8_t *b)
{
    for (unsigned i = 0; i < BUS_SLOTS_SIZE; i++)
        if (a[i] & b[i])
            return i * 8 + (unsigned)__builtin_ctz((unsigned)(a[i] & b[i]));
    return SLOTS;
}

uint32_t slots_owned(const struct cluster *c, const uint8_t *slots, const struct cluster_node *n)
{
    uint32_t count = 0;
    SLOTS_EACH(slot, slots)
    {
        count += c->slots[slot] == n->handle;
    }
    return count;
}
