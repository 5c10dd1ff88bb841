/* The messages of the fenced handover. Each one states the sender's whole position and is repeated,
 * so a lost message only causes a delay. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "numbers.h"
#include "reserve.h"
#include "slot_jobs.h"
#include "sync.h"
#include "sync_slots.h"

#define RESEND_US (100 * MS)
#define JOIN_US (10 * MS) /* a new primary waits for its replicas to join the in-sync set */
#define REMIND_US SECOND

/* ---- shards ---- */

static bool serves_slots(const struct cluster_node *n)
{
    return n->slot_count > 0 && !node_has(n, BUS_NODE_FAIL);
}

/* A primary without slots can raise its epoch without an election, so slots count first. */
static bool outranks(const struct cluster_node *a, const struct cluster_node *b)
{
    if (serves_slots(a) != serves_slots(b))
        return serves_slots(a);
    if (a->config_epoch != b->config_epoch)
        return a->config_epoch > b->config_epoch;
    return memcmp(a->id, b->id, BUS_NAME_SIZE) < 0;
}

struct cluster_node *handover_leader(const struct cluster *c, const char *shard_id)
{
    struct cluster_node *leader = NULL;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (node_is_primary(n) && node_in_shard(n, shard_id) && (!leader || outranks(n, leader)))
            leader = n;
    }
    return leader;
}

struct cluster_node *handover_successor(const struct cluster *c, const struct cluster_node *primary)
{
    struct cluster_node *leader = handover_leader(c, c->self->shard_id);
    bool newer = leader && serves_slots(leader) && leader->config_epoch > primary->config_epoch;
    /* A replica of a Redis 7.0 node may still have the ID of its former shard. */
    return newer && node_in_shard(primary, c->self->shard_id) ? leader : NULL;
}

bool handover_shard_gone(const struct cluster *c, const char *shard_id)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_in_shard(n, shard_id) &&
            (!node_has(n, HANDOVER_EXCUSED) || node_in_shard(cluster_shard_of(n), shard_id)))
            return false;
    }
    return true;
}

void handover_shard_leave(struct cluster *c, const struct cluster_node *primary)
{
    char id[BUS_NAME_SIZE + 1];
    for (uint32_t i = 0; i < c->node_count && !primary->shard_id[0]; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && node_in_shard(n, c->self->shard_id) && cluster_shard_of(n) != primary) {
            cluster_id_random(c, id);
            cluster_node_set_shard_id(c, c->self, id);
            return;
        }
    }
}

static bool is_loading(const struct cluster *c)
{
    return c->env.loading && c->env.loading(c->env.ctx);
}

bool handover_leads(const struct cluster *c)
{
    return node_is_primary(c->self) && c->shown.primary && c->won_until_us == 0 && !is_loading(c) &&
           handover_leader(c, c->self->shard_id) == c->self &&
           (!cluster_sync_on(c) || sync_leads(c));
}

/* Includes the nodes that have yet to learn of a failover, which could still act on old records. */
bool handover_is_member(const struct cluster *c, const struct cluster_node *n)
{
    /* A replica may keep its shard ID when it moves to a Redis 7.0 primary, which has none. */
    bool moved =
        n->primary && n->primary->slot_count > 0 && !node_in_shard(n->primary, c->self->shard_id);
    return n != c->self && !n->handover.unable && !moved &&
           (n->primary == c->self || node_in_shard(n, c->self->shard_id));
}

void handover_candidate_note(struct cluster_node *n)
{
    n->handover.fresh_us = 0;
}

const char *handover_laggard(const struct cluster *c)
{
    if (cluster_sync_on(c))
        return sync_slots_laggard(c);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (handover_is_member(c, n) && !handover_has_acknowledged(c, n) && !absent_excused(c, n))
            return n->id;
    }
    return NULL;
}

bool handover_confirmed(const struct cluster *c)
{
    return handover_leads(c) && !c->stalled && !handover_laggard(c) &&
           (!cluster_sync_on(c) || cluster_sync_lease_us(c) > c->now_us);
}

/* ---- sending ---- */

void handover_tell_peers(struct cluster *c, enum cluster_message type,
                         const struct handover_record *record)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i] != c->self && node_in_shard(c->nodes[i], record->peer_shard))
            cluster_message_send(c, c->nodes[i], type, slice_str(record->name));
}

void handover_keep_sending(struct cluster *c)
{
    struct handovers *set = &c->handovers;
    if (c->now_us >= set->active_until_us && !set->list)
        set->send_us = 0;
    set->active_until_us = c->now_us + SECOND;
}

void handover_changed(struct cluster *c)
{
    struct handovers *set = &c->handovers;
    cluster_persist_soon(c);
    if (!node_is_primary(c->self))
        return;
    if (set->incarnation == 0) {
        set->incarnation = rng_below(&c->rng, UINT32_MAX) + 1;
        for (uint32_t i = 0; i < c->node_count; i++)
            c->nodes[i]->handover.version = 0;
    }
    set->version++;
    set->send_us = 0;
    handover_keep_sending(c);
}

static void records_send(struct cluster *c)
{
    struct handovers *set = &c->handovers;
    struct text text = {0};
    if (set->incarnation == 0)
        handover_changed(c);
    text_try_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64, set->incarnation, set->version,
                    c->now_us);
    for (const struct handover *h = set->list; h; h = h->next) {
        text_try_printf(&text, " ");
        handover_record_print(&text, &h->record);
    }
    for (uint32_t i = 0; i < c->node_count && !text.failed; i++)
        if (handover_is_member(c, c->nodes[i]))
            cluster_message_send(c, c->nodes[i], HANDOVER_RECORDS, slice_from(text.data, text.len));
    free(text.data);
}

/* A replaced primary may keep its committed slots, because it rejects their source's claims. */
static bool is_replaced_by(const struct cluster *c, const struct cluster_node *primary,
                           const struct cluster_node *leader)
{
    return primary->slot_count == 0 ||
           (leader == handover_successor(c, primary) && handover_passes_to(c, primary, leader));
}

/* No claim tells the other nodes of the new primary if the shard had no slots, or if some of its
 * slots have moved on since the failover. */
static void leader_follow(struct cluster *c)
{
    const struct cluster_node *ours = c->self->primary ? c->self->primary : c->self;
    struct cluster_node *leader = handover_leader(c, c->self->shard_id);
    if (!leader || leader == ours || node_has(leader, BUS_NODE_FAIL) ||
        !is_replaced_by(c, ours, leader))
        return;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Reconfiguring this node as a replica of %s, which was elected in this shard "
                "during a slot migration",
                leader->id);
    cluster_self_follow(c, leader);
}

/* The former primary of such a shard may return much later. */
static void strays_call(struct cluster *c)
{
    c->handovers.scan_us = c->now_us + REMIND_US;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (handover_is_member(c, n) && n->primary != c->self && n->slot_count == 0 &&
            !node_has(n, HANDOVER_EXCUSED))
            handover_keep_sending(c);
    }
}

/* An acknowledgement promises that this replica is not about to replace the primary, and that its
 * fences and commits survive a restart. With synchronous replication the lease makes the first
 * promise, and every record must survive. */
static bool may_acknowledge(const struct cluster *c)
{
    if (cluster_sync_on(c))
        return c->handovers.set_ticket <= c->ticket_durable;
    return c->handovers.ticket <= c->ticket_durable && c->election.state == ELECTION_IDLE &&
           c->election.manual == MANUAL_NONE;
}

static void acknowledge(struct cluster *c)
{
    struct handovers *set = &c->handovers;
    char text[5 * 21];
    if (!c->self->primary || c->shown.primary || !may_acknowledge(c))
        return;
    uint64_t led_epoch =
        c->last_vote_epoch > c->self->config_epoch ? c->last_vote_epoch : c->self->config_epoch;
    snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64,
             set->incarnation, set->version, set->owed_us, led_epoch,
             c->replication.link_up && c->replication.synced ? c->replication.offset + 1 : 0);
    cluster_message_send(c, c->self->primary, HANDOVER_ACK, slice_str(text));
    set->owed_us = 0;
}

/* A replica that still has records, such as after a restart, makes its primary send the set. */
void handover_mirror(struct cluster *c)
{
    struct handovers *set = &c->handovers;
    if (set->owed_us != 0)
        acknowledge(c);
    if (set->list && c->self->primary && c->self->primary->handover.unable && !cluster_sync_on(c))
        handover_clear(c); /* such a primary would never tell us to */
    if (set->primary && (set->incarnation != 0 || sync_leads(c)) && c->now_us >= set->scan_us)
        strays_call(c);
    if (sync_slots_joining(c)) {
        handover_keep_sending(c);
        if (set->send_us > c->now_us + JOIN_US)
            set->send_us = c->now_us + JOIN_US;
    }
    if (!set->list && c->now_us >= set->active_until_us)
        return;
    if (c->now_us >= set->send_us) {
        leader_follow(c);
        if (cluster_sync_on(c) ? c->sync.phase == SYNC_LEADING : handover_leads(c))
            records_send(c);
        else if (c->self->primary)
            cluster_message_send(c, c->self->primary, HANDOVER_ACK, slice_str("0 0 0 0"));
        set->send_us = c->now_us + (c->self->primary ? REMIND_US : RESEND_US);
    }
    slot_jobs_due(c, set->send_us);
}

/* ---- receiving ---- */

struct stamp {
    uint64_t incarnation, version, sent_us;
};

static bool stamp_parse(struct slice *rest, struct stamp *stamp)
{
    return parse_u64(handover_field_take(rest, ' '), &stamp->incarnation) &&
           parse_u64(handover_field_take(rest, ' '), &stamp->version) &&
           parse_u64(handover_field_take(rest, ' '), &stamp->sent_us);
}

/* Until a replica hears the target's claim, it binds released slots to its primary, and would take
 * them along if it were promoted. */
static void released_rebind(struct cluster *c, const struct handover_record *record,
                            const uint8_t *claimed)
{
    struct cluster_node *target = handover_leader(c, record->peer_shard);
    SLOTS_EACH (slot, record->slots) {
        if (cluster_slot_node(c, slot) == c->self->primary && !bus_slot_get(claimed, slot))
            cluster_slot_set(c, slot, target);
    }
}

/* The primary has checked that the source owns the slots. A replica that has missed their last move
 * binds them to a third shard, and would leave them out of its claim if it were promoted. */
static void prepared_rebind(struct cluster *c, const struct handover_record *record)
{
    struct cluster_node *source = handover_leader(c, record->peer_shard);
    SLOTS_EACH (slot, record->slots) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        if (!source || !owner || node_in_shard(owner, record->peer_shard) ||
            node_in_shard(owner, c->self->shard_id))
            continue;
        cluster_slot_set(c, slot, source);
        /* The record may be outdated, so any claim replaces the binding and UPDATE omits it. */
        bus_slot_set(c->unclaimed, slot, true);
    }
}

/* Once promoted, this node would lift a fence for a shard that it has never seen, as if that were
 * gone. The other records cannot be rejected: the source's shard may really be gone. */
static bool is_acceptable(const struct cluster *c, const struct handover_record *record)
{
    if (record->state != HANDOVER_FENCED || handover_named(c, record->name))
        return true;
    return !handover_shard_gone(c, record->peer_shard);
}

/* Replaces the set. Returns false, and changes nothing, if a record is invalid or unacceptable. */
static bool records_adopt(struct cluster *c, struct slice text)
{
    struct handover_record record;
    unsigned count = 0;
    bool binding = false, new_binding = false;
    for (struct slice rest = text; rest.data;) {
        if (++count > HANDOVER_RECORDS_MAX ||
            !handover_record_parse(handover_field_take(&rest, ' '), &record) ||
            !is_acceptable(c, &record))
            return false;
        if (record.state != HANDOVER_FENCED && record.state != HANDOVER_COMMITTED)
            continue;
        binding = true;
        new_binding |= !handover_find(c, record.state, record.name);
    }
    if (count == 0 && !c->handovers.list)
        return true;
    uint64_t ticket = c->handovers.set_ticket = cluster_persist_now(c);
    if (new_binding || !binding)
        c->handovers.ticket = new_binding ? ticket : 0;
    handover_clear(c);
    while (text.data && handover_record_parse(handover_field_take(&text, ' '), &record)) {
        handover_load(c, &record, 1);
        if (record.state == HANDOVER_PREPARED)
            prepared_rebind(c, &record);
    }
    c->view_want = CLUSTER_WANT_NOW;
    return true;
}

void handover_records_take(struct cluster *c, struct cluster_node *sender,
                           const struct bus_message *m)
{
    struct handovers *set = &c->handovers;
    struct slice rest = m->module.payload;
    struct stamp stamp;
    if (!stamp_parse(&rest, &stamp) || m->header.replica_of)
        return;
    if (sender != c->self->primary) {
        leader_follow(c);
        return;
    }
    bool same = stamp.incarnation == set->incarnation;
    if ((same && stamp.version < set->version) ||
        (cluster_sync_on(c) && !sync_slots_trusts(c, sender)))
        return;
    /* The primary's claim must be known before its commit is dropped. */
    if (set->list && node_is_primary(sender) && m->header.config_epoch >= sender->config_epoch)
        c->up->claim(c, sender, m->header.config_epoch, m->header.slots);
    if ((!same || stamp.version > set->version) && !records_adopt(c, rest))
        return;
    for (const struct handover *h = set->list; h; h = h->next)
        if (h->record.state == HANDOVER_RELEASED)
            released_rebind(c, &h->record, m->header.slots);
    set->incarnation = stamp.incarnation;
    set->version = stamp.version;
    set->send_us = c->now_us + REMIND_US;
    set->owed_us = stamp.sent_us;
}

void handover_ack_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    struct slice text = m->module.payload;
    struct stamp stamp;
    uint64_t led_epoch;
    if (!node_is_primary(c->self) || !stamp_parse(&text, &stamp) ||
        !parse_u64(handover_field_take(&text, ' '), &led_epoch))
        return;
    if (stamp.incarnation == 0 || stamp.incarnation != c->handovers.incarnation) {
        handover_keep_sending(c);
    } else if (stamp.version >= sender->handover.version && stamp.sent_us <= c->now_us) {
        sender->handover.version = stamp.version;
        sender->handover.fresh_us = stamp.sent_us;
        sender->handover.led_epoch = led_epoch;
        if (!parse_u64(handover_field_take(&text, ' '), &sender->handover.offset_end))
            sender->handover.offset_end = 0;
    }
}

/* Returns the job's name in a primary's ASK or ANSWER, or NULL if the message is invalid. */
static const char *job_name(const struct bus_message *m)
{
    bool valid = m->module.payload.len == BUS_NAME_SIZE && !m->header.replica_of;
    return valid ? (const char *)m->module.payload.data : NULL;
}

/* Answers once the outcome for this shard is final and shows in our headers. */
void handover_ask_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    const char *name = job_name(m);
    if (!name)
        return;
    if (!node_is_primary(c->self)) {
        c->handovers.asked_us = c->now_us;
        return;
    }
    slot_import_revoke(c, name, sender->shard_id);
    absent_need(c);
    handover_keep_sending(c);
    const struct handover *commit = handover_find(c, HANDOVER_COMMITTED, name);
    if ((commit && !commit->announced) || handover_find(c, HANDOVER_FENCED, name) ||
        c->shown.generation != c->generation || !handover_confirmed(c))
        return;
    sync_record_tell(c, sender, c->self); /* a target waits for one that omits the slots */
    cluster_message_send(c, sender, HANDOVER_ANSWER, slice_from(name, BUS_NAME_SIZE));
}

void handover_answer_take(struct cluster *c, struct cluster_node *sender,
                          const struct bus_message *m)
{
    if (job_name(m) && handover_leads(c))
        handover_answered(c, sender, &m->header, job_name(m));
}
