#include "site_addresses.h"

#define WORKING_LEAST 3 /* addresses of working nodes to keep for each site */

static bool same(const struct site_address *a, struct site_address b)
{
    return a->port == b.port && strcmp(a->host, b.host) == 0;
}

static bool is_listed(const struct site_remote *remote, const struct site_address *address)
{
    for (unsigned i = 0; i < remote->list.count; i++)
        if (same(address, site_remote_address(remote, i)))
            return true;
    return false;
}

/* Returns true for an address of one of the site's nodes, or the one at which it has answered. */
static bool is_of_site(const struct site_remote *remote, const struct site_address *address)
{
    return is_listed(remote, address) || same(address, remote->address);
}

static char *confirmed_by(struct site_addresses *known, const char id[NODE_ID_SIZE])
{
    for (unsigned i = 0; i < SITE_OTHERS_MAX && i < known->added; i++)
        if (strcmp(known->sites[i].id, id) == 0)
            return known->sites[i].peers;
    struct site_confirmed *site = &known->sites[known->added++ % SITE_OTHERS_MAX];
    memcpy(site->id, id, sizeof(site->id));
    site->peers[0] = '\0';
    return site->peers;
}

static bool is_working(const struct listed_node *n)
{
    bool has_address = n->ip[0] != '\0' && n->port != 0;
    return has_address && !n->failing && !n->handshake && !n->arbiter;
}

static bool working_add(char peers[SITE_PEERS_SIZE], const struct site_remote *remote)
{
    unsigned count = 0;
    for (unsigned i = 0; i < remote->list.count; i++) {
        struct site_address address = site_remote_address(remote, i);
        if (is_working(&remote->list.nodes[i]) && site_peers_has(peers, &address))
            count++;
    }
    for (unsigned i = 0; i < remote->list.count && count < WORKING_LEAST; i++) {
        struct site_address address = site_remote_address(remote, i);
        if (!is_working(&remote->list.nodes[i]) || site_peers_has(peers, &address))
            continue;
        if (!site_peers_add(peers, &address))
            return false;
        count++;
    }
    return true;
}

void site_addresses_append(char peers[SITE_PEERS_SIZE], const char *more)
{
    struct site_address address;
    for (unsigned i = 0; site_peers_get(more, i, &address); i++)
        (void)site_peers_add(peers, &address);
}

bool site_addresses_renew(struct site_addresses *known, const struct site_remote *remote,
                          const char *others, char peers[SITE_PEERS_SIZE])
{
    char *confirmed = confirmed_by(known, remote->record.id), next[SITE_PEERS_SIZE] = "";
    struct site_address at;
    for (unsigned i = 0; site_peers_get(peers, i, &at); i++) {
        bool is_current = is_of_site(remote, &at) || site_peers_has(others, &at);
        bool is_withdrawn = !is_current && site_peers_has(confirmed, &at);
        if (!is_withdrawn)
            (void)site_peers_add(next, &at);
    }
    bool fits = working_add(next, remote);
    site_addresses_append(next, others);
    confirmed[0] = '\0';
    for (unsigned i = 0; site_peers_get(next, i, &at); i++)
        if (is_listed(remote, &at) || site_peers_has(others, &at))
            (void)site_peers_add(confirmed, &at);
    memcpy(peers, next, sizeof(next));
    return fits;
}

void site_addresses_remove(char peers[SITE_PEERS_SIZE], const struct site_remote *remote)
{
    char next[SITE_PEERS_SIZE] = "";
    struct site_address at;
    for (unsigned i = 0; site_peers_get(peers, i, &at); i++)
        if (!is_of_site(remote, &at))
            (void)site_peers_add(next, &at);
    memcpy(peers, next, sizeof(next));
}
