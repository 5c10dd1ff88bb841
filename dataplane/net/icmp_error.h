/* Sends ICMP and ICMPv6 errors about received packets (RFC 1122, 3.2.2; RFC 4443, 2.4). Owner: the
 * netif's lcore. */
#pragma once
#include <stdint.h>

struct netif;
struct rte_mbuf;

enum icmp_problem {
    ICMP_PROBLEM_NONE,            /* the packet is dropped silently */
    ICMP_PROBLEM_PORT,            /* no service on the UDP port */
    ICMP_PROBLEM_PROTOCOL,        /* unknown protocol or Next Header value */
    ICMP_PROBLEM_FIELD,           /* erroneous header field */
    ICMP_PROBLEM_REASSEMBLY_TIME, /* fragments are missing */
    /* IPv6 only: */
    ICMP_PROBLEM_OPTION,           /* unknown option */
    ICMP_PROBLEM_OPTION_MULTICAST, /* the same, reported even for a multicast destination */
    ICMP_PROBLEM_HEADER_CHAIN,     /* the first fragment lacks the upper-layer header (RFC 7112) */
};

/* Reports a problem to the sender of frame m, which the caller keeps. The frame's Ethernet and IP
 * headers must be contiguous and validated. pointer is the offset of the offending byte in the IP
 * packet; only Parameter Problem messages use it.
 *
 * Sends nothing about an ICMP error, a later IPv4 fragment, or a packet from the unspecified
 * address or to a multicast group, and nothing above the rate limit. */
void icmp_error_send(struct netif *n, const struct rte_mbuf *m, enum icmp_problem problem,
                     uint32_t pointer);
