#include "standby_search.h"
#include <stdio.h>
#include <stdlib.h>
#include "site_verify.h"

#define PEER_TIMEOUT_S 4 /* an address may belong to a node that is long gone */
#define VERDICT_MS 5000  /* for a standby to reconnect to its source, and to check it */

static bool has_lost_data(const struct member *peer)
{
    return member_shows(peer, "site_role", "halted") &&
           !member_shows(peer, "site_halt_reason", "unsaved-copy");
}

static uint64_t peer_rank(const struct member *peer)
{
    uint64_t needed = has_lost_data(peer), complete = member_shows(peer, "site_promotable", "1");
    if (!member_shows(peer, "site_role", "halted") && !member_shows(peer, "site_role", "standby"))
        return 0;
    return needed << 63 | complete << 62 | (member_number(peer, "site_data_time_ms") + 1);
}

static int rank_compare(const void *a, const void *b)
{
    const struct found_standby *first = a, *second = b;
    return (first->rank < second->rank) - (first->rank > second->rank);
}

/* Keeps the node with the highest rank for each site. */
static void peer_add(struct standbys *found, const struct member *peer)
{
    struct found_standby *standby = found->list, *end = found->list + found->count;
    while (standby < end && !member_shows(peer, "site_id", standby->id))
        standby++;
    standby->has_saved |= member_number(peer, "site_saved_copies") > 0;
    if (standby < end && standby->rank >= peer_rank(peer))
        return;
    found->count += standby == end;
    standby->rank = peer_rank(peer);
    standby->halted = member_shows(peer, "site_role", "halted");
    standby->current = member_shows(peer, "site_current", "1");
    standby->has_lost_data = has_lost_data(peer);
    snprintf(standby->id, sizeof(standby->id), "%s", member_field(peer, "site_id"));
    memcpy(standby->name, peer->client.name, sizeof(standby->name));
}

/* Returns true if both sites are active, and the first has been replaced by the second. */
static bool is_former_active(const struct member *old, const struct member *new)
{
    return member_shows(old, "site_role", "active") && member_shows(new, "site_role", "active") &&
           member_shows(old, "site_group", member_field(new, "site_group")) &&
           !member_shows(old, "site_id", member_field(new, "site_id")) &&
           !member_number(old, "site_detached") && !member_number(new, "site_detached") &&
           member_number(old, "site_generation") < member_number(new, "site_generation");
}

/* Starts all connections together, so that unreachable peers share one timeout. */
static unsigned peers_connect(const struct tool_client *settings, const char *addresses,
                              struct member *peers)
{
    char list[PEERS_SIZE], host[NODE_HOST_SIZE];
    unsigned count = 0, port;
    snprintf(list, sizeof(list), "%s", addresses);
    for (char *rest = list; rest && count < PEERS_MAX;) {
        if (!node_address_parse(strsep(&rest, ","), host, &port))
            continue;
        struct tool_client *c = &peers[count++].client;
        *c = *settings;
        client_address_set(c, host, port);
        client_connect_start(c);
    }
    return count;
}

void standby_search(const struct survey *active, struct standbys *found)
{
    const struct member *own = active->members, *end = own + active->list.count;
    while (own < end && !member_shows(own, "site_role", "active"))
        own++;
    *found = (struct standbys){.expected = own < end};
    struct member *peers = found->expected ? calloc(PEERS_MAX, sizeof(*peers)) : NULL;
    if (!peers)
        return;
    struct tool_options brief = *active->options;
    if (brief.timeout_s > PEER_TIMEOUT_S)
        brief.timeout_s = PEER_TIMEOUT_S;
    const struct tool_client settings = {.options = &brief, .tls = active->tls};
    unsigned count = peers_connect(&settings, member_field(own, "site_peers"), peers);
    for (struct member *peer = peers; peer < peers + count; peer++) {
        if (!member_refresh(peer))
            tool_print("Warning: %s. That node of another site was not checked.",
                       peer->client.error);
        else if (member_shows(peer, "site_source_id", member_field(own, "site_id")))
            peer_add(found, peer);
        else if (is_former_active(peer, own))
            memcpy(found->rival, peer->client.name, sizeof(found->rival));
        else if (is_former_active(own, peer) && member_polls(peer, active))
            memcpy(found->successor, peer->client.name, sizeof(found->successor));
        client_close(&peer->client);
        free(peer->report.data);
    }
    free(peers);
    qsort(found->list, found->count, sizeof(*found->list), rank_compare);
}

const struct found_standby *standbys_first_halted(const struct standbys *found)
{
    for (unsigned i = 0; i < found->count; i++)
        if (found->list[i].halted)
            return &found->list[i];
    return NULL;
}

static void other_close(struct source *other)
{
    survey_free(&other->survey);
    free(other);
}

/* Returns NULL after printing an error. */
static struct source *other_open(const struct survey *active, const struct found_standby *standby)
{
    struct source *other = calloc(1, sizeof(*other));
    if (!other) {
        tool_error("Out of memory");
        return NULL;
    }
    if (source_open_at(other, active, standby->name))
        return other;
    other_close(other);
    return NULL;
}

enum remote_state { REMOTE_CURRENT, REMOTE_BEHIND, REMOTE_ABSENT, REMOTE_UNTESTED };

/* Makes the active site query a node, by the dry run of a switchover to it. */
static enum remote_state remote_check(struct tool_client *c, const char *host, unsigned port)
{
    char command[NODE_HOST_SIZE + 64];
    snprintf(command, sizeof(command), "CLUSTER SITE CHECK DEMOTE %s %u", host, port);
    /* The node tests its own slots last. */
    if (client_call(c, REDIS_REPLY_STATUS, command) || strstr(c->error, "A slot of this site"))
        return REMOTE_CURRENT;
    if (strstr(c->error, "Cannot query") || strstr(c->error, "does not belong"))
        return REMOTE_ABSENT;
    /* As for site-status at a standby: an earlier version, or a user without the command. */
    if (c->refused && (!strstr(c->error, ": TRYAGAIN") || strstr(c->error, "Another CLUSTER SITE")))
        return REMOTE_UNTESTED;
    return REMOTE_BEHIND;
}

static bool all_primaries_feed(const struct survey *s)
{
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->list.nodes[i].slots > 0 && member_number(&s->members[i], "site_outgoing_feeds") == 0)
            return false;
    return true;
}

/* The tool's host or credentials may reach only its own site. */
static bool remotes_check(struct site *active)
{
    char peers[PEERS_SIZE], host[NODE_HOST_SIZE];
    struct tool_client *c = &contact(active)->client;
    bool confirmed = false;
    unsigned port;
    snprintf(peers, sizeof(peers), "%s", member_field(contact(active), "site_peers"));
    for (char *rest = peers; rest && node_address_parse(strsep(&rest, ","), host, &port);) {
        enum remote_state state = remote_check(c, host, port);
        if (state == REMOTE_UNTESTED) {
            tool_print("Warning: %s. Only the feeds of this site were checked.", c->error);
            return true;
        }
        if (state == REMOTE_CURRENT)
            tool_print("This site confirms that the standby of %s:%u is current.", host, port);
        else
            tool_print("For the node %s:%u: %s", host, port, c->error);
        if (state == REMOTE_BEHIND)
            return false;
        confirmed |= state == REMOTE_CURRENT;
    }
    return confirmed;
}

bool standbys_check(struct site *active, bool (*check)(struct site *standby))
{
    struct standbys found;
    standby_search(active->survey, &found);
    if (found.count == 0) {
        tool_print("No standby of this site has answered the tool%s.",
                   active->survey->tls ? "" : "; with site-tls, that needs --tls");
        return all_primaries_feed(active->survey) && remotes_check(active);
    }
    bool passed = true;
    for (unsigned i = 0; i < found.count; i++) {
        struct source *other = other_open(active->survey, &found.list[i]);
        passed &= other && check(&other->site);
        if (other)
            other_close(other);
    }
    return passed;
}

static uint64_t latest_clock_ms(const struct survey *s)
{
    uint64_t latest_us = 0;
    for (unsigned i = 0; i < s->list.count; i++)
        if (member_number(&s->members[i], "server_time_usec") > latest_us)
            latest_us = member_number(&s->members[i], "server_time_usec");
    return latest_us / 1000;
}

/* Returns true if a primary reports a loss before its data has reached that time of the source. */
static bool primary_finds_loss(struct member *m, uint64_t source_ms, uint64_t until_ms)
{
    for (; member_refresh(m); tool_sleep_ms(POLL_MS)) {
        if (member_number(m, "site_data_time_ms") >= source_ms)
            return false;
        if (strstr(member_field(m, "site_error"), "has lost its data"))
            return true;
        if (tool_now_ms() >= until_ms)
            return false;
    }
    return false;
}

bool standby_finds_loss(const struct survey *active, const struct found_standby *standby)
{
    struct source *other = other_open(active, standby);
    if (!other)
        return false;
    uint64_t source_ms = latest_clock_ms(active), until_ms = tool_now_ms() + VERDICT_MS;
    struct survey *s = &other->survey;
    bool found = false;
    for (unsigned i = 0; i < s->list.count && !found; i++)
        if (s->members[i].usable && s->list.nodes[i].slots > 0)
            found = primary_finds_loss(&s->members[i], source_ms, until_ms);
    other_close(other);
    return found;
}

/* Returns false if the node's list is invalid. */
static bool losses_add(const struct member *m, struct hash_slot_set *lost)
{
    const char *field = member_field(m, "site_lost_slots");
    char *ranges = text_copy(field, strlen(field));
    bool valid = true;
    for (char *rest = ranges; valid && rest && rest[0];) {
        unsigned first, last;
        if ((valid = slot_range_parse(strsep(&rest, ","), &first, &last)))
            hash_slot_set_add(lost, first, last);
    }
    free(ranges);
    return valid;
}

static bool is_checking(const struct site *s)
{
    return member_shows(contact(s), "site_lost_slots_complete", "0");
}

bool standby_losses_read(const struct survey *active, const struct found_standby *standby,
                         struct hash_slot_set *lost)
{
    struct source *other = other_open(active, standby);
    if (!other)
        return false;
    struct site *s = &other->site;
    uint64_t until_ms = tool_now_ms() + active->options->timeout_s * UINT64_C(1000);
    while (is_checking(s) && tool_now_ms() < until_ms && site_refresh(s))
        tool_sleep_ms(POLL_MS);
    bool complete = has_role(s, "halted") && !is_checking(s);
    tool_print("The standby %s has halted: %s.", standby->name,
               member_field(contact(s), "site_error"));
    /* The bus may not have spread a primary's latest slots yet. */
    for (unsigned i = 0; i < s->survey->list.count; i++) {
        struct member *m = &s->survey->members[i];
        if (i == s->at || (m->usable && member_refresh(m)))
            complete &= losses_add(m, lost);
    }
    other_close(other);
    return complete;
}
