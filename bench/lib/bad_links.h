/* Link profiles for the TCP benchmarks and tests. Most have an RTT of 40 ms and one impairment;
 * "far" and "sea" are for `scripts/bench long-paths`, and "rtt-*" for `arbiter`. */
#pragma once
#include <stddef.h>
#include <string.h>
#include "link_model.h"

struct bad_link {
    const char *name;
    struct link_config config;
};

#define HALF_RTT .delay_us = 20000

static const struct bad_link bad_links[] = {
    {"clean", {HALF_RTT}},
    {"reordering", {HALF_RTT, .reorder = 0.02, .reorder_us = 10000}},
    {"loss", {HALF_RTT, .loss = 0.01}},
    {"loss-in-runs", {HALF_RTT, .loss = 0.01, .loss_run = 4}},
    {"long", {.delay_us = 150000, .loss = 0.01}},
    {"far", {.delay_us = 150000, .rate_bps = 100000000, .queue_max = 2000}},
    {"sea", {.delay_us = 50000, .rate_bps = 200000000, .queue_max = 2000}},
    {"rtt-50", {.delay_us = 25000}},
    {"rtt-100", {.delay_us = 50000}},
    /* For `standby`. The queue holds one round trip. */
    {"wan", {.delay_us = 25000, .rate_bps = 200000000, .queue_max = 830}},
    {"wan-loss", {.delay_us = 25000, .rate_bps = 200000000, .queue_max = 830, .loss = 0.001}},
    {"tail-loss", {HALF_RTT, .tail_loss = 0.1}},
    {"queue", {HALF_RTT, .rate_bps = 20000000, .queue_max = 67}},
    /* For flows that compete. A fraction of a millisecond in round-trip time decides whose packets
     * a full queue drops. Jitter of one packet time weakens that effect and reorders no data. */
    {"queue-jitter", {HALF_RTT, .rate_bps = 20000000, .queue_max = 67, .jitter_us = 600}},
    {"queue-marks", {HALF_RTT, .rate_bps = 20000000, .queue_max = 67, .mark_min = 40}},
    {"policer", {HALF_RTT, .police_bps = 20000000, .police_bytes = 100000}},
    {"few-acks", {HALF_RTT, .ack_hold_us = 10000}},
    /* All impairments combined, with a short RTT. */
    {"worst",
     {.delay_us = 1000,
      .jitter_us = 200,
      .reorder = 0.02,
      .reorder_us = 2000,
      .loss = 0.005,
      .loss_run = 4,
      .tail_loss = 0.05,
      .rate_bps = 300000000,
      .queue_max = 200,
      .mark_min = 100,
      .police_bps = 200000000,
      .police_bytes = 200000,
      .ack_hold_us = 1000}},
};

static inline const struct bad_link *bad_link_find(const char *name)
{
    for (size_t i = 0; i < sizeof(bad_links) / sizeof(bad_links[0]); i++)
        if (strcmp(bad_links[i].name, name) == 0)
            return &bad_links[i];
    return NULL;
}
