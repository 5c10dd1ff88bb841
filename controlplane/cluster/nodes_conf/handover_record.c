#include "handover_record.h"
#include <string.h>
#include "bus_codec.h"
#include "check.h"
#include "nodes_conf.h"
#include "numbers.h"

static const char *const state_words[] = {
    [HANDOVER_FENCED] = "fenced",
    [HANDOVER_RELEASED] = "released",
    [HANDOVER_PREPARED] = "prepared",
    [HANDOVER_COMMITTED] = "committed",
};

struct slice handover_field_take(struct slice *rest, char separator)
{
    struct slice field = *rest;
    const uint8_t *end = field.len > 0 ? memchr(field.data, separator, field.len) : NULL;
    *rest = slice_from(NULL, 0);
    if (end) {
        *rest = slice_from(end + 1, field.len - (size_t)(end - field.data) - 1);
        field.len = (size_t)(end - field.data);
    }
    return field;
}

bool node_id_parse(struct slice text, char name[BUS_NAME_SIZE + 1])
{
    if (text.len != BUS_NAME_SIZE || !bus_name_valid(text.data))
        return false;
    memcpy(name, text.data, BUS_NAME_SIZE);
    name[BUS_NAME_SIZE] = '\0';
    return true;
}

/* The ranges must ascend, which bounds the work. */
bool slot_ranges_parse(struct slice rest, uint8_t *slots)
{
    uint64_t next = 0, first, last;
    do {
        struct slice range = handover_field_take(&rest, ',');
        if (!parse_u64(handover_field_take(&range, '-'), &first) || !parse_u64(range, &last) ||
            first < next || first > last || last >= BUS_SLOTS)
            return false;
        for (next = first; next <= last;) {
            uint64_t bytes = next % 8 == 0 ? (last + 1 - next) / 8 : 0;
            memset(slots + next / 8, 0xff, bytes);
            bus_slot_set(slots, (unsigned)next, true);
            next += bytes > 0 ? bytes * 8 : 1;
        }
    } while (rest.data);
    return true;
}

bool handover_record_parse(struct slice text, struct handover_record *record)
{
    memset(record, 0, sizeof(*record));
    struct slice word = handover_field_take(&text, ':');
    unsigned state = 0;
    while (state < count_of(state_words) && !slice_equal(word, slice_str(state_words[state])))
        state++;
    if (state == count_of(state_words))
        return false;
    record->state = (enum handover_state)state;
    return node_id_parse(handover_field_take(&text, ':'), record->name) &&
           node_id_parse(handover_field_take(&text, ':'), record->peer_shard) &&
           slot_ranges_parse(text, record->slots);
}

void slot_ranges_print(struct text *out, const uint8_t *slots, char separator)
{
    unsigned first, end = 0;
    while ((first = bus_slot_next(slots, end, true)) < BUS_SLOTS) {
        if (end > 0)
            text_append(out, &separator, 1);
        end = bus_slot_next(slots, first, false);
        text_printf(out, "%u-%u", first, end - 1);
    }
}

void handover_record_print(struct text *out, const struct handover_record *record)
{
    text_printf(out, "%s:%s:%s:", state_words[record->state], record->name, record->peer_shard);
    slot_ranges_print(out, record->slots, ',');
}
