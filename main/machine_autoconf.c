#include "machine_autoconf.h"
#include <arpa/inet.h>
#include <stdlib.h>
#include "autoconf_mail.h"
#include "autoconf_report.h"
#include "check.h"
#include "clock.h"
#include "config_lease.h"
#include "log.h"
#include "machine.h"
#include "port_probe.h"
#include "port_spec.h"
#include "reset_guard.h"

static_assert(AUTOCONF_ROUTES_MAX == DHCP_ROUTES_MAX, "the stack holds every route of a lease");

struct machine_autoconf {
    struct dhcp_client dhcp;
    struct router_list routers;
    bool uses_dhcp, uses_routers;
    bool link_up;
    uint32_t link_changes;
    struct autoconf_settings applied;
    bool unsent; /* some lcore lacks them, because there was no memory for the mail */
    struct netif_config network;
    struct autoconf_report report;
};

static struct ip_addr address_of(uint32_t address)
{
    return address == 0 ? (struct ip_addr){0} : ip_addr_from4(htonl(address));
}

static uint16_t mtu_limit(uint16_t port_mtu, uint32_t mtu)
{
    return mtu != 0 && mtu < port_mtu ? (uint16_t)mtu : port_mtu;
}

/* A default route in `routes` overrides a learned one, as gateway and gateway6 do. */
static bool has_default_route(const struct machine *m, bool ip4)
{
    for (unsigned i = 0; i < m->networks.route_count; i++) {
        const struct network_route *r = &m->networks.route[i];
        if (r->network == 0 && ip_addr_is4(&r->gateway) == ip4 && r->to.bits == (ip4 ? 96 : 0))
            return true;
    }
    return (ip4 ? config_get()->gateway : config_get()->gateway6)[0] != '\0';
}

static void lease_add(const struct dhcp_settings *lease, bool has_gateway,
                      struct autoconf_settings *s)
{
    s->ip4 = address_of(lease->address);
    s->prefix4 = lease->prefix;
    s->mtu4 = mtu_limit(s->mtu4, lease->mtu);
    if (!has_gateway)
        s->gateway4 = address_of(lease->gateway);
    for (uint32_t i = 0; i < lease->route_count; i++) {
        const struct dhcp_route *from = &lease->routes[i];
        if (from->prefix == 0 && has_gateway)
            continue;
        struct autoconf_route *to = &s->routes[s->route_count++];
        to->destination = ip_addr_from4(htonl(from->destination));
        to->gateway = address_of(from->gateway);
        to->prefix = from->prefix;
    }
}

/* Combines the configuration, the lease and the router list, and passes a change to the lcores. */
static void settings_apply(struct machine *m)
{
    struct machine_autoconf *a = m->autoconf;
    const struct netif_config *configured = &m->lcores[0]->config.net;
    struct autoconf_settings s;
    memset(&s, 0, sizeof(s)); /* including the padding, for memcmp() */
    s.ip4 = configured->ip4;
    s.prefix4 = configured->prefix4;
    s.gateway4 = configured->gateway4;
    s.gateway6 = configured->gateway6;
    s.mtu4 = configured->mtu;
    s.mtu6 = mtu_limit(configured->mtu, a->routers.mtu);
    if (dhcp_state_has_lease(a->dhcp.state))
        lease_add(&a->dhcp.lease.settings, has_default_route(m, true), &s);
    if (a->routers.current != 0 && !has_default_route(m, false))
        router_address(a->routers.current, s.gateway6.b);
    if (!a->unsent && memcmp(&s, &a->applied, sizeof(s)) == 0)
        return;
    memcpy(&a->applied, &s, sizeof(s));
    a->unsent = false;
    for (unsigned i = 0; i < m->lcore_count; i++)
        a->unsent |= !autoconf_mail_apply(m->lcores[i], &s);
    if (ip_addr_equal(&s.ip4, &a->network.ip4) && s.prefix4 == a->network.prefix4)
        return;
    a->network.ip4 = s.ip4;
    a->network.prefix4 = s.prefix4;
    if (a->uses_dhcp)
        config_lease_set(ntohl(s.ip4.w[3]), s.prefix4);
}

/* ---- DHCP ---- */

/* A renewal goes to the MAC that the lease came from, so it needs neither a route nor ARP. If that
 * fails, the broadcasts after T2 still reach the server. */
static void dhcp_send(struct machine *m, const struct dhcp_actions *actions)
{
    const struct dhcp_client *c = &m->autoconf->dhcp;
    struct autoconf_packet p = {.kind = AUTOCONF_DHCP,
                                .src = ip_addr_from4(htonl(actions->request.client_address)),
                                .dst = ip_addr_from4(INADDR_BROADCAST),
                                .mac = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
                                .len = DHCP_REQUEST_SIZE};
    if (actions->send == DHCP_SEND_TO_SERVER) {
        p.dst = address_of(c->lease.server);
        memcpy(p.mac, c->server_mac, sizeof(p.mac));
    }
    if (actions->send == DHCP_SEND_PROBE) {
        p.kind = AUTOCONF_ARP;
        p.dst = address_of(c->lease.settings.address);
    } else {
        dhcp_request_write(&actions->request, p.payload);
    }
    autoconf_mail_send(m->lcores[0], &p);
}

/* A server that identifies clients by MAC gives the node the lease of the kernel's DHCP client. */
static void warn_if_shared(void)
{
    char buffer[CONFIG_IP_SIZE], ignored[PORT_SPEC_ERROR_SIZE];
    const char *address = config_ip(config_get(), buffer);
    struct port_spec nic;
    if (port_spec_parse(config_get()->nic, &nic, ignored) &&
        port_address_shared(nic.target, address))
        log_warning("DHCP: the kernel also has %s on %s. Stop its DHCP client, or set mac", address,
                    nic.target);
}

static bool is_floating(uint32_t address)
{
    char word[IP_ADDR_TEXT_SIZE];
    const struct ip_addr a = address_of(address);
    ip_addr_format(&a, word);
    for (const char *at = config_get()->floating_ip; *at != '\0'; at += strspn(at, " ")) {
        size_t len = strcspn(at, " ");
        if (len == strlen(word) && memcmp(at, word, len) == 0)
            return true;
        at += len;
    }
    return false;
}

static void warn_if_floating_reserved(const struct dhcp_settings *lease)
{
    if (lease->prefix > 30)
        return;
    uint32_t host_mask = UINT32_MAX >> lease->prefix;
    if (is_floating(lease->address & ~host_mask) || is_floating(lease->address | host_mask))
        log_warning("DHCP: floating-ip contains the network or broadcast address of the leased "
                    "subnet, which clients cannot reach. Remove that address");
}

static void dhcp_perform(struct machine *m, struct dhcp_actions actions, uint64_t now_us)
{
    struct machine_autoconf *a = m->autoconf;
    if (actions.send != DHCP_SEND_NOTHING)
        dhcp_send(m, &actions);
    if (actions.news != DHCP_NEWS_NONE) {
        settings_apply(m);
        reset_guard_lease(&a->network.ip4, a->dhcp.expire_us);
    }
    autoconf_report_dhcp(&a->report, &a->dhcp, actions.news, now_us);
    if (actions.news == DHCP_NEWS_ACQUIRED)
        warn_if_shared();
    if (actions.news == DHCP_NEWS_ACQUIRED || actions.news == DHCP_NEWS_CHANGED) {
        warn_if_floating_reserved(&a->dhcp.lease.settings);
        autoconf_report_static_routes(&a->dhcp.lease.settings, &m->networks);
    }
}

static bool is_in_further_network(const struct networks *all, uint32_t address)
{
    const struct ip_addr a = address_of(address);
    return address != 0 && networks_find(all, &a) != 0;
}

/* Applies the rules of networks_parse() to a lease. Returns NULL, or the rule that it breaks. */
static const char *networks_clash(const struct networks *all, const struct dhcp_settings *lease)
{
    const struct ip_prefix subnet = {address_of(lease->address), 96 + lease->prefix};
    bool overlaps = is_in_further_network(all, lease->address);
    for (unsigned i = 1; i < all->count; i++)
        overlaps |= ip_prefix_contains(&subnet, &all->network[i].ip4.addr);
    if (overlaps)
        return "the subnet overlaps one of the additional networks";
    bool foreign = is_in_further_network(all, lease->gateway);
    for (uint32_t i = 0; i < lease->route_count; i++)
        foreign |= is_in_further_network(all, lease->routes[i].gateway);
    return foreign ? "a gateway is in one of the additional networks" : NULL;
}

static void dhcp_receive(struct machine *m, const struct autoconf_packet *p, uint64_t now_us)
{
    struct machine_autoconf *a = m->autoconf;
    struct dhcp_reply reply;
    const char *invalid = dhcp_reply_parse(p->payload, p->len, &reply);
    if (invalid == NULL && is_floating(reply.settings.address))
        invalid = "the address is in floating-ip";
    if (invalid == NULL && reply.type != DHCP_NAK)
        invalid = networks_clash(&m->networks, &reply.settings);
    if (invalid != NULL)
        autoconf_report_invalid(&a->report, p, invalid, now_us);
    else
        dhcp_perform(m, dhcp_client_receive(&a->dhcp, &reply, p->mac, now_us), now_us);
}

static void claim_receive(struct machine *m, const struct autoconf_packet *p, uint64_t now_us)
{
    struct dhcp_actions actions =
        dhcp_client_claimed(&m->autoconf->dhcp, ntohl(p->src.w[3]), p->mac, now_us);
    if (actions.news == DHCP_NEWS_DECLINED)
        autoconf_report_conflict(p);
    dhcp_perform(m, actions, now_us);
}

/* ---- router discovery ---- */

/* The next tick applies a change, so that a flood of advertisements causes no flood of mail. */
static void router_receive(struct machine *m, const struct autoconf_packet *p, uint64_t now_us)
{
    struct machine_autoconf *a = m->autoconf;
    struct router_advert advert;
    if (p->kind == AUTOCONF_ROUTER_FAILED)
        router_list_unreachable(&a->routers, p->src.d[1], now_us);
    else if (router_advert_parse(p->payload, p->len, p->src.b, p->hop_limit, &advert))
        router_list_receive(&a->routers, &advert, now_us);
    else
        autoconf_report_invalid(&a->report, p, NULL, now_us);
}

/* ---- events ---- */

/* Mail to an lcore that has stopped might never be freed. */
static bool is_stopping(const struct machine *m)
{
    return atomic_load_explicit(&m->lcores[0]->stop, memory_order_relaxed);
}

static void receive(struct machine *m, const struct autoconf_packet *p, uint64_t now_us)
{
    if (p->kind == AUTOCONF_DHCP)
        dhcp_receive(m, p, now_us);
    else if (p->kind == AUTOCONF_ARP)
        claim_receive(m, p, now_us);
    else
        router_receive(m, p, now_us);
}

static void received(struct mail *mail, void *control)
{
    struct autoconf_mail *in = container_from(mail, struct autoconf_mail, mail);
    struct machine *m = container_from(in->node, struct machine, node);
    if (!is_stopping(m))
        receive(m, &in->packet, clock_now_us());
    free(in);
}

void machine_autoconf_tick(struct machine *m, uint64_t now_us)
{
    struct machine_autoconf *a = m->autoconf;
    if (a == NULL || is_stopping(m))
        return;
    const struct port_link link = port_link_get(m->port);
    if (link.up && (!a->link_up || link.changes != a->link_changes)) {
        dhcp_client_link_up(&a->dhcp, now_us);
        router_list_link_up(&a->routers);
    }
    a->link_up = link.up;
    a->link_changes = link.changes;
    if (a->uses_dhcp)
        dhcp_perform(m, dhcp_client_tick(&a->dhcp, now_us), now_us);
    if (a->unsent)
        settings_apply(m);
    if (!a->uses_routers)
        return;
    if (router_list_tick(&a->routers, now_us))
        autoconf_mail_send(m->lcores[0], &(struct autoconf_packet){.kind = AUTOCONF_ROUTER});
    settings_apply(m);
    autoconf_report_routers(&a->report, &a->routers, now_us);
}

bool machine_autoconf_begin(struct machine *m)
{
    const struct config *c = config_get();
    uint64_t seeds[2];
    if (!config_uses_dhcp(c) && !c->ip6_accept_ra)
        return true;
    struct machine_autoconf *a = m->autoconf = calloc(1, sizeof(*a));
    if (a == NULL)
        return false;
    a->uses_dhcp = config_uses_dhcp(c);
    a->uses_routers = c->ip6_accept_ra;
    a->network = m->lcores[0]->config.net;
    random_secret(seeds, sizeof(seeds));
    dhcp_client_init(&a->dhcp, a->network.mac, a->network.mtu, seeds[0]);
    router_list_init(&a->routers, seeds[1]);
    for (unsigned i = 0; i < m->lcore_count; i++) {
        if (!autoconf_mail_begin(m->lcores[i], received))
            return false;
    }
    return true;
}

bool machine_autoconf_waits(const struct machine *m)
{
    const struct machine_autoconf *a = m->autoconf;
    return a != NULL && a->uses_dhcp && !dhcp_state_has_lease(a->dhcp.state);
}

void machine_autoconf_info(FILE *out, const struct machine *m)
{
    if (m->autoconf != NULL)
        autoconf_report_info(out, &m->autoconf->report, clock_now_us());
}
