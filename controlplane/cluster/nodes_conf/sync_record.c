#include "sync_record.h"
#include <inttypes.h>
#include <string.h>
#include "bus_codec.h"
#include "check.h"
#include "nodes_conf.h"
#include "numbers.h"

static int number_compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

int sync_term_compare(const struct sync_term *a, const struct sync_term *b)
{
    if (a->number != b->number || a->number == 0)
        return number_compare(a->number, b->number);
    return memcmp(a->node, b->node, BUS_NAME_SIZE);
}

int sync_record_compare(const struct sync_record *a, const struct sync_record *b)
{
    int order = sync_term_compare(&a->term, &b->term);
    if (order == 0)
        order =
            number_compare(a->version & ~SYNC_VERSION_AMENDED, b->version & ~SYNC_VERSION_AMENDED);
    if (order == 0)
        order = number_compare(a->version, b->version);
    /* A subset of the slots is the smaller byte string, so a merged record follows its sources. */
    if (order == 0 && sync_record_is_amended(a) && sync_record_is_amended(b))
        order = memcmp(b->slots, a->slots, sizeof(a->slots));
    return order;
}

bool sync_record_is_amended(const struct sync_record *record)
{
    return record && record->on && record->version & SYNC_VERSION_AMENDED;
}

struct sync_record sync_record_merge(const struct sync_record *a, const struct sync_record *b)
{
    struct sync_record later = sync_record_compare(a, b) >= 0 ? *a : *b;
    if (sync_term_compare(&a->term, &b->term) != 0 || !a->on || !b->on ||
        !((a->version | b->version) & SYNC_VERSION_AMENDED))
        return later;
    later.version |= SYNC_VERSION_AMENDED;
    for (size_t i = 0; a->has_holdings && b->has_holdings && i < sizeof(later.slots); i++)
        later.slots[i] = a->slots[i] & b->slots[i];
    return later;
}

int sync_position_compare(struct sync_position a, struct sync_position b)
{
    return a.term != b.term ? number_compare(a.term, b.term) : number_compare(a.offset, b.offset);
}

bool sync_record_is_strict(const struct sync_record *record)
{
    return record && record->on && record->mode == SYNC_MODE_YES;
}

bool sync_record_is_lenient(const struct sync_record *record)
{
    return record && record->on && record->mode != SYNC_MODE_YES;
}

struct sync_record sync_record_voided(const struct sync_record *record)
{
    struct sync_record off = *record;
    off.version = SYNC_COUNTER_LIMIT - 1;
    off.on = off.closing = false;
    return off;
}

struct sync_register sync_register_for_rollback(const struct sync_register *stored)
{
    struct sync_register closed = {.promised = stored->promised,
                                   .record = sync_record_voided(&stored->record)};
    memcpy(closed.shard, stored->shard, sizeof(closed.shard));
    closed.record.has_holdings = false;
    return closed;
}

const struct sync_member *sync_record_member(const struct sync_record *record, const char *id)
{
    for (uint32_t i = 0; i < record->member_count; i++)
        if (memcmp(record->members[i].id, id, BUS_NAME_SIZE) == 0)
            return &record->members[i];
    return NULL;
}

bool sync_record_has(const struct sync_record *record, const char *id, uint64_t incarnation)
{
    const struct sync_member *member = sync_record_member(record, id);
    return member && member->incarnation == incarnation;
}

bool sync_record_binds(const struct sync_record *record)
{
    return record && record->on && !record->closing && record->has_holdings;
}

bool sync_record_lists(const struct sync_record *record, unsigned slot)
{
    return sync_record_binds(record) && bus_slot_get(record->slots, slot);
}

bool sync_record_has_slots(const struct sync_record *record)
{
    return sync_record_binds(record) && bus_slot_next(record->slots, 0, true) < BUS_SLOTS;
}

bool sync_witnesses_has(const struct sync_witnesses *witnesses, const char *id)
{
    for (uint32_t i = 0; i < witnesses->count; i++)
        if (memcmp(witnesses->ids[i], id, BUS_NAME_SIZE) == 0)
            return true;
    return false;
}

/* ---- parsing ---- */

static bool counter_parse(struct slice text, uint64_t *value)
{
    return parse_u64(text, value) && *value < SYNC_COUNTER_LIMIT;
}

bool sync_witnesses_equal(const struct sync_witnesses *a, const struct sync_witnesses *b)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (!sync_witnesses_has(b, a->ids[i]))
            return false;
    return a->count == b->count;
}

bool sync_term_parse(struct slice text, struct sync_term *term)
{
    memset(term, 0, sizeof(*term));
    if (slice_equal(text, slice_str("-")))
        return true;
    return counter_parse(handover_field_take(&text, '/'), &term->number) && term->number != 0 &&
           node_id_parse(text, term->node);
}

static bool members_parse(struct slice rest, struct sync_record *record)
{
    for (bool more = rest.len > 0; more; more = rest.data) {
        if (record->member_count == SYNC_MEMBERS_MAX)
            return false;
        struct sync_member *member = &record->members[record->member_count];
        struct slice text = handover_field_take(&rest, ',');
        if (!node_id_parse(handover_field_take(&text, '/'), member->id) ||
            !parse_u64(text, &member->incarnation) || member->incarnation == 0 ||
            sync_record_member(record, member->id))
            return false;
        record->member_count++;
    }
    return true;
}

bool sync_witnesses_parse(struct slice rest, struct sync_witnesses *witnesses)
{
    for (bool more = rest.len > 0; more; more = rest.data) {
        if (witnesses->count == SYNC_WITNESSES_MAX)
            return false;
        char *id = witnesses->ids[witnesses->count];
        if (!node_id_parse(handover_field_take(&rest, ','), id) ||
            sync_witnesses_has(witnesses, id))
            return false;
        witnesses->count++;
    }
    return true;
}

/* By mode, and by whether the record is closing. */
static const char *const state_words[][2] = {[SYNC_MODE_NO] = {"no", "no-closing"},
                                             [SYNC_MODE_YES] = {"on", "closing"},
                                             [SYNC_MODE_AUTO] = {"auto", "auto-closing"}};

static bool state_parse(struct slice text, struct sync_record *record)
{
    for (unsigned mode = 0; mode < count_of(state_words); mode++) {
        record->closing = slice_equal(text, slice_str(state_words[mode][true]));
        record->on = record->closing || slice_equal(text, slice_str(state_words[mode][false]));
        if (record->on) {
            record->mode = (enum sync_mode)mode;
            return true;
        }
    }
    return slice_equal(text, slice_str("off"));
}

bool sync_position_parse(struct slice text, struct sync_position *position)
{
    return counter_parse(handover_field_take(&text, '/'), &position->term) &&
           parse_u64(text, &position->offset);
}

bool sync_record_parse(struct slice text, struct sync_record *record)
{
    uint64_t minimum;
    memset(record, 0, sizeof(*record));
    if (!node_id_parse(handover_field_take(&text, ':'), record->shard) ||
        !sync_term_parse(handover_field_take(&text, ':'), &record->term) ||
        !counter_parse(handover_field_take(&text, ':'), &record->version) ||
        !state_parse(handover_field_take(&text, ':'), record) ||
        !parse_u64(handover_field_take(&text, ':'), &minimum) || minimum > SYNC_REPLICAS_MAX)
        return false;
    record->minimum = (uint32_t)minimum;
    if (!members_parse(handover_field_take(&text, ':'), record) ||
        !sync_witnesses_parse(handover_field_take(&text, ':'), &record->witnesses) || !text.data ||
        !sync_witnesses_parse(handover_field_take(&text, ':'), &record->former) ||
        record->term.number == 0 || record->witnesses.count == 0)
        return false;
    return sync_record_is_lenient(record) ? sync_position_parse(text, &record->departed)
                                          : !text.data;
}

bool sync_register_parse(struct slice text, struct sync_register *stored)
{
    memset(stored, 0, sizeof(*stored));
    if (!node_id_parse(handover_field_take(&text, ':'), stored->shard) ||
        !sync_term_parse(handover_field_take(&text, ':'), &stored->promised))
        return false;
    return !text.data || (sync_record_parse(text, &stored->record) &&
                          strcmp(stored->shard, stored->record.shard) == 0);
}

bool sync_holdings_parse(struct slice text, struct sync_record *record)
{
    struct slice ranges = handover_field_take(&text, ':');
    if (record->term.number == 0 || record->has_holdings || !text.data ||
        (!slice_equal(ranges, slice_str("-")) && !slot_ranges_parse(ranges, record->slots)))
        return false;
    for (uint32_t i = 0; i < record->member_count; i++)
        if (!counter_parse(handover_field_take(&text, ','), &record->members[i].progress))
            return false;
    record->has_holdings = true;
    return text.len == 0;
}

/* ---- printing ---- */

void sync_term_print(struct text *out, const struct sync_term *term)
{
    if (term->number == 0)
        text_printf(out, "-");
    else
        text_printf(out, "%" PRIu64 "/%.40s", term->number, term->node);
}

void sync_witnesses_print(struct text *out, const struct sync_witnesses *witnesses)
{
    text_printf(out, ":");
    for (uint32_t i = 0; i < witnesses->count; i++)
        text_printf(out, "%s%.40s", i > 0 ? "," : "", witnesses->ids[i]);
}

void sync_position_print(struct text *out, struct sync_position position)
{
    text_printf(out, "%" PRIu64 "/%" PRIu64, position.term, position.offset);
}

void sync_record_print(struct text *out, const struct sync_record *record)
{
    const char *state = record->on ? state_words[record->mode][record->closing] : "off";
    text_printf(out, "%.40s:", record->shard);
    sync_term_print(out, &record->term);
    text_printf(out, ":%" PRIu64 ":%s:%" PRIu32 ":", record->version, state, record->minimum);
    for (uint32_t i = 0; i < record->member_count; i++)
        text_printf(out, "%s%.40s/%" PRIu64, i > 0 ? "," : "", record->members[i].id,
                    record->members[i].incarnation);
    sync_witnesses_print(out, &record->witnesses);
    sync_witnesses_print(out, &record->former);
    if (sync_record_is_lenient(record)) {
        text_printf(out, ":");
        sync_position_print(out, record->departed);
    }
}

void sync_register_print(struct text *out, const struct sync_register *stored)
{
    text_printf(out, "%.40s:", stored->shard);
    sync_term_print(out, &stored->promised);
    if (stored->record.term.number != 0) {
        text_printf(out, ":");
        sync_record_print(out, &stored->record);
    }
}

void sync_holdings_print(struct text *out, const struct sync_record *record)
{
    slot_ranges_print(out, record->slots, ',');
    text_printf(out, bus_slot_next(record->slots, 0, true) == BUS_SLOTS ? "-:" : ":");
    for (uint32_t i = 0; i < record->member_count; i++)
        text_printf(out, "%s%" PRIu64, i > 0 ? "," : "", record->members[i].progress);
}
