/* The parts of a bus header that Redis and Valkey reserve, and that slotwire nodes use between
 * themselves: bytes 2,216 to 2,245 and the upper half of the first byte of mflags.
 *
 * Those servers may assign them at any time. So their values count only in a slotwire node's
 * header, and are cleared on a link whose peer is another server. A link's first messages, until
 * the peer has replied, must have them: a slotwire node has no other sign of the sender's kind. */
#pragma once
#include "bus_codec.h"

/* The flags that all servers share. Redis and Valkey assign new ones from the lowest free bit. */
constexpr uint8_t BUS_MFLAGS_COMMON = BUS_MFLAG_PAUSED | BUS_MFLAG_FORCEACK | BUS_MFLAG_EXT_DATA;

/* Sent by a slotwire node without a record. It is decoded as 0, like every version past the limit.
 */
constexpr uint64_t BUS_RECORD_VERSION_NONE = 2 * BUS_RECORD_VERSION_LIMIT - 1;

/* Returns true if a slotwire node wrote this long header: it has the highest bit of mflags, and
 * lacks a node flag that every Valkey node sets. */
[[nodiscard]] static inline bool bus_header_is_ours(const uint8_t *header)
{
    return header[BUS_AT_MFLAGS] & BUS_MFLAG_HANDOVER &&
           !(bus_load16(header + BUS_AT_FLAGS) & BUS_NODE_LIGHT_PUBLISH);
}

/* Returns true if slotwire 0.2.0 to 0.5.0 wrote this message: it has our flags, but no record
 * version. The headers of 0.1.0 are those of Redis. */
[[nodiscard]] static inline bool bus_sender_is_too_old(const struct bus_message *m)
{
    return m->header.mflags & BUS_MFLAG_HANDOVER && m->header.record_version == 0 &&
           bus_load64(m->frame.data + BUS_AT_RECORD_VERSION) >> 16 != BUS_RECORD_VERSION_NONE;
}

/* Clears the reserved parts of a long header. */
static inline void bus_reserved_clear(uint8_t *header)
{
    memset(header + BUS_AT_VOTERS_STAMP, 0, BUS_AT_PPORT - BUS_AT_VOTERS_STAMP);
    header[BUS_AT_MFLAGS] &= BUS_MFLAGS_COMMON;
}
