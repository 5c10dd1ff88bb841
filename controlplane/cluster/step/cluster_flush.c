/* Saves, publishes and then shows this node's changes, in the order that cluster_state.h describes.
 */
#include <string.h>
#include "cluster.h"
#include "cluster_election.h"
#include "cluster_print.h"
#include "cluster_records.h"
#include "cluster_step.h"

#define PERSIST_RETRY_US SECOND

void cluster_self_persisted(struct cluster *c, const struct cluster_event_persisted *event)
{
    if (!c->persist_in_flight || event->ticket != c->ticket_issued)
        return;
    c->persist_in_flight = false;
    if (event->ok) {
        c->ticket_durable = event->ticket;
        if (c->durable.generation != c->in_flight.generation || !c->identity_durable)
            c->view_want = CLUSTER_WANT_NOW;
        c->persist_retry_us = 0;
        if (!c->in_flight_void)
            c->durable = c->in_flight;
        cluster_slots_before_end(c, NULL);
        if (c->won_until_us && node_is_primary(c->self) && c->durable.primary)
            c->won_until_us = 0;
        c->identity_durable = c->durable.generation >= c->identity_generation;
        cluster_held_release(c);
    } else {
        cluster_alarm(c, "Cannot write cluster-config-file: this node does not vote or announce "
                         "changes of its epoch, role or slots until a write succeeds");
        c->persist_want = CLUSTER_WANT_NOW;
        c->persist_retry_us = c->now_us + PERSIST_RETRY_US;
        cluster_held_drop(c, 0);
    }
    cluster_pending_durable(c, event->ok);
    election_on_persisted(c, event->ticket, event->ok);
}

void cluster_self_settled(struct cluster *c, uint64_t version)
{
    if (version <= c->view_settled || version > c->view_version)
        return;
    c->view_settled = version;
    cluster_slots_delete_lost(c);
    cluster_pending_settled(c);
    election_on_settled(c);
}

/* The order to follow goes out once every lcore has stopped serving as a primary. */
static void follow_flush(struct cluster *c)
{
    if (c->shown.primary || node_is_primary(c->self) || !c->shown.primary_id[0])
        return;
    const struct cluster_node *n = cluster_node_find(c, c->shown.primary_id);
    if (!n || !n->ip[0] || n != c->self->primary)
        return;
    bool other = c->config.tls_replication != c->config.tls && n->pport;
    uint16_t port = other ? n->pport : n->port;
    if (strcmp(n->id, c->following_id) == 0 && strcmp(n->ip, c->following_ip) == 0 &&
        port == c->following_port)
        return;
    memcpy(c->following_id, n->id, sizeof(c->following_id));
    memcpy(c->following_ip, n->ip, sizeof(c->following_ip));
    c->following_port = port;
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_REPLICATE);
    memcpy(action->replicate.id, n->id, sizeof(n->id));
    memcpy(action->replicate.ip, n->ip, sizeof(n->ip));
    action->replicate.port = port;
    action->replicate.by_command = c->follow_by_command;
    action->replicate.resumes = c->won_abandoned && strcmp(n->id, c->won_from) == 0;
    c->follow_by_command = c->won_abandoned = false;
}

static void persist_flush(struct cluster *c)
{
    bool due = c->persist_want == CLUSTER_WANT_NOW ||
               (c->persist_want == CLUSTER_WANT_TICK && c->now_us >= c->persist_at_us);
    if (!due || c->persist_in_flight || c->now_us < c->persist_retry_us)
        return;
    cluster_image_take(c, &c->in_flight);
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_PERSIST);
    size_t len = 0;
    action->persist.text = cluster_save_text(c, &len);
    action->persist.len = len;
    action->persist.ticket = ++c->ticket_issued;
    c->persist_began_us = c->now_us;
    c->persist_in_flight = true;
    c->in_flight_void = false;
    c->persist_want = CLUSTER_WANT_NOT;
}

static void view_flush(struct cluster *c)
{
    if (c->view_want != CLUSTER_WANT_NOW)
        return;
    c->view_want = CLUSTER_WANT_NOT;
    c->view_version++;
    c->pong_want = CLUSTER_WANT_NOW; /* it shows the slots of the cluster and of the shard */
    cluster_emit(c, CLUSTER_ACTION_VIEW)->view = cluster_map_build(c);
    if (c->lost_count > 0 && c->lost_version == 0)
        c->lost_version = c->view_version;
}

/* Returns true if the settling image gives up a slot that a later change has durably regained. */
static bool settling_is_undone(const struct cluster *c)
{
    if (c->settling.generation == c->durable.generation)
        return false;
    for (size_t i = 0; i < BUS_SLOTS_SIZE; i++)
        if (c->shown.slots[i] & ~c->settling.slots[i] & c->durable.slots[i])
            return true;
    return false;
}

/* A change of ours that is durable is shown once the view that has it is settled, and told to all
 * unless it was a quiet one. */
static void shown_flush(struct cluster *c)
{
    /* The lcores serve such a slot again, so no header may give it up. */
    if (c->settling_version && settling_is_undone(c))
        c->settling_version = 0;
    while (c->settling_version || c->durable.generation != c->shown.generation) {
        bool telling = c->told_generation > c->shown.generation;
        if (!c->settling_version) {
            if (!telling && c->quiet_until_us != 0)
                return;
            c->settling = c->durable;
            c->settling_version = c->view_version;
        }
        if (c->view_settled < c->settling_version)
            return;
        c->shown = c->settling;
        c->settling_version = 0;
        c->pong_want = CLUSTER_WANT_NOW;
        c->broadcast_want |= telling;
        cluster_record_changed(c, telling);
        election_on_shown(c);
        if (c->jobs.active || c->handovers.list)
            slot_jobs_due(c, c->now_us);
    }
}

void cluster_self_speak(struct cluster *c)
{
    if (c->quiet_until_us == 0 || c->now_us < c->quiet_until_us || !c->identity_durable)
        return;
    c->quiet_until_us = 0;
    shown_flush(c);
}

/* Before all other actions of this step: an answer to PING is never older than what a frame of the
 * same step shows. */
static void pong_flush(struct cluster *c, size_t first)
{
    if (c->pong_want != CLUSTER_WANT_NOW)
        return;
    c->pong_want = CLUSTER_WANT_NOT;
    struct cluster_pong *pong = cluster_build_pong(c);
    c->pong_built_us = c->now_us;
    c->pong_stale_us = 0;
    pong->version = ++c->pong_version;
    cluster_emit(c, CLUSTER_ACTION_PONG);
    struct cluster_action *items = c->out->items;
    memmove(items + first + 1, items + first, (c->out->count - 1 - first) * sizeof(*items));
    memset(&items[first], 0, sizeof(items[first]));
    items[first].kind = CLUSTER_ACTION_PONG;
    items[first].pong = pong;
}

void cluster_self_flush(struct cluster *c, size_t first)
{
    persist_flush(c);
    if (!c->identity_durable)
        return;
    view_flush(c);
    cluster_pending_settled(c);
    shown_flush(c);
    follow_flush(c);
    records_flush(c);
    if (c->broadcast_want) {
        c->broadcast_want = false;
        cluster_broadcast_pong(c);
    }
    pong_flush(c, first);
}
