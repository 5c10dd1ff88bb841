/* A model of replication for sim_sync.h: histories, partial and full resyncs, the stream and its
 * acknowledgements, and what a node has after a restart. The control thread connects and resyncs;
 * the lcores apply and acknowledge, also while the control thread is stalled. */
#include <string.h>
#include "check.h"
#include "sim_sync_state.h"

#define TICK_US (100 * MS)
#define RETRANSMIT_US (40 * MS)
#define ACK_PERIOD_US SECOND
#define LOAD_SHORTEST_US (20 * MS)
#define LOAD_LONGEST_US (400 * MS)
#define BACKLOG_MISS_PER_MILLE 100
#define SNAPSHOT_AGE_MAX 40 /* writes */

/* The values of SIM_REPLICATION items. */
enum { CONTROL_TICK, CONTROL_NOW };

/* ---- queues ---- */

static void queue_push(struct sync_queue *q, struct sync_packet packet)
{
    if (q->count < SYNC_QUEUE_MAX)
        q->count++;
    q->packets[(q->first + q->count - 1) % SYNC_QUEUE_MAX] = packet;
}

/* Takes the next packet that has arrived at `to`, or wakes that node when there may be one. */
static bool queue_take(struct sync_queue *q, const struct sim_node *from, struct sim_node *to,
                       struct sync_packet *packet)
{
    struct sim *sim = to->sim;
    struct sync_packet *next = &q->packets[q->first];
    if (q->count == 0 || next->at_us > sim->now_us)
        return false;
    if (sim_net_blocked(sim, from->index, to->index)) {
        next->at_us = sim->now_us + RETRANSMIT_US;
        sim_later(sim, to, SIM_STREAM, RETRANSMIT_US, 0);
        return false;
    }
    *packet = *next;
    q->first = (q->first + 1) % SYNC_QUEUE_MAX;
    q->count--;
    return true;
}

static void packet_send(struct sync_queue *q, struct sim_node *to, struct sync_packet packet,
                        uint64_t extra_us)
{
    struct sim *sim = to->sim;
    uint64_t delay_us = sim_net_delay(sim) + extra_us;
    if (sim_chance(sim, sim->loss_per_mille))
        delay_us += 200 * MS;
    packet.at_us = sim->now_us + delay_us;
    queue_push(q, packet);
    sim_later(sim, to, SIM_STREAM, delay_us, 0);
}

/* ---- data ---- */

static uint64_t id_new(struct sim *sim)
{
    return ++sim->sync->last_id;
}

static void head_set(struct sim_node *node, struct sim_write *head)
{
    uint32_t bit = 1u << node->index;
    sim_data_head_set(node, head);
    for (struct sim_write *w = head; w && !(w->held_by & bit); w = w->parent)
        w->held_by |= bit;
    if (head && sim_slot_shard(node->sim, head->slot) >= 0)
        node->keys[head->slot] = 1;
}

static void history_forget(struct sim_node *node)
{
    sync_of(node)->history = sync_of(node)->former_history = 0;
    node->replica.offset_base -= node->replica.offset;
    head_set(node, node->replica.head);
}

static void data_drop(struct sim_node *node)
{
    const struct sim_sync *sync = node->sim->sync;
    for (unsigned i = 0; i < sync->value_count; i++)
        node->keys[sync->values[i].slot] = 0;
    head_set(node, NULL);
    history_forget(node);
}

static void status_tell(struct sim_node *node)
{
    const struct sim_replica *r = &node->replica;
    const struct sync_node *s = sync_of(node);
    struct cluster_event event = {
        .kind = CLUSTER_EVENT_REPLICATION,
        .replication = {.offset = r->offset, .incarnation = s->incarnation}};
    if (node->sim->sync->progress && s->incarnation != 0) {
        event.replication.progress = sync_progress_of(r->head);
        if (s->incarnation == s->loaded_incarnation)
            event.replication.loaded_progress = s->loaded_progress;
    }
    if (r->following[0]) {
        event.replication.link_up = r->up;
        event.replication.synced = r->synced;
        event.replication.restored = !r->synced && s->restored && r->head;
        event.replication.loading = s->loading;
        event.replication.wants_resync = s->wants_resync;
        event.replication.contact_us = sim_node_clock(node, r->contact_us);
    }
    sync_of(node)->reported = !sync_is_starting(node);
    if (!s->reported)
        event.replication = (struct cluster_replication){.offset = r->offset};
    sim_shell_step(node, &event);
}

/* ---- the connection ---- */

static bool reaches(const struct sim_node *node, const struct sim_node *other)
{
    const struct sim *sim = node->sim;
    return other && other->running && other->freeze != SIM_PAUSED &&
           !sim_net_blocked(sim, node->index, other->index) &&
           !sim_net_blocked(sim, other->index, node->index);
}

/* Acknowledgements that are on their way still arrive. */
static void link_close(struct sim_node *node)
{
    struct sync_node *s = sync_of(node);
    if (node->replica.up)
        node->replica.contact_us = node->sim->now_us;
    if (s->loading)
        s->incarnation = id_new(node->sim);
    node->replica.up = s->link.open = s->loading = false;
    s->link.stream.count = 0;
}

static void replicas_drop(struct sim_node *primary)
{
    struct sim *sim = primary->sim;
    for (unsigned i = 0; i < sim->count; i++)
        if (sync_link_is_served(&sim->sync->nodes[i].link, primary))
            sim->sync->nodes[i].link.dropped = true;
}

void sync_stream_break(struct sim_node *node)
{
    sync_of(node)->link.dropped = true;
}

void sync_stream_acknowledge(struct sim_node *node)
{
    struct sync_link *link = &sync_of(node)->link;
    const struct sim_view *view = node->lcores[0].view;
    if (!node->replica.up || !view || view->view->sync.acknowledge_as == 0)
        return;
    link->ack_us = node->sim->now_us;
    packet_send(&link->acks, link->primary,
                (struct sync_packet){.incarnation = view->view->sync.acknowledge_as,
                                     .offset = node->replica.offset},
                0);
}

static void link_up(struct sim_node *node)
{
    struct sync_node *s = sync_of(node);
    if (s->history != s->link.history) {
        s->former_history = s->history;
        s->history = s->link.history;
        replicas_drop(node);
    }
    node->replica.up = node->replica.synced = true;
    node->replica.contact_us = node->sim->now_us;
    sync_stream_acknowledge(node);
    sim_later(node->sim, node, SIM_STREAM, 0, 0);
}

static bool can_continue(struct sim_node *node, const struct sim_node *primary)
{
    const struct sync_node *s = sync_of(node), *p = sync_of(primary);
    return s->history != 0 && (s->history == p->history || s->history == p->former_history) &&
           sync_log_has(primary->replica.head, node->replica.head) &&
           (node->replica.head == primary->replica.head ||
            !sim_chance(node->sim, BACKLOG_MISS_PER_MILLE));
}

static void full_resync_begin(struct sim_node *node, const struct sim_node *primary)
{
    struct sim *sim = node->sim;
    struct sync_node *s = sync_of(node);
    uint64_t takes_us = sim_random(sim, LOAD_SHORTEST_US, LOAD_LONGEST_US);
    sim_text(sim, node, "full resync from node %u", primary->index);
    sync_check_drop(node);
    s->incarnation = 0;
    s->loading = true;
    s->restored = node->replica.synced = false;
    data_drop(node);
    replicas_drop(node);
    node->replica.sync_head = primary->replica.head;
    s->link.loaded_us = sim->now_us + takes_us;
    sim_later(sim, node, SIM_REPLICATION, takes_us, CONTROL_NOW);
    sim->sync->totals->full_resyncs++;
}

static void full_resync_end(struct sim_node *node)
{
    struct sync_node *s = sync_of(node);
    s->loading = false;
    s->incarnation = id_new(node->sim);
    node->replica.offset_base = s->link.offset_base;
    head_set(node, node->replica.sync_head);
    sim_text(node->sim, node, "loaded: offset %llu, incarnation %llu",
             (unsigned long long)node->replica.offset, (unsigned long long)s->incarnation);
    link_up(node);
}

static bool refuses_psync(const struct sim_node *primary)
{
    const struct sim_view *view = primary->lcores[0].view;
    return view && view->view->sync.refusal == SYNC_REFUSAL_NOT_MEMBER;
}

static void link_open(struct sim_node *node, struct sim_node *primary)
{
    struct sim *sim = node->sim;
    struct sync_link *link = &sync_of(node)->link;
    if (!reaches(node, primary) || !sim_node_awake(primary) || !sync_of(node)->reported ||
        sync_is_starting(primary) || (primary->replica.following[0] && !primary->replica.up) ||
        refuses_psync(primary))
        return;
    bool partial = can_continue(node, primary);
    sync_of(node)->wants_resync = !partial && !sync_gate_may_drop(node);
    if (sync_of(node)->wants_resync)
        return;
    link->primary = primary;
    link->primary_life = primary->life;
    link->history = sync_of(primary)->history;
    link->offset_base = primary->replica.offset_base;
    link->open = true;
    link->dropped = link->acknowledged = false;
    link->acks.count = 0;
    if (!partial) {
        full_resync_begin(node, primary);
        return;
    }
    sim_text(sim, node, "partial resync from node %u", primary->index);
    sim->sync->totals->partial_resyncs++;
    packet_send(&link->stream, node, (struct sync_packet){.head = primary->replica.head},
                node->replica.lag_us);
    link_up(node);
}

static void control_run(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct sync_node *s = sync_of(node);
    struct sync_link *link = &s->link;
    if (!node->is_stock && s->incarnation != 0 && s->incarnation == cluster_sync_revoked(node->c))
        s->incarnation = id_new(sim);
    bool reached = link->open && reaches(node, link->primary);
    if (reached && !sync_link_is_served(link, link->primary))
        link_close(node);
    else if (reached && s->loading && sim->now_us >= link->loaded_us)
        full_resync_end(node);
    else if (reached && node->replica.up)
        node->replica.contact_us = sim->now_us;
    if (node->replica.following[0] && !link->open)
        link_open(node, sim_node_by_id(sim, node->replica.following));
    if (sim->now_us >= link->ack_us + ACK_PERIOD_US)
        sync_stream_acknowledge(node);
    status_tell(node);
    if (node->config.sync_switch_off &&
        !(cluster_is_primary(node->c) && cluster_sync_on(node->c))) {
        struct cluster_event event = {.kind = CLUSTER_EVENT_CONFIG, .config = &node->config};
        node->config.sync_switch_off = false;
        sim_shell_step(node, &event);
    }
}

/* ---- the lcores ---- */

static void head_send(struct sim_node *node)
{
    struct sim *sim = node->sim;
    for (unsigned i = 0; i < sim->count; i++) {
        struct sync_link *link = &sim->sync->nodes[i].link;
        if (link->open && sync_link_is_served(link, node))
            packet_send(&link->stream, &sim->nodes[i],
                        (struct sync_packet){.head = node->replica.head},
                        sim->nodes[i].replica.lag_us);
    }
}

void sim_stream_logged(struct sim_node *node)
{
    node->replica.head->held_by |= 1u << node->index;
    head_send(node);
}

static void lcore_run(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct sync_link *link = &sync_of(node)->link;
    struct sync_packet packet;
    bool applied = false;
    while (node->replica.up && queue_take(&link->stream, link->primary, node, &packet)) {
        CHECK(sync_log_has(packet.head, node->replica.head));
        head_set(node, packet.head);
        node->replica.contact_us = sim->now_us;
        applied = true;
    }
    if (applied) {
        head_send(node);
        sync_stream_acknowledge(node);
        /* The shell reports the offset promptly while a manual failover waits for it. */
        if (link->primary->running && link->primary->pausing)
            sim_later(sim, node, SIM_REPLICATION, MS, CONTROL_NOW);
    }
    for (unsigned i = 0; i < sim->count; i++) {
        link = &sim->sync->nodes[i].link;
        while (sync_link_is_served(link, node) &&
               queue_take(&link->acks, &sim->nodes[i], node, &packet))
            sync_gate_acknowledge(node, &sim->nodes[i], &packet);
    }
}

void sim_stream_item(struct sim_node *node, const struct sim_item *item)
{
    struct sim *sim = node->sim;
    if (item->what == SIM_STREAM) {
        lcore_run(node);
        return;
    }
    if (item->value == CONTROL_TICK)
        sim_later(sim, node, SIM_REPLICATION, TICK_US + rng_below(&sim->rng, 5 * MS), CONTROL_TICK);
    control_run(node);
}

/* ---- roles and restarts ---- */

void sim_stream_follow(struct sim_node *node, const char *id)
{
    struct sim_replica *r = &node->replica;
    struct sync_node *s = sync_of(node);
    bool first = s->follows_first;
    s->follows_first = false;
    if (strcmp(r->following, id) == 0 && !first)
        return;
    link_close(node);
    replicas_drop(node);
    memset(r->following, 0, sizeof(r->following));
    memcpy(r->following, id, strlen(id));
    r->contact_us = node->sim->now_us;
    r->synced = s->wants_resync = false;
    s->restored &= first;
    if (id[0])
        return;
    s->former_history = s->history;
    s->history = id_new(node->sim);
    node->sim->sync->totals->promotions++;
}

void sim_stream_started(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct sync_node *s = sync_of(node);
    if (s->incarnation == 0)
        s->incarnation = id_new(sim);
    if (sim_node_is_primary(node)) {
        s->former_history = s->history;
        s->history = id_new(sim);
    }
    /* sim_transfer.h expects the data at once. */
    bool slow = node->life > 0 && !sim->transfer && !node->is_stock && sim_chance(sim, 400);
    s->started_us = sim->now_us + (slow ? sim_random(sim, 0, 2 * sim_timeout_us(sim)) : 0);
    s->restored = !sim_node_is_primary(node);
    s->follows_first = s->restored && !node->replica.following[0];
    sim_text(sim, node, "starts with offset %llu, incarnation %llu",
             (unsigned long long)node->replica.offset, (unsigned long long)s->incarnation);
    head_set(node, node->replica.head);
    node->replica.contact_us = sim->now_us;
    sim_later(sim, node, SIM_REPLICATION, rng_below(&sim->rng, TICK_US), CONTROL_TICK);
    status_tell(node);
}

static enum sync_fate fate_choose(struct sim_node *node)
{
    struct sim *sim = node->sim;
    if (!sim_chance(sim, sim->sync->data_loss_per_mille))
        return FATE_WHOLE;
    /* The promise excludes a copy that is as new as the recorded progress. */
    if (sim->sync->progress && sync_recorded_progress(node) > 1 && sim_chance(sim, 500))
        return FATE_RESTORED;
    return (enum sync_fate)sim_random(sim, FATE_UNPROVEN, FATE_EMPTY);
}

void sync_stream_wipe(struct sim_node *node)
{
    sync_of(node)->incarnation = 0;
    data_drop(node);
}

void sim_stream_flush(struct sim_node *node)
{
    sync_of(node)->incarnation = id_new(node->sim);
    replicas_drop(node);
    data_drop(node);
    sync_of(node)->history = id_new(node->sim);
    sim_later(node->sim, node, SIM_REPLICATION, 0, CONTROL_NOW);
}

void sim_stream_stopped(struct sim_node *node, bool silent)
{
    static const char *const words[] = {"whole", "whole, but unproven", "old", "lost", "restored"};
    struct sim *sim = node->sim;
    struct sync_node *s = sync_of(node);
    enum sync_fate fate = fate_choose(node);
    struct sim_write *head = node->replica.head;
    sim_text(sim, node, "its data is %s", words[fate]);
    for (unsigned i = 0; i < sim->count && !silent; i++)
        if (sim->sync->nodes[i].link.open && sync_link_is_served(&sim->sync->nodes[i].link, node) &&
            !sim_net_blocked(sim, node->index, i))
            link_close(&sim->nodes[i]);
    link_close(node);
    memset(node->replica.following, 0, sizeof(node->replica.following));
    node->replica.synced = s->wants_resync = node->config.sync_switch_off = false;
    s->held_count = 0;
    s->lease_until_us = s->tenure = s->acknowledged_as = 0;
    memset(s->acks, 0, sizeof(s->acks));
    if (fate == FATE_RESTORED) {
        for (uint64_t end = sync_recorded_progress(node); sync_progress_of(head) >= end;)
            head = head->parent;
        s->restored_incarnation = s->incarnation;
        sim->sync->totals->restores++;
    } else if (fate != FATE_WHOLE && sim->sync->defect != SYNC_DEFECT_INCARNATION_KEPT) {
        s->incarnation = 0;
    }
    for (uint64_t n = fate == FATE_OLD ? sim_random(sim, 1, SNAPSHOT_AGE_MAX) : 0; n && head; n--)
        head = head->parent;
    head_set(node, head);
    if (fate == FATE_EMPTY)
        data_drop(node);
    s->loaded_incarnation = s->incarnation;
    s->loaded_progress = sync_progress_of(node->replica.head);
    /* An AOF has no replication ID and no offset. An RDB file may be older than this history. */
    if (sim_chance(sim, 500) || (int64_t)node->replica.offset < 0)
        history_forget(node);
    sync_check_electable(sim);
}
