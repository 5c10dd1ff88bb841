/* Floating IPs: addresses that are added and removed at run time, in addition to the node's fixed
 * ones. The node replies from a floating IP, but never uses one as the source of traffic that it
 * initiates.
 *
 * A new address is used and announced immediately, without the probes of RFC 5227, 2.1 and RFC
 * 4862, 5.4, because its previous holder is dead or about to release it. VRRP does the same (RFC
 * 5798, 6.4.1). Announcements are repeated, since one may be lost or overridden by a late packet
 * from the previous holder. The address is not defended: during a move both nodes hold it briefly,
 * and the new holder must win. Duplicates are still detected: every conflicting claim is reported,
 * and a probe accompanies the last announcement, by which time the previous holder should have
 * released the address.
 *
 * Addresses that are configured at startup are probed before use, because they may have moved to
 * another node while this one was down.
 *
 * Owner: the netif's lcore. All lcores have the same list; only one of them sends announcements and
 * probes. */
#pragma once
#include <stdint.h>
#include "ip_addr.h"

struct netif;

#define FLOATING_MAX 16          /* the limit of the floating-ip directive */
#define FLOATING_ANNOUNCEMENTS 5 /* immediately, and after 1, 2, 4 and 8 s */
#define FLOATING_PROBES 3
#define FLOATING_PROBE_WAIT_US 300000 /* after each probe */

struct floating_address {
    struct ip_addr addr;
    bool probing;    /* duplicate address detection is running; not in use yet */
    uint64_t due_us; /* time of the next announcement or probe */
    uint8_t sent;    /* announcements or probes sent so far */
};

struct floating {
    uint32_t count;
    bool announces; /* this lcore sends the announcements and probes */
    bool leaving;   /* shutting down: connections continue, but ARP and ND stop */
    struct floating_address address[FLOATING_MAX];
};

/* Replaces the list, which must contain no duplicates and none of the node's fixed addresses. New
 * addresses are used immediately. announces selects the lcore that sends announcements. Returns
 * true if the set changed; the caller must then call tcp_addresses_changed(). */
bool floating_set(struct netif *n, const struct ip_addr *list, uint32_t count, bool announces);
/* Used at startup instead of floating_set(): the addresses are probed first. Call floating_use()
 * once floating_probe_done() returns true. */
void floating_probe(struct netif *n, const struct ip_addr *list, uint32_t count, bool announces);
bool floating_probe_done(const struct netif *n);
/* Starts using address a of the list, or all of them if a is NULL, even if another host has it.
 * Returns true if an address was not in use before. */
bool floating_use(struct netif *n, const struct ip_addr *a);

/* Returns true if a is in the list, whether it is in use or being probed. */
bool floating_lists(const struct netif *n, const struct ip_addr *a);
/* Returns true if a is a floating IP that is in use on this node. */
bool floating_holds(const struct netif *n, const struct ip_addr *a);
/* Returns true if ARP requests and neighbour solicitations for a are answered. */
bool floating_answers(const struct netif *n, const struct ip_addr *a);
/* Handles another host's claim to a. If a is in the list, counts the claim and reports it to
 * netif->floating_claimed (rate-limited). Returns true if a is in use on this node. */
bool floating_claimed(struct netif *n, const struct ip_addr *a, const uint8_t mac[6]);
/* Sends the announcements and probes that are due. Call several times per second while the link is
 * up. */
void floating_tick(struct netif *n);
/* Restarts all announcements and probes. Call when the link comes up. */
void floating_announce(struct netif *n);
/* Stops announcing and resolving the addresses at shutdown, so that other nodes can take them
 * over. */
void floating_leave(struct netif *n);
