/* Address conflict detection (RFC 5227; RFC 4862, 5.4) for the node's fixed and floating addresses.
 *
 * Unlike in the RFCs, the node uses an address while it probes for it, and keeps it in a conflict:
 * a restart must not wait, and only the operator knows which host is wrong. The fixed addresses are
 * probed whenever the link comes up. After that, detection is passive: any ARP or neighbour
 * discovery packet in which another host uses an address is a claim, except the answers of a proxy
 * (proxy_arp.h; RFC 4861, 7.2.8).
 *
 * A claim to a fixed address is a conflict. The node defends the address with an announcement,
 * unless the other host had it first. A floating IP has two holders while it moves, so it is never
 * defended, and is in conflict only if the claims continue for CONFLICT_QUIET_US.
 *
 * After CONFLICT_QUIET_US without a claim, the address is probed again. The conflict ends if no
 * host answers.
 *
 * Two nodes with the same configuration may also have the same MAC address. To distinguish such a
 * twin from its own reflected frames, the node puts a nonce in its probes (as in RFC 7527).
 *
 * Owner: the netif's lcore. Only lcore 0 receives ARP and neighbour discovery packets. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "ip_addr.h"
#include "proxy_arp.h"

struct netif;
struct rte_mbuf;

#define CONFLICT_ADDRESSES_MAX 40 /* at least the number of fixed and floating addresses */
#define CONFLICT_PROBES 3
#define CONFLICT_PROBE_WAIT_US 1000000 /* after each probe */
#define CONFLICT_QUIET_US 10000000     /* also the minimum time between two defences */
#define CONFLICT_REPORT_US 60000000    /* between reports of a continuing conflict */
#define CONFLICT_NONCE_LEN 14

struct conflict_probes {
    uint64_t due_us; /* of the next probe, or of the end of the wait after the last one */
    uint8_t sent;
};

/* An address that another host has claimed recently. */
struct conflict {
    struct ip_addr addr;
    uint8_t mac[6]; /* of the last claim */
    bool confirmed; /* false while a floating IP may just be moving */
    bool yields;    /* the other host had the address first */
    uint64_t first_us, next_defence_us, next_report_us;
    struct conflict_probes probes;
};

struct conflicts {
    /* Called when a conflict is confirmed, periodically while it lasts, and when it has ended. May
     * be NULL. */
    void (*report)(const struct netif *n, const struct conflict *c, bool ended);
    _Atomic(uint32_t) confirmed; /* number of conflicts; any thread may read it (relaxed) */
    bool starting;               /* the probes after link-up are in progress */
    bool settled;                /* such probes have completed at least once */
    struct ip_addr settled_ip4;  /* the first network's address then; zero once DHCP changes it */
    struct conflict_probes probes;
    uint8_t nonce[CONFLICT_NONCE_LEN]; /* all zero before the first conflict_begin() */
    uint32_t count;
    struct conflict entry[CONFLICT_ADDRESSES_MAX];
    struct proxy_arp proxy;
};

/* Schedules the probes for all fixed addresses. */
void conflict_begin(struct netif *n);
/* Sends one probe for address a. */
void conflict_probe(struct netif *n, const struct ip_addr *a);
/* Sends the probes that are due and ends conflicts. Call about once per second or more often while
 * the link is up. */
void conflict_tick(struct netif *n);
/* Handles a packet in which the host with this MAC address uses address a. Does nothing unless a
 * belongs to the node and mac does not. */
void conflict_claimed(struct netif *n, const struct ip_addr *a, const uint8_t mac[6]);
/* Examines a frame whose source is the node's own MAC address. The caller keeps the frame. */
void conflict_own_frame(struct netif *n, const struct rte_mbuf *m);
