/* What a bad link does to frames: for the simulator in virtual time, and for the relay between two
 * kernels in real time (bench/link_relay.c). Pure: time and randomness come in. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "rng.h"

struct link_config {
    double loss, dup, reorder; /* probabilities per frame */
    uint32_t loss_run;         /* lost frames come in runs of about so many; 0 or 1: each alone */
    double tail_loss;          /* of the last segment of a large answer, besides */
    uint32_t delay_us;         /* one way */
    uint32_t jitter_us;        /* added at random */
    uint32_t reorder_us;       /* extra delay of a reordered frame */
    uint64_t rate_bps;         /* 0: unlimited */
    uint32_t queue_max;        /* frames waiting for the rate; more are lost (0: no limit) */
    uint32_t mark_min;         /* frames waiting from which on more are marked (ECN); 0: none are */
    bool loses_ect;            /* a broken one: loses what could be marked */
    uint64_t police_bps;       /* a policer: what comes faster is lost, not queued; 0: none */
    uint32_t police_bytes;     /* but for bursts of so many */
    uint32_t ack_hold_us; /* bare ACKs pass at these intervals, only the last of each; 0: all */
};

/* One direction; zeroed at first. */
struct link_direction {
    uint64_t free_us;     /* when the rate can take the next frame */
    uint64_t policed_us;  /* when the policer was last looked at, */
    double policed_bytes; /* and how much of its burst was used up */
    bool losing;          /* a run of losses goes on, */
    uint64_t last_us;     /* unless the link has been silent since then */
};

/* What a link can tell of an Ethernet frame. */
enum link_frame {
    LINK_OTHER,
    LINK_BARE_ACK, /* TCP over IPv4, nothing but an acknowledgement */
    LINK_TAIL,     /* TCP over IPv4, what is left of an answer behind its full segments */
};
enum link_frame link_frame_of(const uint8_t *frame, uint32_t len);

bool link_chance(struct rng *rng, double p);
/* Whether the next frame is lost by chance. */
bool link_loses(const struct link_config *l, struct link_direction *w, struct rng *rng,
                uint64_t now_us, enum link_frame frame);
/* When a frame of len bytes, sent now, arrives. False: no queue has room for it. */
bool link_arrival(const struct link_config *l, struct link_direction *w, struct rng *rng,
                  uint64_t now_us, uint32_t len, uint64_t *at_us);
/* Whether so many frames wait that one sent now is to be marked. */
bool link_marks(const struct link_config *l, const struct link_direction *w, uint64_t now_us);
/* Whether a frame is of IPv4, and its sender allows routers to mark it. */
bool link_may_mark(const uint8_t *frame);
/* Marks an IPv4 frame. False: its sender does not allow that. */
bool link_mark(uint8_t *frame);
/* For a bare ACK: when the link lets it pass. */
uint64_t link_ack_held(const struct link_config *l, uint64_t at_us);
