#include "slot_advice.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include "shard_mode.h"

#define HANDOVER_MS 1000 /* for the members to agree after a migration that was just completing */

char *slot_ranges_text(const struct hash_slot_set *slots, const char separators[2])
{
    struct text text = {0};
    for (unsigned first = 0, last; hash_slot_set_next_range(slots, &first, &last); first = last + 1)
        text_printf(&text, "%c%u%c%u", separators[0], first, separators[1], last);
    return text.data;
}

struct shell_word shell_address(const char *name)
{
    struct shell_word word;
    snprintf(word.text, sizeof(word.text), name[0] == '[' ? "\"%s\"" : "%s", name);
    return word;
}

struct tool_client member_announced(const struct survey *s, const struct member *m)
{
    const struct listed_node *node = &s->list.nodes[m - s->members];
    struct tool_client address = {0};
    if (node->ip[0])
        client_address_set(&address, node->ip, node->port);
    else
        client_address_set(&address, m->client.host, m->client.port);
    return address;
}

/* Returns false if the member does not answer. It keeps no connection, because clusters are large.
 */
static bool member_view(struct member *m, struct node_list *view)
{
    bool answers = m->report.len > 0 && survey_view(&m->client, view);
    client_close(&m->client);
    return answers;
}

/* ---- forgotten slots ---- */

/* Why a primary should get a slot that no member claims. A later reason is a better one. */
enum title {
    TITLE_NONE,
    TITLE_DOUBTED, /* it is listed by a member that has the slot open, and so may have its keys */
    TITLE_LISTED,  /* another member lists it as the owner, or no primary has any slots */
    TITLE_RANGE,   /* it has keys in the slot's range */
    TITLE_KEYS,    /* it has keys in the slot, or on both sides of it in that range */
    TITLE_ROLLED_BACK, /* it is listed, with a greater config epoch than it has itself */
};

struct claims {
    struct hash_slot_set taken; /* a member claims the slot, or its owner may be unreachable */
    uint16_t heirs[SLOTS];      /* indexes of members */
    uint8_t titles[SLOTS];
    bool uncertain; /* a primary may have a copy of slots that another one would get */
};

static void title_offer(struct claims *claims, unsigned slot, unsigned index, enum title title)
{
    if (title <= claims->titles[slot])
        return;
    claims->titles[slot] = (uint8_t)title;
    claims->heirs[slot] = (uint16_t)index;
}

/* Adds what one member's view shows about the slots of one node. */
static void listing_add(struct claims *claims, const struct survey *s, const struct node_list *view,
                        unsigned listed)
{
    const struct listed_node *node = &view->nodes[listed];
    unsigned index = node_list_find(&s->list, node->id);
    const struct member *owner = index == NODE_NONE ? NULL : &s->members[index];
    bool taken = listed == view->myself || !owner || owner->report.len == 0;
    enum title title = TITLE_NONE;
    if (!taken && member_shows(owner, "role", "master"))
        title = node->epoch > member_number(owner, "cluster_my_epoch") ? TITLE_ROLLED_BACK
                                                                       : TITLE_LISTED;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (view->owners[slot] != listed)
            continue;
        if (taken)
            hash_slot_set_add(&claims->taken, slot, slot);
        bool doubted = title == TITLE_LISTED && node_list_has(view->importing, slot);
        title_offer(claims, slot, index, doubted ? TITLE_DOUBTED : title);
    }
}

static void titles_offer(struct claims *claims, unsigned first, unsigned last, unsigned index,
                         enum title title)
{
    for (unsigned slot = first; slot <= last; slot++)
        title_offer(claims, slot, index, title);
}

/* Adds the views of all members. Returns the slots that none of them has taken. */
static struct hash_slot_set claims_read(struct claims *claims, struct survey *s)
{
    for (struct member *m = s->members; m < s->members + s->list.count; m++) {
        struct node_list view;
        if (m->report.len == 0)
            continue;
        if (!member_view(m, &view)) {
            hash_slot_set_add(&claims->taken, 0, SLOTS - 1); /* it may claim any of them */
            break;
        }
        for (unsigned i = 0; i < view.count; i++)
            if (view.nodes[i].slots > 0)
                listing_add(claims, s, &view, i);
        node_list_free(&view);
    }
    struct hash_slot_set unclaimed = {0};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (!hash_slot_set_has(&claims->taken, slot))
            hash_slot_set_add(&unclaimed, slot, slot);
    return unclaimed;
}

/* The views are from different moments, between which a slot may have moved. */
static struct hash_slot_set unclaimed_confirm(struct claims *claims, struct survey *s)
{
    struct hash_slot_set unclaimed = claims_read(claims, s);
    if (hash_slot_set_ranges(&unclaimed) == 0)
        return unclaimed;
    tool_sleep_ms(HANDOVER_MS);
    return claims_read(claims, s);
}

bool disowned_slots_report(struct survey *s)
{
    bool any_disowned = false;
    for (unsigned i = 0; i < s->list.count; i++)
        any_disowned |= s->members[i].disowns_slot;
    if (!any_disowned)
        return false;
    struct claims claims = {0};
    const struct hash_slot_set unclaimed = unclaimed_confirm(&claims, s);
    char *ranges = slot_ranges_text(&unclaimed, ",-");
    if (!ranges)
        return false;
    tool_print("No node claims the slots %s, so none serves them. Run diagnose.", ranges + 1);
    free(ranges);
    return true;
}

/* Adds the wanted slots that have keys in the selected database. */
static bool database_search(struct tool_client *c, const struct hash_slot_set *wanted,
                            struct hash_slot_set *filled)
{
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        char command[64];
        if (!hash_slot_set_has(wanted, slot) || hash_slot_set_has(filled, slot))
            continue;
        snprintf(command, sizeof(command), "CLUSTER COUNTKEYSINSLOT %u", slot);
        const redisReply *count = client_call(c, REDIS_REPLY_INTEGER, command);
        if (!count)
            return false;
        if (count->integer > 0)
            hash_slot_set_add(filled, slot, slot);
    }
    return true;
}

/* The same for all databases in the member's INFO, which lists only those with keys, in ascending
 * order. Needs a new connection. Returns false with the client's error set. */
static bool keys_search(struct member *m, const struct hash_slot_set *wanted,
                        struct hash_slot_set *filled)
{
    for (size_t at = 0; at < m->report.len; at += strlen(m->report.data + at) + 1) {
        char command[64];
        unsigned database;
        if (sscanf(m->report.data + at, " db%u:", &database) != 1)
            continue;
        snprintf(command, sizeof(command), "SELECT %u", database);
        if (database > 0 && !client_call(&m->client, REDIS_REPLY_STATUS, command))
            return false;
        if (!database_search(&m->client, wanted, filled))
            return false;
    }
    return true;
}

/* Several primaries may have keys in one range. If their parts of it overlap, they have different
 * copies. Returns the member whose part overlaps with this one's, or NODE_NONE. */
static unsigned range_offer(struct claims *claims, unsigned index,
                            const struct hash_slot_set *filled, unsigned first, unsigned last)
{
    unsigned low = first, high = last, rival = NODE_NONE;
    while (low <= last && !hash_slot_set_has(filled, low))
        low++;
    if (low > last)
        return NODE_NONE;
    while (!hash_slot_set_has(filled, high))
        high--;
    for (unsigned slot = low; slot <= high; slot++) {
        if (claims->titles[slot] == TITLE_KEYS)
            rival = claims->heirs[slot];
        title_offer(claims, slot, index, TITLE_KEYS);
    }
    titles_offer(claims, first, last, index, TITLE_RANGE);
    return rival;
}

static void keys_offer(struct claims *claims, struct survey *s, unsigned index,
                       const struct hash_slot_set *unclaimed)
{
    struct member *m = &s->members[index];
    struct hash_slot_set wanted = {0}, filled = {0};
    struct node_list view;
    if (!member_shows(m, "role", "master") || !member_view(m, &view))
        return;
    /* The keys of an open slot may be outdated, and no keys outweigh the config epochs. */
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (hash_slot_set_has(unclaimed, slot) && !node_list_has(view.importing, slot) &&
            claims->titles[slot] != TITLE_ROLLED_BACK)
            hash_slot_set_add(&wanted, slot, slot);
    node_list_free(&view);
    if (!keys_search(m, &wanted, &filled)) {
        tool_print("The search for keys in unclaimed slots has failed: %s", m->client.error);
        claims->uncertain = true;
    }
    client_close(&m->client);
    for (unsigned first = 0, last; hash_slot_set_next_range(unclaimed, &first, &last);
         first = last + 1) {
        unsigned rival = range_offer(claims, index, &filled, first, last);
        if (rival != NODE_NONE) {
            tool_print("%s and %s both have keys in the same part of the slots %u-%u.",
                       s->members[rival].client.name, m->client.name, first, last);
            claims->uncertain = true;
        }
        /* A new cluster has no slots either, but it has no site role. Nor has an arbiter. */
        if (last - first + 1 == SLOTS && member_has(m, "site_role"))
            titles_offer(claims, first, last, index, TITLE_LISTED);
    }
}

static void ranges_command_print(const struct tool_client *c, const char *command,
                                 const struct hash_slot_set *slots)
{
    char *ranges = slot_ranges_text(slots, "  ");
    if (ranges)
        tool_print(REDIS_CLI "%s%s", c->host, c->port, command, ranges);
    free(ranges);
}

/* Returns false if the member has no title to any of the slots. */
static bool claim_print(const struct claims *claims, struct survey *s, unsigned index)
{
    struct member *m = &s->members[index];
    struct hash_slot_set slots = {0}, bound = {0};
    struct node_list view;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (!hash_slot_set_has(&claims->taken, slot) && claims->titles[slot] != TITLE_NONE &&
            claims->heirs[slot] == index)
            hash_slot_set_add(&slots, slot, slot);
    if (hash_slot_set_ranges(&slots) == 0 || !member_view(m, &view))
        return false;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (hash_slot_set_has(&slots, slot) && view.owners[slot] != NODE_NONE)
            hash_slot_set_add(&bound, slot, slot);
    node_list_free(&view);
    char *ranges = slot_ranges_text(&slots, ",-");
    tool_print("No node claims the slots %s, as after a restart with an outdated "
               "cluster-config-file. To serve them from %s, run:",
               ranges + 1, m->client.name);
    free(ranges);
    ranges_command_print(&m->client, "CLUSTER DELSLOTSRANGE", &bound);
    ranges_command_print(&m->client, "CLUSTER ADDSLOTSRANGE", &slots);
    /* Otherwise an earlier owner's claim could still win. A strict shard's record bars it. */
    if (!member_is_strict(m))
        tool_print(REDIS_CLI "CLUSTER BUMPEPOCH", m->client.host, m->client.port);
    tool_print("  Loses: the writes to those slots that this node lacks.");
    return true;
}

static void uncertainty_print(const struct hash_slot_set *unclaimed)
{
    char *ranges = slot_ranges_text(unclaimed, ",-");
    tool_print("No node claims the slots %s, and diagnose cannot tell which primary has their "
               "latest data.\n"
               "  Next:  save each primary's keys with 'redis-cli --rdb', and compare them. On the "
               "primary that shall serve a range, run CLUSTER DELSLOTSRANGE if it lists an owner, "
               "CLUSTER ADDSLOTSRANGE, and without sync-replication yes, CLUSTER BUMPEPOCH.\n"
               "  Loses: the other primaries' keys in that range.",
               ranges + 1);
    free(ranges);
}

bool forgotten_slots_advise(struct survey *s)
{
    struct claims claims = {0};
    const struct hash_slot_set unclaimed = unclaimed_confirm(&claims, s);
    if (hash_slot_set_ranges(&unclaimed) == 0)
        return false;
    for (unsigned i = 0; i < s->list.count; i++)
        keys_offer(&claims, s, i, &unclaimed);
    if (claims.uncertain) {
        uncertainty_print(&unclaimed);
        return true;
    }
    bool advised = false;
    for (unsigned i = 0; i < s->list.count; i++)
        advised |= claim_print(&claims, s, i);
    return advised;
}

/* ---- stray keys ---- */

/* Returns the slots that a member claims in its own view, and is not migrating. */
static struct hash_slot_set settled_slots_read(struct survey *s)
{
    struct hash_slot_set settled = {0};
    for (struct member *m = s->members; m < s->members + s->list.count; m++) {
        struct node_list view;
        if (m->claim_end == 0 || !member_view(m, &view))
            continue;
        for (unsigned slot = 0; slot < SLOTS; slot++)
            if (view.owners[slot] == view.myself && !node_list_has(view.migrating, slot))
                hash_slot_set_add(&settled, slot, slot);
        node_list_free(&view);
    }
    return settled;
}

/* Prints a shell command that sends a command, with {} for the slot, once for each slot. redis-cli
 * ignores -e for commands on its standard input. */
static void each_slot_print(const struct tool_client *c, const char *command,
                            const struct hash_slot_set *slots)
{
    struct text words = {0};
    for (unsigned first = 0, last; hash_slot_set_next_range(slots, &first, &last);
         first = last + 1) {
        if (first == last)
            text_printf(&words, " %u", first);
        else
            text_printf(&words, " $(seq %u %u)", first, last);
    }
    tool_print("    printf '%%s\\n'%s | xargs -I{} redis-cli -h %s -p %u -e %s", words.data,
               c->host, c->port, command);
    free(words.data);
}

/* A slot stays open until its keys are gone, so an interrupted list is printed again. A standby
 * refuses deletions. Its keys stay hidden, and are replaced if their slot returns. */
static void closing_print(const struct survey *s, unsigned index, const struct hash_slot_set *slots)
{
    const struct member *m = &s->members[index];
    const struct tool_client *c = &m->client;
    bool writes = !member_has(m, "site_role") || member_shows(m, "site_role", "active");
    char *ranges = slot_ranges_text(slots, ",-");
    tool_print("Warning: %s is importing the slots %s, but their owners are not migrating them. "
               "That prevents slot moves, and a backup or restore without --slots. If a key-by-key "
               "move was interrupted, run 'redis-cli --cluster fix'. If the node has restarted "
               "from files that predate the slots' move, that would bring deleted keys back. Then "
               "run these commands in order instead, and STOP if one fails:",
               c->name, ranges + 1);
    free(ranges);
    if (writes) {
        tool_print(REDIS_CLI "--rdb BACKUP-%lld-%.8s.rdb", c->host, c->port, (long long)time(NULL),
                   s->list.nodes[index].id);
        each_slot_print(c, "CLUSTER FLUSHSLOT {}", slots);
    }
    each_slot_print(c, "CLUSTER SETSLOT {} STABLE", slots);
    if (writes)
        tool_print(
            "  Loses: nothing that the slots' owners have. The file keeps the deleted keys.");
}

bool stray_keys_advise(struct survey *s)
{
    bool any_open = false, advised = false;
    for (unsigned i = 0; i < s->list.count; i++)
        any_open |= s->members[i].has_open_slot;
    if (!any_open)
        return false;
    const struct hash_slot_set settled = settled_slots_read(s);
    for (unsigned i = 0; i < s->list.count; i++) {
        struct hash_slot_set strays = {0};
        struct node_list view;
        if (!s->members[i].has_open_slot || !member_view(&s->members[i], &view))
            continue;
        for (unsigned slot = 0; slot < SLOTS; slot++)
            if (node_list_has(view.importing, slot) && hash_slot_set_has(&settled, slot))
                hash_slot_set_add(&strays, slot, slot);
        node_list_free(&view);
        if (hash_slot_set_ranges(&strays) == 0)
            continue;
        closing_print(s, i, &strays);
        advised = true;
    }
    return advised;
}
