/* Polls one node of the other site at a time. Replicas do too, so that they can start their feeds
 * as soon as they are elected. */
#include <stdio.h>
#include "clock.h"
#include "config.h"
#include "standby_private.h"

#define POLL_US 500000
#define HURRIED_POLL_US 20000
#define SEARCH_POLL_US 100000 /* while a feed is down */
#define PEER_TURN_US 2000000

void standby_poll_reset(struct standby *s)
{
    site_query_close(&s->poll);
    node_list_free(&s->source.list);
    s->has_source = s->poll_failed = s->unwatched = s->invites = false;
    s->third_peers[0] = s->rival[0] = '\0';
    s->peer = 0;
}

static void peer_next(struct standby *s)
{
    s->peer++;
    s->invites = false;
    s->peer_since_us = s->now_us;
}

/* A standby does not wait for third sites while it looks for a node of its source. */
static bool peer_choose(struct standby *s, unsigned count, struct site_address *address)
{
    while (site_peers_get(s->record.peers, s->peer % count, address)) {
        if (!site_role_follows(s->record.role) || s->peer % count == 0 ||
            !site_peers_has(s->third_peers, address))
            return true;
        s->peer++;
    }
    return false;
}

static bool has_port(const struct cluster_view_node *n, unsigned port)
{
    char end[16];
    size_t len = (size_t)snprintf(end, sizeof(end), ":%u", port);
    struct slice other = n->redirect_other[CLUSTER_FAMILY_NONE];
    return n->port == port ||
           (other.len >= len && memcmp(other.data + other.len - len, end, len) == 0);
}

/* Returns the node of this site that has the address, or NULL. */
static const struct cluster_view_node *own_find(const struct standby *s,
                                                const struct cluster_view *view,
                                                const struct site_address *address)
{
    for (uint32_t i = CLUSTER_VIEW_SELF; i < view->node_count; i++)
        if (has_port(&view->nodes[i], address->port) &&
            (slice_equal(view->nodes[i].ip, slice_str(address->host)) ||
             (i == CLUSTER_VIEW_SELF && strcmp(s->poll.local_host, address->host) == 0)))
            return &view->nodes[i];
    return NULL;
}

/* Sorts the addresses that the source polls into this site's and those of third sites. */
static void source_peers_take(struct standby *s, const char *peers)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    struct site_address address;
    /* A cluster of one node does not know under which name or address it is reached. */
    s->unwatched = !peers[0] || view->nodes[CLUSTER_VIEW_SELF].ip.len > 0;
    s->third_peers[0] = '\0';
    for (unsigned i = 0; site_peers_get(peers, i, &address); i++) {
        if (own_find(s, view, &address))
            s->unwatched = false;
        else
            (void)site_peers_add(s->third_peers, &address);
    }
}

/* Returns false if the record has no room for an address. */
static bool addresses_follow(struct standby *s, const struct site_remote *remote)
{
    struct site_record next = s->site->record;
    const struct site_record *its = &remote->record;
    bool fits = true;
    if (!s->site->stored || site_remote_is_isolated(remote) ||
        !site_peers_has(next.peers, &remote->address))
        return true;
    if (strcmp(its->id, next.id) == 0) {
        if (next.role == SITE_ACTIVE)
            site_addresses_remove(next.peers, remote);
    } else if (next.role == SITE_ACTIVE && site_in_group(&next, remote)) {
        fits = site_addresses_renew(&s->addresses, remote, "", next.peers);
    } else if (next.role == SITE_STANDBY && !site_source_obstacle(&next, remote)) {
        if (next.kind == SITE_SLOTWIRE)
            source_peers_take(s, its->peers);
        if (!site_addresses_renew(&s->addresses, remote, s->third_peers, next.peers)) {
            next.peers[0] = '\0';
            site_remote_peers(remote, next.peers);
        }
    }
    next.version++;
    if (strcmp(next.peers, s->site->record.peers) != 0)
        standby_propose(s, &next);
    return fits;
}

/* Unless the rival polls a working node of this site, the next query asks it to poll this node. Its
 * ACL decides whether site-user may do that (ADR 47). */
static void rival_invite(struct standby *s, const char *its_peers)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    const struct config *c = config_get();
    struct site_address address, *own = &s->poll.own;
    for (unsigned i = 0; site_peers_get(its_peers, i, &address); i++) {
        const struct cluster_view_node *n = own_find(s, view, &address);
        if (n && !(n->flags & BUS_NODE_FAIL))
            return;
    }
    struct slice ip = view->nodes[CLUSTER_VIEW_SELF].ip;
    if (ip.len == 0)
        ip = slice_str(s->poll.local_host);
    snprintf(own->host, sizeof(own->host), "%.*s", (int)ip.len, ip.data);
    own->port = (unsigned)(c->site_tls ? c->cluster_announce_tls_port ?: c->tls_port
                                       : c->cluster_announce_port ?: c->port);
    s->invites = s->record.role == SITE_ACTIVE && s->site->stored;
}

static void rival_follow(struct standby *s, const struct site_remote *remote)
{
    const struct site_record *its = &remote->record;
    if (its->role == SITE_ACTIVE && remote->stored && site_in_group(&s->record, remote) &&
        its->forced_ms < s->record.forced_ms) {
        memcpy(s->rival, its->id, sizeof(s->rival));
        if (!(s->poll.requests & SITE_WITH_WATCH)) /* that answer precedes the command */
            rival_invite(s, its->peers);
    } else if (strcmp(s->rival, its->id) == 0) {
        s->rival[0] = '\0';
    }
}

/* A Redis cluster has no ID, so the record names one of its nodes. If that one has been removed,
 * any other that was known replaces it. */
static void redis_identity_follow(struct standby *s, const struct site_remote *remote)
{
    struct site_record next = s->record;
    if (!s->has_source || !s->site->stored || remote->kind != SITE_REDIS_CLUSTER ||
        site_is_other(&next, remote) || remote->list.owners[0] == NODE_NONE)
        return;
    memcpy(next.other, remote->list.nodes[remote->list.myself].id, sizeof(next.other));
    next.version++;
    if (site_is_other(&next, &s->source))
        standby_propose(s, &next);
}

static void source_take(struct standby *s, struct site_remote *remote)
{
    /* The first answer starts the feeds, even if it comes too early for addresses_follow(). Once
     * they are current, the status must show whether a promotion would fence the source. */
    if (!s->has_source && s->record.role == SITE_STANDBY && s->record.kind == SITE_SLOTWIRE)
        source_peers_take(s, remote->record.peers);
    if (memcmp(s->source.list.owners, remote->list.owners, sizeof(remote->list.owners)) != 0)
        s->source_since_us = s->now_us;
    node_list_free(&s->source.list);
    s->source = *remote;
    remote->list.nodes = NULL;
    s->has_source = s->replan = true;
}

/* Returns what is wrong with the answer, or NULL. */
static const char *answer_take(struct standby *s, struct site_remote *remote)
{
    struct site_record next;
    /* redis-cli resets a node that it removes. The node keeps its ID, but its list must not replace
     * the source's. */
    if (remote->kind == SITE_REDIS_CLUSTER && remote->list.count == 1 &&
        remote->list.nodes[0].slots == 0)
        return "it has left its cluster";
    bool fits = addresses_follow(s, remote);
    rival_follow(s, remote);
    if (site_rule_observe(s->site, remote, &next)) {
        if (next.role == SITE_FENCED)
            next.data_ms = (uint64_t)clock_wall_ms();
        standby_propose(s, &next);
        return NULL;
    }
    if (s->record.role == SITE_DEMOTED && !site_is_other(&s->record, remote))
        return "it does not belong to the successor";
    if (!fits)
        return "this site polls too many addresses. Run CLUSTER SITE WATCH without one, and repeat "
               "'follow' for each standby";
    if (!site_role_follows(s->record.role) && s->record.role != SITE_HALTED)
        return NULL;
    redis_identity_follow(s, remote);
    const char *obstacle = site_source_obstacle(&s->record, remote);
    if (!obstacle)
        source_take(s, remote);
    return obstacle;
}

void standby_poll_round(struct standby *s)
{
    enum site_role role = s->record.role;
    unsigned count = site_peers_count(s->record.peers);
    bool follows = site_role_follows(role) || role == SITE_HALTED;
    if (count == 0 || !(follows || role == SITE_DEMOTED || (role == SITE_ACTIVE && s->primary))) {
        standby_poll_reset(s);
        return;
    }
    bool searches = site_role_follows(role) && s->primary && !standby_feeds_are_up(s);
    bool hurries = standby_hurries(s) && !s->poll_failed;
    uint64_t pause_us = hurries ? HURRIED_POLL_US : searches ? SEARCH_POLL_US : POLL_US;
    if (s->poll.state == QUERY_IDLE && s->now_us >= s->polled_us + pause_us) {
        struct site_address address;
        /* A node that answers may still be the wrong one to ask. */
        if ((follows && !searches && !hurries) || s->polled_us == 0)
            s->peer_since_us = s->now_us;
        else if (s->now_us >= s->peer_since_us + PEER_TURN_US && !s->invites)
            peer_next(s);
        if (peer_choose(s, count, &address))
            site_query_start(&s->poll, &address, s->invites ? SITE_WITH_WATCH : 0, s->now_us);
        s->invites = false;
    }
    enum site_query_state state = site_query_poll(&s->poll, s->cluster.links, s->now_us);
    if (state != QUERY_ANSWERED && state != QUERY_FAILED)
        return;
    const char *problem = state == QUERY_FAILED ? s->poll.error : answer_take(s, &s->poll.remote);
    /* A node is briefly without a quorum for each new record, so its first such answer is no error.
     */
    if (problem && (state == QUERY_FAILED || s->poll_failed)) {
        standby_complain(s, &s->poll.remote.address, problem);
        peer_next(s);
    } else if (!follows) {
        s->error[0] = '\0';
    }
    s->poll_failed = problem != NULL;
    s->polled_us = s->now_us;
}
