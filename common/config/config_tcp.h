/* The meaning of `tcp-memory`. Pure. */
#pragma once
#include <stdint.h>

#define CONFIG_TCP_MEMORY_MIN ((uint64_t)1 << 20)

/* Returns one lcore's limit on unread received data, for a value of the directive.
 *
 * A receive window is at most a quarter of the lcore's free share, so the largest window (6 MB)
 * needs 24 MB. One connection, such as a replica's link, cannot use the shares of other lcores. */
static inline uint64_t config_tcp_memory_share(uint64_t tcp_memory_bytes, unsigned lcores)
{
    const uint64_t total = (uint64_t)256 << 20, least = (uint64_t)32 << 20;
    if (tcp_memory_bytes != 0)
        return tcp_memory_bytes / lcores;
    return total / lcores > least ? total / lcores : least;
}
