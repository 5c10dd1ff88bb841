/* Spreads records to the nodes that are not witnesses. Voters need them to deny votes, and any node
 * may become a voter. Safety does not depend on this, except for a node that is promoted without
 * ever having heard of its shard's record. */
#include "sync_private.h"

#define BATCH 64 /* messages per TICK */
#define PASS_US SECOND
#define SCAN_US SECOND
#define QUERY_US (200 * MS)
#define GREETINGS 5 /* a new node drops messages until it has completed its own handshake */

static struct sync_message spread_of(const struct sync_record *record)
{
    struct sync_message m = {.type = SYNC_SPREAD, .record = *record};
    memcpy(m.shard, record->shard, sizeof(m.shard));
    return m;
}

static void record_send(struct cluster *c, const struct cluster_node *to,
                        const struct sync_record *record, uint64_t generation)
{
    struct sync_message m = spread_of(record);
    m.sequence = generation;
    sync_send(c, to, &m, 0);
}

/* A voter in a minority cannot tell a lost shard from its own isolation, but may be all that is
 * left. The report only permits the operator's command. */
static bool is_orphaned(const struct cluster *c, const struct sync_record *record)
{
    return node_votes(c, c->self) && !c->stalled && !sync_shard_works(c, record->shard);
}

void sync_record_show(struct cluster *c, const struct cluster_node *to,
                      const struct sync_record *record)
{
    struct sync_message m = spread_of(record);
    m.flags = is_orphaned(c, record) ? SYNC_ORPHANED : 0;
    sync_send(c, to, &m, 0);
}

void sync_record_refresh(struct cluster *c, const struct sync_record *record)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && (node_votes(c, n) || sync_witnesses_has(&record->witnesses, n->id)))
            record_send(c, n, record, 0);
    }
}

void sync_record_tell(struct cluster *c, const struct cluster_node *to,
                      const struct cluster_node *about)
{
    const struct sync_record *record = cluster_sync_record(c, cluster_shard_of(about)->shard_id);
    if (record && record->on)
        record_send(c, to, record, 0);
}

/* A node that knows only sync-replication yes learns that the record that it has shown is over. */
static void record_correct(struct cluster *c, const struct cluster_node *to,
                           const struct sync_record *shown, const struct sync_record *known)
{
    if (!sync_record_is_lenient(known) || sync_support_of(c, to) != SYNC_UNSUPPORTED) {
        record_send(c, to, known, 0);
    } else if (shown->on && sync_term_compare(&shown->term, &known->term) < 0) {
        const struct sync_record off = sync_record_voided(shown);
        record_send(c, to, &off, 0);
    }
}

/* A node that has a newer record returns it. */
void sync_spread_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    const struct sync_record *known = cluster_sync_record(c, m->shard);
    if (known && m->flags & SYNC_ORPHANED)
        sync_entry_find(c, m->shard)->orphaned_us = c->now_us;
    if (known && sync_record_compare(known, &m->record) > 0)
        record_correct(c, sender, &m->record, known);
    if (m->flags & SYNC_ONLINE && sender->primary == c->self)
        c->sync.lead.lease_send_us = 0;
    if (m->flags & SYNC_LEAVING && sync_same_id(m->shard, c->self->shard_id))
        sync_lease_show(c, sender);
    if (m->sequence != 0) {
        struct sync_message answer = sync_answer_to(m, SYNC_SPREAD_ACK);
        if (m->sequence == SYNC_OFFSET_QUERY)
            sync_compare_answer(c, &answer);
        sync_send(c, sender, &answer, 0);
    }
}

void sync_spread_restart(struct cluster *c)
{
    c->sync.spread_generation++;
    c->sync.spread_next = 0;
    c->sync.spread_us = 0;
}

/* Returns the record that this node is responsible for spreading, or NULL. */
static const struct sync_record *record_to_spread(const struct cluster *c)
{
    const struct sync *s = &c->sync;
    if (s->phase == SYNC_LEADING)
        return s->lead.established ? &s->lead.stored : NULL;
    const struct sync_record *record = cluster_sync_record(c, c->self->shard_id);
    return record && !record->on && node_is_primary(c->self) ? record : NULL;
}

/* In a large cluster, a record goes only to the nodes that may have to decide on it: those of its
 * shard and of its witnesses' shards. The others get it when it contradicts them. */
static bool is_told(const struct cluster *c, const struct sync_record *record,
                    const struct cluster_node *n)
{
    const struct cluster_node *primary = cluster_shard_of(n);
    if (!sync_record_is_lenient(record))
        return n->sync.able;
    return sync_support_of(c, n) == SYNC_SUPPORTED &&
           (c->node_count <= SYNC_TELL_ALL_NODES_MAX || primary == c->self ||
            sync_witnesses_has(&record->witnesses, primary->id));
}

static void pass_advance(struct cluster *c)
{
    struct sync *s = &c->sync;
    const struct sync_record *record = c->now_us >= s->spread_us ? record_to_spread(c) : NULL;
    if (!record)
        return;
    for (unsigned sent = 0; s->spread_next < c->node_count && sent < BATCH; s->spread_next++) {
        const struct cluster_node *n = c->nodes[s->spread_next];
        if (n != c->self && n->sync.spread_generation != s->spread_generation &&
            is_told(c, record, n)) {
            record_send(c, n, record, s->spread_generation);
            sent++;
        }
    }
    bool done = s->spread_next >= c->node_count;
    s->spread_us = c->now_us + (done ? PASS_US : CLUSTER_TICK_LONGEST_US / 2);
    if (done)
        s->spread_next = 0;
}

/* A primary that did not write its shard's record may not know of it. */
static void strangers_tell(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        const struct sync_record *record =
            node_has_slots(n) && n != c->self ? cluster_sync_record(c, n->shard_id) : NULL;
        if (record && record->on && !sync_same_id(record->term.node, n->id) &&
            (n == c->self->primary || sync_witnesses_has(&record->witnesses, c->self->id)))
            record_send(c, n, record, 0);
    }
}

static bool is_spare(const struct cluster *c, const struct cluster_node *n)
{
    return n != c->self && node_is_primary(n) && n->slot_count == 0 && !n->arbiter &&
           n->sync.able && sync_node_works(n);
}

/* A primary without slots may be given some, or replace a lost shard. It must know which slots are
 * bound, even if the primaries of those shards are down or cannot reach it. */
static void spares_greet(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (!is_spare(c, n))
            continue;
        for (uint32_t j = 0; j < c->sync.entry_count; j++) {
            const struct sync_record *record = &c->sync.entries[j]->stored.record;
            if (record->on && sync_witnesses_has(&record->witnesses, c->self->id) &&
                (sync_record_has_slots(record) || sync_shard_has_slots(c, record->shard)) &&
                (n->sync.greetings < GREETINGS || is_orphaned(c, record)))
                sync_record_show(c, n, record);
        }
        if (n->sync.greetings < GREETINGS)
            n->sync.greetings++;
    }
}

void sync_on_linked(struct cluster *c, struct cluster_node *n)
{
    /* It may have restarted before it saved the records. */
    n->sync.spread_generation = n->sync.granted_us = 0;
    n->sync.greetings = 0;
    if (!node_has_slots(n) && !n->primary && c->sync.scan_us > c->now_us + SYNC_RESEND_US)
        c->sync.scan_us = c->now_us + SYNC_RESEND_US;
}

static void witnesses_query(struct cluster *c, const struct sync_record *record,
                            const struct sync_witnesses *witnesses)
{
    for (uint32_t i = 0; i < witnesses->count; i++) {
        const struct cluster_node *n = cluster_node_find(c, witnesses->ids[i]);
        if (n && n != c->self)
            record_send(c, n, record, 0);
    }
}

/* A node that is needed as primary may be a member of a record that has not reached it. */
static void query_advance(struct cluster *c)
{
    struct sync *s = &c->sync;
    const struct sync_record *record = c->now_us >= s->query_us ? sync_own_record(c) : NULL;
    if (!record || s->phase != SYNC_IDLE || s->incarnation == 0 || sync_self_is_member(c) ||
        (!node_is_primary(c->self) && c->now_us - s->follow.heard_us < SYNC_LEASE_LONGEST_US))
        return;
    s->query_us = c->now_us + QUERY_US;
    witnesses_query(c, record, &record->witnesses);
    witnesses_query(c, record, &record->former);
}

/* Only the primary of a former shard can prove that no record has this node any more. */
static void leave_advance(struct cluster *c)
{
    struct sync_follow *f = &c->sync.follow;
    if (c->now_us < f->leave_us)
        return;
    f->leave_us = c->now_us + QUERY_US;
    const struct sync_record *record = sync_membership_elsewhere(c);
    const struct cluster_node *leader = record ? cluster_node_find(c, record->term.node) : NULL;
    if (!leader || leader == c->self)
        return;
    struct sync_message m = spread_of(record);
    m.flags = SYNC_LEAVING;
    sync_send(c, leader, &m, 0);
}

void sync_spread_advance(struct cluster *c)
{
    struct sync *s = &c->sync;
    pass_advance(c);
    query_advance(c);
    leave_advance(c);
    bool due = c->now_us >= s->scan_us;
    if (due || s->scanned_generation != c->slots_generation)
        strangers_tell(c);
    s->scanned_generation = c->slots_generation;
    if (!due)
        return;
    s->scan_us = c->now_us + SCAN_US;
    spares_greet(c);
    sync_mode_scan(c);
    const struct sync_record *former = sync_membership_elsewhere(c);
    if (former)
        sync_record_refresh(c, former);
    sync_entries_collect(c);
}

void sync_spread_ack_take(struct cluster *c, struct cluster_node *sender,
                          const struct sync_message *m)
{
    if (m->sequence == SYNC_OFFSET_QUERY)
        sync_compare_take(c, sender, m);
    else
        sender->sync.spread_generation = m->sequence;
}
