/* Parses and validates IPv6 router advertisements (RFC 4861, 4.2 and 6.1.2). Pure. */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct router_advert {
    uint64_t router;     /* the router's address is fe80::/64 and these 8 bytes; never 0 */
    uint32_t mtu;        /* 0: none; otherwise at least 1280 */
    uint16_t lifetime_s; /* 0: not a default router */
    int8_t preference;   /* -1, 0 or 1 (RFC 4191) */
};

/* Parses an ICMPv6 message whose checksum has been verified. source and hop_limit are from its IPv6
 * header. Returns false if it is not a valid advertisement. */
bool router_advert_parse(const uint8_t *bytes, size_t len, const uint8_t source[16],
                         uint8_t hop_limit, struct router_advert *advert);
/* Expands router_advert.router to an address. */
void router_address(uint64_t router, uint8_t address[16]);
