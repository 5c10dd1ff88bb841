/* IPv6 router discovery as a pure state machine: the default router list (RFC 4861, 6.3), router
 * preferences (RFC 4191), and solicitations with back-off while there is no router (RFC 7559).
 *
 * Reachable routers come first, then the higher preference. The current router wins a tie, so that
 * traffic does not alternate between equal routers. */
#pragma once
#include "rng.h"
#include "router_advert.h"

#define ROUTERS_MAX 4
#define ROUTER_SOLICIT_FIRST_US UINT64_C(4000000) /* doubles each time; the jitter is 10 % */
#define ROUTER_SOLICIT_MAX_US UINT64_C(3600000000)

struct router {
    uint64_t id; /* router_advert.router */
    uint64_t expire_us;
    uint64_t failed_us; /* when it was last unreachable; 0: not since its last advertisement */
    int8_t preference;
};

struct router_list {
    uint64_t current; /* the default router; 0: none */
    uint32_t mtu;     /* as last advertised; 0: never */
    uint32_t count;
    struct router routers[ROUTERS_MAX];
    uint64_t solicit_us; /* time of the next solicitation; UINT64_MAX: none */
    uint64_t solicit_wait_us;
    struct rng rng;
};

void router_list_init(struct router_list *l, uint64_t seed);
/* Removes expired routers. Returns true if a router solicitation must be sent. */
bool router_list_tick(struct router_list *l, uint64_t now_us);
/* In a full list, a new router replaces only an unreachable or less preferred one. */
void router_list_receive(struct router_list *l, const struct router_advert *advert,
                         uint64_t now_us);
/* Neighbour discovery for a router has failed. If all have failed, they are tried in turn. */
void router_list_unreachable(struct router_list *l, uint64_t id, uint64_t now_us);
/* The link has come up: the next tick solicits advertisements. */
void router_list_link_up(struct router_list *l);
/* Returns when the default router expires, or 0 if there is none. */
uint64_t router_list_expire_us(const struct router_list *l);
