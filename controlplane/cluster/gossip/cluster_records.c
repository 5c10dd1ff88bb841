#include "cluster_records.h"
#include <stdlib.h>
#include <string.h>
#include "cluster_gossip.h"

#define BROADCAST_NODE_US MS /* between two broadcasts of one kind, for each known node */
#define RETRY_US (200 * MS)
#define RETRY_TIMEOUTS 2 /* longer than a late header is doubted */

bool records_is_message(const struct bus_message *m)
{
    return m->header.type == BUS_MODULE && m->module.id == CLUSTER_MODULE_ID &&
           m->module.type >= RECORDS_SUMS && m->module.type <= NODE_ALERT;
}

/* Returns false if memory is short. The digests then still differ, so the record comes again. */
static bool store(struct cluster *c, struct cluster_node *n, struct slice encoded)
{
    struct node_record view;
    uint8_t *bytes = malloc(encoded.len);
    if (!bytes)
        return false;
    memcpy(bytes, encoded.data, encoded.len);
    if (!node_record_decode(&(struct slice){bytes, encoded.len}, &view)) {
        free(bytes);
        return false;
    }
    free(n->records.bytes);
    n->records.bytes = bytes;
    n->records.view = view;
    cluster_digest_update(c, n);
    c->records.review = true;
    c->watch.has_news = true;
    return true;
}

/* ---- this node's record ---- */

/* A primary that has lost its data gets no PONG, because it sends no PING. */
static bool reports_suspects(const struct cluster *c)
{
    return node_votes(c, c->self) && !(c->env.yields && c->env.yields(c->env.ctx));
}

/* A promotion that was abandoned may still reach the disk. */
static bool is_candidate(const struct cluster *c)
{
    bool may_lead = node_is_primary(c->self) || c->durable.primary ||
                    (c->persist_in_flight && c->in_flight.primary);
    return c->election.state == ELECTION_ASKING || (!c->shown.primary && may_lead);
}

static uint8_t own_flags(const struct cluster *c)
{
    bool resigned = c->self->election.resigned_us != 0 && c->shown.primary &&
                    c->now_us - c->self->election.resigned_us < 2 * RESIGN_REPEAT_US;
    bool in_doubt = node_has_slots(c->self) && cluster_may_be_succeeded(c);
    return (in_doubt ? NODE_RECORD_IN_DOUBT : 0) |
           (node_has(c->self, BUS_NODE_NOFAILOVER) ? NODE_RECORD_NOFAILOVER : 0) |
           (c->self->arbiter ? NODE_RECORD_ARBITER : 0) |
           (c->config.epochs_only ? 0 : NODE_RECORD_ALL_MODES) |
           (c->records.complete && reports_suspects(c) ? NODE_RECORD_COMPLETE : 0) |
           (resigned ? NODE_RECORD_RESIGNED : 0) | (is_candidate(c) ? NODE_RECORD_CANDIDATE : 0);
}

static void own_encode(const struct cluster *c, struct text *out)
{
    const struct cluster_image *shown = &c->shown;
    const struct cluster_node *primary =
        shown->primary ? NULL : cluster_node_find(c, shown->primary_id);
    struct text suspects = {0};
    bool reports = reports_suspects(c);
    for (uint32_t i = 0; reports && i < c->node_count; i++)
        if (c->nodes[i]->suspected)
            text_try_printf(&suspects, "%s", c->nodes[i]->id);
    const struct node_record record = {
        .id = (const uint8_t *)c->self->id,
        .shard_id = (const uint8_t *)shown->shard_id,
        .primary_id = shown->primary ? NULL : (const uint8_t *)shown->primary_id,
        .version = c->records.version,
        .current_epoch = c->current_epoch,
        .config_epoch = primary ? primary->config_epoch : shown->config_epoch,
        .flags = own_flags(c),
        .suspects = slice_from(suspects.data, suspects.len),
    };
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    if (primary)
        cluster_slots_of(c, primary, slots);
    node_record_encode(out, &record, shown->primary ? shown->slots : slots, NULL);
    out->failed |= suspects.failed;
    free(suspects.data);
}

void records_broadcast(struct cluster *c, enum cluster_message type, struct slice payload)
{
    struct cluster_frame *frame = cluster_build_module(c, type, payload);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_link *link = cluster_link_to(c->nodes[i]);
        if (link && node_has_records(c->nodes[i]))
            cluster_send(c, link->id, frame);
    }
    cluster_frame_put(frame);
}

void records_flush(struct cluster *c)
{
    struct records *r = &c->records;
    /* A file of Redis 7.0 has no shard ID, and a replica's may name no primary. */
    bool describable = c->shown.shard_id[0] && (c->shown.primary || c->shown.primary_id[0]);
    if (r->outdated && describable) {
        struct text text = {0};
        own_encode(c, &text);
        r->outdated = text.failed || !store(c, c->self, slice_from(text.data, text.len));
        free(text.data);
    }
    if (r->outdated || !r->urgent)
        return;
    if (c->config.spread != CLUSTER_SPREAD_RING)
        records_broadcast(c, RECORDS, c->self->records.view.encoded);
    r->urgent = r->unsent = false;
}

/* Versions start at the wall clock, which may have been ahead in an earlier run. */
static void own_version_heard(struct cluster *c, uint64_t version)
{
    if (version <= c->records.version || version >= BUS_RECORD_VERSION_LIMIT)
        return;
    c->records.version = version;
    cluster_record_changed(c, false);
}

static bool has_judged_all(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && !node_has(n, BUS_NODE_HANDSHAKE) &&
            voter_verdict(c, c->self, n) == VERDICT_UNKNOWN)
            return false;
    }
    return true;
}

/* ---- the records of other nodes ---- */

static void retry_extend(struct cluster *c, struct cluster_node *n)
{
    n->records.retry_until_us = c->now_us + RETRY_TIMEOUTS * cluster_timeout_us(c);
    if (c->records.retry_us == 0)
        c->records.retry_us = c->now_us + RETRY_US;
}

/* Returns true if a voter that is not silent still reaches n. */
static bool is_attested(const struct cluster *c, const struct cluster_node *n)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *voter = c->nodes[i];
        if (voter->data_received_us != 0 && !node_is_silent(c, voter) &&
            voter_verdict(c, voter, n) == VERDICT_REACHES)
            return true;
    }
    return false;
}

/* The record of a node that may be dead takes no slot from an owner that claims it, unless its
 * epoch is news, as for UPDATE. An operator may have given the slot away without a greater epoch.
 */
static void claim_limit(const struct cluster *c, const struct cluster_node *n, uint8_t *slots)
{
    if (n->records.has_new_epoch)
        return;
    if (!node_has(n, BUS_NODE_FAIL) && (n->data_received_us != 0 || is_attested(c, n)))
        return;
    SLOTS_EACH (slot, slots) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        bus_slot_set(slots, slot, !owner || owner == n || bus_slot_get(c->unclaimed, slot));
    }
}

/* A slot that a relay has removed must not count as given up, or any old claim could take it. */
static void claim_complete(const struct cluster *c, const struct cluster_node *n, uint8_t *slots)
{
    const struct node_record *r = &n->records.view;
    const struct cluster_node *owner = r->primary_id ? cluster_member_find(c, r->primary_id) : n;
    uint8_t removed[BUS_SLOTS_SIZE];
    if (r->removed.len == 0 || !owner)
        return;
    node_record_slots(r->removed, removed);
    SLOTS_EACH (slot, removed)
        if (cluster_slot_node(c, slot) == owner && !bus_slot_get(c->unclaimed, slot))
            bus_slot_set(slots, slot, true);
}

/* The record takes the place of a PING that has not arrived. */
static void apply(struct cluster *c, struct cluster_node *n)
{
    const struct node_record *r = &n->records.view;
    uint8_t slots[BUS_SLOTS_SIZE];
    node_record_slots(r->ranges, slots);
    claim_limit(c, n, slots);
    claim_complete(c, n, slots);
    const struct bus_header h = {
        .flags = r->flags & NODE_RECORD_NOFAILOVER ? BUS_NODE_NOFAILOVER : 0,
        .current_epoch = r->current_epoch,
        .config_epoch = r->config_epoch,
        .replica_of = r->primary_id,
        .slots = slots,
        .arbiter = r->flags & NODE_RECORD_ARBITER,
        .record_version = r->version,
    };
    if (cluster_header_is_late(c, n, &h))
        return;
    n->records.relayed_slots |= n->slot_count == 0;
    cluster_epoch_take(c, n, &h);
    cluster_shard_take(c, n, r->shard_id);
    cluster_role_take(c, n, &h);
    cluster_epoch_collision(c, n);
    if (n->sync.barred)
        retry_extend(c, n);
}

/* The node's last header may have named a primary that was not yet known, and it may send no other.
 */
static bool lacks_primary(const struct cluster_node *n)
{
    return !node_is_primary(n) && !n->primary && node_record_is_current(n) &&
           n->records.view.primary_id;
}

static bool is_ahead_of_headers(const struct cluster_node *n)
{
    return n->records.bytes && n->records.view.version > n->records.header_version;
}

/* A node that has been downgraded has no record. Its last version still makes the digests agree.
 * Returns true if n is such a node. */
static bool version_suffices(struct cluster *c, struct cluster_node *n, uint64_t version)
{
    if (!n->records.unable || n->suspected)
        return false;
    if (version > n->records.view.version) {
        n->records.view.version = version;
        cluster_digest_update(c, n);
    }
    return true;
}

static void record_take(struct cluster *c, const struct node_record *record)
{
    struct cluster_node *n = cluster_member_find(c, record->id);
    if (n == c->self)
        own_version_heard(c, record->version);
    if (!n || n == c->self || record->version <= n->records.view.version ||
        record->version == RECORD_VERSION_SPENT)
        return;
    if (version_suffices(c, n, record->version))
        return;
    if (!store(c, n, record->encoded))
        return;
    if (is_ahead_of_headers(n)) {
        bool retries_news = n->records.has_new_epoch && c->now_us < n->records.retry_until_us;
        n->records.has_new_epoch = retries_news || record->config_epoch > n->config_epoch;
        retry_extend(c, n);
        apply(c, n);
    } else if (lacks_primary(n)) {
        retry_extend(c, n);
    }
    cluster_failure_on_record(c, n);
}

void records_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    struct node_record record;
    /* A demoted primary's slots must have their new owner before its own record frees them. */
    for (int primaries = 1; primaries >= 0; primaries--) {
        for (struct slice rest = m->module.payload; rest.len > 0;) {
            if (!node_record_decode(&rest, &record)) {
                c->counts.gossip_refused += primaries;
                break;
            }
            if (primaries == !record.primary_id)
                record_take(c, &record);
        }
    }
}

/* A claim may have to wait, for example for the end of an import, and a replica's record may name a
 * primary that is not yet known. Repeated PINGs would cover that. A failed node's claims are not
 * repeated, because an operator may be giving its slots away. */
static void retry(struct cluster *c)
{
    c->records.retry_us = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        bool has_news = is_ahead_of_headers(n) && !node_has(n, BUS_NODE_FAIL);
        if (c->now_us >= n->records.retry_until_us || !(has_news || lacks_primary(n)))
            continue;
        c->records.retry_us = c->now_us + RETRY_US;
        if (has_news)
            apply(c, n);
        else
            cluster_node_set_replica(c, n, cluster_member_find(c, n->records.view.primary_id));
    }
}

void records_tick(struct cluster *c)
{
    struct records *r = &c->records;
    r->complete = r->complete || has_judged_all(c);
    uint8_t flags = own_flags(c), changed = flags ^ c->self->records.view.flags;
    /* A voter behind a cut link needs the epoch to see that this replica is in no election. */
    bool has_unheard_epoch = c->self->primary && c->pfail_count > 0 &&
                             c->current_epoch > c->self->records.view.current_epoch;
    if (changed || has_unheard_epoch)
        cluster_record_changed(c, changed & NODE_RECORD_RESIGNED);
    if (r->reports_due && c->now_us >= r->reports_us) {
        r->reports_due = false;
        r->reports_us = c->now_us + c->node_count * BROADCAST_NODE_US;
        r->urgent = true;
    } else if (r->unsent && c->now_us >= r->send_us) {
        r->send_us = c->now_us + c->node_count * BROADCAST_NODE_US;
        r->urgent = true;
    }
    if (r->reports_due && r->reports_us < c->tick_next_us)
        c->tick_next_us = r->reports_us;
    if (r->retry_us != 0 && c->now_us >= r->retry_us)
        retry(c);
}

void records_on_header(struct cluster *c, struct cluster_node *sender, const struct bus_header *h)
{
    struct records_peer *p = &sender->records;
    /* An upgraded node sends no gossip section that could withdraw its earlier reports. */
    for (uint32_t i = 0; p->unable && h->record_version != 0 && i < c->node_count; i++)
        cluster_report_remove(c->nodes[i], sender);
    c->watch.has_news |= (p->header_version != 0) != (h->record_version != 0);
    c->records.review |= p->header_version != h->record_version; /* its verdicts may be outdated */
    p->header_version = h->record_version;
    p->unable = h->record_version == 0;
    if (!p->unable || !p->bytes)
        return;
    free(p->bytes);
    p->bytes = NULL;
    p->view = (struct node_record){.version = p->view.version};
    c->records.review = true;
}

bool records_version_take(struct cluster *c, struct cluster_node *n, uint64_t version)
{
    if (n == c->self)
        own_version_heard(c, version);
    return version < BUS_RECORD_VERSION_LIMIT && version_suffices(c, n, version);
}

/* An outdated record, or that of a node that may be dead, keeps only the slots that this node still
 * assigns to it. An operator may have given the others away without a greater epoch. */
void records_append(const struct cluster *c, const struct cluster_node *n, struct text *out)
{
    const struct node_record *record = &n->records.view;
    uint8_t slots[BUS_SLOTS_SIZE], removed[BUS_SLOTS_SIZE];
    node_record_slots(record->ranges, slots);
    node_record_slots(record->removed, removed);
    /* The shard record that has barred a claim may have been outdated, until the next retry. */
    bool is_undecided = n->sync.barred_us != 0 && c->now_us - n->sync.barred_us < 2 * RETRY_US &&
                        !node_has(n, BUS_NODE_FAIL);
    if (((node_has(n, BUS_NODE_PFAIL | BUS_NODE_FAIL) || node_is_silent(c, n)) && !is_undecided) ||
        !node_record_is_current(n))
        SLOTS_EACH (slot, slots) {
            const struct cluster_node *owner = cluster_slot_node(c, slot);
            if (owner && owner == (record->primary_id ? n->primary : n))
                continue;
            bus_slot_set(slots, slot, false);
            bus_slot_set(removed, slot, true);
        }
    node_record_encode(out, record, slots, removed);
}
