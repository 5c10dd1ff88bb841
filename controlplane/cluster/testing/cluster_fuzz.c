/* A sequence of events out of the fuzzer's bytes, for one state among five nodes that it knows:
 * whatever they say, in whatever order, the state stays whole. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "bus_reserved.h"
#include "check.h"
#include "cluster.h"
#include "cluster_quorum.h"
#include "node_record.h"
#include "nodes_conf.h"
#include "open_slots.h"
#include "slot_handover.h"
#include "sync.h"

#define NODES 6 /* the last is a stranger */
#define LINKS 16
#define WORDS_MAX 6
#define VALIDATE_EVERY 8

struct input {
    const uint8_t *data;
    size_t len;
};

struct world {
    struct cluster *c;
    struct cluster_actions actions;
    struct input in;
    uint64_t now_us, ticket, version;
    cluster_link_id links[LINKS];
    unsigned link_count, inbound, steps;
    uint64_t jobs[2];             /* the last export, and the last import */
    char name[BUS_NAME_SIZE + 1]; /* of the last job */
    bool keys;
    struct sync_message requests[2]; /* the last PREPARE or STORE, and the last LEASE */
};

static char ids[NODES][BUS_NAME_SIZE + 1];

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

static unsigned take(struct input *in)
{
    if (in->len == 0)
        return 0;
    in->len--;
    return *in->data++;
}

static uint64_t slot_key_count(void *ctx, unsigned slot)
{
    return ((struct world *)ctx)->keys && slot % 3 == 0;
}

static uint64_t key_count(void *ctx)
{
    return ((struct world *)ctx)->keys;
}

static bool sync_acknowledged(void *ctx, uint64_t incarnation, uint64_t *offset)
{
    (void)ctx;
    *offset = 0;
    return incarnation != 3;
}

/* Whatever the state has been told, its own messages must be valid. */
static void sent_note(struct world *w, const struct cluster_frame *frame)
{
    static const struct bus_limits limits = {BUS_FRAME_MAX, BUS_PUBLISH_MAX, false};
    struct bus_message m;
    struct sync_message sync;
    enum bus_reason why;
    if (bus_load16(frame->bytes + BUS_AT_TYPE) != BUS_MODULE ||
        bus_decode(slice_from(frame->bytes, frame->len), &limits, &m, &why) != BUS_OK ||
        !cluster_message_is_sync(m.module.type))
        return;
    CHECK(sync_message_parse(m.module.type, m.module.payload, &sync));
    if (sync.type == SYNC_PREPARE || sync.type == SYNC_STORE || sync.type == SYNC_LEASE)
        w->requests[sync.type == SYNC_LEASE] = sync;
}

static void link_add(struct world *w, cluster_link_id id)
{
    w->links[w->link_count++ % LINKS] = id;
}

static cluster_link_id link_take(struct world *w)
{
    unsigned count = w->link_count < LINKS ? w->link_count : LINKS;
    return count ? w->links[take(&w->in) % count] : 1;
}

static void step(struct world *w, struct cluster_event event)
{
    event.now_us = w->now_us;
    event.wall_ms = 1700000000000 + w->now_us / 1000;
    cluster_step(w->c, &event, &w->actions);
    if (++w->steps % VALIDATE_EVERY == 0)
        cluster_validate(w->c);
    for (size_t i = 0; i < w->actions.count; i++) {
        const struct cluster_action *a = &w->actions.items[i];
        if (a->kind == CLUSTER_ACTION_OPEN)
            link_add(w, a->open.link);
        else if (a->kind == CLUSTER_ACTION_SEND)
            sent_note(w, a->send.frame);
        else if (a->kind == CLUSTER_ACTION_MIGRATION && a->migration.kind == MIGRATION_CONNECT)
            w->jobs[0] = a->migration.id;
        else if (a->kind == CLUSTER_ACTION_MIGRATION && a->migration.kind == MIGRATION_REQUEST)
            memcpy(w->name, a->migration.text, sizeof(w->name));
        else if (a->kind == CLUSTER_ACTION_VIEW)
            w->version = a->view->version;
        else if (a->kind == CLUSTER_ACTION_PERSIST) {
            char err[NODES_CONF_ERROR_SIZE];
            struct nodes_conf *conf =
                nodes_conf_parse(slice_from(a->persist.text, a->persist.len), err);
            if (!conf)
                fprintf(stderr, "%s in\n%.*s", err, (int)a->persist.len, a->persist.text);
            CHECK(conf);
            nodes_conf_free(conf);
            w->ticket = a->persist.ticket;
        }
    }
    cluster_actions_clear(&w->actions);
}

static void slots_fill(struct input *in, uint8_t *slots)
{
    unsigned first = take(in) * 64, count = take(in) * 8;
    memset(slots, 0, BUS_SLOTS_SIZE);
    for (unsigned i = 0; i < count; i++)
        bus_slot_set(slots, (first + i) % SLOTS, true);
}

static void handover_write(struct world *w, struct bus_writer *writer)
{
    static const char *const states[] = {"fenced", "released", "committed", "prepared"};
    char text[256];
    unsigned type = take(&w->in) % (ABSENT_LIFTED + 1), version = take(&w->in);
    unsigned first = take(&w->in) * 64, record = take(&w->in);
    if (type == 6 || type == 7)
        type += OPEN_SLOTS_SET - 6;
    if (type >= ABSENT_MARK && type <= ABSENT_LIFTED)
        snprintf(text, sizeof(text), "%u %s", version % 4,
                 record & 1 ? ids[record / 4 % NODES] : "");
    else if (type == OPEN_SLOTS_SET)
        snprintf(text, sizeof(text), "%u %u %u:%u:%s:%s", version >> 6, version & 63, first,
                 first + record, record & 1 ? "to" : "from", ids[record / 4 % NODES]);
    else if (type == HANDOVER_ACK || type == OPEN_SLOTS_ACK)
        snprintf(text, sizeof(text), "%u %u 1 %u", version >> 6, version & 63, record);
    else if (type == HANDOVER_RECORDS)
        snprintf(text, sizeof(text), "%u %u 1 %s:%s:%s:%u-%u", version >> 6, version & 63,
                 states[record % 4], w->name, ids[record / 4 % NODES], first, first + 63);
    else
        snprintf(text, sizeof(text), "%s", w->name);
    struct slice payload = slice_str(text);
    payload.len -= take(&w->in) % 4 ? 0 : take(&w->in) % payload.len;
    bus_write_module(writer, type ? CLUSTER_MODULE_ID : 1, (uint8_t)type, payload);
}

static void records_write(struct world *w, struct bus_writer *writer)
{
    struct text text = {0};
    uint8_t slots[BUS_SLOTS_SIZE], version[8];
    enum { RECORD_TYPES = NODE_ALERT + 1 - RECORDS_SUMS, ELECTION_TYPES = 5 };
    unsigned type = take(&w->in) % (RECORD_TYPES + ELECTION_TYPES), bits = take(&w->in);
    const char *id = ids[take(&w->in) % NODES];
    type += type < RECORD_TYPES ? RECORDS_SUMS : ELECTION_DOUBT - RECORD_TYPES;
    if (type == RECORDS) {
        struct node_record record = {.id = (const uint8_t *)id, .flags = (uint8_t)bits};
        record.shard_id = (const uint8_t *)ids[take(&w->in) % NODES];
        record.primary_id = bits & 128 ? (const uint8_t *)ids[take(&w->in) % NODES] : NULL;
        record.version = take(&w->in);
        record.current_epoch = take(&w->in);
        record.config_epoch = take(&w->in);
        record.suspects = slice_from(ids[take(&w->in) % NODES], bits & 64 ? BUS_NAME_SIZE : 0);
        slots_fill(&w->in, slots);
        node_record_encode(&text, &record, bits & 32 ? NULL : slots, bits & 32 ? slots : NULL);
    } else if (type == RECORDS_SUMS) {
        slots_fill(&w->in, slots);
        text_append(&text, (const char *)slots, 32u << bits % 7);
    } else if (type == NODE_ADDRESSES) {
        uint8_t bytes[BUS_GOSSIP_SIZE] = {0};
        struct bus_gossip entry = {.name = (const uint8_t *)id, .flags = (uint16_t)bits};
        entry.ip = slice_str(take(&w->in) % 4 ? "10.0.0.9" : "");
        entry.port = entry.cport = (uint16_t)take(&w->in);
        bus_gossip_store(bytes, &entry);
        text_append(&text, (const char *)bytes, sizeof(bytes));
    } else if (type == NODE_QUERY || type == NODE_ALERT) {
        text_append(&text, id, BUS_NAME_SIZE);
    } else if (type < RECORDS) {
        const uint8_t buckets[] = {0, take(&w->in) % 8 ? 8 : (uint8_t)bits, (uint8_t)take(&w->in)};
        text_append(&text, (const char *)buckets, sizeof(buckets));
        bus_store64(version, bits & 128 ? UINT64_MAX >> (bits & 31) : bits);
        text_append(&text, id, BUS_NAME_SIZE);
        text_append(&text, (const char *)version, sizeof(version));
    } else if (type == ELECTION_BARRED) {
        text_printf(&text, "%u %s", bits, take(&w->in) % 2 ? "empty" : "migration");
    } else {
        text_printf(&text, "%u %s", bits, id);
    }
    size_t len = text.len < 4096 ? text.len : 4096;
    if (take(&w->in) % 8 == 7)
        len = take(&w->in) % (len + 1);
    bus_write_module(writer, CLUSTER_MODULE_ID, (uint8_t)type, slice_from(text.data, len));
    free(text.data);
}

static void witnesses_fill(unsigned bits, struct sync_witnesses *witnesses)
{
    for (unsigned i = 0; i < NODES; i++)
        if (bits >> i & 1)
            memcpy(witnesses->ids[witnesses->count++], ids[i], sizeof(ids[i]));
}

static void record_fill(struct world *w, struct sync_message *m)
{
    struct sync_record *record = &m->record;
    unsigned bits = take(&w->in), members = take(&w->in);
    memcpy(record->shard, m->shard, sizeof(record->shard));
    record->term = m->term;
    record->version = bits & 7;
    record->on = bits & 0x18;
    record->closing = (bits & 0x38) == 0x38;
    record->minimum = bits >> 6;
    unsigned mode = take(&w->in);
    record->mode = record->on ? (enum sync_mode)(mode % 3) : SYNC_MODE_NO;
    record->departed = (struct sync_position){mode >> 6, mode >> 2 & 15};
    record->has_holdings = mode & 32;
    if (record->has_holdings)
        slots_fill(&w->in, record->slots);
    for (unsigned i = 0; i < NODES; i++) {
        if (!(members >> i & 1))
            continue;
        record->members[record->member_count].incarnation = 1 + (members >> 7);
        memcpy(record->members[record->member_count++].id, ids[i], sizeof(ids[i]));
    }
    witnesses_fill(take(&w->in), &record->witnesses);
    witnesses_fill(members & 64 ? take(&w->in) : 0, &record->former);
}

/* An answer repeats the last request, because the state ignores any other. */
static void sync_write(struct world *w, struct bus_writer *writer, const char *sender)
{
    unsigned type = SYNC_PREPARE + take(&w->in) % (SYNC_COPY + 1 - SYNC_PREPARE);
    unsigned bits = take(&w->in);
    struct sync_message m = {.flags = take(&w->in),
                             .term.number = 1 + take(&w->in) % 8,
                             .sequence = w->now_us,
                             .incarnation = bits & 3,
                             .lease_us = 250000,
                             .wait_count = bits >> 2 & 1,
                             .wait_set = {1}};
    memcpy(m.shard, bits & 8 ? ids[1] : cluster_self_shard_id(w->c), sizeof(m.shard));
    memcpy(m.term.node, sender, sizeof(m.term.node));
    if (bits & 64) {
        m.flags |= take(&w->in) << 8;
        m.position = (struct sync_position){take(&w->in) % 8, take(&w->in)};
    }
    if (type == SYNC_COPY)
        m.sequence = w->c->sync.resume.round;
    if (bits & 16)
        m.promised = m.term;
    if (bits & 32)
        record_fill(w, &m);
    if (type == SYNC_PROMISE || type == SYNC_STORED || type == SYNC_LEASE_ACK) {
        m.term = w->requests[type == SYNC_LEASE_ACK].term;
        m.sequence = w->requests[type == SYNC_LEASE_ACK].sequence;
    }
    struct text text = {0};
    sync_message_print(&text, &m);
    bus_write_module(writer, CLUSTER_MODULE_ID, (uint8_t)type, slice_from(text.data, text.len));
    free(text.data);
}

/* This node's own register, which grants its round, or a newer one, or a message of ACCEPT-LOSS. */
static void voters_write(struct world *w, struct bus_writer *writer)
{
    struct voter_register stored = w->c->voters.stored;
    struct text text = {0};
    unsigned bits = take(&w->in);
    if (bits & 1) {
        stored = (struct voter_register){.promised = stored.promised + 4};
        stored.record.stamp = stored.promised + 1;
        stored.record.kind = (enum voter_kind)(take(&w->in) % (VOTERS_FORCED + 1));
        witnesses_fill(take(&w->in), &stored.record.voters);
        witnesses_fill(bits & 2 ? take(&w->in) : 0, &stored.record.former);
    }
    enum cluster_message type = bits & 4 ? VOTERS_ASK : VOTERS_TELL;
    if (bits & 8) {
        type = bits & 4 ? VOTERS_PROBE : VOTERS_COPY;
        text_printf(&text, "%llu", bits & 16 ? (unsigned long long)stored.record.stamp : bits >> 5);
    } else {
        voter_register_print(&text, &stored);
    }
    bus_write_module(writer, CLUSTER_MODULE_ID, (uint8_t)type, slice_from(text.data, text.len));
    free(text.data);
}

static void transfer_write(struct world *w, struct bus_writer *writer)
{
    char text[32];
    unsigned bits = take(&w->in), first = take(&w->in) * 64;
    snprintf(text, sizeof(text), "%u-%u", first, first + take(&w->in));
    struct slice payload = slice_str(text);
    payload.len -= bits & 6 ? 0 : (bits >> 3) % payload.len;
    bus_write_module(writer, CLUSTER_MODULE_ID, bits & 1 ? SYNC_SEIZE : SYNC_BEQUEST, payload);
}

/* Wraps a message of any sender, which may be truncated or have a damaged byte. */
static void detour_write(struct world *w, struct bus_writer *writer)
{
    static uint8_t buf[BUS_NAME_SIZE + 4096];
    static const uint8_t slots[BUS_SLOTS_SIZE];
    unsigned bits = take(&w->in);
    const struct bus_header h = {.type = BUS_MODULE,
                                 .flags = BUS_NODE_MASTER,
                                 .current_epoch = take(&w->in),
                                 .sender = (const uint8_t *)ids[take(&w->in) % NODES],
                                 .slots = slots};
    struct bus_writer inner;
    memcpy(buf, ids[take(&w->in) % NODES], BUS_NAME_SIZE);
    bus_write_begin(&inner, buf + BUS_NAME_SIZE, sizeof(buf) - BUS_NAME_SIZE, &h);
    if (bits & 2)
        sync_write(w, &inner, (const char *)h.sender);
    else
        handover_write(w, &inner);
    size_t skipped = bits & 1 ? 0 : BUS_NAME_SIZE;
    size_t len = BUS_NAME_SIZE + bus_write_end(&inner) - skipped;
    if (bits >> 5 == 6)
        buf[BUS_NAME_SIZE + take(&w->in)] ^= (uint8_t)take(&w->in);
    if (bits >> 5 == 7)
        len = len * take(&w->in) / 256;
    bus_write_module(writer, CLUSTER_MODULE_ID, bits & 1 ? DETOUR_FORWARD : DETOUR_DELIVER,
                     slice_from(buf + skipped, len));
}

static void frame_body(struct world *w, struct bus_writer *writer, unsigned type,
                       const char *sender)
{
    uint8_t slots[BUS_SLOTS_SIZE];
    if (bus_type_is_ping(type)) {
        for (unsigned count = take(&w->in) % 4; count > 0; count--) {
            unsigned flags = take(&w->in);
            struct bus_gossip entry = {.name = (const uint8_t *)ids[take(&w->in) % NODES],
                                       .ip = slice_str(flags & 128 ? "10.0.0.9" : "10.0.0.3"),
                                       .pong_received_s = 1700000000 + take(&w->in),
                                       .port = 6379,
                                       .cport = 16379,
                                       .flags = (uint16_t)(flags & 0x4f)};
            bus_write_gossip(writer, &entry);
        }
    } else if (type == BUS_FAIL) {
        bus_write_fail(writer, (const uint8_t *)ids[take(&w->in) % NODES]);
    } else if (type == BUS_UPDATE) {
        unsigned about = take(&w->in) % NODES;
        slots_fill(&w->in, slots);
        bus_write_update(writer, take(&w->in), (const uint8_t *)ids[about], slots);
    } else if (type == BUS_PUBLISH || type == BUS_PUBLISHSHARD) {
        bus_write_publish(writer, slice_str("c"), slice_str("m"));
    } else if (type == BUS_MODULE && take(&w->in) & 1) {
        sync_write(w, writer, sender);
    } else if (type == BUS_MODULE && take(&w->in) & 1) {
        voters_write(w, writer);
    } else if (type == BUS_MODULE && take(&w->in) & 1) {
        records_write(w, writer);
    } else if (type == BUS_MODULE && take(&w->in) & 1) {
        (take(&w->in) & 1 ? detour_write : transfer_write)(w, writer);
    } else if (type == BUS_MODULE) {
        handover_write(w, writer);
    }
}

static void frame(struct world *w)
{
    static const struct bus_limits limits = {BUS_FRAME_MAX, BUS_PUBLISH_MAX, false};
    static uint8_t buf[8192];
    uint8_t slots[BUS_SLOTS_SIZE];
    cluster_link_id link = link_take(w);
    unsigned type = take(&w->in) % BUS_TYPE_COUNT, bits = take(&w->in);
    unsigned primary = take(&w->in);
    struct bus_header h = {.type = (uint16_t)type,
                           .port = 6379,
                           .cport = 16379,
                           .mflags = bits & (7 | BUS_MFLAG_HANDOVER | BUS_MFLAG_SYNC |
                                             BUS_MFLAG_CONCURRENT | BUS_MFLAG_VOTERS),
                           .voters_stamp = primary & 64 ? UINT64_MAX : 0,
                           .arbiter = (primary & 48) == 48,
                           .record_version = primary & 8 ? bits : BUS_RECORD_VERSION_NONE,
                           .records_digest = bits,
                           .current_epoch = take(&w->in),
                           .config_epoch = take(&w->in),
                           .offset = take(&w->in),
                           .sender = (const uint8_t *)ids[take(&w->in) % NODES],
                           .slots = slots,
                           .ip = slice_str(bits & 8 ? "10.0.0.8" : "")};
    slots_fill(&w->in, slots);
    if (primary & 128)
        h.replica_of = (const uint8_t *)ids[primary % NODES];
    h.flags = h.replica_of ? BUS_NODE_SLAVE : BUS_NODE_MASTER;
    struct bus_writer writer;
    bus_write_begin(&writer, buf, sizeof(buf), &h);
    frame_body(w, &writer, type, (const char *)h.sender);
    struct bus_message m;
    enum bus_reason why;
    CHECK(bus_decode(slice_from(buf, bus_write_end(&writer)), &limits, &m, &why) == BUS_OK);
    struct cluster_event event = {.kind = CLUSTER_EVENT_FRAME};
    event.frame = (struct cluster_event_frame){link, &m, bits & 16};
    step(w, event);
}

/* # is a node, @ a slot. */
static const char *const commands[] = {
    "addslots @",
    "delslots @",
    "setslot @ node #",
    "setslot @ migrating #",
    "setslot @ stable",
    "setslot @ importing #",
    "replicate #",
    "forget #",
    "failover",
    "failover force",
    "failover takeover",
    "reset soft",
    "reset hard",
    "bumpepoch",
    "set-config-epoch 3",
    "meet 10.0.0.7 6379",
    "nodes",
    "slots",
    "shards",
    "links",
    "info",
    "replicas #",
    "flushslots",
    "addslotsrange 0 16383",
    "migrateslots slotsrange @ @ node #",
    "cancelslotmigrations",
    "cancelslotmigrations force",
    "sync status",
    "sync accept-loss",
    "getslotmigrations",
    "voters",
    "voters set # # #",
    "voters set #",
    "voters implicit",
    "voters accept-loss",
    "voters accept-loss empty",
};

static void command(struct world *w)
{
    char text[128], slot[16];
    struct slice argv[WORDS_MAX];
    uint32_t argc = 0;
    snprintf(text, sizeof(text), "%s", commands[take(&w->in) % count_of(commands)]);
    for (char *at, *word = strtok_r(text, " ", &at); word; word = strtok_r(NULL, " ", &at)) {
        if (strcmp(word, "#") == 0)
            word = ids[take(&w->in) % NODES];
        else if (strcmp(word, "@") == 0) {
            snprintf(slot, sizeof(slot), "%u", take(&w->in) * 64);
            word = slot;
        }
        argv[argc++] = slice_str(word);
    }
    struct cluster_event event = {.kind = CLUSTER_EVENT_ADMIN};
    event.admin = (struct cluster_admin){.id = 1, .argv = argv, .argc = argc};
    step(w, event);
    memcpy(ids[0], cluster_self_id(w->c), sizeof(ids[0]));
}

static void migration_event(struct world *w)
{
    static const char *const texts[] = {"+OK",           "-ERR",
                                        "ACK",           "PAUSED",
                                        "REQUEST-PAUSE", "REQUEST-FAILOVER",
                                        "SNAPSHOT-EOF",  "FAILOVER-GRANTED"};
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    unsigned bits = take(&w->in);
    struct migration_event migration = {.kind = take(&w->in) % (MIGRATION_BROKEN + 1),
                                        .id = w->jobs[bits & 1],
                                        .text = texts[bits / 4 % count_of(texts)],
                                        .source = ids[bits / 32 % NODES],
                                        .name = w->name,
                                        .slots = slots,
                                        .fenced = bits & 2};
    if (migration.kind == MIGRATION_ESTABLISH) {
        migration.id = w->jobs[1] = (w->jobs[1] + 1) | MIGRATION_ID_IMPORT;
        slots_fill(&w->in, slots);
    }
    step(w, (struct cluster_event){.kind = CLUSTER_EVENT_MIGRATION, .migration = migration});
}

static void link_event(struct world *w, cluster_link_id id, enum cluster_event_kind kind, bool died)
{
    struct cluster_event event = {.kind = kind};
    event.link =
        (struct cluster_event_link){id, slice_str("10.0.0.1"), slice_str("10.0.0.2"), died};
    step(w, event);
}

static void operation(struct world *w)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_TICK};
    unsigned what = take(&w->in);
    switch (what % 14) {
    case 0:
        w->now_us += 1000ull * (1 + take(&w->in));
        step(w, event);
        break;
    case 1:
        link_event(w, link_take(w), CLUSTER_EVENT_LINK_UP, false);
        break;
    case 2:
        link_event(w, link_take(w), CLUSTER_EVENT_LINK_DOWN, what < 128);
        break;
    case 3:
        link_add(w, CLUSTER_LINK_INBOUND | ++w->inbound);
        link_event(w, CLUSTER_LINK_INBOUND | w->inbound, CLUSTER_EVENT_LINK_UP, false);
        break;
    case 4:
        command(w);
        break;
    case 5:
        event.kind = CLUSTER_EVENT_PERSISTED;
        event.persisted = (struct cluster_event_persisted){w->ticket, what < 200};
        step(w, event);
        break;
    case 6:
        event.kind = CLUSTER_EVENT_SETTLED;
        event.settled.version = w->version;
        step(w, event);
        break;
    case 7:
        event.kind = CLUSTER_EVENT_REPLICATION;
        event.replication = (struct cluster_replication){.offset = take(&w->in),
                                                         .link_up = what & 16,
                                                         .synced = what & 32,
                                                         .contact_us = w->now_us,
                                                         .incarnation = 3 - what / 64};
        event.replication.copy.label = cluster_sync_label(w->c, w->c->sync.label_incarnation);
        event.replication.copy.offset = event.replication.offset;
        event.replication.appointed = event.replication.offset == UINT8_MAX;
        step(w, event);
        break;
    case 8:
        event.kind = what & 16 ? CLUSTER_EVENT_PAUSED : CLUSTER_EVENT_LOADED;
        w->keys = what & 32;
        step(w, event);
        break;
    case 9:
    case 10:
        migration_event(w);
        break;
    default:
        frame(w);
    }
}

static void world_init(struct world *w)
{
    static const char *const addresses[NODES] = {"10.0.0.1", "10.0.0.2", "10.0.0.3",
                                                 "10.0.0.4", "10.0.0.5", ""};
    static uint8_t slots[NODES][BUS_SLOTS_SIZE];
    struct nodes_conf_node nodes[NODES - 1];
    struct nodes_conf conf = {.nodes = nodes, .node_count = NODES - 1, .current_epoch = 5};
    struct cluster_env env = {.ctx = w,
                              .slot_key_count = slot_key_count,
                              .key_count = key_count,
                              .sync_acknowledged = sync_acknowledged};
    struct cluster_config config;
    cluster_config_defaults(&config);
    config.node_timeout_ms = 500;
    memcpy(config.ip, addresses[0], strlen(addresses[0]));
    memset(nodes, 0, sizeof(nodes));
    unsigned role = take(&w->in);
    const enum sync_mode lenient = role & 16 ? SYNC_MODE_NO : SYNC_MODE_AUTO;
    config.sync_replication = role & 2 ? SYNC_MODE_YES : lenient;
    config.epochs_only = (role & 96) == 96;
    config.sync_resume_timeout_s = role >> 7;
    config.sync_switch_off = (role & 14) == 12;
    for (unsigned i = 0; i < NODES; i++) {
        snprintf(ids[i], sizeof(ids[i]), "%040x", 0x1000 + i);
        if (i == NODES - 1)
            break;
        struct nodes_conf_node *n = &nodes[i];
        memcpy(n->id, ids[i], sizeof(n->id));
        snprintf(n->ip, sizeof(n->ip), "%s", addresses[i]);
        n->port = 6379;
        n->cport = 16379;
        n->flags = i == 0 ? BUS_NODE_MYSELF : 0;
        n->config_epoch = i < 3 ? i + 1 : 0;
        bool primary = role & 1 ? i > 0 && i < 4 : i < 3;
        memcpy(n->shard_id, ids[primary ? i : role & 1], sizeof(n->shard_id));
        n->flags |= primary ? BUS_NODE_MASTER : BUS_NODE_SLAVE;
        if (!primary)
            memcpy(n->primary, role & 1 ? nodes[1].id : nodes[0].id, sizeof(n->primary));
        for (unsigned slot = 0; primary && slot < SLOTS; slot++)
            bus_slot_set(slots[i], slot, slot * 3 / SLOTS == i % 3);
        n->slots = primary ? slots[i] : NULL;
    }
    if (role & 1)
        snprintf(nodes[0].primary, sizeof(nodes[0].primary), "%s", ids[1]);
    w->now_us = 1000000;
    memset(w->name, 'a', BUS_NAME_SIZE);
    cluster_actions_init(&w->actions);
    w->c = cluster_new(&config, &env, &conf, role);
    CHECK(w->c);
    step(w, (struct cluster_event){.kind = CLUSTER_EVENT_TICK});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct world *w = calloc(1, sizeof(*w));
    CHECK(w);
    w->in = (struct input){data, len < 4096 ? len : 4096};
    world_init(w);
    while (w->in.len > 0)
        operation(w);
    cluster_validate(w->c);
    cluster_actions_free(&w->actions);
    cluster_free(w->c);
    free(w);
    return 0;
}
