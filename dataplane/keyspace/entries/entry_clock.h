/* The 24 clock bits of an entry, by eviction policy. Private to keyspace/.
 *
 *   LFU      minutes 16 | logarithmic counter 8
 *   S3-FIFO  time 16 | tag 6 | frequency 2
 *   others   seconds 24
 *
 * Under S3-FIFO, the tag identifies the entry's queue record (s3fifo.h); 0 means that it has none.
 * Only the holder of the slot lock changes the tag. The time is the upper part of an LRU clock from
 * when the record was queued, so the entry has a plausible idle time after a change of policy. */
#pragma once
#include "entry_layout.h"
#include "eviction_policy.h"

#define S3FIFO_FREQUENCY_MAX 3u
#define S3FIFO_TAG_SHIFT 2
#define S3FIFO_TAG_MAX 63u

static inline uint32_t entry_clock(const struct entry *e)
{
    return entry_head(e) >> HEAD_CLOCK_SHIFT;
}

/* Returns true if the clock depends on earlier accesses. An entry that replaces another must then
 * inherit its clock, and every hit must call entry_touch(). */
static inline bool clock_counts_accesses(void)
{
    return eviction_counts_accesses(config_get()->maxmemory_policy);
}

static inline uint32_t clock_s3fifo(int64_t now_ms, unsigned tag, unsigned frequency)
{
    /* The previous period of 256 s, so that no value of the low byte is in the future. */
    uint32_t time = (clock_lru(now_ms) - 256) & HEAD_CLOCK_MASK & ~255u;
    return time | tag << S3FIFO_TAG_SHIFT | frequency;
}

static inline unsigned clock_s3fifo_tag(uint32_t clock)
{
    return clock >> S3FIFO_TAG_SHIFT & S3FIFO_TAG_MAX;
}

static inline unsigned clock_s3fifo_frequency(uint32_t clock)
{
    return clock & S3FIFO_FREQUENCY_MAX;
}

/* Returns the clock after a hit. */
static inline uint32_t clock_s3fifo_touch(uint32_t clock)
{
    return clock + (clock_s3fifo_frequency(clock) < S3FIFO_FREQUENCY_MAX);
}
