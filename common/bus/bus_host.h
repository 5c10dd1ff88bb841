/* Host names in the address fields of the bus, which come from cluster-announce-ip. Pure. */
#pragma once
#include <ctype.h>
#include "bus_codec.h"

/* Returns true if the text is a host name that fits an address field. Without a letter, it could
 * only be an IPv4 address. */
static inline bool bus_host_is_name(struct slice text)
{
    bool has_letter = false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (!isalnum(c) && c != '.' && c != '-' && c != '_')
            return false;
        has_letter |= isalpha(c) != 0;
    }
    return has_letter && text.len < BUS_IP_SIZE;
}
