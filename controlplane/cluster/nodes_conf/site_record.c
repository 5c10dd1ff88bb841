#include "site_record.h"
#include <inttypes.h>
#include <stdio.h>
#include "handover_record.h"
#include "name_lookup.h"
#include "numbers.h"
#include "site_slots.h"

const char *const site_role_names[SITE_ROLES] = {
    "none", "demoted", "promoting", "saving", "standby", "aborting", "halted", "active", "fenced"};
const char *const site_kind_names[SITE_KINDS] = {"slotwire", "redis-cluster", "redis"};

/* ---- addresses ---- */

bool site_address_parse(struct slice host, struct slice port, struct site_address *address)
{
    uint64_t number;
    if (!host_name_valid(host) || !parse_u64(port, &number) || number == 0 || number > UINT16_MAX)
        return false;
    snprintf(address->host, sizeof(address->host), "%.*s", (int)host.len, host.data);
    address->port = (unsigned)number;
    return true;
}

unsigned site_peers_count(const char *peers)
{
    unsigned count = peers[0] != '\0';
    for (; *peers; peers++)
        count += *peers == ',';
    return count;
}

bool site_peers_get(const char *peers, unsigned index, struct site_address *address)
{
    struct slice rest = slice_str(peers), entry = {0};
    if (index >= site_peers_count(peers))
        return false;
    for (unsigned i = 0; i <= index; i++)
        entry = handover_field_take(&rest, ',');
    size_t port = entry.len;
    while (port > 0 && entry.data[port - 1] != ':')
        port--;
    return port > 0 && site_address_parse(slice_from(entry.data, port - 1),
                                          slice_from(entry.data + port, entry.len - port), address);
}

bool site_peers_has(const char *peers, const struct site_address *address)
{
    struct site_address entry;
    for (unsigned i = 0; site_peers_get(peers, i, &entry); i++)
        if (entry.port == address->port && strcmp(entry.host, address->host) == 0)
            return true;
    return false;
}

bool site_peers_add(char peers[SITE_PEERS_SIZE], const struct site_address *address)
{
    size_t len = strlen(peers);
    if (site_peers_has(peers, address))
        return true;
    if (!host_name_valid(slice_str(address->host)) || address->port == 0 ||
        len + strlen(address->host) + sizeof(",:65535") > SITE_PEERS_SIZE)
        return false;
    snprintf(peers + len, SITE_PEERS_SIZE - len, "%s%s:%u", len ? "," : "", address->host,
             address->port);
    return true;
}

/* ---- the record ---- */

/* The limit leaves room for every increment. */
static bool number_take(struct slice *rest, uint64_t *number)
{
    return parse_u64(handover_field_take(rest, '/'), number) && *number <= INT64_MAX && rest->data;
}

static bool name_take(struct slice *rest, const char *const *names, unsigned count, unsigned *index)
{
    struct slice word = handover_field_take(rest, '/');
    for (*index = 0; *index < count; (*index)++)
        if (slice_equal(word, slice_str(names[*index])))
            return rest->data != NULL;
    return false;
}

static bool id_take(struct slice *rest, char *id)
{
    return node_id_parse(handover_field_take(rest, '/'), id) && rest->data;
}

bool site_record_decode(struct slice text, struct site_record *r)
{
    struct site_address address;
    unsigned role, kind;
    memset(r, 0, sizeof(*r));
    if (slice_equal(text, slice_str(site_role_names[SITE_NONE])))
        return true;
    if (!name_take(&text, site_role_names, SITE_ROLES, &role) || role == SITE_NONE ||
        !number_take(&text, &r->era) || !number_take(&text, &r->generation) ||
        !number_take(&text, &r->version) || !number_take(&text, &r->epoch) ||
        !number_take(&text, &r->forced_ms) || !number_take(&text, &r->data_ms) ||
        !name_take(&text, site_kind_names, SITE_KINDS, &kind) || !id_take(&text, r->id) ||
        !id_take(&text, r->group) || !id_take(&text, r->other) || text.len >= SITE_PEERS_SIZE)
        return false;
    r->role = role;
    r->kind = kind;
    memcpy(r->peers, text.data, text.len);
    for (unsigned i = 0; i < site_peers_count(r->peers); i++)
        if (!site_peers_get(r->peers, i, &address))
            return false;
    return strlen(r->peers) == text.len;
}

void site_record_encode(struct text *out, const struct site_record *r)
{
    text_printf(out, "%s", site_role_names[r->role]);
    if (r->role == SITE_NONE)
        return;
    text_printf(out, "/%" PRIu64 "/%" PRIu64 "/%" PRIu64 "/%" PRIu64 "/%" PRIu64 "/%" PRIu64,
                r->era, r->generation, r->version, r->epoch, r->forced_ms, r->data_ms);
    text_printf(out, "/%s/%s/%s/%s/%s", site_kind_names[r->kind], r->id, r->group, r->other,
                r->peers);
}

int site_record_compare(const struct site_record *a, const struct site_record *b)
{
#define BY_NUMBER(field)      \
    if (a->field != b->field) \
    return a->field > b->field ? 1 : -1
    BY_NUMBER(era);
    BY_NUMBER(generation);
    BY_NUMBER(role);
    BY_NUMBER(version);
    BY_NUMBER(epoch);
    BY_NUMBER(forced_ms);
    BY_NUMBER(data_ms);
    BY_NUMBER(kind);
    int order = strcmp(a->id, b->id);
    order = order ? order : strcmp(a->group, b->group);
    order = order ? order : strcmp(a->other, b->other);
    return order ? order : strcmp(a->peers, b->peers);
}

bool site_record_merge(struct site_record *own, const struct site_record *received)
{
    if (site_record_compare(received, own) <= 0)
        return false;
    bool contested = own->role == SITE_PROMOTING && received->role == SITE_STANDBY &&
                     own->era == received->era && own->generation == received->generation;
    *own = *received;
    if (contested)
        own->role = SITE_ABORTING;
    return true;
}

/* ---- lost slots ---- */

bool site_loss_decode(struct slice text, struct site_loss *loss)
{
    return number_take(&text, &loss->epoch) && site_ranges_parse(text, loss->slots);
}

void site_loss_encode(struct text *out, const struct site_loss *loss)
{
    text_printf(out, "%" PRIu64 "/", loss->epoch);
    site_ranges_print(out, loss->slots);
}

bool site_loss_merge(struct site_loss *own, const struct site_loss *received)
{
    bool changed = received->epoch > own->epoch;
    if (changed)
        *own = *received;
    for (unsigned i = 0; received->epoch == own->epoch && i < SLOTS / 64; i++) {
        changed |= (received->slots[i] & ~own->slots[i]) != 0;
        own->slots[i] |= received->slots[i];
    }
    return changed;
}
