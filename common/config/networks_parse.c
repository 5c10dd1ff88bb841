/* Parses and checks the directives of networks.h. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include "check.h"
#include "config.h"
#include "networks.h"
#include "numbers.h"

#define WORD_SIZE 160 /* a network with every key at its longest has 104 characters */
#define VLAN_MAX 4094
#define IP4_BITS_BEFORE 96

struct parser {
    const struct config *config;
    struct networks *all;
    const char *directive; /* being parsed, */
    char word[WORD_SIZE];  /* and its current word */
    char *err;
};

static __attribute__((format(printf, 2, 3))) bool refuse(struct parser *p, const char *format, ...)
{
    int len = p->word[0] != '\0'
                  ? snprintf(p->err, NETWORKS_ERROR_SIZE, "%s '%.104s': ", p->directive, p->word)
                  : snprintf(p->err, NETWORKS_ERROR_SIZE, "%s: ", p->directive);
    va_list args;
    va_start(args, format);
    vsnprintf(p->err + len, NETWORKS_ERROR_SIZE - (size_t)len, format, args);
    va_end(args);
    return false;
}

/* Calls parse() for each word, with a copy that it may modify. */
static bool words_parse(struct parser *p, const char *directive, const char *words,
                        bool (*parse)(struct parser *p, char *word))
{
    p->directive = directive;
    for (words += strspn(words, " "); *words != '\0'; words += strspn(words, " ")) {
        char copy[WORD_SIZE];
        size_t len = strcspn(words, " ");
        snprintf(p->word, WORD_SIZE, "%.*s", len < WORD_SIZE ? (int)len : WORD_SIZE - 1, words);
        if (len >= WORD_SIZE)
            return refuse(p, "too long");
        memcpy(copy, p->word, WORD_SIZE);
        if (!parse(p, copy))
            return false;
        words += len;
    }
    p->word[0] = '\0';
    return true;
}

/* The prefix length is required. */
static bool prefix_parse(const char *text, struct ip_prefix *prefix)
{
    struct ip_prefix parsed;
    if (strchr(text, '/') == NULL || !ip_addr_parse(text, &parsed.addr, &parsed.bits))
        return false;
    parsed.bits += ip_addr_is4(&parsed.addr) ? IP4_BITS_BEFORE : 0;
    *prefix = parsed;
    return true;
}

static bool is_link_local(const struct ip_addr *a)
{
    return a->b[0] == 0xfe && (a->b[1] & 0xc0) == 0x80;
}

static bool is_unicast(const struct ip_addr *a)
{
    if (ip_addr_is4(a))
        return a->b[12] != 0 && a->b[12] != 127 && a->b[12] < 224;
    return a->b[0] != 0xff && (a->d[0] != 0 || a->w[2] != 0 || __builtin_bswap32(a->w[3]) > 1);
}

/* Returns true if a is the node's address in the network, or a broadcast address there. */
static bool is_reserved(const struct network *network, const struct ip_addr *a)
{
    const struct ip_prefix *subnet = network_subnet(network, a);
    return subnet != NULL && (ip_addr_equal(&subnet->addr, a) || ip_prefix_is_broadcast(subnet, a));
}

/* Returns the number of the network, or all->count if there is none of that name. */
static unsigned name_find(const struct networks *all, const char *name)
{
    unsigned i = 0;
    while (i < all->count && strcmp(all->network[i].name, name) != 0)
        i++;
    return i;
}

/* ---- networks ---- */

static bool name_parse(struct parser *p, const char *text, struct network *network)
{
    size_t len = strlen(text);
    if (len == 0 || len >= NETWORK_NAME_SIZE ||
        strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_") != len)
        return refuse(p, "a name has 1 to %d lowercase letters, digits, '-' or '_'",
                      NETWORK_NAME_SIZE - 1);
    unsigned other = name_find(p->all, text);
    if (other < p->all->count)
        return refuse(p,
                      other == 0 ? "%s is the name of the network of ip, ip6 and vlan"
                                 : "there is already a network named %s",
                      text);
    memcpy(network->name, text, len + 1);
    return true;
}

static bool address_parse(struct parser *p, const char *text, bool is4, struct ip_prefix *own)
{
    if (!prefix_parse(text, own) || ip_addr_is4(&own->addr) != is4)
        return refuse(p, "expected an address and a prefix length, for example %s",
                      is4 ? "ip=10.1.0.1/24" : "ip6=fd01::1/64");
    if (!is_unicast(&own->addr) || is_link_local(&own->addr) ||
        ip_prefix_is_broadcast(own, &own->addr))
        return refuse(p, "%s is not a valid host address", text);
    /* Such a subnet would contain the broadcast, multicast or link-local addresses. */
    if (own->bits < (is4 ? IP4_BITS_BEFORE + 8u : 16u))
        return refuse(p, "the prefix length must be at least %d", is4 ? 8 : 16);
    for (unsigned i = 0; i < p->all->count; i++) {
        const struct ip_prefix *other = network_subnet(&p->all->network[i], &own->addr);
        if (other != NULL &&
            (ip_prefix_contains(other, &own->addr) || ip_prefix_contains(own, &other->addr)))
            return refuse(p, "the subnet overlaps that of network %s", p->all->network[i].name);
    }
    struct ip_addr gateway;
    if (ip_addr_parse(is4 ? p->config->gateway : p->config->gateway6, &gateway, NULL) &&
        ip_prefix_contains(own, &gateway))
        return refuse(p, "the subnet contains %s, which belongs to network default; use routes",
                      is4 ? "gateway" : "gateway6");
    return true;
}

static bool vlan_parse(struct parser *p, const char *text, struct network *network)
{
    int64_t id;
    if (!parse_i64(slice_str(text), &id) || id < 0 || id > VLAN_MAX)
        return refuse(p, "vlan must be between 0 and %d", VLAN_MAX);
    network->vlan = (uint16_t)id;
    return true;
}

enum key { KEY_NAME, KEY_IP, KEY_IP6, KEY_VLAN, KEY_COUNT };

static bool network_parse(struct parser *p, char *word)
{
    static const char *const keys[KEY_COUNT] = {"name", "ip", "ip6", "vlan"};
    const char *value[KEY_COUNT] = {NULL};
    struct network network = {0};
    if (p->all->count == NETWORKS_MAX)
        return refuse(p, "at most %d networks can be added", NETWORKS_MAX - 1);
    for (char *pair; (pair = strsep(&word, ",")) != NULL;) {
        const char *name = strsep(&pair, "=");
        unsigned key = 0;
        while (key < KEY_COUNT && strcmp(keys[key], name) != 0)
            key++;
        if (key == KEY_COUNT || pair == NULL)
            return refuse(p, "expected name=, ip=, ip6= or vlan=, not '%.20s'", name);
        if (value[key] != NULL)
            return refuse(p, "%s is given twice", name);
        value[key] = pair;
    }
    if (value[KEY_NAME] == NULL || (value[KEY_IP] == NULL && value[KEY_IP6] == NULL))
        return refuse(p, "a network needs name=, and ip= or ip6=");
    if (!name_parse(p, value[KEY_NAME], &network) ||
        (value[KEY_IP] != NULL && !address_parse(p, value[KEY_IP], true, &network.ip4)) ||
        (value[KEY_IP6] != NULL && !address_parse(p, value[KEY_IP6], false, &network.ip6)) ||
        (value[KEY_VLAN] != NULL && !vlan_parse(p, value[KEY_VLAN], &network)))
        return false;
    p->all->network[p->all->count++] = network;
    return true;
}

/* machine_check() reports a malformed ip or ip6. */
static void default_network_add(const struct config *config, struct networks *all)
{
    struct network *network = &all->network[all->count++];
    struct ip_prefix own;
    *network = (struct network){.name = "default", .vlan = (uint16_t)config->vlan};
    if (prefix_parse(config->ip, &own) && ip_addr_is4(&own.addr))
        network->ip4 = own;
    if (prefix_parse(config->ip6, &own) && !ip_addr_is4(&own.addr))
        network->ip6 = own;
}

/* ---- routes ---- */

static bool has_host_bits(const struct ip_prefix *prefix)
{
    for (unsigned bit = prefix->bits; bit < 128; bit++) {
        if (prefix->addr.b[bit / 8] & 0x80 >> bit % 8)
            return true;
    }
    return false;
}

static bool is_on_default_link(const struct parser *p, const struct ip_addr *gateway)
{
    bool is4 = ip_addr_is4(gateway);
    const struct ip_prefix *subnet = network_subnet(&p->all->network[0], gateway);
    struct ip_addr usual;
    if (subnet == NULL) /* with DHCP, the subnet is not known yet */
        return is4 && p->config->ip[0] != '\0';
    return ip_prefix_contains(subnet, gateway) || is_link_local(gateway) ||
           (ip_addr_parse(is4 ? p->config->gateway : p->config->gateway6, &usual, NULL) &&
            ip_addr_equal(&usual, gateway));
}

static bool route_is_new(struct parser *p, const struct network_route *route)
{
    bool is4 = ip_addr_is4(&route->gateway);
    const char *usual = is4 ? p->config->gateway : p->config->gateway6;
    if (route->network == 0 && route->to.bits == (is4 ? IP4_BITS_BEFORE : 0) && usual[0] != '\0')
        return refuse(p, "%s is already the default route of network default",
                      is4 ? "gateway" : "gateway6");
    const struct ip_prefix *subnet =
        network_subnet(&p->all->network[route->network], &route->gateway);
    if (subnet != NULL && subnet->bits == route->to.bits &&
        ip_prefix_contains(subnet, &route->to.addr))
        return refuse(p, "the prefix is the node's own subnet");
    for (unsigned i = 0; i < p->all->route_count; i++) {
        const struct network_route *other = &p->all->route[i];
        if (other->network == route->network && other->to.bits == route->to.bits &&
            ip_addr_equal(&other->to.addr, &route->to.addr))
            return refuse(p, "network %s already has a route to this prefix",
                          p->all->network[route->network].name);
    }
    return true;
}

static bool route_parse(struct parser *p, char *word)
{
    struct network_route route;
    const char *prefix = strsep(&word, "=");
    if (p->all->route_count == NETWORK_ROUTES_MAX)
        return refuse(p, "at most %d routes are supported", NETWORK_ROUTES_MAX);
    if (word == NULL || !prefix_parse(prefix, &route.to) ||
        !ip_addr_parse(word, &route.gateway, NULL))
        return refuse(p, "expected PREFIX=GATEWAY, for example 10.2.0.0/16=10.1.0.254");
    if (ip_addr_is4(&route.to.addr) != ip_addr_is4(&route.gateway))
        return refuse(p, "the prefix and the gateway must both be IPv4 or both be IPv6");
    if (has_host_bits(&route.to))
        return refuse(p, "the prefix has bits set beyond its length");
    route.network = networks_find(p->all, &route.gateway);
    if (!is_unicast(&route.gateway) || is_reserved(&p->all->network[route.network], &route.gateway))
        return refuse(p, "the gateway is not another host's address");
    if (route.network == 0 && !is_on_default_link(p, &route.gateway))
        return refuse(p, "the gateway is in none of the node's subnets");
    if (!route_is_new(p, &route))
        return false;
    p->all->route[p->all->route_count++] = route;
    return true;
}

/* config_floating.c checks the addresses of network 0. */
static bool floating_check(struct parser *p, char *word)
{
    struct ip_addr a;
    if (!ip_addr_parse(word, &a, NULL))
        return true;
    unsigned network = networks_find(p->all, &a);
    if (network != 0 && is_reserved(&p->all->network[network], &a))
        return refuse(p, "it is the node's own address or a broadcast address in network %s",
                      p->all->network[network].name);
    for (unsigned i = 0; i < p->all->route_count; i++) {
        if (ip_addr_equal(&p->all->route[i].gateway, &a))
            return refuse(p, "it is the gateway of a route");
    }
    return true;
}

/* ---- traffic classes ---- */

static bool confine(struct parser *p, enum traffic_class traffic, const char *directive,
                    const char *name)
{
    struct traffic_policy *policy = &p->all->traffic[traffic];
    if (name[0] == '\0')
        return true;
    p->directive = directive;
    policy->confined = true;
    policy->network = name_find(p->all, name);
    return policy->network < p->all->count ||
           refuse(p, "there is no network named '%.32s'; use default or a name from networks",
                  name);
}

static bool marks_set(struct parser *p, enum traffic_class traffic, int64_t dscp, int64_t priority)
{
    static const char *const directives[TRAFFIC_CLASSES] = {
        "vlan-priority-clients", "vlan-priority-cluster-bus", "vlan-priority-replication"};
    struct networks *all = p->all;
    struct traffic_policy *policy = &all->traffic[traffic];
    bool tagged = false;
    for (unsigned i = 0; i < all->count; i++)
        tagged |= all->network[i].vlan != 0 && (!policy->confined || policy->network == i);
    policy->dscp = (uint8_t)dscp;
    policy->priority = (uint8_t)priority;
    all->trunk |= tagged && (all->count > 1 || priority != 0);
    all->marked |= all->trunk || dscp != 0;
    p->directive = directives[traffic];
    return priority == 0 || tagged ||
           refuse(p, "the priority is part of the VLAN tag, but this traffic is untagged; set a "
                     "vlan for its network");
}

static bool traffic_parse(struct parser *p)
{
    const struct config *c = p->config;
    const struct traffic_policy *bus = &p->all->traffic[TRAFFIC_BUS];
    const struct traffic_policy *replication = &p->all->traffic[TRAFFIC_REPLICATION];
    if (!confine(p, TRAFFIC_BUS, "cluster-bus-network", c->cluster_bus_network) ||
        !confine(p, TRAFFIC_REPLICATION, "replication-network", c->replication_network))
        return false;
    if (c->cluster_enabled && replication->confined && replication->network != bus->network)
        return refuse(p, "in a cluster, a replica connects to its primary's bus address; set "
                         "cluster-bus-network to the same network");
    return marks_set(p, TRAFFIC_CLIENTS, c->dscp_clients, c->vlan_priority_clients) &&
           marks_set(p, TRAFFIC_BUS, c->dscp_cluster_bus, c->vlan_priority_cluster_bus) &&
           marks_set(p, TRAFFIC_REPLICATION, c->dscp_replication, c->vlan_priority_replication);
}

bool networks_parse(const struct config *config, struct networks *out,
                    char err[NETWORKS_ERROR_SIZE])
{
    struct parser p = {.config = config, .all = out, .err = err};
    memset(out, 0, sizeof(*out));
    default_network_add(config, out);
    return words_parse(&p, "networks", config->networks, network_parse) &&
           words_parse(&p, "routes", config->routes, route_parse) &&
           words_parse(&p, "floating-ip", config->floating_ip, floating_check) && traffic_parse(&p);
}

void networks_get(const struct config *config, struct networks *out)
{
    char err[NETWORKS_ERROR_SIZE];
    CHECK(networks_parse(config, out, err));
}

int networks_family(const struct config *config, enum traffic_class traffic)
{
    struct networks all;
    bool ip4 = false, ip6 = false;
    networks_get(config, &all);
    const struct traffic_policy *policy = &all.traffic[traffic];
    for (unsigned i = 0; i < all.count; i++) {
        if (policy->confined && policy->network != i)
            continue;
        ip4 |= i == 0 ? config->ip[0] != '\0' : all.network[i].ip4.bits != 0;
        ip6 |= i == 0 ? config->ip6[0] != '\0' : all.network[i].ip6.bits != 0;
    }
    return ip4 == ip6 ? AF_UNSPEC : ip4 ? AF_INET : AF_INET6;
}
