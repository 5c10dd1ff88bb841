#include <stdlib.h>
#include <string.h>
#include "cluster_core.h"

#define PERSIST_LAZY_US (100 * MS)
#define PERSIST_LAZY_NODE_US MS /* a large file is written less often */

void cluster_image_take(const struct cluster *c, struct cluster_image *image)
{
    const struct cluster_node *primary = c->self->primary;
    memset(image, 0, sizeof(*image));
    image->generation = c->generation;
    image->primary = node_is_primary(c->self);
    if (primary)
        memcpy(image->primary_id, primary->id, sizeof(image->primary_id));
    memcpy(image->shard_id, c->self->shard_id, sizeof(image->shard_id));
    image->config_epoch = c->self->config_epoch;
    cluster_slots_of(c, c->self, image->slots);
}

const struct cluster_image *cluster_image_sure(const struct cluster *c)
{
    bool replica_soon = c->persist_in_flight && !c->in_flight.primary;
    return replica_soon ? &c->in_flight : &c->durable;
}

void cluster_self_init(struct cluster *c, bool is_new)
{
    c->generation = c->told_generation = 1;
    c->identity_durable = !is_new;
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    cluster_image_take(c, &c->durable);
    c->shown = c->durable;
    c->identity_generation = c->generation;
    if (is_new) {
        c->durable.generation = c->shown.generation = 0;
        cluster_persist_now(c);
    }
}

void cluster_self_changed(struct cluster *c)
{
    c->generation++;
    /* Nobody can be surprised while we are alone. */
    if (c->quiet && c->node_count > 1)
        c->quiet_until_us = c->now_us + CLUSTER_QUIET_US;
    else
        c->told_generation = c->generation;
    c->view_want = CLUSTER_WANT_NOW;
    c->health_want = true;
    cluster_persist_now(c);
}

uint64_t cluster_persist_now(struct cluster *c)
{
    c->persist_want = CLUSTER_WANT_NOW;
    return c->ticket_issued + 1;
}

uint64_t cluster_persist_ours(struct cluster *c)
{
    if (c->durable.generation == c->generation)
        return 0;
    if (c->persist_in_flight && !c->in_flight_void && c->in_flight.generation == c->generation)
        return c->ticket_issued;
    return cluster_persist_now(c);
}

void cluster_persist_soon(struct cluster *c)
{
    if (c->persist_want != CLUSTER_WANT_NOT)
        return;
    c->persist_want = CLUSTER_WANT_TICK;
    c->persist_at_us = c->now_us + PERSIST_LAZY_US + c->node_count * PERSIST_LAZY_NODE_US;
}

void cluster_self_follow(struct cluster *c, struct cluster_node *primary)
{
    struct cluster_node *self = c->self;
    CHECK(primary != self);
    if (node_is_primary(self)) {
        cluster_slots_take_all(c, self, NULL);
        cluster_slots_close_moves(c, NULL);
        self->flags &= (uint16_t) ~(BUS_NODE_MASTER | BUS_NODE_MIGRATE_TO);
        self->flags |= BUS_NODE_SLAVE;
    }
    cluster_node_link_primary(self, primary);
    c->won_abandoned = false;
    c->replication = (struct cluster_replication){.contact_us = c->replication.contact_us,
                                                  .disk_fails = c->replication.disk_fails};
    self->offset = 0;
    if (primary->shard_id[0])
        cluster_node_set_shard_id(c, self, primary->shard_id);
    c->up->role_changed(c);
    cluster_self_changed(c);
}

void cluster_self_promote(struct cluster *c, uint64_t epoch)
{
    struct cluster_node *self = c->self, *old = self->primary;
    cluster_node_set_primary(c, self);
    if (epoch)
        self->config_epoch = epoch;
    if (old)
        cluster_slots_take_all(c, old, self);
    c->up->promoted(c);
    for (unsigned slot = 0; c->lost_count > 0 && slot < SLOTS; slot++)
        if (handover_covers(c, slot))
            cluster_slot_keep(c, slot);
    c->lost_version = 0;
    c->lost_until_us = c->now_us + CLUSTER_QUIET_US;
    cluster_emit(c, CLUSTER_ACTION_REPLICATE_STOP);
    c->following_id[0] = 0;
    c->up->role_changed(c);
    cluster_self_changed(c);
}

void cluster_self_win(struct cluster *c, uint64_t epoch)
{
    const struct cluster_node *old = c->self->primary;
    memset(c->won_from, 0, sizeof(c->won_from));
    if (old)
        memcpy(c->won_from, old->id, sizeof(c->won_from));
    c->won_until_us = c->now_us + cluster_rejoin_us(c) / 2;
    cluster_self_promote(c, epoch);
}

void cluster_self_tick(struct cluster *c)
{
    cluster_slots_delete_lost(c);
    if (c->won_until_us == 0)
        return;
    if (!node_is_primary(c->self)) {
        c->won_until_us = 0;
        return;
    }
    if (c->now_us < c->won_until_us)
        return;
    struct cluster_node *old = cluster_node_find(c, c->won_from), *self = c->self;
    c->won_until_us = 0;
    if (!old || !node_is_primary(old))
        return; /* nobody to go back to */
    cluster_alarm(c, "Failover abandoned: the election was won, but cluster-config-file was not "
                     "saved in time. This node remains a replica; check the disk");
    cluster_slots_take_all(c, self, old);
    self->config_epoch = 0;
    c->in_flight_void = c->persist_in_flight;
    cluster_self_follow(c, old);
    c->won_abandoned = true;
}
