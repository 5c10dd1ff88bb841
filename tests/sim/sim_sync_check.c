/* The checks (40) to (46) of sim_sync.h. They see replies, frames, files and leases, and not the
 * inside of a state machine.
 *
 * A node "could win an election" if it is a member of a live record. A record is live until so
 * many of its witnesses have stored a newer one that every majority includes one of them. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "sim_check.h"
#include "sim_site.h"
#include "sim_sync_state.h"
#include "sim_transfer.h"
#include "sync.h"

/* ---- records ---- */

static const struct sync_register *register_of(const struct sim_node *node, const char *shard)
{
    const struct nodes_conf *conf = node ? node->disk.conf : NULL;
    for (uint32_t i = 0; conf && i < conf->register_count; i++)
        if (strcmp(conf->registers[i].shard, shard) == 0)
            return &conf->registers[i];
    return NULL;
}

static bool majority_lacks_newer(struct sim *sim, const struct sync_witnesses *witnesses,
                                 const struct sync_record *record)
{
    uint32_t count = 0, size = 0;
    for (uint32_t i = 0; i < witnesses->count; i++) {
        const struct sim_node *witness = sim_node_by_id(sim, witnesses->ids[i]);
        if (witness && sim->sync->written_off >> witness->index & 1)
            continue;
        size++;
        const struct sync_register *stored = register_of(witness, record->shard);
        count += witness && (!stored || sync_record_compare(&stored->record, record) <= 0);
    }
    return witnesses->count == 0 || count > size / 2;
}

static bool is_live(struct sim *sim, const struct sync_record *record)
{
    return majority_lacks_newer(sim, &record->witnesses, record) &&
           majority_lacks_newer(sim, &record->former, record);
}

static void record_trace(struct sim_node *node, const struct sync_record *record)
{
    struct sim *sim = node->sim;
    uint32_t members = 0, lists[2] = {0, 0};
    for (unsigned i = 0; i < sim->count; i++) {
        members |= (uint32_t)(sync_record_member(record, sim->nodes[i].id) != NULL) << i;
        lists[0] |= (uint32_t)sync_witnesses_has(&record->witnesses, sim->nodes[i].id) << i;
        lists[1] |= (uint32_t)sync_witnesses_has(&record->former, sim->nodes[i].id) << i;
    }
    sim_text(sim, node, "record %.4s %llu.%llu: on %d, members %#x, witnesses %#x, former %#x",
             record->shard, (unsigned long long)record->term.number,
             (unsigned long long)record->version, record->on, members, lists[0], lists[1]);
}

static bool members_equal(const struct sync_record *a, const struct sync_record *b)
{
    for (uint32_t i = 0; i < a->member_count; i++)
        if (!sync_record_has(b, a->members[i].id, a->members[i].incarnation))
            return false;
    return a->member_count == b->member_count;
}

static void record_note(struct sim_node *node, const struct sync_record *record)
{
    struct sim_sync *sync = node->sim->sync;
    for (size_t i = 0; i < sync->record_count; i++) {
        const struct sync_record *known = &sync->records[i];
        if (strcmp(known->shard, record->shard) != 0 || sync_record_compare(known, record) != 0)
            continue;
        if (!members_equal(known, record))
            sim_fail(node->sim, "(44) node %u stores another record with the same version",
                     node->index);
        return;
    }
    if (!is_live(node->sim, record))
        return;
    if (sync->record_count == sync->record_size) {
        sync->record_size = sync->record_size * 2 + 16;
        sync->records = realloc(sync->records, sync->record_size * sizeof(*record));
        CHECK(sync->records);
    }
    sync->records[sync->record_count++] = *record;
    sync->totals->joint_records += record->former.count > 0;
    record_trace(node, record);
}

void sim_sync_check_durable(struct sim_node *node)
{
    struct sim_sync *sync = node->sim->sync;
    const struct nodes_conf *conf = node->disk.conf;
    size_t kept = 0;
    for (uint32_t i = 0; i < conf->register_count; i++)
        if (conf->registers[i].record.term.number != 0)
            record_note(node, &conf->registers[i].record);
    for (size_t i = 0; i < sync->record_count; i++)
        if (is_live(node->sim, &sync->records[i]))
            sync->records[kept++] = sync->records[i];
    sync->record_count = kept;
    sync->steps++;
    sync->last_stepped = node;
    sync_check_electable(node->sim);
    if (node->sim->options.arbiter)
        site_check_quorums(node->sim);
}

const struct sync_record *sync_newest_record(const struct sim *sim, const char *shard)
{
    const struct sync_record *newest = NULL;
    for (size_t i = 0; i < sim->sync->record_count; i++) {
        const struct sync_record *record = &sim->sync->records[i];
        if (strcmp(record->shard, shard) == 0 &&
            (!newest || sync_record_compare(record, newest) > 0))
            newest = record;
    }
    return newest;
}

static bool is_member(const struct sync_record *record, const struct sim_node *node)
{
    const struct sync_node *s = sync_of(node);
    if (!record->on || !sync_record_has(record, node->id, s->incarnation))
        return false;
    /* A node that this record proves to be restored must notice. Check (46) fails otherwise. */
    return s->incarnation != s->restored_incarnation ||
           sync_record_member(record, node->id)->progress <= sync_progress_of(node->replica.head);
}

uint64_t sync_recorded_progress(const struct sim_node *node)
{
    const struct sim_sync *sync = node->sim->sync;
    uint64_t least = UINT64_MAX;
    for (size_t i = 0; i < sync->record_count; i++) {
        const struct sync_record *record = &sync->records[i];
        uint64_t progress = sync_record_has(record, node->id, sync_of(node)->incarnation)
                                ? sync_record_member(record, node->id)->progress
                                : UINT64_MAX;
        least = progress < least ? progress : least;
    }
    return least == UINT64_MAX ? 0 : least;
}

static bool is_electable(const struct sim_node *node, const char *shard)
{
    const struct sim_sync *sync = node->sim->sync;
    for (size_t i = 0; i < sync->record_count; i++)
        if (strcmp(sync->records[i].shard, shard) == 0 && is_member(&sync->records[i], node))
            return true;
    return false;
}

enum sync_survival sync_survival_of(struct sim *sim, const char *shard)
{
    const struct sync_record *newest = sync_newest_record(sim, shard);
    enum sync_survival survival = SURVIVAL_NONE;
    if (!newest || !newest->on)
        return SURVIVAL_SURE;
    for (unsigned i = 0; i < sim->count; i++) {
        if (is_member(newest, &sim->nodes[i]))
            return SURVIVAL_SURE;
        if (is_electable(&sim->nodes[i], shard))
            survival = SURVIVAL_POSSIBLE;
    }
    return survival;
}

void sync_check_loss_accepted(struct sim *sim, const char *shard)
{
    struct sim_sync *sync = sim->sync;
    for (unsigned i = 0; i < sync->value_count; i++) {
        struct sync_value *value = &sync->values[i];
        if (!value->is_range && strcmp(value->shard, shard) != 0)
            continue;
        value->answered = NULL;
        value->awaited |= value->promised;
        value->promised = false;
    }
}

/* ---- data ---- */

static void value_check_electable(struct sim *sim, const struct sync_value *value)
{
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        if (is_electable(node, value->shard) && !sync_log_has(node->replica.head, value->answered))
            sim_fail(sim, "(40) node %u could be elected, but lacks an answered write to slot %u",
                     i, value->slot);
    }
}

/* The shard that last answered for the range may have dissolved since. */
void sync_check_electable(struct sim *sim)
{
    const struct sim_sync *sync = sim->sync;
    for (unsigned i = 0; i < sync->value_count; i++)
        if (sync->values[i].promised && !sync->values[i].is_range)
            value_check_electable(sim, &sync->values[i]);
}

static void loss_check(struct sim_node *node, const struct sync_value *value, const char *how)
{
    if (value->promised && !value->is_range && is_electable(node, value->shard))
        sim_fail(node->sim, "(40) node %u could be elected, but %s", node->index, how);
}

void sync_check_drop(struct sim_node *node)
{
    const struct sim_sync *sync = node->sim->sync;
    for (unsigned i = 0; i < sync->value_count; i++)
        loss_check(node, &sync->values[i], "drops its data for a full resync");
}

void sim_sync_check_delete(struct sim_node *node, unsigned slot)
{
    const struct sim_sync *sync = node->sim->sync;
    for (unsigned i = 0; i < sync->value_count; i++)
        if (sync->values[i].slot == slot)
            loss_check(node, &sync->values[i], "deletes the keys of a slot");
}

void sync_check_leases(struct sim *sim)
{
    for (unsigned v = 0; v < sim->sync->value_count; v++) {
        const struct sync_value *value = &sim->sync->values[v];
        int holder = -1;
        for (unsigned i = 0; i < sim->count && value->promised; i++) {
            if (!sync_gate_leases(&sim->nodes[i], value->slot))
                continue;
            if (holder >= 0)
                sim_fail(sim, "(41) nodes %d and %u hold a lease on slot %u", holder, i,
                         value->slot);
            holder = (int)i;
        }
    }
}

/* ---- replies ---- */

static bool includes(const struct sync_value *value, const struct sim_write *state,
                     const struct sim_write *part)
{
    if (!value->is_range)
        return sync_log_has(state, part);
    const struct sim_keys *keys = state ? state->ranges[value->range].keys : NULL;
    const struct sim_keys *wanted = part ? part->ranges[value->range].keys : NULL;
    while (keys && wanted && keys->depth > wanted->depth)
        keys = keys->parent;
    return !wanted || keys == wanted;
}

static void promise_check(struct sim_node *node, const struct sync_reply *reply, bool held)
{
    struct sim *sim = node->sim;
    unsigned slot = reply->value->slot;
    int copies = reply->write ? __builtin_popcount(reply->state->held_by) : 0;
    if (!held && reply->write)
        sim_fail(sim, "(43) node %u answers a write to slot %u asynchronously", node->index, slot);
    if (reply->write && copies <= (int)sim->sync->minimum)
        sim_fail(sim, "(43) node %u answers a write to slot %u with %d copies", node->index, slot,
                 copies);
    if (held && !is_electable(node, cluster_self_shard_id(node->c)))
        sim_fail(sim, "(46) node %u answers for slot %u, but is not a member", node->index, slot);
}

static void promise_begin(struct sim_node *node, struct sync_value *value)
{
    struct sim *sim = node->sim;
    value->awaited = false;
    value->promised = true;
    value->answered = NULL;
    value->deposed = 0;
    value->deposed_until_us = sim->now_us + sim_check_minority_us(node);
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *other = &sim->nodes[i];
        if (other != node && other->running && !other->replica.following[0] &&
            (!sim_node_is_primary(other) ||
             sim_node_config_epoch(other) < sim_node_config_epoch(node)))
            value->deposed |= 1u << i;
    }
}

void sync_check_reply(struct sim_node *node, const struct sync_reply *reply, bool held)
{
    struct sim *sim = node->sim;
    struct sync_value *value = reply->value;
    const char *command = reply->write ? "write" : "read";
    *(reply->write ? &value->write_us : &value->read_us) = reply->began_us;
    *(reply->write ? &sim->sync->totals->writes : &sim->sync->totals->reads) += 1;
    sim_note(sim, node, (struct sim_note){.kind = NOTE_WRITE, .a = value->slot, .b = reply->write});
    if (!node->is_stock)
        memcpy(value->shard, cluster_self_shard_id(node->c), sizeof(value->shard));
    if (value->awaited && held)
        promise_begin(node, value);
    if (!value->promised ||
        (!held && value->deposed >> node->index & 1 && sim->now_us < value->deposed_until_us))
        return;
    if (reply->promised && !includes(value, reply->state, reply->before))
        sim_fail(sim, "(42) node %u answers a %s in slot %u without an answered write", node->index,
                 command, value->slot);
    if (reply->clean)
        return;
    if (includes(value, reply->state, value->answered))
        value->answered = reply->state;
    else if (!includes(value, value->answered, reply->state))
        sim_fail(sim, "(42) node %u answers a %s in slot %u that has been undone", node->index,
                 command, value->slot);
    if (sim->sync->defect == SYNC_DEFECT_MODE_OFF)
        return;
    promise_check(node, reply, held);
    if (value->answered == reply->state)
        value_check_electable(sim, value);
}

/* ---- frames ---- */

/* Returns what the sender announces although its file lacks it, or NULL. */
static const char *not_durable(const struct sim_node *node, const struct sync_message *m)
{
    static const struct sync_register none;
    const struct sync_register *stored = register_of(node, m->shard);
    stored = stored ? stored : &none;
    bool term = sync_term_compare(&stored->promised, &m->term) >= 0 ||
                sync_term_compare(&stored->record.term, &m->term) >= 0;
    bool granted = m->flags & SYNC_GRANTED;
    int order = sync_term_compare(&stored->record.term, &m->term);
    if (m->type == SYNC_PROMISE && granted && !term)
        return "a promise";
    if (m->type == SYNC_STORE && !term)
        return "a term";
    if (m->type == SYNC_STORED && granted &&
        (order < 0 || (order == 0 && stored->record.version < m->version)))
        return "a record";
    if (m->type == SYNC_LEASE_ACK && granted && !term)
        return "the term of a lease";
    return NULL;
}

void sim_sync_check_sent(struct sim_node *node, cluster_link_id link, const struct bus_message *m)
{
    static const char *const words[] = {"PREPARE",   "PROMISE", "STORE",      "STORED",  "LEASE",
                                        "LEASE_ACK", "SPREAD",  "SPREAD_ACK", "RELEASE", "YIELD"};
    struct sim *sim = node->sim;
    struct sync_message message;
    const struct sim_node *peer = sim_net_peer(node, link);
    if (m->header.type != BUS_MODULE || m->module.type < SYNC_PREPARE)
        return;
    if (peer && peer->is_stock)
        sim_fail(sim, "(45) node %u sends message type %u to the Redis node %u", node->index,
                 m->module.type, peer->index);
    if (!sync_message_parse(m->module.type, m->module.payload, &message))
        sim_fail(sim, "node %u sends an invalid message of type %u", node->index, m->module.type);
    unsigned kind = message.type - SYNC_PREPARE;
    sim_text(sim, node, "sends %s to %d: %.4s term %llu promised %llu version %llu flags %#x",
             kind < count_of(words) ? words[kind] : "?", peer ? (int)peer->index : -1,
             message.shard, (unsigned long long)message.term.number,
             (unsigned long long)message.promised.number, (unsigned long long)message.version,
             message.flags);
    const char *missing = not_durable(node, &message);
    if (missing)
        sim_fail(sim, "(44) node %u announces %s that is not durable", node->index, missing);
    if (message.type != SYNC_LEASE && message.type != SYNC_LEASE_ACK) {
        sim->sync->steps++;
        sim->sync->last_stepped = node;
    }
}
