#include "sync_message.h"
#include <inttypes.h>
#include <string.h>
#include "nodes_conf.h"
#include "numbers.h"

static struct slice word_take(struct slice *rest)
{
    return handover_field_take(rest, ' ');
}

static bool number_take(struct slice *rest, uint64_t max, uint64_t *value)
{
    return parse_u64(word_take(rest), value) && *value <= max;
}

static bool is_absent(struct slice word)
{
    return slice_equal(word, slice_str("-"));
}

static bool wait_set_parse(struct slice rest, struct sync_message *message)
{
    if (is_absent(rest))
        return true;
    do {
        if (message->wait_count == SYNC_REPLICAS_MAX ||
            !parse_u64(handover_field_take(&rest, ','), &message->wait_set[message->wait_count++]))
            return false;
    } while (rest.data);
    return true;
}

static bool option_parse(struct slice value, struct sync_message *message)
{
    struct slice name = handover_field_take(&value, '=');
    if (slice_equal(name, slice_str("holdings")))
        return sync_holdings_parse(value, &message->record);
    if (slice_equal(name, slice_str("position")))
        return sync_position_parse(value, &message->position);
    return true;
}

bool sync_message_parse(unsigned type, struct slice payload, struct sync_message *message)
{
    uint64_t flags;
    if (!cluster_message_is_sync(type))
        return false;
    memset(message, 0, sizeof(*message));
    message->type = (enum cluster_message)type;
    if (!node_id_parse(word_take(&payload), message->shard) ||
        !sync_term_parse(word_take(&payload), &message->term) ||
        !sync_term_parse(word_take(&payload), &message->promised) ||
        !number_take(&payload, SYNC_COUNTER_LIMIT - 1, &message->version) ||
        !number_take(&payload, UINT64_MAX, &message->sequence) ||
        !number_take(&payload, UINT64_MAX, &message->incarnation) ||
        !number_take(&payload, UINT32_MAX, &message->lease_us) ||
        !number_take(&payload, UINT32_MAX, &flags) || !wait_set_parse(word_take(&payload), message))
        return false;
    message->flags = (uint32_t)flags;
    struct slice record = word_take(&payload);
    if (!is_absent(record) && (!sync_record_parse(record, &message->record) ||
                               strcmp(message->shard, message->record.shard) != 0))
        return false;
    while (payload.data)
        if (!option_parse(word_take(&payload), message))
            return false;
    return true;
}

void sync_message_print(struct text *out, const struct sync_message *message)
{
    text_printf(out, "%.40s ", message->shard);
    sync_term_print(out, &message->term);
    text_printf(out, " ");
    sync_term_print(out, &message->promised);
    text_printf(out, " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu32 " ",
                message->version, message->sequence, message->incarnation, message->lease_us,
                message->flags);
    for (uint32_t i = 0; i < message->wait_count; i++)
        text_printf(out, "%s%" PRIu64, i > 0 ? "," : "", message->wait_set[i]);
    text_printf(out, "%s ", message->wait_count == 0 ? "-" : "");
    if (message->record.term.number == 0)
        text_printf(out, "-");
    else
        sync_record_print(out, &message->record);
    if (message->record.term.number != 0 && message->record.has_holdings) {
        text_printf(out, " holdings=");
        sync_holdings_print(out, &message->record);
    }
    if (message->position.term != 0 || message->position.offset != 0) {
        text_printf(out, " position=");
        sync_position_print(out, message->position);
    }
}
