#include "views.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "bus_wire.h"
#include "check.h"

struct view views[PLACES];
const struct layout *layout;
unsigned shard_of[PLACES];

unsigned shard_first_slot(unsigned shard)
{
    return BUS_SLOTS * shard / layout->shards;
}

bool entry_leads(const struct entry *entry, unsigned shard)
{
    char *at = (char *)entry->slots;
    for (unsigned slot = shard_first_slot(shard); *at != '\0';) {
        unsigned long first = strtoul(at, &at, 10);
        unsigned long last = *at == '-' ? strtoul(at + 1, &at, 10) : first;
        if (first <= slot && slot <= last)
            return true;
    }
    return false;
}

const char *entry_text(const struct entry *entry)
{
    static char texts[2][200];
    static unsigned turn;
    char *text = texts[turn++ % 2];
    if (!entry->is_known)
        return "unknown";
    if (entry->is_primary)
        sprintf(text, "primary of [%s] in epoch %lu", entry->slots, entry->epoch);
    else
        sprintf(text, "replica of %s",
                entry->primary != NO_NODE ? nodes[entry->primary].name : "?");
    return text;
}

static unsigned place_of(const struct server *n)
{
    return n != NULL ? (unsigned)(n - nodes) : NO_NODE;
}

static void line_read(struct view *view, const char *line)
{
    char id[48], flags[64], primary[48];
    struct entry entry = {.is_known = true};
    /* The slots end before any that are importing or migrating. */
    if (sscanf(line, "%47s %*s %63s %47s %*s %*s %lu %*s %123[-0-9 ]", id, flags, primary,
               &entry.epoch, entry.slots) < 4)
        return;
    unsigned node = place_of(node_with_id(id));
    if (node == NO_NODE) /* in a handshake */
        return;
    entry.is_primary = strstr(flags, "master") != NULL;
    entry.primary = (uint16_t)place_of(node_with_id(primary));
    if (entry.slots[0] == '\0')
        entry.epoch = 0;
    view->entries[node] = entry;
    view->suspects |= (unsigned)(strstr(flags, ",fail") != NULL) << node;
}

static void replication_read(struct view *view, const redisReply *info)
{
    const char *witnesses = reply_field(info, "sync_replication_witnesses");
    witnesses = strndupa(witnesses, strcspn(witnesses, "\r"));
    view->is_linked = reply_contains(info, "master_link_status:up");
    view->upstream = place_of(node_at(reply_field(info, "master_host")));
    view->is_member = reply_contains(info, "sync_replication_member:1");
    view->is_in_sync = reply_contains(info, "sync_replication_state:in-sync");
    view->term = strtoull(reply_field(info, "sync_replication_term"), NULL, 10);
    view->witnesses = 0;
    each_node (n) {
        view->witnesses |= (unsigned)(strstr(witnesses, n->id) != NULL) << place_of(n);
    }
}

static bool view_refresh(struct view *view, struct client *c, const struct host *host)
{
    if (!reply_is_good(client_call(c, host, "CLUSTER NODES")))
        return false;
    memset(view->entries, 0, sizeof(view->entries));
    view->suspects = 0;
    for (char *rest = c->reply->str, *line; (line = strsep(&rest, "\n")) != NULL;)
        line_read(view, line);
    if (!reply_is_good(client_call(c, host, "CLUSTER INFO")))
        return false;
    view->current_epoch = strtoull(reply_field(c->reply, "cluster_current_epoch"), NULL, 10);
    view->has_lead_obstacle = reply_contains(c->reply, "cluster_lead_obstacle:");
    if (!reply_is_good(client_call(c, host, "INFO replication")))
        return false;
    replication_read(view, c->reply);
    return true;
}

void views_refresh(void)
{
    static struct client clients[PLACES];
    each_place (node) {
        bool is_up = reach_up() >> node & 1;
        views[node].has_answered =
            is_up && view_refresh(&views[node], &clients[node], nodes[node].host);
        if (!is_up)
            client_close(&clients[node]);
    }
}

static void write_try(unsigned node, struct client *c)
{
    /* In the slots 3300, 7365 and 15495. */
    static const char *const keys[][SHARDS_MAX] = {[2] = {"b", "a"}, [3] = {"b", "c", "a"}};
    static long long acknowledged[SHARDS_MAX];
    unsigned shard = shard_of[node];
    uint64_t sent_ns = now_ns;
    long long before = acknowledged[shard];
    const redisReply *reply =
        client_call(c, nodes[node].host, "INCR %s", keys[layout->shards][shard]);
    if (!reply_is_good(reply)) {
        snprintf(views[node].refusal, sizeof(views[node].refusal), "%s", reply_summary(reply));
        return;
    }
    if (is_synchronous(layout) && reply->integer <= before)
        fail("a lost write", "%s counts %lld after %lld", nodes[node].name, reply->integer, before);
    if (reply->integer > acknowledged[shard])
        acknowledged[shard] = reply->integer;
    views[node].served_ns = sent_ns;
}

static void writer_run(void *arg)
{
    unsigned node = place_of(arg);
    CHECK(node < PLACES);
    for (struct client c = {0};; sleep_ns(WRITE_PAUSE_NS)) {
        if (reach_up() >> node & 1 && shard_of[node] != NO_SHARD &&
            views[node].entries[node].is_primary)
            write_try(node, &c);
        else
            client_close(&c);
    }
}

void writers_start(void)
{
    each_place (node)
        spawn(writer_run, &nodes[node]);
}
