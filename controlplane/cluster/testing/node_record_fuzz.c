/* A node record that decodes is encoded in a form that has the same slots and suspects. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "node_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct slice input = slice_from(data, len);
    struct node_record record, again;
    uint8_t slots[BUS_SLOTS_SIZE], removed[BUS_SLOTS_SIZE], slots_again[BUS_SLOTS_SIZE];
    while (node_record_decode(&input, &record)) {
        struct text text = {0};
        node_record_slots(record.ranges, slots);
        node_record_slots(record.removed, removed);
        node_record_encode(&text, &record, slots, removed);
        CHECK(text.len <= record.encoded.len);
        CHECK(node_record_decode(&(struct slice){(const uint8_t *)text.data, text.len}, &again));
        node_record_slots(again.removed, slots_again);
        CHECK(memcmp(removed, slots_again, sizeof(removed)) == 0);
        node_record_slots(again.ranges, slots_again);
        CHECK(again.version == record.version && memcmp(slots, slots_again, sizeof(slots)) == 0);
        for (size_t at = 0; at < record.suspects.len; at += BUS_NAME_SIZE)
            CHECK(node_record_suspects(&again, record.suspects.data + at));
        free(text.data);
    }
    return 0;
}
