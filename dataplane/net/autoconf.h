/* The network stack's part in DHCP and IPv6 router discovery. It passes the received packets to the
 * state machines of controlplane/autoconf, sends their packets, and applies their results to the
 * first network. Owner: the netif's lcore. */
#pragma once
#include <stdint.h>
#include "ip_addr.h"
#include "token_bucket.h"

struct netif;
struct rte_mbuf;

#define AUTOCONF_ROUTES_MAX 32
#define AUTOCONF_PAYLOAD_MAX 1472

enum autoconf_kind {
    AUTOCONF_DHCP,          /* a UDP payload */
    AUTOCONF_ROUTER,        /* received: an advertisement's ICMPv6 message; sent: a solicitation */
    AUTOCONF_ARP,           /* received: a claim to the address src; sent: a probe for dst */
    AUTOCONF_ROUTER_FAILED, /* no packet: neighbour discovery for the router src has failed */
    AUTOCONF_KINDS,
};

struct autoconf_packet {
    enum autoconf_kind kind;
    struct ip_addr src, dst;
    uint8_t mac[6]; /* of the peer */
    uint8_t hop_limit;
    uint16_t len;
    uint8_t payload[AUTOCONF_PAYLOAD_MAX];
};

struct autoconf_route {
    struct ip_addr destination;
    struct ip_addr gateway; /* all zero: the destination is on-link */
    unsigned prefix;        /* 0 to 32 */
};

/* The effective values, including those that the configuration sets. */
struct autoconf_settings {
    struct ip_addr ip4, gateway4, gateway6; /* all zero: none */
    unsigned prefix4;
    uint16_t mtu4, mtu6; /* for new connections; at most the port's MTU */
    unsigned route_count;
    struct autoconf_route routes[AUTOCONF_ROUTES_MAX];
};

struct autoconf {
    bool dhcp, router_adverts;
    uint32_t probed; /* the address last probed, in network byte order; 0: none */
    struct token_bucket limit[AUTOCONF_KINDS];
    /* Receives packets with a valid checksum, at a limited rate. */
    void (*deliver)(void *arg, const struct autoconf_packet *packet);
    void *arg;
    struct autoconf_settings settings;
};

/* Sets n->autoconf, which netif_free() frees; the caller fills in its first two fields and the
 * callback. Returns NULL if there is no memory. */
struct autoconf *autoconf_new(struct netif *n);
/* Inspects a frame that has a complete Ethernet header. Returns true if it has consumed the frame.
 */
bool autoconf_input(struct netif *n, struct rte_mbuf *m);
void autoconf_send(struct netif *n, const struct autoconf_packet *packet);
/* Returns true if the IPv4 address has changed; the caller must then call tcp_addresses_changed().
 */
bool autoconf_apply(struct netif *n, const struct autoconf_settings *settings);
/* Reports an unreachable IPv6 default router. Call it at least every NEIGHBOUR_FAILED_US. */
void autoconf_tick(struct netif *n);

/* Returns the leased route with the longest prefix that contains dst, or NULL. */
const struct autoconf_route *autoconf_route_find(const struct netif *n, const struct ip_addr *dst);
/* Returns true if a is the gateway of a leased route, or is in an on-link one. */
bool autoconf_on_link(const struct netif *n, const struct ip_addr *a);
