#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "array_grow.h"
#include "bus_codec.h"
#include "check.h"
#include "file_line.h"
#include "nodes_conf_words.h"
#include "numbers.h"
#include "reserve.h"

#define EPOCH_LIMIT (UINT64_C(1) << 63)

struct reader {
    struct nodes_conf *conf;
    struct slice text;
    char *err;
    unsigned line;
    uint32_t size;                        /* room in nodes and lines */
    unsigned *lines;                      /* of each node */
    const struct nodes_conf_node **by_id; /* sorted, once all are read */
    uint8_t owned[BUS_SLOTS_SIZE];
    bool has_myself, complete; /* complete: the last line was read */
};

__attribute__((format(printf, 2, 3))) static bool refuse(struct reader *r, const char *format, ...)
{
    int len = snprintf(r->err, NODES_CONF_ERROR_SIZE, "line %u: ", r->line);
    va_list args;
    va_start(args, format);
    vsnprintf(r->err + len, NODES_CONF_ERROR_SIZE - (size_t)len, format, args);
    va_end(args);
    return false;
}

/* ---- words ---- */

/* Up to the separator or the end; the rest begins after the separator. False: nothing is left. */
static bool take_until(struct slice *rest, char separator, struct slice *word)
{
    if (!rest->data)
        return false;
    *word = handover_field_take(rest, separator);
    return true;
}

static bool word_is(struct slice word, const char *text)
{
    return slice_equal(word, slice_str(text));
}

static bool starts_with(struct slice word, const char *text)
{
    size_t len = strlen(text);
    return word.len >= len && memcmp(word.data, text, len) == 0;
}

/* Copies what fits into size with its NUL. */
static bool keep(char *to, size_t size, struct slice word)
{
    if (word.len >= size)
        return false;
    memcpy(to, word.data, word.len);
    to[word.len] = '\0';
    return true;
}

static bool parse_port(struct slice word, uint16_t *port)
{
    uint64_t value;
    if (!parse_u64(word, &value) || value > UINT16_MAX)
        return false;
    *port = (uint16_t)value;
    return true;
}

static bool parse_slot(struct slice word, uint16_t *slot)
{
    uint64_t value;
    if (!parse_u64(word, &value) || value >= BUS_SLOTS)
        return false;
    *slot = (uint16_t)value;
    return true;
}

/* Times and epochs: 63 bits. */
static bool parse_63(struct slice word, uint64_t *value)
{
    return parse_u64(word, value) && *value < EPOCH_LIMIT;
}

/* ---- a node's line ---- */

/* Addresses, and host names that stock nodes let be announced as such. */
static bool ip_allowed(struct slice ip)
{
    for (size_t i = 0; i < ip.len; i++) {
        uint8_t c = ip.data[i];
        bool alnum = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!alnum && c != '.' && c != ':' && c != '-' && c != '_' && c != '%')
            return false;
    }
    return true;
}

/* Redis 3 wrote no bus port, because it always had the same distance from the client port. Port 0
 * is an unknown address. */
static bool bus_port_derive(struct reader *r, struct nodes_conf_node *n)
{
    if (n->port > UINT16_MAX - BUS_PORT_OFFSET)
        return refuse(r, "the port is too high for the default bus port; append @busport");
    if (n->port != 0)
        n->cport = (uint16_t)(n->port + BUS_PORT_OFFSET);
    return true;
}

static bool read_endpoint(struct reader *r, struct nodes_conf_node *n, struct slice word)
{
    size_t colon = word.len;
    while (colon > 0 && word.data[colon - 1] != ':')
        colon--;
    if (colon == 0)
        return refuse(r, "expected an address of the form ip:port@busport");
    struct slice ip = slice_from(word.data, colon - 1), port, cport;
    struct slice ports = slice_from(word.data + colon, word.len - colon);
    if (!ip_allowed(ip) || !keep(n->ip, sizeof(n->ip), ip))
        return refuse(r, "invalid IP address");
    if (!take_until(&ports, '@', &port) || !parse_port(port, &n->port))
        return refuse(r, "invalid port");
    if (!take_until(&ports, '@', &cport))
        return bus_port_derive(r, n);
    if (ports.data)
        return refuse(r, "expected an address of the form ip:port@busport");
    return parse_port(cport, &n->cport) || refuse(r, "invalid port");
}

/* Any letters, in whatever encoding. */
static bool human_name_allowed(struct slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.data[i] <= ' ' || name.data[i] == 0x7f)
            return false;
    }
    return name.len > 0;
}

static const struct nodes_conf_field *field_find(struct slice name)
{
    for (size_t i = 0; i < count_of(nodes_conf_fields); i++)
        if (word_is(name, nodes_conf_fields[i].name))
            return &nodes_conf_fields[i];
    return NULL;
}

/* A value that the bus would not accept is ignored, because its node will announce it again.
 * Valkey writes such values to its file. */
static void read_field(struct nodes_conf_node *n, const struct nodes_conf_field *field,
                       struct slice value)
{
    void *at = (char *)n + field->offset;
    bool label = field->kind == NODES_CONF_LABEL;
    size_t size = label ? BUS_EXT_TEXT_MAX + 1 : BUS_IP_SIZE;
    if (field->kind == NODES_CONF_PORT) {
        (void)parse_port(value, at);
    } else if (label ? bus_label_valid(value)
                     : bus_client_ip_valid(value, field->kind == NODES_CONF_IP6)) {
        memset(at, 0, size);
        (void)keep(at, size, value);
    }
}

static bool read_aux(struct reader *r, struct nodes_conf_node *n, struct slice field)
{
    struct slice name;
    r->conf->has_aux = true;
    if (!take_until(&field, '=', &name) || !field.data || name.len == 0)
        return refuse(r, "expected an auxiliary field of the form name=value");
    if (word_is(name, "shard-id"))
        return node_id_parse(field, n->shard_id) || refuse(r, "invalid shard id");
    if (word_is(name, "nodename") && (!human_name_allowed(field) || field.len > BUS_EXT_TEXT_MAX))
        return refuse(r, "invalid nodename");
    const struct nodes_conf_field *known = field_find(name);
    if (known)
        read_field(n, known, field);
    return true;
}

static bool read_address(struct reader *r, struct nodes_conf_node *n, struct slice word)
{
    struct slice part;
    if (!take_until(&word, ',', &part) || !read_endpoint(r, n, part))
        return false;
    if (!take_until(&word, ',', &part))
        return true;
    if (!bus_hostname_valid(part) || !keep(n->hostname, sizeof(n->hostname), part))
        return refuse(r, "invalid hostname");
    if (part.len == 0 && !word.data)
        return refuse(r, "empty hostname");
    while (take_until(&word, ',', &part)) {
        if (!read_aux(r, n, part))
            return false;
    }
    return true;
}

static uint16_t flag_of(struct slice word)
{
    for (size_t i = 0; i < count_of(nodes_conf_flags); i++) {
        if (word_is(word, nodes_conf_flags[i].word))
            return nodes_conf_flags[i].flag;
    }
    return 0;
}

static bool read_flags(struct reader *r, struct nodes_conf_node *n, struct slice word)
{
    struct slice part;
    if (word_is(word, NODES_CONF_NO_FLAGS))
        return true;
    while (take_until(&word, ',', &part)) {
        uint16_t flag = flag_of(part);
        if (flag == 0 || n->flags & flag)
            return refuse(r, flag == 0 ? "unknown flag" : "duplicate flag");
        n->flags |= flag;
    }
    if (n->flags & BUS_NODE_MASTER && n->flags & BUS_NODE_SLAVE)
        return refuse(r, "the flags include both master and slave");
    if (n->flags & BUS_NODE_HANDSHAKE)
        return refuse(r, "unexpected handshake flag");
    if (n->flags & BUS_NODE_MYSELF && r->has_myself)
        return refuse(r, "more than one node has the flag myself");
    if (n->flags & BUS_NODE_MYSELF) {
        r->has_myself = true;
        r->conf->myself = r->conf->node_count;
    }
    return true;
}

static bool read_primary(struct reader *r, struct nodes_conf_node *n, struct slice word)
{
    if (word_is(word, "-"))
        return true;
    if (!node_id_parse(word, n->primary))
        return refuse(r, "invalid node id of the primary");
    if (!(n->flags & BUS_NODE_SLAVE))
        return refuse(r, "the node has a primary but not the flag slave");
    if (strcmp(n->primary, n->id) == 0)
        return refuse(r, "the node is its own primary");
    return true;
}

/* "5" or "5-10". */
static bool read_slots(struct reader *r, struct nodes_conf_node *n, struct slice word)
{
    struct slice from_word = handover_field_take(&word, '-');
    uint16_t from, to;
    if (!parse_slot(from_word, &from))
        return refuse(r, "invalid slot number");
    to = from;
    if (word.data && !parse_slot(word, &to))
        return refuse(r, "invalid slot number");
    if (word.data && to <= from)
        return refuse(r, "the end of a slot range is not greater than its start");
    if (n->flags & BUS_NODE_SLAVE)
        return refuse(r, "a replica owns slots");
    uint8_t *slots = (uint8_t *)n->slots;
    if (!slots)
        n->slots = slots = must_calloc(1, BUS_SLOTS_SIZE);
    for (unsigned slot = from; slot <= to; slot++) {
        if (bus_slot_get(r->owned, slot))
            return refuse(r, "slot %u is assigned twice", slot);
        bus_slot_set(r->owned, slot, true);
        bus_slot_set(slots, slot, true);
    }
    return true;
}

/* "[5->-id]" or "[5-<-id]". */
static bool read_move(struct reader *r, struct nodes_conf_node *n, struct slice word)
{
    struct nodes_conf_move move = {0};
    struct slice inner = slice_from(word.data + 1, word.len - 2), slot, direction;
    if (word.len < 2 || word.data[word.len - 1] != ']' || !take_until(&inner, '-', &slot) ||
        !take_until(&inner, '-', &direction) || direction.len != 1 || !inner.data)
        return refuse(r, "expected [slot->-id] or [slot-<-id]");
    move.importing = direction.data[0] == '<';
    if (!move.importing && direction.data[0] != '>')
        return refuse(r, "expected [slot->-id] or [slot-<-id]");
    if (!parse_slot(slot, &move.slot))
        return refuse(r, "invalid slot number");
    if (!node_id_parse(inner, move.id))
        return refuse(r, "invalid node id in a migrating or importing slot");
    if (!(n->flags & BUS_NODE_MYSELF))
        return refuse(r, "migrating or importing slot on a node other than myself");
    if (n->move_count > 0 && n->moves[n->move_count - 1].slot >= move.slot)
        return refuse(r, "migrating or importing slot %u is repeated or out of order", move.slot);
    struct nodes_conf_move *moves = array_grow((void *)n->moves, n->move_count, sizeof(*moves));
    moves[n->move_count++] = move;
    n->moves = moves;
    return true;
}

static bool read_numbers(struct reader *r, struct nodes_conf_node *n, struct slice *line)
{
    struct slice ping, pong, epoch;
    if (!take_until(line, ' ', &ping) || !take_until(line, ' ', &pong) ||
        !take_until(line, ' ', &epoch))
        return refuse(r, "expected at least eight fields");
    if (!parse_63(ping, &n->ping_sent_ms) || !parse_63(pong, &n->pong_received_ms))
        return refuse(r, "invalid ping or pong time");
    if (!parse_63(epoch, &n->config_epoch))
        return refuse(r, "invalid epoch");
    return true;
}

static bool read_fields(struct reader *r, struct nodes_conf_node *n, struct slice line)
{
    struct slice id, address, flags, primary, state, word;
    if (!take_until(&line, ' ', &id) || !node_id_parse(id, n->id))
        return refuse(r, "expected a node id of %d characters", BUS_NAME_SIZE);
    if (!take_until(&line, ' ', &address) || !take_until(&line, ' ', &flags) ||
        !take_until(&line, ' ', &primary))
        return refuse(r, "expected at least eight fields");
    if (!read_address(r, n, address) || !read_flags(r, n, flags) || !read_primary(r, n, primary) ||
        !read_numbers(r, n, &line))
        return false;
    if (!take_until(&line, ' ', &state))
        return refuse(r, "expected at least eight fields");
    n->connected = word_is(state, "connected");
    if (!n->connected && !word_is(state, "disconnected"))
        return refuse(r, "expected the link state connected or disconnected");
    while (take_until(&line, ' ', &word)) {
        bool move = starts_with(word, "[");
        if (!(move ? read_move(r, n, word) : read_slots(r, n, word)))
            return false;
    }
    return true;
}

static bool read_node(struct reader *r, struct slice line)
{
    struct nodes_conf *conf = r->conf;
    if (r->by_id)
        return refuse(r, "node entry after the first vars line");
    if (conf->node_count == NODES_CONF_NODES_MAX)
        return refuse(r, "more than %d nodes", NODES_CONF_NODES_MAX);
    if (conf->node_count >= r->size) {
        r->size = r->size ? r->size * 2 : 8;
        conf->nodes = must_realloc(conf->nodes, r->size * sizeof(*conf->nodes));
        r->lines = must_realloc(r->lines, r->size * sizeof(*r->lines));
    }
    struct nodes_conf_node *n = &conf->nodes[conf->node_count];
    memset(n, 0, sizeof(*n));
    r->lines[conf->node_count] = r->line;
    bool read = read_fields(r, n, line);
    conf->node_count++; /* in any case: what it holds is freed */
    return read;
}

/* ---- all nodes together ---- */

static int compare_ids(const void *a, const void *b)
{
    const struct nodes_conf_node *const *one = a, *const *other = b;
    return strcmp((*one)->id, (*other)->id);
}

static struct nodes_conf_node *find(const struct reader *r, const char *id)
{
    struct nodes_conf_node key;
    const struct nodes_conf_node *at = &key;
    memcpy(key.id, id, sizeof(key.id));
    const struct nodes_conf_node **found =
        bsearch(&at, r->by_id, r->conf->node_count, sizeof(*r->by_id), compare_ids);
    return found ? (struct nodes_conf_node *)*found : NULL;
}

static bool sort_nodes(struct reader *r)
{
    struct nodes_conf *conf = r->conf;
    if (!r->has_myself)
        return refuse(r, "no node has the flag myself");
    r->by_id = must_malloc(conf->node_count * sizeof(*r->by_id));
    for (uint32_t i = 0; i < conf->node_count; i++)
        r->by_id[i] = &conf->nodes[i];
    qsort(r->by_id, conf->node_count, sizeof(*r->by_id), compare_ids);
    for (uint32_t i = 1; i < conf->node_count; i++) {
        size_t one = (size_t)(r->by_id[i - 1] - conf->nodes);
        size_t other = (size_t)(r->by_id[i] - conf->nodes);
        if (strcmp(r->by_id[i - 1]->id, r->by_id[i]->id) != 0)
            continue;
        r->line = r->lines[one > other ? one : other];
        return refuse(r, "duplicate node id");
    }
    return true;
}

static bool check_primaries(struct reader *r)
{
    for (uint32_t i = 0; i < r->conf->node_count; i++) {
        const struct nodes_conf_node *n = &r->conf->nodes[i];
        if (n->primary[0] == '\0')
            continue;
        r->line = r->lines[i];
        if (!find(r, n->primary))
            return refuse(r, "the node's primary is not in the file");
    }
    return true;
}

/* ---- vars ---- */

struct vars {
    bool current, vote, checksum;
};

static bool read_shard(struct reader *r, struct slice id, struct slice value)
{
    char name[BUS_NAME_SIZE + 1];
    struct nodes_conf_node *n = node_id_parse(id, name) ? find(r, name) : NULL;
    if (!n)
        return refuse(r, "shard id for a node that is not in the file");
    if (n->shard_id[0] != '\0')
        return refuse(r, "duplicate shard id for a node");
    return node_id_parse(value, n->shard_id) || refuse(r, "invalid shard id");
}

/* "<field>:<node>". Other variables are ignored. */
static void read_field_var(struct reader *r, struct slice name, struct slice value)
{
    char id[BUS_NAME_SIZE + 1];
    struct slice word;
    if (!take_until(&name, ':', &word) || !node_id_parse(name, id))
        return;
    const struct nodes_conf_field *field = field_find(word);
    struct nodes_conf_node *n = find(r, id);
    if (field && n)
        read_field(n, field, value);
}

static bool read_checksum(struct reader *r, struct slice value, struct vars *seen)
{
    char digits[NODES_CONF_CHECKSUM_DIGITS + 1];
    size_t before = (size_t)(value.data - r->text.data);
    uint64_t sum = nodes_conf_checksum(slice_from(r->text.data, before));
    snprintf(digits, sizeof(digits), "%016llx", (unsigned long long)sum);
    if (seen->checksum || !word_is(value, digits))
        return refuse(r,
                      "checksum mismatch: the file is damaged, or fields other than addresses were "
                      "edited (after a deliberate edit, omit the word 'checksum' and its value)");
    seen->checksum = r->conf->has_checksum = true;
    return true;
}

static bool read_epoch(struct reader *r, struct slice value, uint64_t *epoch, bool *seen)
{
    if (*seen)
        return refuse(r, "duplicate currentEpoch or lastVoteEpoch");
    *seen = true;
    return parse_63(value, epoch) || refuse(r, "invalid epoch");
}

static bool read_handover(struct reader *r, struct slice value)
{
    struct nodes_conf *conf = r->conf;
    if (conf->handover_count == HANDOVER_RECORDS_MAX)
        return refuse(r, "more than %d slot-handover records", HANDOVER_RECORDS_MAX);
    conf->handovers = array_grow(conf->handovers, conf->handover_count, sizeof(*conf->handovers));
    return handover_record_parse(value, &conf->handovers[conf->handover_count++]) ||
           refuse(r, "invalid slot-handover record");
}

static bool read_register(struct reader *r, struct slice value)
{
    struct nodes_conf *conf = r->conf;
    uint32_t count = conf->register_count;
    if (count == SYNC_REGISTERS_MAX)
        return refuse(r, "more than %d sync-register entries", SYNC_REGISTERS_MAX);
    conf->registers = array_grow(conf->registers, count, sizeof(*conf->registers));
    if (!sync_register_parse(value, &conf->registers[count]))
        return refuse(r, "invalid sync-register entry");
    const struct sync_register *added = &conf->registers[count];
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(conf->registers[i].shard, added->shard) != 0)
            continue;
        conf->registers[i].is_own = sync_record_is_lenient(&conf->registers[i].record) &&
                                    added->record.term.number != 0 && !added->record.on;
        return conf->registers[i].is_own || refuse(r, "duplicate sync-register entry for a shard");
    }
    conf->register_count++;
    return true;
}

static bool read_holdings(struct reader *r, struct slice value)
{
    uint32_t count = r->conf->register_count;
    return (count > 0 && sync_holdings_parse(value, &r->conf->registers[count - 1].record)) ||
           refuse(r, "invalid sync-holdings entry, or no sync-register entry before it");
}

static bool read_listed(struct reader *r, struct slice value)
{
    uint32_t count = r->conf->register_count;
    return (count > 0 && parse_u64(value, &r->conf->registers[count - 1].listed_as)) ||
           refuse(r, "invalid sync-listed entry, or no sync-register entry before it");
}

static bool read_appointed(struct reader *r, struct slice value)
{
    uint32_t count = r->conf->register_count;
    return (count > 0 && parse_u64(value, &r->conf->registers[count - 1].appointed_term)) ||
           refuse(r, "invalid shard-appointed entry, or no shard-register entry before it");
}

static bool read_absent(struct reader *r, struct slice id)
{
    char name[BUS_NAME_SIZE + 1];
    struct nodes_conf_node *n = node_id_parse(id, name) ? find(r, name) : NULL;
    if (!n)
        return refuse(r, "missed-handover for a node that is not in the file");
    n->absent = true;
    return true;
}

static bool read_open_vote(struct reader *r, struct slice name, struct slice epoch)
{
    char id[BUS_NAME_SIZE + 1];
    (void)handover_field_take(&name, ':');
    struct nodes_conf_node *n = node_id_parse(name, id) ? find(r, id) : nullptr;
    if (!n)
        return refuse(r, "open-vote for a node that is not in the file");
    return parse_63(epoch, &n->open_vote_epoch) || refuse(r, "invalid epoch");
}

static bool read_arbiter(struct reader *r, struct slice id)
{
    char name[BUS_NAME_SIZE + 1];
    struct nodes_conf_node *n = node_id_parse(id, name) ? find(r, name) : NULL;
    if (!n)
        return refuse(r, "the arbiter is not a node of the file");
    n->arbiter = true;
    return true;
}

static bool read_voters(struct reader *r, struct slice value)
{
    if (r->conf->voters.promised != 0)
        return refuse(r, "duplicate voters entry");
    return (voter_register_parse(value, &r->conf->voters) && r->conf->voters.promised != 0) ||
           refuse(r, "invalid voters entry");
}

static bool read_site(struct reader *r, struct slice value)
{
    if (r->conf->site.role != SITE_NONE)
        return refuse(r, "duplicate site entry");
    return (site_record_decode(value, &r->conf->site) && r->conf->site.role != SITE_NONE) ||
           refuse(r, "invalid site entry");
}

static bool read_breaks(struct reader *r, struct slice value)
{
    if (r->conf->site_breaks)
        return refuse(r, "duplicate site-breaks entry");
    r->conf->site_breaks = text_copy(value.data, value.len);
    return true;
}

static bool read_var(struct reader *r, struct slice name, struct slice value, struct vars *seen)
{
    if (seen->checksum)
        return refuse(r, "unexpected text after the checksum");
    if (word_is(name, "currentEpoch"))
        return read_epoch(r, value, &r->conf->current_epoch, &seen->current);
    if (word_is(name, "lastVoteEpoch"))
        return read_epoch(r, value, &r->conf->last_vote_epoch, &seen->vote);
    if (word_is(name, "checksum"))
        return read_checksum(r, value, seen);
    if (word_is(name, "slot-handover"))
        return read_handover(r, value);
    if (word_is(name, "missed-handover"))
        return read_absent(r, value);
    if (word_is(name, "sync-register") || word_is(name, "shard-register"))
        return read_register(r, value);
    if (word_is(name, "sync-holdings") || word_is(name, "shard-holdings"))
        return read_holdings(r, value);
    if (word_is(name, "sync-listed") || word_is(name, "shard-listed"))
        return read_listed(r, value);
    if (word_is(name, "shard-appointed"))
        return read_appointed(r, value);
    if (starts_with(name, NODES_CONF_OPEN_VOTE_VAR))
        return read_open_vote(r, name, value);
    if (word_is(name, "votes-listed"))
        return parse_63(value, &r->conf->votes_listed_epoch) || refuse(r, "invalid epoch");
    if (word_is(name, "arbiter"))
        return read_arbiter(r, value);
    if (word_is(name, "voters"))
        return read_voters(r, value);
    if (word_is(name, "site"))
        return read_site(r, value);
    if (word_is(name, "site-breaks"))
        return read_breaks(r, value);
    if (word_is(name, "site-lost"))
        return site_loss_decode(value, &r->conf->site_loss) || refuse(r, "invalid site-lost entry");
    size_t prefix = strlen(NODES_CONF_SHARD_VAR);
    if (starts_with(name, NODES_CONF_SHARD_VAR))
        return read_shard(r, slice_from(name.data + prefix, name.len - prefix), value);
    read_field_var(r, name, value);
    return true;
}

static bool read_vars(struct reader *r, struct slice line)
{
    struct vars seen = {0};
    struct slice name, value;
    if (!r->by_id && !sort_nodes(r))
        return false;
    (void)take_until(&line, ' ', &name); /* "vars" */
    while (take_until(&line, ' ', &name)) {
        if (!take_until(&line, ' ', &value) || name.len == 0 || value.len == 0)
            return refuse(r, "expected pairs of name and value after vars");
        if (!read_var(r, name, value, &seen))
            return false;
    }
    if (seen.current != seen.vote || (seen.checksum && !seen.current))
        return refuse(r, "the vars line lacks currentEpoch or lastVoteEpoch");
    r->complete = seen.current;
    if (r->complete && r->conf->last_vote_epoch > r->conf->current_epoch)
        return refuse(r, "lastVoteEpoch is greater than currentEpoch");
    return true;
}

/* ---- the file ---- */

static bool read_line(struct reader *r, struct slice line)
{
    if (line.len == 0)
        return true; /* Redis pads with them when the file shrinks */
    if (memchr(line.data, '\0', line.len))
        return refuse(r, "unexpected NUL byte");
    if (r->complete)
        return refuse(r, "unexpected text after the final vars line");
    if (starts_with(line, "voters ")) {
        (void)handover_field_take(&line, ' ');
        return read_voters(r, line);
    }
    if (starts_with(line, "site ")) {
        (void)handover_field_take(&line, ' ');
        return read_site(r, line);
    }
    return starts_with(line, "vars ") ? read_vars(r, line) : read_node(r, line);
}

static bool read_file(struct reader *r)
{
    struct slice rest = r->text, line;
    while (rest.len > 0 && take_until(&rest, '\n', &line)) {
        r->line++;
        if (r->line == 1 && (starts_with(line, "\xff\xfe") || starts_with(line, "\xfe\xff")))
            return refuse(r, "the file is in UTF-16; save it as UTF-8");
        bool read = read_line(r, line);
        /* Only the checksum proves that a line without a newline is complete. */
        if (!rest.data && !(read && r->conf->has_checksum))
            return refuse(r, "the file ends in the middle of the line; if the line is complete, "
                             "end it with a newline");
        if (!read)
            return false;
    }
    if (r->conf->node_count == 0)
        return refuse(r, "the file is empty");
    if (!r->complete)
        return refuse(r, "the file ends without vars currentEpoch and lastVoteEpoch");
    return check_primaries(r);
}

/* Copies the words of a line with one space between them. Returns the length of the copy. */
static size_t words_normalize(uint8_t *to, struct slice line)
{
    size_t len = 0;
    bool after_blank = false;
    for (size_t i = 0; i < line.len; i++) {
        bool is_blank = line.data[i] == ' ' || line.data[i] == '\t';
        if (!is_blank && after_blank && len > 0)
            to[len++] = ' ';
        if (!is_blank)
            to[len++] = line.data[i];
        after_blank = is_blank;
    }
    return len;
}

/* Copies the text with LF line ends, and without byte-order marks and extra blanks, which is the
 * form that the checksum covers. Returns the length of the copy, at most that of the text. */
static size_t lines_normalize(uint8_t *to, struct slice text)
{
    size_t len = 0;
    while (text.len > 0) {
        struct slice line = file_line_take(&text);
        bool has_line_end = line.data + line.len != text.data;
        len += words_normalize(to + len, line);
        if (has_line_end)
            to[len++] = '\n';
    }
    return len;
}

struct nodes_conf *nodes_conf_parse(struct slice text, char err[NODES_CONF_ERROR_SIZE])
{
    struct reader r = {.err = err};
    err[0] = '\0';
    if (text.len > NODES_CONF_SIZE_MAX) {
        (void)refuse(&r, "the file is larger than %u bytes", NODES_CONF_SIZE_MAX);
        return NULL;
    }
    uint8_t *normalized = must_malloc(text.len + 1);
    r.text = slice_from(normalized, lines_normalize(normalized, text));
    r.conf = must_calloc(1, sizeof(*r.conf));
    bool read = read_file(&r);
    free(normalized);
    free(r.lines);
    free(r.by_id);
    if (read)
        return r.conf;
    nodes_conf_free(r.conf);
    return NULL;
}

void nodes_conf_free(struct nodes_conf *conf)
{
    if (!conf)
        return;
    for (uint32_t i = 0; i < conf->node_count; i++) {
        free((void *)conf->nodes[i].slots);
        free((void *)conf->nodes[i].moves);
    }
    free(conf->nodes);
    free(conf->handovers);
    free(conf->registers);
    free(conf->site_breaks);
    free(conf);
}
