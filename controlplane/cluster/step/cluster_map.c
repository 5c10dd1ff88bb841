/* The view that lcores look slots up in. It shows slots of ours only once our owning them is
 * durable, until then what it showed before; it loses them at once. */
#include <stdio.h>
#include <string.h>
#include "cluster_step.h"
#include "slot_jobs.h"
#include "sync_ownership.h"

#define REDIRECT_MAX (BUS_EXT_TEXT_MAX + 8)

static const char *endpoint(const struct cluster *c, const struct cluster_node *n,
                            enum cluster_family family)
{
    switch (c->config.endpoint) {
    case CLUSTER_ENDPOINT_HOSTNAME:
        return n->hostname ? n->hostname : "?";
    case CLUSTER_ENDPOINT_UNKNOWN:
        return "";
    default:
        return node_client_ip(n, family);
    }
}

static bool has_other_port(const struct cluster *c, const struct cluster_node *n)
{
    return node_port_of_kind(c, n, !c->config.tls) != 0;
}

struct map {
    struct cluster_view *view;
    uint16_t index[CLUSTER_NODES_MAX + 2]; /* by handle */
    char *text;
};

static struct slice redirect_write(const struct cluster *c, struct map *map,
                                   const struct cluster_node *n, enum cluster_family family)
{
    char *text = map->text;
    int len = snprintf(text, REDIRECT_MAX, "%s:%u", endpoint(c, n, family),
                       node_client_port(c, n, family));
    map->text += len;
    return slice_from(text, (size_t)len);
}

static void map_redirects(const struct cluster *c, struct map *map, const struct cluster_node *n,
                          struct cluster_view_node *to)
{
    to->redirect = redirect_write(c, map, n, CLUSTER_FAMILY_NONE);
    if (node_announced(n)->client_ip4[0])
        to->redirect_ip4 = redirect_write(c, map, n, CLUSTER_FAMILY_IP4);
    if (node_announced(n)->client_ip6[0])
        to->redirect_ip6 = redirect_write(c, map, n, CLUSTER_FAMILY_IP6);
    if (!has_other_port(c, n))
        return;
    struct slice *other = to->redirect_other;
    other[CLUSTER_FAMILY_NONE] = redirect_write(c, map, n, CLUSTER_OTHER_PORT);
    if (node_announced(n)->client_ip4[0])
        other[CLUSTER_FAMILY_IP4] =
            redirect_write(c, map, n, CLUSTER_OTHER_PORT | CLUSTER_FAMILY_IP4);
    if (node_announced(n)->client_ip6[0])
        other[CLUSTER_FAMILY_IP6] =
            redirect_write(c, map, n, CLUSTER_OTHER_PORT | CLUSTER_FAMILY_IP6);
}

static void map_node(const struct cluster *c, struct map *map, const struct cluster_node *n,
                     uint16_t index)
{
    struct cluster_view_node *to = &map->view->nodes[index];
    map->index[n->handle] = index;
    memcpy(to->id, n->id, sizeof(to->id));
    to->port = n->port;
    to->flags = n->flags;
    to->confirms = !n->handover.unable;
    if (n->primary == c->self && !node_has(n, BUS_NODE_NOADDR)) {
        map->view->replicas++;
        if (node_has(n, BUS_NODE_FAIL))
            map->view->replicas_failed++;
    }
    to->config_epoch = n->config_epoch;
    map_redirects(c, map, n, to);
    size_t ip_len = strlen(n->ip);
    memcpy(map->text, n->ip, ip_len);
    to->ip = slice_from(map->text, ip_len);
    map->text += ip_len;
}

/* Of interest once the view shows the slots there, too: those of ours have to be durable. */
static void map_successions(const struct cluster *c, struct map *map)
{
    map->view->successions = c->before ? 0 : c->successions;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (!n->successor)
            continue;
        struct cluster_view_node *to = &map->view->nodes[map->index[n->handle]];
        to->successor = map->index[n->successor->handle];
        to->succession = n->succession;
    }
}

static size_t map_text_size(const struct cluster *c)
{
    size_t size = REDIRECT_MAX;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        size_t redirects = strlen(endpoint(c, n, CLUSTER_FAMILY_NONE)) + 8;
        if (node_announced(n)->client_ip4[0])
            redirects += strlen(endpoint(c, n, CLUSTER_FAMILY_IP4)) + 8;
        if (node_announced(n)->client_ip6[0])
            redirects += strlen(endpoint(c, n, CLUSTER_FAMILY_IP6)) + 8;
        size += strlen(n->ip) + redirects * (has_other_port(c, n) ? 2 : 1);
    }
    return size;
}

/* The handle of whom the view shows as owner. */
static uint16_t owner_shown(const struct cluster *c, unsigned slot)
{
    if (c->slots[slot] != c->self->handle)
        return c->slots[slot];
    const struct cluster_before *before = c->before ? cluster_slot_before(c, slot) : NULL;
    CHECK(before || bus_slot_get(c->durable.slots, slot));
    return before ? before->owner : c->slots[slot];
}

/* Whom the slot comes from, by the view; NULL: it does not. */
static const struct cluster_node *from_shown(const struct cluster *c, unsigned slot)
{
    const struct cluster_before *before = cluster_slot_before(c, slot);
    return before ? c->handles[before->importing] : cluster_slot_importing(c, slot);
}

/* As nearly all do. A view is made for each CLUSTER SETSLOT, while a client waits. */
static bool slot_rests(const struct cluster *c, unsigned slot)
{
    return !(c->before && c->before[slot].importing) && !(c->migrating && c->migrating[slot]) &&
           !(c->importing && c->importing[slot]);
}

static void map_slots(const struct cluster *c, struct map *map)
{
    for (unsigned slot = 0; slot < SLOTS; slot++)
        map->view->slots[slot] = map->index[owner_shown(c, slot)];
}

/* Ourselves, or whom we follow; a replica that was promoted: whom it followed. */
static const struct cluster_node *primary_shown(const struct cluster *c)
{
    const struct cluster_image *image = cluster_image_sure(c);
    if (!node_is_primary(c->self))
        return c->self->primary;
    return image->primary ? c->self : cluster_node_find(c, image->primary_id);
}

static uint32_t moves_count(const struct cluster *c)
{
    uint32_t count = c->moving_count;
    for (unsigned slot = 0; c->before && slot < SLOTS; slot++)
        count += c->before[slot].importing && cluster_slot_before(c, slot);
    return count;
}

static void map_moves(const struct cluster *c, struct map *map)
{
    struct cluster_view *view = map->view;
    uint32_t count = 0;
    for (unsigned slot = 0; view->move_count > 0 && slot < SLOTS; slot++) {
        if (slot_rests(c, slot))
            continue;
        const struct cluster_node *from = from_shown(c, slot);
        const struct cluster_node *to = cluster_slot_migrating(c, slot);
        bool self = view->slots[slot] == CLUSTER_VIEW_SELF;
        if (!(self ? to : from))
            continue;
        view->slots[slot] |= self ? CLUSTER_VIEW_MIGRATING : CLUSTER_VIEW_IMPORTING;
        CHECK(count < view->move_count);
        view->moves[count++] = (struct cluster_view_move){
            (uint16_t)slot, map->index[self ? to->handle : from->handle]};
    }
    view->move_count = count;
}

struct cluster_view *cluster_map_build(struct cluster *c)
{
    struct map map;
    memset(map.index, 0, sizeof(map.index));
    map.view = cluster_view_alloc(c->node_count + 1 - c->handshake_count, moves_count(c),
                                  map_text_size(c), &map.text);
    map_node(c, &map, c->self, CLUSTER_VIEW_SELF);
    uint16_t next = CLUSTER_VIEW_SELF + 1;
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i] != c->self && !node_has(c->nodes[i], BUS_NODE_HANDSHAKE))
            map_node(c, &map, c->nodes[i], next++);
    CHECK(next == map.view->node_count);
    struct cluster_view *view = map.view;
    view->version = c->view_version;
    view->ok = c->ok && !c->site.withholds;
    view->quorum_lost = c->voters.quorum_lost;
    view->primary = node_is_primary(c->self) && cluster_image_sure(c)->primary;
    const struct cluster_node *primary = primary_shown(c);
    view->self_primary = primary ? map.index[primary->handle] : CLUSTER_VIEW_NONE;
    memcpy(view->shard_id, c->self->shard_id, sizeof(view->shard_id));
    map_slots(c, &map);
    sync_ownership_view(c, view);
    map_moves(c, &map);
    map_successions(c, &map);
    slot_jobs_view(c, view);
    view->sync = c->sync.policy;
    return view;
}
