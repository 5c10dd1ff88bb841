#include "router_advert.h"
#include <string.h>

#define TYPE_ROUTER_ADVERT 134
#define HEADER_LEN 16
#define OPTION_MTU 5
#define MTU_MIN 1280

static const uint8_t link_local[8] = {0xfe, 0x80};

void router_address(uint64_t router, uint8_t address[16])
{
    memcpy(address, link_local, sizeof(link_local));
    memcpy(address + sizeof(link_local), &router, sizeof(router));
}

static bool options_read(const uint8_t *at, size_t left, struct router_advert *advert)
{
    while (left > 0) {
        size_t len = left >= 2 ? at[1] * 8u : 0;
        if (len == 0 || len > left)
            return false;
        if (at[0] == OPTION_MTU && len == 8) {
            uint32_t mtu = (uint32_t)at[4] << 24 | (uint32_t)(at[5] << 16 | at[6] << 8 | at[7]);
            advert->mtu = mtu >= MTU_MIN ? mtu : advert->mtu;
        }
        at += len;
        left -= len;
    }
    return true;
}

bool router_advert_parse(const uint8_t *bytes, size_t len, const uint8_t source[16],
                         uint8_t hop_limit, struct router_advert *advert)
{
    /* The reserved value counts as medium (RFC 4191, 2.2). */
    static const int8_t preferences[4] = {0, 1, 0, -1};
    if (len < HEADER_LEN || bytes[0] != TYPE_ROUTER_ADVERT || bytes[1] != 0 || hop_limit != 255 ||
        memcmp(source, link_local, sizeof(link_local)) != 0)
        return false;
    *advert = (struct router_advert){.lifetime_s = (uint16_t)(bytes[6] << 8 | bytes[7]),
                                     .preference = preferences[bytes[5] >> 3 & 3]};
    memcpy(&advert->router, source + sizeof(link_local), sizeof(advert->router));
    return advert->router != 0 && options_read(bytes + HEADER_LEN, len - HEADER_LEN, advert);
}
