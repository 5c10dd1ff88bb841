#include "host_netlink.h"
#include <errno.h>
#include <net/if.h> /* before the kernel's headers, which then omit its definitions */
#include <linux/if.h>
#include <linux/if_arp.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <libmnl/libmnl.h>
#include "check.h"

#define BUFFER_BYTES 16384 /* the kernel sizes the parts of a dump by the reader's buffer */
#define EVENT_READS_MAX 64

struct netlink {
    struct mnl_socket *socket;
    unsigned ifindex;
    uint32_t sequence;
    alignas(struct nlmsghdr) char buffer[BUFFER_BYTES];
};

struct netlink *netlink_open(unsigned ifindex)
{
    struct netlink *n = calloc(1, sizeof(*n));
    if (n == NULL)
        return NULL;
    n->ifindex = ifindex;
    /* The kernel replies during the request's system call, so no read has to wait. */
    n->socket = mnl_socket_open2(NETLINK_ROUTE, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (n->socket != NULL && mnl_socket_bind(n->socket, 0, MNL_SOCKET_AUTOPID) == 0)
        return n;
    netlink_close(n);
    return NULL;
}

struct netlink *netlink_subscribe(unsigned ifindex)
{
    int groups[] = {RTNLGRP_LINK,        RTNLGRP_NEIGH,      RTNLGRP_IPV4_IFADDR,
                    RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE,
                    RTNLGRP_IPV4_RULE,   RTNLGRP_IPV6_RULE,  RTNLGRP_NEXTHOP};
    struct netlink *n = netlink_open(ifindex);
    for (size_t i = 0; n != NULL && i < count_of(groups); i++) {
        if (mnl_socket_setsockopt(n->socket, NETLINK_ADD_MEMBERSHIP, &groups[i], sizeof(int)) !=
            0) {
            netlink_close(n);
            return NULL;
        }
    }
    return n;
}

void netlink_close(struct netlink *n)
{
    int error = errno;
    if (n != NULL && n->socket != NULL)
        mnl_socket_close(n->socket);
    free(n);
    errno = error;
}

int netlink_fd(const struct netlink *n)
{
    return mnl_socket_get_fd(n->socket);
}

/* ---- messages ---- */

/* Starts a request, and returns its zeroed fixed header. */
static void *request_begin(struct netlink *n, uint16_t type, uint16_t flags, size_t header_bytes)
{
    struct nlmsghdr *request = mnl_nlmsg_put_header(n->buffer);
    request->nlmsg_type = type;
    request->nlmsg_flags = NLM_F_REQUEST | flags;
    request->nlmsg_seq = ++n->sequence;
    return mnl_nlmsg_put_extra_header(request, header_bytes);
}

static void request_put_address(struct netlink *n, uint16_t type, const struct ip_addr *address)
{
    struct nlmsghdr *request = (struct nlmsghdr *)n->buffer;
    if (ip_addr_is4(address))
        mnl_attr_put_u32(request, type, address->w[3]);
    else
        mnl_attr_put(request, type, sizeof(address->b), address->b);
}

/* Passes each reply to parse(), until that returns MNL_CB_STOP or the dump ends. Returns false with
 * errno set. */
static bool request_run(struct netlink *n, mnl_cb_t parse, void *arg)
{
    const struct nlmsghdr *request = (struct nlmsghdr *)n->buffer;
    int result = MNL_CB_OK;
    if (mnl_socket_sendto(n->socket, request, request->nlmsg_len) < 0)
        return false;
    while (result == MNL_CB_OK) {
        ssize_t len = mnl_socket_recvfrom(n->socket, n->buffer, sizeof(n->buffer));
        if (len < 0)
            return false;
        result = mnl_cb_run(n->buffer, (size_t)len, n->sequence, 0, parse, arg);
    }
    if (result == MNL_CB_STOP)
        return true;
    int error = errno;
    while (mnl_socket_recvfrom(n->socket, n->buffer, sizeof(n->buffer)) > 0)
        continue; /* the rest of an interrupted dump */
    errno = error;
    return false;
}

static const struct nlattr *attribute_between(const void *start, const void *end, uint16_t type)
{
    for (const struct nlattr *a = start; mnl_attr_ok(a, (int)((const char *)end - (const char *)a));
         a = mnl_attr_next(a)) {
        if (mnl_attr_get_type(a) == type)
            return a;
    }
    return NULL;
}

static const struct nlattr *attribute_find(const struct nlmsghdr *message, size_t header_bytes,
                                           uint16_t type)
{
    return attribute_between(mnl_nlmsg_get_payload_offset(message, header_bytes),
                             mnl_nlmsg_get_payload_tail(message), type);
}

/* Returns a nested 32-bit attribute, or 0 if it or the nest is missing. */
static uint32_t nested_u32(const struct nlattr *nest, uint16_t type)
{
    if (nest == NULL)
        return 0;
    const char *start = mnl_attr_get_payload(nest);
    const struct nlattr *a = attribute_between(start, start + mnl_attr_get_payload_len(nest), type);
    return a != NULL ? mnl_attr_get_u32(a) : 0;
}

/* Both functions return false, and leave the result unchanged, if the attribute is NULL or has
 * another size. */
static bool address_read(const struct nlattr *attribute, struct ip_addr *address)
{
    if (attribute == NULL)
        return false;
    if (mnl_attr_get_payload_len(attribute) == sizeof(uint32_t))
        *address = ip_addr_from4(mnl_attr_get_u32(attribute));
    else if (mnl_attr_get_payload_len(attribute) == sizeof(address->b))
        memcpy(address->b, mnl_attr_get_payload(attribute), sizeof(address->b));
    else
        return false;
    return true;
}

static bool mac_read(const struct nlattr *attribute, uint8_t mac[ETH_ALEN])
{
    if (attribute == NULL || mnl_attr_get_payload_len(attribute) != ETH_ALEN)
        return false;
    memcpy(mac, mnl_attr_get_payload(attribute), ETH_ALEN);
    return true;
}

static uint8_t family_of(const struct ip_addr *address)
{
    return ip_addr_is4(address) ? AF_INET : AF_INET6;
}

static uint8_t bits_of(const struct ip_addr *address)
{
    return ip_addr_is4(address) ? 32 : 128;
}

/* ---- the link and its addresses ---- */

static int link_parse(const struct nlmsghdr *message, void *arg)
{
    struct netlink_link *link = arg;
    const struct ifinfomsg *info = mnl_nlmsg_get_payload(message);
    const struct nlattr *mtu = attribute_find(message, sizeof(*info), IFLA_MTU);
    const struct nlattr *master = attribute_find(message, sizeof(*info), IFLA_MASTER);
    link->ethernet = info->ifi_type == ARPHRD_ETHER &&
                     mac_read(attribute_find(message, sizeof(*info), IFLA_ADDRESS), link->mac);
    link->up = (info->ifi_flags & IFF_UP) && (info->ifi_flags & IFF_RUNNING);
    if (mtu != NULL)
        link->mtu = mnl_attr_get_u32(mtu);
    if (master != NULL)
        link->master = mnl_attr_get_u32(master);
    link->xdp_program_id =
        nested_u32(attribute_find(message, sizeof(*info), IFLA_XDP), IFLA_XDP_PROG_ID);
    return MNL_CB_STOP;
}

bool netlink_link_get(struct netlink *n, struct netlink_link *link)
{
    struct ifinfomsg *info = request_begin(n, RTM_GETLINK, 0, sizeof(*info));
    info->ifi_index = (int)n->ifindex;
    *link = (struct netlink_link){0};
    return request_run(n, link_parse, link);
}

bool netlink_link_find(const char *name, struct netlink_link *link)
{
    unsigned ifindex = if_nametoindex(name);
    struct netlink *n = ifindex != 0 ? netlink_open(ifindex) : NULL;
    bool found = n != NULL && netlink_link_get(n, link);
    netlink_close(n);
    return found;
}

struct address_dump {
    unsigned ifindex;
    struct host_link before, *link;
};

static bool was_listed(const struct address_dump *dump, const struct ip_addr *address)
{
    for (unsigned i = 0; i < dump->before.address_count; i++)
        if (ip_addr_equal(&dump->before.addresses[i], address))
            return true;
    return false;
}

/* In a full list, an address that may have connections replaces the last new one. */
static void address_add(const struct address_dump *dump, const struct ip_addr *address)
{
    struct host_link *link = dump->link;
    if (link->address_count < HOST_ADDRESSES_MAX) {
        link->addresses[link->address_count++] = *address;
        return;
    }
    if (!was_listed(dump, address))
        return;
    for (int i = HOST_ADDRESSES_MAX - 1; i >= 0; i--) {
        if (!was_listed(dump, &link->addresses[i])) {
            link->addresses[i] = *address;
            return;
        }
    }
}

static int address_parse(const struct nlmsghdr *message, void *arg)
{
    const struct address_dump *dump = arg;
    const struct ifaddrmsg *info = mnl_nlmsg_get_payload(message);
    bool link_local = info->ifa_family == AF_INET6 && info->ifa_scope == RT_SCOPE_LINK;
    if (info->ifa_index != dump->ifindex || link_local || (info->ifa_flags & IFA_F_TENTATIVE))
        return MNL_CB_OK;
    /* On a point-to-point link, IFA_ADDRESS is the peer's address. */
    struct ip_addr address;
    if (address_read(attribute_find(message, sizeof(*info), IFA_LOCAL), &address) ||
        address_read(attribute_find(message, sizeof(*info), IFA_ADDRESS), &address))
        address_add(dump, &address);
    return MNL_CB_OK;
}

bool netlink_addresses_get(struct netlink *n, struct host_link *link)
{
    struct address_dump dump = {.ifindex = n->ifindex, .before = *link, .link = link};
    (void)request_begin(n, RTM_GETADDR, NLM_F_DUMP, sizeof(struct ifaddrmsg));
    link->address_count = 0;
    return request_run(n, address_parse, &dump);
}

/* ---- routes ---- */

struct route_query {
    unsigned ifindex;
    struct host_route *route;
    bool usable;
};

static int route_parse(const struct nlmsghdr *message, void *arg)
{
    struct route_query *query = arg;
    struct host_route *route = query->route;
    const struct rtmsg *info = mnl_nlmsg_get_payload(message);
    const struct nlattr *interface = attribute_find(message, sizeof(*info), RTA_OIF);
    query->usable = info->rtm_type == RTN_UNICAST && interface != NULL &&
                    mnl_attr_get_u32(interface) == query->ifindex &&
                    attribute_find(message, sizeof(*info), RTA_ENCAP) == NULL &&
                    attribute_find(message, sizeof(*info), RTA_VIA) == NULL;
    (void)address_read(attribute_find(message, sizeof(*info), RTA_GATEWAY), &route->hop);
    (void)address_read(attribute_find(message, sizeof(*info), RTA_PREFSRC), &route->source);
    uint32_t mtu = nested_u32(attribute_find(message, sizeof(*info), RTA_METRICS), RTAX_MTU);
    if (mtu <= UINT16_MAX)
        route->mtu = (uint16_t)mtu;
    return MNL_CB_STOP;
}

bool netlink_route_get(struct netlink *n, const struct ip_addr *source,
                       const struct ip_addr *destination, struct host_route *route)
{
    struct route_query query = {.ifindex = n->ifindex, .route = route};
    struct rtmsg *info = request_begin(n, RTM_GETROUTE, 0, sizeof(*info));
    info->rtm_family = family_of(destination);
    info->rtm_dst_len = bits_of(destination);
    request_put_address(n, RTA_DST, destination);
    mnl_attr_put_u8((struct nlmsghdr *)n->buffer, RTA_IP_PROTO, IPPROTO_TCP);
    if (source != NULL) {
        info->rtm_src_len = bits_of(source);
        request_put_address(n, RTA_SRC, source);
    }
    *route = (struct host_route){.hop = *destination};
    bool usable = request_run(n, route_parse, &query) && query.usable;
    if (source != NULL)
        route->source = *source;
    return usable;
}

/* ---- neighbours ---- */

static enum netlink_neighbour_state neighbour_read(const struct nlmsghdr *message,
                                                   struct host_neighbour *neighbour)
{
    const struct ndmsg *info = mnl_nlmsg_get_payload(message);
    const unsigned valid = NUD_PERMANENT | NUD_NOARP | NUD_REACHABLE | NUD_DELAY | NUD_PROBE;
    bool is_ip = info->ndm_family == AF_INET || info->ndm_family == AF_INET6;
    if (!is_ip ||
        !address_read(attribute_find(message, sizeof(*info), NDA_DST), &neighbour->address))
        return NETLINK_NEIGHBOUR_UNKNOWN;
    neighbour->failed = message->nlmsg_type == RTM_DELNEIGH || (info->ndm_state & NUD_FAILED);
    if (neighbour->failed)
        return NETLINK_NEIGHBOUR_FAILED;
    if (!mac_read(attribute_find(message, sizeof(*info), NDA_LLADDR), neighbour->mac))
        return NETLINK_NEIGHBOUR_UNKNOWN;
    if (info->ndm_state & valid)
        return NETLINK_NEIGHBOUR_VALID;
    return NETLINK_NEIGHBOUR_STALE;
}

struct neighbour_query {
    struct host_neighbour *neighbour;
    enum netlink_neighbour_state state;
};

static int neighbour_parse(const struct nlmsghdr *message, void *arg)
{
    struct neighbour_query *query = arg;
    query->state = neighbour_read(message, query->neighbour);
    return MNL_CB_STOP;
}

enum netlink_neighbour_state netlink_neighbour_get(struct netlink *n,
                                                   struct host_neighbour *neighbour)
{
    struct neighbour_query query = {neighbour, NETLINK_NEIGHBOUR_UNKNOWN};
    struct ndmsg *info = request_begin(n, RTM_GETNEIGH, 0, sizeof(*info));
    info->ndm_family = family_of(&neighbour->address);
    info->ndm_ifindex = (int)n->ifindex;
    request_put_address(n, NDA_DST, &neighbour->address);
    (void)request_run(n, neighbour_parse, &query);
    return query.state;
}

/* ---- notifications ---- */

/* A bridge reports the loss of a port with RTM_DELLINK too, but in its own family. */
static void link_event_read(const struct netlink *n, const struct nlmsghdr *message,
                            struct netlink_events *events)
{
    const struct ifinfomsg *info = mnl_nlmsg_get_payload(message);
    if (info->ifi_index != (int)n->ifindex)
        return;
    events->link = true;
    events->removed |= message->nlmsg_type == RTM_DELLINK && info->ifi_family == AF_UNSPEC;
}

static void event_read(const struct netlink *n, const struct nlmsghdr *message,
                       struct netlink_events *events)
{
    const void *header = mnl_nlmsg_get_payload(message);
    struct host_neighbour neighbour = {0};
    switch (message->nlmsg_type) {
    case RTM_NEWNEIGH:
    case RTM_DELNEIGH:
        if (((const struct ndmsg *)header)->ndm_ifindex == (int)n->ifindex &&
            neighbour_read(message, &neighbour) != NETLINK_NEIGHBOUR_UNKNOWN)
            events->neighbour(events->arg, &neighbour);
        /* The kernel avoids a failed router without a notification about the route. */
        events->routes |= neighbour.failed;
        return;
    case RTM_NEWLINK:
    case RTM_DELLINK:
        link_event_read(n, message, events);
        break;
    case RTM_NEWADDR:
    case RTM_DELADDR:
        events->link |= ((const struct ifaddrmsg *)header)->ifa_index == n->ifindex;
        break;
    default:
        break;
    }
    /* The kernel does not report the IPv4 routes that it removes with a link or an address. */
    events->routes = true;
}

void netlink_events(struct netlink *n, struct netlink_events *events)
{
    for (unsigned i = 0; i < EVENT_READS_MAX; i++) {
        int len = (int)mnl_socket_recvfrom(n->socket, n->buffer, sizeof(n->buffer));
        if (len < 0 && errno == EAGAIN)
            return;
        if (len < 0) /* notifications were lost */
            events->link = events->routes = true;
        const struct nlmsghdr *message = (struct nlmsghdr *)n->buffer;
        for (; mnl_nlmsg_ok(message, len); message = mnl_nlmsg_next(message, &len))
            event_read(n, message, events);
    }
}
