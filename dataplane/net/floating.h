/* Floating addresses: they come to the node and leave it while it runs, besides its own that stay.
 * What is sent to one is answered from it; the node itself never speaks from one first.
 *
 * One that comes is in use and announced at once, without the probes of RFC 5227, 2.1 and RFC 4862,
 * 5.4: it is taken over from a node that is gone or about to let go, and VRRP does the same (RFC
 * 5798, 6.4.1). Announcements are repeated, since one may be lost, or be followed by a late word of
 * the old holder's. Nor is it defended: while it moves, two nodes have it for a moment, and the
 * newer one must win. Duplicates are looked for all the same: whoever claims it is told of, and
 * with the last announcement, when the old holder should have let go, others are asked.
 *
 * Only where the node starts with one there is nobody to say that it has moved here: it may have
 * left while the node was away. So others are asked first.
 *
 * Owner: the netif's lcore. All lcores have the same list; one of them speaks for the node. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "ip_addr.h"

struct netif;

#define FLOATING_MAX 16          /* as floating-ip has it */
#define FLOATING_ANNOUNCEMENTS 5 /* at once, and after 1, 2, 4 and 8 s */
#define FLOATING_PROBES 3
#define FLOATING_PROBE_WAIT_US 300000 /* after each question */

struct floating_address {
    struct ip_addr addr;
    bool probing;    /* whether others have it: not in use yet */
    uint64_t due_us; /* its next announcement or question */
    uint8_t sent;    /* so far */
};

struct floating {
    uint32_t count;
    bool announces; /* this lcore talks about them */
    bool leaving;   /* the node ends: connections go on, neighbours are told nothing any more */
    struct floating_address address[FLOATING_MAX];
};

/* The whole list anew: none twice, none of the node's own. Those that come are in use from now on.
 * speaks: as above. True: some have come or gone; that is for tcp_addresses_changed(). */
bool floating_set(struct netif *n, const struct ip_addr *list, uint32_t count, bool speaks);
/* At the start instead: the list is not in use before floating_use(), which is due once
 * floating_probe_done(). */
void floating_probe(struct netif *n, const struct ip_addr *list, uint32_t count, bool speaks);
bool floating_probe_done(const struct netif *n);
/* One of the list, or all (NULL), whoever else has it. True: it was not in use yet. */
bool floating_use(struct netif *n, const struct ip_addr *a);

/* In use here. */
bool floating_holds(const struct netif *n, const struct ip_addr *a);
/* Whether questions for its MAC are answered. */
bool floating_answers(const struct netif *n, const struct ip_addr *a);
/* Somebody says that he has a: counted, and told to netif->floating_claimed if it is one of the
 * list. True: it is in use here. */
bool floating_claimed(struct netif *n, const struct ip_addr *a, const uint8_t mac[6]);
/* Announcements and questions that are due. Some times per second while the link is up. */
void floating_tick(struct netif *n);
/* All from the beginning: the link has come up. */
void floating_announce(struct netif *n);
/* The node ends: from now on others may have them. */
void floating_leave(struct netif *n);
