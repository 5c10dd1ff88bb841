#include "standby_search.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "site_client.h"

/* Returns 0 unless the peer belongs to a standby of this site. */
static uint64_t peer_rank(struct member *peer, const char *site_id)
{
    if (!member_refresh(peer) || !member_shows(peer, "site_source_id", site_id))
        return 0;
    uint64_t halted = member_shows(peer, "site_role", "halted");
    uint64_t complete = member_shows(peer, "site_promotable", "1");
    if (!halted && !member_shows(peer, "site_role", "standby"))
        return 0;
    return halted << 63 | complete << 62 | (member_number(peer, "site_data_time_ms") + 1);
}

/* Starts all connections together, so that unreachable peers share one timeout. */
static unsigned peers_connect(const struct survey *s, const char *addresses, struct member *peers)
{
    char list[PEERS_SIZE], host[NODE_HOST_SIZE];
    unsigned count = 0, port;
    snprintf(list, sizeof(list), "%s", addresses);
    for (char *rest = list; rest && count < PEERS_MAX;) {
        if (!node_address_parse(strsep(&rest, ","), host, &port))
            continue;
        struct tool_client *c = &peers[count++].client;
        *c = (struct tool_client){.options = s->options, .tls = s->tls};
        client_address_set(c, host, port);
        client_connect_start(c);
    }
    return count;
}

struct found_standby standby_search(const struct survey *active)
{
    const struct member *own = active->members, *end = own + active->list.count;
    while (own < end && !member_shows(own, "site_role", "active"))
        own++;
    struct found_standby found = {.expected = own < end};
    struct member *peers = found.expected ? calloc(PEERS_MAX, sizeof(*peers)) : NULL;
    if (!peers)
        return found;
    unsigned count = peers_connect(active, member_field(own, "site_peers"), peers);
    uint64_t best = 0;
    for (struct member *peer = peers; peer < peers + count; peer++) {
        uint64_t rank = peer_rank(peer, member_field(own, "site_id"));
        if (rank > best) {
            best = rank;
            found.halted = member_shows(peer, "site_role", "halted");
            memcpy(found.name, peer->client.name, sizeof(found.name));
        }
        client_close(&peer->client);
        free(peer->report.data);
    }
    free(peers);
    return found;
}

static void ranges_compare(const struct survey *active, const struct survey *standby)
{
    uint64_t here = 0, there = 0;
    for (unsigned first = 0, slot = 0; slot < SLOTS; slot++) {
        here += active->keys[slot];
        there += standby->keys[slot];
        if (slot + 1 < SLOTS && active->list.owners[slot + 1] == active->list.owners[first])
            continue;
        if (there > here)
            tool_print("  Slots %u-%u have %" PRIu64 " keys here, and %" PRIu64 " at the standby.",
                       first, slot, here, there);
        here = there = 0;
        first = slot + 1;
    }
}

void standby_surplus_print(struct survey *active, struct found_standby *standby)
{
    struct tool_options options = *active->options;
    char *address = standby->name;
    struct survey *copy = calloc(1, sizeof(*copy));
    if (!copy)
        return;
    options.addresses = &address;
    options.address_count = 1;
    copy->options = &options;
    copy->tls = active->tls;
    if (survey_list(copy) && survey_measure(copy) && survey_measure(active) && copy->has_keys &&
        active->has_keys)
        ranges_compare(active, copy);
    survey_free(copy);
    free(copy);
}
