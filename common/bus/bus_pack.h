/* Packs the messages of one bus link between slotwire nodes, below the state machine, which sees
 * only ordinary frames. The formats are in docs/internals/gossip.md.
 *
 * Owner: the thread of the link's end. Frames must be packed in the order in which they enter the
 * stream, and unpacked in the order in which they arrive.
 *
 * Memory: the last packed heartbeat that was received, typically 200 to 250 bytes. */
#pragma once
#include "bus_codec.h"

/* A longer PING or PONG is not remembered, and does not replace the remembered one. */
#define BUS_HEARTBEAT_MAX 4096

/* All zero for a new link. */
struct bus_packer {
    uint64_t sent_hash; /* of the last heartbeat sent, without the short one's fields; 0: none */
    uint8_t *received;  /* the last heartbeat received, in packed form; NULL: none */
    bool peer_unpacks;
};

void bus_packer_free(struct bus_packer *p);

/* Call with each valid message of the link. Its header shows whether the peer can unpack. */
static inline void bus_packer_note(struct bus_packer *p, const struct bus_message *m)
{
    p->peer_unpacks |= m->header.record_version != 0;
}

/* Returns true if this frame is to be sent through bus_pack(), and false if it is sent as it is. */
bool bus_packs(const struct bus_packer *p, struct slice frame);
/* Writes the replacement for the header to head, and returns its length. The caller then sends
 * *body, which is empty after a short heartbeat. */
size_t bus_pack(struct bus_packer *p, const uint8_t *header, struct slice *body,
                uint8_t head[BUS_PACKED_HEAD_MAX]);

/* Returns the length of the frame that a whole packed message or short heartbeat from the framer
 * expands to, at most BUS_PACKED_FRAME_MAX. Returns 0 and sets *why if the link must be closed. */
size_t bus_unpacked_length(const struct bus_packer *p, struct slice packed, enum bus_reason *why);
/* Writes that frame, which is yet to be validated by bus_decode(). Returns false if out of memory;
 * the link must then be closed. */
bool bus_unpack(struct bus_packer *p, struct slice packed, uint8_t *frame);
