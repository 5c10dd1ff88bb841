/* How nodes become known, and how a known one changes its address. Each of our links begins with a
 * MEET until the other node has used its link to us twice, which shows that it knows us; when that
 * takes longer than a handshake, ours is opened anew. So a MEET that is lost leaves no half-known
 * node. Never two on one link: stock nodes begin a handshake for each, and Valkey 8.0 ends by an
 * assertion. */
#include <stdio.h>
#include <string.h>
#include "bus_host.h"
#include "cluster_election.h"
#include "cluster_gossip.h"

#define HANDSHAKE_SHORTEST_US SECOND
#define ANNOUNCEMENT_WAIT_US SECOND

bool cluster_address_valid(const struct cluster *c, struct slice ip)
{
    uint8_t address[BUS_ADDRESS_SIZE];
    return bus_address_parse(ip, address) || (c->config.allow_count == 0 && bus_host_is_name(ip));
}

/* The form that we compare addresses in. */
static bool ip_copy(const struct cluster *c, char to[BUS_IP_SIZE], struct slice ip)
{
    memset(to, 0, BUS_IP_SIZE);
    if (ip.len >= BUS_IP_SIZE || !cluster_address_valid(c, ip))
        return false;
    memcpy(to, ip.data, ip.len);
    return true;
}

enum cluster_meet cluster_meet_start(struct cluster *c, struct slice ip, uint16_t port,
                                     uint16_t cport, bool meet)
{
    char text[BUS_IP_SIZE], id[BUS_NAME_SIZE + 1];
    if (!ip_copy(c, text, ip) || port == 0 || cport == 0)
        return CLUSTER_MEET_BAD;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_has(n, BUS_NODE_HANDSHAKE) && n->cport == cport && strcmp(n->ip, text) == 0)
            return CLUSTER_MEET_AGAIN;
    }
    if (c->handshake_count >= CLUSTER_HANDSHAKES_MAX)
        return CLUSTER_MEET_FULL;
    cluster_id_random(c, id);
    struct cluster_node *n =
        cluster_node_add(c, id, BUS_NODE_HANDSHAKE | (meet ? BUS_NODE_MEET : 0));
    if (!n)
        return CLUSTER_MEET_FULL;
    memcpy(n->ip, text, sizeof(text));
    n->port = port;
    n->cport = cport;
    return CLUSTER_MEET_STARTED;
}

/* Where a peer is: as it announces, else where its link comes from. */
static bool sender_ip(const struct cluster *c, const struct cluster_link *link,
                      const struct bus_message *m, char ip[BUS_IP_SIZE])
{
    if (m->header.ip.len > 0)
        return ip_copy(c, ip, m->header.ip);
    return ip_copy(c, ip, slice_str(link->peer_ip));
}

/* Returns true if the header names a peer that this node knows, other than `except`. */
static bool names_known_peer(const struct cluster *c, const struct bus_header *h,
                             const struct cluster_node *except)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        for (size_t k = 0; k < count_of(h->peers); k++)
            if (c->nodes[i] != except && h->peers[k] == node_digest(c->nodes[i]))
                return true;
    return false;
}

/* Returns true if a stranger's cluster and this one have both assigned some slot, and its header
 * names no peer that this node knows. Merging them would discard one side's data. */
static bool is_other_cluster(const struct cluster *c, const struct bus_message *m)
{
    const struct bus_header *h = &m->header;
    bool overlaps = h->known_slots + c->assigned_count > SLOTS;
    if (h->known_slots == 0 || cluster_known_slots(c) == 0 || names_known_peer(c, h, NULL))
        return false;
    for (unsigned slot = 0; !overlaps && (slot = bus_slot_next(h->slots, slot, true)) < SLOTS;
         slot++)
        overlaps = c->slots[slot] != 0;
    return overlaps;
}

static void merge_refuse(struct cluster *c, const struct bus_message *m, const char *ip)
{
    c->counts.frames_refused++;
    if (c->refused_us != 0 && c->now_us - c->refused_us < SECOND)
        return;
    c->refused_us = c->now_us;
    cluster_alarm(c,
                  "Not meeting node %.40s at %s: it is in another cluster with the same slots. To "
                  "merge them, and lose one side's data, append FORCE to CLUSTER MEET",
                  (const char *)m->header.sender, ip);
}

void cluster_meet_take(struct cluster *c, struct cluster_link *link, const struct bus_message *m)
{
    char ip[BUS_IP_SIZE];
    if (!sender_ip(c, link, m, ip) || !cluster_address_allowed(c, ip) ||
        c->handshake_count >= CLUSTER_HANDSHAKES_MAX / 2) {
        c->counts.frames_refused++;
        return;
    }
    if (is_other_cluster(c, m))
        merge_refuse(c, m, ip);
    else if (cluster_meet_start(c, slice_str(ip), m->header.port, m->header.cport, false) ==
             CLUSTER_MEET_FULL)
        c->counts.frames_refused++;
}

bool cluster_address_allowed(const struct cluster *c, const char *ip)
{
    uint8_t address[BUS_ADDRESS_SIZE];
    if (c->config.allow_count == 0)
        return true;
    if (!bus_address_parse(slice_str(ip), address))
        return false;
    for (uint32_t i = 0; i < c->config.allow_count; i++) {
        const struct cluster_network *net = &c->config.allow[i];
        unsigned bytes = net->prefix / 8, rest = net->prefix % 8;
        if (memcmp(address, net->address, bytes) != 0)
            continue;
        if (rest == 0 || ((address[bytes] ^ net->address[bytes]) >> (8 - rest)) == 0)
            return true;
    }
    return false;
}

static void address_refuse(struct cluster *c, const struct cluster_node *n, const char *ip)
{
    c->counts.address_alarms++;
    /* Who sends the like decides how often. */
    if (c->refused_us != 0 && c->now_us - c->refused_us < SECOND)
        return;
    c->refused_us = c->now_us;
    cluster_alarm(c, "Rejecting bus messages of node %s: address %s is not in cluster-bus-allow",
                  n->id, ip);
}

bool cluster_origin_allowed(struct cluster *c, const struct cluster_node *n,
                            const struct cluster_link *link, const struct bus_message *m)
{
    char said[BUS_IP_SIZE];
    if (c->config.allow_count == 0)
        return true;
    const char *places[] = {link->peer_ip,
                            !m->light && ip_copy(c, said, m->header.ip) ? said : n->ip};
    for (unsigned i = 0; i < count_of(places); i++)
        if (strcmp(places[i], n->ip) != 0 && !cluster_address_allowed(c, places[i])) {
            address_refuse(c, n, places[i]);
            return false;
        }
    return true;
}

/* The port that clients of the other kind are sent to: CLUSTER MEET does not name it. */
static void other_port_learn(struct cluster *c, struct cluster_node *n, uint16_t port)
{
    if (n->pport == port)
        return;
    n->pport = port;
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
}

static uint64_t address_hash(const struct cluster_node *n)
{
    return key_hash(slice_str(n->ip)) ^ ((uint64_t)n->port << 16 | n->cport);
}

/* A node may move, and an operator may undo that. Only two processes with the same ID make the
 * address alternate. */
static void move_report(struct cluster *c, struct cluster_node *n, uint64_t former_address)
{
    bool recent = c->now_us - n->moved_us <= 2 * cluster_timeout_us(c);
    n->returns = recent && address_hash(n) == n->former_address ? n->returns + 1 : 0;
    n->former_address = former_address;
    n->moved_us = c->now_us;
    cluster_log(c, LOG_LEVEL_WARNING, "Address updated for node " NODE_FORMAT ", now %s:%u",
                NODE_ARGS(n), n->ip, n->port);
    if (n->returns >= 2)
        cluster_alarm(c,
                      "The address of node %s keeps alternating: look for a second node with a "
                      "copy of its cluster-config-file",
                      n->id);
}

void cluster_address_follow(struct cluster *c, struct cluster_node *n,
                            const struct cluster_link *link, const struct bus_message *m)
{
    char ip[BUS_IP_SIZE];
    const struct bus_header *h = &m->header;
    if (link == n->link || !sender_ip(c, link, m, ip) || h->port == 0 || h->cport == 0)
        return;
    if (n->port == h->port && n->cport == h->cport && strcmp(n->ip, ip) == 0) {
        other_port_learn(c, n, h->pport);
        return;
    }
    if (!cluster_address_allowed(c, ip)) {
        address_refuse(c, n, ip);
        return;
    }
    uint64_t former_address = address_hash(n);
    memcpy(n->ip, ip, sizeof(ip));
    n->port = h->port;
    n->pport = h->pport;
    n->cport = h->cport;
    n->flags &= (uint16_t)~BUS_NODE_NOADDR;
    n->open_at_us = c->now_us;
    if (n->link)
        cluster_link_close(c, n->link);
    c->counts.address_alarms++;
    move_report(c, n, former_address);
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
    c->health_want = true;
}

static void handshake_done(struct cluster *c, struct cluster_node *n, const struct bus_message *m)
{
    cluster_node_rename(c, n, m->header.sender);
    n->pport = m->header.pport;
    n->flags &= (uint16_t)~BUS_NODE_HANDSHAKE;
    n->flags |= m->header.replica_of ? BUS_NODE_SLAVE : BUS_NODE_MASTER;
    c->handshake_count--;
    bool is_first_peer = c->node_count - c->handshake_count == 2;
    if (is_first_peer)
        c->joining_until_us = c->now_us + cluster_handshake_us(c);
    cluster_digest_update(c, n);
    n->records.is_newcomer = c->records.has_newcomers = true;
    cluster_log(c, LOG_LEVEL_DEBUG, "Handshake with node %s completed.", n->id);
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
    c->health_want = true;
    election_on_linked(c, n);
}

/* Only the partner of a new node's handshake knows of it, and may fail before it announces it. The
 * new node then sends MEET itself, but not to a node that has been reset and is only still listed:
 * that one names no peer of this cluster. A later MEET could bring back a node that an operator has
 * removed. */
static void introduction_plan(struct cluster *c, struct cluster_node *n, const struct bus_header *h)
{
    if (!n->awaits_introduction || !names_known_peer(c, h, n))
        return;
    n->awaits_introduction = false;
    n->meet_from_us = n->created_us + ANNOUNCEMENT_WAIT_US;
    n->meet_until_us = n->meet_from_us + cluster_handshake_us(c);
}

bool cluster_handshake_take(struct cluster *c, struct cluster_link *link,
                            struct cluster_node *sender, const struct bus_message *m)
{
    struct cluster_node *n = link->node;
    if (node_has(n, BUS_NODE_HANDSHAKE)) {
        if (sender) {
            /* We know it already: by this it may only have told us that it moved. */
            if (sender != c->self)
                cluster_address_follow(c, sender, link, m);
            cluster_node_remove(c, n);
            return false;
        }
        if (is_other_cluster(c, m)) {
            merge_refuse(c, m, n->ip);
            cluster_node_remove(c, n);
            return false;
        }
        handshake_done(c, n, m);
        return true;
    }
    if (memcmp(n->id, m->header.sender, BUS_NAME_SIZE) == 0) {
        introduction_plan(c, n, &m->header);
        return true;
    }
    /* Another node is at this address now; of the old one we do not know any more where it is. */
    cluster_log(c, LOG_LEVEL_DEBUG, "PONG contains mismatching sender ID. About node %s", n->id);
    n->flags |= BUS_NODE_NOADDR;
    memset(n->ip, 0, sizeof(n->ip));
    n->port = n->pport = n->cport = 0;
    cluster_link_close(c, link);
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
    return false;
}

uint64_t cluster_handshake_us(const struct cluster *c)
{
    uint64_t timeout_us = cluster_timeout_us(c);
    return timeout_us < HANDSHAKE_SHORTEST_US ? HANDSHAKE_SHORTEST_US : timeout_us;
}

void cluster_handshake_expire(struct cluster *c)
{
    uint64_t timeout_us = cluster_handshake_us(c);
    for (uint32_t i = 0; c->handshake_count > 0 && i < c->node_count;) {
        struct cluster_node *n = c->nodes[i];
        if (node_has(n, BUS_NODE_HANDSHAKE) && c->now_us - n->created_us > timeout_us)
            cluster_node_remove(c, n);
        else
            i++;
    }
}

static const char *own_ip(const struct cluster *c)
{
    if (c->config.announce_ip[0])
        return c->config.announce_ip;
    return c->own_ip == OWN_IP_SECOND && c->config.ip6[0] ? c->config.ip6 : c->config.ip;
}

/* With an address of each kind, clients are told the one by which the cluster was made. */
static void own_ip_choose(struct cluster *c, const struct cluster_link *link, bool meet)
{
    if (!c->config.ip6[0] || !link->local_ip[0] || (!meet && c->own_ip != OWN_IP_UNHEARD))
        return;
    c->own_ip = strchr(link->local_ip, ':') ? OWN_IP_SECOND : OWN_IP_FIRST;
    if (strcmp(own_ip(c), c->self->ip) == 0)
        return;
    memcpy(c->self->ip, own_ip(c), BUS_IP_SIZE);
    cluster_log(c, LOG_LEVEL_WARNING, "IP address for this node updated to %s", c->self->ip);
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
}

static bool peers_connect_to(const struct cluster *c, const char *ip)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->inbound && strcmp(c->nodes[i]->inbound->local_ip, ip) == 0)
            return true;
    return false;
}

/* Without a configured address, the node has the one to which the last MEET was sent. A PING
 * replaces it once no peer uses it, as after a restart with another address. */
void cluster_own_ip_learn(struct cluster *c, const struct cluster_link *link, bool meet)
{
    char ip[BUS_IP_SIZE];
    own_ip_choose(c, link, meet);
    if (c->config.announce_ip[0] || c->config.ip[0] || !(link->id & CLUSTER_LINK_INBOUND))
        return;
    if (strcmp(link->local_ip, c->self->ip) == 0 || !ip_copy(c, ip, slice_str(link->local_ip)))
        return;
    if (!meet && c->self->ip[0] && peers_connect_to(c, c->self->ip))
        return;
    memcpy(c->self->ip, ip, sizeof(ip));
    cluster_log(c, LOG_LEVEL_WARNING, "IP address for this node updated to %s", ip);
    cluster_persist_soon(c);
    c->view_want = CLUSTER_WANT_NOW;
}

/* The decoder has checked the lengths of the texts. */
static void announced_take(struct bus_announced *a, const struct bus_extension *e)
{
    char *text = e->type == BUS_EXT_HUMAN_NAME   ? a->human_name
                 : e->type == BUS_EXT_ZONE       ? a->zone
                 : e->type == BUS_EXT_CLIENT_IP4 ? a->client_ip4
                 : e->type == BUS_EXT_CLIENT_IP6 ? a->client_ip6
                                                 : NULL;
    if (text && !text[0])
        memcpy(text, e->text.data, e->text.len);
    else if (e->type == BUS_EXT_CLIENT_PORT)
        a->client_port = e->port;
    else if (e->type == BUS_EXT_CLIENT_TLS_PORT)
        a->client_tls_port = e->port;
}

void cluster_extensions_take(struct cluster *c, struct cluster_node *sender,
                             const struct bus_message *m)
{
    struct bus_extension_iter i;
    struct bus_extension extension;
    struct slice hostname = slice_from(NULL, 0);
    struct bus_announced announced = {0};
    sender->dialect = (uint8_t)cluster_peer_dialect(m);
    /* A node that has just started sends no more than its hostname until it knows our dialect. */
    bool complete = sender->dialect == CLUSTER_DIALECT_PLAIN;
    bus_extension_first(m, &i);
    while (bus_extension_next(&i, &extension)) {
        complete |= extension.type != BUS_EXT_HOSTNAME;
        if (extension.type == BUS_EXT_HOSTNAME) {
            hostname = extension.text;
        } else if (extension.type == BUS_EXT_SHARD_ID) {
            cluster_shard_take(c, sender, extension.name);
        } else if (extension.type == BUS_EXT_FORGOTTEN) {
            cluster_forgotten_hear(c, sender, extension.name, extension.ttl_s);
        } else if (extension.type == BUS_EXT_HUMAN_NAME ||
                   sender->dialect >= CLUSTER_DIALECT_VALKEY) {
            announced_take(&announced, &extension);
        }
    }
    /* What a message leaves out is no longer announced. */
    cluster_node_set_hostname(c, sender, hostname);
    if (complete)
        cluster_node_set_announced(c, sender, &announced);
}

void cluster_announce(struct cluster *c)
{
    struct cluster_node *self = c->self;
    const struct cluster_config *config = &c->config;
    if (own_ip(c)[0])
        memcpy(self->ip, own_ip(c), BUS_IP_SIZE);
    uint16_t plain = config->announce_port ? config->announce_port : config->port;
    uint16_t tls = config->announce_tls_port ? config->announce_tls_port : config->tls_port;
    self->port = config->tls ? tls : plain;
    self->pport = config->tls ? plain : tls;
    self->cport = config->announce_cport ? config->announce_cport : config->cport;
    self->arbiter = config->arbiter;
    self->flags &= (uint16_t)~BUS_NODE_NOFAILOVER;
    if (config->replica_no_failover || c->replication.disk_fails)
        self->flags |= BUS_NODE_NOFAILOVER;
    cluster_node_set_hostname(c, self, slice_str(config->announce_hostname));
    cluster_node_set_announced(c, self, &config->announced);
    c->view_want = CLUSTER_WANT_NOW;
    c->pong_want = CLUSTER_WANT_NOW;
    c->broadcast_want = true;
    c->health_want = true;
}
