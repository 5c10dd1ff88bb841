/* A model of the lcores' reply gate (sync_gate.h), and the clients. Commands run at once. Each
 * reply waits until the replicas of its lcore's policy have acknowledged the end of the log. */
#include <string.h>
#include "sim_sync_state.h"
#include "sim_transfer.h"

static const struct sync_policy *policy_of(const struct sim_node *node, unsigned lcore)
{
    static const struct sync_policy off;
    const struct sim_view *view = node->lcores[lcore].view;
    return view ? &view->view->sync : &off;
}

static bool lease_is_valid(const struct sim_node *node)
{
    return sim_node_clock(node, node->sim->now_us) < sync_of(node)->lease_until_us;
}

bool sync_gate_leases(const struct sim_node *node, unsigned slot)
{
    for (unsigned i = 0; node->running && i < SIM_LCORES && lease_is_valid(node); i++) {
        const struct sync_policy *policy = policy_of(node, i);
        if (!policy->holds || sync_refuses_reads(policy->refusal))
            continue;
        unsigned entry = cluster_view_entry(node->lcores[i].view->view, slot);
        if (cluster_entry_is_ours(entry) && !(entry & CLUSTER_VIEW_HELD))
            return true;
    }
    return false;
}

bool sync_gate_may_drop(const struct sim_node *node)
{
    return node->is_stock || node->sim->sync->defect == SYNC_DEFECT_DROPS_UNASKED ||
           cluster_sync_may_drop(node->c);
}

/* ---- acknowledgements ---- */

static const struct sync_progress *ack_find(const struct sim_node *node, uint64_t tenure,
                                            uint64_t incarnation)
{
    const struct sync_progress *acks = sync_of(node)->acks;
    for (unsigned i = 0; i < node->sim->count; i++)
        if (acks[i].incarnation == incarnation && acks[i].tenure == tenure)
            return &acks[i];
    return NULL;
}

uint64_t sim_gate_log_end(void *node)
{
    return ((const struct sim_node *)node)->replica.offset;
}

bool sim_gate_acknowledged(void *node, uint64_t incarnation, uint64_t *offset)
{
    const struct sync_progress *ack = ack_find(node, sync_of(node)->tenure, incarnation);
    if (ack)
        *offset = ack->offset;
    return ack != NULL;
}

/* ---- held replies ---- */

static bool is_committed(const struct sim_node *node, const struct sync_policy *policy,
                         uint64_t offset)
{
    enum sim_sync_defect defect = node->sim->sync->defect;
    for (uint32_t i = 0; i < policy->replica_count && defect != SYNC_DEFECT_ACKS_IGNORED; i++) {
        const struct sync_progress *ack = ack_find(node, policy->tenure, policy->replicas[i]);
        if (offset > 0 && (!ack || ack->offset < offset))
            return false;
    }
    return lease_is_valid(node) || defect == SYNC_DEFECT_LEASE_IGNORED;
}

static unsigned refusal_rank(enum sync_refusal refusal)
{
    return sync_refuses_reads(refusal) ? 2 : refusal != SYNC_REFUSAL_NONE;
}

static void replies_release(struct sim_node *node)
{
    struct sync_node *s = sync_of(node);
    struct sim_sync *sync = node->sim->sync;
    unsigned kept = 0;
    for (unsigned i = 0; i < s->held_count; i++) {
        const struct sync_reply *reply = &s->held[i];
        const struct sync_policy *policy = policy_of(node, reply->lcore);
        bool ended = reply->tenure != policy->tenure ||
                     refusal_rank(policy->refusal) > refusal_rank(reply->refusal);
        if (ended && sync->defect != SYNC_DEFECT_TENURE_IGNORED)
            sync->totals->replies_dropped++;
        else if (!policy->holds || is_committed(node, policy, reply->offset))
            sync_check_reply(node, reply, policy->holds);
        else
            s->held[kept++] = *reply;
    }
    s->held_count = kept;
}

void sync_gate_acknowledge(struct sim_node *primary, const struct sim_node *replica,
                           const struct sync_packet *ack)
{
    sync_of(replica)->link.acknowledged = true;
    sync_of(primary)->acks[replica->index] =
        (struct sync_progress){policy_of(primary, 0)->tenure, ack->incarnation, ack->offset};
    replies_release(primary);
}

void sim_gate_published(struct sim_node *node, const struct cluster_view *view)
{
    const struct sync_policy *p = &view->sync;
    sync_of(node)->tenure = p->tenure;
    node->sim->sync->steps++;
    node->sim->sync->last_stepped = node;
    sim_text(node->sim, node, "policy: holds %d, refusal %d, tenure %llu, %u replicas, as %llu",
             p->holds, p->refusal, (unsigned long long)p->tenure, p->replica_count,
             (unsigned long long)p->acknowledge_as);
}

void sim_gate_seen(struct sim_node *node)
{
    struct sync_node *s = sync_of(node);
    if (s->acknowledged_as != policy_of(node, 0)->acknowledge_as) {
        s->acknowledged_as = policy_of(node, 0)->acknowledge_as;
        sync_stream_acknowledge(node);
    }
    /* A new tenure starts with the last acknowledgement of each open link. */
    for (unsigned i = 0; i < node->sim->count; i++) {
        const struct sync_link *link = &node->sim->sync->nodes[i].link;
        if (sync_link_is_served(link, node) && link->acknowledged)
            s->acks[i].tenure = policy_of(node, 0)->tenure;
    }
    sync_check_leases(node->sim);
    replies_release(node);
}

void sim_gate_stepped(struct sim_node *node)
{
    if (node->is_stock || cluster_sync_lease_us(node->c) == sync_of(node)->lease_until_us)
        return;
    sync_of(node)->lease_until_us = cluster_sync_lease_us(node->c);
    sync_check_leases(node->sim);
    replies_release(node);
}

/* ---- clients ---- */

static bool accepts(const struct sim_node *node, unsigned lcore, const struct sync_value *value,
                    bool write)
{
    enum sync_refusal refusal = policy_of(node, lcore)->refusal;
    if (sync_is_starting(node))
        return false;
    if (write ? refusal != SYNC_REFUSAL_NONE : sync_refuses_reads(refusal))
        return false;
    if (value->is_range)
        return sim_transfer_serves(node, value->range, lcore, write);
    return sim_shell_serves(node, lcore, value->slot) && !node->replica.following[0];
}

static void command_run(struct sim_node *node, struct sync_value *value, bool write)
{
    struct sim *sim = node->sim;
    struct sync_node *s = sync_of(node);
    unsigned lcore = (unsigned)rng_below(&sim->rng, SIM_LCORES);
    if (!accepts(node, lcore, value, write))
        return;
    if (s->held_count == SYNC_HELD_MAX) /* the client that has waited longest gives up */
        memmove(s->held, s->held + 1, --s->held_count * sizeof(*s->held));
    if (write && value->is_range) {
        sim_transfer_write(node, value->range);
    } else if (write) {
        node->keys[value->slot] = 1;
        sim_data_append(node, value->slot);
    }
    bool clean = !write && !value->is_range && sim_chance(sim, 500);
    s->held[s->held_count++] = (struct sync_reply){.value = value,
                                                   .state = node->replica.head,
                                                   .before = value->answered,
                                                   .tenure = policy_of(node, lcore)->tenure,
                                                   .offset = clean ? 0 : node->replica.offset,
                                                   .clean = clean,
                                                   .began_us = sim->now_us,
                                                   .refusal = policy_of(node, lcore)->refusal,
                                                   .lcore = lcore,
                                                   .write = write,
                                                   .promised = value->promised};
    replies_release(node);
}

/* A client tries every node. */
void sim_gate_client(struct sim *sim)
{
    struct sim_sync *sync = sim->sync;
    for (unsigned v = 0; v < sync->value_count; v++)
        for (unsigned i = 0; i < sim->count; i++) {
            struct sim_node *node = &sim->nodes[i];
            if (!node->running || node->replica.following[0])
                continue;
            command_run(node, &sync->values[v], sim_chance(sim, 500));
        }
    sim_later(sim, NULL, SIM_CLIENT, sim_random(sim, 1, sync->client_interval_us), 0);
}
