/* The log lines and INFO fields of DHCP and IPv6 router discovery. Control thread, except for
 * autoconf_report_info(). */
#pragma once
#include <stdatomic.h>
#include <stdio.h>
#include "autoconf.h"
#include "dhcp_client.h"
#include "networks.h"
#include "router_list.h"

/* Written by the control thread and read by any thread. Accesses are relaxed, so INFO may show
 * fields from before and after a change together. */
struct autoconf_report {
    _Atomic(uint64_t) state, address, gateway, server, routes, mtu4, rebind_us, expire_us;
    _Atomic(uint64_t) renewals, leases_lost, declines, dhcp_invalid;
    _Atomic(uint64_t) routers, router, router_expire_us, mtu6, adverts_invalid;
    /* Control thread only: the earliest times of the next log lines. */
    uint64_t waiting_log_us, invalid_log_us, router_log_us;
    uint64_t router_logged, mtu6_logged;
};

/* Records the client's state after an event, and logs its news, or periodically that it has no
 * lease. */
void autoconf_report_dhcp(struct autoconf_report *r, const struct dhcp_client *c,
                          enum dhcp_news news, uint64_t now_us);
/* Warns of each static route in `default` whose gateway the lease does not put on the link. */
void autoconf_report_static_routes(const struct dhcp_settings *lease, const struct networks *all);
void autoconf_report_invalid(struct autoconf_report *r, const struct autoconf_packet *p,
                             const char *reason, uint64_t now_us);
void autoconf_report_conflict(const struct autoconf_packet *claim);
/* Records the router list after an event, and logs changes at most once a second. */
void autoconf_report_routers(struct autoconf_report *r, const struct router_list *l,
                             uint64_t now_us);
void autoconf_report_info(FILE *out, const struct autoconf_report *r, uint64_t now_us);
