#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "check.h"
#include "nodes_conf_words.h"
#include "reserve.h"

#define VALUE_SIZE (BUS_EXT_TEXT_MAX + 1)

/* Formats the value of an auxiliary field. Returns false if the node has none. */
static bool field_format(const struct nodes_conf_node *node, const struct nodes_conf_field *field,
                         char value[VALUE_SIZE])
{
    const void *at = (const char *)node + field->offset;
    value[0] = '\0';
    if (field->kind != NODES_CONF_PORT)
        snprintf(value, VALUE_SIZE, "%s", (const char *)at);
    else if (*(const uint16_t *)at != 0)
        snprintf(value, VALUE_SIZE, "%u", *(const uint16_t *)at);
    return value[0] != '\0';
}

static void print_address(struct text *out, const struct nodes_conf_node *node, bool aux)
{
    char value[VALUE_SIZE];
    bool has_aux = aux && node->shard_id[0] != '\0';
    for (size_t i = 0; aux && i < count_of(nodes_conf_fields); i++)
        has_aux |= field_format(node, &nodes_conf_fields[i], value);
    text_printf(out, "%s:%u@%u", node->ip, node->port, node->cport);
    if (node->hostname[0] != '\0' || has_aux)
        text_printf(out, ",%s", node->hostname);
    for (size_t i = 0; has_aux && i < count_of(nodes_conf_fields); i++)
        if (field_format(node, &nodes_conf_fields[i], value))
            text_printf(out, ",%s=%s", nodes_conf_fields[i].name, value);
    if (has_aux && node->shard_id[0] != '\0')
        text_printf(out, ",shard-id=%s", node->shard_id);
}

static void print_flags(struct text *out, uint16_t flags)
{
    const char *before = " ";
    for (size_t i = 0; i < count_of(nodes_conf_flags); i++) {
        if (!(flags & nodes_conf_flags[i].flag))
            continue;
        text_printf(out, "%s%s", before, nodes_conf_flags[i].word);
        before = ",";
    }
    if (*before == ' ')
        text_printf(out, " " NODES_CONF_NO_FLAGS);
}

static void print_slots(struct text *out, const uint8_t *slots)
{
    for (unsigned first = 0, end; (first = bus_slot_next(slots, first, true)) < BUS_SLOTS;
         first = end) {
        end = bus_slot_next(slots, first, false);
        if (end - first > 1)
            text_printf(out, " %u-%u", first, end - 1);
        else
            text_printf(out, " %u", first);
    }
}

void nodes_conf_print_node(struct text *out, const struct nodes_conf_node *node, bool aux)
{
    text_printf(out, "%s ", node->id);
    print_address(out, node, aux);
    print_flags(out, node->flags);
    text_printf(out, " %s %" PRIu64 " %" PRIu64 " %" PRIu64 " %s",
                node->primary[0] != '\0' ? node->primary : "-", node->ping_sent_ms,
                node->pong_received_ms, node->config_epoch,
                node->connected ? "connected" : "disconnected");
    if (node->slots)
        print_slots(out, node->slots);
    for (uint32_t i = 0; i < node->move_count; i++) {
        const struct nodes_conf_move *move = &node->moves[i];
        text_printf(out, " [%u-%c-%s]", move->slot, move->importing ? '<' : '>', move->id);
    }
    text_printf(out, "\n");
}

void nodes_conf_print_shard(struct text *out, const struct nodes_conf_node *node)
{
    if (node->shard_id[0] != '\0')
        text_printf(out, "vars " NODES_CONF_SHARD_VAR "%s %s\n", node->id, node->shard_id);
}

void nodes_conf_print_fields(struct text *out, const struct nodes_conf_node *node)
{
    char value[VALUE_SIZE];
    for (size_t i = 0; i < count_of(nodes_conf_fields); i++)
        if (field_format(node, &nodes_conf_fields[i], value))
            text_printf(out, "vars %s:%s %s\n", nodes_conf_fields[i].name, node->id, value);
    if (node->arbiter)
        text_printf(out, "vars arbiter %s\n", node->id);
}

void nodes_conf_print_voters(struct text *out, const struct voter_register *stored)
{
    if (stored->promised == 0)
        return;
    text_printf(out, "%svoters ", voter_record_is_explicit(&stored->record) ? "" : "vars ");
    voter_register_print(out, stored);
    text_printf(out, "\n");
}

void nodes_conf_print_absent(struct text *out, const char *id)
{
    text_printf(out, "vars missed-handover %s\n", id);
}

void nodes_conf_print_open_vote(struct text *out, const char *id, uint64_t epoch)
{
    if (epoch != 0)
        text_printf(out, "vars " NODES_CONF_OPEN_VOTE_VAR "%s %" PRIu64 "\n", id, epoch);
}

void nodes_conf_print_votes_listed(struct text *out, uint64_t last_vote_epoch)
{
    if (last_vote_epoch != 0)
        text_printf(out, "vars votes-listed %" PRIu64 "\n", last_vote_epoch);
}

void nodes_conf_print_handover(struct text *out, const struct handover_record *record)
{
    text_printf(out, "vars slot-handover ");
    handover_record_print(out, record);
    text_printf(out, "\n");
}

void nodes_conf_print_site(struct text *out, const struct site_record *record, const char *breaks,
                           const struct site_loss *loss)
{
    if (record->role == SITE_NONE)
        return;
    text_printf(out, "%ssite ", record->role == SITE_ACTIVE ? "vars " : "");
    site_record_encode(out, record);
    if (breaks)
        text_printf(out, "\nvars site-breaks %s", breaks);
    if (loss->epoch != 0 && loss->epoch == record->epoch) {
        text_printf(out, "\nvars site-lost ");
        site_loss_encode(out, loss);
    }
    text_printf(out, "\n");
}

void nodes_conf_print_register(struct text *out, const struct sync_register *stored)
{
    /* Release 0.6.0 skips the names that it does not know. */
    const char *prefix = sync_record_is_lenient(&stored->record) ? "shard" : "sync";
    text_printf(out, "vars %s-register ", prefix);
    sync_register_print(out, stored);
    if (stored->record.has_holdings) {
        text_printf(out, "\nvars %s-holdings ", prefix);
        sync_holdings_print(out, &stored->record);
    }
    if (stored->listed_as != 0)
        text_printf(out, "\nvars %s-listed %llu", prefix, (unsigned long long)stored->listed_as);
    if (stored->appointed_term != 0 && stored->appointed_term == stored->record.term.number)
        text_printf(out, "\nvars shard-appointed %llu", (unsigned long long)stored->appointed_term);
    if (stored->is_own && sync_record_is_lenient(&stored->record)) {
        const struct sync_register closed = sync_register_for_rollback(stored);
        text_printf(out, "\nvars sync-register ");
        sync_register_print(out, &closed);
    }
    text_printf(out, "\n");
}

/* The address in a line: from its first space to the colon before "port@busport". Empty: it has
 * none, as the lines of vars. */
static struct slice address_in(struct slice line)
{
    const uint8_t *at = memchr(line.data, ' ', line.len);
    const uint8_t *end = at ? memchr(at, '@', line.len - (size_t)(at - line.data)) : NULL;
    while (end > at && *end != ':')
        end--;
    return end > at ? slice_from(at + 1, (size_t)(end - at) - 1) : slice_from(line.data, 0);
}

uint64_t nodes_conf_checksum(struct slice text)
{
    XXH64_state_t sum;
    XXH64_reset(&sum, 0);
    while (text.len > 0) {
        if (text.data[0] == '\n') { /* an empty line, which only an editor adds */
            text = slice_from(text.data + 1, text.len - 1);
            continue;
        }
        const uint8_t *newline = memchr(text.data, '\n', text.len);
        size_t len = newline ? (size_t)(newline - text.data) + 1 : text.len;
        struct slice address = address_in(slice_from(text.data, len));
        const uint8_t *behind = address.data + address.len;
        XXH64_update(&sum, text.data, (size_t)(address.data - text.data));
        XXH64_update(&sum, behind, len - (size_t)(behind - text.data));
        text = slice_from(text.data + len, text.len - len);
    }
    return XXH64_digest(&sum);
}

void nodes_conf_print_vars(struct text *out, uint64_t current_epoch, uint64_t last_vote_epoch,
                           bool checksum)
{
    text_printf(out, "vars currentEpoch %" PRIu64 " lastVoteEpoch %" PRIu64, current_epoch,
                last_vote_epoch);
    if (checksum) {
        text_printf(out, " checksum ");
        uint64_t sum = nodes_conf_checksum(slice_from(out->data, out->len));
        text_printf(out, "%0*" PRIx64, NODES_CONF_CHECKSUM_DIGITS, sum);
    }
    text_printf(out, "\n");
}

void nodes_conf_print(struct text *out, const struct nodes_conf *conf)
{
    for (uint32_t i = 0; i < conf->node_count; i++)
        nodes_conf_print_node(out, &conf->nodes[i], conf->has_aux);
    for (uint32_t i = 0; i < conf->node_count && !conf->has_aux; i++) {
        nodes_conf_print_shard(out, &conf->nodes[i]);
        nodes_conf_print_fields(out, &conf->nodes[i]);
    }
    for (uint32_t i = 0; i < conf->handover_count; i++)
        nodes_conf_print_handover(out, &conf->handovers[i]);
    for (uint32_t i = 0; i < conf->node_count; i++)
        if (conf->nodes[i].absent)
            nodes_conf_print_absent(out, conf->nodes[i].id);
    for (uint32_t i = 0; i < conf->register_count; i++)
        nodes_conf_print_register(out, &conf->registers[i]);
    for (uint32_t i = 0; i < conf->node_count; i++)
        nodes_conf_print_open_vote(out, conf->nodes[i].id, conf->nodes[i].open_vote_epoch);
    nodes_conf_print_votes_listed(out, conf->votes_listed_epoch);
    nodes_conf_print_voters(out, &conf->voters);
    nodes_conf_print_site(out, &conf->site, conf->site_breaks, &conf->site_loss);
    nodes_conf_print_vars(out, conf->current_epoch, conf->last_vote_epoch, conf->has_checksum);
}
