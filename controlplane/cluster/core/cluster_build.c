/* Frames out. Headers show what is durable and published of ourselves, never what is only decided.
 */
#include <stdlib.h>
#include <string.h>
#include "bus_reserved.h"
#include "cluster_core.h"
#include "reserve.h"

#define GOSSIP_MIN 3
#define GOSSIP_SHARE 10 /* one in so many nodes */
#define GOSSIP_DRAWS 3  /* tries per entry that is wanted */
#define GOSSIP_PONG_NODES 100
#define GOSSIP_MAX 9000u /* entries that a frame of BUS_FRAME_MAX holds, and then some room */

/* The slots of the primary that we show, made anew only when the table has changed. */
static const uint8_t *primary_slots(struct cluster *c, const struct cluster_node *primary)
{
    if (c->primary_slots.generation != c->slots_generation ||
        c->primary_slots.handle != primary->handle) {
        cluster_slots_of(c, primary, c->primary_slots.bits);
        c->primary_slots.generation = c->slots_generation;
        c->primary_slots.handle = primary->handle;
    }
    return c->primary_slots.bits;
}

/* Lets the receiver of a handshake detect another cluster. Slot owners are the best known. */
static void peers_fill(const struct cluster *c, struct bus_header *h)
{
    size_t count = 0;
    h->known_slots = cluster_known_slots(c);
    for (int owners = 1; owners >= 0; owners--) {
        for (uint32_t i = 0; i < c->node_count && count < count_of(h->peers); i++) {
            const struct cluster_node *n = c->nodes[i];
            if (n != c->self && !node_has(n, BUS_NODE_HANDSHAKE) && node_has_slots(n) == owners)
                h->peers[count++] = node_digest(n);
        }
    }
}

static void header_fill(struct cluster *c, unsigned type, unsigned mflags, struct bus_header *h)
{
    static const uint8_t no_slots[BUS_SLOTS_SIZE];
    const struct cluster_node *self = c->self;
    const struct cluster_image *shown = &c->shown;
    memset(h, 0, sizeof(*h));
    h->type = (uint16_t)type;
    h->port = self->port;
    h->pport = self->pport;
    h->cport = self->cport;
    h->flags = (uint16_t)(self->flags & ~(BUS_NODE_MASTER | BUS_NODE_SLAVE));
    h->flags |= shown->primary ? BUS_NODE_MASTER : BUS_NODE_SLAVE;
    h->flags |= BUS_NODE_EXT_SUPPORTED; /* CLUSTER_DIALECT_VALKEY */
    h->mflags = (uint8_t)(mflags | BUS_MFLAG_HANDOVER | BUS_MFLAG_SYNC | BUS_MFLAG_CONCURRENT |
                          BUS_MFLAG_VOTERS | (c->paused_shown ? BUS_MFLAG_PAUSED : 0));
    h->voters_stamp = cluster_voters(c)->stamp;
    h->arbiter = self->arbiter;
    h->succeeds = true;
    if (type == BUS_MEET || type == BUS_PONG)
        peers_fill(c, h);
    h->record_version =
        c->records.version < RECORD_VERSION_SPENT ? c->records.version : BUS_RECORD_VERSION_NONE;
    h->records_digest = type == BUS_PING ? cluster_records_digest(c) : 0;
    h->state = c->ok ? 0 : 1;
    h->current_epoch = c->current_epoch;
    h->offset = cluster_offset_told(c);
    h->sender = (const uint8_t *)self->id;
    h->ip = slice_str(c->config.announce_ip);
    h->slots = shown->slots;
    h->config_epoch = shown->config_epoch;
    if (shown->primary)
        return;
    /* A replica speaks for its primary's slots and epoch. */
    const struct cluster_node *primary =
        shown->primary_id[0] ? cluster_node_find(c, shown->primary_id) : NULL;
    h->replica_of = shown->primary_id[0] ? (const uint8_t *)shown->primary_id : NULL;
    h->slots = primary ? primary_slots(c, primary) : no_slots;
    h->config_epoch = primary ? primary->config_epoch : 0;
}

/* Returns NULL only for a client's message, whose size the client controls, if memory is short. */
static struct cluster_frame *frame_begin(struct cluster *c, struct bus_writer *w, size_t size,
                                         unsigned type, unsigned mflags)
{
    size_t bytes = sizeof(struct cluster_frame) + size;
    struct cluster_frame *frame =
        bus_type_is_publish((uint16_t)type) ? malloc(bytes) : must_malloc(bytes);
    if (!frame)
        return NULL;
    frame->refs = 1;
    struct bus_header h;
    header_fill(c, type, mflags, &h);
    bus_write_begin(w, frame->bytes, size, &h);
    return frame;
}

static struct cluster_frame *frame_end(struct cluster_frame *frame, struct bus_writer *w)
{
    frame->len = (uint32_t)bus_write_end(w);
    return frame;
}

struct cluster_frame *cluster_build_plain(struct cluster *c, unsigned type, unsigned mflags)
{
    struct bus_writer w;
    struct cluster_frame *frame = frame_begin(c, &w, BUS_SIZE_PLAIN, type, mflags);
    return frame_end(frame, &w);
}

struct cluster_frame *cluster_build_vote(struct cluster *c, uint64_t epoch)
{
    struct cluster_frame *frame = cluster_build_plain(c, BUS_AUTH_ACK, 0);
    bus_store64(frame->bytes + BUS_AT_CURRENT_EPOCH, epoch);
    return frame;
}

struct cluster_frame *cluster_build_fail(struct cluster *c, const struct cluster_node *failed)
{
    struct bus_writer w;
    struct cluster_frame *frame = frame_begin(c, &w, BUS_SIZE_FAIL, BUS_FAIL, 0);
    bus_write_fail(&w, (const uint8_t *)failed->id);
    return frame_end(frame, &w);
}

struct cluster_frame *cluster_build_update(struct cluster *c, const struct cluster_node *about)
{
    uint8_t slots[BUS_SLOTS_SIZE];
    uint64_t epoch = about->config_epoch;
    if (about == c->self) {
        memcpy(slots, c->shown.slots, sizeof(slots));
        epoch = c->shown.config_epoch;
    } else {
        cluster_slots_of(c, about, slots);
        for (size_t i = 0; i < sizeof(slots); i++)
            slots[i] &= (uint8_t)~c->unclaimed[i];
    }
    struct bus_writer w;
    struct cluster_frame *frame = frame_begin(c, &w, BUS_SIZE_UPDATE, BUS_UPDATE, 0);
    bus_write_update(&w, epoch, (const uint8_t *)about->id, slots);
    return frame_end(frame, &w);
}

struct cluster_frame *cluster_build_module(struct cluster *c, enum cluster_message type,
                                           struct slice payload)
{
    struct bus_writer w;
    struct cluster_frame *frame = frame_begin(c, &w, bus_module_size(payload), BUS_MODULE, 0);
    bus_write_module(&w, CLUSTER_MODULE_ID, (uint8_t)type, payload);
    return frame_end(frame, &w);
}

void cluster_payload_append(struct text *out, const void *bytes, size_t len)
{
    if (!text_grow(out, len, true))
        return;
    memcpy(out->data + out->len, bytes, len);
    out->len += len;
}

struct cluster_frame *cluster_build_publish(struct cluster *c, const struct cluster_publish *p)
{
    struct bus_writer w;
    struct cluster_frame *frame =
        frame_begin(c, &w, bus_publish_size(p->channel, p->message, false),
                    p->sharded ? BUS_PUBLISHSHARD : BUS_PUBLISH, 0);
    if (!frame)
        return NULL;
    bus_write_publish(&w, p->channel, p->message);
    return frame_end(frame, &w);
}

/* ---- gossip ---- */

static uint32_t wall_s(const struct cluster *c, uint64_t at_us)
{
    return (uint32_t)(cluster_wall_ms(c, at_us) / 1000);
}

/* When others have heard of a node they ask it later. That spares PINGs in a large cluster. In a
 * small one it would keep stock nodes, which ask seldom, from asking each other at all, and so from
 * hearing of a new hostname: we ask so often that our times are always the newest. */
static uint32_t gossip_pong_s(const struct cluster *c, const struct cluster_node *n)
{
    return c->node_count > GOSSIP_PONG_NODES ? wall_s(c, n->pong_received_us) : 0;
}

static struct bus_gossip gossip_entry(const struct cluster *c, const struct cluster_node *n)
{
    return (struct bus_gossip){.name = (const uint8_t *)n->id,
                               .ip = slice_str(n->ip),
                               .ping_sent_s = wall_s(c, n->ping_sent_us),
                               .pong_received_s = gossip_pong_s(c, n),
                               .port = n->port,
                               .cport = n->cport,
                               .pport = n->pport,
                               /* Whom to MEET is our own matter. */
                               .flags = (uint16_t)(n->flags & ~BUS_NODE_MEET)};
}

static void gossip_write(const struct cluster *c, struct bus_writer *w,
                         const struct cluster_node *n)
{
    struct bus_gossip entry = gossip_entry(c, n);
    bus_write_gossip(w, &entry);
}

void cluster_gossip_append(const struct cluster *c, const struct cluster_node *n, struct text *out)
{
    uint8_t bytes[BUS_GOSSIP_SIZE] = {0};
    struct bus_gossip entry = gossip_entry(c, n);
    bus_gossip_store(bytes, &entry);
    cluster_payload_append(out, bytes, sizeof(bytes));
}

/* Returns true if the primary of a failed node's shard still suspects it, and has therefore missed
 * the FAIL message. Its handovers wait until it has enough reports (absent_replicas.h). */
static bool failure_is_missed(const struct cluster *c, const struct cluster_node *n)
{
    uint64_t timeout_us = cluster_timeout_us(c);
    for (uint32_t i = 0; node_has(n, BUS_NODE_FAIL) && i < n->report_count; i++) {
        const struct cluster_report *r = &n->reports[i];
        if (r->at_us > n->fail_us + timeout_us && c->now_us - r->at_us <= timeout_us &&
            r->by->handover.able && memcmp(r->by->shard_id, n->shard_id, BUS_NAME_SIZE) == 0)
            return true;
    }
    return false;
}

bool cluster_gossip_fits(const struct cluster *c, const struct cluster_node *n)
{
    if (n == c->self || n->gossip_mark == c->gossip_sequence)
        return false;
    if (node_has(n, BUS_NODE_HANDSHAKE))
        return false;
    if (node_has(n, BUS_NODE_PFAIL))
        return true;
    /* Its replicas may have missed the FAIL message. */
    if (node_has(n, BUS_NODE_NOADDR))
        return node_has(n, BUS_NODE_FAIL) && n->slot_count > 0;
    bool is_relayed = n->records.bytes && !node_has(n, BUS_NODE_FAIL);
    return cluster_link_to(n) || n->slot_count > 0 || is_relayed || failure_is_missed(c, n);
}

static uint32_t gossip_wanted(const struct cluster *c, uint32_t random)
{
    uint32_t others = c->node_count > 2 ? c->node_count - 2 : 0;
    uint32_t wanted = random;
    if (random == CLUSTER_GOSSIP_USUAL) {
        wanted = c->node_count / GOSSIP_SHARE;
        if (wanted < GOSSIP_MIN)
            wanted = GOSSIP_MIN;
    }
    return wanted < others ? wanted : others;
}

/* Writes the section; into buf at most GOSSIP_MAX entries. */
static void gossip_section(struct cluster *c, struct bus_writer *w, uint32_t wanted)
{
    uint32_t written = 0;
    c->gossip_sequence++;
    for (uint32_t draws = wanted * GOSSIP_DRAWS; draws > 0 && written < wanted; draws--) {
        struct cluster_node *n = c->nodes[rng_below(&c->rng, c->node_count)];
        if (node_has(n, BUS_NODE_PFAIL) || !cluster_gossip_fits(c, n))
            continue; /* all in PFAIL follow */
        n->gossip_mark = c->gossip_sequence;
        gossip_write(c, w, n);
        written++;
    }
    if (c->pfail_count == 0)
        return;
    for (uint32_t i = 0; i < c->node_count && written < GOSSIP_MAX; i++) {
        const struct cluster_node *n = c->nodes[i];
        /* A node that has lost nodes.conf answers with a new ID, and the old one must fail. */
        if (!node_has(n, BUS_NODE_PFAIL) || node_has(n, BUS_NODE_HANDSHAKE))
            continue;
        gossip_write(c, w, n);
        written++;
    }
}

#define ANNOUNCED_MAX 6

/* Lists the extensions for what this node announces in a dialect. Returns their number. */
static unsigned announced_list(const struct cluster *c, enum cluster_dialect dialect,
                               struct bus_extension list[ANNOUNCED_MAX])
{
    if (!c->self->announced || dialect == CLUSTER_DIALECT_PLAIN)
        return 0;
    const struct bus_announced *a = c->self->announced;
    const struct bus_extension all[ANNOUNCED_MAX] = {
        {.type = BUS_EXT_HUMAN_NAME, .text = slice_str(a->human_name)},
        {.type = BUS_EXT_CLIENT_IP4, .text = slice_str(a->client_ip4)},
        {.type = BUS_EXT_CLIENT_IP6, .text = slice_str(a->client_ip6)},
        {.type = BUS_EXT_CLIENT_PORT, .port = a->client_port},
        {.type = BUS_EXT_CLIENT_TLS_PORT, .port = a->client_tls_port},
        {.type = BUS_EXT_ZONE, .text = slice_str(a->zone)},
    };
    unsigned count = 0;
    for (unsigned i = 0; i < ANNOUNCED_MAX; i++) {
        bool understood = all[i].type == BUS_EXT_HUMAN_NAME || dialect >= CLUSTER_DIALECT_VALKEY;
        if (understood && (all[i].text.len > 0 || all[i].port != 0))
            list[count++] = all[i];
    }
    return count;
}

static size_t announced_size(const struct cluster *c, enum cluster_dialect dialect)
{
    struct bus_extension list[ANNOUNCED_MAX];
    size_t size = 0;
    for (unsigned i = announced_list(c, dialect, list); i > 0; i--)
        size += bus_extension_size(&list[i - 1]);
    return size;
}

static size_t extensions_size(const struct cluster *c)
{
    const char *hostname = c->config.announce_hostname;
    struct bus_extension name = {.type = BUS_EXT_HOSTNAME, .text = slice_str(hostname)};
    return (*hostname ? bus_extension_size(&name) : 0) + BUS_EXT_SHARD_SIZE +
           announced_size(c, CLUSTER_DIALECT_VALKEY) +
           c->forgotten_count * (size_t)BUS_EXT_FORGOTTEN_SIZE;
}

static void forgotten_write(const struct cluster *c, struct bus_writer *w)
{
    for (uint32_t i = 0; i < c->forgotten_count; i++) {
        const struct cluster_forgotten *f = &c->forgotten[i];
        if (f->until_us < c->now_us + 2 * SECOND)
            continue;
        /* A MEET has brought it back. A peer that restarts would forget it again. */
        if (cluster_node_find(c, f->id))
            continue;
        /* Less than is left, whatever the way takes: else nodes would remind each other for ever.
         */
        struct bus_extension forgotten = {.type = BUS_EXT_FORGOTTEN,
                                          .name = (const uint8_t *)f->id,
                                          .ttl_s = (f->until_us - c->now_us) / SECOND - 1};
        bus_write_extension(w, &forgotten);
    }
}

static void extensions_write(const struct cluster *c, struct bus_writer *w,
                             enum cluster_dialect dialect)
{
    struct bus_extension announced[ANNOUNCED_MAX];
    bool all = dialect != CLUSTER_DIALECT_PLAIN;
    const char *hostname = c->config.announce_hostname;
    if (*hostname) {
        struct bus_extension name = {.type = BUS_EXT_HOSTNAME, .text = slice_str(hostname)};
        bus_write_extension(w, &name);
    }
    /* Stock nodes drop a header whose shard is not its primary's. */
    if (all && c->shown.shard_id[0]) {
        struct bus_extension shard = {.type = BUS_EXT_SHARD_ID,
                                      .name = (const uint8_t *)c->shown.shard_id};
        bus_write_extension(w, &shard);
    }
    for (unsigned i = 0, count = announced_list(c, dialect, announced); i < count; i++)
        bus_write_extension(w, &announced[i]);
    if (all)
        forgotten_write(c, w);
}

static size_t ping_size(const struct cluster *c, size_t entries)
{
    return BUS_SIZE_PING(entries < GOSSIP_MAX ? entries : GOSSIP_MAX) + extensions_size(c);
}

struct cluster_frame *cluster_build_ping(struct cluster *c, unsigned type,
                                         enum cluster_dialect dialect, uint32_t random)
{
    struct bus_writer w;
    bool gossips = dialect != CLUSTER_DIALECT_RECORDS;
    uint32_t wanted = gossip_wanted(c, random);
    size_t size = ping_size(c, gossips ? wanted + c->pfail_count : 0);
    struct cluster_frame *frame = frame_begin(c, &w, size, type, BUS_MFLAG_EXT_DATA);
    if (gossips)
        gossip_section(c, &w, wanted);
    extensions_write(c, &w, dialect);
    return frame_end(frame, &w);
}

static struct cluster_frame *pong_build(struct cluster *c, enum cluster_dialect dialect)
{
    return cluster_build_ping(c, BUS_PONG, dialect, CLUSTER_GOSSIP_USUAL);
}

struct cluster_pong *cluster_build_pong(struct cluster *c)
{
    bool differs =
        announced_size(c, CLUSTER_DIALECT_VALKEY) != announced_size(c, CLUSTER_DIALECT_FULL);
    struct cluster_frame *plain = pong_build(c, CLUSTER_DIALECT_PLAIN);
    struct cluster_frame *full = pong_build(c, CLUSTER_DIALECT_FULL);
    struct cluster_frame *valkey = differs ? pong_build(c, CLUSTER_DIALECT_VALKEY) : NULL;
    struct cluster_frame *bare = pong_build(c, CLUSTER_DIALECT_RECORDS);
    struct cluster_pong *pong =
        cluster_pong_alloc(plain->len, full->len, valkey ? valkey->len : 0, bare->len);
    pong->exclusive = cluster_voters_explicit(c);
    memcpy(pong->plain, plain->bytes, plain->len);
    memcpy(pong->full, full->bytes, full->len);
    memcpy(pong->bare, bare->bytes, bare->len);
    cluster_frame_put(bare);
    cluster_frame_put(plain);
    cluster_frame_put(full);
    if (valkey) {
        memcpy(pong->valkey, valkey->bytes, valkey->len);
        cluster_frame_put(valkey);
    }
    return pong;
}
