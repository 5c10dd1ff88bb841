#include "slot_advice.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define HANDOVER_MS 1000 /* for the members to agree after a migration that was just completing */

char *slot_ranges_text(const struct hash_slot_set *slots, const char separators[2])
{
    struct text text = {0};
    for (unsigned first = 0, last; hash_slot_set_next_range(slots, &first, &last); first = last + 1)
        text_printf(&text, "%c%u%c%u", separators[0], first, separators[1], last);
    return text.data;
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
    TITLE_SPAN,    /* it has keys on both sides of the slot in that range */
    TITLE_KEYS,    /* it has keys in the slot */
    TITLE_ROLLED_BACK, /* it is listed, with a greater config epoch than it has itself */
};

struct claims {
    struct hash_slot_set taken; /* a member claims the slot, or its owner may be unreachable */
    uint16_t heirs[SLOTS];      /* indexes of members */
    uint8_t titles[SLOTS];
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

/* Several primaries may have keys in one range. The keys of an open slot do not count, because they
 * may be outdated. */
static void range_offer(struct claims *claims, struct member *m, unsigned index,
                        const struct node_list *view, unsigned first, unsigned last)
{
    unsigned previous = SLOTS; /* the last slot with keys */
    for (unsigned slot = first; slot <= last; slot++) {
        char command[64];
        if (node_list_has(view->importing, slot))
            continue;
        snprintf(command, sizeof(command), "CLUSTER COUNTKEYSINSLOT %u", slot);
        const redisReply *count = client_call(&m->client, REDIS_REPLY_INTEGER, command);
        if (!count)
            break;
        if (count->integer == 0)
            continue;
        titles_offer(claims, previous, slot, index, TITLE_SPAN);
        title_offer(claims, slot, index, TITLE_KEYS);
        previous = slot;
    }
    if (previous < SLOTS)
        titles_offer(claims, first, last, index, TITLE_RANGE);
}

static void keys_offer(struct claims *claims, struct survey *s, unsigned index,
                       const struct hash_slot_set *unclaimed)
{
    struct member *m = &s->members[index];
    struct node_list view;
    if (!member_shows(m, "role", "master") || !member_view(m, &view))
        return;
    for (unsigned first = 0, last; hash_slot_set_next_range(unclaimed, &first, &last);
         first = last + 1) {
        if (member_key_count(m) > 0)
            range_offer(claims, m, index, &view, first, last);
        /* A new cluster has no slots either, but it has no site role. Nor has an arbiter. */
        if (last - first + 1 == SLOTS && member_has(m, "site_role"))
            titles_offer(claims, first, last, index, TITLE_LISTED);
    }
    client_close(&m->client);
    node_list_free(&view);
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
    /* Otherwise an earlier owner's claim could still win. A synchronous shard's record bars it. */
    if (!member_number(m, "sync_replication_enabled"))
        tool_print(REDIS_CLI "CLUSTER BUMPEPOCH", m->client.host, m->client.port);
    tool_print("  Loses: the writes to those slots that this node lacks.");
    return true;
}

bool forgotten_slots_advise(struct survey *s)
{
    struct claims claims = {0};
    struct hash_slot_set unclaimed = claims_read(&claims, s);
    if (hash_slot_set_ranges(&unclaimed) == 0)
        return false;
    /* The views are from different moments, between which a slot may have moved. */
    tool_sleep_ms(HANDOVER_MS);
    unclaimed = claims_read(&claims, s);
    for (unsigned i = 0; i < s->list.count; i++)
        keys_offer(&claims, s, i, &unclaimed);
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

/* Prints a shell command that sends a command, with %s for the slot, once for each slot. */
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
    tool_print("    printf '%s\\n'%s | redis-cli -h %s -p %u", command, words.data, c->host,
               c->port);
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
        each_slot_print(c, "CLUSTER FLUSHSLOT %s", slots);
    }
    each_slot_print(c, "CLUSTER SETSLOT %s STABLE", slots);
    if (writes)
        tool_print(
            "  Loses: nothing that the slots' owners have. The file keeps the deleted keys.");
}

void stray_keys_advise(struct survey *s)
{
    bool any_open = false;
    for (unsigned i = 0; i < s->list.count; i++)
        any_open |= s->members[i].has_open_slot;
    if (!any_open)
        return;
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
        if (hash_slot_set_ranges(&strays) > 0)
            closing_print(s, i, &strays);
    }
}
