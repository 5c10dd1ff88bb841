#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "absent_replicas.h"
#include "numbers.h"
#include "slot_handover.h"

#define RESEND_US (100 * MS)
#define REMIND_US SECOND
#define OFFSET_AGE_US (200 * MS) /* this node's own offset is reported only every 100 ms */

static void send_one(struct cluster *c, const struct cluster_node *to, enum cluster_message type,
                     const struct cluster_node *n)
{
    char text[21 + BUS_NAME_SIZE + 1];
    snprintf(text, sizeof(text), "%" PRIu64 " %s", n->handover.absent.round, n->id);
    cluster_message_send(c, to, type, slice_str(text));
}

static void mark(struct cluster *c, struct cluster_node *n, uint64_t round)
{
    struct absent_peer *a = &n->handover.absent;
    if (!a->marked)
        c->handovers.absences.ticket = cluster_persist_now(c);
    c->handovers.absences.any = a->marked = true;
    a->round = round;
    a->back_us = a->goal = 0;
}

static void unmark(struct cluster *c, struct cluster_node *n)
{
    struct absent_peer *a = &n->handover.absent;
    *a = (struct absent_peer){.saved_round = a->saved_round, .owed_round = a->owed_round};
    cluster_persist_soon(c);
}

/* Returns the primary that decides about the node's mark, or NULL. A failed node keeps the role and
 * the primary that it had before a failover in its shard. */
static const struct cluster_node *judge_of(const struct cluster *c, const struct cluster_node *n)
{
    const struct cluster_node *head = node_is_primary(n) ? n : n->primary;
    if ((head && head->slot_count > 0) || !n->shard_id[0])
        return head;
    const struct cluster_node *leader = handover_leader(c, n->shard_id);
    return leader ? leader : head;
}

/* A node that takes no part in handovers would never catch up, or never lift a mark. */
static bool is_exempt(const struct cluster *c, const struct cluster_node *n)
{
    const struct cluster_node *judge = judge_of(c, n);
    return n->handover.unable || (judge && judge->handover.unable);
}

/* ---- the primary ---- */

static bool lacks_list(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->handover.unable ||
           (n != c->self && n->handover.absent.saved_round != c->handovers.absences.round);
}

static bool is_unable(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->handover.unable;
}

/* Returns true if the voters that have saved the list can prevent any election. If too few voters
 * are slotwire nodes for that, it is enough that all working ones have saved it. */
static bool list_stands(const struct cluster *c)
{
    if (c->handovers.absences.ticket > c->ticket_durable)
        return false;
    if (!cluster_may_be_quorum(c, is_unable, NULL))
        return !cluster_may_be_quorum(c, lacks_list, NULL);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_votes(c, n) && !n->handover.unable && !node_has(n, BUS_NODE_FAIL) &&
            lacks_list(c, n, NULL))
            return false;
    }
    return true;
}

/* A replica that only this primary cannot reach is still working, so only a mark that the voters
 * enforce keeps it from being elected. */
bool absent_is_missed(const struct cluster *c, const struct cluster_node *n)
{
    if (node_has(n, HANDOVER_EXCUSED))
        return true;
    return node_has(n, BUS_NODE_PFAIL) && !n->handover.unable && !c->config.import_alone &&
           !cluster_may_be_quorum(c, is_unable, NULL);
}

bool absent_excused(const struct cluster *c, const struct cluster_node *n)
{
    if (!absent_is_missed(c, n))
        return false;
    return c->config.import_alone || n->handover.unable ||
           (n->handover.absent.listed && list_stands(c));
}

void absent_need(struct cluster *c)
{
    c->handovers.absences.needed_until_us = c->now_us + SECOND;
}

void absent_role_changed(struct cluster *c)
{
    struct absences *set = &c->handovers.absences;
    set->needed_until_us = set->import_offset = set->lifted_round = 0;
    for (uint32_t i = 0; i < c->node_count && set->any; i++) {
        struct absent_peer *a = &c->nodes[i]->handover.absent;
        a->listed = false;
        a->back_us = a->goal = 0;
    }
}

static void list_extend(struct cluster *c)
{
    struct absences *set = &c->handovers.absences;
    bool extended = false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (!absent_is_missed(c, n) || n->handover.absent.listed || !handover_is_member(c, n))
            continue;
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Node %s of this shard is missing a slot migration. It cannot be elected "
                    "until it has caught up",
                    n->id);
        n->handover.absent.listed = extended = true;
    }
    if (!extended)
        return;
    set->round = rng_below(&c->rng, UINT64_MAX) + 1;
    set->send_us = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->handover.absent.listed)
            mark(c, c->nodes[i], set->round);
}

static void list_send(struct cluster *c)
{
    struct absences *set = &c->handovers.absences;
    struct text text = {0};
    bool listed = false;
    set->send_us = c->now_us + RESEND_US;
    text_try_printf(&text, "%" PRIu64, set->round);
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (!c->nodes[i]->handover.absent.listed)
            continue;
        text_try_printf(&text, " %s", c->nodes[i]->id);
        listed = true;
    }
    for (uint32_t i = 0; i < c->node_count && listed && !text.failed; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && !n->handover.absent.listed &&
            n->handover.absent.saved_round != set->round)
            cluster_message_send(c, n, ABSENT_MARK, slice_from(text.data, text.len));
    }
    free(text.data);
}

/* Returns true if the replica has the current records, and the data up to its return. */
static bool has_caught_up(struct cluster *c, struct cluster_node *n)
{
    struct absent_peer *a = &n->handover.absent;
    if (absent_is_missed(c, n) || n->primary != c->self) {
        a->back_us = a->goal = 0;
        return false;
    }
    handover_keep_sending(c);
    if (a->back_us == 0)
        a->back_us = c->now_us;
    if (c->now_us - a->back_us < OFFSET_AGE_US)
        return false;
    if (a->goal == 0)
        a->goal = c->replication.offset + 1;
    return handover_has_acknowledged(c, n) && n->handover.fresh_us >= a->back_us &&
           n->handover.offset_end > c->handovers.absences.import_offset &&
           n->handover.offset_end >= a->goal;
}

static void mark_lift(struct cluster *c, struct cluster_node *n)
{
    if (n->handover.absent.listed)
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Replica %s has caught up with the slot migration, and can be elected again",
                    n->id);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i] != c->self)
            send_one(c, c->nodes[i], ABSENT_UNMARK, n);
    unmark(c, n);
}

/* ---- every node ---- */

static void mark_advance(struct cluster *c, struct cluster_node *n, bool remind)
{
    struct absent_peer *a = &n->handover.absent;
    const struct cluster_node *judge = judge_of(c, n);
    /* The replica has left this shard. Its new primary lifts the mark, also on this node. */
    if (a->listed && !handover_is_member(c, n))
        a->listed = false;
    if (!a->listed && is_exempt(c, n)) {
        unmark(c, n);
    } else if (judge == c->self) {
        if (handover_leads(c) && has_caught_up(c, n))
            mark_lift(c, n);
    } else if (judge && remind && !node_has(n, HANDOVER_EXCUSED)) {
        send_one(c, judge, ABSENT_MARKED, n);
    }
}

static void list_acknowledge(struct cluster *c, struct cluster_node *primary)
{
    char text[21];
    if (c->handovers.absences.ticket > c->ticket_durable)
        return;
    snprintf(text, sizeof(text), "%" PRIu64, primary->handover.absent.owed_round);
    cluster_message_send(c, primary, ABSENT_MARKED, slice_str(text));
    primary->handover.absent.owed_round = 0;
}

void absent_advance(struct cluster *c)
{
    struct absences *set = &c->handovers.absences;
    bool needed = c->handovers.list || c->now_us < set->needed_until_us;
    if (needed && !c->config.import_alone && handover_leads(c))
        list_extend(c);
    if (!set->any)
        return;
    if (set->round != 0 && c->now_us >= set->send_us && handover_leads(c))
        list_send(c);
    bool remind = c->now_us >= set->remind_us && set->ticket <= c->ticket_durable;
    if (remind)
        set->remind_us = c->now_us + REMIND_US;
    set->any = false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct absent_peer *a = &c->nodes[i]->handover.absent;
        if (a->owed_round != 0)
            list_acknowledge(c, c->nodes[i]);
        if (a->marked)
            mark_advance(c, c->nodes[i], remind);
        set->any |= a->marked || a->owed_round != 0;
    }
}

/* ---- messages ---- */

void absent_lift_relay(struct cluster *c, const struct cluster_node *voter)
{
    char text[21 + BUS_NAME_SIZE + 1];
    uint64_t round = c->handovers.absences.lifted_round;
    if (round == 0)
        return;
    snprintf(text, sizeof(text), "%" PRIu64 " %s", round, c->self->id);
    cluster_message_send(c, voter, ABSENT_LIFTED, slice_str(text));
}

/* A vote that this node has given for the sender's place may still elect a replica. */
static bool may_be_replaced(const struct cluster *c, const struct cluster_node *sender)
{
    uint64_t voted_us = sender->election.voted_us;
    return handover_leader(c, sender->shard_id) != sender ||
           (voted_us != 0 && c->now_us - voted_us < 2 * cluster_timeout_us(c) + 2 * SECOND);
}

static void marked_take(struct cluster *c, struct cluster_node *sender, struct cluster_node *n,
                        uint64_t round)
{
    if (judge_of(c, n) != c->self || n->handover.absent.marked || !handover_leads(c))
        return;
    if (n != c->self) {
        /* The mark is that of an earlier primary, or the sender has missed its removal. */
        mark(c, n, round);
        return;
    }
    n->handover.absent.round = round;
    send_one(c, sender, ABSENT_UNMARK, n);
}

void absent_message_take(struct cluster *c, struct cluster_node *sender,
                         const struct bus_message *m)
{
    struct slice rest = m->module.payload;
    uint8_t type = m->module.type;
    uint64_t round;
    bool is_primarys = type == ABSENT_MARK || type == ABSENT_UNMARK;
    if (!parse_u64(handover_field_take(&rest, ' '), &round) ||
        (is_primarys && m->header.replica_of) ||
        (type == ABSENT_MARK && may_be_replaced(c, sender)))
        return;
    if (type == ABSENT_MARKED && !rest.data && round == c->handovers.absences.round)
        sender->handover.absent.saved_round = round;
    bool all_known = true;
    while (rest.data) {
        struct slice id = handover_field_take(&rest, ' ');
        struct cluster_node *n = id.len == BUS_NAME_SIZE ? cluster_node_find(c, id.data) : NULL;
        if (!n || node_has(n, BUS_NODE_HANDSHAKE)) {
            all_known = false;
            continue;
        }
        struct absent_peer *a = &n->handover.absent;
        bool may_lift = (type == ABSENT_UNMARK && sender == judge_of(c, n)) ||
                        (type == ABSENT_LIFTED && sender == n);
        if (type == ABSENT_MARKED) {
            marked_take(c, sender, n, round);
        } else if (type == ABSENT_MARK && n != c->self && !a->listed && !is_exempt(c, n)) {
            mark(c, n, round);
        } else if (type == ABSENT_UNMARK && n == c->self && sender == n->primary) {
            c->handovers.absences.lifted_round = round;
        } else if (may_lift && a->marked && a->round == round && !a->listed) {
            unmark(c, n);
        }
    }
    /* This node could vote for a replica that it gets to know later. */
    if (type == ABSENT_MARK && all_known) {
        sender->handover.absent.owed_round = round;
        c->handovers.absences.any = true;
    }
}
