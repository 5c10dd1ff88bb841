#include "node_record.h"
#include <string.h>
#include "cluster_types.h"

/* The fixed part. The ranges follow it, then the removed ranges, and then the suspects. */
enum {
    AT_ID = 0,
    AT_SHARD_ID = 40,
    AT_PRIMARY_ID = 80, /* zeros: a primary */
    AT_VERSION = 120,
    AT_CURRENT_EPOCH = 128,
    AT_CONFIG_EPOCH = 136,
    AT_RANGE_COUNT = 144,
    AT_REMOVED_COUNT = 146,
    AT_SUSPECT_COUNT = 148,
    AT_FLAGS = 150,
    FIXED_SIZE = 151,
};
#define RANGE_SIZE 4 /* the first and the last slot */

static void append(struct text *out, const void *data, size_t len)
{
    if (len > 0 && text_grow(out, len, true))
        text_append(out, data, len);
}

static uint16_t ranges_append(struct text *out, const uint8_t *slots)
{
    uint16_t count = 0;
    for (unsigned slot = 0; (slot = bus_slot_next(slots, slot, true)) < BUS_SLOTS; count++) {
        uint8_t range[RANGE_SIZE];
        bus_store16(range, (uint16_t)slot);
        slot = bus_slot_next(slots, slot, false);
        bus_store16(range + 2, (uint16_t)(slot - 1));
        append(out, range, sizeof(range));
    }
    return count;
}

void node_record_encode(struct text *out, const struct node_record *record, const uint8_t *slots,
                        const uint8_t *removed)
{
    uint8_t fixed[FIXED_SIZE] = {0};
    size_t start = out->len;
    memcpy(fixed + AT_ID, record->id, BUS_NAME_SIZE);
    memcpy(fixed + AT_SHARD_ID, record->shard_id, BUS_NAME_SIZE);
    if (record->primary_id)
        memcpy(fixed + AT_PRIMARY_ID, record->primary_id, BUS_NAME_SIZE);
    bus_store64(fixed + AT_VERSION, record->version);
    bus_store64(fixed + AT_CURRENT_EPOCH, record->current_epoch);
    bus_store64(fixed + AT_CONFIG_EPOCH, record->config_epoch);
    bus_store16(fixed + AT_SUSPECT_COUNT, (uint16_t)(record->suspects.len / BUS_NAME_SIZE));
    fixed[AT_FLAGS] = record->flags;
    append(out, fixed, sizeof(fixed));
    uint16_t range_count = slots ? ranges_append(out, slots) : 0;
    uint16_t removed_count = removed ? ranges_append(out, removed) : 0;
    append(out, record->suspects.data, record->suspects.len);
    if (out->failed)
        return;
    bus_store16((uint8_t *)out->data + start + AT_RANGE_COUNT, range_count);
    bus_store16((uint8_t *)out->data + start + AT_REMOVED_COUNT, removed_count);
}

static bool ranges_are_valid(struct slice ranges)
{
    unsigned next = 0;
    for (size_t at = 0; at < ranges.len; at += RANGE_SIZE) {
        unsigned first = bus_load16(ranges.data + at), last = bus_load16(ranges.data + at + 2);
        if (first < next || last < first || last >= BUS_SLOTS)
            return false;
        next = last + 1;
    }
    return true;
}

static bool suspects_are_valid(struct slice ids)
{
    for (size_t at = BUS_NAME_SIZE; at < ids.len; at += BUS_NAME_SIZE)
        if (memcmp(ids.data + at - BUS_NAME_SIZE, ids.data + at, BUS_NAME_SIZE) >= 0)
            return false;
    return ids.len <= CLUSTER_NODES_MAX * BUS_NAME_SIZE;
}

static bool is_valid(const struct node_record *r)
{
    bool names = bus_name_valid(r->id) && bus_name_valid(r->shard_id) &&
                 (!r->primary_id || bus_name_valid(r->primary_id));
    bool numbers = r->version != 0 && r->version < BUS_RECORD_VERSION_LIMIT &&
                   r->current_epoch <= INT64_MAX && r->config_epoch <= INT64_MAX;
    return names && numbers && ranges_are_valid(r->ranges) && ranges_are_valid(r->removed) &&
           suspects_are_valid(r->suspects);
}

bool node_record_decode(struct slice *input, struct node_record *record)
{
    const uint8_t *at = input->data;
    if (input->len < FIXED_SIZE)
        return false;
    size_t ranges_len = (size_t)bus_load16(at + AT_RANGE_COUNT) * RANGE_SIZE;
    size_t removed_len = (size_t)bus_load16(at + AT_REMOVED_COUNT) * RANGE_SIZE;
    size_t suspects_len = (size_t)bus_load16(at + AT_SUSPECT_COUNT) * BUS_NAME_SIZE;
    size_t len = FIXED_SIZE + ranges_len + removed_len + suspects_len;
    if (input->len < len)
        return false;
    *record = (struct node_record){
        .id = at + AT_ID,
        .shard_id = at + AT_SHARD_ID,
        .primary_id = at[AT_PRIMARY_ID] != 0 ? at + AT_PRIMARY_ID : NULL,
        .version = bus_load64(at + AT_VERSION),
        .current_epoch = bus_load64(at + AT_CURRENT_EPOCH),
        .config_epoch = bus_load64(at + AT_CONFIG_EPOCH),
        .flags = at[AT_FLAGS],
        .ranges = slice_from(at + FIXED_SIZE, ranges_len),
        .removed = slice_from(at + FIXED_SIZE + ranges_len, removed_len),
        .suspects = slice_from(at + len - suspects_len, suspects_len),
        .encoded = slice_from(at, len),
    };
    *input = slice_from(at + len, input->len - len);
    return is_valid(record);
}

void node_record_slots(struct slice ranges, uint8_t *slots)
{
    memset(slots, 0, BUS_SLOTS_SIZE);
    for (size_t at = 0; at < ranges.len; at += RANGE_SIZE) {
        unsigned last = bus_load16(ranges.data + at + 2);
        for (unsigned slot = bus_load16(ranges.data + at); slot <= last; slot++)
            bus_slot_set(slots, slot, true);
    }
}

bool node_record_suspects(const struct node_record *record, const void *id)
{
    size_t low = 0, high = record->suspects.len / BUS_NAME_SIZE;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const uint8_t *listed = record->suspects.data + middle * BUS_NAME_SIZE;
        /* The first bytes nearly always decide, which saves the call. */
        uint64_t front = bus_load64(listed), wanted = bus_load64(id);
        int order = front != wanted ? (front > wanted) - (front < wanted)
                                    : memcmp(listed, id, BUS_NAME_SIZE);
        if (order == 0)
            return true;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}
