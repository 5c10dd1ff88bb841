#include "described.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "bus_wire.h"
#include "world.h"

#define IMBALANCE_MAX_PERCENT 5
#define FIELDS_BEFORE_SLOTS 8

/* What one node reports, by the index in `nodes`. */
struct view {
    bool knows[NODES_MAX];
    const struct server *primary[NODES_MAX]; /* NULL: it is no replica */
    unsigned slots[NODES_MAX];
};

static char problem[256];

#define DIFFERENCE(...) (snprintf(problem, sizeof(problem), __VA_ARGS__), problem)

static unsigned slots_count(char *ranges)
{
    unsigned count = 0, first, last;
    for (char *range; (range = strsep(&ranges, " ")) != NULL;) {
        int numbers = sscanf(range, "%u-%u", &first, &last);
        if (numbers == 1)
            count++;
        if (numbers == 2)
            count += last - first + 1;
    }
    return count;
}

static const char *line_read(struct view *v, const struct server *observer, char *line)
{
    enum { ID, ADDRESS, FLAGS, PRIMARY, LINK = 7 };
    char *fields[FIELDS_BEFORE_SLOTS];
    for (unsigned i = 0; i < FIELDS_BEFORE_SLOTS; i++)
        fields[i] = strsep(&line, " ");
    const struct server *n = node_with_id(fields[ID]);
    if (n == NULL || !n->is_listed)
        return DIFFERENCE("%s knows %s at %s, which is not listed", observer->name, fields[ID],
                          fields[ADDRESS]);
    if (node_at(fields[ADDRESS]) != n || strcmp(fields[LINK], "connected") != 0)
        return DIFFERENCE("%s has no link to %s", observer->name, n->name);
    v->knows[n - nodes] = true;
    v->primary[n - nodes] = node_with_id(fields[PRIMARY]);
    v->slots[n - nodes] = slots_count(line);
    return NULL;
}

static const char *view_read(struct view *v, const struct server *observer)
{
    struct client c = {0};
    const char *found = NULL;
    if (!reply_is_good(client_call(&c, observer->host, "CLUSTER NODES")))
        found = DIFFERENCE("%s: %s", observer->name, reply_summary(c.reply));
    for (char *rest = found == NULL ? c.reply->str : ""; found == NULL && *rest != '\0';)
        found = line_read(v, observer, strsep(&rest, "\n"));
    client_close(&c);
    each_node (n) {
        if (found == NULL && n->is_listed && !v->knows[n - nodes])
            found = DIFFERENCE("%s does not know %s", observer->name, n->name);
    }
    return found;
}

static unsigned primaries_in(const struct view *v, unsigned domain)
{
    unsigned count = 0;
    each_node (n) {
        count += n->domain == domain && v->slots[n - nodes] > 0;
    }
    return count;
}

static const char *shard_problem(const struct view *v, const struct server *primary,
                                 unsigned shards)
{
    unsigned replicas = 0, elsewhere = 0, slots = v->slots[primary - nodes];
    each_node (n) {
        if (v->primary[n - nodes] != primary)
            continue;
        replicas++;
        elsewhere += n->domain != primary->domain;
        if (primaries_in(v, primary->domain) > primaries_in(v, n->domain) + 1)
            return DIFFERENCE("a failover from %s to %s would spread the primaries", primary->name,
                              n->name);
    }
    if (replicas != plan.replicas)
        return DIFFERENCE("%s has %u replicas", primary->name, replicas);
    if (replicas > 0 && elsewhere == 0)
        return DIFFERENCE("the shard of %s is in one domain", primary->name);
    if (abs((int)(slots * shards) - BUS_SLOTS) * 100 > BUS_SLOTS * IMBALANCE_MAX_PERCENT)
        return DIFFERENCE("%s has %u slots", primary->name, slots);
    return NULL;
}

static const char *view_problem(const struct view *v)
{
    unsigned data_nodes = 0, shards = 0;
    const char *found = NULL;
    each_node (n) {
        data_nodes += n->is_listed && !n->is_arbiter;
        shards += v->slots[n - nodes] > 0;
    }
    if (shards != data_nodes / (1 + plan.replicas))
        return DIFFERENCE("the cluster has %u shards", shards);
    each_node (n) {
        if (found == NULL && v->slots[n - nodes] > 0)
            found = shard_problem(v, n, shards);
    }
    return found;
}

/* A site must survive the loss of any machine, so the voters of lost identities need successors. */
static const char *site_problem(void)
{
    const struct server *arbiter = &nodes[node_count - 1];
    struct client c = {0};
    const redisReply *info = client_call(&c, arbiter->host, "CLUSTER INFO");
    int voters = atoi(reply_field(info, "cluster_voters"));
    bool is_whole = reply_contains(info, "cluster_voters_state:stable") && voters >= 3 &&
                    atoi(reply_field(info, "cluster_voters_reachable")) == voters;
    client_close(&c);
    return is_whole ? NULL : "the site lacks voters";
}

bool described_has_slots(const struct server *n)
{
    struct view v = {0};
    (void)view_read(&v, n);
    const struct server *primary = v.primary[n - nodes] ?: n;
    return v.slots[primary - nodes] > 0;
}

const char *described_problem(void)
{
    each_node (n) {
        struct view v = {0};
        if (n->is_listed && (view_read(&v, n) != NULL || view_problem(&v) != NULL))
            return problem;
    }
    return has(site) ? site_problem() : NULL;
}
