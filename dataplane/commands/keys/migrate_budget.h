/* Bounds the memory of all MIGRATE commands of an lcore together.
 *
 * Commands with the same target take turns, one value per turn, in FIFO order. A turn starts if
 * fewer than MIGRATE_LCORE_BYTES are queued on the lcore, or fewer than MIGRATE_TARGET_BYTES for
 * that target. The second condition keeps a stalled target from blocking the other targets. The
 * bound is therefore MIGRATE_LCORE_BYTES, plus MIGRATE_TARGET_BYTES and one value per target.
 *
 * Owner: one lcore. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "job.h"

#define MIGRATE_LCORE_BYTES ((size_t)32 << 20)
#define MIGRATE_TARGET_BYTES ((size_t)256 << 10)

/* One command's share of the budget. Zeroed at first. */
struct migrate_share {
    struct migrate_target *target; /* NULL: not joined */
    struct job *job;               /* is made due when its turn may start */
    size_t queued_bytes;
    struct migrate_share *next, **from; /* in the target's queue; from NULL: not waiting */
    uint64_t waiting_since_us;
};

/* Returns false when out of memory. */
bool migrate_share_join(struct migrate_share *s, struct job *job, const uint8_t address[16],
                        uint16_t port);
/* Releases the turn and the queued bytes. Does nothing if the share has not joined. */
void migrate_share_leave(struct migrate_share *s);

/* Returns true if the command may encode a value now. Otherwise it waits in the target's queue. */
bool migrate_turn_begin(struct migrate_share *s);
void migrate_turn_end(struct migrate_share *s);

/* Records progress, and the number of bytes that the target has not acknowledged yet. */
void migrate_share_progress(struct migrate_share *s, size_t queued_bytes);
/* Records that the target did not respond in time. */
void migrate_share_timed_out(struct migrate_share *s);

static inline bool migrate_share_waits(const struct migrate_share *s)
{
    return s->from != NULL;
}
/* Returns the time at which a waiting command times out. Progress of other commands to the same
 * target extends it, unless one of them has timed out during the wait. */
uint64_t migrate_share_deadline_us(const struct migrate_share *s, uint64_t timeout_us);
