/* The parts of a bus header that Redis and Valkey reserve, and that slotwire nodes use between
 * themselves: bytes 2,216 to 2,245 and the upper half of the first byte of mflags.
 *
 * Those servers may assign them at any time. So their values count only in a slotwire node's
 * header, and are cleared on a link whose peer is another server. A link's first messages, until
 * the peer has replied, must have them: a slotwire node has no other sign of the sender's kind. */
#pragma once
#include "bus_wire.h"

/* The flags that all servers share. Redis and Valkey assign new ones from the lowest free bit. */
constexpr uint8_t BUS_MFLAGS_COMMON = BUS_MFLAG_PAUSED | BUS_MFLAG_FORCEACK | BUS_MFLAG_EXT_DATA;

/* Returns true if a slotwire node wrote this long header: it has the highest bit of mflags, and
 * lacks a node flag that every Valkey node sets. */
[[nodiscard]] static inline bool bus_header_is_ours(const uint8_t *header)
{
    return header[BUS_AT_MFLAGS] & BUS_MFLAG_HANDOVER &&
           !(bus_load16(header + BUS_AT_FLAGS) & BUS_NODE_LIGHT_PUBLISH);
}

/* Clears the reserved parts of a long header. */
static inline void bus_reserved_clear(uint8_t *header)
{
    memset(header + BUS_AT_VOTERS_STAMP, 0, BUS_AT_PPORT - BUS_AT_VOTERS_STAMP);
    header[BUS_AT_MFLAGS] &= BUS_MFLAGS_COMMON;
}
