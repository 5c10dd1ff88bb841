/* The DHCP client of RFC 2131 as a pure state machine: each call takes an event and the time, and
 * returns what to send and what has happened to the lease. Addresses are in host byte order.
 *
 *   SELECTING   broadcasts DHCPDISCOVER, and takes the first offer     -> REQUESTING
 *   REQUESTING  broadcasts DHCPREQUEST                                 -> PROBING, SELECTING
 *   PROBING     checks by ARP that the address is free (RFC 5227)      -> BOUND, SELECTING
 *   BOUND       waits for T1                                           -> RENEWING
 *   RENEWING    sends DHCPREQUEST to the lease's server until T2       -> BOUND, REBINDING
 *   REBINDING   broadcasts DHCPREQUEST until the lease expires         -> BOUND, SELECTING
 *
 * The client never releases a lease, so the server keeps the address for a restart. It retransmits
 * sooner than the RFC suggests, because a node without an address is out of service. */
#pragma once
#include "dhcp_message.h"
#include "rng.h"

#define DHCP_BACKOFF_FIRST_US 1000000 /* doubles with each attempt; the jitter is 25 % */
#define DHCP_BACKOFF_MAX_US 32000000
#define DHCP_REQUEST_TRIES 4
#define DHCP_PROBES 3
#define DHCP_PROBE_WAIT_US 200000
#define DHCP_DECLINE_WAIT_US 10000000 /* RFC 2131, 3.1 */
#define DHCP_RENEW_WAIT_MIN_US 4000000

enum dhcp_state {
    DHCP_SELECTING,
    DHCP_REQUESTING,
    DHCP_PROBING,
    DHCP_BOUND, /* in this and the following states the address is in use */
    DHCP_RENEWING,
    DHCP_REBINDING,
};

enum dhcp_news {
    DHCP_NEWS_NONE,
    DHCP_NEWS_ACQUIRED,
    DHCP_NEWS_RENEWED,  /* with the same settings */
    DHCP_NEWS_CHANGED,  /* renewed with the same address, but other settings */
    DHCP_NEWS_OVERDUE,  /* T2 has passed without an answer */
    DHCP_NEWS_EXPIRED,  /* the address is lost */
    DHCP_NEWS_REVOKED,  /* the address is lost: a DHCPNAK, or a DHCPACK for another address */
    DHCP_NEWS_REFUSED,  /* a DHCPNAK for an offered address */
    DHCP_NEWS_DECLINED, /* another host has the offered address */
};

enum dhcp_send { DHCP_SEND_NOTHING, DHCP_SEND_BROADCAST, DHCP_SEND_TO_SERVER, DHCP_SEND_PROBE };

struct dhcp_actions {
    enum dhcp_news news;
    enum dhcp_send send; /* a probe is for lease.settings.address */
    struct dhcp_request request;
};

struct dhcp_client {
    enum dhcp_state state;
    struct dhcp_reply lease; /* the current or last offer or lease */
    uint8_t server_mac[6];   /* source of its frame: the server or a relay agent */
    uint8_t mac[6];
    uint16_t mtu;
    bool overdue; /* DHCP_NEWS_OVERDUE was reported for this lease */
    uint32_t xid;
    uint32_t previous_address;               /* requested again after an expiry; 0: none */
    uint32_t tries;                          /* transmissions in this state */
    uint32_t restarts;                       /* since a lease was last acquired */
    uint64_t due_us;                         /* of the next transmission or state change */
    uint64_t began_us;                       /* of this acquisition or renewal */
    uint64_t requested_us;                   /* a lease counts from its request */
    uint64_t renew_us, rebind_us, expire_us; /* UINT64_MAX for an infinite lease */
    struct rng rng;
};

void dhcp_client_init(struct dhcp_client *c, const uint8_t mac[6], uint16_t mtu, uint64_t seed);
/* Runs the timer. It has no effect before c->due_us. */
struct dhcp_actions dhcp_client_tick(struct dhcp_client *c, uint64_t now_us);
/* Handles a reply from source_mac. Replies to other transactions are ignored. */
struct dhcp_actions dhcp_client_receive(struct dhcp_client *c, const struct dhcp_reply *reply,
                                        const uint8_t source_mac[6], uint64_t now_us);
/* Handles an ARP packet in which the host with that MAC claims an address. */
struct dhcp_actions dhcp_client_claimed(struct dhcp_client *c, uint32_t address,
                                        const uint8_t mac[6], uint64_t now_us);
/* The link has come up, possibly on another network: the next tick restarts the acquisition, or
 * asks any server to confirm the lease. */
void dhcp_client_link_up(struct dhcp_client *c, uint64_t now_us);

static inline bool dhcp_state_has_lease(enum dhcp_state state)
{
    return state >= DHCP_BOUND;
}

const char *dhcp_state_name(enum dhcp_state state);
