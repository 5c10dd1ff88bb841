#include "cluster.h"
#include <stdlib.h>
#include <string.h>
#include "cluster_admin.h"
#include "cluster_election.h"
#include "cluster_gossip.h"
#include "cluster_print.h"
#include "cluster_step.h"
#include "open_slots.h"
#include "reserve.h"
#include "slot_jobs.h"
#include "sync.h"
#include "sync_ownership.h"
#include "site_spread.h"
#include "voters_change.h"
#include "voters_loss.h"

#define TICK_SHORTEST_US (10 * MS)

static const struct cluster_upcalls upcalls = {
    .node_linked = election_on_linked,
    .node_gone = election_on_gone,
    .shard_changed = sync_ownership_update,
    .role_changed = election_on_role,
    .promoted = open_slots_inherit,
    .open_slot_changed = open_slots_changed,
    .term_won = election_advance,
    .failover_force = manual_force,
    .failover_abandon = election_abandon,
    .claim = cluster_claim,
};

struct cluster *cluster_new(const struct cluster_config *config, const struct cluster_env *env,
                            const struct nodes_conf *saved, uint64_t seed)
{
    struct cluster *c = must_calloc(1, sizeof(*c));
    c->config = *config;
    c->env = *env;
    c->up = &upcalls;
    rng_seed(&c->rng, seed);
    char id[BUS_NAME_SIZE + 1];
    if (!saved) {
        cluster_id_random(c, id);
        c->self = cluster_node_add(c, id, BUS_NODE_MYSELF | BUS_NODE_MASTER);
    } else if (!cluster_load(c, saved)) {
        cluster_free(c);
        return NULL;
    }
    cluster_announce(c);
    cluster_self_init(c, !saved);
    if (!c->self->shard_id[0]) { /* new, or a file of 7.0 */
        cluster_id_random(c, id);
        cluster_node_set_shard_id(c, c->self, id);
    }
    election_init(c);
    return c;
}

void cluster_free(struct cluster *c)
{
    if (!c)
        return;
    election_fini(c);
    slot_jobs_free(c);
    open_slots_free(c);
    sync_free(c);
    cluster_held_drop(c, 0);
    for (uint32_t i = 0; i < c->pending_count; i++)
        free(c->pending[i].text);
    free(c->pending);
    free(c->held);
    free(c->forgotten);
    free(c->migrating);
    free(c->importing);
    free(c->before);
    free(c->site.summary.breaks);
    cluster_links_free(c);
    cluster_nodes_free(c);
    free(c);
}

/* What the file could not say: times are those of this process. */
static void first_step(struct cluster *c)
{
    c->started = true;
    c->records.version = c->wall_ms % (BUS_RECORD_VERSION_LIMIT / 2);
    cluster_record_changed(c, false);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_has(c->nodes[i], BUS_NODE_FAIL))
            c->nodes[i]->fail_us = c->now_us;
}

/* Of a sharded channel only our shard has subscribers. */
static bool hears(const struct cluster *c, const struct cluster_node *n, bool sharded)
{
    const struct cluster_node *primary = c->self->primary ? c->self->primary : c->self;
    return (!sharded || n == primary || n->primary == primary) && n != c->self &&
           !node_has(n, BUS_NODE_HANDSHAKE) && !n->arbiter;
}

bool cluster_shard_links(const struct cluster *c, cluster_link_id *ids, unsigned max,
                         unsigned *count)
{
    bool complete = true;
    *count = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (!hears(c, n, true))
            continue;
        if (!n->link || !n->link->up)
            complete &= node_has(n, BUS_NODE_FAIL | BUS_NODE_NOADDR);
        else if (*count < max)
            ids[(*count)++] = n->link->id;
        else
            complete = false;
    }
    return complete;
}

static void publish_out(struct cluster *c, const struct cluster_publish *publish)
{
    struct cluster_frame *frame = cluster_build_publish(c, publish);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (!hears(c, n, publish->sharded))
            continue;
        if (frame && n->link && n->link->up)
            cluster_send(c, n->link->id, frame);
        else if (!node_has(n, BUS_NODE_FAIL | BUS_NODE_NOADDR))
            c->counts.messages_unsent++;
    }
    if (frame)
        cluster_frame_put(frame);
}

static void replication_take(struct cluster *c, const struct cluster_replication *replication)
{
    bool had_data = cluster_offset_told(c) > 0;
    bool disk_failed = c->replication.disk_fails;
    c->replication = *replication;
    if (replication->disk_fails != disk_failed)
        cluster_announce(c);
    sync_on_replication(c, replication);
    /* Until the shell was told to follow our primary, it speaks of the one before: the offset of
     * another history says nothing. */
    const struct cluster_node *primary = c->self->primary;
    if (!node_is_primary(c->self) && (!primary || strcmp(primary->id, c->following_id) != 0))
        c->replication.synced = c->replication.restored = false;
    if (!c->replication.synced && !node_is_primary(c->self))
        c->replication.offset = 0;
    c->self->offset = c->replication.offset;
    /* Other nodes offer a replica to readers only once they have seen an offset above 0. */
    if (had_data != (cluster_offset_told(c) > 0)) {
        cluster_probe_unsettle(c);
        c->broadcast_want = true;
    }
    election_on_replication(c);
}

static void tick(struct cluster *c)
{
    bool stalled = cluster_tick_begin(c);
    cluster_self_speak(c);
    cluster_self_tick(c); /* first: whether this node is a primary counts below */
    cluster_gossip_tick(c, stalled);
    election_tick(c);
    if (election_next_us(c) < c->tick_next_us)
        c->tick_next_us = election_next_us(c);
    cluster_health_update(c);
    if (c->view_want == CLUSTER_WANT_TICK)
        c->view_want = CLUSTER_WANT_NOW;
    if (c->pong_stale_us != 0 && c->now_us >= c->pong_stale_us)
        c->pong_want = CLUSTER_WANT_NOW;
    if (c->tick_next_us < c->now_us + TICK_SHORTEST_US)
        c->tick_next_us = c->now_us + TICK_SHORTEST_US;
    c->tick_due_us = cluster_probe_rest_until_us(c);
    c->rests = c->tick_due_us > c->tick_next_us;
}

static void event_take(struct cluster *c, const struct cluster_event *event)
{
    switch (event->kind) {
    case CLUSTER_EVENT_TICK:
        tick(c);
        break;
    case CLUSTER_EVENT_LINK_UP:
        cluster_link_up(c, &event->link);
        break;
    case CLUSTER_EVENT_LINK_DOWN:
    case CLUSTER_EVENT_LINK_FAILED:
        cluster_link_down(c, &event->link);
        break;
    case CLUSTER_EVENT_FRAME:
        cluster_frame_take(c, &event->frame);
        break;
    case CLUSTER_EVENT_PERSISTED:
        cluster_self_persisted(c, &event->persisted);
        break;
    case CLUSTER_EVENT_SETTLED:
        cluster_self_settled(c, event->settled.version);
        break;
    case CLUSTER_EVENT_REPLICATION:
        replication_take(c, &event->replication);
        break;
    case CLUSTER_EVENT_PROBE_REPLICAS:
        election_replicas_probe(c);
        break;
    case CLUSTER_EVENT_STEP_DOWN:
        election_step_down(c);
        break;
    case CLUSTER_EVENT_STEP_DOWN_AGAIN:
        election_step_down_repeat(c);
        break;
    case CLUSTER_EVENT_PAUSED:
        election_on_paused(c, event->paused_offset);
        break;
    case CLUSTER_EVENT_ADMIN:
        cluster_admin_take(c, &event->admin);
        break;
    case CLUSTER_EVENT_PUBLISH:
        publish_out(c, &event->publish);
        break;
    case CLUSTER_EVENT_CONFIG:
        c->config = *event->config;
        cluster_node_wake(c, NULL);
        cluster_announce(c);
        break;
    case CLUSTER_EVENT_LOADED:
        cluster_slots_loaded(c);
        break;
    case CLUSTER_EVENT_SITE:
        site_event_take(c, &event->site);
        break;
    case CLUSTER_EVENT_MIGRATION:
        slot_jobs_event(c, &event->migration);
        break;
    }
}

void cluster_step(struct cluster *c, const struct cluster_event *event,
                  struct cluster_actions *actions)
{
    size_t first = actions->count;
    c->out = actions;
    c->event_us = event->now_us;
    if (event->now_us > c->now_us) {
        c->now_us = event->now_us;
        c->wall_ms = event->wall_ms;
    }
    if (!c->started)
        first_step(c);
    c->rests = false;
    cluster_stall_notice(c);
    slot_jobs_collect(c);
    event_take(c, event);
    voters_advance(c);
    voters_loss_advance(c, event->kind == CLUSTER_EVENT_TICK);
    slot_jobs_advance(c);
    open_slots_advance(c);
    sync_advance(c, event->kind != CLUSTER_EVENT_FRAME && event->kind != CLUSTER_EVENT_PUBLISH);
    if (c->health_want)
        cluster_health_update(c);
    site_advance(c, event->kind == CLUSTER_EVENT_TICK);
    cluster_self_flush(c, first);
    open_slots_send(c);
    c->out = NULL;
}

uint64_t cluster_next_us(const struct cluster *c)
{
    uint64_t next_us = election_next_us(c);
    if (c->jobs.due_us != 0 && c->jobs.due_us < next_us)
        next_us = c->jobs.due_us;
    if (c->sync.due_us != 0 && c->sync.due_us < next_us)
        next_us = c->sync.due_us;
    uint64_t tick_us = c->rests ? c->tick_due_us : c->tick_next_us;
    return next_us < tick_us ? next_us : tick_us;
}

/* ---- looking at it ---- */

const char *cluster_self_id(const struct cluster *c)
{
    return c->self->id;
}

const char *cluster_self_shard_id(const struct cluster *c)
{
    return c->self->shard_id;
}

bool cluster_is_primary(const struct cluster *c)
{
    return node_is_primary(c->self);
}

bool cluster_is_appointed(const struct cluster *c)
{
    return c->voters.appointed;
}

const struct site_summary *cluster_site(const struct cluster *c)
{
    return &c->site.summary;
}

bool cluster_state_ok(const struct cluster *c)
{
    return c->ok;
}

uint64_t cluster_current_epoch(const struct cluster *c)
{
    return c->current_epoch;
}

uint64_t cluster_config_epoch(const struct cluster *c)
{
    return node_shard_epoch(c->self);
}

uint32_t cluster_node_count(const struct cluster *c)
{
    return c->node_count;
}

const char *cluster_slot_owner(const struct cluster *c, unsigned slot)
{
    const struct cluster_node *n = cluster_slot_node(c, slot);
    return n ? n->id : NULL;
}

const char *cluster_primary_id(const struct cluster *c)
{
    return c->self->primary ? c->self->primary->id : NULL;
}

static void peer_fill(const struct cluster *c, const struct cluster_node *n,
                      struct cluster_peer *peer)
{
    memset(peer, 0, sizeof(*peer));
    peer->flags = n->flags;
    peer->config_epoch = n->config_epoch;
    peer->slot_count = n->slot_count;
    peer->report_count = cluster_report_count(c, n);
    peer->linked = n->link && n->link->up;
    memcpy(peer->ip, n->ip, sizeof(peer->ip));
    peer->port = n->port;
    peer->pport = n->pport;
    peer->cport = n->cport;
    peer->succeeds = n->election.succeeds;
    if (n->primary)
        memcpy(peer->primary_id, n->primary->id, sizeof(peer->primary_id));
}

bool cluster_peer_get(const struct cluster *c, const char *id, struct cluster_peer *peer)
{
    const struct cluster_node *n = cluster_node_find(c, id);
    if (n)
        peer_fill(c, n, peer);
    return n != NULL;
}

bool cluster_self_has_slots(const struct cluster *c)
{
    return node_has_slots(c->self);
}

bool cluster_successor_get(const struct cluster *c, struct cluster_peer *peer)
{
    const struct cluster_node *best = election_successor(c);
    if (best)
        peer_fill(c, best, peer);
    return best != NULL;
}

bool cluster_successor_is_known(const struct cluster *c)
{
    return election_successor_is_known(c);
}

const struct cluster_counts *cluster_counts_get(const struct cluster *c)
{
    return &c->counts;
}

void cluster_counts_add(struct cluster *c, const uint64_t *sent, const uint64_t *received)
{
    for (unsigned type = 0; type < BUS_TYPE_COUNT; type++) {
        c->counts.sent[type] += sent[type];
        c->counts.received[type] += received[type];
    }
}
