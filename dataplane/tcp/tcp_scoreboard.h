/* What became of the bytes in flight, piece by piece: delivered, lost, sent again (RFC 2018, RFC
 * 6675, RFC 8985). Pure: time comes in.
 *
 * RACK (RFC 8985) asks which transmissions left before one that has arrived. First transmissions
 * leave in the order of their sequence numbers, so they need no time stamp of their own; a
 * retransmission remembers what snd_max was, which says where it stands among them. A board
 * therefore only exists while something was SACKed, lost or sent again.
 *
 * Bounded: at most TCP_PIECES_MAX pieces, all work linear in them; a SACK block that would need
 * more is ignored (it counts as not received). */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "tcp_cc.h"
#include "tcp_limits.h"
#include "tcp_options.h"
#include "tcp_prr.h"

enum tcp_range_state { TCP_RANGE_IN_FLIGHT, TCP_RANGE_LOST, TCP_RANGE_SACKED };

/* From where the piece before it ends (the first: from una). */
struct tcp_range {
    uint32_t right;
    uint32_t order;     /* resent: snd_max at the last retransmission */
    uint32_t sent_us;   /* resent: when that was */
    uint32_t passed_us; /* passed: since when a later transmission is known to have arrived */
    uint8_t state;      /* enum tcp_range_state */
    bool resent, passed;
};

/* What one acknowledgement told; tcp_scoreboard_begin() clears it. */
struct tcp_arrival {
    uint32_t bytes;         /* delivered by it */
    uint32_t high;          /* the highest byte delivered before it */
    bool reordered;         /* a first transmission came behind a later one */
    bool late;              /* a first transmission came that had been given up */
    bool front_resent;      /* the cumulative number passed a retransmission at una, */
    uint32_t front_sent_us; /* which had been sent then */
};

/* What the retransmission timer waits for while there is a board. */
enum tcp_scoreboard_wait {
    TCP_WAIT_ACK,     /* as without one */
    TCP_WAIT_REORDER, /* a piece that was passed may still come */
    TCP_WAIT_DSACK,   /* nothing is missing; a D-SACK may call a retransmission needless */
};

struct tcp_scoreboard {
    struct tcp_prr prr;         /* of the fast recovery that goes on */
    struct tcp_cc_state before; /* congestion control as it was before this recovery */
    bool undo;                  /* before is valid, and no loss has been proved yet */
    bool timed_out;             /* this recovery began with the timer */
    bool probing;               /* a tail probe was sent; */
    bool probe_now;             /* is to be sent; */
    bool probe_resent;          /* was old data; */
    bool probe_apart;           /* left a round trip or more behind everything else; */
    uint8_t wait;               /* enum tcp_scoreboard_wait */
    bool resume_tail;           /* TCP_WAIT_REORDER: what the timer ran for before, */
    uint32_t resume_ms;         /* and until when */
    uint32_t probe_end;         /* and this acknowledges it */
    uint32_t resent_count;      /* retransmissions that no D-SACK has called needless; */
    bool needless;              /* D-SACKs have named them all */
    uint32_t settled_us;        /* since when nothing is missing (TCP_WAIT_DSACK) */

    uint32_t una, sacked_bytes, lost_bytes;
    uint32_t high;           /* the highest byte of a first transmission that arrived */
    struct tcp_range newest; /* the last transmission that is known to have arrived; */
    bool newest_known;       /* if one is */
    struct tcp_arrival arrival;

    uint32_t count, capacity;
    struct tcp_range range[]; /* ascending up to snd_max, neighbours differ */
};

/* Not empty and inside (una, max]. */
bool tcp_scoreboard_block_valid(uint32_t una, uint32_t max, struct tcp_block block);

/* [una, max) is in flight, sent once. NULL: no memory. */
struct tcp_scoreboard *tcp_scoreboard_new(uint32_t una, uint32_t max);

/* These may move the board. */

/* Before each acknowledgement, and before anything is sent again: new data has left up to max. */
void tcp_scoreboard_begin(struct tcp_scoreboard **b, uint32_t max);
/* One block of a received option; ignored if it is not in flight. rtt_min_us: an answer to a
 * retransmission that comes sooner is one to the first transmission. */
void tcp_scoreboard_sack(struct tcp_scoreboard **b, struct tcp_block block, uint32_t now_us,
                         uint32_t rtt_min_us);
/* The cumulative ACK moved to una <= max. SACKed data that it stops in front of was dropped by the
 * peer, and is lost. */
void tcp_scoreboard_acked(struct tcp_scoreboard **b, uint32_t una, uint32_t now_us,
                          uint32_t rtt_min_us);
/* RACK: what left before something that has arrived, and has not come within reorder_us since then,
 * is lost. The bytes that are lost now; *wait_us until more may be, 0: nothing waits. */
uint32_t tcp_scoreboard_detect(struct tcp_scoreboard **b, uint32_t now_us, uint32_t reorder_us,
                               uint32_t *wait_us);
/* [left, right) was sent again. */
void tcp_scoreboard_resent(struct tcp_scoreboard **b, uint32_t left, uint32_t right,
                           uint32_t now_us);

/* Everything that was not delivered is lost (a timeout); all: what was SACKed too. */
void tcp_scoreboard_mark_lost(struct tcp_scoreboard *b, bool all);
/* Of that, what lies behind seq and was sent once is in flight after all: it left too recently. */
void tcp_scoreboard_unmark_recent(struct tcp_scoreboard **b, uint32_t seq);
/* The loss was none: what was not sent again yet is in flight after all. */
void tcp_scoreboard_undo_loss(struct tcp_scoreboard *b);
/* The first lost piece; false: none. */
bool tcp_scoreboard_lost(const struct tcp_scoreboard *b, struct tcp_block *lost);
/* The last piece that was not delivered; false: none. */
bool tcp_scoreboard_tail(const struct tcp_scoreboard *b, struct tcp_block *tail);

static inline uint32_t tcp_scoreboard_max(const struct tcp_scoreboard *b)
{
    return b->count ? b->range[b->count - 1].right : b->una;
}

/* SetPipe of RFC 6675: bytes in flight, up to max. */
static inline uint32_t tcp_scoreboard_pipe(const struct tcp_scoreboard *b, uint32_t max)
{
    return max - b->una - b->sacked_bytes - b->lost_bytes;
}
