/* One lcore's view of the network: its queue of the port, addresses, neighbours, and the frames
 * that this loop will send. Ethernet, ARP, ND, IPv4, IPv6, ICMP in; IP packets of TCP out.
 *
 * Owner: one lcore; nothing here is shared. Time comes in as now_us. Malformed frames are dropped
 * and counted by cause (net_stats), never answered where the RFCs forbid it. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "floating.h"
#include "ip_addr.h"
#include "networks.h"
#include "port.h"

struct rte_mbuf;
struct netif;
struct conflicts;
struct neighbours;
struct reassembly;
struct flow_steering;
struct net_limits;

/* A received TCP segment: m->data starts at the TCP header, trimmed to the IP payload. The payload
 * may lie in a chain; the first NET_L4_CONTIGUOUS bytes (or all, if there are fewer) are in one
 * piece, and there are at least 20. */
#define NET_L4_CONTIGUOUS 60
struct l4_packet {
    struct ip_addr src, dst;
    uint32_t flow_hash; /* as flow_hash() */
    uint8_t src_mac[6]; /* answers to a SYN need no ARP */
    bool checksum_good; /* always true: segments with a bad one are dropped and counted before */
    uint8_t dscp_ecn;
};

enum icmp_kind { ICMP_SOFT, ICMP_UNREACHABLE_HARD, ICMP_TOO_BIG };

struct icmp_error {
    enum icmp_kind kind;
    uint16_t remote_port, local_port;
    uint32_t seq;
    uint32_t mtu;
};

struct l4_ops {
    /* Takes the first of these frames, up to one that needs the usual steps, and says how many: the
     * segments of connections that stand (net_fast_path.h). May be NULL. */
    uint16_t (*tcp_frames)(void *l4, struct rte_mbuf **frames, uint16_t count);
    /* Takes ownership of m. */
    void (*tcp_input)(void *l4, struct rte_mbuf *m, const struct l4_packet *p);
    /* An ICMP error quoted a TCP segment of ours: remote and local of the quoted tuple, its
     * sequence number; mtu only for "too big" (already clamped to a sane floor). */
    void (*tcp_icmp_error)(void *l4, const struct ip_addr *remote, const struct ip_addr *local,
                           const struct icmp_error *e);
};

struct netif_config {
    struct ip_addr ip4, gateway4; /* all zero: none */
    unsigned prefix4;
    struct ip_addr ip6, gateway6; /* besides the link-local address made from the MAC */
    unsigned prefix6;
    uint8_t mac[6];
    uint16_t mtu;
    uint64_t seed;                        /* hash of the neighbour table, identifications */
    const struct flow_steering *steering; /* required; outlives the netif */
    uint16_t lcore;                       /* whose netif this is */
    /* Further networks, static routes and traffic classes; outlives the netif. The addresses of
     * network 0 are those above. netif_new() replaces NULL by an empty table. */
    const struct networks *networks;
};

/* In tx_offload of a segment (the field is for tunnels): routers may mark it instead of dropping it
 * (ECT(0) of RFC 3168). */
#define NET_TX_ECT (UINT64_C(1) << RTE_MBUF_OUTL2_LEN_OFS)

#define NET_MTU_MIN 576
#define NET_TX_BURST 64       /* frames per call of the port */
#define NET_TX_QUEUE_MAX 256  /* frames that wait for a port that is full */
#define NET_TX_STALL_US 10000 /* a port that takes nothing for so long loses what waits */

struct netif {
    struct port_queue *queue;
    struct netif_config config;
    struct ip_addr link_local;
    const struct l4_ops *l4;
    void *l4_arg;
    /* A neighbour answered or changed: the lcore tells the others, which call
     * netif_neighbour_set(). */
    void (*neighbour_learned)(void *arg, const struct ip_addr *a, const uint8_t mac[6]);
    /* Somebody else has one of our floating addresses. May be NULL. */
    void (*floating_claimed)(void *arg, const struct ip_addr *a, const uint8_t mac[6]);
    void *neighbour_arg; /* of both */
    /* Another lcore owns this one's flow: a whole Ethernet frame, hash set, also when it was put
     * together from fragments, for that lcore's netif_input(). Takes ownership. NULL: they are
     * dropped. */
    void (*foreign)(void *arg, uint16_t lcore, struct rte_mbuf *m);
    void *foreign_arg;
    uint64_t now_us;
    struct neighbours *neighbours;
    struct reassembly *reassembly;
    struct net_limits *limits; /* token buckets of what strangers can make us send */
    uint32_t mask4;            /* network byte order */
    uint32_t fragment_id;      /* of the last datagram sent in fragments */
    uint16_t tx_count;
    uint64_t tx_progress_us; /* when the port last took a frame, or the first one began to wait */
    bool tx_refused;         /* the last netif_flush() left frames that the port had no room for */
    bool marked;             /* as in config.networks: frames leave through trunk_send() */
    struct net_stats *stats;
    struct rte_mbuf *tx[NET_TX_QUEUE_MAX];
    struct floating floating;    /* floating.h */
    struct conflicts *conflicts; /* conflict.h */
    uint64_t mld_v1_until_us;    /* an MLDv1 querier counts as present until then */
    struct autoconf *autoconf;   /* autoconf.h; NULL without DHCP and router advertisements */
    struct host *host;           /* host.h; NULL unless the interface is shared with the kernel */
};

/* Allocates what it needs; NULL with err when it cannot. */
struct netif *netif_new(struct port_queue *q, const struct netif_config *c, const struct l4_ops *l4,
                        void *l4_arg);
/* Returns every mbuf that it holds. */
void netif_free(struct netif *n);

/* Frames of one receive burst, as the port gave them (docs/internals/dataplane-rules.md, 1): those
 * of other lcores go to foreign(). Takes ownership. */
void netif_receive(struct netif *n, struct rte_mbuf **pkts, uint16_t count);
/* The same for frames that this lcore owns: they have been through flow_owner_of_frame(), so that a
 * hash flagged in the mbuf is ours. */
void netif_input(struct netif *n, struct rte_mbuf **pkts, uint16_t count);

/* True when packets for dst can leave now: a local route and a resolved next hop (resolution is
 * started otherwise). */
bool netif_reachable(struct netif *n, const struct ip_addr *dst);
/* The same in the network of our address src; NULL means any network. */
bool netif_reachable_from(struct netif *n, const struct ip_addr *src, const struct ip_addr *dst);

/* A destination resolved once per connection: where its frames go, until the generation of the
 * neighbour table moves on. All zero at first; or next_hop_mac and mac_from_peer set from the
 * peer's frame (l4_packet.src_mac): then nothing waits for ARP, a SYN or RST does not even ask, and
 * the answer to what other segments ask replaces that address. */
struct net_path {
    uint8_t next_hop_mac[6];
    bool resolved : 1;
    bool mac_from_peer : 1; /* taken from the peer's frame until ARP says otherwise */
    uint8_t mark;           /* netif_mark() of the connection's traffic class */
    uint32_t generation;
};

/* Returns the provisional TOS byte of a traffic class, which trunk_send() translates. */
static inline uint8_t netif_mark(const struct netif *n, enum traffic_class traffic)
{
    return n->marked ? (uint8_t)(traffic << 2) : 0;
}

/* Sends one TCP segment: m->data starts at the TCP header (headroom is left for IP and Ethernet),
 * m->pkt_len is header and payload, l4_len set, m->tso_segsz set for large ones; the checksum field
 * is free. Fills in IP, Ethernet and offload flags; queues the frame for this loop's burst, or
 * behind an unresolved neighbour (at most three packets, then the oldest is dropped). Takes
 * ownership. */
void netif_output_tcp(struct netif *n, struct net_path *path, const struct ip_addr *src,
                      const struct ip_addr *dst, struct rte_mbuf *m);

/* Hands what is queued to the port, in order. What the port has no room for stays for the next
 * flush (netif_deadline_us() is now, then); it is dropped and counted when the port takes nothing
 * for NET_TX_STALL_US, and new frames are when NET_TX_QUEUE_MAX wait (TCP repairs both). */
void netif_flush(struct netif *n);

/* Timers of neighbours and reassembly, bounded work. */
void netif_tick(struct netif *n);
uint64_t netif_deadline_us(const struct netif *n); /* UINT64_MAX: none */

/* Tells the link who we are (gratuitous ARP, unsolicited neighbour advertisements, MLD reports):
 * one lcore, at start and whenever the link comes up. Also restarts conflict detection. */
void netif_announce(struct netif *n);

/* From another lcore's neighbour_learned(): taken where an entry exists here. */
void netif_neighbour_set(struct netif *n, const struct ip_addr *a, const uint8_t mac[6]);

/* Walks the invariants of all tables; aborts on a broken one. For tests and fuzzers. */
void netif_validate(const struct netif *n);

/* The source address for dst (the link-local one for link-local peers); false: no route. */
bool netif_source_for(const struct netif *n, const struct ip_addr *dst, struct ip_addr *src);
/* The same for a traffic class, which may be confined to the routes of one network. */
bool netif_source_as(const struct netif *n, enum traffic_class traffic, const struct ip_addr *dst,
                     struct ip_addr *src);
#define NETIF_ADDRESSES_MAX (2 * NETWORKS_MAX + 1)
/* Lists the fixed addresses of all networks and the link-local one. Returns their number. */
unsigned netif_addresses(const struct netif *n, struct ip_addr out[NETIF_ADDRESSES_MAX]);
/* One of our unicast addresses, floating ones included? */
bool netif_is_local(const struct netif *n, const struct ip_addr *a);
/* Bytes of TCP header and payload that fit one frame to this peer: 1480 (IPv4) at MTU 1500. */
uint16_t netif_l4_mtu(const struct netif *n, const struct ip_addr *dst);

/* clang-format off */
#define NET_STATS                                                                                  \
    X(rx_frames)            /* all of them */                                                      \
    X(rx_bytes)             /* from the Ethernet header on */                                      \
    X(tx_frames)            /* taken by the port */                                                \
    X(tx_bytes)             /* from the Ethernet header on */                                      \
    X(tx_bursts)            /* calls in which the port took frames */                              \
    X(rx_not_ours)          /* another MAC, group or address */                                    \
    X(rx_runt)              /* no whole Ethernet header */                                         \
    X(rx_vlan)              /* in the wrong VLAN */                                                \
    X(rx_unknown_ethertype) /* neither IP nor ARP */                                               \
    X(rx_ip_header_bad)     /* version, lengths, extension headers out of bounds */                \
    X(rx_ip_checksum_bad)   /* IPv4 header */                                                      \
    X(rx_ip_options)        /* source routes, malformed or mandatory options */                    \
    X(rx_ip_source_bad)     /* a source that nobody can have */                                    \
    X(rx_land)              /* our own address as source */                                        \
    X(rx_l4_short)          /* less than a TCP header */                                           \
    X(rx_l4_checksum_bad)   /* TCP */                                                              \
    X(rx_unknown_protocol)  /* neither TCP nor ICMP */                                             \
    X(rx_fragments)         /* all of them */                                                      \
    X(rx_fragment_drops)    /* invalid, overlapping, too many or too late */                       \
    X(rx_foreign_drops)     /* reassembled for another lcore, which nobody reaches */              \
    X(rx_arp_bad)           /* malformed, or claims our address */                                 \
    X(rx_nd_bad)            /* malformed, or claims our address */                                 \
    X(rx_floating_claims)   /* others that say they have a floating address of ours */             \
    X(address_conflicts)    /* conflicts detected (conflict.h) */                                  \
    X(rx_icmp_bad)          /* malformed, or an error that is not about us */                      \
    X(rx_icmp_ignored)      /* redirects, router advertisements, replies */                        \
    X(rx_icmp_echo)         /* answered */                                                         \
    X(tx_icmp_limited)      /* answers above a rate limit */                                       \
    X(tx_no_route)          /* segments to nowhere */                                              \
    X(tx_unresolved_drops)  /* segments to a neighbour that is silent */                           \
    X(tx_port_drops)        /* frames that the port did not take */                                \
    X(neighbour_full)       /* no place in the neighbour table */                                  \
    X(mbuf_failures)        /* no packet buffer */
/* clang-format on */

struct net_stats {
#define X(name) uint64_t name;
    NET_STATS
#undef X
};
