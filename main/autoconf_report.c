#include "autoconf_report.h"
#include <arpa/inet.h>
#include "config_lease.h"
#include "log.h"

#define SECOND_US UINT64_C(1000000)
#define WAITING_FIRST_US (5 * SECOND_US)
#define REPEAT_US (60 * SECOND_US)

#define set(field, value) atomic_store_explicit(&(field), value, memory_order_relaxed)
#define get(field) atomic_load_explicit(&(field), memory_order_relaxed)
#define count(field) set(field, get(field) + 1)

struct name {
    char text[IP_ADDR_TEXT_SIZE];
};

static struct name name_of(struct ip_addr address)
{
    struct name name;
    ip_addr_format(&address, name.text);
    return name;
}

static struct name name4(uint64_t address)
{
    return address == 0 ? (struct name){"none"} : name_of(ip_addr_from4(htonl((uint32_t)address)));
}

static struct name router_name(uint64_t router)
{
    struct ip_addr address;
    router_address(router, address.b);
    return router == 0 ? (struct name){"none"} : name_of(address);
}

static struct name mac_name(const uint8_t mac[6])
{
    struct name name;
    snprintf(name.text, sizeof(name.text), "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2],
             mac[3], mac[4], mac[5]);
    return name;
}

/* Returns -1 for a time that never comes. */
static int64_t seconds_until(uint64_t then_us, uint64_t now_us)
{
    if (then_us == UINT64_MAX)
        return -1;
    return then_us > now_us ? (int64_t)((then_us - now_us + SECOND_US - 1) / SECOND_US) : 0;
}

static void lease_log(const struct dhcp_client *c, const char *what)
{
    const struct dhcp_settings *s = &c->lease.settings;
    char time[24] = "ever";
    if (c->lease.lease_s != DHCP_LEASE_INFINITE)
        snprintf(time, sizeof(time), "%u s", c->lease.lease_s);
    log_notice("DHCP: %s %s/%u from server %s for %s; gateway %s, routes %u", what,
               name4(s->address).text, s->prefix, name4(c->lease.server).text, time,
               name4(s->gateway).text, s->route_count);
    if (s->mtu > c->mtu)
        log_notice("DHCP: the network's MTU is %u, but the port's is %u. Raise mtu to use it",
                   s->mtu, c->mtu);
    if (s->routes_dropped > 0)
        log_warning("DHCP: ignoring %u routes beyond the limit of %d", s->routes_dropped,
                    DHCP_ROUTES_MAX);
}

/* r still has the state before the event. */
static void news_report(struct autoconf_report *r, const struct dhcp_client *c, enum dhcp_news news,
                        uint64_t now_us)
{
    const struct name address = name4(get(r->address)), server = name4(c->lease.server);
    if (news == DHCP_NEWS_ACQUIRED || news == DHCP_NEWS_CHANGED)
        lease_log(c, news == DHCP_NEWS_ACQUIRED ? "leased" : "new settings for");
    if (news == DHCP_NEWS_RENEWED)
        log_line(get(r->state) == DHCP_REBINDING ? LOG_LEVEL_NOTICE : LOG_LEVEL_VERBOSE,
                 "DHCP: server %s has renewed the lease of %s", server.text, address.text);
    if (news == DHCP_NEWS_OVERDUE)
        log_warning("DHCP: server %s does not renew the lease of %s, which expires in %ld s",
                    server.text, address.text, seconds_until(c->expire_us, now_us));
    if (news == DHCP_NEWS_EXPIRED || news == DHCP_NEWS_REVOKED) {
        count(r->leases_lost);
        log_warning("DHCP: the lease of %s has %s. Its connections are reset", address.text,
                    news == DHCP_NEWS_EXPIRED ? "expired" : "been revoked");
    }
    if (news == DHCP_NEWS_REFUSED)
        log_notice("DHCP: server %s has withdrawn its offer of %s", server.text,
                   name4(c->lease.settings.address).text);
    if (news == DHCP_NEWS_RENEWED || news == DHCP_NEWS_CHANGED)
        count(r->renewals);
    if (news == DHCP_NEWS_DECLINED)
        count(r->declines);
}

void autoconf_report_dhcp(struct autoconf_report *r, const struct dhcp_client *c,
                          enum dhcp_news news, uint64_t now_us)
{
    static const struct dhcp_reply none;
    bool leased = dhcp_state_has_lease(c->state);
    const struct dhcp_reply *lease = leased ? &c->lease : &none;
    news_report(r, c, news, now_us);
    if (r->waiting_log_us == 0)
        log_notice("DHCP: requesting an address for MAC %s", mac_name(c->mac).text);
    if (leased || r->waiting_log_us == 0) {
        r->waiting_log_us = now_us + WAITING_FIRST_US;
    } else if (now_us >= r->waiting_log_us && c->state != DHCP_PROBING) {
        r->waiting_log_us = now_us + REPEAT_US;
        log_warning("DHCP: no server has granted a lease to MAC %s, so the node has no IPv4 "
                    "address. Check the link, the VLAN and the server's address pool",
                    mac_name(c->mac).text);
    }
    set(r->state, c->state);
    set(r->address, lease->settings.address);
    set(r->gateway, lease->settings.gateway);
    set(r->server, lease->server);
    set(r->routes, lease->settings.route_count);
    set(r->mtu4, lease->settings.mtu);
    set(r->rebind_us, leased ? c->rebind_us : 0);
    set(r->expire_us, leased ? c->expire_us : 0);
}

static bool is_on_link(const struct dhcp_settings *s, uint32_t address)
{
    bool on_link =
        address == s->gateway || (uint64_t)(address ^ s->address) >> (32 - s->prefix) == 0;
    for (uint32_t i = 0; i < s->route_count; i++) {
        const struct dhcp_route *r = &s->routes[i];
        on_link |= r->gateway != 0 ? address == r->gateway
                                   : (uint64_t)(address ^ r->destination) >> (32 - r->prefix) == 0;
    }
    return on_link;
}

void autoconf_report_static_routes(const struct dhcp_settings *lease, const struct networks *all)
{
    for (unsigned i = 0; i < all->route_count; i++) {
        const struct network_route *r = &all->route[i];
        if (r->network == 0 && ip_addr_is4(&r->gateway) &&
            !is_on_link(lease, ntohl(r->gateway.w[3])))
            log_warning("DHCP: the gateway %s of the static route to %s/%u is outside the leased "
                        "subnet %s/%u: assuming that it is on-link. Check routes",
                        name_of(r->gateway).text, name_of(r->to.addr).text, r->to.bits - 96,
                        name4(lease->address).text, lease->prefix);
    }
}

void autoconf_report_invalid(struct autoconf_report *r, const struct autoconf_packet *p,
                             const char *reason, uint64_t now_us)
{
    if (p->kind == AUTOCONF_ROUTER) {
        count(r->adverts_invalid);
        return;
    }
    count(r->dhcp_invalid);
    if (now_us < r->invalid_log_us)
        return;
    r->invalid_log_us = now_us + REPEAT_US;
    log_warning("DHCP: ignoring a reply from %s: %s", name_of(p->src).text, reason);
}

void autoconf_report_conflict(const struct autoconf_packet *claim)
{
    log_warning("DHCP: declining %s, which is in use by %s", name_of(claim->src).text,
                mac_name(claim->mac).text);
}

void autoconf_report_routers(struct autoconf_report *r, const struct router_list *l,
                             uint64_t now_us)
{
    set(r->routers, l->count);
    set(r->router, l->current);
    set(r->router_expire_us, router_list_expire_us(l));
    set(r->mtu6, l->mtu);
    if ((l->current == r->router_logged && l->mtu == r->mtu6_logged) || now_us < r->router_log_us)
        return;
    if (l->current == 0 && r->router_logged != 0)
        log_warning("IPv6 router %s is no longer advertised, and there is no other",
                    router_name(r->router_logged).text);
    else if (l->current != r->router_logged)
        log_notice("The advertised IPv6 default router is %s", router_name(l->current).text);
    if (l->mtu != r->mtu6_logged)
        log_notice("The advertised IPv6 MTU is %u", l->mtu);
    r->router_logged = l->current;
    r->mtu6_logged = l->mtu;
    r->router_log_us = now_us + SECOND_US;
}

static void dhcp_info(FILE *out, const struct autoconf_report *r, uint64_t now_us)
{
    char buffer[CONFIG_IP_SIZE];
    const char *address = config_ip(config_get(), buffer);
    fprintf(out, "dhcp_state:%s\r\n", dhcp_state_name((enum dhcp_state)get(r->state)));
    fprintf(out, "dhcp_lease_ok:%d\r\n", now_us < get(r->rebind_us));
    fprintf(out, "dhcp_lease_remaining_seconds:%ld\r\n", seconds_until(get(r->expire_us), now_us));
    fprintf(out, "dhcp_address:%s\r\n", address[0] != '\0' ? address : "none");
    fprintf(out, "dhcp_gateway:%s\r\n", name4(get(r->gateway)).text);
    fprintf(out, "dhcp_server:%s\r\n", name4(get(r->server)).text);
    fprintf(out, "dhcp_routes:%lu\r\ndhcp_mtu:%lu\r\n", get(r->routes), get(r->mtu4));
    fprintf(out, "dhcp_renewals:%lu\r\n", get(r->renewals));
    fprintf(out, "dhcp_leases_lost:%lu\r\n", get(r->leases_lost));
    fprintf(out, "dhcp_declines:%lu\r\n", get(r->declines));
    fprintf(out, "dhcp_invalid_replies:%lu\r\n", get(r->dhcp_invalid));
}

void autoconf_report_info(FILE *out, const struct autoconf_report *r, uint64_t now_us)
{
    if (config_uses_dhcp(config_get()))
        dhcp_info(out, r, now_us);
    if (!config_get()->ip6_accept_ra)
        return;
    fprintf(out, "ra_routers:%lu\r\n", get(r->routers));
    fprintf(out, "ra_gateway:%s\r\n", router_name(get(r->router)).text);
    fprintf(out, "ra_gateway_remaining_seconds:%ld\r\n",
            seconds_until(get(r->router_expire_us), now_us));
    fprintf(out, "ra_mtu:%lu\r\nra_invalid:%lu\r\n", get(r->mtu6), get(r->adverts_invalid));
}
