/* The DHCP wire format (RFC 2131, with the options of RFC 2132, 3396 and 3442): writes a client's
 * messages and parses a server's replies. Pure. Addresses are in host byte order. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define DHCP_REQUEST_SIZE 300 /* the minimum that BOOTP relay agents must accept (RFC 1542) */
#define DHCP_ROUTES_MAX 32
#define DHCP_LEASE_MIN_S 4 /* a shorter lease leaves no time to renew it */
#define DHCP_LEASE_INFINITE UINT32_MAX

enum dhcp_type {
    DHCP_DISCOVER = 1,
    DHCP_OFFER = 2,
    DHCP_REQUEST = 3,
    DHCP_DECLINE = 4,
    DHCP_ACK = 5,
    DHCP_NAK = 6,
};

struct dhcp_route {
    uint32_t destination;
    uint32_t gateway; /* 0: the destination is on-link */
    uint32_t prefix;
};

/* What a lease configures. It has no padding, and unused routes are zero, so memcmp() applies. */
struct dhcp_settings {
    uint32_t address;
    uint32_t prefix;  /* 1 to 32 */
    uint32_t gateway; /* 0: none */
    uint32_t mtu;     /* 0: none; otherwise at least 576 */
    uint32_t route_count;
    uint32_t routes_dropped; /* beyond DHCP_ROUTES_MAX */
    struct dhcp_route routes[DHCP_ROUTES_MAX];
};

struct dhcp_reply {
    enum dhcp_type type; /* DHCP_OFFER, DHCP_ACK or DHCP_NAK */
    uint32_t xid;
    uint8_t client_mac[6];
    uint32_t server; /* 0 only in a DHCPNAK without a server identifier */
    /* The following fields are zero in a DHCPNAK. 0 < renew_s < rebind_s < lease_s. */
    uint32_t lease_s, renew_s, rebind_s;
    struct dhcp_settings settings;
};

/* Parses a UDP payload. Returns NULL, or the reason why the message is unusable. An invalid router,
 * MTU, timer or route option is ignored; an invalid address, netmask or lease time is an error. */
const char *dhcp_reply_parse(const uint8_t *bytes, size_t len, struct dhcp_reply *reply);

struct dhcp_request {
    enum dhcp_type type;
    uint32_t xid;
    uint16_t elapsed_s;
    uint16_t mtu;   /* of the port, which limits the size of replies */
    uint8_t mac[6]; /* also the client identifier */
    uint32_t client_address, requested_address, server; /* 0: omitted */
};

void dhcp_request_write(const struct dhcp_request *request, uint8_t bytes[DHCP_REQUEST_SIZE]);
