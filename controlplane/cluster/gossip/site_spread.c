#include "site_spread.h"
#include <inttypes.h>
#include <stdlib.h>
#include "handover_record.h"
#include "numbers.h"

#define RETRY_US (200 * MS)

/* The first round is random, so that an answer to an earlier process does not count. */
static uint64_t round_start(struct cluster *c)
{
    struct site_state *s = &c->site;
    s->changed = true;
    if (s->round == 0)
        s->round = s->confirm_round = rng_next(&c->rng) >> 2;
    return ++s->round;
}

/* A fence and an abort only take rights away, so they must not wait for a disk. */
static bool spreads_unsaved(const struct site_state *s)
{
    const struct site_record *saved = &s->summary.record, *next = &s->decided;
    bool stays = site_role_follows(saved->role) && saved->epoch == next->epoch &&
                 (next->role == SITE_STANDBY || next->role == SITE_ABORTING);
    return s->ticket != 0 && (stays || next->role == SITE_FENCED);
}

static void message_send(struct cluster *c, const struct cluster_node *to,
                         enum cluster_message type)
{
    const struct site_state *s = &c->site;
    /* An empty primary must fail, and any message would count as a sign of life. */
    if (c->env.yields && c->env.yields(c->env.ctx))
        return;
    struct text text = {0};
    text_printf(&text, "%" PRIu64 " %" PRIu64 " %u %" PRIu64 " ", s->round, to->site.round,
                s->report.flags | (to->site.answered < s->test_round ? SITE_TESTS : 0),
                s->report.data_ms);
    site_record_encode(&text, &s->summary.record);
    if (spreads_unsaved(s)) {
        text_printf(&text, " ");
        site_record_encode(&text, &s->decided);
    }
    if (s->decided.role == SITE_HALTED && s->summary.loss.epoch == s->decided.epoch) {
        text_printf(&text, " ");
        site_loss_encode(&text, &s->summary.loss);
    }
    cluster_message_send(c, to, type, slice_from(text.data, text.len));
    free(text.data);
}

static void record_adopt(struct cluster *c)
{
    struct site_state *s = &c->site;
    if (s->decided.role != s->summary.record.role)
        cluster_log(c, LOG_LEVEL_NOTICE, "Site role changed: %s, generation %" PRIu64,
                    site_role_names[s->decided.role], s->decided.generation);
    s->summary.record = s->decided;
    s->ticket = 0;
    s->report.flags = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        c->nodes[i]->site.agrees = c->nodes[i]->site.obeys = false;
    (void)round_start(c);
}

static bool only_addresses_differ(const struct site_record *a, struct site_record b)
{
    b.version = a->version;
    memcpy(b.peers, a->peers, sizeof(b.peers));
    return site_record_compare(a, &b) == 0;
}

static void record_take(struct cluster *c, const struct site_record *record)
{
    struct site_state *s = &c->site;
    s->changed = true;
    if (!site_record_merge(&s->decided, record))
        return;
    s->ticket = cluster_persist_now(c);
    /* Addresses change with the other sites' nodes, which must never cost this one its quorum. */
    if (only_addresses_differ(&s->summary.record, s->decided)) {
        unsigned flags = s->report.flags;
        s->test_ticket = s->ticket;
        record_adopt(c);
        s->report.flags = flags | SITE_UNSAVED;
    } else if (spreads_unsaved(s)) {
        (void)round_start(c);
    }
}

static void loss_take(struct cluster *c, const struct site_loss *loss)
{
    struct site_state *s = &c->site;
    if (loss->epoch != s->decided.epoch)
        return;
    if (s->summary.loss.epoch != loss->epoch)
        s->summary.loss.epoch = 0; /* it may be from another cluster, with any epoch */
    if (site_loss_merge(&s->summary.loss, loss)) {
        (void)cluster_persist_now(c);
        (void)round_start(c);
    }
}

static void disk_test(struct cluster *c)
{
    if (c->site.test_ticket <= c->ticket_durable)
        c->site.test_ticket = cluster_persist_now(c);
}

static unsigned disk_flag(const struct cluster *c)
{
    return c->site.test_ticket > c->ticket_durable || c->persist_retry_us ? SITE_UNSAVED : 0;
}

static void disk_report(struct cluster *c)
{
    struct site_state *s = &c->site;
    if ((s->report.flags & SITE_UNSAVED) == disk_flag(c))
        return;
    s->report.flags ^= SITE_UNSAVED;
    if (s->round != 0)
        (void)round_start(c);
}

static bool shard_has_slots(const struct cluster_node *n)
{
    return node_has_slots(n->primary ? n->primary : n);
}

/* A node that joins may bring the record of its former cluster, which must give way. */
static void received_take(struct cluster *c, const struct cluster_node *sender,
                          const struct site_record *record)
{
    c->site.changed = true;
    if (strcmp(record->id, c->site.decided.id) != 0) {
        if (!shard_has_slots(sender))
            return;
        if (!shard_has_slots(c->self) && !c->site.summary.stored) {
            c->site.decided = *record;
            c->site.ticket = cluster_persist_now(c);
        }
    }
    record_take(c, record);
}

/* A node without a record does not watch its keys, so the flag is computed when it is needed. */
static unsigned own_flags(const struct cluster *c, unsigned reported)
{
    bool keys = c->env.key_count(c->env.ctx) > 0;
    bool moving = c->jobs.active || c->moving_count > 0;
    return (reported & ~(unsigned)(SITE_HAS_KEYS | SITE_MOVING | SITE_UNSAVED)) | disk_flag(c) |
           (keys ? SITE_HAS_KEYS : 0) | (moving ? SITE_MOVING : 0) |
           (c->site.summary.record.role == SITE_NONE ? SITE_APPLIED : 0);
}

void site_message_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    enum { ROUND, ANSWERED, FLAGS, DATA_MS, NUMBERS };
    struct site_state *s = &c->site;
    struct slice rest = m->module.payload;
    struct site_record record;
    uint64_t numbers[NUMBERS];
    for (unsigned i = 0; i < NUMBERS; i++)
        if (!parse_u64(handover_field_take(&rest, ' '), &numbers[i]) || !rest.data)
            return;
    if (!site_record_decode(handover_field_take(&rest, ' '), &record))
        return;
    sender->site.round = numbers[ROUND];
    sender->site.answered = numbers[ANSWERED] <= s->round ? numbers[ANSWERED] : 0;
    sender->site.report =
        (struct site_report){(unsigned)numbers[FLAGS], numbers[DATA_MS] & INT64_MAX};
    sender->site.agrees = site_record_compare(&record, &s->summary.record) == 0;
    sender->site.first_asked_us = 0;
    sender->site.received_us = c->now_us;
    received_take(c, sender, &record);
    sender->site.obeys = false;
    while (rest.data) {
        struct slice word = handover_field_take(&rest, ' ');
        struct site_loss loss;
        if (site_loss_decode(word, &loss)) {
            loss_take(c, &loss);
        } else if (site_record_decode(word, &record)) {
            received_take(c, sender, &record);
            sender->site.obeys = site_role_follows(record.role) &&
                                 site_record_compare(&record, &s->summary.record) == 0;
        }
    }
    if (numbers[FLAGS] & SITE_TESTS)
        disk_test(c);
    disk_report(c);
    s->report.flags = own_flags(c, s->report.flags);
    if (m->module.type == SITE_ASK)
        message_send(c, sender, SITE_TELL);
}

void site_event_take(struct cluster *c, const struct site_event *event)
{
    struct site_state *s = &c->site;
    unsigned before = s->report.flags;
    if (event->breaks) {
        free(s->summary.breaks);
        s->summary.breaks = text_copy(event->breaks, strlen(event->breaks));
        (void)cluster_persist_now(c);
    }
    if (event->loss)
        loss_take(c, event->loss);
    if (event->tests_disks)
        disk_test(c);
    if (event->report)
        s->report = *event->report;
    s->report.flags = own_flags(c, s->report.flags);
    if (s->report.flags & ~before & SITE_APPLIED && !site_role_writes(s->decided.role))
        c->view_want = CLUSTER_WANT_NOW; /* the lcores then check their blocked clients */
    if (event->refresh)
        s->refresh_round = round_start(c);
    else if ((s->report.flags ^ before) & ~(unsigned)(SITE_HAS_KEYS | SITE_MOVING) && s->round != 0)
        (void)round_start(c);
    if (event->tests_disks)
        s->test_round = s->round;
    if (!event->proposal)
        return;
    struct site_record record = *event->proposal;
    if (!record.id[0])
        cluster_id_random(c, record.id);
    if (!record.group[0])
        cluster_id_random(c, record.group);
    bool detaches = record.role == SITE_ACTIVE && record.forced_ms != 0;
    if (!record.other[0])
        memcpy(record.other, detaches ? record.group : record.id, sizeof(record.id));
    record_take(c, &record);
}

void site_reset(struct cluster *c)
{
    free(c->site.summary.breaks);
    memset(&c->site, 0, sizeof(c->site));
    c->view_want = CLUSTER_WANT_NOW;
}

/* ---- the summary ---- */

static bool agrees(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self || (n->site.agrees && n->site.answered >= c->site.confirm_round);
}

/* Redis, Valkey and a node after CLUSTER RESET answer PING, but not SITE_ASK. No demotion can
 * settle with them, and they must not stop an active site. An lcore answers PING alone for half a
 * node timeout. */
static bool agrees_or_cannot(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    uint64_t since_us = n->site.first_asked_us;
    return agrees(c, n, ctx) || n->handover.unable ||
           (since_us && n->data_received_us > since_us + cluster_timeout_us(c) / 2 + SECOND);
}

static bool can_store(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    if (n == c->self)
        return !disk_flag(c);
    return n->site.answered >= c->site.refresh_round && !(n->site.report.flags & SITE_UNSAVED);
}

static void server_add(struct cluster *c, const struct cluster_node *n)
{
    struct site_summary *sum = &c->site.summary;
    struct site_report report = n == c->self ? c->site.report : n->site.report;
    bool failed = node_has(n, BUS_NODE_FAIL);
    bool obeys = n != c->self && n->site.obeys && n->site.answered >= c->site.confirm_round;
    sum->unanimous &= agrees(c, n, NULL) || obeys;
    if (failed || !(agrees(c, n, NULL) || obeys))
        report = (struct site_report){.flags = report.flags & SITE_UNSAVED};
    else if (obeys)
        report.flags &= ~(unsigned)(SITE_CURRENT | SITE_READY);
    if (node_has_slots(n)) {
        sum->primaries &= report.flags;
        if (report.data_ms && (!sum->data_ms || report.data_ms < sum->data_ms))
            sum->data_ms = report.data_ms;
    }
    if (failed)
        return;
    bool fresh = n == c->self || n->site.answered >= c->site.refresh_round;
    sum->fresh &= fresh;
    sum->all &= report.flags;
    if (report.flags & (SITE_UNSAVED | SITE_UNFIT) && !(sum->any & SITE_UNSAVED))
        memcpy(sum->unfit, n->id, sizeof(n->id));
    sum->any |= report.flags;
    if (!fresh || !(report.flags & SITE_APPLIED))
        memcpy(sum->awaited, n->id, sizeof(n->id));
}

static void summarise(struct cluster *c)
{
    struct site_state *s = &c->site;
    struct site_summary *sum = &s->summary;
    sum->fresh = sum->unanimous = true;
    sum->all = ~0u;
    sum->primaries = c->assigned_count == SLOTS ? ~0u : 0;
    sum->data_ms = sum->any = 0;
    sum->awaited[0] = sum->unfit[0] = '\0';
    sum->decided = s->decided;
    sum->can_store = cluster_is_quorum(c, can_store, NULL);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (!c->nodes[i]->arbiter && !node_has(c->nodes[i], BUS_NODE_HANDSHAKE))
            server_add(c, c->nodes[i]);
    sum->serves = c->ok;
    sum->stored = s->ticket == 0 && cluster_is_quorum(c, agrees, NULL);
    sum->settled = sum->stored && sum->all & SITE_APPLIED;
    sum->unanimous &= sum->settled;

    bool applied = s->report.flags & SITE_APPLIED;
    s->confirmed |= applied && s->ticket == 0 && cluster_is_quorum(c, agrees_or_cannot, NULL);
    sum->confirmed = s->confirmed;
    bool fenced = applied && !site_role_writes(sum->record.role);
    bool withholds = s->decided.role != SITE_NONE && s->primary && !s->confirmed && !fenced;
    if (withholds != s->withholds)
        c->view_want = CLUSTER_WANT_NOW;
    s->withholds = withholds;
}

/* ---- each step ---- */

/* CLUSTER RESET closes a node's links and drops its record, but can keep its ID. The node then
 * ignores SITE_ASK until it has met the sender again. */
static bool may_lack_record(const struct cluster_node *n)
{
    return n->site.received_us < n->link->created_us;
}

void site_greet(struct cluster *c, struct cluster_node *n)
{
    if (c->site.summary.record.role != SITE_NONE && c->site.round != 0 && n->link && n->link->up &&
        may_lack_record(n))
        message_send(c, n, SITE_ASK);
}

static void ask(struct cluster *c, struct cluster_node *n)
{
    struct site_peer *p = &n->site;
    if (n == c->self || node_has(n, BUS_NODE_HANDSHAKE) || !n->link || !n->link->up) {
        p->first_asked_us = p->asked_round = 0;
        return;
    }
    /* A node without a record starts no round when its disk has passed the test. */
    bool known = p->answered == c->site.round && p->agrees && !may_lack_record(n) &&
                 !(p->report.flags & SITE_UNSAVED);
    bool repeats = p->asked_round == c->site.round;
    if (known || (repeats && c->now_us < p->asked_us + RETRY_US))
        return;
    p->asked_round = c->site.round;
    p->asked_us = c->now_us;
    if (!p->first_asked_us || node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL))
        p->first_asked_us = c->now_us;
    message_send(c, n, SITE_ASK);
}

void site_advance(struct cluster *c, bool tick)
{
    struct site_state *s = &c->site;
    bool doubts = s->primary != node_is_primary(c->self) || s->minority_us != c->minority_us;
    s->primary = node_is_primary(c->self);
    s->minority_us = c->minority_us;
    if (s->decided.role == SITE_NONE)
        s->confirmed = c->ok; /* so that the first record does not interrupt the service */
    if (s->decided.role == SITE_NONE && s->round == 0)
        return;
    if (doubts || s->round == 0) {
        s->confirm_round = round_start(c);
        s->confirmed &= !doubts;
    }
    if (s->ticket != 0 && s->ticket <= c->ticket_durable)
        record_adopt(c);
    disk_report(c);
    if (!s->changed && !tick && c->view_want != CLUSTER_WANT_NOW)
        return;
    s->changed = false;
    for (uint32_t i = 0; i < c->node_count && c->identity_durable; i++)
        ask(c, c->nodes[i]);
    summarise(c);
}
