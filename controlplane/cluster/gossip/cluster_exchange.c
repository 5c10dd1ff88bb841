/* Reconciles the records of two nodes whose digests differ (cluster_records.h).
 *
 * The nodes are hashed into buckets. One side sends a checksum of each bucket, and only the buckets
 * that differ are then listed, so the cost follows the difference and not the cluster's size. */
#include <stdlib.h>
#include <string.h>
#include "cluster_gossip.h"
#include "cluster_records.h"

#define START_US (100 * MS)
#define REPEAT_PART 4 /* of the node timeout, before a fruitless exchange is first repeated */
#define REPEAT_DOUBLINGS 6
#define ANSWER_US (50 * MS)
#define ANSWER_BYTES (256u << 10)
#define BUCKET_NODES 4
#define BUCKETS_LEAST 8
#define SUM_SIZE 4
#define VERSION_ENTRY_SIZE (BUS_NAME_SIZE + 8)

/* A selection of buckets, as it precedes the entries of RECORDS_VERSIONS. */
struct buckets {
    uint32_t count;
    uint8_t selected[RECORD_BUCKETS / 8];
};

static bool bucket_count_is_valid(size_t count)
{
    return count >= BUCKETS_LEAST && count <= RECORD_BUCKETS && (count & (count - 1)) == 0;
}

/* Returns node i if it is in a selected bucket, or else NULL. The others are not even loaded. */
static const struct cluster_node *selected_node(const struct cluster *c, const struct buckets *b,
                                                uint32_t i)
{
    bool is_selected = bus_slot_get(b->selected, cluster_digest_bucket(c->node_keys[i], b->count));
    return is_selected && !node_has(c->nodes[i], BUS_NODE_HANDSHAKE) ? c->nodes[i] : NULL;
}

static void sums_compute(const struct cluster *c, uint32_t count, uint32_t *sums)
{
    memset(sums, 0, count * sizeof(*sums));
    for (uint32_t i = 0; i < RECORD_BUCKETS; i++)
        sums[i & (count - 1)] += c->records.bucket_sums[i];
}

/* ---- starting ---- */

void exchange_start(struct cluster *c, const struct cluster_node *n)
{
    uint32_t sums[RECORD_BUCKETS], count = BUCKETS_LEAST;
    uint8_t payload[RECORD_BUCKETS * SUM_SIZE];
    while (count < RECORD_BUCKETS && count * BUCKET_NODES < c->node_count)
        count *= 2;
    sums_compute(c, count, sums);
    for (uint32_t i = 0; i < count; i++)
        bus_store32(payload + i * SUM_SIZE, sums[i]);
    cluster_message_send(c, n, RECORDS_SUMS, slice_from(payload, count * SUM_SIZE));
}

/* Views may never agree, for example about a failed node that only one side knows. The difference
 * of the digests then stays the same, whatever else changes. */
static void compare(struct cluster *c, struct cluster_node *n)
{
    struct records_peer *p = &n->records;
    uint64_t difference = p->digest - cluster_records_digest(c);
    bool is_repeat = difference == p->compared;
    uint64_t pause_us = cluster_timeout_us(c) / REPEAT_PART << p->repeats;
    p->differs = false;
    if (difference == 0 || !cluster_link_to(n) ||
        (is_repeat && c->now_us - p->compared_us < pause_us))
        return;
    if (c->now_us < c->records.compare_us) {
        p->differs = c->records.differs = true;
        return;
    }
    c->records.compare_us = c->now_us + START_US;
    if (!is_repeat)
        p->repeats = 0;
    else if (p->repeats < REPEAT_DOUBLINGS)
        p->repeats++;
    p->compared = difference;
    p->compared_us = c->now_us;
    exchange_start(c, n);
}

void exchange_on_ping(struct cluster *c, struct cluster_node *sender, const struct bus_header *h)
{
    if (h->records_digest == 0)
        return;
    sender->records.digest = h->records_digest;
    compare(c, sender);
}

void exchange_resume(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct records_peer *p = &c->nodes[i]->records;
        if (p->repeats == 0)
            continue;
        p->repeats = 0;
        p->differs = c->records.differs = true;
    }
}

void exchange_tick(struct cluster *c)
{
    if (!c->records.differs || c->now_us < c->records.compare_us)
        return;
    c->records.differs = false;
    uint32_t first = (uint32_t)rng_below(&c->rng, c->node_count);
    for (uint32_t i = 0; i < c->node_count && !c->records.differs; i++) {
        struct cluster_node *n = c->nodes[(first + i) % c->node_count];
        struct records_peer *p = &n->records;
        /* After news, the peer gets a PING anyway, and answers a new difference itself. */
        bool is_outdated = n->watch.ping_received_us <= c->watch.news_us &&
                           p->digest - cluster_records_digest(c) != p->compared;
        p->differs &= !is_outdated;
        if (p->differs)
            compare(c, n);
    }
}

/* ---- answering ---- */

bool exchange_may_answer(struct cluster *c, struct cluster_node *sender, enum records_answer kind)
{
    uint64_t *answered_us = &sender->records.answered_us[kind];
    if (*answered_us != 0 && c->now_us - *answered_us < ANSWER_US)
        return false;
    *answered_us = c->now_us;
    return true;
}

static void text_send(struct cluster *c, const struct cluster_node *to, enum cluster_message type,
                      struct text *text)
{
    if (text->len > 0 && !text->failed)
        cluster_message_send(c, to, type, slice_from(text->data, text->len));
    free(text->data);
}

static void versions_send(struct cluster *c, const struct cluster_node *to,
                          enum cluster_message type, const struct buckets *b)
{
    struct text out = {0};
    uint8_t number[8];
    bus_store16(number, (uint16_t)b->count);
    cluster_payload_append(&out, number, sizeof(uint16_t));
    cluster_payload_append(&out, b->selected, b->count / 8);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = selected_node(c, b, i);
        if (!n)
            continue;
        bus_store64(number, n->records.view.version);
        cluster_payload_append(&out, n->id, BUS_NAME_SIZE);
        cluster_payload_append(&out, number, sizeof(number));
    }
    text_send(c, to, type, &out);
}

void exchange_sums_take(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    struct slice theirs = m->module.payload;
    uint32_t sums[RECORD_BUCKETS];
    bool differs = false;
    if (theirs.len % SUM_SIZE != 0 || !bucket_count_is_valid(theirs.len / SUM_SIZE)) {
        c->counts.gossip_refused++;
        return;
    }
    if (!exchange_may_answer(c, sender, ANSWER_SUMS))
        return;
    struct buckets b = {.count = (uint32_t)(theirs.len / SUM_SIZE)};
    sums_compute(c, b.count, sums);
    for (uint32_t i = 0; i < b.count; i++) {
        if (sums[i] == bus_load32(theirs.data + i * SUM_SIZE))
            continue;
        bus_slot_set(b.selected, i, true);
        differs = true;
    }
    if (differs)
        versions_send(c, sender, RECORDS_VERSIONS, &b);
}

/* Returns false if the payload is malformed. */
static bool versions_parse(struct slice payload, struct buckets *b, struct slice *entries)
{
    b->count = payload.len >= sizeof(uint16_t) ? bus_load16(payload.data) : 0;
    size_t head = sizeof(uint16_t) + b->count / 8;
    if (!bucket_count_is_valid(b->count) || payload.len < head)
        return false;
    memcpy(b->selected, payload.data + sizeof(uint16_t), b->count / 8);
    *entries = slice_from(payload.data + head, payload.len - head);
    return entries->len % VERSION_ENTRY_SIZE == 0 &&
           entries->len <= CLUSTER_NODES_MAX * VERSION_ENTRY_SIZE;
}

/* Marks the listed nodes, and appends the records that the peer lacks. Returns true if this node
 * needs the peer to see its own list. */
static bool versions_compare(struct cluster *c, struct slice entries, struct text *records)
{
    bool differs = false;
    c->gossip_sequence++;
    for (size_t at = 0; at < entries.len; at += VERSION_ENTRY_SIZE) {
        struct cluster_node *n = cluster_member_find(c, entries.data + at);
        uint64_t version = bus_load64(entries.data + at + BUS_NAME_SIZE);
        if (!n) {
            differs |= !cluster_forgotten_has(c, entries.data + at);
            continue;
        }
        n->gossip_mark = c->gossip_sequence;
        if (version < n->records.view.version && !n->records.bytes)
            differs = true; /* the peer can take only the version, from this node's list */
        if (records_version_take(c, n, version))
            continue;
        differs |= n != c->self && version > n->records.view.version;
        if (n->records.bytes && version < n->records.view.version && records->len < ANSWER_BYTES)
            records_append(c, n, records);
    }
    return differs;
}

void exchange_versions_take(struct cluster *c, struct cluster_node *sender,
                            const struct bus_message *m)
{
    struct buckets b;
    struct slice entries;
    struct text addresses = {0}, records = {0};
    bool is_first = m->module.type == RECORDS_VERSIONS;
    if (!versions_parse(m->module.payload, &b, &entries)) {
        c->counts.gossip_refused++;
        return;
    }
    if (!exchange_may_answer(c, sender, is_first ? ANSWER_VERSIONS : ANSWER_VERSIONS_BACK))
        return;
    bool differs = versions_compare(c, entries, &records);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = selected_node(c, &b, i);
        if (!n || !cluster_gossip_fits(c, n))
            continue;
        cluster_gossip_append(c, n, &addresses);
        if (n->records.bytes && records.len < ANSWER_BYTES)
            records_append(c, n, &records);
    }
    text_send(c, sender, NODE_ADDRESSES, &addresses);
    text_send(c, sender, RECORDS, &records);
    if (differs && is_first)
        versions_send(c, sender, RECORDS_VERSIONS_BACK, &b);
}
