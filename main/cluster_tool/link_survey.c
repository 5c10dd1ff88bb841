#include "link_survey.h"
#include <stdlib.h>

#define CONFIRM_MS 1000 /* for a node to reconnect, or to answer a PING */
#define PRINTED_MAX 20

enum connection_state {
    CONNECTION_UNKNOWN, /* the node has not been asked, or does not know its peer */
    CONNECTION_UP,
    CONNECTION_DOUBTFUL, /* closed or awaiting a PONG in the first sample */
    CONNECTION_DOWN,
};

/* The connection that one node opens to another. */
struct bus_connection {
    enum connection_state state;
    uint32_t ping_sent_ms; /* truncated, since it only identifies the unanswered PING */
};

static struct bus_connection *connection_of(const struct link_survey *links, uint32_t from,
                                            uint32_t to)
{
    return &links->connections[(size_t)from * links->map->count + to];
}

/* A node that is loading its data may be silent on the bus. */
static bool is_running(const struct link_survey *links, uint32_t index)
{
    const struct member *m = &links->survey->members[index];
    return links->map->nodes[index].works && m->report.len > 0 && !member_number(m, "loading");
}

/* ---- reading ---- */

/* Redis and Valkey show a link as connected while they are still trying to open it. */
static void connection_update(struct bus_connection *c, const struct listed_node *peer)
{
    uint32_t ping_sent_ms = (uint32_t)peer->ping_sent_ms;
    bool is_unanswered = ping_sent_ms != 0 && ping_sent_ms == c->ping_sent_ms;
    if (c->state == CONNECTION_UNKNOWN)
        c->state = peer->connected && ping_sent_ms == 0 ? CONNECTION_UP : CONNECTION_DOUBTFUL;
    else if (c->state == CONNECTION_DOUBTFUL)
        c->state = peer->connected && !is_unanswered ? CONNECTION_UP : CONNECTION_DOWN;
    c->ping_sent_ms = ping_sent_ms;
}

/* Leaves the connections unchanged if the member no longer answers. */
static void sample_take(struct link_survey *links, struct survey *s, uint32_t from)
{
    struct node_list view;
    bool answers = survey_view(&s->members[from].client, &view);
    client_close(&s->members[from].client);
    if (!answers)
        return;
    bool is_member = strcmp(view.nodes[view.myself].id, s->list.nodes[from].id) == 0;
    for (unsigned i = 0; is_member && i < view.count; i++) {
        unsigned to = node_list_find(&s->list, view.nodes[i].id);
        if (to != NODE_NONE && to != from)
            connection_update(connection_of(links, from, to), &view.nodes[i]);
    }
    node_list_free(&view);
}

/* A connection to a stopped node needs no confirmation. */
static bool needs_second_sample(const struct link_survey *links, uint32_t from)
{
    for (uint32_t to = 0; to < links->map->count; to++)
        if (connection_of(links, from, to)->state == CONNECTION_DOUBTFUL && is_running(links, to))
            return true;
    return false;
}

bool link_survey_read(struct link_survey *links, struct survey *s, const struct domain_map *map)
{
    *links = (struct link_survey){.survey = s, .map = map};
    links->connections = calloc((size_t)map->count * map->count, sizeof(*links->connections));
    if (!links->connections)
        return TOOL_FAIL("Out of memory");
    for (uint32_t i = 0; i < map->count; i++)
        if (is_running(links, i))
            sample_take(links, s, i);
    bool has_waited = false;
    for (uint32_t i = 0; i < map->count; i++) {
        if (!needs_second_sample(links, i))
            continue;
        if (!has_waited)
            tool_sleep_ms(CONFIRM_MS);
        has_waited = true;
        sample_take(links, s, i);
    }
    return true;
}

void link_survey_free(struct link_survey *links)
{
    free(links->connections);
    links->connections = NULL;
}

/* ---- cut links ---- */

static const char *name_of(const struct link_survey *links, uint32_t index)
{
    return links->survey->members[index].client.name;
}

static bool cannot_connect(const struct link_survey *links, uint32_t from, uint32_t to)
{
    return connection_of(links, from, to)->state == CONNECTION_DOWN && is_running(links, to);
}

static bool reaches(const struct link_survey *links, uint32_t a, uint32_t b)
{
    if (a == b)
        return links->map->nodes[a].works;
    return connection_of(links, a, b)->state == CONNECTION_UP ||
           connection_of(links, b, a)->state == CONNECTION_UP;
}

static bool is_cut(const struct link_survey *links, uint32_t a, uint32_t b)
{
    return (cannot_connect(links, a, b) || cannot_connect(links, b, a)) && !reaches(links, a, b);
}

void link_survey_print(const struct link_survey *links)
{
    unsigned count = 0;
    for (uint32_t a = 0; a < links->map->count; a++) {
        for (uint32_t b = 0; b < links->map->count; b++) {
            /* The order of the names must not depend on the node that the list is from. */
            bool is_named_first = strcmp(name_of(links, a), name_of(links, b)) < 0;
            if (!cannot_connect(links, a, b) || (cannot_connect(links, b, a) && !is_named_first))
                continue;
            if (++count > PRINTED_MAX)
                continue;
            if (is_cut(links, a, b))
                tool_print("The bus link between %s and %s is cut.", name_of(links, a),
                           name_of(links, b));
            else
                tool_print("The bus link from %s to %s is cut. The opposite connection works.",
                           name_of(links, a), name_of(links, b));
        }
    }
    if (count > PRINTED_MAX)
        tool_print("%u more bus links are cut.", count - PRINTED_MAX);
    if (count > 0)
        tool_print("  Next:  check the firewalls and routes between these nodes' bus ports, and "
                   "their logs for failed authentication.");
}

/* ---- a shard that the cuts have stopped ---- */

/* Returns true if a node reaches a majority of the voters. Unless `lost` is DOMAIN_NONE, only the
 * voters that do not reach that node count. */
static bool reaches_majority(const struct link_survey *links, uint32_t node, uint32_t lost)
{
    const struct domain_map *map = links->map;
    for (unsigned set = DOMAIN_VOTER; set <= DOMAIN_VOTER_JOINT; set <<= 1) {
        uint32_t all = set == DOMAIN_VOTER ? map->unknown_voters : map->unknown_joint_voters;
        uint32_t reached = 0;
        for (uint32_t i = 0; i < map->count; i++) {
            if (!(map->nodes[i].voter & set))
                continue;
            all++;
            reached += reaches(links, node, i) && (lost == DOMAIN_NONE || !reaches(links, i, lost));
        }
        if (all > 0 && reached <= all / 2)
            return false;
    }
    return true;
}

static bool has_cut_link(const struct link_survey *links, uint32_t node)
{
    for (uint32_t i = 0; i < links->map->count; i++)
        if (is_cut(links, node, i))
            return true;
    return false;
}

bool link_survey_advise(const struct link_survey *links, uint32_t head, uint32_t primary)
{
    const struct domain_node *nodes = links->map->nodes;
    if (reaches_majority(links, primary, DOMAIN_NONE))
        return false;
    bool is_due_to_cuts = has_cut_link(links, primary);
    for (uint32_t i = head; i != DOMAIN_NONE; i = nodes[i].next_member) {
        bool is_electable = i != primary && nodes[i].works && nodes[i].electable &&
                            (nodes[i].in_sync || !nodes[head].has_record);
        if (is_electable && reaches_majority(links, i, primary))
            return false;
        is_due_to_cuts |= is_electable && has_cut_link(links, i);
    }
    if (!is_due_to_cuts)
        return false;
    tool_print("  Cause: its primary reaches no majority of the voters, and no electable replica "
               "reaches a majority that has lost the primary.");
    tool_print("  Next:  repair the cut bus links, which loses nothing.");
    return true;
}
