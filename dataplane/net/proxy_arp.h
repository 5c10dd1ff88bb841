/* Distinguishes a host that has one of the node's IPv4 addresses from a router or virtual network
 * that answers ARP requests for any address (proxy ARP, RFC 1027).
 *
 * The two send the same reply. A unicast reply that names a fixed or floating address is therefore
 * held, and the node asks for a decoy: another address of the subnet, a different one each time. If
 * the same MAC address answers for the decoy, the reply is discarded. Otherwise it becomes a claim
 * (conflict.h, floating.h). Requests and broadcasts are claims immediately, because a proxy sends
 * none in the name of another host.
 *
 * Owner: the netif's lcore. Only lcore 0 receives ARP packets. */
#pragma once
#include <stdint.h>
#include "ip_addr.h"

struct netif;

#define PROXY_ARP_HELD_MAX 24 /* at least the number of fixed and floating IPv4 addresses */
/* Linux delays a proxy's reply by up to 0.8 s. The next probe is due after 1 s. */
#define PROXY_ARP_WAIT_US 850000

struct proxy_arp_reply {
    struct ip_addr addr, decoy;
    uint8_t mac[6];
    uint64_t due_us;
};

struct proxy_arp {
    uint32_t count;
    uint8_t turn; /* selects the next decoy */
    struct proxy_arp_reply held[PROXY_ARP_HELD_MAX];
};

/* Examines a unicast ARP reply from mac for the address sender. Returns true if the reply is held;
 * the caller must then not treat it as a claim. */
bool proxy_arp_hold(struct netif *n, const struct ip_addr *sender, const uint8_t mac[6]);
/* Returns true while a reply for address a is held. */
bool proxy_arp_is_pending(const struct netif *n, const struct ip_addr *a);
/* Turns the replies whose decoy has stayed unanswered into claims. */
void proxy_arp_tick(struct netif *n);
