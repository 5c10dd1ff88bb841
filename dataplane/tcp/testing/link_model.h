/* Model of an impaired link, shared by the simulator (virtual time) and the relay between two
 * kernels (real time, bench/lib/link_relay.c). Pure: the caller passes the time and the random
 * generator. */
#pragma once
#include <stdint.h>
#include "rng.h"

struct link_config {
    double loss, dup, reorder; /* probabilities per frame */
    uint32_t loss_run;         /* mean length of a loss burst; 0 or 1: independent losses */
    double tail_loss;          /* extra loss probability for the last segment of a large reply */
    uint32_t delay_us;         /* one way */
    uint32_t jitter_us;        /* maximum random extra delay */
    uint32_t reorder_us;       /* extra delay of a reordered frame */
    uint64_t rate_bps;         /* 0: unlimited */
    uint32_t queue_max;        /* drop-tail queue length in frames; 0: unlimited */
    uint32_t mark_min;         /* queue length from which frames get an ECN mark; 0: never */
    bool loses_ect;            /* a broken link that drops ECT packets */
    uint64_t police_bps;       /* policer rate: excess is dropped, not queued; 0: none */
    uint32_t police_bytes;     /* policer burst size */
    uint32_t ack_hold_us; /* ACK thinning: only the last pure ACK per interval passes; 0: off */
};

/* State of one direction; initialize to zero. */
struct link_direction {
    uint64_t free_us;     /* when the bottleneck becomes idle */
    uint64_t policed_us;  /* time of the last policer update */
    double policed_bytes; /* used part of the policer's burst */
    bool losing;          /* in a loss burst */
    uint64_t last_us;     /* time of the last frame */
};

/* Classification of an Ethernet frame. */
enum link_frame {
    LINK_OTHER,
    LINK_BARE_ACK, /* TCP over IPv4: a pure ACK */
    LINK_TAIL,     /* TCP over IPv4: the short last segment of a reply */
};
enum link_frame link_frame_of(const uint8_t *frame, uint32_t len);

bool link_chance(struct rng *rng, double p);
/* Returns true if the next frame is lost at random. */
bool link_loses(const struct link_config *l, struct link_direction *w, struct rng *rng,
                uint64_t now_us, enum link_frame frame);
/* Sets *at_us to the arrival time of a frame that is sent now. Returns false if the policer or the
 * queue drops it. */
bool link_arrival(const struct link_config *l, struct link_direction *w, struct rng *rng,
                  uint64_t now_us, uint32_t len, uint64_t *at_us);
/* Returns true if the queue is long enough for an ECN mark. */
bool link_marks(const struct link_config *l, const struct link_direction *w, uint64_t now_us);
/* Returns true for an ECN-capable IPv4 packet. */
bool link_may_mark(const uint8_t *frame);
/* Sets CE in an IPv4 packet. Returns false if the packet is not ECN-capable. */
bool link_mark(uint8_t *frame);
/* Returns the time at which ACK thinning releases a pure ACK. */
uint64_t link_ack_held(const struct link_config *l, uint64_t at_us);
